//! Domains of expressions. A value has the base type of its domain, and its type names the domain.
//!
//! Not here: the conditions of domains, and where a value is checked (`sql`).

use std::cmp::Ordering;

use super::data_type::{DataType, array_of, element_of};

/// The OID of a domain or of an array of one, or 0.
///
/// All are equal, because values of a domain mix freely with those of its base type.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct DomainOid(u32);

impl DomainOid {
    pub(super) const NONE: Self = Self(0);
}

impl PartialEq for DomainOid {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for DomainOid {}

impl PartialOrd for DomainOid {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DomainOid {
    fn cmp(&self, _: &Self) -> Ordering {
        Ordering::Equal
    }
}

impl DataType {
    pub fn domain(self) -> Option<u32> {
        Some(self.domain.0).filter(|oid| *oid != 0)
    }

    /// The type of values that are known to meet the conditions of this domain.
    pub fn in_domain(self, domain: Option<u32>) -> Self {
        Self { domain: DomainOid(domain.unwrap_or(0)), ..self }
    }

    /// The OID that `pg_typeof` shows.
    pub fn declared_oid(self) -> u32 {
        self.domain().unwrap_or(self.oid)
    }

    /// The domain of an array's elements.
    pub fn element_domain(self) -> Option<u32> {
        self.domain().and_then(element_of)
    }

    /// The domain of an array of such values. An array of arrays has more dimensions instead.
    pub fn array_domain(self) -> Option<u32> {
        self.domain().filter(|_| element_of(self.oid).is_none()).and_then(array_of)
    }
}
