//! Origin: the relations that a database has got from its template.
//!
//! A copy keeps the OIDs of its template, as in PostgreSQL, because rows and definitions may hold
//! them. But table locks and the rows of sequences are named without a database. For these names,
//! each copied relation has a *cluster number* that nothing else has.
//!
//! Invariant: the origin never changes, so a relation keeps its cluster number until it is dropped.

use serde::{Deserialize, Serialize};

use super::Catalog;

/// The feature level from which a database can be copied.
pub(crate) const TEMPLATES_LEVEL: u32 = 7;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// Of this descriptor, and of the database.
    pub(crate) oid: u32,
    /// The cluster number of the first relation. The others follow it.
    pub(crate) first_number: u32,
    /// OIDs, ascending.
    pub(crate) relations: Vec<u32>,
}

impl Catalog {
    /// The number that names a relation's locks, and the row of a sequence.
    pub(crate) fn cluster_number(&self, oid: u32) -> u32 {
        let copied = self.origin.as_ref().and_then(|origin| {
            let place = origin.relations.binary_search(&oid).ok()?;
            origin.first_number.checked_add(u32::try_from(place).ok()?)
        });
        copied.unwrap_or(oid)
    }

    /// The inverse of [`Self::cluster_number`].
    pub(crate) fn oid_of_cluster_number(&self, number: u32) -> u32 {
        let copied = self.origin.as_ref().and_then(|origin| {
            origin.relations.get(number.checked_sub(origin.first_number)? as usize).copied()
        });
        copied.unwrap_or(number)
    }
}
