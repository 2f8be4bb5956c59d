//! Functions, procedures and triggers.

use super::Timing;
use crate::tree::{Expr, Ident, Name, TypeName};

#[derive(Clone, Debug)]
pub struct CreateRoutine {
    pub name: Name,
    pub replaces: bool,
    pub is_procedure: bool,
    pub parameters: Vec<NewParameter>,
    /// `None` if OUT parameters tell it, or if it is a procedure.
    pub returns: Option<TypeName>,
    pub returns_set: bool,
    pub language: Option<String>,
    /// Also the text of BEGIN ATOMIC, or of RETURN as a query.
    pub body: Option<String>,
    pub body_form: BodyForm,
    pub options: Vec<RoutineOption>,
    /// Of CREATE AGGREGATE, which has no language and no body.
    pub aggregate: Option<AggregateOptions>,
}

/// How the body of a function is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyForm {
    String,
    Atomic,
    Return,
}

/// Without the options that only serve parallel plans, moving frames and indexes.
#[derive(Clone, Debug)]
pub struct AggregateOptions {
    pub transition: Name,
    pub state: TypeName,
    pub initial: Option<String>,
    pub finish: Option<Name>,
}

#[derive(Clone, Debug)]
pub struct NewParameter {
    pub name: Option<Ident>,
    pub mode: ParameterMode,
    pub data_type: TypeName,
    pub default: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
    Variadic,
    /// A column of RETURNS TABLE.
    Table,
}

#[derive(Clone, Debug)]
pub enum RoutineOption {
    Immutable,
    Stable,
    Volatile,
    Strict(bool),
    SecurityDefiner(bool),
    Leakproof(bool),
    /// The first letter of SAFE, RESTRICTED or UNSAFE.
    Parallel(char),
    Cost(f64),
    Rows(f64),
    Setting(SettingChange),
}

/// SET or RESET for a function, role or database.
#[derive(Clone, Debug)]
pub enum SettingChange {
    Set { name: String, value: String },
    FromCurrent(String),
    Reset(String),
    ResetAll,
}

/// A function as DROP and ALTER name it. Without types, there must be only one.
#[derive(Clone, Debug)]
pub struct Signature {
    pub name: Name,
    /// Those of the input parameters.
    pub types: Option<Vec<TypeName>>,
}

/// What DROP FUNCTION, DROP PROCEDURE and their like are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutineKind {
    Function,
    Procedure,
    Aggregate,
    Any,
}

impl RoutineKind {
    pub fn noun(self) -> &'static str {
        self.words()[0]
    }

    pub fn alter_tag(self) -> &'static str {
        self.words()[1]
    }

    pub fn drop_tag(self) -> &'static str {
        self.words()[2]
    }

    fn words(self) -> [&'static str; 3] {
        match self {
            Self::Function => ["function", "ALTER FUNCTION", "DROP FUNCTION"],
            Self::Procedure => ["procedure", "ALTER PROCEDURE", "DROP PROCEDURE"],
            Self::Aggregate => ["aggregate", "ALTER AGGREGATE", "DROP AGGREGATE"],
            Self::Any => ["routine", "ALTER ROUTINE", "DROP ROUTINE"],
        }
    }
}

#[derive(Clone, Debug)]
pub enum RoutineChange {
    Rename(Ident),
    SetSchema(Ident),
    Options(Vec<RoutineOption>),
}

#[derive(Clone, Debug)]
pub struct CreateTrigger {
    pub name: Ident,
    pub replaces: bool,
    pub is_before: bool,
    pub is_instead: bool,
    pub events: Vec<Event>,
    /// Those after UPDATE OF.
    pub columns: Vec<Ident>,
    pub table: Name,
    pub per_row: bool,
    pub condition: Option<Expr>,
    pub function: Name,
    pub arguments: Vec<String>,
    pub old_table: Option<Ident>,
    pub new_table: Option<Ident>,
    /// Of a constraint trigger: when it fires, and the table after FROM.
    pub timing: Option<Timing>,
    pub referenced: Option<Name>,
}

/// What fires a trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    Insert,
    Delete,
    Update,
    Truncate,
}
