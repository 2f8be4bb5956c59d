//! Layout: the columns of a partition may lie in another order than those of its table.

use sql_types::value::datum::{Datum, Row};

use crate::catalog::Relation;

#[derive(Clone, Debug)]
pub(crate) struct Layout {
    /// For each column of the table, where the partition has it.
    places: Vec<Option<usize>>,
    /// Columns of the partition.
    width: usize,
}

impl Layout {
    pub(crate) fn new(table: &Relation, partition: &Relation) -> Self {
        let place = |column: &crate::catalog::Column| {
            if column.dropped { None } else { partition.column_named(&column.name) }
        };
        let places = table.columns.iter().map(place).collect();
        Self { places, width: partition.columns.len() }
    }

    /// Whether rows are the same in both.
    pub(crate) fn is_same(&self) -> bool {
        let same = |(at, place): (usize, &Option<usize>)| *place == Some(at);
        self.places.len() == self.width && self.places.iter().enumerate().all(same)
    }

    pub(crate) fn place(&self, column: usize) -> Option<usize> {
        self.places.get(column).copied().flatten()
    }

    pub(crate) fn places(&self) -> &[Option<usize>] {
        &self.places
    }

    pub(crate) fn for_partition(&self, mut row: Row) -> Row {
        if self.is_same() {
            return row;
        }
        let mut found = vec![Datum::Null; self.width];
        for (value, place) in row.iter_mut().zip(&self.places) {
            if let Some(place) = place {
                found[*place] = std::mem::take(value);
            }
        }
        found
    }

    /// A child's row with the values of its parent's row.
    pub(crate) fn overlaid(&self, mut child: Row, row: &[Datum]) -> Row {
        for (value, place) in row.iter().zip(&self.places) {
            if let Some(place) = place {
                child[*place] = value.clone();
            }
        }
        child
    }

    pub(crate) fn for_table(&self, mut row: Row) -> Row {
        if self.is_same() {
            return row;
        }
        let value = |place: &Option<usize>| match place {
            Some(place) => std::mem::take(&mut row[*place]),
            None => Datum::Null,
        };
        self.places.iter().map(value).collect()
    }
}
