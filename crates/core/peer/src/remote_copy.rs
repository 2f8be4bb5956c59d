//! Remote Copy: a group's state at other members, in the form of an engine.
//!
//! Each snapshot is a view at one member. Its first request opens it. A reader that announces its
//! reads ([`EngineSnapshot::prefetch`]) gets them in batches, and can ask several groups before it
//! waits for any. Below [`crate::BATCHES_LEVEL`] a batch is a pipeline of single reads.
//!
//! Invariant: all that a snapshot returns comes from one view. Not here: how a member is chosen and
//! reached ([`Holders`]).

use crate::fetched_ranges::{FetchedRanges, Position, Range, bounds, key_of, successor};
use crate::limits::{
    FIRST_PAIRS, PAIRS_FACTOR, SCANNED_PAIRS_MAX, SENT_BATCHES, UNREAD_BATCHES, WANTED_BYTES,
    WANTED_MAX,
};
use crate::{Found, FoundRange, Read};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId};
use mutants::{Bug, Threshold, planted};
use std::collections::{BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use store::{
    Checkpoint, Engine, EngineError, EngineSnapshot, Layout, META, PREFIX_LENGTH, Pair, StateView,
    Wanted, WriteBatch,
};

/// Where the name of a record begins in its key.
const NAME: usize = PREFIX_LENGTH - 1;

/// Waits for the answer to a request.
pub type Awaited = Box<dyn FnOnce() -> Result<Found, EngineError> + Send>;

/// The members that have a group's state.
pub trait Holders: Send + Sync {
    /// In the order in which the next view asks them.
    fn members(&self) -> Vec<NodeId>;

    /// The entry that a view has to see at least.
    fn least_index(&self) -> LogIndex;

    /// Whether all members know [`Read::Batch`].
    fn take_batches(&self) -> bool;

    /// A number that no other view has.
    fn new_view(&self) -> u64;

    /// Sends a request, and returns at once.
    fn send(&self, member: NodeId, view: u64, read: Read) -> Awaited;

    fn close(&self, member: NodeId, view: u64);

    /// A view was opened at this entry. `None`: no member has opened it.
    fn on_opened(&self, _applied: Option<LogIndex>) {}
}

/// Only its snapshots are of use.
pub struct RemoteCopy {
    group: GroupId,
    holders: Arc<dyn Holders>,
    /// Stays empty, unless a planted bug has all views share it.
    shared: Arc<Mutex<FetchedRanges>>,
}

impl RemoteCopy {
    #[must_use]
    pub fn new(group: GroupId, holders: Arc<dyn Holders>) -> RemoteCopy {
        RemoteCopy { group, holders, shared: Arc::default() }
    }
}

fn cannot<T>(what: &str) -> Result<T, EngineError> {
    Err(EngineError(format!("a replica at another node {what}")))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Engine for RemoteCopy {
    fn write(&self, _: WriteBatch) -> Result<(), EngineError> {
        cannot("takes no writes")
    }

    /// The members are asked one after the other. If none answers, every read fails.
    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let outlives = planted(Bug::FetchedRowOutlivesView);
        Box::new(View {
            group: self.group,
            holders: Arc::clone(&self.holders),
            opening: Mutex::default(),
            opened: OnceLock::new(),
            unread: Mutex::default(),
            fetched: if outlives { Arc::clone(&self.shared) } else { Arc::default() },
        })
    }

    fn flush(&self) -> Result<(), EngineError> {
        cannot("is flushed there")
    }

    fn checkpoint_by(&self, _: GroupId, _: Checkpoint) {}

    fn holds(&self, _: GroupId) -> bool {
        false
    }

    fn disk_bytes(&self) -> u64 {
        0
    }
}

struct View {
    group: GroupId,
    holders: Arc<dyn Holders>,
    opening: Mutex<Option<Opening>>,
    opened: OnceLock<Result<Opened, EngineError>>,
    /// What was announced and is not among `fetched` yet, the oldest first.
    unread: Mutex<VecDeque<Batch>>,
    fetched: Arc<Mutex<FetchedRanges>>,
}

/// The request that opens a view, on its way.
struct Opening {
    link: Link,
    answer: Awaited,
    index: LogIndex,
    wanted: Vec<Wanted>,
    /// Who is asked if it fails.
    others: std::vec::IntoIter<NodeId>,
}

struct Opened {
    link: Link,
    layout: Layout,
    /// The generation record, and all records of the space [`META`].
    first: Vec<Pair>,
}

/// A view at a member, which ends with this.
struct Link {
    holders: Arc<dyn Holders>,
    member: NodeId,
    view: u64,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.holders.close(self.member, self.view);
    }
}

