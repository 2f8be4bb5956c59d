//! Destructive operations: what a transaction drops or empties. The host reports them once it has
//! sent the commit, so that an operator can restore the moment before.
//!
//! Descriptions name objects, never values.

use super::Context;
use crate::catalog::temporary;
use crate::catalog::{Catalog, Difference, Relation, RelationKind, differences};
use crate::limits::DESTRUCTIVE_OPERATIONS;

impl Context {
    /// Notes an operation once for each transaction.
    pub(crate) fn note_destructive(&mut self, operation: String) {
        let noted = &mut self.transaction.destructive;
        if noted.len() > DESTRUCTIVE_OPERATIONS || noted.contains(&operation) {
            return;
        }
        noted.push(match noted.len() {
            DESTRUCTIVE_OPERATIONS => format!("{operation}, and possibly more"),
            _ => operation,
        });
    }

    /// Notes `command relation detail`, unless no other session could have seen the relation.
    pub(crate) fn note_loss(&mut self, command: &str, relation: &Relation, detail: &str) {
        if relation.is_temporary() || self.locks.has_created(relation.oid) {
            return;
        }
        let (schema, name) = (self.known_catalog.schema_name(relation.schema), &relation.name);
        let database = &self.database;
        self.note_destructive(format!("{command} {schema}.{name}{detail} in database {database}"));
    }

    /// Compares the catalogs, so that cascades count too. The context still knows the one before.
    pub(super) fn note_drops(&mut self, before: &Catalog, after: &Catalog) {
        for Difference { oid, old, new } in differences(&before.schemas, &after.schemas) {
            if let Some(schema) = old.filter(|_| new.is_none() && oid != temporary::SCHEMA) {
                let (name, database) = (&schema.name, &self.database);
                self.note_destructive(format!("DROP SCHEMA {name} in database {database}"));
            }
        }
        for Difference { old, new, .. } in differences(&before.relations, &after.relations) {
            let Some(old) = old else { continue };
            match (old.kind, new) {
                (RelationKind::Table, None) => self.note_loss("DROP TABLE", old, ""),
                (RelationKind::Table, Some(new)) => {
                    let columns = old.columns.iter().zip(&new.columns);
                    for (column, _) in columns.filter(|(old, new)| new.dropped && !old.dropped) {
                        let detail = format!(" DROP COLUMN {}", column.name);
                        self.note_loss("ALTER TABLE", old, &detail);
                    }
                }
                (RelationKind::MaterializedView, None) => {
                    self.note_loss("DROP MATERIALIZED VIEW", old, "");
                }
                (RelationKind::Sequence, None) => {
                    let owner = old.sequence.as_ref().and_then(|sequence| sequence.owner);
                    // A dropped table stands for its sequences.
                    if owner.is_none_or(|(table, _)| after.relation(table).is_some()) {
                        self.note_loss("DROP SEQUENCE", old, "");
                    }
                }
                _ => {}
            }
        }
    }
}
