//! Policies: their statements, the switch of row-level security, and what they depend on.

use std::sync::Arc;

use sql_types::error::state;
use sqlparser::ast::{AlterTableOperation, ObjectName};

use super::{enroll, existing_role, owners, warn_before_upgrade};
use crate::access::{PUBLIC_ROLE, Policy, PolicyCommand};
use crate::bind::PolicyNames;
use crate::catalog::stored_text::printed;
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::ddl::{drops, find_table, skipping};
use crate::outcome::{Fail, Result, refuse};
use crate::parser::access::{PolicyChange, PolicyClauses, RoleName};

pub(super) fn run(
    context: &mut Context,
    name: &str,
    table: &ObjectName,
    change: &PolicyChange,
) -> Result<()> {
    let if_exists = matches!(change, PolicyChange::Drop { if_exists: true });
    let table = match find_table(context, table) {
        Err(Fail::Error(error)) if if_exists && drops::is_missing(&error) => {
            skipping(context, state::SUCCESS, error.message.clone() + ", skipping");
            return Ok(());
        }
        found => found?,
    };
    context.require_owner(table.securable())?;
    require_table(&table)?;
    let shown = |name| format!("policy \"{name}\" for table \"{}\"", table.name);
    let place = |name: &str| table.row_security.policies.iter().position(|one| one.name == name);
    let taken = |name| refuse(state::DUPLICATE_OBJECT, format!("{} already exists", shown(name)));
    context.change_catalog(|context, catalog| {
        let mut changed = Relation::clone(&table);
        let policies = &mut changed.row_security.policies;
        match (change, place(name)) {
            (PolicyChange::Create { .. }, Some(_)) => return taken(name),
            (&PolicyChange::Create { command, is_permissive, ref clauses }, None) => {
                let (oid, name) = (catalog.take_oid_in(table.schema), name.to_owned());
                let (roles, using, check) = (vec![PUBLIC_ROLE.to_owned()], None, None);
                let mut policy = Policy {
                    oid,
                    name,
                    command,
                    is_permissive,
                    roles,
                    using,
                    check,
                    comment: None,
                };
                apply(context, &table, &mut policy, clauses)?;
                policies.push(policy);
            }
            (_, None) if if_exists => {
                let missing = format!("policy \"{name}\" for relation \"{}\"", table.name);
                skipping(context, state::SUCCESS, missing + " does not exist, skipping");
            }
            (_, None) => return refuse(state::UNDEFINED_OBJECT, shown(name) + " does not exist"),
            (PolicyChange::Alter(clauses), Some(at)) => {
                apply(context, &table, &mut policies[at], clauses)?;
            }
            (PolicyChange::Rename(new), _) if place(new).is_some() => return taken(new),
            (PolicyChange::Rename(new), Some(at)) => policies[at].name.clone_from(new),
            (PolicyChange::Comment(text), Some(at)) => policies[at].comment.clone_from(text),
            (PolicyChange::Drop { .. }, Some(at)) => _ = policies.remove(at),
        }
        policies.sort_by(|one, other| one.name.cmp(&other.name));
        catalog.put_relation(changed);
        Ok(())
    })
}

fn require_table(table: &Relation) -> Result<()> {
    match table.is_table() {
        true => Ok(()),
        false => refuse(state::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name)),
    }
}

fn apply(
    context: &mut Context,
    table: &Relation,
    policy: &mut Policy,
    clauses: &PolicyClauses,
) -> Result<()> {
    match policy.command {
        PolicyCommand::Select | PolicyCommand::Delete if clauses.check.is_some() => {
            return refuse(state::SYNTAX_ERROR, "WITH CHECK cannot be applied to SELECT or DELETE");
        }
        PolicyCommand::Insert if clauses.using.is_some() => {
            return refuse(state::SYNTAX_ERROR, "only WITH CHECK expression allowed for INSERT");
        }
        _ => {}
    }
    if let Some(roles) = &clauses.roles {
        policy.roles = match roles.contains(&RoleName::Public) {
            true => vec![PUBLIC_ROLE.to_owned()],
            false => {
                roles.iter().map(|role| existing_role(context, role)).collect::<Result<_>>()?
            }
        };
        enroll(context, &policy.roles)?;
    }
    let catalog = context.catalog()?;
    for (given, stored) in
        [(&clauses.using, &mut policy.using), (&clauses.check, &mut policy.check)]
    {
        let Some(mut given) = given.as_ref() else { continue };
        while let sqlparser::ast::Expr::Nested(inner) = given {
            given = inner;
        }
        let names = PolicyNames::of(context, table, &printed(given))?;
        let objects = names.objects(&catalog).into_iter().filter_map(|oid| catalog.securable(oid));
        for schema in objects.filter_map(|object| object.schema) {
            if schema == crate::temporary::SCHEMA && !table.is_temporary() {
                return refuse(
                    state::FEATURE_NOT_SUPPORTED,
                    "a policy cannot use temporary objects",
                );
            }
            context.require_on_schema(crate::access::Privileges::USAGE, schema)?;
        }
        *stored = Some(names.text(&catalog, &[]));
    }
    Ok(())
}

