//! Where a cursor stands, for WHERE CURRENT OF.

use sql_types::error::SqlState;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{decode_row, encode_row};

use crate::outcome::Result;

/// The rows of tables that a cursor stands on.
pub(crate) struct Position {
    pub(crate) is_on_row: bool,
    /// Each table with the key of its row, which is NULL where an outer join has found none.
    pub(crate) keys: Vec<(u32, Datum)>,
}

impl Position {
    /// The code of the error for a cursor that stands on no row of a table.
    pub(crate) const INVALID: SqlState = SqlState("24000");

    /// The row ends with the keys of these tables.
    pub(crate) fn of(tables: &[u32], row: Option<&[Datum]>) -> Self {
        let key =
            |at: usize| row.map_or(Datum::Null, |row| row[row.len() - tables.len() + at].clone());
        let keys = tables.iter().enumerate().map(|(at, table)| (*table, key(at))).collect();
        Self { is_on_row: row.is_some(), keys }
    }

    /// A position on a row, as the value of a variable.
    pub(crate) fn encode(self) -> Datum {
        let values = self.keys.into_iter().flat_map(|(oid, key)| [Datum::Int(oid.into()), key]);
        Datum::Bytes(encode_row(&values.collect::<Row>())[..].into())
    }

    pub(crate) fn decode(value: &Datum) -> Result<Self> {
        let values = decode_row(value.as_bytes())?;
        let key = |[oid, key]: &[Datum; 2]| Some((u32::try_from(oid.as_int()?).ok()?, key.clone()));
        Ok(Self { is_on_row: true, keys: values.as_chunks().0.iter().filter_map(key).collect() })
    }
}
