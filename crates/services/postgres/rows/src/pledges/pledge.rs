//! One pledge: its name, the keys that it covers, and its encoding.

use crate::command::{get_list, put_list};
use crate::commit::{Commit, Read, Timestamp, Write, is_shared};
use crate::limits::STORAGE_BYTES;
use crate::lock_mark::{LockMark, is_lock_mark};
use crate::piece::row_of_piece;
use crate::span::Span;
use bytes::{Buf, Bytes, BytesMut};
use mutants::{Bug, planted};
use store::DecodeError;
use store::codec::{get_bytes, put_bytes};

/// Holds the pledges. Each group has its own rows there.
pub const PLEDGE_STORAGE: u32 = 0;
const NAME_BYTES: usize = 20;

/// The database of a prepared transaction, and a number that no other one has there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PledgeName(pub(crate) [u8; NAME_BYTES]);

/// What other transactions must leave alone. Each list ascends, and its spans do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pledge {
    /// The key of the row that shows the transaction to be unfinished.
    pub record: Bytes,
    /// Cover the rows that it will write.
    pub writes: Vec<Span>,
    /// Cover the rows and definitions that it depends on.
    pub reads: Vec<Span>,
    /// The lock marks that its commit leaves.
    pub marks: Vec<Bytes>,
    /// The lock marks of holders that its locks exclude.
    pub excluded_marks: Vec<Bytes>,
}

/// Whether this is the key of a pledge.
#[inline]
#[must_use]
pub fn is_pledge(key: &[u8]) -> bool {
    key.len() == STORAGE_BYTES + NAME_BYTES && key.starts_with(&PLEDGE_STORAGE.to_be_bytes())
}

impl PledgeName {
    #[must_use]
    pub fn new(database: u32, number: u128) -> PledgeName {
        let mut name = [0; NAME_BYTES];
        name[..4].copy_from_slice(&database.to_be_bytes());
        name[4..].copy_from_slice(&number.to_be_bytes());
        PledgeName(name)
    }

    /// `None` for the key of another row.
    #[must_use]
    pub fn of_key(key: &[u8]) -> Option<PledgeName> {
        key.last_chunk().filter(|_| is_pledge(key)).copied().map(PledgeName)
    }

    /// Has the keys of all pledges.
    #[must_use]
    pub fn all_keys() -> Span {
        Span::prefix(&PLEDGE_STORAGE.to_be_bytes())
    }

    #[must_use]
    pub fn database(self) -> u32 {
        (&self.0[..4]).get_u32()
    }

    #[must_use]
    pub fn number(self) -> u128 {
        (&self.0[4..]).get_u128()
    }

    #[must_use]
    pub fn key(self) -> Bytes {
        [&PLEDGE_STORAGE.to_be_bytes()[..], &self.0].concat().into()
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<PledgeName, DecodeError> {
        let name = input.first_chunk().copied().ok_or(DecodeError("a pledge's name is cut off"))?;
        input.advance(NAME_BYTES);
        Ok(PledgeName(name))
    }
}

impl Pledge {
    /// Has a commit make this pledge.
    pub fn make(&self, name: PledgeName, commit: &mut Commit) {
        self.claim(commit);
        commit.writes.push(Write { key: name.key(), value: Some(self.encode()) });
    }

    /// Has a commit end it.
    pub fn end(&self, name: PledgeName, commit: &mut Commit) {
        self.claim(commit);
        commit.writes.push(Write { key: name.key(), value: None });
    }

    /// Whether another transaction has to wait before it writes this row or lock mark.
    #[must_use]
    pub fn excludes(&self, key: &[u8]) -> bool {
        if planted(Bug::WriterPassesPledge) {
            return false;
        }
        let Some(row) = row_of_piece(key).filter(|_| is_lock_mark(key)) else {
            return covers(&self.writes, key) || covers(&self.reads, key);
        };
        // A large transaction has no marks for most of its rows.
        self.excluded_marks.binary_search_by(|mark| mark[..].cmp(key)).is_ok()
            || (LockMark::is_of_whole_row(key) && covers(&self.writes, row))
    }

    /// Whether another transaction has to wait before it takes this lock of a row.
    #[must_use]
    pub fn excludes_lock(&self, row: &[u8], lock: LockMark) -> bool {
        (lock == LockMark::RowExclusive && self.excludes(row))
            || (LockMark::fits(row) && self.excludes(&lock.write(row).key))
    }

    /// Whether the commit of one would change what the other has read or will write.
    pub(super) fn meets(&self, other: &Pledge) -> bool {
        let meet = |own: &[Span], theirs: &[Span]| own.iter().any(|span| meets(theirs, span));
        !planted(Bug::WriterPassesPledge)
            && (meet(&self.writes, &other.writes)
                || meet(&self.writes, &other.reads)
                || meet(&self.reads, &other.writes))
    }

    /// Whether it may meet a pledge that has this span. No pledge writes shared rows.
    pub(super) fn meets_claim(&self, span: &Span) -> bool {
        !is_shared(&span.start) && (meets(&self.writes, span) || meets(&self.reads, span))
    }

    /// The keys whose groups need this pledge. A change of shared rows passes all groups.
    pub(super) fn claimed(&self) -> Vec<Span> {
        let is_apart = |mark: &&Bytes| {
            !row_of_piece(mark)
                .is_some_and(|row| covers(&self.writes, row) || covers(&self.reads, row))
        };
        let marks = self.marks.iter().chain(&self.excluded_marks).filter(is_apart);
        let spans = self.writes.iter().chain(&self.reads).filter(|span| !is_shared(&span.start));
        Span::without_overlaps(
            spans.cloned().chain(marks.chain([&self.record]).map(Span::key)).collect(),
        )
    }

    fn claim(&self, commit: &mut Commit) {
        let claims = self.claimed().into_iter().map(|span| Read { span, since: Timestamp(0) });
        commit.reads.extend(claims);
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        put_bytes(&mut out, &self.record);
        for spans in [&self.writes, &self.reads] {
            put_list(&mut out, spans, |out, span| {
                put_bytes(out, &span.start);
                put_bytes(out, if span.is_key() { &[] } else { &span.end });
            });
        }
        for marks in [&self.marks, &self.excluded_marks] {
            put_list(&mut out, marks, |out, mark| put_bytes(out, mark));
        }
        out.freeze()
    }

    /// # Errors
    /// The value is damaged.
    pub fn decode(mut value: Bytes) -> Result<Pledge, DecodeError> {
        let get_span = |input: &mut Bytes| {
            let (start, end) = (get_bytes(input)?, get_bytes(input)?);
            Ok(if end.is_empty() { Span::key(&start) } else { Span { start, end } })
        };
        let input = &mut value;
        let pledge = Pledge {
            record: get_bytes(input)?,
            writes: get_list(input, get_span)?,
            reads: get_list(input, get_span)?,
            marks: get_list(input, get_bytes)?,
            excluded_marks: get_list(input, get_bytes)?,
        };
        if value.is_empty() { Ok(pledge) } else { Err(DecodeError("a pledge is too long")) }
    }
}

fn covers(spans: &[Span], key: &[u8]) -> bool {
    spans.get(spans.partition_point(|span| span.end[..] <= *key)).is_some_and(|it| it.contains(key))
}

fn meets(spans: &[Span], other: &Span) -> bool {
    spans
        .get(spans.partition_point(|span| span.end <= other.start))
        .is_some_and(|it| it.meets(other))
}
