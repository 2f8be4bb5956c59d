//! Partitioned tables in FROM: the rows of all partitions, with the columns of the table.
//! A parent is read in the same way, with its descendants.

use std::sync::Arc;

use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;

use super::Source;
use crate::bind::Binder;
use crate::bind::system_columns::{TABLE_OID, scanned_columns, system_column};
use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::Result;
use crate::partitions::Part;
use crate::plan::{Append, Expr, Node, Scan, SystemColumns};
use crate::planner::router::Router;

impl Binder<'_> {
    pub(in crate::bind) fn partitioned_source(
        &mut self,
        relation: &Arc<Relation>,
        table: &str,
    ) -> Result<Source> {
        let system_columns = self.scanned_system_columns();
        let mut columns = scanned_columns(relation, table, system_columns);
        columns.push(system_column(table, relation.oid, TABLE_OID, oid::OID));
        Ok(Source::new(partition_rows(self.context, relation, system_columns)?, columns))
    }
}

/// The table as ONLY sees it.
pub(in crate::bind) fn without_children(table: Arc<Relation>) -> Arc<Relation> {
    match table.has_children {
        true => Arc::new(Relation { has_children: false, ..Relation::clone(&table) }),
        false => table,
    }
}

/// All rows of a partitioned table: its columns, these system columns, and the number of the
/// partition. No partition is bound yet.
pub(crate) fn partition_rows(
    context: &mut Context,
    table: &Arc<Relation>,
    system_columns: SystemColumns,
) -> Result<Node> {
    let router = match table.has_children {
        true => Router::of_family(&*context.catalog()?, table),
        false => Router::new(context, table, table)?,
    };
    Ok(Node::Append(Append::new(table, router, system_columns)))
}

/// The rows of the partition at this place, with the columns of its table.
pub(crate) fn partition_input(
    context: &mut Context,
    append: &Append,
    place: usize,
) -> Result<Arc<Node>> {
    let (Part { table, layout, .. }, system_columns) =
        (&append.router.set.parts[place], append.system_columns);
    let width = table.columns.len();
    let (input, number) = match table.partitioning {
        Some(_) => {
            let number = Expr::Column(width + system_columns.count());
            (partition_rows(context, table, system_columns)?, number)
        }
        None => {
            crate::bind::bind_indexes(context, table)?;
            crate::bind::indexed::report_unused(context, table);
            let scan = Scan::with(table, system_columns);
            (Node::Scan(scan), Expr::Constant(Datum::Int(i64::from(table.oid))))
        }
    };
    let value = |place: &Option<usize>| place.map_or(Expr::Constant(Datum::Null), Expr::Column);
    let mut values: Vec<Expr> = layout.places().iter().map(value).collect();
    values.extend((width..width + system_columns.count()).map(Expr::Column));
    values.push(number);
    Ok(Arc::new(Node::Project { input: Arc::new(input), values }))
}
