//! Intersection: the rows that meet all clauses of a search in inverted indexes.
//!
//! The entries of an element lie in the order of their rows. So the clauses take turns to seek the
//! first row that the others still allow, and no row is fetched before all agree (a leapfrog join:
//! Veldhuizen, "Leapfrog Triejoin", 2014). Each element takes the memory of one chunk of entries.
//!
//! Invariant: a row is passed over only because of a read that the transaction relies on.

use std::collections::VecDeque;

use bytes::Bytes;
use mutants::Threshold;
use sql_rows::Span;
use sql_transactions::{Check, Direction};

use super::scan::Reader;
use crate::context::Context;
use crate::outcome::Result;

/// How many entries of a clause are counted, and of how many clauses.
const COUNTED_ENTRIES: usize = 128;
const COUNTED_CLAUSES: usize = 16;
/// A clause of which any element will do takes no part if it has more, since each seek reads all.
const ALTERNATIVES_MAX: usize = 32;
/// Clauses of a search. The condition checks further ones.
const CLAUSES_MAX: usize = 128;
/// Entries that one read fetches. It grows while seeks land close to each other.
const SMALLEST_CHUNK: usize = 4;
const LARGEST_CHUNK: usize = 256;

/// A wanted row has entries of so many different elements in these spans.
pub(super) struct Clause {
    pub(super) spans: Vec<Span>,
    /// If more than one, each span is that of one element.
    pub(super) needed: usize,
}

/// How the rows of a search are found.
pub(super) enum Method {
    /// By the entries of one clause. Several may name the same row.
    Spans(Vec<Span>),
    Intersection(Intersection),
}

pub(super) struct Intersection {
    clauses: Vec<Elements>,
    /// The least place that the next row can have.
    from: Bytes,
}

/// The elements of a clause that have entries left.
struct Elements {
    lists: Vec<Postings>,
    needed: usize,
}

/// The places of the rows that have one element.
struct Postings {
    span: Span,
    /// They were read and not passed yet.
    places: VecDeque<Bytes>,
    /// Whether more entries may follow those.
    has_more: bool,
    chunk: usize,
    /// At how many places of the last chunk a seek has ended.
    hits: usize,
}

/// There is at least one clause. Also returns whether the rows that are found meet all of them.
pub(super) fn choose(
    mut all: Vec<Clause>,
    reader: Reader,
    context: &mut Context,
) -> Result<(Method, bool)> {
    if let [Clause { spans, needed: 1 }] = &mut all[..] {
        return Ok((Method::Spans(std::mem::take(spans)), true));
    }
    let count = all.len();
    all.truncate(CLAUSES_MAX);
    let (mut clauses, mut wide) = (Vec::new(), Vec::new());
    for clause in &all {
        match elements_of(clause, reader, context)? {
            Some(lists) => clauses.push(Elements { lists, needed: clause.needed }),
            None => wide.push(&clause.spans[..]),
        }
    }
    if !wide.is_empty() {
        // Of clauses that look alike, the intersection is taken.
        let narrow = all.iter().map(|one| &one.spans[..]).filter(|spans| !wide.contains(spans));
        let narrow = narrow.take(COUNTED_CLAUSES / 2);
        let best = rarest(narrow.chain(wide.iter().copied()), context)?;
        if wide.contains(&best) {
            return Ok((Method::Spans(best.to_vec()), false));
        }
    }
    // A clause is asked only about rows that those before it allow.
    clauses.sort_by_key(|clause| clause.lists.len());
    let has_all = clauses.len() == count;
    Ok((Method::Intersection(Intersection { clauses, from: Bytes::new() }), has_all))
}

/// Entries whose number tells how many rows a search finds at most, or about so many.
pub(super) fn sample(clauses: &[Clause], context: &mut Context) -> Result<Vec<Span>> {
    let parts = clauses.iter().flat_map(|clause| match clause.needed {
        1 => vec![&clause.spans[..]],
        _ => clause.spans.chunks(1).collect(),
    });
    rarest(parts, context).map(<[Span]>::to_vec)
}

