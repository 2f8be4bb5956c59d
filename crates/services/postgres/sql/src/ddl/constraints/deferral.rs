//! Deferral: DEFERRABLE for keys, ALTER CONSTRAINT and SET CONSTRAINTS.
//!
//! Not here: the checks that wait (`write::deferred`).

use std::sync::Arc;

use sql_syntax::definition::Timing;
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};

use crate::catalog::{Catalog, ConstraintKind, Index, KeyRule, Relation};
use crate::context::Context;
use crate::ddl::alter_table::missing_constraint;
use crate::ddl::has_level_6;
use crate::names;
use crate::outcome::{Result, refuse};

/// A deferrable key gets an index whose entries can repeat, in a storage of its own.
pub(in crate::ddl) fn add_characteristics(
    context: &mut Context,
    index: &mut Index,
    timing: Timing,
) -> Result<()> {
    (index.deferrable, index.deferred) = (timing.deferrable, timing.deferred);
    if !index.deferrable || index.rule.is_some() {
        return Ok(());
    }
    if has_level_6(context)? {
        index.rule = Some(match (index.primary, index.excludes) {
            (true, _) => KeyRule::PrimaryKey,
            (false, true) => KeyRule::Exclusion(vec!["=".to_owned(); index.keys.len()]),
            (false, false) => KeyRule::Unique,
        });
        (index.primary, index.unique, index.storage) = (false, false, index.oid);
    } else if index.deferred {
        warn_not_deferred(context, &index.name);
    }
    Ok(())
}

/// For a key from below feature level 6. Its index has one entry for a value.
fn warn_not_deferred(context: &mut Context, name: &str) {
    let message =
        format!("constraint \"{name}\" is not deferred: it is checked when each statement ends");
    let hint = "Drop the constraint and add it again at feature level 6.";
    context.notice("WARNING", Error::new(state::WARNING, message).hint(hint));
}

/// ALTER CONSTRAINT.
pub(in crate::ddl) fn alter(table: &mut Relation, name: &str, timing: Timing) -> Result<()> {
    let is_key = table.indexes.iter().any(|index| index.constraint && index.name == name);
    match table.constraints.iter_mut().find(|one| one.name == name) {
        Some(found) if matches!(found.kind, ConstraintKind::ForeignKey(_)) => {
            (found.deferrable, found.deferred) = (timing.deferrable, timing.deferred);
            Ok(())
        }
        None if !is_key => Err(missing_constraint(name, &table.name).into()),
        _ => {
            let message = format!(
                "constraint \"{name}\" of relation \"{}\" is not a foreign key constraint",
                table.name
            );
            refuse(state::WRONG_OBJECT_TYPE, message)
        }
    }
}

/// SET CONSTRAINTS, for all if no name is given.
pub(crate) fn set_constraints(context: &mut Context, names: &[Name], deferred: bool) -> Result<()> {
    let catalog = context.catalog()?;
    if names.is_empty() {
        context.transaction.deferred.set_all(deferred);
    }
    for name in names {
        let name = names::parts(name).pop().unwrap_or_default();
        // Their numbers, and whether they are deferrable.
        let mut found = Vec::new();
        for table in catalog.relations.values() {
            let own = table.constraints.iter().filter(|one| one.name == name);
            found.extend(own.map(|one| (one.oid, one.deferrable)));
            let triggers = table.triggers.iter().filter(|one| one.name == name);
            let triggers = triggers.filter_map(|trigger| trigger.constraint);
            found.extend(triggers.map(|one| (one.oid, one.deferral.deferrable)));
            for key in table.indexes.iter().filter(|one| one.constraint && one.name == name) {
                found.extend(with_parts(&catalog, table, key).map(|oid| (oid, key.deferrable)));
                if deferred && key.deferrable && key.rule.is_none() {
                    warn_not_deferred(context, &name);
                }
            }
        }
        if found.is_empty() {
            return refuse(
                state::UNDEFINED_OBJECT,
                format!("constraint \"{name}\" does not exist"),
            );
        }
        for (oid, deferrable) in found {
            if deferred && !deferrable {
                let message = format!("constraint \"{name}\" is not deferrable");
                return refuse(state::WRONG_OBJECT_TYPE, message);
            }
            context.transaction.deferred.set(oid, deferred);
        }
    }
    if deferred { Ok(()) } else { crate::write::check_immediate(context) }
}

/// The numbers of an index and of its parts in all partitions.
fn with_parts(
    catalog: &Catalog,
    table: &Arc<Relation>,
    index: &Index,
) -> impl Iterator<Item = u32> {
    let mut found = vec![index.oid];
    for part in crate::partitions::tree(catalog, table).iter().flat_map(|one| &one.indexes) {
        if part.parent.is_some_and(|parent| found.contains(&parent)) {
            found.push(part.oid);
        }
    }
    found.into_iter()
}
