//! Functions that tell about partitions of tables and indexes.

use std::sync::Arc;

use sql_types::value::data_type::{DataType, oid::*};
use sql_types::value::datum::{Datum, Record};

use super::definition::{for_session, number, shown_partition_keys};
use super::{Function, function};
use crate::catalog::definition::shown_value;
use crate::catalog::{Bound, Catalog, Edge, Relation, StoredValue};
use crate::context::Context;
use crate::outcome::Result;
use crate::partitions::ancestors;

pub(super) static FUNCTIONS: &[Function] = &[
    function("pg_partition_root", &[REGCLASS], REGCLASS, |c, a, _| {
        Ok(lineage(&*c.catalog()?, number(&a[0])).pop().map_or(Datum::Null, class))
    })
    .stable(),
    function("pg_partition_ancestors", &[REGCLASS], REGCLASS, |c, a, _| {
        let found = lineage(&*c.catalog()?, number(&a[0]));
        Ok(Datum::array(REGCLASS, found.into_iter().map(class).collect()))
    })
    .stable()
    .set(),
    function("pg_partition_tree", &[REGCLASS], RECORD, |c, a, _| {
        Ok(tree(&*c.catalog()?, number(&a[0])))
    })
    .stable()
    .set(),
    function("pg_get_partition_constraintdef", &[OID], TEXT, |c, a, _| constraint(c, &a[0]))
        .stable(),
];

fn class(oid: u32) -> Datum {
    Datum::Int(oid.into())
}

/// What a table or index is a partition of, and whether it is divided itself.
fn place(catalog: &Catalog, oid: u32) -> (Option<u32>, bool) {
    match (catalog.relation(oid), catalog.index(oid)) {
        (Some(table), _) => {
            (table.partition.as_ref().map(|own| own.parent), table.partitioning.is_some())
        }
        (_, Some((table, index))) => (index.parent, table.partitioning.is_some()),
        _ => (None, false),
    }
}

/// A table or index and those above it. Empty if it has nothing to do with partitions.
fn lineage(catalog: &Catalog, oid: u32) -> Vec<u32> {
    let first = (place(catalog, oid) != (None, false)).then_some(oid);
    std::iter::successors(first, |below| place(catalog, *below).0).collect()
}

fn parts(catalog: &Catalog, oid: u32) -> Vec<u32> {
    let Some((table, _)) = catalog.index(oid) else {
        return catalog.partitions_of(oid).map(|table| table.oid).collect();
    };
    let part = |table: Arc<Relation>| {
        table.indexes.iter().find(|index| index.parent == Some(oid)).map(|index| index.oid)
    };
    catalog.partitions_of(table.oid).filter_map(part).collect()
}

/// Level by level.
fn tree(catalog: &Catalog, root: u32) -> Datum {
    let fields = super::tools::record_fields("pg_partition_tree").unwrap_or_default();
    let mut members = Vec::from_iter(lineage(catalog, root).first().map(|oid| (*oid, 0)));
    let mut rows = Vec::new();
    while let Some((oid, level)) = members.get(rows.len()).copied() {
        let (parent, is_divided) = place(catalog, oid);
        if is_divided {
            members.extend(parts(catalog, oid).into_iter().map(|part| (part, level + 1)));
        }
        let parent = parent.map_or(Datum::Null, class);
        let values = vec![class(oid), parent, Datum::Bool(!is_divided), Datum::Int(level)];
        rows.push(Datum::Record(Arc::new(Record { fields: fields.clone(), values })));
    }
    Datum::array(RECORD, rows)
}

/// What all rows of a partition meet. Constants are written as in its bound, without casts.
fn constraint(context: &mut Context, oid: &Datum) -> Result<Datum> {
    let catalog = context.catalog()?;
    let Some(table) = catalog.relation(number(oid)) else { return Ok(Datum::Null) };
    let (mut below, mut terms) = (table.clone(), Vec::new());
    for parent in ancestors(&catalog, table) {
        let keys = shown_partition_keys(context, &parent)?;
        let divided = Divided { context, catalog: &catalog, table: &parent, keys };
        let own = below.partition.iter().flat_map(|partition| divided.terms(&partition.bound));
        terms = own.chain(terms).collect();
        below = parent;
    }
    Ok(if terms.is_empty() { Datum::Null } else { for_session(joined(&terms, " AND "), context) })
}

fn joined(terms: &[String], operator: &str) -> String {
    match terms {
        [only] => only.clone(),
        _ => format!("({})", terms.join(operator)),
    }
}

/// A table with partitions, and the texts of its keys.
struct Divided<'a> {
    context: &'a Context,
    catalog: &'a Catalog,
    table: &'a Relation,
    keys: Vec<String>,
}

impl Divided<'_> {
    /// The conditions that a bound stands for.
    fn terms(&self, bound: &Bound) -> Vec<String> {
        match bound {
            Bound::Default => {
                let all = self.catalog.partitions_of(self.table.oid);
                let others = all.filter_map(|table| Some(table.partition.as_ref()?.bound.clone()));
                let others = others.filter(|other| *other != Bound::Default);
                let others: Vec<_> = others.map(|it| joined(&self.terms(&it), " AND ")).collect();
                let term = || format!("(NOT {})", joined(&others, " OR "));
                (!others.is_empty()).then(term).into_iter().collect()
            }
            Bound::List(values) => self.listed(values.iter().map(StoredValue::value).collect()),
            Bound::Range { from, to } => {
                let present = self.keys.iter().map(|key| format!("({key} IS NOT NULL)"));
                present.chain(self.limit(from, true)).chain(self.limit(to, false)).collect()
            }
            Bound::Hash { modulus, remainder } => {
                let (oid, keys) = (self.table.oid, self.keys.join(", "));
                vec![format!(
                    "satisfies_hash_partition('{oid}'::oid, {modulus}, {remainder}, {keys})"
                )]
            }
        }
    }

    fn listed(&self, mut values: Vec<Datum>) -> Vec<String> {
        let (key, has_null) = (&self.keys[0], values.iter().any(Datum::is_null));
        values.retain(|value| !value.is_null());
        let shown: Vec<String> = values.iter().map(|value| self.constant(0, value)).collect();
        let equal = match &shown[..] {
            [] => return vec![format!("({key} IS NULL)")],
            [only] => format!("({key} = {only})"),
            _ => format!("({key} = ANY (ARRAY[{}]))", shown.join(", ")),
        };
        match has_null {
            true => vec![format!("(({key} IS NULL) OR {equal})")],
            false => vec![format!("({key} IS NOT NULL)"), equal],
        }
    }

    /// One end of a range. MINVALUE and MAXVALUE decide about rows that equal the keys before.
    fn limit(&self, edges: &[Edge], is_lower: bool) -> Option<String> {
        let values = edges.iter().enumerate().map_while(|(place, edge)| match edge {
            Edge::Value(value) => Some(self.constant(place, &value.value())),
            _ => None,
        });
        let values: Vec<String> = values.collect();
        let operator = match (is_lower, matches!(edges.get(values.len()), Some(Edge::Greatest))) {
            (true, false) => ">=",
            (true, true) => ">",
            (false, false) => "<",
            (false, true) => "<=",
        };
        let keys = joined(&self.keys[..values.len()], ", ");
        (!values.is_empty()).then(|| format!("({keys} {operator} {})", joined(&values, ", ")))
    }

    fn constant(&self, place: usize, value: &Datum) -> String {
        let key = self.table.partitioning.as_ref().and_then(|it| it.keys.get(place));
        let kind = key.map_or(DataType::plain(TEXT), |key| key.data_type);
        shown_value(value, kind, &self.context.forms())
    }
}
