//! Databases, and the settings that their sessions begin with.

use super::{LocaleOptions, RoleName, SettingChange};
use crate::tree::Expr;

#[derive(Clone, Debug)]
pub enum DatabaseChange {
    Create {
        name: String,
        options: DatabaseOptions,
    },
    Alter {
        name: String,
        options: DatabaseOptions,
    },
    Rename {
        name: String,
        to: String,
    },
    Drop {
        name: String,
        if_exists: bool,
    },
    /// Gives the database another home. `None`: the server chooses the group.
    Move {
        name: String,
        to: Option<u32>,
    },
    /// Moves the rows of all tables and indexes whose keys begin with this column.
    MoveTenants {
        name: String,
        column: String,
        ranges: TenantRanges,
    },
    /// `None` stands for all roles or databases.
    Set {
        role: Option<RoleName>,
        database: Option<String>,
        change: SettingChange,
    },
}

#[derive(Clone, Debug)]
pub enum TenantRanges {
    /// Each range between these values gets a group of its own.
    SplitAt(Vec<Expr>),
    /// The rows from the first value on and before the second one.
    Move { bounds: Box<[Option<Expr>; 2]>, to: Option<u32> },
}

/// `None` where the statement says nothing.
#[derive(Clone, Debug, Default)]
pub struct DatabaseOptions {
    pub owner: Option<String>,
    /// The database to copy. `None` for `template0` and `template1`, which are empty.
    pub template: Option<String>,
    pub is_template: Option<bool>,
    /// Negative for none.
    pub connection_limit: Option<i32>,
    pub allows_connections: Option<bool>,
    pub locale: LocaleOptions,
}

impl DatabaseChange {
    pub fn needs_own_transaction(&self) -> bool {
        !matches!(self, Self::Set { .. } | Self::Alter { .. })
    }

    /// Whether it creates a database from a template with content.
    pub fn copies(&self) -> bool {
        matches!(self, Self::Create { options, .. } if options.template.is_some())
    }

    pub fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE DATABASE",
            Self::Set { database: Some(_), role: None, .. }
            | Self::Rename { .. }
            | Self::Move { .. }
            | Self::MoveTenants { .. }
            | Self::Alter { .. } => "ALTER DATABASE",
            Self::Set { .. } => "ALTER ROLE",
            Self::Drop { .. } => "DROP DATABASE",
        }
    }
}
