//! Describes the statements that change roles, privileges, policies, owners and databases. The
//! host writes them to the audit log once their transaction is committed.
//!
//! Descriptions are made from the syntax tree, so they also cover statements of functions. What
//! other statements can change by the way, such as a policy, comes from the catalog instead
//! (`access_changes`). Both have quoted names, and no password, value of a setting or expression.

use sql_syntax::definition::{
    AccessChange, AccessStatement, DatabaseChange, Definition, Grant, Granted, GrantedKind,
    Membership, MembershipOptions, ObjectRef, PolicyChange, RoleChange, RoleName, RoleOptions,
    SettingChange, TableChange,
};
use sql_syntax::tree::Name;
use sql_types::identifier::quoted;

use crate::context::Context;
use crate::limits::{ADMINISTRATIVE_OPERATIONS, AUDITED_EVENT_BYTES};

/// Must be called for each statement that has succeeded.
pub(crate) fn note_for_audit(context: &mut Context, definition: &Definition) {
    if let Some(statement) = describe(definition) {
        note(context, &statement);
    }
}

/// A long list of names takes several events.
pub(super) fn note(context: &mut Context, mut rest: &str) {
    let mut start = "";
    while !rest.is_empty() {
        let room = &rest[..rest.floor_char_boundary(AUDITED_EVENT_BYTES)];
        let after_name = room.rfind(", ").filter(|_| room.len() < rest.len());
        let (part, next) = rest.split_at(after_name.map_or(room.len(), |at| at + 2));
        let end = if next.is_empty() { "" } else { "…" };
        let operation = format!("{start}{part}{end} in database {}", quoted(&context.database));
        let noted = &mut context.transaction.administrative;
        match noted.len() {
            0..ADMINISTRATIVE_OPERATIONS => noted.push(operation),
            ADMINISTRATIVE_OPERATIONS => noted.push(format!("{operation}, and possibly more")),
            _ => {}
        }
        (start, rest) = ("… ", next);
    }
}

fn describe(definition: &Definition) -> Option<String> {
    match definition {
        Definition::Access(statement) => of_access(statement),
        Definition::Database(change) => Some(format!("{} {}", change.tag(), of_database(change)?)),
        Definition::AlterTable(alter) => {
            let changes = list(alter.changes.iter().filter_map(of_table));
            (!changes.is_empty()).then(|| format!("ALTER TABLE {} {changes}", dotted(&alter.name)))
        }
        _ => None,
    }
}

fn of_access(AccessStatement { tag, change }: &AccessStatement) -> Option<String> {
    let rest = match change {
        AccessChange::Role(RoleChange::Comment { .. }) => return None,
        AccessChange::Role(RoleChange::Create { name, options }) => {
            format!("{}{}", quoted(name), of_options(options))
        }
        AccessChange::Role(RoleChange::Alter { role: name, options }) => {
            format!("{}{}", role(name), of_options(options))
        }
        AccessChange::Role(RoleChange::Rename { role: name, to }) => {
            format!("{} RENAME TO {}", role(name), quoted(to))
        }
        AccessChange::Role(RoleChange::Drop { roles: names, .. })
        | AccessChange::DropOwned { roles: names, .. } => roles(names),
        AccessChange::Role(RoleChange::Membership(change)) => return Some(of_membership(change)),
        AccessChange::Grant(grant) => return Some(of_grant(grant)),
        AccessChange::Owner { object: named, owner, .. } => {
            format!("{} OWNER TO {}", object(named), role(owner))
        }
        AccessChange::ReassignOwned { roles: names, to } => {
            format!("BY {} TO {}", roles(names), role(to))
        }
        AccessChange::Policy { name, table, change } => match **change {
            PolicyChange::Comment(_) => return None,
            _ if tag.starts_with("ALTER") => format!("{} ON {}", quoted(name), dotted(table)),
            _ => return None,
        },
    };
    Some(format!("{tag} {rest}"))
}

fn of_options(options: &RoleOptions) -> String {
    let switches = [
        ("SUPERUSER", options.superuser),
        ("INHERIT", options.inherit),
        ("CREATEROLE", options.create_role),
        ("CREATEDB", options.create_database),
        ("LOGIN", options.login),
        ("REPLICATION", options.replication),
        ("BYPASSRLS", options.bypass_row_security),
    ];
    let switch = |(word, is_on): (&str, Option<bool>)| {
        Some(format!(" {}{word}", if is_on? { "" } else { "NO" }))
    };
    let mut text: String = switches.into_iter().filter_map(switch).collect();
    text.extend(options.password.as_ref().map(|_| " PASSWORD"));
    text.extend(options.connection_limit.map(|limit| format!(" CONNECTION LIMIT {limit}")));
    text.extend(options.valid_until.as_ref().map(|time| format!(" VALID UNTIL {time:.40}")));
    text.extend(options.memberships.iter().map(|change| format!("; {}", of_membership(change))));
    text
}

fn of_membership(change: &Membership) -> String {
    let (verb, to) = verbs(change.revokes);
    let MembershipOptions { admin, inherit, set } = change.options;
    let option = |(name, value): (&str, Option<bool>)| {
        Some(format!(" ({name} {})", if value? || change.revokes { "OPTION" } else { "FALSE" }))
    };
    let options = [("ADMIN", admin), ("INHERIT", inherit), ("SET", set)];
    let options: String = options.into_iter().filter_map(option).collect();
    format!("{verb} {} {to} {}{options}", roles(&change.roles), roles(&change.members))
}

