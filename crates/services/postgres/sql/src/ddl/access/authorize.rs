//! Authorization: what a schema change needs of the objects that it names.
//!
//! A name that means nothing passes, and its statement reports it. Not here: what creating an
//! object takes (`new_objects`), and the checks of functions and TRUNCATE, which find their own
//! objects.

use std::sync::Arc;

use sql_syntax::definition::{
    AccessChange, Commented, CreateTable, Definition, DropObjects, IndexChange, ObjectKind,
    Reindexed, TableChange,
};
use sql_syntax::session::{Lock, LockMode};
use sql_syntax::tree::{Ident, Name};

use crate::access::{Privileges, Securable};
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::names;
use crate::outcome::Result;

/// What a name is looked up as.
#[derive(Clone, Copy)]
enum Lookup {
    /// Also by one of its indexes.
    Relation,
    Type,
    Schema,
}

pub(crate) fn authorize(context: &mut Context, definition: &Definition) -> Result<()> {
    context.statement.cascades = cascades(definition);
    if context.principal()?.administers() {
        return Ok(());
    }
    match definition {
        // These change nothing that exists, or make their own checks.
        Definition::CreateTableAs(_)
        | Definition::CreateView(_)
        | Definition::CreateSequence(_)
        | Definition::CreateSchema(_)
        | Definition::CreateExtension { .. }
        | Definition::CreateType { .. }
        | Definition::CreateDomain(_)
        | Definition::CreateCollation { .. }
        | Definition::AlterCollation { .. }
        | Definition::CreateSearchConfiguration { .. }
        | Definition::AlterSearchConfiguration { .. }
        | Definition::CreatePublication(_)
        | Definition::AlterPublication { .. }
        | Definition::CreateRoutine(_)
        | Definition::AlterRoutine { .. }
        | Definition::DropRoutines { .. }
        | Definition::Truncate(_)
        | Definition::Access(_)
        | Definition::Database(_)
        | Definition::SnapshotChangefeed(_)
        | Definition::Statistics { .. }
        | Definition::DropMissing { .. }
        | Definition::Unsupported(_) => Ok(()),
        Definition::CreateTable(create) => own_parent(context, create),
        Definition::AlterTable(alter) => {
            own(context, Lookup::Relation, &alter.name)?;
            alter.changes.iter().try_for_each(|change| match change {
                TableChange::Attach { partition, .. } => own(context, Lookup::Relation, partition),
                _ => Ok(()),
            })
        }
        Definition::AlterIndex { name, change: IndexChange::Attach(part), .. } => {
            [part, name].into_iter().try_for_each(|name| own(context, Lookup::Relation, name))
        }
        Definition::AlterIndex { name, .. }
        | Definition::AlterSequence { name, .. }
        | Definition::RenameTrigger { table: name, .. }
        | Definition::DropTrigger { table: name, .. } => own(context, Lookup::Relation, name),
        Definition::CreateIndex(create) => own(context, Lookup::Relation, &create.table),
        Definition::CreateChangefeed(create) => own(context, Lookup::Relation, &create.table),
        Definition::MoveRows(statement) => own(context, Lookup::Relation, &statement.table),
        Definition::Refresh(view) => may_maintain(context, &view.name),
        Definition::AlterType { name, .. } | Definition::AlterDomain { name, .. } => {
            own(context, Lookup::Type, name)
        }
        Definition::RenameSchema { name, .. } => own_schema(context, name),
        Definition::SetSchema { kind, name, .. } => own_named(context, *kind, name),
        Definition::Reindex(statement) => match &statement.object {
            Reindexed::Index(name) | Reindexed::Table(name) => may_maintain(context, name),
            Reindexed::Schema(name) => own_schema(context, name),
            Reindexed::Database(_) | Reindexed::System(_) => own_database(context),
        },
        Definition::CreateTrigger(create) => {
            let may = |it: &mut Context, one: Securable<'_>| it.require(Privileges::TRIGGER, one);
            check_named(context, Lookup::Relation, &create.table, may)
        }
        Definition::Drop(DropObjects { kind, names, .. }) => {
            Lookup::of(*kind).map_or(Ok(()), |lookup| drop_all(context, lookup, names))
        }
        Definition::Comment { object, .. } => comment(context, object),
    }
}

/// LOCK TABLE.
pub(crate) fn authorize_lock(context: &mut Context, lock: &Lock) -> Result<()> {
    if context.principal()?.administers() {
        return Ok(());
    }
    let writing = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    let wanted = match lock.mode {
        LockMode::AccessShare => Privileges::SELECT,
        LockMode::RowExclusive => writing | Privileges::INSERT,
        _ => writing,
    };
    let wanted = wanted | Privileges::MAINTAIN;
    lock.tables.iter().try_for_each(|target| {
        let table = crate::ddl::find_table(context, &target.name)?;
        require_to_lock(context, wanted, table)
    })
}

fn cascades(definition: &Definition) -> bool {
    match definition {
        Definition::Drop(DropObjects { cascade, .. })
        | Definition::DropRoutines { cascade, .. } => *cascade,
        Definition::AlterTable(alter) => {
            let mut changes = alter.changes.iter();
            changes.any(|change| {
                matches!(
                    change,
                    TableChange::DropColumn { cascade: true, .. }
                        | TableChange::DropConstraint { cascade: true, .. }
                )
            })
        }
        Definition::Access(one) => {
            matches!(one.change, AccessChange::DropOwned { cascade: true, .. })
        }
        _ => false,
    }
}

