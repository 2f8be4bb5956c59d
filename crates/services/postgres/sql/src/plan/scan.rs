//! Scan: how the rows of one table are read.
//!
//! Invariant: an access may find too many rows, and never too few. The condition decides.

use std::sync::Arc;

use sql_transactions::Direction;
use sql_types::value::datum::Datum;

use super::{Comparison, Covering, Expr, SortKey};
use crate::catalog::Relation;
use crate::planner::IndexSample;

#[derive(Clone, Debug)]
pub(crate) struct Scan {
    pub(crate) table: Arc<Relation>,
    pub(crate) access: Access,
    /// Over the table's columns.
    pub(crate) condition: Option<Expr>,
    pub(crate) system_columns: SystemColumns,
    pub(crate) direction: Direction,
    /// The rows come in this order. If the access cannot give it in some run, they are sorted.
    pub(crate) order: Vec<SortKey>,
    /// Whether each column is used; the others may be NULL. `None` if all are. It has
    /// [`Scan::flagged_columns`] entries.
    pub(crate) columns: Option<Vec<bool>>,
    /// The same for the nodes above alone.
    pub(crate) returned: Option<Vec<bool>>,
    /// The entries of the index have these columns, so the rows are not read.
    pub(crate) covering: Option<Arc<Covering>>,
}

/// What follows the table's columns in the rows of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SystemColumns {
    Omitted,
    Key,
    KeyAndXmin,
}

impl SystemColumns {
    pub(crate) fn key_if(with_key: bool) -> Self {
        if with_key { Self::Key } else { Self::Omitted }
    }

    pub(crate) fn count(self) -> usize {
        match self {
            Self::Omitted => 0,
            Self::Key => 1,
            Self::KeyAndXmin => 2,
        }
    }
}

/// Which rows of a table are read.
#[derive(Clone, Debug)]
pub(crate) enum Access {
    All,
    /// Those whose keys lie in any of the ranges, in the order of the index.
    Index {
        /// See [`Relation::stored_index`].
        index: usize,
        ranges: Vec<KeyRange>,
    },
    /// Those that inverted indexes find for all of these. There is at least one.
    Inverted(Vec<ElementSearch>),
    /// Those that lie under these keys, which `ctid` shows.
    Keys(KeyPart),
    Nearest(Nearest),
    /// Those in the blocks that TABLESAMPLE SYSTEM selects, by percentage, seed and blocks.
    Blocks(Vec<Expr>),
    /// Those that any of these finds, each row once.
    Union(Vec<Access>),
    /// Those that both of these secondary indexes find, in the order of the first one.
    Both {
        access: Box<Access>,
        /// The scan reads its entries when it begins, and fetches no rows that they do not name.
        filter: Box<Access>,
    },
    /// Depends on parameters, which are known when the scan begins.
    Guarded {
        guards: Vec<Guard>,
        access: Box<Access>,
        /// If a parameter has another value.
        otherwise: Box<Access>,
    },
    /// Depends on how many entries an index has for values that only the run knows.
    Counted {
        access: Box<Access>,
        /// The scan counts so many when it begins.
        entries_max: usize,
        /// All rows that `access` finds meet the condition, and any order will do. So a LIMIT
        /// bounds its cost without a count.
        is_exact: bool,
        /// Spares the count if it shows many entries. For merged ranges it decides alone.
        sample: Option<Arc<IndexSample>>,
        /// If there are more. Only this one and merged ranges give the scan's order.
        otherwise: Box<Access>,
    },
}

/// All rows, by the distance of a point from `value`. That distance is the scan's order.
#[derive(Clone, Debug)]
pub(crate) struct Nearest {
    /// See [`Relation::stored_index`].
    pub(crate) index: usize,
    /// Position of the point in the index.
    pub(crate) key: usize,
    pub(crate) value: Expr,
    /// For more rows than these, the table is read instead.
    pub(crate) entries_max: usize,
}

/// A condition that an inverted index serves by the elements of a value.
#[derive(Clone, Debug)]
pub(crate) struct ElementSearch {
    /// See [`Relation::stored_index`].
    pub(crate) index: usize,
    /// Position of the column in the index.
    pub(crate) key: usize,
    /// Stands between column and value.
    pub(crate) operator: &'static str,
    pub(crate) value: Expr,
    /// The one of [`Scan::conjuncts`] that says just this. An exact search need not check it.
    pub(crate) conjunct: Option<usize>,
}

impl ElementSearch {
    /// The operator for a column that equals any element of an array.
    pub(crate) const ANY: &str = "= any";
}

/// Keys whose first columns have certain values, and whose next one meets the bounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyRange {
    pub(crate) parts: Vec<KeyPart>,
    pub(crate) bounds: Vec<KeyBound>,
    /// The rows of all values of the parts come in the order of the keys behind them. The ranges of
    /// one access agree in this, and then in the number of their parts.
    pub(crate) is_merged: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum KeyPart {
    Equal(Expr),
    Null,
    /// Any element of an array.
    Any(Expr),
}

