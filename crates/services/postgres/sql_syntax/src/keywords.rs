//! Keywords, and the kinds of name that each can be (PostgreSQL manual, appendix C).
//!
//! The classes are those of PostgreSQL 15, the version that the server reports, because clients
//! quote names by that version. The parser recognizes later keywords by their place, so
//! `system_user` and `json_value` remain names.

use std::sync::LazyLock;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// No keyword.
    Name,
    Unreserved,
    /// Cannot name a function or a type.
    ColumnName,
    /// Can name only a function or a type.
    TypeFunctionName,
    Reserved,
}

#[derive(Clone, Copy, Debug)]
pub struct Keyword {
    pub word: &'static str,
    pub class: Class,
    /// Whether it can name a column of a result without AS.
    pub is_bare_label: bool,
}

/// In alphabetical order.
pub static ALL: LazyLock<Vec<Keyword>> = LazyLock::new(|| {
    let mut all = Vec::new();
    // Each line begins with `catcode` and `barelabel` of `pg_get_keywords()`.
    for line in include_str!("keywords.txt").lines() {
        let class = match &line[..1] {
            "U" => Class::Unreserved,
            "C" => Class::ColumnName,
            "T" => Class::TypeFunctionName,
            _ => Class::Reserved,
        };
        let is_bare_label = &line[1..2] == "t";
        all.extend(line[3..].split(' ').map(|word| Keyword { word, class, is_bare_label }));
    }
    all.sort_unstable_by_key(|keyword| keyword.word);
    all
});

/// About a quarter of them are used, so probes are short.
const SLOTS: usize = 2048;

/// A hash table with linear probing.
static TABLE: LazyLock<Vec<Option<&Keyword>>> = LazyLock::new(|| {
    let mut table = vec![None; SLOTS];
    for keyword in ALL.iter() {
        let mut slot = first_slot(keyword.word);
        while table[slot].is_some() {
            slot = (slot + 1) % SLOTS;
        }
        table[slot] = Some(keyword);
    }
    table
});

/// Ignores the case of letters.
pub fn find(word: &str) -> Option<&'static Keyword> {
    let table = &**TABLE;
    let mut slot = first_slot(word);
    loop {
        let keyword = table[slot]?;
        if keyword.word.eq_ignore_ascii_case(word) {
            return Some(keyword);
        }
        slot = (slot + 1) % SLOTS;
    }
}

pub fn class(word: &str) -> Class {
    find(word).map_or(Class::Name, |keyword| keyword.class)
}

fn first_slot(word: &str) -> usize {
    let mix = |hash: usize, byte: u8| hash.wrapping_mul(31).wrapping_add(usize::from(byte | 0x20));
    word.bytes().fold(0, mix) % SLOTS
}
