//! Row-Level Security: what is stored about the policies of a table.
//!
//! Not here: how they become part of a plan (`bind::policies`).

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RowSecurity {
    pub(crate) is_enabled: bool,
    /// It applies to the table's owner too.
    pub(crate) is_forced: bool,
    pub(crate) policies: Vec<Policy>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Policy {
    pub(crate) oid: u32,
    pub(crate) name: String,
    pub(crate) command: PolicyCommand,
    /// A row needs one permissive policy, and all others.
    pub(crate) is_permissive: bool,
    pub(crate) roles: Vec<String>,
    /// The conditions on old rows and on new ones, as SQL that names objects with their schemas.
    pub(crate) using: Option<String>,
    pub(crate) check: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PolicyCommand {
    All,
    Select,
    Insert,
    Update,
    Delete,
}

impl RowSecurity {
    pub(crate) fn is_unset(&self) -> bool {
        *self == Self::default()
    }
}

impl Policy {
    pub(crate) fn conditions(&self) -> impl Iterator<Item = &str> {
        self.using.iter().chain(&self.check).map(String::as_str)
    }
}
