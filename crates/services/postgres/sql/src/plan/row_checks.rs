//! Row Checks: the conditions of policies and views that fail a write, instead of hiding a row.

use sql_types::error::Error;

use super::Expr;

#[derive(Clone, Debug)]
pub(crate) struct RowCheck {
    /// Over a row of the written table.
    pub(crate) condition: Expr,
    pub(crate) violation: Error,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RowChecks {
    /// On new rows, as triggers leave them.
    pub(crate) inserted: Vec<RowCheck>,
    pub(crate) updated: Vec<RowCheck>,
    /// On old rows that ON CONFLICT or MERGE has found.
    pub(crate) before_update: Vec<RowCheck>,
    pub(crate) before_delete: Vec<RowCheck>,
}

impl RowChecks {
    pub(crate) fn conditions(&self) -> impl Iterator<Item = &Expr> {
        let Self { inserted, updated, before_update, before_delete } = self;
        let all = inserted.iter().chain(updated).chain(before_update).chain(before_delete);
        all.map(|check| &check.condition)
    }

    pub(super) fn conditions_mut(&mut self) -> impl Iterator<Item = &mut Expr> {
        let Self { inserted, updated, before_update, before_delete } = self;
        let all = inserted.iter_mut().chain(updated).chain(before_update).chain(before_delete);
        all.map(|check| &mut check.condition)
    }
}
