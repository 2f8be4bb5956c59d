//! Covering: the columns of a row that its index entry tells, so that the row need not be read.
//!
//! They are the index's own keys, the primary key, and what the predicate of a partial index fixes.
//! Not here: how entries are made (`write::entries`).

use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;
use sql_types::value::key_decoding::KeyForm;

use super::{Access, Comparison, Expr, Scan};
use crate::catalog::{Index, Relation};

#[derive(Clone, Debug)]
pub(crate) struct Covering {
    /// `None` if the entries of any index will do.
    storage: Option<u32>,
    /// The first columns of an entry's key, and those of its value.
    keys: Vec<KeyColumn>,
    place: Vec<KeyColumn>,
    fixed: Vec<(usize, Datum)>,
}

#[derive(Clone, Debug)]
struct KeyColumn {
    column: usize,
    form: KeyForm,
    descending: bool,
}

impl Covering {
    /// `None` unless the access reads one index, which has all columns that the scan uses.
    pub(crate) fn of(scan: &Scan, access: &Access) -> Option<Self> {
        let (table, used) = (&scan.table, scan.columns.as_ref()?);
        let index = match access {
            Access::Index { index, .. } => {
                Some(table.stored_index(*index)).filter(|one| !one.primary)?
            }
            Access::Guarded { access, .. } => return Self::of(scan, access),
            Access::Counted { access, otherwise, .. } => {
                return Self::of(scan, otherwise).or_else(|| Self::of(scan, access));
            }
            Access::All
            | Access::Keys(_)
            | Access::Inverted(_)
            | Access::Union(_)
            | Access::Both { .. }
            | Access::Nearest(_)
            | Access::Blocks(_) => {
                return None;
            }
        };
        let mut open = used.clone();
        let keys = key_columns(table, index, &mut open);
        let place = table.primary_key().map(|primary| key_columns(table, primary, &mut open));
        let indexed = index.indexed(table)?;
        let fixed = indexed.predicate.iter().filter_map(|one| fixed_by(table, one));
        let fixed = fixed.filter(|(column, _)| std::mem::take(&mut open[*column])).collect();
        let (storage, place) = (Some(index.storage), place.unwrap_or_default());
        (!open.contains(&true)).then_some(Self { storage, keys, place, fixed })
    }

    /// `None` unless the primary key has all columns that the scan uses.
    pub(crate) fn of_places(scan: &Scan) -> Option<Self> {
        let (table, mut open) = (&scan.table, scan.columns.clone()?);
        let place = table.primary_key().map(|primary| key_columns(table, primary, &mut open));
        let (place, keys, fixed) = (place.unwrap_or_default(), Vec::new(), Vec::new());
        (!open.contains(&true)).then_some(Self { storage: None, keys, place, fixed })
    }

    /// Replaces the columns of `row` that an entry has. `None` for an entry of another index.
    pub(crate) fn decode(&self, key: &[u8], place: &[u8], row: &mut [Datum]) -> Option<()> {
        let key = self.storage.map_or(Some(key), |own| key.strip_prefix(&own.to_be_bytes()))?;
        for (columns, mut rest) in [(&self.keys, key), (&self.place, place)] {
            for KeyColumn { column, form, descending } in columns {
                form.decode(&mut rest, *descending, &mut row[*column])?;
            }
        }
        self.fixed.iter().for_each(|(column, value)| row[*column] = value.clone());
        Some(())
    }
}

/// The keys that can be decoded, up to the last one that is `open`. They are not open afterwards.
fn key_columns(table: &Relation, index: &Index, open: &mut [bool]) -> Vec<KeyColumn> {
    let keys = index.keys.iter().map_while(|key| {
        let column = key.column.filter(|_| key.locale.is_none())?;
        Some(KeyColumn { column, form: form_of(table, column)?, descending: key.descending })
    });
    let mut keys: Vec<KeyColumn> = keys.collect();
    keys.truncate(keys.iter().rposition(|key| open[key.column]).map_or(0, |last| last + 1));
    keys.iter().for_each(|key| open[key.column] = false);
    keys
}

/// A column that has one value in all rows that meet a condition.
fn fixed_by(table: &Relation, condition: &Expr) -> Option<(usize, Datum)> {
    let (column, value) = match condition {
        Expr::IsNull(column) => (&**column, Datum::Null),
        Expr::Not(column) => (&**column, Datum::Bool(false)),
        Expr::Compare { comparison: Comparison::Equal, left, right } => match &**right {
            Expr::Constant(value) => (&**left, value.clone()),
            _ => return None,
        },
        column => (column, Datum::Bool(true)),
    };
    let column = match column {
        Expr::Cast { value, from, to, .. } if (from.oid, to.oid) == (oid::VARCHAR, oid::TEXT) => {
            value
        }
        column => column,
    };
    let &Expr::Column(column) = column else { return None };
    let form = form_of(table, column)?;
    (value.is_null() || form.has(&value)).then_some((column, value))
}

fn form_of(table: &Relation, column: usize) -> Option<KeyForm> {
    let data_type = table.columns.get(column)?.data_type;
    // A key lacks the trailing blanks, and only a length tells how many there are.
    KeyForm::of(data_type.oid).filter(|_| data_type.oid != oid::BPCHAR || data_type.modifier >= 0)
}
