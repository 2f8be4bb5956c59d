//! New objects: their owners, and the privileges that creating them takes.
//!
//! All follows from the catalog before and after a change, so no statement can forget a check.

use std::sync::Arc;

use sql_types::error::state;

use super::default_privileges;
use super::owners::table_of_sequence;
use crate::access::{Access, ObjectKind, Principal, Privileges, Securable, denied};
use crate::catalog::temporary;
use crate::catalog::{Catalog, ConstraintKind, Relation, encode};
use crate::context::Context;
use crate::outcome::{Result, refuse};

/// Checks and completes a change of the catalog before it is saved.
pub(crate) fn settle(context: &mut Context, before: &Catalog, after: &mut Catalog) -> Result<()> {
    let (principal, stores) = (context.principal()?, context.stores_access()?);
    if before.extensions != after.extensions {
        context.require_on_database(Privileges::CREATE)?;
    }
    // Extensions have no owners, and CASCADE drops the columns of others.
    if before.extensions.len() > after.extensions.len() {
        super::authorize::own_database(context)?;
    }
    let changed = after.changed_securables(before);
    for &oid in &changed {
        let Some(new) = after.securable(oid) else { continue };
        let old = before.securable(oid);
        let is_renamed = |old: Securable<'_>| old.name != new.name && new.kind != ObjectKind::Type;
        if old.is_none_or(|old| old.schema != new.schema || is_renamed(old)) {
            require_create(context, new)?;
            if let Some(routine) = after.routines.get(&oid) {
                crate::ddl::routines::overloads::refuse_if_others_call(&principal, after, routine)?;
            }
        }
        if !stores || oid == temporary::SCHEMA {
            continue;
        }
        if old.is_none() {
            let access = initial_access(before, after, new, &principal);
            after.change_access(oid, |own| *own = access);
            after.relations.change(oid, |relation| relation.row_security = Default::default());
        } else if is_other_code(before, after, oid)
            && (new.access.owner.is_none() || !principal.owns(new.access))
        {
            // Its new text must not run with the privileges of its old owner.
            after.change_access(oid, |access| access.set_owner(&principal.name));
        }
        if let Some(table) = after.relation(oid).cloned() {
            let is_live = |at: &usize| table.columns.get(*at).is_some_and(|one| !one.dropped);
            after.change_access(oid, |access| access.columns.retain(|at, _| is_live(at)));
        }
    }
    let schemas = &after.schemas;
    after.default_privileges.retain(|_, one| one.schema.is_none_or(|it| schemas.contains_key(&it)));
    if principal.attributes.superuser {
        return Ok(());
    }
    for new in changed.iter().filter_map(|oid| after.relation(*oid)) {
        let old = before.relation(new.oid).map(|old| &**old);
        require_parents(context, after, old, new)?;
        require_used(context, after, old, new)?;
        if let Some(old) = old.filter(|old| is_protected_from(&principal, old))
            && exposes_rows(old, new)
        {
            return Err(old.securable().not_owned());
        }
    }
    Ok(())
}

fn require_create(context: &mut Context, object: Securable<'_>) -> Result<()> {
    match object.schema {
        None if object.oid == temporary::SCHEMA => Ok(()),
        None => context.require_on_database(Privileges::CREATE),
        Some(temporary::SCHEMA) => {
            context.refuse_if_restricted("create temporary table")?;
            context.require_on_database(Privileges::TEMPORARY)
        }
        Some(schema) => context.require_on_schema(Privileges::CREATE, schema),
    }
}

fn initial_access(before: &Catalog, after: &Catalog, new: Securable<'_>, by: &Principal) -> Access {
    let table = after.relation(new.oid).and_then(|one| before.relation(table_of_sequence(one)?));
    // The sequence of a new column belongs to the table's owner.
    let is_changed =
        |old: &&Arc<Relation>| after.relation(old.oid).is_some_and(|it| !Arc::ptr_eq(old, it));
    let owner = match (table.filter(is_changed), &new.access.owner) {
        (Some(table), _) => table.access.owner(),
        (None, Some(authorized)) if new.kind == ObjectKind::Schema => authorized,
        (None, _) => &by.name,
    };
    let has_privileges = !after.collations.contains_key(&new.oid)
        && !after.publications.contains_key(&new.oid)
        && !after.search_configurations.contains_key(&new.oid);
    let acl = default_privileges::of_new(after, new, owner).filter(|_| has_privileges);
    Access { acl, ..Access::owned_by(owner) }
}