/// ENABLE ROW LEVEL SECURITY and its three relatives.
pub(in crate::ddl) fn switch_row_security(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Relation,
    operation: &AlterTableOperation,
) -> Result<()> {
    if !context.stores_access()? {
        warn_before_upgrade(context, "row-level security");
        return Ok(());
    }
    require_table(table)?;
    let (principal, roles) = (context.principal()?, context.roles()?);
    // Only an owner changes the policies from now on, so the table needs one.
    if !table.row_security.is_enabled
        && !principal.owns(&table.access)
        && table.access.owner.as_ref().is_none_or(|owner| !roles.exists(owner))
        || table.access.owner.is_none()
    {
        owners::set_owner(catalog, table.oid, &principal.name);
        table.access.set_owner(&principal.name);
    }
    let security = &mut table.row_security;
    match operation {
        AlterTableOperation::EnableRowLevelSecurity => security.is_enabled = true,
        AlterTableOperation::DisableRowLevelSecurity => security.is_enabled = false,
        other => security.is_forced = *other == AlterTableOperation::ForceRowLevelSecurity,
    }
    Ok(())
}

/// Has policies use new names, and keeps what they use from being dropped without CASCADE. The
/// context still knows the catalog before.
pub(super) fn follow(context: &mut Context, before: &Catalog, after: &mut Catalog) -> Result<()> {
    let tables = after.relations.values().filter(|one| !one.row_security.policies.is_empty());
    let tables: Vec<Arc<Relation>> = tables.cloned().collect();
    if tables.is_empty() {
        return Ok(());
    }
    let changed = changed_names(before, after);
    for table in tables {
        let Some(old) = before.relation(table.oid) else { continue };
        let is_affected = |text: &&mut String| {
            changed.iter().any(|(oid, name)| *oid == table.oid || text.contains(name))
        };
        let mut policies = Vec::new();
        for mut policy in table.row_security.policies.clone() {
            let mut lost = None;
            for text in policy.using.iter_mut().chain(&mut policy.check).filter(is_affected) {
                let names = match PolicyNames::of(context, old, text) {
                    Err(Fail::Error(_)) => continue,
                    names => names?,
                };
                lost = lost.or(lost_object(&names, before, after)?);
                *text = names.text(after, &[]);
            }
            let Some(lost) = lost else {
                policies.push(policy);
                continue;
            };
            // Without a restrictive policy, more rows are visible.
            let principal = context.principal()?;
            if principal.permissions.writes && !principal.owns(&table.access) {
                return Err(table.securable().not_owned());
            }
            let dependent = format!("policy {} on table {}", policy.name, table.name);
            let cascade = context.statement.cascades;
            drops::settle_dependents(context, &lost, &[(dependent, lost.clone())], cascade)?;
        }
        if policies != table.row_security.policies {
            let mut table = Relation::clone(&table);
            table.row_security.policies = policies;
            after.put_relation(table);
        }
    }
    Ok(())
}

/// The objects that were dropped, renamed or got other columns, as SQL spelled them before.
fn changed_names(before: &Catalog, after: &Catalog) -> Vec<(u32, String)> {
    let has_other_columns = |oid| {
        let Some((old, new)) = before.relation(oid).zip(after.relation(oid)) else { return false };
        let columns = crate::write::named_columns;
        !Arc::ptr_eq(old, new) && columns(old) != columns(new)
    };
    let changed = before.securables().filter(|old| {
        after.securable(old.oid).is_none_or(|new| (new.name, new.schema) != (old.name, old.schema))
            || has_other_columns(old.oid)
    });
    changed.map(|old| (old.oid, old.name.replace('"', "\"\""))).collect()
}

/// Describes something that the policy uses and the change drops.
fn lost_object(names: &PolicyNames, before: &Catalog, after: &Catalog) -> Result<Option<String>> {
    let lost = names.objects(before).into_iter().find(|oid| after.securable(*oid).is_none());
    if let Some(object) = lost.and_then(|oid| before.securable(oid)) {
        return Ok(Some(format!("{} {}", object.noun, object.name)));
    }
    for (oid, at) in names.columns() {
        let Some((table, new)) = before.relation(oid).zip(after.relation(oid)) else { continue };
        let Some((old, new)) = table.columns.get(at).zip(new.columns.get(at)) else { continue };
        if new.dropped {
            return Ok(Some(format!("column {} of table {}", old.name, table.name)));
        }
        if new.data_type != old.data_type {
            let message = "cannot alter type of a column used in a policy definition";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
    }
    Ok(None)
}
