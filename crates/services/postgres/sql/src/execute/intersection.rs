//! Intersection: the rows that meet all clauses of a search in inverted indexes.
//!
//! The entries of an element lie in the order of their rows. So the clauses take turns to seek the
//! first row that the others still allow, and no row is fetched before all agree (a leapfrog join:
//! Veldhuizen, "Leapfrog Triejoin", 2014). Each element takes the memory of one chunk of entries.
//!
//! Invariant: a row is passed over only because of a read that the transaction depends on.

use bytes::Bytes;
use mutants::Threshold;
use sql_rows::{PackedRows, Span};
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
    from: Vec<u8>,
}

/// The elements of a clause that have entries left.
struct Elements {
    lists: Vec<Postings>,
    needed: usize,
}

/// The places of the rows that have one element.
struct Postings {
    span: Span,
    /// The last chunk, and how many of its entries were passed.
    entries: PackedRows,
    passed: usize,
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
    Ok((Method::Intersection(Intersection { clauses, from: Vec::new() }), has_all))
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
    let postings = |span| Postings {
        span,
        entries: PackedRows::default(),
        passed: 0,
        has_more: true,
        chunk: 0,
        hits: 0,
    };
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
            let Some(has_moved) = clause.seek(&mut self.from, reader, context)? else {
                return Ok(None);
            };
            agreeing = if !has_moved || agreeing == 0 { agreeing + 1 } else { 0 };
        }
        let place = Bytes::copy_from_slice(&self.from);
        // The least key behind it.
        self.from.push(0);
        Ok(Some(place))
    }
}

impl Elements {
    /// Moves `from` to the first place that enough elements have. Returns whether that is another
    /// one, and `None` if there is none.
    fn seek(
        &mut self,
        from: &mut Vec<u8>,
        reader: Reader,
        context: &mut Context,
    ) -> Result<Option<bool>> {
        let mut has_moved = false;
        loop {
            context.charge(1 + self.lists.len() / 8)?;
            self.lists.iter_mut().try_for_each(|list| list.seek(from, reader, context))?;
            self.lists.retain(|list| list.first().is_some());
            self.lists.sort_by(|one, other| one.first().cmp(&other.first()));
            // Too few elements have any place before this one.
            let Some(deciding) = self.lists.get(self.needed - 1).and_then(Postings::first) else {
                return Ok(None);
            };
            if deciding != from {
                deciding.clone_into(from);
                has_moved = true;
            }
            if self.needed == 1 || self.lists[0].first() == Some(from) {
                return Ok(Some(has_moved));
            }
        }
    }
}

impl Postings {
    /// The first place that was read and not passed.
    fn first(&self) -> Option<&[u8]> {
        self.entries.get(self.passed).map(|(key, _)| &key[self.span.start.len()..])
    }

    /// Passes the places before `from`. None are left only at the end of the list.
    fn seek(&mut self, from: &[u8], reader: Reader, context: &mut Context) -> Result<()> {
        let before = self.passed;
        while self.first().is_some_and(|place| place < from) {
            self.passed += 1;
        }
        if self.first().is_some() || !self.has_more {
            self.hits += usize::from(self.passed > before);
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
        self.entries = reader.scan(&rest, Direction::Ascending, chunk, context)?;
        (self.has_more, self.hits, self.passed) = (self.entries.len() == chunk, 1, 0);
        Ok(())
    }
}
