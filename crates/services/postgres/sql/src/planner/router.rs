//! Router: which partition takes a row, and which ones a query has to read.

use std::cmp::Ordering;
use std::sync::Arc;

use sql_types::value::datum::Datum;
use sql_types::value::key_encoding::sorts_as_value;

use crate::bind::definitions::bind_stored;
use crate::catalog::{Catalog, Relation, Strategy};
use crate::context::Context;
use crate::execute::evaluate::evaluate;
use crate::outcome::Result;
use crate::partitions::{Limit, Limits, Part, PartitionSet, comparable, hash};
use crate::plan::{Comparison, Expr};

/// Finds the partition of a row.
#[derive(Clone, Debug)]
pub(crate) struct Router {
    strategy: Strategy,
    /// Over the row of the table that it was made for.
    keys: Vec<Expr>,
    pub(crate) set: Arc<PartitionSet>,
}

/// What a query says about one of the columns that partitions are made by.
#[derive(Clone, Debug)]
pub(crate) struct Restriction {
    /// Position of the key.
    pub(crate) key: usize,
    pub(crate) comparison: Comparison,
    /// One value, or an array with all that are wanted.
    pub(crate) value: Expr,
    pub(crate) is_array: bool,
}

impl Router {
    /// For rows of `over`, which is the partitioned table or one of its partitions.
    pub(crate) fn new(context: &mut Context, table: &Relation, over: &Relation) -> Result<Self> {
        let catalog = context.catalog()?;
        let Some(partitioning) = &table.partitioning else {
            return Ok(Self { strategy: Strategy::List, keys: Vec::new(), set: Arc::default() });
        };
        let mut keys = Vec::new();
        for key in &partitioning.keys {
            keys.push(match (&key.expression, key.column) {
                (Some(text), _) => bind_stored(context, over, text, key.data_type)?,
                (None, column) => {
                    let name = &table.columns[column.unwrap_or(0)].name;
                    Expr::Column(over.column_named(name).unwrap_or(0))
                }
            });
        }
        Ok(Self {
            strategy: partitioning.strategy,
            keys,
            set: PartitionSet::of(&catalog, table.oid),
        })
    }

    /// For a table and those that inherit from it. Any of them may have any row.
    pub(crate) fn of_family(catalog: &Catalog, table: &Arc<Relation>) -> Self {
        let set = Arc::new(PartitionSet::of_family(catalog, table));
        Self { strategy: Strategy::List, keys: Vec::new(), set }
    }

    /// The place of the partition that takes a row.
    pub(crate) fn find(&self, row: &[Datum], context: &mut Context) -> Result<Option<usize>> {
        let values = self.keys.iter().map(|key| evaluate(key, row, context));
        Ok(self.find_values(&values.collect::<Result<Vec<Datum>>>()?))
    }

    /// The values of the keys as error messages show them.
    pub(crate) fn key_values(&self, row: &[Datum], context: &mut Context) -> Result<Vec<Datum>> {
        self.keys.iter().map(|key| evaluate(key, row, context)).collect()
    }

    fn find_values(&self, values: &[Datum]) -> Option<usize> {
        let keys: Vec<Vec<u8>> = values.iter().map(comparable).collect();
        let (parts, default) = self.set.without_default();
        let found = match self.strategy {
            Strategy::List => keys.first().and_then(|key| self.set.place_of_value(key)),
            Strategy::Range if values.iter().any(Datum::is_null) => None,
            Strategy::Range => {
                let is_earlier = |part: &Part| match &part.bound {
                    Limits::Range { to, .. } => order(&keys, to).is_ge(),
                    _ => false,
                };
                let place = parts.partition_point(is_earlier);
                let next = parts.get(place).map(|part| &part.bound);
                matches!(next, Some(Limits::Range { from, .. }) if order(&keys, from).is_ge())
                    .then_some(place)
            }
            Strategy::Hash => find_hash(parts, hash::of(values)),
        };
        found.or(default)
    }

