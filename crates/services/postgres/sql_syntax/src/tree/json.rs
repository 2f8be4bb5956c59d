//! The clauses of SQL/JSON functions (PostgreSQL manual, section 9.16).
//!
//! These functions are [calls](super::Call). Keys and values of an object are arguments in turn,
//! and those of PASSING are arguments with names. Without any clause, a call is an ordinary one,
//! so a user's function of the name can be meant.

use super::{Expr, TypeName};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonFunction {
    /// `JSON(text)`.
    Parse,
    Scalar,
    Serialize,
    Object,
    Array,
    ObjectAggregate,
    ArrayAggregate,
    Exists,
    Value,
    Query,
}

impl JsonFunction {
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "json" => Self::Parse,
            "json_scalar" => Self::Scalar,
            "json_serialize" => Self::Serialize,
            "json_object" => Self::Object,
            "json_array" => Self::Array,
            "json_objectagg" => Self::ObjectAggregate,
            "json_arrayagg" => Self::ArrayAggregate,
            "json_exists" => Self::Exists,
            "json_value" => Self::Value,
            "json_query" => Self::Query,
            _ => return None,
        })
    }

    pub fn makes_object(self) -> bool {
        matches!(self, Self::Object | Self::ObjectAggregate)
    }

    pub fn makes_array(self) -> bool {
        matches!(self, Self::Array | Self::ArrayAggregate)
    }

    pub fn follows_path(self) -> bool {
        matches!(self, Self::Exists | Self::Value | Self::Query)
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct JsonClauses {
    pub arguments: JsonArguments,
    /// The positions of the arguments that FORMAT JSON follows.
    pub formatted: Vec<usize>,
    /// `true` for ABSENT ON NULL, `false` for NULL ON NULL.
    pub omits_nulls: Option<bool>,
    /// WITH or WITHOUT UNIQUE KEYS.
    pub unique_keys: Option<bool>,
    pub returning: Option<TypeName>,
    pub wrapper: Option<JsonWrapper>,
    /// OMIT or KEEP QUOTES.
    pub omits_quotes: Option<bool>,
    pub on_empty: Option<JsonBehavior>,
    pub on_error: Option<JsonBehavior>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum JsonArguments {
    #[default]
    List,
    /// `key VALUE value`.
    Pairs,
    /// `JSON_ARRAY(SELECT …)`. The only argument is the `ARRAY` of that query.
    Query,
    /// A document, a path, and those of PASSING.
    Passing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonWrapper {
    Without,
    Conditional,
    Unconditional,
}

/// What stands before ON EMPTY or ON ERROR.
#[derive(Clone, Debug, PartialEq)]
pub enum JsonBehavior {
    Error,
    Null,
    True,
    False,
    Unknown,
    EmptyArray,
    EmptyObject,
    Default(Expr),
}
