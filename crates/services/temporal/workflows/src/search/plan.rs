//! Plan: a cursor over a superset of the runs that a filter matches.
//!
//! An equality follows the entries of its terms, which are in the order of lists. A range or a
//! prefix spans many terms, so its entries are read and sorted first. If they are too many, the
//! condition narrows nothing, like one that the index cannot serve.

use super::cursor::{Cursor, Position};
use super::index;
use super::terms::{self, Attribute, BUILT_IN, Kind, UNINDEXED};
use crate::limits::{SEARCH_RANGE_ENTRIES, SEARCH_TERMS};
use crate::reads::visibility_filter::{Filter, Test, Value, attribute};
use crate::records::Summary;
use crate::runs::run_ids;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Range;
use store::{EngineError, after_prefix};
use structures::Reader;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

const STATUS: &str = "ExecutionStatus";
const CLOSED: [Status; 6] = [
    Status::Completed,
    Status::Failed,
    Status::Canceled,
    Status::Terminated,
    Status::ContinuedAsNew,
    Status::TimedOut,
];

type Planned = Result<Cursor, EngineError>;

pub(super) fn candidates(reader: &Reader, namespace: u32, filter: &Filter) -> Planned {
    let scans_left = if index::is_complete(reader)? { SEARCH_TERMS } else { 0 };
    Planner { reader, namespace, scans_left, entries_left: SEARCH_RANGE_ENTRIES }.plan(filter)
}

struct Planner<'a> {
    reader: &'a Reader,
    namespace: u32,
    scans_left: usize,
    entries_left: usize,
}

/// What a conjunction says about an attribute that it requires. Both bounds count as inclusive.
#[derive(Default)]
struct Bounds<'f> {
    lower: Option<&'f Value>,
    upper: Option<&'f Value>,
}

