//! GRANT and REVOKE on objects.

use sql_syntax::definition::{Grant, Granted, GrantedKind, ObjectRef, RoutineKind};
use sql_types::error::{Error, SqlState, state};

use super::roles::INVALID_GRANT;
use super::{default_privileges, enroll, grantees, name_of, resolve, roles_in};
use crate::access::{
    Access, Acl, AclItem, ObjectKind, PUBLIC_ROLE, Principal, Privileges, Securable, denied,
};
use crate::bind::column_of;
use crate::catalog::{Catalog, Relation};
use crate::context::Context;
use crate::context::large_objects::{LargeObject, Purpose};
use crate::outcome::{Result, refuse};
use crate::settings::PostgresVersion;

const NOT_GRANTED: SqlState = SqlState("01007");
const NOT_REVOKED: SqlState = SqlState("01006");

/// A statement whose grantees exist.
pub(super) struct GrantChange<'a> {
    pub(super) grant: &'a Grant,
    pub(super) kind: ObjectKind,
    grantees: Vec<String>,
}

pub(super) fn run(context: &mut Context, grant: &Grant) -> Result<()> {
    let principal = context.principal()?;
    if let Some(grantor) = &grant.grantor
        && name_of(context, grantor)? != principal.name
    {
        return refuse(state::FEATURE_NOT_SUPPORTED, "grantor must be current user");
    }
    let kind = match grant.kind {
        GrantedKind::Table => ObjectKind::Table,
        GrantedKind::Sequence => ObjectKind::Sequence,
        GrantedKind::Routine(_) => ObjectKind::Function,
        GrantedKind::Schema => ObjectKind::Schema,
        GrantedKind::Type => ObjectKind::Type,
        GrantedKind::Database => ObjectKind::Database,
        GrantedKind::LargeObject => ObjectKind::LargeObject,
    };
    let change = GrantChange { grant, kind, grantees: grantees(context, &grant.grantees)? };
    if grant.grant_option && !grant.revokes && change.grantees.iter().any(|one| one == PUBLIC_ROLE)
    {
        return refuse(INVALID_GRANT, "grant options can only be granted to roles");
    }
    if change.grantees.is_empty() {
        return Ok(());
    }
    let mut oids = Vec::new();
    match &grant.objects {
        Granted::Named(objects) => {
            for object in objects {
                match (object, resolve(context, object)?) {
                    (ObjectRef::Database(name), _) => change.on_database(context, name)?,
                    (ObjectRef::LargeObject(oid), _) => change.on_large_object(context, *oid)?,
                    (_, Some(oid)) => oids.push(oid),
                    (_, None) => warn_of_builtin(context),
                }
            }
        }
        Granted::AllIn { schemas } => {
            for schema in schemas {
                oids.extend(all_in(context, schema, &change)?);
            }
        }
        Granted::Future { roles, schemas } => {
            default_privileges::alter(context, &change, roles, schemas)?;
        }
        Granted::Other => warn_of_builtin(context),
    }
    if oids.is_empty() {
        return Ok(());
    }
    context.change_catalog(|context, catalog| {
        for oid in oids {
            let Some(object) = catalog.securable(oid) else { continue };
            let table = catalog.relation(oid).map(|table| &**table);
            let changed = change.applied(context, &principal, object, table)?;
            catalog.change_access(oid, |access| *access = changed);
        }
        Ok(())
    })
}

fn warn_of_builtin(context: &mut Context) {
    let message = "privileges on built-in objects cannot be changed, skipping";
    context.notice("WARNING", Error::new(state::WARNING, message));
}

fn all_in(context: &mut Context, schema: &str, change: &GrantChange<'_>) -> Result<Vec<u32>> {
    let catalog = context.catalog()?;
    let schema = catalog.schema_named(schema).ok_or_else(|| Catalog::schema_missing(schema))?;
    context.require_on_schema(Privileges::USAGE, schema)?;
    let is_meant = |object: &Securable<'_>| {
        let is_procedure = catalog.routines.get(&object.oid).is_some_and(|one| one.is_procedure);
        let other = if is_procedure { RoutineKind::Function } else { RoutineKind::Procedure };
        (object.kind, object.schema) == (change.kind, Some(schema))
            && change.grant.kind != GrantedKind::Routine(other)
    };
    Ok(catalog.securables().filter(is_meant).map(|object| object.oid).collect())
}

/// The privileges that a name stands for on this kind of object.
pub(super) fn privileges_named(name: &str, kind: ObjectKind) -> Result<Privileges> {
    match Privileges::named(name) {
        None if name == "all" => Ok(kind.all()),
        None => refuse(state::SYNTAX_ERROR, format!("unrecognized privilege type \"{name}\"")),
        Some(found) if kind.grantable().has_any(found) => Ok(found),
        Some(found) => {
            let kind = format!("{kind:?}").replace("Object", " object").to_lowercase();
            refuse(INVALID_GRANT, format!("invalid privilege type {} for {kind}", found.name()))
        }
    }
}