/// The first clause with the fewest entries, as far as a short look tells.
fn rarest<'a>(
    clauses: impl Iterator<Item = &'a [Span]>,
    context: &mut Context,
) -> Result<&'a [Span]> {
    let clauses: Vec<&[Span]> = clauses.take(COUNTED_CLAUSES).collect();
    let (mut best, mut fewest) = (clauses.first().copied().unwrap_or_default(), COUNTED_ENTRIES);
    for spans in if clauses.len() > 1 { &clauses[..] } else { &[] } {
        let mut entries = 0;
        for span in *spans {
            if entries == fewest {
                break;
            }
            let left = fewest - entries;
            entries += context.scan(span, Direction::Ascending, left, Check::Never)?.len();
        }
        if entries < fewest {
            (best, fewest) = (spans, entries);
        }
    }
    Ok(best)
}

/// `None` if there are too many. A span of several elements is searched for those that it has.
fn elements_of(
    clause: &Clause,
    reader: Reader,
    context: &mut Context,
) -> Result<Option<Vec<Postings>>> {
    let mut elements = Vec::new();
    for span in &clause.spans {
        let mut rest = span.clone();
        while !rest.is_empty() {
            let element = match is_element(span) {
                true => span.clone(),
                false => match reader.scan(&rest, Direction::Ascending, 1, context)?.get(0) {
                    Some((key, place)) => Span::prefix(key.strip_suffix(place).unwrap_or(key)),
                    None => break,
                },
            };
            if clause.needed == 1 && elements.len() == ALTERNATIVES_MAX {
                return Ok(None);
            }
            rest.start = element.end.clone();
            elements.push(element);
        }
    }
    let postings =
        |span| Postings { span, places: VecDeque::new(), has_more: true, chunk: 0, hits: 0 };
    Ok(Some(elements.into_iter().map(postings).collect()))
}

/// Whether a span of an inverted index has the entries of one element.
pub(super) fn is_element(span: &Span) -> bool {
    *span == Span::prefix(&span.start)
}

impl Intersection {
    /// The place of the next row.
    pub(super) fn next(&mut self, reader: Reader, context: &mut Context) -> Result<Option<Bytes>> {
        let mut agreeing = 0;
        while let Some(clause) = self.clauses.get_mut(agreeing) {
            let Some(place) = clause.seek(&self.from, reader, context)? else { return Ok(None) };
            agreeing = if place == self.from || agreeing == 0 { agreeing + 1 } else { 0 };
            self.from = place;
        }
        let behind = Span::key(&self.from).end;
        Ok(Some(std::mem::replace(&mut self.from, behind)))
    }
}

impl Elements {
    /// The first place from this one on that enough elements have.
    fn seek(
        &mut self,
        from: &Bytes,
        reader: Reader,
        context: &mut Context,
    ) -> Result<Option<Bytes>> {
        let mut from = from.clone();
        loop {
            context.burn(1 + self.lists.len() / 8)?;
            self.lists.iter_mut().try_for_each(|list| list.seek(&from, reader, context))?;
            self.lists.retain(|list| !list.places.is_empty());
            self.lists.sort_by(|one, other| one.places[0].cmp(&other.places[0]));
            // Too few elements have any place before this one.
            let Some(deciding) = self.lists.get(self.needed - 1) else { return Ok(None) };
            from = deciding.places[0].clone();
            if self.lists[0].places[0] == from {
                return Ok(Some(from));
            }
        }
    }
}

impl Postings {
    /// Passes the places before `from`. None are left only at the end of the list.
    fn seek(&mut self, from: &Bytes, reader: Reader, context: &mut Context) -> Result<()> {
        let passed = self.places.partition_point(|place| place < from);
        self.places.drain(..passed);
        if !self.places.is_empty() || !self.has_more {
            self.hits += usize::from(passed > 0);
            return Ok(());
        }
        self.chunk = match self.hits {
            0 | 1 => self.chunk / 4,
            hits if 8 * hits > self.chunk => self.chunk * 4,
            _ => self.chunk,
        };
        self.chunk = self.chunk.clamp(SMALLEST_CHUNK, LARGEST_CHUNK);
        let (prefix, chunk) = (&self.span.start, Threshold::ScanChunk.of(self.chunk));
        let rest = Span { start: [&prefix[..], from].concat().into(), end: self.span.end.clone() };
        let found = reader.scan(&rest, Direction::Ascending, chunk, context)?;
        (self.has_more, self.hits) = (found.len() == chunk, 1);
        self.places =
            found.into_rows().into_iter().map(|(key, _)| key.slice(prefix.len()..)).collect();
        Ok(())
    }
}
