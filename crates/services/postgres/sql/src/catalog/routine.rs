//! Routines: what is stored about functions, procedures and triggers.
//!
//! Members below feature level 4 cannot read them: see [`super::storage`].

use serde::{Deserialize, Serialize};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::derivation::Derivation;

use crate::access::Access;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Routine {
    pub(crate) oid: u32,
    pub(crate) schema: u32,
    pub(crate) name: String,
    #[serde(default, skip_serializing_if = "Access::is_unset")]
    pub(crate) access: Access,
    #[serde(default)]
    pub(crate) is_procedure: bool,
    /// Of an aggregate, which has no body. From feature level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) aggregation: Option<Aggregation>,
    pub(crate) parameters: Vec<Parameter>,
    /// RECORD if there are several OUT parameters, or the caller names the columns.
    pub(crate) result: DataType,
    /// The domain whose base type the result has. Stored from feature level 6 on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) domain: Option<u32>,
    #[serde(default)]
    pub(crate) returns_set: bool,
    pub(crate) language: Language,
    pub(crate) body: String,
    /// It runs in the place of `body`. From feature level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) standard_body: Option<StandardBody>,
    pub(crate) volatility: Volatility,
    /// Returns NULL for NULL without being run.
    #[serde(default)]
    pub(crate) strict: bool,
    #[serde(default)]
    pub(crate) security_definer: bool,
    /// SECURITY DEFINER was declared from feature level 6 on. Before, it had no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) runs_as_owner: bool,
    #[serde(default)]
    pub(crate) leakproof: bool,
    /// pg_proc's letter: u for unsafe, r for restricted, s for safe.
    pub(crate) parallel: char,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cost: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rows: Option<f64>,
    /// What SET says, for as long as it runs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) settings: Vec<(String, String)>,
    /// The user who has created it. Effects outside the tables need this one's rights, too.
    pub(crate) owner: String,
    /// For one that takes any type: which elements a call has settled; 0 otherwise.
    #[serde(skip)]
    pub(crate) settled_for: u32,
    /// That of a call's arguments, which parameters and variables take.
    #[serde(skip)]
    pub(crate) collation: Derivation,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

/// BEGIN ATOMIC or RETURN: see `bind::definitions`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StandardBody {
    /// Statements, each with a semicolon.
    pub(crate) text: String,
    /// It was written as RETURN, and is stored as one SELECT.
    pub(crate) is_return: bool,
}

/// How CREATE AGGREGATE folds rows. Functions are given by their numbers in `pg_proc`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Aggregation {
    /// Takes the state and the arguments of a row, and returns the next state.
    pub(crate) transition: u32,
    pub(crate) state: DataType,
    /// The first state, as text.
    pub(crate) initial: Option<String>,
    /// Makes the result of the last state.
    pub(crate) finish: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Language {
    Sql,
    PlPgSql,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Volatility {
    Immutable,
    Stable,
    Volatile,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Parameter {
    /// Empty if it has none.
    pub(crate) name: String,
    pub(crate) mode: Mode,
    pub(crate) data_type: DataType,
    /// As [`Routine::domain`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) domain: Option<u32>,
    /// As SQL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) default: Option<String>,
    /// An array of all further arguments.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_variadic: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mode {
    In,
    Out,
    InOut,
    /// A column of RETURNS TABLE.
    Table,
}

impl Mode {
    pub(crate) fn is_input(self) -> bool {
        matches!(self, Self::In | Self::InOut)
    }

    pub(crate) fn is_output(self) -> bool {
        self != Self::In
    }
}

impl Routine {
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_input())
    }

    pub(crate) fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_output())
    }

    /// The functions that it needs as an aggregate.
    pub(crate) fn support_functions(&self) -> impl Iterator<Item = u32> {
        self.aggregation.iter().flat_map(|it| std::iter::once(it.transition).chain(it.finish))
    }

    pub(crate) fn is_trigger(&self) -> bool {
        self.result.oid == oid::TRIGGER
    }

    /// The types that tell functions with the same name apart.
    pub(crate) fn input_types(&self) -> Vec<u32> {
        self.inputs().map(|parameter| parameter.declared_type().declared_oid()).collect()
    }

    /// The same without domains, as below feature level 8.
    pub(crate) fn base_input_types(&self) -> Vec<u32> {
        self.inputs().map(|parameter| parameter.data_type.oid).collect()
    }
}

impl Parameter {
    pub(crate) fn declared_type(&self) -> DataType {
        self.data_type.in_domain(self.domain)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Trigger {
    pub(crate) oid: u32,
    pub(crate) name: String,
    /// The user who created it.
    pub(crate) owner: String,
    pub(crate) function: u32,
    pub(crate) is_before: bool,
    /// INSTEAD OF, for a view: fires as one that comes before, and nothing follows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_instead: bool,
    pub(crate) per_row: bool,
    pub(crate) events: Vec<TriggerEvent>,
    /// UPDATE OF: only statements that set one of these columns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) columns: Vec<usize>,
    /// WHEN, as SQL over `old` and `new`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) condition: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) arguments: Vec<String>,
    /// Under which names its function can read all rows that the statement has changed, as they
    /// were before and after.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) old_table: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) new_table: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) constraint: Option<TriggerConstraint>,
    #[serde(default)]
    pub(crate) disabled: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) comment: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum TriggerEvent {
    Insert,
    Delete,
    Update,
    Truncate,
}

/// What CREATE CONSTRAINT TRIGGER adds to a trigger.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct TriggerConstraint {
    pub(crate) oid: u32,
    pub(crate) deferral: super::Deferral,
    /// FROM: the trigger is dropped with this table.
    pub(crate) referenced: Option<u32>,
}

impl Trigger {
    /// When it fires, as SQL says it.
    pub(crate) fn moment(&self) -> &'static str {
        match (self.is_instead, self.is_before) {
            (true, _) => "INSTEAD OF",
            (false, true) => "BEFORE",
            (false, false) => "AFTER",
        }
    }
}

impl TriggerEvent {
    /// What `TG_OP` tells.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Delete => "DELETE",
            Self::Update => "UPDATE",
            Self::Truncate => "TRUNCATE",
        }
    }
}