/// Whether a function does something else now.
fn is_other_code(before: &Catalog, after: &Catalog, oid: u32) -> bool {
    before.routines.get(&oid).zip(after.routines.get(&oid)).is_some_and(|(old, new)| {
        (&old.body, &old.settings, old.runs_as_owner)
            != (&new.body, &new.settings, new.runs_as_owner)
            // A standard body also changes when it follows a rename, but then keeps its author.
            || (old.owner != new.owner && old.standard_body != new.standard_body)
    })
}

/// The tables that a relation is a part of.
fn parents(relation: &Relation) -> Vec<u32> {
    let partitioned = relation.partition.as_ref().map(|partition| partition.parent);
    partitioned
        .into_iter()
        .chain(table_of_sequence(relation))
        .chain(relation.parents.clone())
        .collect()
}

/// A relation and its new parent must both be the role's own.
fn require_parents(
    context: &mut Context,
    catalog: &Catalog,
    old: Option<&Relation>,
    new: &Relation,
) -> Result<()> {
    let known = old.map(parents).unwrap_or_default();
    let added = parents(new).into_iter().filter(|parent| !known.contains(parent));
    for parent in added.filter_map(|oid| catalog.relation(oid)) {
        let owners_differ = parent.access.owner() != new.access.owner();
        if new.sequence.is_some() && owners_differ && !context.principal()?.administers() {
            let message = "sequence must have same owner as table it is linked to";
            return refuse(state::NOT_IN_PREREQUISITE_STATE, message);
        }
        context.require_on_schema(Privileges::USAGE, parent.schema)?;
        context.require_owner(parent.securable())?;
        context.require_owner(new.securable())?;
        if new.is_table() && is_protected_from(&*context.principal()?, parent) {
            return Err(parent.securable().not_owned());
        }
    }
    Ok(())
}

/// Checks what new columns, indexes and foreign keys need.
fn require_used(
    context: &mut Context,
    catalog: &Catalog,
    old: Option<&Relation>,
    new: &Relation,
) -> Result<()> {
    let type_of = |column: &crate::catalog::Column| column.domain.unwrap_or(column.data_type.oid);
    for (at, column) in new.live_columns() {
        if old.and_then(|old| old.columns.get(at)).map(type_of) != Some(type_of(column))
            && let Some(kind) = catalog.securable_of_type(type_of(column))
            && kind.kind == ObjectKind::Type
        {
            context.require(Privileges::USAGE, kind)?;
        }
    }
    let has_index = |table: &Relation, name| table.indexes.iter().any(|one| one.name == name);
    if old.is_some_and(|old| new.indexes.iter().any(|one| !has_index(old, one.name.as_str()))) {
        require_create(context, new.securable())?;
    }
    let principal = context.principal()?;
    for constraint in new.constraints.iter().filter(|one| !one.is_inherited) {
        let is_known =
            old.is_some_and(|old| old.constraints.iter().any(|it| it.oid == constraint.oid));
        let ConstraintKind::ForeignKey(key) = &constraint.kind else { continue };
        let Some(referred) = catalog.relation(key.table).filter(|_| !is_known) else { continue };
        context.require_on_schema(Privileges::USAGE, referred.schema)?;
        let may = |at: &usize| principal.has_on_column(Privileges::REFERENCES, referred, *at);
        if !key.referred.iter().all(may) {
            return Err(denied(referred.securable()).into());
        }
    }
    Ok(())
}

/// Whether the role may alter the table only through the cluster's permission to write, while
/// row-level security applies to it.
pub(in crate::ddl) fn is_protected_from(principal: &Principal, table: &Relation) -> bool {
    principal.permissions.writes
        && !principal.owns(&table.access)
        && principal.is_restricted_on(table)
}

/// Whether a change lifts row-level security, rewrites all rows, or has expressions see them.
fn exposes_rows(old: &Relation, new: &Relation) -> bool {
    let code = |table: &Relation| {
        let checks = table.constraints.iter();
        let checks = checks.filter(|one| matches!(one.kind, ConstraintKind::Check(_)));
        let indexes = table.indexes.iter().filter(|index| !index.is_plain());
        checks.map(|one| one.oid).chain(indexes.map(|one| one.oid)).collect::<Vec<_>>()
    };
    let has_other_domain = old.columns.iter().zip(&new.columns).any(|(a, b)| a.domain != b.domain);
    (&old.row_security, &old.access.owner) != (&new.row_security, &new.access.owner)
        || old.storage != new.storage
        || parents(old) != parents(new)
        || has_other_domain
        || encode(&old.triggers) != encode(&new.triggers)
        || code(new).iter().any(|oid| !code(old).contains(oid))
}