impl Planner<'_> {
    fn plan(&mut self, filter: &Filter) -> Planned {
        let (mut open, mut parts) = (vec![filter], Vec::new());
        let mut bounded: BTreeMap<&str, Bounds<'_>> = BTreeMap::new();
        while let Some(filter) = open.pop() {
            let (is_negated, inner) = match filter {
                Filter::Not(inner) => (true, &**inner),
                _ => (false, filter),
            };
            match inner {
                Filter::And(all) if !is_negated => open.extend(all),
                Filter::Or(any) if !is_negated => {
                    let any: Result<_, _> = any.iter().map(|one| self.plan(one)).collect();
                    parts.push(Cursor::Union(any?));
                }
                Filter::Is(name, _) if name == STATUS => parts.push(self.by_status(filter)),
                Filter::Is(name, test @ (Test::Less(value) | Test::Greater(value))) => {
                    let bounds = bounded.entry(name).or_default();
                    if matches!(test, Test::Less(_)) == is_negated {
                        bounds.lower = Some(value);
                    } else {
                        bounds.upper = Some(value);
                    }
                }
                Filter::Is(name, _) if is_negated => {
                    bounded.entry(name).or_default();
                }
                Filter::Is(name, test) => parts.push(self.by_test(name, test)?),
                _ => {}
            }
        }
        for (name, bounds) in &bounded {
            parts.push(self.by_bounds(name, bounds)?);
        }
        Ok(Cursor::Intersection(parts))
    }

    fn by_status(&mut self, filter: &Filter) -> Cursor {
        let with = |status| Summary { status: status as i32, ..Summary::default() };
        let taken = CLOSED.into_iter().map(with).filter(|summary| filter.takes(0, summary));
        let taken: Vec<_> = taken.filter_map(|summary| attribute(0, &summary, STATUS)).collect();
        let mut closed = vec![all_of(Position::closed)];
        if taken.len() < CLOSED.len() {
            closed.push(self.one_of(STATUS, &taken));
        }
        let open = filter.takes(0, &with(Status::Running)).then(|| all_of(Position::open));
        Cursor::Union(open.into_iter().chain([Cursor::Intersection(closed)]).collect())
    }

    fn by_test(&mut self, name: &str, test: &Test) -> Planned {
        Ok(match test {
            Test::Equal(value) if name == "StartTime" => started_between(Some(value), Some(value)),
            Test::Equal(value) => self.one_of(name, std::slice::from_ref(value)),
            Test::OneOf(values) => self.one_of(name, values),
            Test::Null if name == "CloseTime" => all_of(Position::open),
            Test::BeginsWith(text) => self.within(name, |attribute| {
                vec![prefixed(attribute.term(Kind::Text, terms::truncated(text)))]
            })?,
            _ => Cursor::All,
        })
    }

    fn by_bounds(&mut self, name: &str, bounds: &Bounds<'_>) -> Planned {
        if name == "StartTime" {
            return Ok(started_between(bounds.lower, bounds.upper));
        }
        let within = self.within(name, |attribute| {
            let ranges = Kind::ORDERED.map(|kind| {
                let [lower, upper] = [bounds.lower, bounds.upper].map(|bound| {
                    let encoded = bound.and_then(|value| kind.encode(value));
                    attribute.term(kind, &encoded.unwrap_or_default())
                });
                lower..after_prefix(&upper)
            });
            // Each bound can be met by another element of a list.
            ranges.into_iter().chain([prefixed(attribute.term(Kind::Several, &[]))]).collect()
        })?;
        let section = if name == "CloseTime" { all_of(Position::closed) } else { Cursor::All };
        Ok(Cursor::Intersection(vec![section, within]))
    }

    fn one_of(&mut self, name: &str, values: &[Value]) -> Cursor {
        if name == "RunId" {
            return by_run_ids(values);
        }
        let mut terms = Vec::from_iter(self.overflow(name));
        for attribute in self.attributes(name) {
            for value in values {
                terms.extend(
                    Kind::ORDERED.iter().filter_map(|kind| attribute.term_of(*kind, value)),
                );
                if let (Value::Text(text), false) = (value, BUILT_IN.contains(&name)) {
                    terms.extend(attribute.words(text));
                }
            }
        }
        terms.sort_unstable();
        terms.dedup();
        if !self.may_scan(name, terms.len()) {
            return Cursor::All;
        }
        Cursor::Union(terms.into_iter().map(Cursor::term).collect())
    }

    fn within(&mut self, name: &str, ranges: impl Fn(&Attribute) -> Vec<Range<Bytes>>) -> Planned {
        let mut ranges: Vec<_> = self.attributes(name).iter().flat_map(ranges).collect();
        ranges.extend(self.overflow(name).map(prefixed));
        if !self.may_scan(name, ranges.len()) {
            return Ok(Cursor::All);
        }
        let (reader, mut found) = (self.reader, Vec::new());
        for entry in ranges.iter().flat_map(|range| reader.scan(&range.start, &range.end)) {
            // One wide range leaves half of the entries to the others.
            if found.len() >= self.entries_left {
                return Ok(Cursor::All);
            }
            self.entries_left -= 1;
            found.extend(Position::at_end_of(&entry?.0));
        }
        found.sort_unstable();
        Ok(Cursor::Listed(found))
    }

    fn may_scan(&mut self, name: &str, scans: usize) -> bool {
        let may = scans <= self.scans_left && !UNINDEXED.contains(&name);
        if may {
            self.scans_left -= scans;
        }
        may
    }

    /// A run without a parent is its own root.
    fn attributes(&self, name: &str) -> Vec<Attribute> {
        let own = (name == "RootWorkflowId").then_some("WorkflowId");
        own.into_iter().chain([name]).map(|name| Attribute::new(self.namespace, name)).collect()
    }

    fn overflow(&self, name: &str) -> Option<Bytes> {
        (!BUILT_IN.contains(&name)).then(|| terms::overflow(self.namespace))
    }
}

fn prefixed(prefix: Bytes) -> Range<Bytes> {
    let end = after_prefix(&prefix);
    prefix..end
}

fn all_of(section: fn(u64, u64) -> Position) -> Cursor {
    Cursor::Between(section(u64::MAX, 0), section(0, u64::MAX))
}

fn started_between(earliest: Option<&Value>, latest: Option<&Value>) -> Cursor {
    let earliest_ms = earliest.and_then(terms::date_ms).unwrap_or(0);
    let latest_ms = latest.and_then(terms::date_ms).unwrap_or(u64::MAX);
    let spans = [Position::open, Position::closed]
        .map(|section| Cursor::Between(section(latest_ms, 0), section(earliest_ms, u64::MAX)));
    Cursor::Union(spans.into())
}

fn by_run_ids(ids: &[Value]) -> Cursor {
    let mut found = Vec::new();
    for id in ids {
        if let Value::Text(id) = id
            && let Some((created_ms, run)) = run_ids::parse(id)
        {
            found.extend([Position::open(created_ms, run), Position::closed(created_ms, run)]);
        }
    }
    found.sort_unstable();
    Cursor::Listed(found)
}
