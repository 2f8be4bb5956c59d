//! Text search configurations.

use crate::tree::{Ident, Name};

#[derive(Clone, Debug)]
pub enum SearchSource {
    /// The configuration begins without mappings.
    Parser(Name),
    Copy(Name),
}

/// `tokens` are the names of kinds of tokens, such as `asciiword`.
#[derive(Clone, Debug)]
pub enum SearchChange {
    AddMapping {
        tokens: Vec<Ident>,
        dictionaries: Vec<Name>,
    },
    AlterMapping {
        tokens: Vec<Ident>,
        dictionaries: Vec<Name>,
    },
    /// No tokens stand for all.
    Replace {
        tokens: Vec<Ident>,
        old: Name,
        new: Name,
    },
    DropMapping {
        tokens: Vec<Ident>,
        if_exists: bool,
    },
    Rename(Ident),
    SetSchema(Ident),
}
