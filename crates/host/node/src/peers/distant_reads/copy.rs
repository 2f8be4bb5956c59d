//! Copies at other members, in the form of an engine.

use super::line::{Asked, DistantReads};
use super::read_ahead::ReadAhead;
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId};
use peer::Read;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use store::{
    Checkpoint, Engine, EngineError, EngineSnapshot, Pair, RoutedEngine, StateView, WriteBatch,
};
use tasks::Pending;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedReceiver;

/// Pairs in the first answer to a scan. Many scans end early; each further answer has more.
const FIRST_PAIRS: u32 = 64;
const PAIRS_FACTOR: u32 = 8;
const MOST_PAIRS: u32 = 1 << 14;

/// The groups that this node reads elsewhere.
pub(crate) struct DistantCopies {
    reads: DistantReads,
    routed: Arc<RoutedEngine>,
    /// What readers of each group have to see.
    from: Mutex<BTreeMap<GroupId, Arc<AtomicU64>>>,
    groups: Mutex<BTreeSet<GroupId>>,
    /// The runtime for answers to calls that may read these groups.
    calls: OnceLock<Handle>,
}

impl DistantCopies {
    /// Without any. Also returns the requests that `distant_reads::run` carries out.
    pub(crate) fn new(own: Arc<dyn Engine>) -> (DistantCopies, UnboundedReceiver<Asked>) {
        let (reads, asked) = DistantReads::new();
        let routed = Arc::new(RoutedEngine::new(own));
        let (from, groups, calls) = Default::default();
        (DistantCopies { reads, routed, from, groups, calls }, asked)
    }

    /// The engine for readers of all groups.
    pub(crate) fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(&self.routed) as _
    }

    /// See `tasks::Host::call`.
    pub(crate) async fn call(&self, member: NodeId, content: Bytes) -> Option<Bytes> {
        self.reads.call(member, Read::Call { content }).await
    }

    /// Makes the current runtime the one for [`DistantCopies::answer_aside`].
    pub(crate) fn answer_calls_here(&self) {
        self.calls.get_or_init(Handle::current);
    }

    /// Calls arrive on the thread that carries distant reads, so an answer that reads a distant
    /// group would wait for itself there. It runs on another thread if there is such a group.
    pub(crate) fn answer_aside(&self, answer: Pending<Option<Bytes>>) -> Pending<Option<Bytes>> {
        let has_all = self.groups.lock().unwrap_or_else(PoisonError::into_inner).is_empty();
        let Some(calls) = self.calls.get().filter(|_| !has_all) else { return answer };
        let answering = calls.spawn(answer);
        Box::pin(async move { answering.await.ok().flatten() })
    }

    /// Asks a member's leaderless state. `None`: it was not reached.
    pub(crate) async fn ask(&self, member: NodeId, question: Bytes) -> Option<Bytes> {
        self.reads.call(member, Read::Ask { question }).await
    }

    /// See `LogEffect::ReadAt`.
    pub(crate) fn read_at(&self, group: GroupId, members: Option<Vec<NodeId>>) {
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        match members {
            Some(_) => groups.insert(group),
            None => groups.remove(&group),
        };
        let copy = members.map(|members| {
            let (reads, from) = (self.reads.clone(), self.from(group));
            Arc::new(Copy { group, members, reads, from }) as Arc<dyn Engine>
        });
        self.routed.route(group, copy);
    }

    /// The value that a member has for a key of this member's engine. Blocks the thread.
    pub(crate) fn value_at(&self, member: NodeId, key: &[u8]) -> Option<Bytes> {
        let group = GroupId(u32::from_be_bytes(*key.first_chunk()?));
        let (members, reads) = (vec![member], self.reads.clone());
        let copy: Arc<dyn Engine> = Arc::new(Copy { group, members, reads, from: Arc::default() });
        let view = StateView::open(&copy, group).ok()?;
        // Each member counts the generations of a group by itself.
        let (space, name) = key.get(store::PREFIX_LENGTH - 1..)?.split_first()?;
        view.snapshot().get(&view.layout().key(*space, name)).ok()?
    }

    /// See `LogEffect::ReadFrom`.
    pub(crate) fn read_from(&self, group: GroupId, index: LogIndex) {
        self.from(group).fetch_max(index, Ordering::AcqRel);
    }

    /// See `LogEffect::ReadAnew`.
    pub(crate) fn read_anew(&self, group: GroupId) {
        self.from(group).store(0, Ordering::Release);
    }

    pub(crate) fn told_index(&self, group: GroupId) -> LogIndex {
        self.from(group).load(Ordering::Acquire)
    }

    fn from(&self, group: GroupId) -> Arc<AtomicU64> {
        let mut from = self.from.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(from.entry(group).or_default())
    }
}

