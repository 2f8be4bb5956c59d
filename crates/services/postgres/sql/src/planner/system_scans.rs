//! System scans: a relation of the catalog is computed only for the objects that a query names.

use std::sync::Arc;

use super::access_paths::values_for;
use super::costs::{ROW_WORK, UNKNOWN_ROWS};
use super::{Planned, Planner};
use crate::catalog::system::SystemRelation;
use crate::catalog::system::key_columns;
use crate::plan::{Estimate, Expr, Node};

/// Rows that are computed for the objects that a condition names.
const KEYED_ROWS: f64 = 10.0;
/// The columns of the catalog itself are about so many.
const ATTRIBUTE_ROWS: f64 = 2000.0;
const COLUMNS_PER_RELATION: f64 = 5.0;

impl Planner<'_> {
    pub(super) fn plan_system_scan(
        &mut self,
        relation: &'static SystemRelation,
        conditions: Vec<Expr>,
    ) -> Planned {
        let key = key_columns(relation).iter().find_map(|name| {
            let column = relation.columns.iter().position(|(known, _)| known == name)?;
            Some((*name, values_for(column, &conditions)?.1))
        });
        let key = key.filter(|_| self.random().is_none_or(|random| random < 0.8));
        let relations = self.context.known_catalog.relations.len() as f64;
        let all = match relation.name.as_str() {
            "pg_attribute" => ATTRIBUTE_ROWS.max(COLUMNS_PER_RELATION * relations),
            "pg_class" => UNKNOWN_ROWS.max(relations),
            _ => UNKNOWN_ROWS,
        };
        let rows = if key.is_some() { KEYED_ROWS } else { all };
        let estimate = Estimate { rows, ..Estimate::default() }.with_work(1.0 + ROW_WORK);
        let node = Arc::new(Node::SystemScan { relation, key });
        let planned = self.planned(node, estimate, 0);
        self.filtered(planned, conditions)
    }
}
