//! CREATE TABLE (LIKE …): columns, and perhaps more, of another table.

use std::sync::Arc;

use sql_syntax::definition::TableLike;
use sql_types::error::state;

use crate::catalog::{Catalog, Check, Column, Constraint, ConstraintKind, Relation};
use crate::context::Context;
use crate::ddl::constraints::Table;
use crate::ddl::inheritance::{add_index, parents, placed};
use crate::ddl::{find_in, sequences, whole_rows};
use crate::outcome::{Result, refuse};
use crate::partitions::Layout;

pub(in crate::ddl) struct Like {
    source: Arc<Relation>,
    including: Vec<&'static str>,
}

impl Like {
    fn includes(&self, what: &str) -> bool {
        self.including.contains(&what)
    }
}

/// Adds the columns.
pub(in crate::ddl) fn add_columns(
    context: &mut Context,
    catalog: &mut Catalog,
    relation: &mut Relation,
    clause: &TableLike,
) -> Result<Like> {
    let source = find_in(catalog, context, &clause.table)?;
    let wanted = crate::access::Privileges::SELECT | crate::access::Privileges::USAGE;
    context.require(wanted, source.securable())?;
    let like = Like { source, including: clause.including.clone() };
    let source = like.source.clone();
    for (_, column) in source.live_columns() {
        let inherited = parents::inherited_column(relation, &column.name);
        if inherited.is_none() && relation.column_named(&column.name).is_some() {
            let message = format!("column \"{}\" specified more than once", column.name);
            return refuse(state::DUPLICATE_COLUMN, message);
        }
        let keeps_value = match (column.generated, column.identity) {
            (true, _) => like.includes("generated"),
            (false, Some(_)) => false,
            (false, None) => like.includes("defaults"),
        };
        let identity = column.identity.filter(|_| like.includes("identity"));
        let own = Column {
            is_inherited: false,
            default: column.default.clone().filter(|_| keeps_value),
            generated: column.generated && keeps_value,
            identity,
            missing: None,
            comment: column.comment.clone().filter(|_| like.includes("comments")),
            ..column.clone()
        };
        match inherited {
            Some(position) => parents::merge_column(context, relation, position, own)?,
            None => relation.columns.push(own),
        }
        if identity.is_some() {
            let position = inherited.unwrap_or(relation.columns.len() - 1);
            let default = sequences::create_owned(context, catalog, relation, position, &[])?;
            relation.columns[position].default = Some(default);
        }
    }
    Ok(like)
}

/// Adds what concerns several columns.
pub(in crate::ddl) fn finish(catalog: &mut Catalog, table: &mut Table, like: &Like) -> Result<()> {
    let layout = Layout::new(&like.source, &table.relation);
    if like.includes("constraints") {
        for constraint in &like.source.constraints {
            let ConstraintKind::Check(check) = &constraint.kind else { continue };
            whole_rows::refuse_copy_of_check(&like.source, constraint)?;
            let columns = check.columns.iter().filter_map(|&column| layout.place(column));
            let check = Check { columns: columns.collect(), ..check.clone() };
            let oid = catalog.take_oid_in(table.relation.schema);
            table.relation.constraints.push(Constraint {
                oid,
                kind: ConstraintKind::Check(check),
                is_inherited: false,
                ..constraint.clone()
            });
        }
    }
    if like.includes("indexes") {
        for index in &like.source.indexes {
            whole_rows::refuse_copy_of_index(&like.source, index)?;
            add_index(catalog, None, placed(index, &layout), table);
        }
    }
    Ok(())
}