    /// The places of all partitions that can have rows for a query, ascending.
    pub(crate) fn wanted(
        &self,
        restrictions: &[Restriction],
        context: &mut Context,
    ) -> Result<Vec<usize>> {
        if self.keys.is_empty() {
            return Ok((0..self.set.parts.len()).collect());
        }
        let mut known: Vec<Option<Vec<Datum>>> = vec![None; self.keys.len()];
        let mut bounds = Vec::new();
        for restriction in restrictions {
            let value = evaluate(&restriction.value, &[], context)?;
            let values = match (&value, restriction.is_array) {
                (Datum::Array(array), true) => array.values.clone(),
                (_, true) => Vec::new(),
                _ => vec![value.clone()],
            };
            let values: Vec<Datum> = values.into_iter().filter(|value| !value.is_null()).collect();
            if values.is_empty() {
                return Ok(Vec::new());
            }
            if values.iter().any(|value| matches!(value, Datum::Numeric(_) | Datum::Float(_))) {
                // The key is an integer, and the bounds have other forms. Rows are compared later.
                continue;
            }
            if !values.iter().all(sorts_as_value) {
                continue;
            }
            match restriction.comparison {
                Comparison::Equal => known[restriction.key] = Some(values),
                comparison if restriction.key == 0 => {
                    bounds.push((comparison, comparable(&value)));
                }
                _ => {}
            }
        }
        if let Some(combinations) = combinations(&known) {
            let mut places: Vec<usize> =
                combinations.iter().filter_map(|values| self.find_values(values)).collect();
            places.sort_unstable();
            places.dedup();
            return Ok(places);
        }
        if let Some(Some(values)) = known.first() {
            let keys = values.iter().map(comparable);
            let (least, most) = (keys.clone().min(), keys.max());
            bounds.extend(least.map(|key| (Comparison::GreaterOrEqual, key)));
            bounds.extend(most.map(|key| (Comparison::LessOrEqual, key)));
        }
        let may_have = |part: &Part| {
            bounds
                .iter()
                .all(|(comparison, key)| part.bound.may_have(*comparison, key, self.keys.len()))
        };
        let (parts, default) = self.set.without_default();
        let mut places = 0..parts.len();
        for (comparison, key) in bounds.iter().filter(|_| self.strategy == Strategy::Range) {
            let reaches = |part: &Part| part.bound.may_have(*comparison, key, self.keys.len());
            match comparison {
                Comparison::Less | Comparison::LessOrEqual => {
                    places.end = places.end.min(parts.partition_point(reaches));
                }
                Comparison::Greater | Comparison::GreaterOrEqual => {
                    places.start = places.start.max(parts.partition_point(|it| !reaches(it)));
                }
                Comparison::Equal | Comparison::NotEqual => {}
            }
        }
        Ok(places.filter(|place| may_have(&parts[*place])).chain(default).collect())
    }
}

/// The partitions are sorted by modulus and remainder, and there are few moduli.
fn find_hash(parts: &[Part], hash: u64) -> Option<usize> {
    let mut start = 0;
    while let Limits::Hash { modulus, .. } = parts.get(start)?.bound {
        let wanted = Limits::Hash { modulus, remainder: hash % modulus };
        if let Ok(place) = parts.binary_search_by(|part| part.bound.cmp(&wanted)) {
            return Some(place);
        }
        start = parts
            .partition_point(|part| part.bound <= Limits::Hash { modulus, remainder: modulus });
    }
    None
}

/// All values of the keys that are wanted, if each key has some and they are few.
fn combinations(known: &[Option<Vec<Datum>>]) -> Option<Vec<Vec<Datum>>> {
    const MOST: usize = 1000;
    let mut all: Vec<Vec<Datum>> = vec![Vec::new()];
    for values in known {
        let values = values.as_ref()?;
        if all.len().saturating_mul(values.len()) > MOST {
            return None;
        }
        let longer = |start: &Vec<Datum>| {
            let start = start.clone();
            values.iter().map(move |value| [start.clone(), vec![value.clone()]].concat())
        };
        all = all.iter().flat_map(longer).collect();
    }
    Some(all)
}

impl Limits {
    /// Whether a row can compare so by its first key.
    fn may_have(&self, comparison: Comparison, key: &Vec<u8>, keys: usize) -> bool {
        let holds = |order: Ordering| match comparison {
            Comparison::Equal => order.is_eq(),
            Comparison::NotEqual => order.is_ne(),
            Comparison::Less => order.is_lt(),
            Comparison::LessOrEqual => order.is_le(),
            Comparison::Greater => order.is_gt(),
            Comparison::GreaterOrEqual => order.is_ge(),
        };
        match self {
            Self::List(values) => values.iter().any(|value| holds(value.cmp(key))),
            Self::Range { from, to } => {
                let edge = |edges: &[Limit]| match edges.first() {
                    Some(Limit::Value(value)) => value.cmp(key),
                    Some(Limit::Greatest) => Ordering::Greater,
                    _ => Ordering::Less,
                };
                match comparison {
                    Comparison::Less => edge(from).is_lt(),
                    Comparison::LessOrEqual => edge(from).is_le(),
                    // With further keys, the last value belongs to it as well.
                    Comparison::Greater | Comparison::GreaterOrEqual => {
                        edge(to).is_gt() || (keys > 1 && edge(to).is_eq())
                    }
                    Comparison::Equal | Comparison::NotEqual => true,
                }
            }
            Self::Hash { .. } | Self::Default => true,
        }
    }
}

/// Compares the keys of a row with an edge of a range.
fn order(keys: &[Vec<u8>], edges: &[Limit]) -> Ordering {
    for (key, edge) in keys.iter().zip(edges) {
        let order = match edge {
            Limit::Least => Ordering::Greater,
            Limit::Value(value) => key.cmp(value),
            Limit::Greatest => Ordering::Less,
        };
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}
