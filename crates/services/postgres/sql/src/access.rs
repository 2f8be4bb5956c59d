//! Access control: roles, owners, privileges and row-level security, by PostgreSQL 15's rules.
//!
//! | File           | Has                                                           |
//! |----------------|---------------------------------------------------------------|
//! | `accounts`     | the cluster's users, which the host keeps                     |
//! | `directory`    | stored roles, memberships, and the owners of databases        |
//! | `acl`          | the owner and the grants of an object, in its descriptor      |
//! | `row_security` | the policies of a table, in its descriptor                    |
//! | `principal`    | all that one role may do, computed from the first two         |
//! | `securable`    | the objects of a catalog that have an owner                   |
//! | `errors`       | the errors of checks that fail                                |
//! | `login`        | who may connect                                               |
//!
//! A session's current role, and the checks that others call, are in `context::roles`.
//! Queries and writes are checked when they are bound (`bind::privileges`, `bind::policies`), and
//! a plan is kept only for the principal that it was bound for. Schema changes are checked by
//! `ddl::access` before they run, and again before they are saved.

mod accounts;
mod acl;
mod directory;
mod errors;
mod login;
mod principal;
mod row_security;
mod securable;

pub(crate) use accounts::NoAccounts;
pub use accounts::{Account, AccountChange, Accounts, Password, ScramSecret};
pub(crate) use acl::{Access, Acl, AclItem, DefaultPrivileges, ObjectKind, Privileges, acl_value};
pub(crate) use directory::{Attributes, Directory, DirectoryCache, MembershipTerms, Role};
pub(crate) use errors::{denied, missing_role};
pub(crate) use principal::{NEWER_ROLES, Principal, Roles};
pub(crate) use row_security::{Policy, PolicyCommand, RowSecurity};
pub(crate) use securable::Securable;

/// The grantee that stands for all roles. No role can have this name.
pub(crate) const PUBLIC_ROLE: &str = "";
/// The role whose only member is the owner of the current database.
pub(crate) const DATABASE_OWNER: &str = "pg_database_owner";
/// The feature level from which roles, owners, grants and policies are stored.
pub(crate) const ACCESS_LEVEL: u32 = 6;