/// A group's state at other members.
struct Copy {
    group: GroupId,
    /// In the order in which they are asked.
    members: Vec<NodeId>,
    reads: DistantReads,
    from: Arc<AtomicU64>,
}

fn cannot<T>(what: &str) -> Result<T, EngineError> {
    Err(EngineError(format!("a copy at another member {what}")))
}

impl Engine for Copy {
    fn write(&self, _: WriteBatch) -> Result<(), EngineError> {
        cannot("takes no writes")
    }

    /// Asks the members one after the other. If none answers, every read fails.
    fn snapshot(&self) -> Box<dyn EngineSnapshot> {
        let (group, index) = (self.group, self.from.load(Ordering::Acquire));
        let mut failure = EngineError(format!("no member is known to keep group {group}"));
        for &member in &self.members {
            let id = self.reads.new_number();
            match self.reads.ask(member, id, Read::Open { group, index }) {
                Ok((first, _)) => {
                    let (reads, first) = (self.reads.clone(), first.into_iter().collect());
                    let ahead = Mutex::default();
                    return Box::new(View { reads, member, id, first, ahead });
                }
                Err(error) => failure = error,
            }
            // It may have been opened after all.
            self.reads.close(member, id);
        }
        Box::new(Unopened(failure))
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

/// A view that no member has opened.
struct Unopened(EngineError);

type Scanned<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

impl EngineSnapshot for Unopened {
    fn get(&self, _: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Err(self.0.clone())
    }

    fn scan<'a>(&'a self, _: Bound<&[u8]>, _: Bound<&[u8]>) -> Scanned<'a> {
        Box::new(std::iter::once(Err(self.0.clone())))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        self.scan(from, to)
    }
}

/// A view at one member.
struct View {
    reads: DistantReads,
    member: NodeId,
    id: u64,
    /// Records that came with the first answer.
    first: BTreeMap<Bytes, Bytes>,
    ahead: Mutex<ReadAhead>,
}

impl Drop for View {
    fn drop(&mut self) {
        self.reads.close(self.member, self.id);
    }
}

impl EngineSnapshot for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if let Some(value) = self.first.get(key) {
            return Ok(Some(value.clone()));
        }
        let get = || {
            let read = Read::Get { key: Bytes::copy_from_slice(key) };
            let (pairs, _) = self.reads.ask(self.member, self.id, read)?;
            Ok(pairs.into_iter().next().map(|(_, value)| value))
        };
        let scan = |from, pairs_max| {
            let (from, to) = (Bound::Included(from), Bound::Unbounded);
            let read = Read::Scan { from, to, is_back: false, pairs_max };
            self.reads.ask(self.member, self.id, read)
        };
        self.ahead.lock().unwrap_or_else(PoisonError::into_inner).get(key, get, scan)
    }

    fn scan<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        Box::new(Scan::new(self, from, to, false))
    }

    fn scan_back<'a>(&'a self, from: Bound<&[u8]>, to: Bound<&[u8]>) -> Scanned<'a> {
        Box::new(Scan::new(self, from, to, true))
    }
}

struct Scan<'a> {
    view: &'a View,
    from: Bound<Bytes>,
    to: Bound<Bytes>,
    is_back: bool,
    /// Pairs that came and were not taken yet.
    here: VecDeque<Pair>,
    has_more: bool,
    pairs_max: u32,
}

impl<'a> Scan<'a> {
    fn new(view: &'a View, from: Bound<&[u8]>, to: Bound<&[u8]>, is_back: bool) -> Scan<'a> {
        let [from, to] = [from, to].map(|bound| bound.map(Bytes::copy_from_slice));
        let (here, has_more, pairs_max) = (VecDeque::new(), true, FIRST_PAIRS);
        Scan { view, from, to, is_back, here, has_more, pairs_max }
    }

    fn read_on(&mut self) -> Result<(), EngineError> {
        let (from, to) = (self.from.clone(), self.to.clone());
        let read = Read::Scan { from, to, is_back: self.is_back, pairs_max: self.pairs_max };
        let (pairs, has_more) = self.view.reads.ask(self.view.member, self.view.id, read)?;
        self.pairs_max = (self.pairs_max * PAIRS_FACTOR).min(MOST_PAIRS);
        self.has_more = has_more && !pairs.is_empty();
        if let Some((last, _)) = pairs.last() {
            let next = Bound::Excluded(last.clone());
            *(if self.is_back { &mut self.to } else { &mut self.from }) = next;
        }
        self.here = pairs.into();
        Ok(())
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Pair, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.here.is_empty()
            && self.has_more
            && let Err(error) = self.read_on()
        {
            self.has_more = false;
            return Some(Err(error));
        }
        self.here.pop_front().map(Ok)
    }
}