impl Lookup {
    /// `None` for objects whose statements make their own checks.
    fn of(kind: ObjectKind) -> Option<Self> {
        match kind {
            ObjectKind::Table
            | ObjectKind::View
            | ObjectKind::MaterializedView
            | ObjectKind::Sequence
            | ObjectKind::Index => Some(Self::Relation),
            ObjectKind::Type | ObjectKind::Domain => Some(Self::Type),
            ObjectKind::Schema => Some(Self::Schema),
            ObjectKind::Collation
            | ObjectKind::SearchConfiguration
            | ObjectKind::Publication
            | ObjectKind::Extension
            | ObjectKind::Changefeed
            | ObjectKind::Database => None,
        }
    }
}

fn find<'a>(
    catalog: &'a Catalog,
    lookup: Lookup,
    name: &Name,
    path: &[String],
) -> Option<Securable<'a>> {
    let parts = names::parts(name);
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    match lookup {
        Lookup::Relation => {
            Some(catalog.relation_or_indexed(catalog.find_relation(&parts, path)?)?.securable())
        }
        Lookup::Type => catalog.securable_of_type(catalog.find_type(&parts, path)?),
        Lookup::Schema => catalog.securable(catalog.schema_named(parts.last()?)?),
    }
}

fn check_named(
    context: &mut Context,
    lookup: Lookup,
    name: &Name,
    check: impl Fn(&mut Context, Securable<'_>) -> Result<()>,
) -> Result<()> {
    let catalog = context.catalog()?;
    let Some(object) = find(&catalog, lookup, name, &context.settings.search_path) else {
        return Ok(());
    };
    // With that, a statement finds this object whether or not it skips unusable schemas.
    object.schema.map_or(Ok(()), |schema| context.require_on_schema(Privileges::USAGE, schema))?;
    check(context, object)
}

fn own(context: &mut Context, lookup: Lookup, name: &Name) -> Result<()> {
    check_named(context, lookup, name, Context::require_owner)
}

fn may_maintain(context: &mut Context, name: &Name) -> Result<()> {
    check_named(context, Lookup::Relation, name, |context, object| {
        match context.principal()?.has(Privileges::MAINTAIN, object) {
            true => Ok(()),
            false => context.require_owner(object),
        }
    })
}

fn own_named(context: &mut Context, kind: ObjectKind, name: &Name) -> Result<()> {
    Lookup::of(kind).map_or(Ok(()), |lookup| own(context, lookup, name))
}

fn own_schema(context: &mut Context, name: &Ident) -> Result<()> {
    own(context, Lookup::Schema, &Name(vec![name.clone()]))
}

fn own_parent(context: &mut Context, create: &CreateTable) -> Result<()> {
    create.partition_of.iter().try_for_each(|(name, _)| own(context, Lookup::Relation, name))
}

pub(super) fn own_database(context: &mut Context) -> Result<()> {
    let roles = context.roles()?;
    if context.principal()?.administers() {
        Ok(())
    } else {
        context.require_owner(roles.database())
    }
}

/// The owner of a schema may drop all that is in it.
pub(crate) fn require_drop(context: &mut Context, object: Securable<'_>) -> Result<()> {
    let catalog = context.catalog()?;
    match object.schema.and_then(|oid| catalog.securable(oid)) {
        Some(schema) if context.principal()?.owns(schema.access) => Ok(()),
        _ => context.require_owner(object),
    }
}

fn drop_all(context: &mut Context, lookup: Lookup, names: &[Name]) -> Result<()> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    for (place, name) in names.iter().enumerate() {
        check_named(context, lookup, name, require_drop)?;
        // Once an earlier name is dropped, this one may mean what that had hidden.
        for schema in path.iter().filter(|_| place > 0 && name.0.len() == 1) {
            let qualified = Name(vec![Ident::new(schema), name.0[0].clone()]);
            let hidden = find(&catalog, lookup, &qualified, &[]);
            hidden.map_or(Ok(()), |object| require_drop(context, object))?;
        }
    }
    Ok(())
}

fn comment(context: &mut Context, object: &Commented) -> Result<()> {
    match object {
        Commented::Named(ObjectKind::Database, _) => own_database(context),
        Commented::Named(kind, name) => own_named(context, *kind, name),
        Commented::Column { table, .. }
        | Commented::Trigger { table, .. }
        | Commented::Constraint { table, .. } => own(context, Lookup::Relation, table),
        Commented::Routine(..) | Commented::DomainConstraint { .. } | Commented::LargeObject(_) => {
            Ok(())
        }
    }
}

/// A view is locked with its tables, on which its owner needs the privilege.
fn require_to_lock(context: &mut Context, wanted: Privileges, table: Arc<Relation>) -> Result<()> {
    let (catalog, principal) = (context.catalog()?, context.principal()?);
    let (mut open, mut seen) =
        (vec![(principal.clone(), table)], std::collections::BTreeSet::new());
    while let Some((role, relation)) = open.pop() {
        let object = relation.securable();
        if !role.has(wanted, object) && !principal.has(wanted, object) {
            return Err(crate::access::denied(object).into());
        }
        if relation.is_view() && !relation.has_rows() && seen.insert(relation.oid) {
            let owner = match relation.has_option("security_invoker") {
                true => principal.clone(),
                false => context.roles.principal(relation.access.owner()),
            };
            let read = crate::bind::definitions::relations_of_view(context, &relation)?.into_iter();
            open.extend(
                read.filter_map(|oid| Some((owner.clone(), catalog.relation(oid)?.clone()))),
            );
        }
    }
    Ok(())
}