fn of_grant(grant: &Grant) -> String {
    let (verb, to) = verbs(grant.revokes);
    let privileges = list(grant.privileges.iter().map(|it| match it.columns.is_empty() {
        true => it.name.to_uppercase(),
        false => format!("{} ({})", it.name.to_uppercase(), names(&it.columns)),
    }));
    let privileges = if privileges.is_empty() { "ALL" } else { &privileges };
    let objects = match &grant.objects {
        Granted::Named(objects) => list(objects.iter().map(object)),
        Granted::AllIn { schemas } => format!("all in schema {}", names(schemas)),
        Granted::Future { schemas, .. } if schemas.is_empty() => "future ones".to_owned(),
        Granted::Future { schemas, .. } => {
            format!("future ones in schema {}", names(schemas))
        }
        Granted::Other => "others".to_owned(),
    };
    let kind = match grant.kind {
        GrantedKind::Table => "TABLE",
        GrantedKind::Sequence => "SEQUENCE",
        GrantedKind::Routine(_) => "ROUTINE",
        GrantedKind::Schema => "SCHEMA",
        GrantedKind::Type => "TYPE",
        GrantedKind::Database => "DATABASE",
        GrantedKind::LargeObject => "LARGE OBJECT",
    };
    let option = if grant.grant_option { " (GRANT OPTION)" } else { "" };
    format!("{verb} {privileges} ON {kind} {objects} {to} {}{option}", roles(&grant.grantees))
}

/// DROP DATABASE is a destructive operation.
fn of_database(change: &DatabaseChange) -> Option<String> {
    Some(match change {
        DatabaseChange::Drop { .. } => return None,
        DatabaseChange::Create { name, options } | DatabaseChange::Alter { name, options } => {
            let mut text = quoted(name);
            text.extend(options.owner.as_ref().map(|owner| format!(" OWNER {}", quoted(owner))));
            text.extend(
                options.template.as_ref().map(|source| format!(" TEMPLATE {}", quoted(source))),
            );
            text.extend(options.is_template.map(|is_on| format!(" IS_TEMPLATE {is_on}")));
            text
        }
        DatabaseChange::Move { name, .. } | DatabaseChange::MoveTenants { name, .. } => {
            format!("{} MOVE", quoted(name))
        }
        DatabaseChange::Rename { name, to } => format!("{} RENAME TO {}", quoted(name), quoted(to)),
        DatabaseChange::Set { role: name, database, change } => {
            let whose = match (name, database) {
                (Some(name), Some(database)) => {
                    format!("{} IN DATABASE {}", role(name), quoted(database))
                }
                (Some(name), None) => role(name),
                (None, database) => database.as_deref().map_or("ALL".to_owned(), quoted),
            };
            match change {
                SettingChange::Set { name, .. } | SettingChange::FromCurrent(name) => {
                    format!("{whose} SET {}", setting(name))
                }
                SettingChange::Reset(name) => format!("{whose} RESET {}", setting(name)),
                SettingChange::ResetAll => format!("{whose} RESET ALL"),
            }
        }
    })
}

fn of_table(change: &TableChange) -> Option<String> {
    Some(match change {
        TableChange::Owner(owner) => format!("OWNER TO {}", role(owner)),
        TableChange::EnableRowSecurity(true) => "ENABLE ROW LEVEL SECURITY".to_owned(),
        TableChange::EnableRowSecurity(false) => "DISABLE ROW LEVEL SECURITY".to_owned(),
        TableChange::ForceRowSecurity(true) => "FORCE ROW LEVEL SECURITY".to_owned(),
        TableChange::ForceRowSecurity(false) => "NO FORCE ROW LEVEL SECURITY".to_owned(),
        _ => return None,
    })
}

fn verbs(revokes: bool) -> (&'static str, &'static str) {
    if revokes { ("REVOKE", "FROM") } else { ("GRANT", "TO") }
}

fn role(name: &RoleName) -> String {
    match name {
        RoleName::Named(name) => quoted(name),
        RoleName::Public => "PUBLIC".to_owned(),
        RoleName::CurrentUser => "CURRENT_USER".to_owned(),
        RoleName::SessionUser => "SESSION_USER".to_owned(),
    }
}

fn roles(names: &[RoleName]) -> String {
    list(names.iter().map(role))
}

fn names(names: &[String]) -> String {
    list(names.iter().map(|name| quoted(name)))
}

fn setting(name: &str) -> String {
    let is_plain = name.chars().all(|letter| letter.is_alphanumeric() || "._".contains(letter));
    if is_plain { format!("{name:.200}") } else { quoted(&format!("{name:.200}")) }
}

fn object(named: &ObjectRef) -> String {
    match named {
        ObjectRef::Relation(name)
        | ObjectRef::Type(name)
        | ObjectRef::Collation(name)
        | ObjectRef::SearchConfiguration(name) => dotted(name),
        ObjectRef::LargeObject(oid) => oid.to_string(),
        ObjectRef::Routine(_, signature) => dotted(&signature.name),
        ObjectRef::Schema(name) | ObjectRef::Database(name) | ObjectRef::Publication(name) => {
            quoted(name)
        }
    }
}

fn dotted(name: &Name) -> String {
    Vec::from_iter(name.parts().iter().map(|part| quoted(part))).join(".")
}

fn list(items: impl Iterator<Item = String>) -> String {
    Vec::from_iter(items).join(", ")
}