impl GrantChange<'_> {
    /// ALL grants MAINTAIN in version 17, and always revokes it. Below feature level 7 it is left
    /// out, as release 0.6.0 did.
    pub(super) fn with_maintain(
        &self,
        context: &mut Context,
        named: Privileges,
        kind: ObjectKind,
    ) -> Result<Privileges> {
        if !crate::ddl::has_level_7(context)? {
            return Ok(named - Privileges::MAINTAIN);
        }
        let is_all =
            self.grant.privileges.iter().any(|it| it.name == "all" && it.columns.is_empty());
        let includes = self.grant.revokes || context.version() == PostgresVersion::V17;
        Ok(if is_all && includes { kind.grantable() } else { named })
    }

    fn on_database(&self, context: &mut Context, name: &str) -> Result<()> {
        let (roles, principal) = (roles_in(context, name)?, context.principal()?);
        let principal = roles.principal(&principal.name);
        let has_say = |one: &Principal| {
            one.name == principal.name || roles.principal(&one.name).may_alter(roles.database())
        };
        if !context.holds_for_all(has_say)? {
            return Err(denied(roles.database()).into());
        }
        let mut access = roles.database().access.clone();
        access.owner.get_or_insert_with(|| roles.bootstrap().to_owned());
        let database = Securable { access: &access, ..roles.database() };
        let changed = self.applied(context, &principal, database, None)?;
        context.change_directory(|directory| {
            directory.databases.entry(roles.database).or_default().access = changed;
        })
    }

    fn on_large_object(&self, context: &mut Context, oid: u32) -> Result<()> {
        let (object, principal) =
            (LargeObject::find(context, oid, Purpose::Write)?, context.principal()?);
        let changed = self.applied(context, &principal, object.securable(), None)?;
        object.set_access(context, &changed)
    }

    /// The privileges that it names, for the whole object and for single columns.
    fn wanted(
        &self,
        object: Securable<'_>,
        table: Option<&Relation>,
    ) -> Result<Vec<(Option<usize>, Privileges)>> {
        let mut wanted = std::collections::BTreeMap::new();
        let mut add = |column, more| {
            let known: &mut Privileges = wanted.entry(column).or_default();
            *known = *known | more;
        };
        for named in &self.grant.privileges {
            // GRANT … ON TABLE may name a sequence, with the privileges of either.
            let of_table = |_| privileges_named(&named.name, self.kind);
            if named.columns.is_empty() {
                let found = privileges_named(&named.name, object.kind).or_else(of_table)?;
                add(None, found & object.kind.grantable());
            }
            for column in &named.columns {
                let Some(table) = table.filter(|_| object.kind == ObjectKind::Table) else {
                    return refuse(INVALID_GRANT, "column privileges are only valid for relations");
                };
                let found = privileges_named(&named.name, ObjectKind::Column)?;
                add(Some(column_of(table, column)?), found);
            }
        }
        Ok(wanted.into_iter().collect())
    }

    /// What the object has after the statement.
    fn applied(
        &self,
        context: &mut Context,
        principal: &Principal,
        object: Securable<'_>,
        table: Option<&Relation>,
    ) -> Result<Access> {
        let kinds = (self.kind, object.kind);
        if kinds.0 != kinds.1 && kinds != (ObjectKind::Table, ObjectKind::Sequence) {
            let kind = format!("{:?}", kinds.0).to_lowercase();
            return refuse(
                state::WRONG_OBJECT_TYPE,
                format!("\"{}\" is not a {kind}", object.name),
            );
        }
        let (mut access, owner) = (object.access.clone(), object.access.owner());
        for (column, wanted) in self.wanted(object, table)? {
            let wanted = match column {
                Some(_) => wanted,
                None => self.with_maintain(context, wanted, object.kind)?,
            };
            let (grantor, allowed) = principal.best_grantor(wanted, object, column);
            let has_any = match table.zip(column) {
                Some((table, at)) => principal.has_on_column(ObjectKind::Column.all(), table, at),
                None => principal.has(object.kind.all(), object),
            };
            if allowed.is_empty() && !has_any {
                return Err(denied(object).into());
            }
            self.warn_if_fewer(
                context,
                object.name,
                (wanted - Privileges::MAINTAIN) | allowed,
                allowed,
            );
            if allowed.is_empty() {
                continue;
            }
            let item = self.item(context, &grantor, allowed)?;
            let acl = match column {
                Some(column) => access.columns.entry(column).or_default(),
                None => access.acl.get_or_insert_with(|| Acl::initial(object.kind, owner)),
            };
            self.apply(acl, &item, owner)?;
            if self.grant.revokes && column.is_none() {
                access.columns.values_mut().try_for_each(|acl| self.apply(acl, &item, owner))?;
            }
        }
        access.remove_unfounded();
        Ok(access)
    }

    fn warn_if_fewer(
        &self,
        context: &mut Context,
        name: &str,
        wanted: Privileges,
        got: Privileges,
    ) {
        let names_all = self.grant.privileges.iter().any(|named| named.name == "all");
        let amount = match got.is_empty() {
            true => "no",
            false if got == wanted || names_all => return,
            false => "not all",
        };
        let (code, verb) = match self.grant.revokes {
            true => (NOT_REVOKED, "could be revoked"),
            false => (NOT_GRANTED, "were granted"),
        };
        let message = format!("{amount} privileges {verb} for \"{name}\"");
        context.notice("WARNING", Error::new(code, message));
    }

    /// What each grantee gains or loses.
    pub(super) fn item(
        &self,
        context: &mut Context,
        grantor: &str,
        privileges: Privileges,
    ) -> Result<AclItem> {
        let mut item = AclItem::new(PUBLIC_ROLE, grantor, privileges);
        if self.grant.grant_option {
            item.grantable = privileges;
        }
        match self.grant.revokes {
            true if self.grant.grant_option => item.privileges = Privileges::NONE,
            true => {}
            false => enroll(context, &self.grantees)?,
        }
        Ok(item)
    }

    pub(super) fn apply(&self, acl: &mut Acl, item: &AclItem, owner: &str) -> Result<()> {
        for grantee in &self.grantees {
            let item = AclItem { grantee: grantee.clone(), ..item.clone() };
            match self.grant.revokes {
                true => acl.revoke(&item, owner, self.grant.cascade)?,
                false => acl.grant(item),
            }
        }
        Ok(())
    }
}
