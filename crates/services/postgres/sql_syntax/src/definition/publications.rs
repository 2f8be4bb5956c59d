//! Publications, and the replica identity of tables.

use super::StorageParameter;
use crate::tree::{Ident, Relation};

/// One item of FOR, ADD, SET or DROP.
#[derive(Clone, Debug)]
pub enum PublishedObject {
    /// Without columns, all of them are published.
    Table(Relation, Vec<Ident>),
    /// `None` for CURRENT_SCHEMA.
    Schema(Option<Ident>),
}

#[derive(Clone, Debug)]
pub struct CreatePublication {
    pub name: Ident,
    pub has_all_tables: bool,
    pub objects: Vec<PublishedObject>,
    pub options: Vec<StorageParameter>,
}

#[derive(Clone, Debug)]
pub enum PublicationChange {
    Add(Vec<PublishedObject>),
    Set(Vec<PublishedObject>),
    Drop(Vec<PublishedObject>),
    Options(Vec<StorageParameter>),
    Rename(Ident),
}

#[derive(Clone, Debug)]
pub enum ReplicaIdentity {
    Default,
    Full,
    Nothing,
    Index(Ident),
}
