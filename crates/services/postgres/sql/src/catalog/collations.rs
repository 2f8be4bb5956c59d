//! Collations: the built-in ones and those of users, by number and by name, also in stored texts.
//!
//! Invariant: `collation_locales.txt` grows only at its end, since a locale's place gives the
//! numbers that descriptors store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use sql_syntax::lexer::{Token, tokenize};
use sql_syntax::tree::ExprKind;
use sql_types::collation::is_byte_order;
use sql_types::identifier::quoted;
use sql_types::value::data_type::{DataType, element_of};
use sql_types::value::derivation::{C, DEFAULT, POSIX};

use super::stored_text::has_expression;
use super::{Catalog, PG_CATALOG, Routine, Volatility};
use crate::access::Access;

/// Each locale has three numbers from here on: for `de-DE-x-icu`, `de_DE` and `de_DE.utf8`.
const FIRST_LANGUAGE: u32 = 13_100;

/// Earlier releases stored these names, in any case, for texts that they ordered by bytes.
const ONCE_BYTE_ORDERS: [&str; 2] = ["en_us", "en_us.utf8"];

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Collation {
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    pub(crate) locale: Locale,
    /// From feature level 7. Its locale is that of a language.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_nondeterministic: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

/// The locale of a collation or database, as it was given. ICU4X serves both providers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Locale {
    pub(crate) collate: Option<String>,
    /// It is shown, and has no effect.
    pub(crate) ctype: Option<String>,
    pub(crate) icu: Option<String>,
}

impl Locale {
    /// The locale that orders texts; `None` for byte order.
    pub(crate) fn language(&self) -> Option<&str> {
        self.icu.as_deref().or(self.collate.as_deref()).filter(|name| !is_byte_order(name))
    }

    /// As the catalogs name it.
    pub(crate) fn provider(&self) -> char {
        if self.icu.is_some() { 'i' } else { 'c' }
    }
}

static BUILTINS: LazyLock<BTreeMap<u32, Collation>> = LazyLock::new(|| {
    let icu = |tag: &str| Locale { icu: Some(tag.into()), ..Locale::default() };
    let libc =
        |name: &str| Locale { collate: Some(name.into()), ctype: Some(name.into()), icu: None };
    let mut all = BTreeMap::new();
    let mut add = |oid, name: &str, locale| {
        let (schema, name) = (PG_CATALOG, name.to_owned());
        all.insert(oid, Collation { oid, schema, name, locale, ..Collation::default() });
    };
    add(DEFAULT, "default", Locale::default());
    add(811, "pg_c_utf8", libc("C.utf8"));
    add(C, "C", libc("C"));
    add(POSIX, "POSIX", libc("POSIX"));
    add(962, "ucs_basic", libc("C"));
    add(963, "unicode", icu("und"));
    add(FIRST_LANGUAGE - 1, "C.utf8", libc("C.utf8"));
    let tags = include_str!("collation_locales.txt").split_whitespace();
    for (tag, oid) in tags.zip((FIRST_LANGUAGE..).step_by(3)) {
        add(oid, &format!("{tag}-x-icu"), icu(tag));
        if let Some(name) = libc_name(tag) {
            let full = format!("{name}.utf8");
            add(oid + 1, &name, libc(&full));
            add(oid + 2, &full, libc(&full));
        }
    }
    all
});

/// The C library names no scripts.
fn libc_name(tag: &str) -> Option<String> {
    const USUAL_SCRIPTS: [&str; 10] = [
        "az-Latn-AZ",
        "bs-Latn-BA",
        "pa-Guru-IN",
        "sr-Cyrl-ME",
        "sr-Cyrl-RS",
        "uz-Latn-UZ",
        "zh-Hans-CN",
        "zh-Hans-SG",
        "zh-Hant-HK",
        "zh-Hant-TW",
    ];
    match tag.split('-').collect::<Vec<_>>()[..] {
        [language, region] if region.len() == 2 => Some(format!("{language}_{region}")),
        [language, _, region] if USUAL_SCRIPTS.contains(&tag) => {
            Some(format!("{language}_{region}"))
        }
        _ => None,
    }
}

/// Also finds `de_DE.utf8` as `de_DE.UTF-8`.
pub(crate) fn builtin_named(parts: &[String]) -> Option<&'static Collation> {
    static BY_NAME: LazyLock<BTreeMap<&str, &Collation>> =
        LazyLock::new(|| BUILTINS.values().map(|one| (one.name.as_str(), one)).collect());
    let (name, schemas) = parts.split_last()?;
    if schemas.last().is_some_and(|schema| schema != "pg_catalog") {
        return None;
    }
    let name = match name.split_once('.') {
        Some((locale, "UTF-8" | "utf-8" | "UTF8")) => format!("{locale}.utf8"),
        _ => name.clone(),
    };
    BY_NAME.get(name.as_str()).copied()
}

