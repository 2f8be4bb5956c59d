//! Collation: the order of texts in a language, as sort keys from ICU4X.
//!
//! Invariant: only equal texts have equal keys, so equality does not depend on the library. The
//! exception is a locale behind [`NONDETERMINISTIC`].
//! Not here: the names of collations, and which one a comparison uses (`sql`).

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;

use icu_collator::CollatorBorrowed;
use icu_collator::options::{AlternateHandling, CaseLevel, CollatorOptions, MaxVariable, Strength};
use icu_locale_core::Locale;
use icu_normalizer::properties::CanonicalCombiningClassMapBorrowed;

use crate::error::{Error, state};
use crate::limits::{CACHED_COLLATORS, COMBINING_MARKS, LOCALE_BYTES};

/// Stamps the indexes that hold sort keys. It must grow whenever any sort key changes.
pub const VERSION: u32 = 1;

/// Before a locale: texts that it does not tell apart are equal. Index keys store it.
pub const NONDETERMINISTIC: char = '=';

/// ICU's older words for options, as in `de@collation=phonebook`, and those of BCP 47.
const OLDER_WORDS: [(&str, &str); 21] = [
    ("collation", "co"),
    ("colalternate", "ka"),
    ("colbackwards", "kb"),
    ("colcaselevel", "kc"),
    ("colcasefirst", "kf"),
    ("colnormalization", "kk"),
    ("colnumeric", "kn"),
    ("colreorder", "kr"),
    ("colstrength", "ks"),
    ("maxvariable", "kv"),
    ("phonebook", "phonebk"),
    ("traditional", "trad"),
    ("dictionary", "dict"),
    ("non-ignorable", "noignore"),
    ("primary", "level1"),
    ("secondary", "level2"),
    ("tertiary", "level3"),
    ("quaternary", "level4"),
    ("identical", "identic"),
    ("yes", "true"),
    ("no", "false"),
];

thread_local! {
    static COLLATORS: RefCell<BTreeMap<String, CollatorBorrowed<'static>>> = RefCell::default();
}

/// Whether a locale orders texts by their bytes.
pub fn is_byte_order(locale: &str) -> bool {
    ["c", "posix", "c.utf8", "c.utf-8"].iter().any(|known| known.eq_ignore_ascii_case(locale))
}

/// Rejects a locale that is malformed (22023) or has an option that is not built (0A000).
pub fn check_locale(locale: &str) -> Result<(), Error> {
    collator(locale).map(drop)
}

/// Bytes that sort as the text does in a locale. Its own bytes break ties, as in PostgreSQL.
pub fn sort_key(text: &str, locale: &str) -> Result<Vec<u8>, Error> {
    let (breaks_ties, locale) =
        locale.strip_prefix(NONDETERMINISTIC).map_or((true, locale), |plain| (false, plain));
    COLLATORS.with_borrow_mut(|known| {
        if !known.contains_key(locale) {
            if known.len() >= CACHED_COLLATORS {
                known.clear();
            }
            known.insert(locale.to_owned(), collator(locale)?);
        }
        let mut key = Vec::with_capacity(2 * text.len() + 16);
        let Ok(()) = known[locale].write_sort_key_to(&with_short_runs(text), &mut key);
        // The library's keys have no zero byte.
        key.push(0);
        key.extend_from_slice(if breaks_ties { text.as_bytes() } else { &[] });
        Ok(key)
    })
}

/// Ends each long run of combining marks with a grapheme joiner, as in UAX #15, section 13.
fn with_short_runs(text: &str) -> Cow<'_, str> {
    if text.len() <= COMBINING_MARKS || text.is_ascii() {
        return Cow::Borrowed(text);
    }
    let classes = CanonicalCombiningClassMapBorrowed::new();
    let (mut result, mut run) = (String::with_capacity(text.len()), 0);
    for letter in text.chars() {
        let decomposes_to_marks = matches!(letter, '\u{f73}' | '\u{f75}' | '\u{f81}');
        run = if decomposes_to_marks || classes.get_u8(letter) != 0 { run + 1 } else { 0 };
        if run > COMBINING_MARKS {
            result.push('\u{34f}');
            run = 1;
        }
        result.push(letter);
    }
    Cow::Owned(result)
}

fn collator(name: &str) -> Result<CollatorBorrowed<'static>, Error> {
    let invalid =
        || Error::new(state::INVALID_PARAMETER_VALUE, format!("invalid locale name: \"{name}\""));
    if name.len() > LOCALE_BYTES {
        return Err(invalid());
    }
    let locale = Locale::try_from_str(&language_tag(name)).map_err(|_| invalid())?;
    let mut options = CollatorOptions::default();
    for (key, value) in locale.extensions.unicode.keywords.iter() {
        match (key.as_str(), value.to_string().as_str()) {
            ("ks", "level1") => options.strength = Some(Strength::Primary),
            ("ks", "level2") => options.strength = Some(Strength::Secondary),
            ("ks", "level3") => options.strength = Some(Strength::Tertiary),
            ("ks", "level4") => options.strength = Some(Strength::Quaternary),
            ("ks", "identic") => options.strength = Some(Strength::Identical),
            ("ka", "shifted") => options.alternate_handling = Some(AlternateHandling::Shifted),
            ("ka", "noignore") => {
                options.alternate_handling = Some(AlternateHandling::NonIgnorable);
            }
            ("kc", "" | "true") => options.case_level = Some(CaseLevel::On),
            ("kc", "false") => options.case_level = Some(CaseLevel::Off),
            ("kv", "space") => options.max_variable = Some(MaxVariable::Space),
            ("kv", "punct") => options.max_variable = Some(MaxVariable::Punctuation),
            ("kv", "symbol") => options.max_variable = Some(MaxVariable::Symbol),
            ("kv", "currency") => options.max_variable = Some(MaxVariable::Currency),
            // The library reads `co`, `kf` and `kn` itself, and always normalizes.
            ("kn" | "kk", "" | "true" | "false") | ("kf", "upper" | "lower" | "false") => {}
            ("ks" | "ka" | "kc" | "kv" | "kn" | "kk" | "kf", _) => return Err(invalid()),
            ("kb" | "kr" | "va" | "vt", _) | ("co", "search" | "searchjl") => {
                return Err(Error::unsupported(format!("The option {key} of locale \"{name}\"")));
            }
            _ => {}
        }
    }
    CollatorBorrowed::try_new((&locale).into(), options).map_err(|_| invalid())
}

/// The BCP 47 form of `de_DE.utf8` or `de@collation=phonebook`.
fn language_tag(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    let (language, options) = name.split_once('@').unwrap_or((&name, ""));
    let language = language.split('.').next().filter(|one| !matches!(*one, "" | "root"));
    let mut tag = language.unwrap_or("und").replace('_', "-");
    if options.contains('=') {
        tag.push_str("-u");
        for word in options.split([';', '=']) {
            tag.push('-');
            tag.push_str(OLDER_WORDS.iter().find(|(old, _)| *old == word).map_or(word, |it| it.1));
        }
    }
    tag
}
