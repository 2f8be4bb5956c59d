//! Policies: their statements, and the switch of row-level security.

use sql_syntax::definition::{GuardedCommand, PolicyChange, PolicyClauses, RoleName, TableChange};
use sql_syntax::tree::Name;
use sql_types::error::state;

use super::{enroll, existing_role, owners, warn_before_upgrade};
use crate::access::{PUBLIC_ROLE, Policy, PolicyCommand};
use crate::bind::definitions::{self, Site};
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::ddl::{drops, find_table, skipping};
use crate::outcome::{Fail, Result, refuse};

pub(super) fn run(
    context: &mut Context,
    name: &str,
    table: &Name,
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
                    command: command_of(command),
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

fn command_of(command: GuardedCommand) -> PolicyCommand {
    match command {
        GuardedCommand::All => PolicyCommand::All,
        GuardedCommand::Select => PolicyCommand::Select,
        GuardedCommand::Insert => PolicyCommand::Insert,
        GuardedCommand::Update => PolicyCommand::Update,
        GuardedCommand::Delete => PolicyCommand::Delete,
    }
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
        let Some(given) = given else { continue };
        let text = definitions::stored_expression(context, Site::Policy(table), given)?;
        let objects = definitions::objects_of_policy(context, table, &text)?;
        let objects = objects.into_iter().filter_map(|oid| catalog.securable(oid));
        for schema in objects.filter_map(|object| object.schema) {
            if schema == crate::catalog::temporary::SCHEMA && !table.is_temporary() {
                return refuse(
                    state::FEATURE_NOT_SUPPORTED,
                    "a policy cannot use temporary objects",
                );
            }
            context.require_on_schema(crate::access::Privileges::USAGE, schema)?;
        }
        *stored = Some(text);
    }
    Ok(())
}

/// ENABLE ROW LEVEL SECURITY and its three relatives.
pub(in crate::ddl) fn switch_row_security(
    context: &mut Context,
    catalog: &mut Catalog,
    table: &mut Relation,
    change: &TableChange,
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
    match *change {
        TableChange::ForceRowSecurity(is_on) => security.is_forced = is_on,
        _ => security.is_enabled = matches!(change, TableChange::EnableRowSecurity(true)),
    }
    Ok(())
}
