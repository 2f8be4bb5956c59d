//! Derivation: which collation a column or expression has, and how firmly.
//!
//! Collations are named by their numbers in `pg_collation`.

use super::data_type::{DataType, builtin, oid};

/// Stands for the locale of the database.
pub const DEFAULT: u32 = 100;
pub const C: u32 = 950;
pub const POSIX: u32 = 951;

/// Where two meet, the later variant wins.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
pub enum Derivation {
    /// That of the type, if it has one.
    #[default]
    Default,
    /// From a column or domain.
    Implicit(u32),
    /// Two implicit ones have met, so the value has no order.
    Conflict,
    /// From a COLLATE clause in the expression.
    Explicit(u32),
}

impl Derivation {
    pub fn is_default(&self) -> bool {
        *self == Self::Default
    }

    pub fn oid(self) -> Option<u32> {
        match self {
            Self::Default => Some(DEFAULT),
            Self::Implicit(oid) | Self::Explicit(oid) => Some(oid),
            Self::Conflict => None,
        }
    }
}

impl DataType {
    /// True for texts and arrays of them, and for literals that may become either.
    pub fn is_collatable(self) -> bool {
        self.oid == oid::UNKNOWN || builtin(self.oid).is_some_and(|kind| kind.collation != 0)
    }

    /// The type `name` has the collation "C" unless it is given another one.
    pub fn derivation(self) -> Derivation {
        match (self.collation, self.oid) {
            (Derivation::Default, oid::NAME | oid::NAME_ARRAY) => Derivation::Implicit(C),
            (own, _) => own,
        }
    }

    /// As the catalogs show it: 0 if it has none.
    pub fn collation_oid(self) -> u32 {
        self.derivation().oid().filter(|_| self.is_collatable()).unwrap_or(0)
    }

    /// The same type with this collation, if it can have one.
    pub fn collated(self, collation: Derivation) -> Self {
        if collation.is_default() || self.is_collatable() {
            Self { collation, ..self }
        } else {
            self
        }
    }

    /// As [`Self::collated`], unless it has its own.
    pub fn or_collated(self, collation: Derivation) -> Self {
        if self.collation.is_default() { self.collated(collation) } else { self }
    }

    pub fn in_byte_order(self) -> Self {
        self.collated(Derivation::Implicit(C))
    }

    /// The type of a column that holds such values: COLLATE is explicit only in its own query.
    pub fn of_column(self) -> Self {
        match self.collation {
            Derivation::Explicit(DEFAULT) => self.collated(Derivation::Default),
            Derivation::Explicit(oid) => self.collated(Derivation::Implicit(oid)),
            _ => self,
        }
    }

    /// A literal that nothing has given a type is a text.
    pub fn settled(self) -> Self {
        if self.oid == oid::UNKNOWN { Self { oid: oid::TEXT, ..self } } else { self }
    }
}
