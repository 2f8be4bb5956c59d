//! Directory: the roles of the cluster, and the owners and grants of its databases.
//!
//! It is one shared row, so changes of roles are transactional, and a session rereads it only when
//! some shared row has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_transactions::{Check, Transaction};
use sql_types::error::state;

use super::Access;
use crate::catalog::{damaged, descriptor_key, encode};
use crate::limits;
use crate::outcome::{Result, refuse};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Directory {
    /// Those of CREATE ROLE, and the users of the cluster that SQL has given anything.
    pub(crate) roles: BTreeMap<String, Role>,
    pub(crate) databases: BTreeMap<u32, DatabaseAccess>,
    /// How many roles were ever created.
    pub(crate) created: u32,
    /// CREATEROLE has the meaning of PostgreSQL 16 and later: its holder manages only the roles
    /// whose admin option it has. From feature level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) needs_admin_option: bool,
    /// It was stored with that choice. Otherwise a first role or grant makes the choice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_chosen: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Role {
    pub(crate) oid: u32,
    /// By CREATE ROLE. Only such a role gets CONNECT through PUBLIC, and is limited to its
    /// privileges while authentication is off.
    pub(crate) is_created: bool,
    pub(crate) attributes: Attributes,
    /// The roles that it is a member of, and whether it has their admin option.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) member_of: BTreeMap<String, bool>,
    /// For some of these memberships. From feature level 7.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) terms: BTreeMap<String, MembershipTerms>,
    /// The roles that it has created. It has their admin option, but none of their privileges.
    /// From feature level 8.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) administers: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

/// The options INHERIT and SET of a membership.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MembershipTerms {
    /// `None`: the member's attribute decides.
    pub(crate) inherits: Option<bool>,
    pub(crate) forbids_set: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Attributes {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) superuser: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) no_inherit: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) create_role: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) create_database: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) login: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replication: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) bypass_row_security: bool,
    /// For each node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) connection_limit: Option<u32>,
    /// Microseconds since 2000-01-01 UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) valid_until: Option<i64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DatabaseAccess {
    pub(crate) access: Access,
    /// For each node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) connection_limit: Option<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) rejects_connections: bool,
    /// All who create databases may copy it. From feature level 7.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_template: bool,
}

impl Role {
    /// Whether its membership in a role gives it that role's privileges.
    pub(crate) fn inherits_from(&self, role: &str) -> bool {
        self.terms.get(role).and_then(|it| it.inherits).unwrap_or(!self.attributes.no_inherit)
    }

    /// Whether its membership in a role allows SET ROLE.
    pub(crate) fn may_set(&self, role: &str) -> bool {
        !self.terms.get(role).is_some_and(|terms| terms.forbids_set)
    }

    /// Follows a role that is renamed to `to`, or dropped.
    pub(crate) fn follow_role(&mut self, role: &str, to: Option<&str>) {
        self.move_membership(role, to);
        if self.administers.remove(role) {
            self.administers.extend(to.map(str::to_owned));
        }
    }

    /// Gives its membership in a role to the role `to`, or ends it.
    pub(crate) fn move_membership(&mut self, role: &str, to: Option<&str>) {
        let to = to.map(str::to_owned);
        let (is_admin, terms) = (self.member_of.remove(role), self.terms.remove(role));
        self.member_of.extend(to.clone().zip(is_admin));
        self.terms.extend(to.zip(terms));
    }
}

impl Directory {
    /// Beside the list of databases.
    pub(crate) fn key() -> Bytes {
        descriptor_key(0, 1)
    }

    pub(crate) fn save(&self, transaction: &mut Transaction) -> Result<()> {
        let stored = encode(self);
        if stored.len() > limits::ROLES_BYTES {
            let most = limits::ROLES_BYTES;
            let message = format!("roles and grants on databases may take up to {most} bytes");
            return refuse(state::PROGRAM_LIMIT, message);
        }
        transaction.put(Self::key(), stored);
        Ok(())
    }

    pub(crate) fn database(&self, oid: u32) -> &DatabaseAccess {
        static UNSET: DatabaseAccess = DatabaseAccess {
            access: Access { owner: None, acl: None, columns: BTreeMap::new() },
            connection_limit: None,
            rejects_connections: false,
            is_template: false,
        };
        self.databases.get(&oid).unwrap_or(&UNSET)
    }
}

/// The directory that the sessions of a node have read last, and its stored form.
#[derive(Default)]
pub(crate) struct DirectoryCache(Mutex<(Bytes, Arc<Directory>)>);

impl DirectoryCache {
    pub(crate) fn read(&self, transaction: &mut Transaction) -> Result<Arc<Directory>> {
        let stored = transaction.get(&Directory::key(), Check::Never)?.unwrap_or_default();
        let last = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (known, directory) = last().clone();
        if known == stored {
            return Ok(directory);
        }
        let directory: Arc<Directory> = match stored.is_empty() {
            true => Arc::default(),
            false => Arc::new(serde_json::from_slice(&stored).map_err(damaged)?),
        };
        *last() = (stored, directory.clone());
        Ok(directory)
    }
}
