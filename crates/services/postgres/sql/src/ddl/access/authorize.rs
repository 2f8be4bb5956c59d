//! Authorization: what a schema change needs of the objects that it names.
//!
//! A statement that is not listed here is allowed only to roles that administer the database. A
//! name that means nothing passes, and its statement reports it. Not here: what creating an object
//! takes (`new_objects`), and the checks of functions and TRUNCATE, which find their own objects.

use std::sync::Arc;

use sql_types::error::state;
use sqlparser::ast::{
    AlterTableOperation, CommentObject, DropBehavior, LockTableMode, ObjectName, ObjectType,
    Statement,
};

use crate::access::{Privileges, Securable};
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::names;
use crate::outcome::{Result, refuse};
use crate::parser::access::AccessChange;
use crate::parser::routine::{Commented, Program};
use crate::parser::{ChangefeedStatement, CollationStatement, ObjectChange, Reindexed, Utility};

/// What a name is looked up as.
#[derive(Clone, Copy)]
enum Lookup {
    /// Also by one of its indexes.
    Relation,
    Type,
    Schema,
}

pub(crate) fn authorize(context: &mut Context, statement: &Statement) -> Result<()> {
    context.statement.cascades = cascades(statement);
    if context.principal()?.administers() {
        return Ok(());
    }
    match statement {
        Statement::CreateTable(create) => {
            create.partition_of.iter().try_for_each(|name| own(context, Lookup::Relation, name))
        }
        Statement::CreateSequence { .. }
        | Statement::CreateView(_)
        | Statement::CreateSchema { .. }
        | Statement::CreateType { .. }
        | Statement::CreateExtension(_)
        | Statement::DropExtension(_)
        | Statement::Explain { .. }
        | Statement::Truncate(_) => Ok(()),
        Statement::AlterTable(alter) => {
            own(context, Lookup::Relation, &alter.name)?;
            alter.operations.iter().try_for_each(|operation| match operation {
                AlterTableOperation::AttachPartitionOf { partition, .. } => {
                    own(context, Lookup::Relation, partition)
                }
                _ => Ok(()),
            })
        }
        Statement::AlterView(alter) => own(context, Lookup::Relation, &alter.name),
        Statement::CreateIndex(create) => own(context, Lookup::Relation, &create.table_name),
        Statement::RefreshMaterializedView(view) => own(context, Lookup::Relation, &view.name),
        Statement::AlterType(alter) => own(context, Lookup::Type, &alter.name),
        Statement::AlterSchema(alter) => own(context, Lookup::Schema, &alter.name),
        Statement::Drop { object_type, names, .. } => match object_type {
            ObjectType::Schema => drop_all(context, Lookup::Schema, names),
            ObjectType::Type => drop_all(context, Lookup::Type, names),
            _ => drop_all(context, Lookup::Relation, names),
        },
        Statement::Comment { object_type, object_name, .. } => {
            comment(context, *object_type, object_name)
        }
        Statement::Lock(lock) => {
            let writing = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
            let wanted = match lock.lock_mode {
                Some(LockTableMode::AccessShare) => Privileges::SELECT,
                Some(LockTableMode::RowExclusive) => writing | Privileges::INSERT,
                _ => writing,
            };
            lock.tables.iter().try_for_each(|target| {
                let table = crate::ddl::find_table(context, &target.name)?;
                require_to_lock(context, wanted, table)
            })
        }
        _ => refuse(state::INSUFFICIENT_PRIVILEGE, "must be superuser to run this statement"),
    }
}