struct Batch {
    wanted: Vec<Wanted>,
    /// Empty until it is sent.
    answers: Vec<Awaited>,
}

impl Batch {
    /// The first read that may cover a position, whose key is a name.
    fn find(&self, name: Position<'_>) -> Option<usize> {
        self.wanted.iter().position(|wanted| match wanted {
            Wanted::Record(record) => !name.is_back && **record == *name.key,
            Wanted::Range { from, to, .. } => name.is_within(from, to),
        })
    }
}

/// Where a read begins, as a name.
fn beginning(wanted: &Wanted) -> Position<'_> {
    match wanted {
        Wanted::Range { to, is_back: true, .. } => Position { key: to, is_back: true },
        Wanted::Record(key) | Wanted::Range { from: key, .. } => Position { key, is_back: false },
    }
}

/// Cuts reads into batches.
fn batches(wanted: Vec<Wanted>) -> VecDeque<Batch> {
    let (mut all, mut bytes) = (VecDeque::<Batch>::new(), 0);
    for one in wanted {
        let is_full = |last: &Batch| {
            Threshold::BatchedReadKeys.is_reached(last.wanted.len(), WANTED_MAX)
                || bytes > WANTED_BYTES
        };
        if all.back().is_none_or(is_full) {
            all.push_back(Batch { wanted: Vec::new(), answers: Vec::new() });
            bytes = 0;
        }
        let length = match &one {
            Wanted::Record(name) => name.len(),
            Wanted::Range { from, to, .. } => from.len() + to.len(),
        };
        // No record has such a name.
        if let Some(last) = all.back_mut().filter(|_| length < WANTED_BYTES) {
            bytes += length;
            last.wanted.push(one);
        }
    }
    all.truncate(UNREAD_BATCHES);
    all
}

impl Opened {
    fn send(&self, wanted: &[Wanted]) -> Vec<Awaited> {
        let Link { holders, member, view } = &self.link;
        if holders.take_batches() {
            let batch = Read::Batch { open: None, wanted: wanted.to_vec() };
            return vec![holders.send(*member, *view, batch)];
        }
        let nothing = || Ok(Found::Pairs { pairs: Vec::new(), has_more: false });
        let send = |one: &Wanted| {
            let read = match *one {
                Wanted::Record(ref name) => Some(key_of(self.layout, name))
                    .filter(|key| key.len() <= store::KEY_BYTES_MAX)
                    .map(|key| Read::Get { key }),
                Wanted::Range { ref from, ref to, is_back, pairs_max } => {
                    bounds(key_of(self.layout, from), key_of(self.layout, to))
                        .map(|(from, to)| Read::Scan { from, to, is_back, pairs_max })
                }
            };
            read.map_or(Box::new(nothing) as Awaited, |read| holders.send(*member, *view, read))
        };
        wanted.iter().map(send).collect()
    }

    /// The name in a key of the live generation.
    fn name<'a>(&self, key: &'a [u8]) -> Option<&'a [u8]> {
        let key = key.strip_prefix(&self.layout.group.0.to_be_bytes())?;
        key.strip_prefix(&self.layout.generation.to_be_bytes())
    }

    /// The first name from a key on. Other generations have no records for readers.
    fn name_from(&self, key: Bytes) -> Bytes {
        match self.name(&key) {
            Some(_) => key.slice(NAME..),
            None if key < key_of(self.layout, &[]) => Bytes::new(),
            None => Bytes::from_static(&[u8::MAX]),
        }
    }
}

/// Waits for the answers to the first reads of a batch: at least one.
fn receive(answers: Vec<Awaited>) -> Result<Vec<FoundRange>, EngineError> {
    let mut all = Vec::new();
    for answer in answers {
        match answer()? {
            Found::Pairs { pairs, has_more } => all.push(FoundRange { pairs, has_more }),
            Found::Batch { ranges, .. } if !ranges.is_empty() => all.extend(ranges),
            _ => return cannot("gives a wrong answer"),
        }
    }
    Ok(all)
}

