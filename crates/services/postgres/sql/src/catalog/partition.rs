//! Partitions: what is stored about tables that consist of others.

use serde::{Deserialize, Serialize};
use sql_types::value::datum::Datum;
use sql_types::value::datum::padded::without_blanks;
use sql_types::value::row_encoding::{decode_row, encode_row};

/// PARTITION BY: the table has no rows of its own.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Partitioning {
    pub(crate) strategy: Strategy,
    pub(crate) keys: Vec<PartitionKey>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Strategy {
    Range,
    List,
    Hash,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct PartitionKey {
    /// Position of the column; `None` for an expression.
    pub(crate) column: Option<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) expression: Option<String>,
    pub(crate) data_type: sql_types::value::data_type::DataType,
}

/// PARTITION OF: which rows of another table a table holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Partition {
    pub(crate) parent: u32,
    pub(crate) bound: Bound,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Bound {
    /// All that no other partition takes.
    Default,
    List(Vec<StoredValue>),
    /// The first one belongs to it, the last one does not.
    Range {
        from: Vec<Edge>,
        to: Vec<Edge>,
    },
    Hash {
        modulus: u64,
        remainder: u64,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Edge {
    Least,
    Value(StoredValue),
    Greatest,
}

/// Encoded as in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredValue(Vec<u8>);

impl StoredValue {
    pub(crate) fn new(value: Datum) -> Self {
        Self(encode_row(&[without_blanks(&value).unwrap_or(value)]).to_vec())
    }

    pub(crate) fn value(&self) -> Datum {
        decode_row(&self.0).ok().and_then(|mut row| row.pop()).unwrap_or_default()
    }
}

impl Strategy {
    /// As SQL names it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Range => "RANGE",
            Self::List => "LIST",
            Self::Hash => "HASH",
        }
    }

    /// As `pg_partitioned_table` names it.
    pub(crate) fn letter(self) -> char {
        match self {
            Self::Range => 'r',
            Self::List => 'l',
            Self::Hash => 'h',
        }
    }
}
