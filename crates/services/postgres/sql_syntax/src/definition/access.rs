//! Roles, owners, privileges and policies.

use std::fmt;

use super::{RoutineKind, Signature};
use crate::tree::{Expr, Name};

#[derive(Clone, Debug)]
pub struct AccessStatement {
    pub tag: &'static str,
    pub change: AccessChange,
}

#[derive(Clone, Debug)]
pub enum AccessChange {
    Role(RoleChange),
    Grant(Grant),
    Owner { object: ObjectRef, if_exists: bool, owner: RoleName },
    ReassignOwned { roles: Vec<RoleName>, to: RoleName },
    DropOwned { roles: Vec<RoleName>, cascade: bool },
    Policy { name: String, table: Name, change: Box<PolicyChange> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleName {
    Named(String),
    Public,
    CurrentUser,
    SessionUser,
}

/// An object that has an owner, as a statement names it.
#[derive(Clone, Debug)]
pub enum ObjectRef {
    Relation(Name),
    Routine(RoutineKind, Signature),
    Schema(String),
    Type(Name),
    Collation(Name),
    SearchConfiguration(Name),
    Publication(String),
    Database(String),
    LargeObject(u32),
}

#[derive(Clone, Debug)]
pub enum RoleChange {
    Create { name: String, options: RoleOptions },
    Alter { role: RoleName, options: RoleOptions },
    Rename { role: RoleName, to: String },
    Drop { roles: Vec<RoleName>, if_exists: bool },
    Comment { role: RoleName, comment: Option<String> },
    Membership(Membership),
}

/// `GRANT role TO member`, or its REVOKE.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    pub revokes: bool,
    pub roles: Vec<RoleName>,
    pub members: Vec<RoleName>,
    pub options: MembershipOptions,
}

/// `None` where the statement says nothing. A REVOKE with an option only turns that off.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MembershipOptions {
    pub admin: Option<bool>,
    pub inherit: Option<bool>,
    pub set: Option<bool>,
}

/// `None` where the statement says nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleOptions {
    pub superuser: Option<bool>,
    pub inherit: Option<bool>,
    pub create_role: Option<bool>,
    pub create_database: Option<bool>,
    pub login: Option<bool>,
    pub replication: Option<bool>,
    pub bypass_row_security: Option<bool>,
    /// Negative for none.
    pub connection_limit: Option<i32>,
    /// Empty for none.
    pub password: Option<Secret>,
    pub valid_until: Option<String>,
    pub memberships: Vec<Membership>,
}

/// A text that debug output leaves out.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Secret")
    }
}

#[derive(Clone, Debug)]
pub struct Grant {
    pub revokes: bool,
    pub privileges: Vec<NamedPrivilege>,
    pub kind: GrantedKind,
    pub objects: Granted,
    pub grantees: Vec<RoleName>,
    /// The grant option is granted too, or revoked alone.
    pub grant_option: bool,
    pub grantor: Option<RoleName>,
    pub cascade: bool,
}

/// The kinds of objects that differ in their privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GrantedKind {
    Table,
    Sequence,
    Routine(RoutineKind),
    Schema,
    Type,
    Database,
    LargeObject,
}

#[derive(Clone, Debug)]
pub struct NamedPrivilege {
    /// In lower case; may be `all`.
    pub name: String,
    /// Empty for the whole object.
    pub columns: Vec<String>,
}

#[derive(Clone, Debug)]
pub enum Granted {
    Named(Vec<ObjectRef>),
    AllIn {
        schemas: Vec<String>,
    },
    /// Those that these roles will create. No role means the current one, and no schema all.
    Future {
        roles: Vec<RoleName>,
        schemas: Vec<String>,
    },
    /// Languages, tablespaces and others on which no privileges are kept.
    Other,
}

#[derive(Clone, Debug)]
pub enum PolicyChange {
    Create { command: GuardedCommand, is_permissive: bool, clauses: PolicyClauses },
    Alter(PolicyClauses),
    Rename(String),
    Comment(Option<String>),
    Drop { if_exists: bool },
}

/// What a policy applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GuardedCommand {
    All,
    Select,
    Insert,
    Update,
    Delete,
}

#[derive(Clone, Debug)]
pub struct PolicyClauses {
    pub roles: Option<Vec<RoleName>>,
    pub using: Option<Expr>,
    pub check: Option<Expr>,
}
