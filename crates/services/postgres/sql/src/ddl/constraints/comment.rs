//! COMMENT ON CONSTRAINT.
//!
//! Not kept: comments on the checks of domains and on constraint triggers.

use sql_syntax::tree::{Ident, Name};
use sql_types::error::{Error, state};

use crate::catalog::Relation;
use crate::context::Context;
use crate::ddl::find_table;
use crate::names::{folded, parts};
use crate::outcome::{Result, refuse};

/// Nodes of lower feature levels would lose the comment on a key.
const KEY_COMMENTS_LEVEL: u32 = 7;

pub(in crate::ddl) fn of_table(
    context: &mut Context,
    constraint: &Ident,
    table: &Name,
    comment: Option<String>,
) -> Result<()> {
    let (name, mut table) = (folded(constraint), Relation::clone(&*find_table(context, table)?));
    let mut keys = table.indexes.iter_mut().filter(|index| index.constraint);
    if let Some(found) = table.constraints.iter_mut().find(|one| one.name == name) {
        found.comment = comment;
    } else if let Some(key) = keys.find(|index| index.name == name) {
        let is_kept = context.transaction()?.feature_level() >= KEY_COMMENTS_LEVEL;
        key.constraint_comment = comment.filter(|_| is_kept);
    } else if !table.triggers.iter().any(|one| one.constraint.is_some() && one.name == name) {
        return missing(&name, "table", &table.name);
    }
    context.change_catalog(|_, catalog| {
        catalog.put_relation(table);
        Ok(())
    })
}

/// The constraint must exist.
pub(in crate::ddl) fn of_domain(
    context: &mut Context,
    constraint: &Ident,
    domain: &Name,
) -> Result<()> {
    let (name, shown) = (folded(constraint), parts(domain).pop().unwrap_or_default());
    let catalog = context.catalog()?;
    let domain = catalog.domains.values().find(|domain| domain.name == shown);
    let message = format!("type \"{shown}\" does not exist");
    let domain = domain.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
    match domain.checks.iter().any(|check| check.name == name) {
        true => Ok(()),
        false => missing(&name, "domain", &shown),
    }
}

fn missing(name: &str, kind: &str, owner: &str) -> Result<()> {
    let message = format!("constraint \"{name}\" for {kind} \"{owner}\" does not exist");
    refuse(state::UNDEFINED_OBJECT, message)
}