impl View {
    fn begin_opening(
        &self,
        mut members: std::vec::IntoIter<NodeId>,
        index: LogIndex,
        wanted: Vec<Wanted>,
    ) -> Option<Opening> {
        let (group, holders) = (self.group, Arc::clone(&self.holders));
        let (member, view) = (members.next()?, holders.new_view());
        let index = index.max(holders.least_index());
        let read = match !wanted.is_empty() && holders.take_batches() {
            true => Read::Batch { open: Some((group, index)), wanted: wanted.clone() },
            false => Read::Open { group, index },
        };
        let answer = holders.send(member, view, read);
        let link = Link { holders, member, view };
        Some(Opening { link, answer, index, wanted, others: members })
    }

    fn opened(&self) -> Result<&Opened, EngineError> {
        let open = || {
            let mut opening = lock(&self.opening).take();
            if opening.is_none() {
                opening = self.begin_opening(self.holders.members().into_iter(), 0, Vec::new());
            }
            let mut failure = format!("no node is known to keep group {}", self.group);
            while let Some(Opening { link, answer, index, wanted, others }) = opening {
                match answer().and_then(|found| self.on_opened(link, &wanted, found)) {
                    Ok(opened) => return Ok(opened),
                    Err(error) => failure = error.0,
                }
                opening = self.begin_opening(others, index, wanted);
            }
            self.holders.on_opened(None);
            Err(EngineError(failure))
        };
        self.opened.get_or_init(open).as_ref().map_err(EngineError::clone)
    }

    fn on_opened(
        &self,
        link: Link,
        wanted: &[Wanted],
        found: Found,
    ) -> Result<Opened, EngineError> {
        let (first, ranges) = match found {
            Found::Pairs { pairs, .. } => (pairs, Vec::new()),
            Found::Batch { first, ranges } => (first, ranges),
            _ => return cannot("gives a wrong answer"),
        };
        let Some((layout, applied)) = StateView::describe(&first, self.group) else {
            return cannot("has a state that this version cannot read");
        };
        self.holders.on_opened(Some(applied.index));
        self.keep(layout, wanted, ranges);
        Ok(Opened { link, layout, first })
    }

    /// Keeps the answers to the first reads of a batch. The others are sent when they are needed.
    fn keep(&self, layout: Layout, wanted: &[Wanted], found: Vec<FoundRange>) {
        if let Some(rest) = wanted.get(found.len()..).filter(|rest| !rest.is_empty()) {
            lock(&self.unread).push_front(Batch { wanted: rest.to_vec(), answers: Vec::new() });
        }
        let range = |(wanted, found)| Arc::new(Range::of(layout, wanted, found));
        lock(&self.fetched).add(wanted.iter().zip(found).map(range).collect());
    }

    /// The fetched range at a position. Waits for it if it was announced.
    fn announced(
        &self,
        opened: &Opened,
        position: Position<'_>,
    ) -> Result<Option<Arc<Range>>, EngineError> {
        let name = Position { key: &position.key[NAME..], ..position };
        loop {
            if let Some(range) = lock(&self.fetched).find(position) {
                return Ok(Some(range));
            }
            let mut unread = lock(&self.unread);
            let place = unread.iter().position(|batch| batch.find(name).is_some());
            let Some(mut batch) = place.and_then(|place| unread.remove(place)) else {
                return Ok(None);
            };
            drop(unread);
            if batch.answers.is_empty() {
                // The reader has passed those before, and they might fill the answer.
                let passed = batch.find(name).unwrap_or(0);
                batch.wanted.rotate_left(passed);
                batch.answers = opened.send(&batch.wanted);
            }
            self.keep(opened.layout, &batch.wanted, receive(batch.answers)?);
        }
    }

    /// Reads what was not announced.
    fn read_one(opened: &Opened, wanted: &Wanted) -> Result<Range, EngineError> {
        let found = receive(opened.send(std::slice::from_ref(wanted)))?.swap_remove(0);
        Ok(Range::of(opened.layout, wanted, found))
    }

    fn scanner<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>, is_back: bool) -> Scanned<'a> {
        let opened = match self.opened() {
            Ok(opened) => opened,
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        let from = match from {
            Bound::Included(key) => Bytes::copy_from_slice(key),
            Bound::Excluded(key) => successor(key),
            Bound::Unbounded => Bytes::new(),
        };
        let to = match to {
            Bound::Included(key) => successor(key),
            Bound::Excluded(key) => Bytes::copy_from_slice(key),
            Bound::Unbounded => Bytes::from_static(&[u8::MAX; PREFIX_LENGTH]),
        };
        let [from, to] = [from, to].map(|key| key_of(opened.layout, &opened.name_from(key)));
        Box::new(Scan { view: self, opened, from, to, is_back, range: None, places: 0..0 })
    }
}

