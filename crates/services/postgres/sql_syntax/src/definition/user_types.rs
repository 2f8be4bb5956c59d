//! Types, domains and collations.

use std::collections::BTreeMap;

use super::CollatedType;
use crate::tree::{Expr, Ident, Name, TypeName};

#[derive(Clone, Debug)]
pub enum TypeDefinition {
    Enum(Vec<String>),
    Composite(Vec<Attribute>),
    Range(Vec<RangeOption>),
}

/// A field of a composite type.
#[derive(Clone, Debug)]
pub struct Attribute {
    pub name: Ident,
    pub data_type: CollatedType,
}

#[derive(Clone, Debug)]
pub enum RangeOption {
    Subtype(TypeName),
    Collation(Name),
    MultirangeName(Name),
    SubtypeDiff,
}

#[derive(Clone, Debug)]
pub enum TypeChange {
    Rename(Ident),
    AddLabel { label: String, if_not_exists: bool, place: LabelPlace },
    RenameLabel { label: String, to: String },
    Attributes(Vec<AttributeChange>),
}

#[derive(Clone, Debug)]
pub enum LabelPlace {
    Last,
    Before(String),
    After(String),
}

#[derive(Clone, Debug)]
pub enum AttributeChange {
    Add(Attribute),
    Drop { name: Ident, if_exists: bool },
    Alter(Attribute),
    Rename(Ident, Ident),
}

#[derive(Clone, Debug)]
pub struct CreateDomain {
    pub name: Name,
    pub base: CollatedType,
    pub default: Option<Expr>,
    pub not_null: bool,
    pub checks: Vec<NewCheck>,
}

#[derive(Clone, Debug)]
pub struct NewCheck {
    pub name: Option<Ident>,
    pub condition: Expr,
}

#[derive(Clone, Debug)]
pub enum DomainChange {
    SetDefault(Option<Expr>),
    SetNotNull(bool),
    Add { check: NewCheck, not_valid: bool },
    DropCheck { name: Ident, if_exists: bool },
    RenameCheck { name: Ident, new: Ident },
    Validate(Ident),
    Rename(Ident),
}

/// By their names in lower case.
pub type LocaleOptions = BTreeMap<String, String>;

#[derive(Clone, Debug)]
pub enum CollationSource {
    Options(LocaleOptions),
    Copy(Name),
}

#[derive(Clone, Debug)]
pub enum CollationChange {
    Rename(Ident),
    SetSchema(Ident),
    RefreshVersion,
}
