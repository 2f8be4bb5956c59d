//! Procedures: the functions of PostgreSQL that drivers look up in `pg_proc`, with its numbers.
//!
//! Not here: what functions do (`functions`). This list is for those that ask which there are: the
//! functions that calls find, and those that PostgreSQL's types are made of.

use std::collections::BTreeSet;
use std::sync::LazyLock;

#[derive(Debug)]
pub(crate) struct Procedure {
    pub(crate) oid: u32,
    pub(crate) name: &'static str,
    /// f for a function, a for an aggregate, w for a window function.
    pub(crate) kind: char,
    pub(crate) result: u32,
    pub(crate) returns_set: bool,
    pub(crate) strict: bool,
    /// i for immutable, s for stable, v for volatile.
    pub(crate) volatility: char,
    pub(crate) arguments: Vec<u32>,
}

static PROCEDURES: LazyLock<Vec<Procedure>> = LazyLock::new(|| {
    let lines = include_str!("procedures.txt").lines();
    lines.map(|line| read(line).expect("the table of functions is complete")).collect()
});

fn read(line: &'static str) -> Option<Procedure> {
    let mut words = line.split(' ');
    let letter = |text: &str| text.chars().next();
    Some(Procedure {
        oid: words.next()?.parse().ok()?,
        name: words.next()?,
        kind: letter(words.next()?)?,
        result: words.next()?.parse().ok()?,
        returns_set: words.next()? == "t",
        strict: words.next()? == "t",
        volatility: letter(words.next()?)?,
        arguments: match words.next()? {
            "-" => Vec::new(),
            types => types.split(',').map(str::parse).collect::<Result<_, _>>().ok()?,
        },
    })
}

pub(crate) fn all() -> &'static [Procedure] {
    &PROCEDURES
}

/// All functions with this name.
pub(crate) fn named(name: &str) -> impl Iterator<Item = &'static Procedure> {
    PROCEDURES.iter().filter(move |procedure| procedure.name == name)
}

/// Whether PostgreSQL has a function with this name.
pub(crate) fn is_name(name: &str) -> bool {
    static NAMES: LazyLock<BTreeSet<&'static str>> =
        LazyLock::new(|| PROCEDURES.iter().map(|procedure| procedure.name).collect());
    NAMES.contains(name)
}

pub(crate) fn numbered(oid: u32) -> Option<&'static Procedure> {
    let at = PROCEDURES.binary_search_by_key(&oid, |procedure| procedure.oid).ok()?;
    Some(&PROCEDURES[at])
}