#[derive(Clone, Debug)]
pub(crate) enum KeyBound {
    Compare(Comparison, Expr),
    /// A pattern, of which the plain letters at its beginning count.
    Begins(Pattern, Expr),
    NotNull,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Pattern {
    Like,
    Regex,
    Similar,
    /// All letters are plain, as for `starts_with`.
    Prefix,
}

/// A parameter stands where an index has a constant.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Guard {
    pub(crate) parameter: usize,
    pub(crate) constant: Datum,
}

impl Scan {
    /// Reads all rows.
    pub(crate) fn of(table: &Arc<Relation>, with_key: bool) -> Self {
        Self::with(table, SystemColumns::key_if(with_key))
    }

    pub(crate) fn with(table: &Arc<Relation>, system_columns: SystemColumns) -> Self {
        Self {
            table: table.clone(),
            access: Access::All,
            condition: None,
            system_columns,
            direction: Direction::Ascending,
            order: Vec::new(),
            columns: None,
            returned: None,
            covering: None,
        }
    }

    /// How many of the first columns can be left out if they are not used.
    pub(crate) fn flagged_columns(&self) -> usize {
        let has_xmin = self.system_columns == SystemColumns::KeyAndXmin;
        self.table.columns.len() + if has_xmin { self.system_columns.count() } else { 0 }
    }

    /// The conditions that all have to hold.
    pub(crate) fn conjuncts(&self) -> &[Expr] {
        match &self.condition {
            Some(Expr::And(conditions)) => conditions,
            other => other.as_slice(),
        }
    }

    /// The same scan with only the columns that these conditions use.
    pub(crate) fn for_checking<'a>(&self, conditions: impl IntoIterator<Item = &'a Expr>) -> Self {
        let used: Vec<usize> = conditions.into_iter().flat_map(Expr::columns).collect();
        let columns = (0..self.flagged_columns()).map(|column| used.contains(&column));
        Self { columns: Some(columns.collect()), ..self.clone() }
    }
}

impl Guard {
    pub(crate) fn holds(&self, parameters: &[Datum]) -> bool {
        parameters.get(self.parameter) == Some(&self.constant)
    }
}

impl KeyRange {
    pub(crate) fn is_everything(&self) -> bool {
        self.parts.is_empty() && self.bounds.is_empty()
    }
}

/// The expressions of an access, by shared or by mutable reference.
macro_rules! expressions {
    ($access:expr, $method:ident $(, $mutable:tt)?) => {{
        let mut all = Vec::new();
        match $access {
            Access::All | Access::Keys(KeyPart::Null) => {}
            Access::Keys(KeyPart::Equal(value) | KeyPart::Any(value)) => all.push(value),
            Access::Index { ranges, .. } => {
                for range in ranges {
                    for part in &$($mutable)? range.parts {
                        if let KeyPart::Equal(value) | KeyPart::Any(value) = part {
                            all.push(value);
                        }
                    }
                    for bound in &$($mutable)? range.bounds {
                        if let KeyBound::Compare(_, value) | KeyBound::Begins(_, value) = bound {
                            all.push(value);
                        }
                    }
                }
            }
            Access::Inverted(searches) => {
                all.extend(IntoIterator::into_iter(searches).map(|one| &$($mutable)? one.value));
            }
            Access::Nearest(Nearest { value, .. }) => all.push(value),
            Access::Blocks(values) => all.extend(values),
            Access::Union(accesses) => {
                all.extend(IntoIterator::into_iter(accesses).flat_map(Access::$method));
            }
            Access::Guarded { access, otherwise, .. }
            | Access::Both { access, filter: otherwise }
            | Access::Counted { access, otherwise, .. } => {
                all.extend(access.$method());
                all.extend(otherwise.$method());
            }
        }
        all
    }};
}

impl Access {
    pub(crate) fn expressions(&self) -> Vec<&Expr> {
        expressions!(self, expressions)
    }

    pub(crate) fn expressions_mut(&mut self) -> Vec<&mut Expr> {
        expressions!(self, expressions_mut, mut)
    }

    /// The function by which a row of TABLESAMPLE SYSTEM is selected. Its last argument is the key.
    pub(crate) const BLOCK_SELECTS: &str = "sample_selects_block";

    pub(crate) fn is_merged(&self) -> bool {
        matches!(self, Self::Index { ranges, .. } if ranges.iter().any(|range| range.is_merged))
    }

    /// Whether it names one row by its key, or by all columns of a unique index.
    pub(crate) fn is_one_row(&self, table: &Relation) -> bool {
        let Self::Index { index, ranges } = self else {
            return matches!(self, Self::Keys(KeyPart::Equal(_)));
        };
        let (index, [range]) = (table.stored_index(*index), &ranges[..]) else { return false };
        index.unique
            && range.parts.len() == index.keys.len()
            && range.parts.iter().all(|part| matches!(part, KeyPart::Equal(_)))
    }
}
