//! Lists: long arrays that many rows are compared with, as in `id in (…)` and `id <> all ($1)`.
//!
//! An array is walked at first, and sorted once it has come several times. Not here: computing an
//! array only once (`planner::subqueries`).

use std::sync::{Arc, Weak};

use sql_types::value::datum::{Array, Datum};

use super::evaluate::{compare, quantify};
use super::sort::charge_for;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Comparison, Quantifier};
use crate::settings::PlanChoice;

/// Lists of so many values are always walked.
pub(crate) const SHORT_LIST: usize = 16;
/// Walks that cost about as much as a sort.
const WALKS: usize = 4;
/// Arrays that a run remembers.
const REMEMBERED: usize = 32;

/// The long arrays that a run has searched, the latest first.
#[derive(Clone, Default)]
pub(crate) struct Lists(Vec<List>);

#[derive(Clone)]
struct List {
    /// Keeps the address from being used by another array.
    array: Weak<Array>,
    walks: usize,
    /// NULLs come last.
    sorted: Option<Arc<Vec<Datum>>>,
}

impl Lists {
    fn of(&mut self, array: &Arc<Array>) -> &mut List {
        match self.0.iter().position(|list| list.array.as_ptr() == Arc::as_ptr(array)) {
            Some(place) => self.0[..=place].rotate_right(1),
            None => {
                self.0.retain(|list| list.array.strong_count() > 0);
                self.0.truncate(REMEMBERED - 1);
                self.0.insert(0, List { array: Arc::downgrade(array), walks: 0, sorted: None });
            }
        }
        &mut self.0[0]
    }
}

/// Whether the comparison of a value holds for any or all elements of an array.
pub(super) fn quantified(
    comparison: Comparison,
    quantifier: Quantifier,
    value: &Datum,
    array: &Arc<Array>,
    context: &mut Context,
) -> Result<Datum> {
    let compared = |other| compare(comparison, value, other);
    let Some(sorted) = sorted(array, context)? else {
        context.charge(array.values.len() / SHORT_LIST)?;
        return Ok(quantify(quantifier, array.values.iter().map(compared)));
    };
    // The least, the greatest, an equal one and a NULL give every result that any element gives.
    let (known, nulls) = sorted.split_at(sorted.partition_point(|one| !one.is_null()));
    let equal = known.binary_search(value).ok().map(|place| &known[place]);
    let deciding = [equal, known.first(), known.last(), nulls.first()];
    Ok(quantify(quantifier, deciding.into_iter().flatten().map(compared)))
}

/// `None` while walking is cheaper.
fn sorted(array: &Arc<Array>, context: &mut Context) -> Result<Option<Arc<Vec<Datum>>>> {
    if array.values.len() <= SHORT_LIST || context.settings.plan_choice == PlanChoice::Plain {
        return Ok(None);
    }
    let list = context.statement.run.lists.of(array);
    list.walks += 1;
    if list.sorted.is_some() || list.walks <= WALKS {
        return Ok(list.sorted.clone());
    }
    context.work.reserve(size_of_val(&array.values[..]))?;
    charge_for(array.values.len(), context)?;
    let mut values = array.values.clone();
    values.sort_unstable();
    let list = context.statement.run.lists.of(array);
    Ok(Some(list.sorted.insert(Arc::new(values)).clone()))
}
