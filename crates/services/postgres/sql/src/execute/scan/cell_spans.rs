//! Cell spans: where an index on ranges or shapes has the entries that a search asks for.
//!
//! A few reads find the classes that are in use (`inverted::cells`). The empty stretches between
//! them are among the spans too. So these reads decide only the cost, and a commit that depends on
//! the spans notices a row of a new class.

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::{Check, Direction};
use sql_types::value::datum::Datum;

use crate::catalog::Index;
use crate::context::Context;
use crate::inverted::cells::{KeyKind, Region, hash_of};
use crate::inverted::entry_prefix;
use crate::outcome::Result;
use crate::planner::SEEK_COST;

/// A condition `key operator value`, with the position of the key.
pub(crate) type CellSearch<'a> = (usize, &'a str, Datum);

/// The entries of all rows that meet these conditions, each row once. `None` without a condition.
pub(crate) fn spans_of_searches(
    index: &Index,
    searches: &[CellSearch<'_>],
    context: &mut Context,
) -> Result<Option<Vec<Span>>> {
    let is_scalar = |(key, ..): &&CellSearch<'_>| index.key_kind(*key) == Some(KeyKind::Scalar);
    let region_of = |(key, operator, value): &CellSearch<'_>| {
        Some(Region::of(index.key_kind(*key)?, operator, value))
    };
    let Some((key, _, value)) = searches.iter().find(is_scalar) else {
        let Some((search, region)) = searches.iter().find_map(|it| Some((it, region_of(it)?)))
        else {
            return Ok(None);
        };
        return spans_of_region(&entry_prefix(index.storage, search.0, &[]), region, context)
            .map(Some);
    };
    let prefix = entry_prefix(index.storage, *key, &hash_of(value));
    match searches.iter().find(|(key, ..)| *key == index.first_area()).and_then(region_of) {
        Some(region) => spans_of_region(&prefix, region, context).map(Some),
        None => Ok(Some(vec![Span::prefix(&prefix)])),
    }
}

/// The cells follow `prefix`. The spans ascend.
pub(super) fn spans_of_region(
    prefix: &[u8],
    region: Region,
    context: &mut Context,
) -> Result<Vec<Span>> {
    let behind = |cell: &[u8]| Span::prefix(&[prefix, cell].concat());
    let (mut rest, mut spans) = (Span::prefix(prefix), Vec::new());
    if matches!(region, Region::Nothing) {
        return Ok(spans);
    }
    rest.start = behind(&[0]).start;
    while !rest.is_empty() {
        let first = context.scan_packed(&rest, Direction::Ascending, 1, Check::Never)?;
        context.statement.run.meter.note_read(0, SEEK_COST);
        let Some(&class) = first.get(0).and_then(|(key, _)| key.get(prefix.len())) else { break };
        let own = behind(&[class]);
        let start: Bytes = std::mem::replace(&mut rest.start, own.end);
        spans.push(Span { start, end: own.start });
        for (first, last) in region.runs(class) {
            spans.push(Span { start: behind(&first).start, end: behind(&last).end });
        }
    }
    spans.push(rest);
    spans.retain(|span| !span.is_empty());
    Ok(spans)
}
