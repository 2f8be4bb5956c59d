//! COMMENT. Not here: comments on roles and policies (`access`).

use sql_syntax::definition::{Commented, ObjectKind};
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};

use super::collations;
use super::indexes::reindex;
use super::{constraints, extensions, find_in, routines, triggers, user_types};
use crate::bind::column_of;
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::context::large_objects::LargeObject;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

pub(super) fn run(
    context: &mut Context,
    object: &Commented,
    comment: Option<String>,
) -> Result<()> {
    match object {
        Commented::Named(kind, name) => of_named(context, *kind, name, comment),
        Commented::Column { name, table } => change_relation(context, table, |relation| {
            let position = column_of(relation, &folded(name))?;
            relation.columns[position].comment = comment;
            Ok(())
        }),
        Commented::LargeObject(oid) => {
            LargeObject::owned(context, *oid)?.set_comment(context, comment.as_deref())
        }
        Commented::Routine(kind, routine) => routines::comment(context, *kind, routine, comment),
        Commented::Trigger { name, table } => triggers::comment(context, name, table, comment),
        Commented::Constraint { name, table } => {
            constraints::comment::of_table(context, name, table, comment)
        }
        Commented::DomainConstraint { name, domain } => {
            constraints::comment::of_domain(context, name, domain)
        }
    }
}

fn of_named(
    context: &mut Context,
    kind: ObjectKind,
    name: &Name,
    comment: Option<String>,
) -> Result<()> {
    match kind {
        ObjectKind::Table
        | ObjectKind::View
        | ObjectKind::MaterializedView
        | ObjectKind::Sequence => change_relation(context, name, |relation| {
            relation.comment = comment;
            Ok(())
        }),
        ObjectKind::Index => of_index(context, name, comment),
        ObjectKind::Schema => context.change_catalog(|_, catalog| {
            let name = parts(name).join(".");
            let oid = catalog.schema_named(&name).ok_or_else(|| Catalog::schema_missing(&name))?;
            if let Some(schema) = catalog.schemas.get_mut(&oid) {
                std::sync::Arc::make_mut(schema).comment = comment;
            }
            Ok(())
        }),
        ObjectKind::Type | ObjectKind::Domain => user_types::comment(context, name, comment),
        ObjectKind::Collation => collations::comment(context, name, comment),
        ObjectKind::SearchConfiguration => super::search::comment(context, name, comment),
        ObjectKind::Publication => super::publications::comment(context, name, comment),
        ObjectKind::Extension => extensions::comment(context, name, comment),
        ObjectKind::Database => Ok(()),
        ObjectKind::Changefeed => Err(Error::unsupported("COMMENT ON CHANGEFEED").into()),
    }
}

fn of_index(context: &mut Context, name: &Name, comment: Option<String>) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let Some((table, index)) = reindex::index_named(context, catalog, name) else {
            let message = format!("relation \"{}\" does not exist", parts(name).join("."));
            return refuse(state::UNDEFINED_TABLE, message);
        };
        let mut table = Relation::clone(table);
        if let Some(own) = table.indexes.iter_mut().find(|own| own.oid == index.oid) {
            own.comment = comment;
        }
        catalog.put_relation(table);
        Ok(())
    })
}

fn change_relation(
    context: &mut Context,
    name: &Name,
    change: impl FnOnce(&mut Relation) -> Result<()>,
) -> Result<()> {
    context.change_catalog(|context, catalog| {
        let mut relation = (*find_in(catalog, context, name)?).clone();
        change(&mut relation)?;
        catalog.put_relation(relation);
        Ok(())
    })
}
