//! Dictionaries: what is kept of a word in each language.
//!
//! Invariant: the same word has the same lexeme in all releases. Indexes on expressions hold
//! lexemes, and entries are removed by computing them again. So the stemmers' crate is pinned.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use frostem::{Algorithm, Stemmer};

use super::tokens::Kind;

/// In the order of PostgreSQL's numbers.
static LANGUAGES: [(&str, Algorithm); 28] = [
    ("arabic", Algorithm::Arabic),
    ("armenian", Algorithm::Armenian),
    ("basque", Algorithm::Basque),
    ("catalan", Algorithm::Catalan),
    ("danish", Algorithm::Danish),
    ("dutch", Algorithm::DutchPorter),
    ("english", Algorithm::English),
    ("finnish", Algorithm::Finnish),
    ("french", Algorithm::French),
    ("german", Algorithm::German),
    ("greek", Algorithm::Greek),
    ("hindi", Algorithm::Hindi),
    ("hungarian", Algorithm::Hungarian),
    ("indonesian", Algorithm::Indonesian),
    ("irish", Algorithm::Irish),
    ("italian", Algorithm::Italian),
    ("lithuanian", Algorithm::Lithuanian),
    ("nepali", Algorithm::Nepali),
    ("norwegian", Algorithm::Norwegian),
    ("portuguese", Algorithm::Portuguese),
    ("romanian", Algorithm::Romanian),
    ("russian", Algorithm::Russian),
    ("serbian", Algorithm::Serbian),
    ("spanish", Algorithm::Spanish),
    ("swedish", Algorithm::Swedish),
    ("tamil", Algorithm::Tamil),
    ("turkish", Algorithm::Turkish),
    ("yiddish", Algorithm::Yiddish),
];

const ENGLISH: usize = 6;

/// PostgreSQL's number of the first language's dictionary. Its configuration follows, then the next
/// language.
const FIRST: u32 = 13_151;
const SIMPLE_CONFIGURATION: u32 = 3748;
const SIMPLE_DICTIONARY: u32 = 3765;

/// Longer words belong to no language, and could take a stemmer long.
const STEMMED_BYTES: usize = 1000;

/// By position in `LANGUAGES`.
static STOP_WORDS: LazyLock<Vec<BTreeSet<&'static str>>> = LazyLock::new(|| {
    let mut all = vec![BTreeSet::new(); LANGUAGES.len()];
    for line in include_str!("stop_words.txt").lines() {
        let (language, words) = line.split_once(' ').unwrap_or((line, ""));
        let found = LANGUAGES.iter().position(|(name, _)| *name == language);
        if let Some(language) = found {
            all[language].extend(words.split(' '));
        }
    }
    all
});

/// Makes lexemes of words. Both kinds belong to a language, or to none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dictionary(Option<usize>);

/// Says which dictionary each kind of token has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Configuration(Option<usize>);

impl Configuration {
    pub fn all() -> impl Iterator<Item = Self> {
        std::iter::once(Self(None)).chain((0..LANGUAGES.len()).map(|one| Self(Some(one))))
    }

    pub fn name(self) -> &'static str {
        self.0.map_or("simple", |language| LANGUAGES[language].0)
    }

    pub fn oid(self) -> u32 {
        self.0.map_or(SIMPLE_CONFIGURATION, |language| FIRST + 2 * language as u32 + 1)
    }

    pub fn numbered(oid: u32) -> Option<Self> {
        Self::all().find(|one| one.oid() == oid)
    }

    /// By name, with or without `pg_catalog`.
    pub fn named(parts: &[&str]) -> Option<Self> {
        let ([name] | ["pg_catalog", name]) = parts else { return None };
        Self::all().find(|one| one.name() == *name)
    }

    /// The dictionary for tokens of a kind; `None` if they are left out.
    pub fn dictionary(self, kind: Kind) -> Option<Dictionary> {
        Some(Dictionary(match kind {
            Kind::Blank | Kind::Tag | Kind::Protocol | Kind::Entity => return None,
            Kind::Word | Kind::Part | Kind::Compound => self.0,
            // Where words have other letters, those in ASCII are English.
            Kind::AsciiWord | Kind::AsciiPart | Kind::AsciiCompound => match self.name() {
                "hindi" | "russian" => Some(ENGLISH),
                _ => self.0,
            },
            _ => None,
        }))
    }
}

impl Dictionary {
    pub fn all() -> impl Iterator<Item = Self> {
        Configuration::all().map(|configuration| Self(configuration.0))
    }

    pub fn name(self) -> String {
        self.0.map_or("simple".to_owned(), |language| format!("{}_stem", LANGUAGES[language].0))
    }

    pub fn oid(self) -> u32 {
        self.0.map_or(SIMPLE_DICTIONARY, |language| FIRST + 2 * language as u32)
    }

    pub fn language(self) -> Option<&'static str> {
        self.0.map(|language| LANGUAGES[language].0)
    }

    pub fn has_stop_words(self) -> bool {
        self.0.is_some_and(|language| !STOP_WORDS[language].is_empty())
    }

    pub fn numbered(oid: u32) -> Option<Self> {
        let language = oid.checked_sub(FIRST).map(|offset| offset as usize / 2);
        let found = Self(language.filter(|language| *language < LANGUAGES.len()));
        (found.oid() == oid).then_some(found)
    }

    pub fn named(parts: &[&str]) -> Option<Self> {
        let ([name] | ["pg_catalog", name]) = parts else { return None };
        Self::all().find(|one| one.name() == *name)
    }

    /// What is searched for in place of a word; `None` for a stop word.
    pub fn lexeme(self, word: &str) -> Option<String> {
        let small = |letter: char| letter.to_lowercase().next();
        let lower: String = word.chars().filter_map(small).collect();
        let Some(language) = self.0 else { return Some(lower) };
        if word.len() > STEMMED_BYTES {
            return Some(lower);
        }
        if lower.is_empty() || STOP_WORDS[language].contains(lower.as_str()) {
            return None;
        }
        Some(Stemmer::new(LANGUAGES[language].1).stem(&lower).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stem(language: &str, word: &str) -> Option<String> {
        let configuration = Configuration::named(&[language]).expect("the language is known");
        configuration.dictionary(Kind::Word)?.lexeme(word)
    }

    /// Trap: with other stems, entries of expression indexes are not found when they are removed.
    #[test]
    fn stems_stay_the_same() {
        for line in include_str!("stems.txt").lines() {
            let mut words = line.split(' ');
            let language = words.next().unwrap_or_default();
            for pair in words {
                let (word, wanted) = pair.split_once('=').expect("a word has a stem");
                assert_eq!(stem(language, word).as_deref(), Some(wanted), "{language} {word}");
            }
        }
    }

    #[test]
    fn numbers_are_those_of_postgresql() {
        let english = Configuration::named(&["pg_catalog", "english"]).unwrap();
        assert_eq!(english.oid(), 13_164);
        assert_eq!(Configuration::numbered(13_206).unwrap().name(), "yiddish");
        assert_eq!(english.dictionary(Kind::Word).unwrap().oid(), 13_163);
        assert_eq!(stem("english", "The"), None);
        assert_eq!(stem("simple", "The").as_deref(), Some("the"));
        assert!(Configuration::named(&["klingon"]).is_none());
    }
}