pub(crate) fn authorize_utility(context: &mut Context, utility: &Utility) -> Result<()> {
    context.statement.cascades = utility_cascades(utility);
    let (lookup, name) = match utility {
        // These change nothing, or make their own checks.
        Utility::Copy(_)
        | Utility::CopyChangefeed(_)
        | Utility::ResetWitnesses(_)
        | Utility::Maintenance { .. }
        | Utility::Ignored { .. }
        | Utility::Fetch { .. }
        | Utility::SetConstraints { .. }
        | Utility::Database(_)
        | Utility::Access(_)
        | Utility::CreateSchema { .. }
        | Utility::DropMissing { .. }
        | Utility::CommentConstraint { is_domain: true, .. }
        | Utility::Unsupported(_) => return Ok(()),
        Utility::CommentConstraint { owner, .. } => (Lookup::Relation, owner),
        Utility::SetSchema { tag: "ALTER TYPE", name, .. } => (Lookup::Type, name),
        Utility::AlterSequence { name, .. } | Utility::SetSchema { name, .. } => {
            (Lookup::Relation, name)
        }
        Utility::MoveRows(statement) => (Lookup::Relation, &statement.table),
        Utility::Reindex(statement) => match &statement.object {
            Reindexed::Index(name) | Reindexed::Table(name) => (Lookup::Relation, name),
            Reindexed::Schema(name) => (Lookup::Schema, &ObjectName::from(vec![name.clone()])),
            Reindexed::Database(_) | Reindexed::System(_) => return own_database(context),
        },
        Utility::Program(program) => match program {
            Program::Create(_)
            | Program::Drop { .. }
            | Program::Alter { .. }
            | Program::Do { .. }
            | Program::Comment { object: Commented::Routine(..), .. } => return Ok(()),
            Program::CreateTrigger(create) => {
                let may =
                    |it: &mut Context, one: Securable<'_>| it.require(Privileges::TRIGGER, one);
                return check_named(context, Lookup::Relation, &create.table, may);
            }
            Program::DropTrigger { table, .. }
            | Program::RenameTrigger { table, .. }
            | Program::Comment { object: Commented::Trigger { table, .. }, .. }
            | Program::AlterComposite { name: table, .. } => (Lookup::Relation, table),
        },
        Utility::Object(change) => match change {
            ObjectChange::Changefeed(ChangefeedStatement::Create(new)) => {
                (Lookup::Relation, &new.table)
            }
            ObjectChange::CreateMaterialized { .. }
            | ObjectChange::Changefeed(_)
            | ObjectChange::CreateDomain(_)
            | ObjectChange::Collation(_) => {
                return Ok(());
            }
            ObjectChange::AlterDomain { name, .. } => (Lookup::Type, name),
            ObjectChange::DropDomains { names, .. } => {
                return drop_all(context, Lookup::Type, names);
            }
            ObjectChange::AlterIndex { name, change, .. } => {
                if let crate::parser::indexes::IndexChange::Attach(part) = change {
                    own(context, Lookup::Relation, part)?;
                }
                (Lookup::Relation, name)
            }
            ObjectChange::AlterIdentity { table, .. } => (Lookup::Relation, table),
        },
    };
    own(context, lookup, name)
}

fn cascades(statement: &Statement) -> bool {
    match statement {
        Statement::Drop { cascade, .. } => *cascade,
        Statement::AlterTable(alter) => alter.operations.iter().any(|operation| {
            use AlterTableOperation::DropColumn;
            matches!(operation, DropColumn { drop_behavior: Some(DropBehavior::Cascade), .. })
        }),
        _ => false,
    }
}

fn utility_cascades(utility: &Utility) -> bool {
    match utility {
        Utility::Program(Program::Drop { cascade, .. })
        | Utility::Object(ObjectChange::Collation(CollationStatement::Drop { cascade, .. }))
        | Utility::Object(ObjectChange::DropDomains { cascade, .. }) => *cascade,
        Utility::Access(one) => matches!(one.change, AccessChange::DropOwned { cascade: true, .. }),
        _ => false,
    }
}

fn find<'a>(
    catalog: &'a Catalog,
    lookup: Lookup,
    name: &ObjectName,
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
    name: &ObjectName,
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

fn own(context: &mut Context, lookup: Lookup, name: &ObjectName) -> Result<()> {
    check_named(context, lookup, name, Context::require_owner)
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

fn drop_all(context: &mut Context, lookup: Lookup, names: &[ObjectName]) -> Result<()> {
    let (catalog, path) = (context.catalog()?, context.settings.search_path.clone());
    for (place, name) in names.iter().enumerate() {
        check_named(context, lookup, name, require_drop)?;
        // Once an earlier name is dropped, this one may mean what that had hidden.
        for schema in path.iter().filter(|_| place > 0 && name.0.len() == 1) {
            let mut qualified =
                ObjectName::from(vec![sqlparser::ast::Ident::with_quote('"', schema)]);
            qualified.0.extend(name.0.clone());
            let hidden = find(&catalog, lookup, &qualified, &[]);
            hidden.map_or(Ok(()), |object| require_drop(context, object))?;
        }
    }
    Ok(())
}

fn comment(context: &mut Context, kind: CommentObject, name: &ObjectName) -> Result<()> {
    match kind {
        CommentObject::Column => {
            let table = ObjectName(name.0[..name.0.len().saturating_sub(1)].to_vec());
            own(context, Lookup::Relation, &table)
        }
        CommentObject::Schema => own(context, Lookup::Schema, name),
        CommentObject::Type | CommentObject::Domain => own(context, Lookup::Type, name),
        CommentObject::Extension => Ok(()),
        CommentObject::Database => own_database(context),
        _ => own(context, Lookup::Relation, name),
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
            let read = crate::bind::relations_of_view(context, &relation)?.into_iter();
            open.extend(
                read.filter_map(|oid| Some((owner.clone(), catalog.relation(oid)?.clone()))),
            );
        }
    }
    Ok(())
}