/// Earlier releases accepted some names in any case.
fn builtin_in_any_case(name: &str) -> Option<&'static Collation> {
    let names = ["default", "C", "POSIX", "ucs_basic", "C.utf8", "en_US", "en_US.utf8"];
    builtin_named(&[names.into_iter().find(|one| one.eq_ignore_ascii_case(name))?.to_owned()])
}

impl Catalog {
    pub(crate) fn all_collations(&self) -> impl Iterator<Item = &Collation> {
        BUILTINS.values().chain(self.collations.values().map(|one| &**one))
    }

    pub(crate) fn collation(&self, oid: u32) -> Option<&Collation> {
        self.collations.get(&oid).map(|one| &**one).or_else(|| BUILTINS.get(&oid))
    }

    /// Whether a type, or a field at any depth within it, has a nondeterministic collation.
    pub(crate) fn is_nondeterministic(&self, kind: DataType) -> bool {
        let (mut open, mut seen) = (vec![kind], BTreeSet::new());
        while let Some(kind) = open.pop() {
            let collation = kind.collation.oid().and_then(|oid| self.collation(oid));
            if collation.is_some_and(|it| it.is_nondeterministic) {
                return true;
            }
            let row = element_of(kind.oid).unwrap_or(kind.oid);
            if seen.insert(row)
                && let Some(fields) = self.row_fields(row)
            {
                open.extend(fields.iter().map(|(_, field)| *field));
            }
        }
        false
    }

    pub(crate) fn collation_in(&self, schema: u32, name: &str) -> Option<&Collation> {
        self.collations.values().map(|one| &**one).find(|it| it.schema == schema && it.name == name)
    }

    pub(crate) fn find_collation(&self, parts: &[String], path: &[String]) -> Option<&Collation> {
        let (name, named) = parts.split_last()?;
        let mut schemas = named.last().map_or(path, std::slice::from_ref).iter();
        let own = || schemas.find_map(|one| self.collation_in(self.schema_named(one)?, name));
        builtin_named(parts).or_else(own).or_else(|| builtin_in_any_case(name))
    }

    pub(crate) fn is_collation_visible(&self, one: &Collation, path: &[String]) -> bool {
        let found = self.find_collation(std::slice::from_ref(&one.name), path);
        found.is_some_and(|found| found.oid == one.oid)
    }

    /// Whether its name alone means the collation. Stored texts have an empty path.
    pub(crate) fn needs_no_schema(&self, one: &Collation, path: &[String]) -> bool {
        let is_ambiguous = path.is_empty() && was_byte_order(&one.name);
        self.is_collation_visible(one, path) && !is_ambiguous
    }

    /// The shortest name that means the collation from this path.
    pub(crate) fn shown_collation(&self, oid: u32, path: &[String]) -> Option<String> {
        let one = self.collation(oid)?;
        Some(match self.needs_no_schema(one, path) {
            true => quoted(&one.name),
            false => format!("{}.{}", quoted(self.schema_name(one.schema)), quoted(&one.name)),
        })
    }

    /// The collations that a stored text names.
    pub(crate) fn collations_of(&self, text: &str) -> Vec<&Collation> {
        let mut found = Vec::new();
        has_expression(text, "collate", |kind| {
            if let ExprKind::Collate { collation, .. } = kind {
                found.extend(self.find_collation(&crate::names::parts(collation), &[]));
            }
            false
        });
        found
    }
}

pub(super) fn was_byte_order(name: &str) -> bool {
    ONCE_BYTE_ORDERS.iter().any(|old| old.eq_ignore_ascii_case(name))
}

/// Has a function of an earlier release keep its order, since an index may hold its results. From
/// feature level 6 on, functions have an owner. A body is source text, perhaps in PL/pgSQL.
pub(crate) fn keep_byte_order_in(routine: &mut Routine) {
    if routine.access.owner.is_some()
        || routine.volatility != Volatility::Immutable
        || !routine.body.to_ascii_lowercase().contains("collate")
    {
        return;
    }
    let (tokens, mut body) = (tokenize(&routine.body).unwrap_or_default(), routine.body.clone());
    for at in (0..tokens.len()).rev().filter(|at| tokens[*at].word() == "collate") {
        let name = match &tokens[at + 1..] {
            [schema, dot, name, ..] if dot.word() == "." => vec![schema, name],
            [name, ..] => vec![name],
            [] => continue,
        };
        let parts: Vec<String> =
            name.iter().map(|part: &&Token<'_>| part.text.to_string()).collect();
        let (first, last) = (name[0], name[name.len() - 1]);
        let found = builtin_in_any_case(&last.text).or(builtin_named(&parts));
        if found.is_some_and(|one| one.locale.language().is_some()) {
            body.replace_range(first.span.start as usize..last.span.end as usize, "\"C\"");
        }
    }
    routine.body = body;
}
