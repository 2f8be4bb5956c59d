//! Describes the statements that change roles, privileges, policies, owners and databases. The
//! host writes them to the audit log once their transaction is committed.
//!
//! Descriptions are made from the syntax tree, so they also cover statements of functions. They
//! have names, and no password, value of a setting or expression.

use sql_syntax::definition::{
    AccessChange, AccessStatement, DatabaseChange, Definition, Grant, Granted, GrantedKind,
    Membership, MembershipOptions, ObjectRef, PolicyChange, RoleChange, RoleName, RoleOptions,
    SettingChange, TableChange,
};
use sql_syntax::tree::Name;

use crate::context::Context;
use crate::limits::{ADMINISTRATIVE_OPERATIONS, AUDITED_LIST_BYTES};

/// Must be called for each statement that has succeeded.
pub(crate) fn note_for_audit(context: &mut Context, definition: &Definition) {
    let Some(statement) = describe(definition) else { return };
    let operation = format!("{statement} in database {}", context.database);
    let noted = &mut context.transaction.administrative;
    match noted.len() {
        0..ADMINISTRATIVE_OPERATIONS => noted.push(operation),
        ADMINISTRATIVE_OPERATIONS => noted.push(format!("{operation}, and possibly more")),
        _ => {}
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
            format!("{name}{}", of_options(options))
        }
        AccessChange::Role(RoleChange::Alter { role: name, options }) => {
            format!("{}{}", role(name), of_options(options))
        }
        AccessChange::Role(RoleChange::Rename { role: name, to }) => {
            format!("{} RENAME TO {to}", role(name))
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
            _ => format!("{name} ON {}", dotted(table)),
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
        false => format!("{} ({})", it.name.to_uppercase(), it.columns.join(", ")),
    }));
    let privileges = if privileges.is_empty() { "ALL" } else { &privileges };
    let objects = match &grant.objects {
        Granted::Named(objects) => list(objects.iter().map(object)),
        Granted::AllIn { schemas } => format!("all in schema {}", list(schemas.iter().cloned())),
        Granted::Future { schemas, .. } if schemas.is_empty() => "future ones".to_owned(),
        Granted::Future { schemas, .. } => {
            format!("future ones in schema {}", list(schemas.iter().cloned()))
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
    };
    let option = if grant.grant_option { " (GRANT OPTION)" } else { "" };
    format!("{verb} {privileges} ON {kind} {objects} {to} {}{option}", roles(&grant.grantees))
}

/// DROP DATABASE is a destructive operation.
fn of_database(change: &DatabaseChange) -> Option<String> {
    Some(match change {
        DatabaseChange::Drop { .. } => return None,
        DatabaseChange::Create { name, options } | DatabaseChange::Alter { name, options } => {
            let mut text = name.clone();
            text.extend(options.template.as_ref().map(|source| format!(" TEMPLATE {source}")));
            text.extend(options.is_template.map(|is_on| format!(" IS_TEMPLATE {is_on}")));
            text
        }
        DatabaseChange::Rename { name, to } => format!("{name} RENAME TO {to}"),
        DatabaseChange::Set { role: name, database, change } => {
            let whose = match (name, database) {
                (Some(name), Some(database)) => format!("{} IN DATABASE {database}", role(name)),
                (Some(name), None) => role(name).to_owned(),
                (None, database) => database.as_deref().unwrap_or("ALL").to_owned(),
            };
            match change {
                SettingChange::Set { name, .. } | SettingChange::FromCurrent(name) => {
                    format!("{whose} SET {name:.200}")
                }
                SettingChange::Reset(name) => format!("{whose} RESET {name:.200}"),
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

fn role(name: &RoleName) -> &str {
    match name {
        RoleName::Named(name) => name,
        RoleName::Public => "PUBLIC",
        RoleName::CurrentUser => "CURRENT_USER",
        RoleName::SessionUser => "SESSION_USER",
    }
}

fn roles(names: &[RoleName]) -> String {
    list(names.iter().map(|name| role(name).to_owned()))
}

fn object(named: &ObjectRef) -> String {
    match named {
        ObjectRef::Relation(name) | ObjectRef::Type(name) | ObjectRef::Collation(name) => {
            dotted(name)
        }
        ObjectRef::Routine(_, signature) => dotted(&signature.name),
        ObjectRef::Schema(name) | ObjectRef::Database(name) => name.clone(),
    }
}

fn dotted(name: &Name) -> String {
    name.parts().join(".")
}

fn list(items: impl Iterator<Item = String>) -> String {
    let text = Vec::from_iter(items).join(", ");
    match text.len() > AUDITED_LIST_BYTES {
        true => format!("{}…", &text[..text.floor_char_boundary(AUDITED_LIST_BYTES)]),
        false => text,
    }
}