type Scanned<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

impl EngineSnapshot for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let opened = self.opened()?;
        let Some(name) = opened.name(key).filter(|name| name.first() != Some(&META)) else {
            return Ok(opened.first.iter().find(|pair| pair.0 == key).map(|pair| pair.1.clone()));
        };
        let range = match self.announced(opened, Position { key, is_back: false })? {
            Some(range) => range,
            None => Arc::new(View::read_one(opened, &Wanted::Record(name.to_vec().into()))?),
        };
        let pair = range.pairs.get(range.rank(key)).filter(|pair| pair.0 == key);
        Ok(pair.map(|(_, value)| value.clone()))
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        self.scanner(from, to, false)
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        self.scanner(from, to, true)
    }

    fn is_remote(&self, _: GroupId) -> bool {
        true
    }

    fn prefetch(&self, _: GroupId, index: LogIndex, mut wanted: Vec<Wanted>) {
        let mut opening = lock(&self.opening);
        if opening.is_none() && self.opened.get().is_none() {
            let mut all = batches(wanted);
            let first = all.pop_front().map_or_else(Vec::new, |batch| batch.wanted);
            lock(&self.unread).extend(all);
            *opening = self.begin_opening(self.holders.members().into_iter(), index, first);
            return;
        }
        drop(opening);
        // The next read reports the failure.
        let Ok(opened) = self.opened() else { return };
        let (mut unread, mut fetched) = (lock(&self.unread), lock(&self.fetched));
        let asked: BTreeSet<_> =
            unread.iter().flat_map(|batch| &batch.wanted).map(beginning).collect();
        wanted.retain(|one| {
            let name = beginning(one);
            let key = key_of(opened.layout, name.key);
            !asked.contains(&name) && fetched.find(Position { key: &key, ..name }).is_none()
        });
        for mut batch in batches(wanted) {
            if unread.len() >= UNREAD_BATCHES {
                unread.pop_front();
            }
            if unread.iter().filter(|batch| !batch.answers.is_empty()).count() < SENT_BATCHES {
                batch.answers = opened.send(&batch.wanted);
            }
            unread.push_back(batch);
        }
    }
}

struct Scan<'a> {
    view: &'a View,
    opened: &'a Opened,
    /// What is left beyond `range`.
    from: Bytes,
    to: Bytes,
    is_back: bool,
    range: Option<Arc<Range>>,
    /// The pairs of `range` that were not taken yet.
    places: std::ops::Range<usize>,
}

impl Scan<'_> {
    fn read_on(&mut self) -> Result<(), EngineError> {
        let is_back = self.is_back;
        let position = Position { key: if is_back { &self.to } else { &self.from }, is_back };
        let range = match self.view.announced(self.opened, position)? {
            Some(range) => range,
            None => {
                let last = self.range.as_ref().map_or(0, |range| range.pairs.len());
                let pairs_max = FIRST_PAIRS.max(SCANNED_PAIRS_MAX.min(last * PAIRS_FACTOR) as u32);
                let (from, to) = (self.from.slice(NAME..), self.to.slice(NAME..));
                let wanted = Wanted::Range { from, to, is_back, pairs_max };
                let range = Arc::new(View::read_one(self.opened, &wanted)?);
                lock(&self.view.fetched).add(vec![Arc::clone(&range)]);
                range
            }
        };
        let is_own = |key| self.opened.name(key).is_some();
        if !position.is_within(&range.from, &range.to) || !is_own(&range.from) || !is_own(&range.to)
        {
            return cannot("gives a wrong answer");
        }
        self.places = range.rank(&self.from)..range.rank(&self.to);
        match is_back {
            true => self.to = range.from.clone(),
            false => self.from = range.to.clone(),
        }
        self.range = Some(range);
        Ok(())
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Pair, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.places.is_empty() && self.from < self.to {
            if let Err(error) = self.read_on() {
                self.from = self.to.clone();
                return Some(Err(error));
            }
        }
        let place = if self.is_back { self.places.next_back() } else { self.places.next() }?;
        Some(Ok(self.range.as_ref()?.pairs[place].clone()))
    }
}

#[cfg(test)]
mod tests;
