//! Versioned Value: the keyspace stores all versions of each key since the last compaction. Each
//! version has the revision of the transaction that wrote it.
//!
//! Used by etcd, whose semantics apply here, CockroachDB, Spanner and PostgreSQL. There are three
//! kinds of records:
//!
//! - the live version of each key, so that a get is one read of the engine,
//! - all events by revision, for watches, compaction and snapshots, and
//! - the revisions of each key, for reads of the past.
//!
//! Invariants: the three agree. After the compacted revision, all versions are stored. At the
//! compacted revision, the newest version of each key is stored, and all events of exactly this
//! revision, so that a watch can start there. Older records may still exist, but are never
//! returned.

pub(crate) mod compaction;
pub(crate) mod history;
pub(crate) mod range_read;
pub(crate) mod write;

use crate::event::EventKind;
use crate::key_layout::{
    CurrentRecord, EventId, EventRecord, Keys, Layout, PREFIX_LENGTH, as_slices, parse_history_key,
};
use crate::range::{KeyRange, KeyValue, Revision};
use crate::reply::{AuthError, KeyspaceError};
use bytes::Bytes;
use std::iter::Peekable;
use store::StoreFailure;
use store::{EngineError, EngineSnapshot, Pair};

/// Why a command or a read cannot continue.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The command is refused, on every member.
    Refused(KeyspaceError),
    /// The node must stop.
    Failed(StoreFailure),
}

impl From<KeyspaceError> for Stop {
    fn from(error: KeyspaceError) -> Stop {
        Stop::Refused(error)
    }
}

impl From<AuthError> for Stop {
    fn from(error: AuthError) -> Stop {
        Stop::Refused(KeyspaceError::Auth(error))
    }
}

impl From<StoreFailure> for Stop {
    fn from(failure: StoreFailure) -> Stop {
        Stop::Failed(failure)
    }
}

impl From<EngineError> for Stop {
    fn from(error: EngineError) -> Stop {
        Stop::Failed(StoreFailure::Engine(error))
    }
}

impl From<Stop> for store::Stop {
    fn from(stop: Stop) -> store::Stop {
        match stop {
            Stop::Refused(error) => store::Stop::Refused(error.into()),
            Stop::Failed(failure) => store::Stop::Failed(failure),
        }
    }
}

/// Separates refusals (inner error) from failures that stop the node (outer error).
pub(crate) fn settle<T>(result: Result<T, Stop>) -> Result<Result<T, KeyspaceError>, StoreFailure> {
    match result {
        Ok(value) => Ok(Ok(value)),
        Err(Stop::Refused(error)) => Ok(Err(error)),
        Err(Stop::Failed(failure)) => Err(failure),
    }
}

/// The keyspace at one moment.
#[derive(Clone, Copy)]
pub(crate) struct KeyspaceView<'a> {
    pub(crate) snapshot: &'a dyn EngineSnapshot,
    pub(crate) layout: Layout,
    /// Revision of the last change.
    pub(crate) revision: Revision,
    /// The compacted revision, or -1 if there was no compaction.
    pub(crate) compacted: Revision,
}

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

impl<'a> KeyspaceView<'a> {
    /// The live version of a key.
    pub(crate) fn current(&self, key: &[u8]) -> Result<Option<CurrentRecord>, StoreFailure> {
        let Some(record) = self.snapshot.get(&self.layout.current(key))? else { return Ok(None) };
        CurrentRecord::decode(record).map(Some).map_err(|_| self.corrupt("a live version"))
    }

    /// The event with this id, if it is still stored.
    pub(crate) fn event(&self, id: EventId) -> Result<Option<EventRecord>, StoreFailure> {
        let Some(record) = self.snapshot.get(&self.layout.event(id))? else { return Ok(None) };
        EventRecord::decode(record).map(Some).map_err(|_| self.corrupt("an event"))
    }

    /// The revision to read at. As in etcd, 0 and negative numbers mean the current one.
    pub(crate) fn resolve(&self, asked: Revision) -> Result<Revision, KeyspaceError> {
        if asked > self.revision {
            return Err(KeyspaceError::FutureRevision { current: self.revision });
        }
        let revision = if asked <= 0 { self.revision } else { asked };
        if revision < self.compacted {
            return Err(KeyspaceError::Compacted { compacted: self.compacted });
        }
        Ok(revision)
    }

    /// The pairs of a range at `revision`, ascending by key and read as needed. `revision` must
    /// come from `resolve`.
    pub(crate) fn pairs(
        &self,
        keys: &KeyRange,
        revision: Revision,
    ) -> Result<PairsAt<'a>, StoreFailure> {
        if let KeyRange::Key(key) = keys {
            return Ok(PairsAt::One(self.get_at(key, revision)?));
        }
        let Some(bounds) = self.spans(keys) else { return Ok(PairsAt::One(None)) };
        let (from, to) = as_slices(&bounds.current);
        let current = self.snapshot.scan(from, to);
        if revision >= self.revision {
            return Ok(PairsAt::Current { view: *self, current });
        }
        let (from, to) = as_slices(&bounds.history);
        let history = self.snapshot.scan(from, to);
        let current = current.peekable();
        Ok(PairsAt::Past(PastPairs { view: *self, revision, history, ahead: None, current }))
    }

    /// One key at `revision`, which must come from `resolve`.
    pub(crate) fn get_at(
        &self,
        key: &Bytes,
        revision: Revision,
    ) -> Result<Option<KeyValue>, StoreFailure> {
        if let Some(current) = self.current(key)?
            && current.id.main <= revision
        {
            return Ok(Some(current.into_pair(key.clone())));
        }
        if revision >= self.revision {
            return Ok(None);
        }
        let last = EventId { main: revision, sub: u32::MAX };
        let bounds = self.layout.key_history_bounds(key, EventId::NONE, last);
        let (from, to) = as_slices(&bounds);
        let Some(newest) = self.snapshot.scan_back(from, to).next() else { return Ok(None) };
        let (engine_key, kind) = newest?;
        let (_, id) = parse_history_key(&engine_key).map_err(|_| self.corrupt("a history key"))?;
        match self.kind(&kind)? {
            EventKind::Delete => Ok(None),
            EventKind::Put => self.stored_event(id).map(|event| Some(event.into_pair(id.main))),
        }
    }

    /// The first live versions of a range, ascending by key.
    pub(crate) fn live(
        &self,
        keys: &KeyRange,
        limit: usize,
    ) -> Result<Vec<(Bytes, CurrentRecord)>, StoreFailure> {
        if let KeyRange::Key(key) = keys {
            let live = self.current(key)?;
            return Ok(live.map(|record| (key.clone(), record)).into_iter().collect());
        }
        let Some(bounds) = self.spans(keys) else { return Ok(Vec::new()) };
        let (from, to) = as_slices(&bounds.current);
        let read = |pair: Result<Pair, EngineError>| {
            let (mut key, record) = pair?;
            let record = CurrentRecord::decode(record);
            let record = record.map_err(|_| self.corrupt("a live version"))?;
            Ok((key.split_off(PREFIX_LENGTH), record))
        };
        self.snapshot.scan(from, to).take(limit).map(read).collect()
    }

    /// The number of keys of a range at `revision`, which must come from `resolve`.
    pub(crate) fn count(&self, keys: &KeyRange, revision: Revision) -> Result<i64, StoreFailure> {
        let mut pairs = self.pairs(keys, revision)?;
        let mut count = 0;
        while pairs.skip_one()? {
            count += 1;
        }
        Ok(count)
    }

    fn spans(&self, keys: &KeyRange) -> Option<Spans> {
        let (start, end) = match keys {
            KeyRange::Key(_) => unreachable!("single keys are read by get_at"),
            KeyRange::Span { start, end } if end <= start => return None,
            KeyRange::Span { start, end } => (start, Some(&end[..])),
            KeyRange::From(start) => (start, None),
        };
        Some(Spans {
            current: self.layout.current_bounds(start, end),
            history: self.layout.history_bounds(start, end),
        })
    }

    fn kind(&self, value: &Bytes) -> Result<EventKind, StoreFailure> {
        let code = value.first().copied().unwrap_or(0);
        EventKind::from_code(code).map_err(|_| self.corrupt("a history entry"))
    }

    /// An event that must be stored according to the invariants. If it is missing, the state is
    /// corrupt.
    fn stored_event(&self, id: EventId) -> Result<EventRecord, StoreFailure> {
        self.event(id)?.ok_or_else(|| self.corrupt("an event is missing"))
    }

    pub(crate) fn corrupt(&self, record: &'static str) -> StoreFailure {
        StoreFailure::CorruptState { group: self.layout.group, record }
    }
}

struct Spans {
    current: crate::key_layout::Bounds,
    history: crate::key_layout::Bounds,
}

/// See [`KeyspaceView::pairs`].
pub(crate) enum PairsAt<'a> {
    One(Option<KeyValue>),
    Current { view: KeyspaceView<'a>, current: Pairs<'a> },
    Past(PastPairs<'a>),
}

impl PairsAt<'_> {
    /// The next pair.
    pub(crate) fn next(&mut self) -> Result<Option<KeyValue>, StoreFailure> {
        match self {
            PairsAt::One(pair) => Ok(pair.take()),
            PairsAt::Current { view, current } => {
                let Some(pair) = current.next() else { return Ok(None) };
                let (mut key, record) = pair?;
                let record = CurrentRecord::decode(record);
                let record = record.map_err(|_| view.corrupt("a live version"))?;
                Ok(Some(record.into_pair(key.split_off(PREFIX_LENGTH))))
            }
            PairsAt::Past(past) => {
                let Some((key, id)) = past.next_id()? else { return Ok(None) };
                past.read(key, id).map(Some)
            }
        }
    }

    /// Skips the next pair, and reads only its key. False at the end.
    pub(crate) fn skip_one(&mut self) -> Result<bool, StoreFailure> {
        match self {
            PairsAt::One(pair) => Ok(pair.take().is_some()),
            PairsAt::Current { current, .. } => Ok(current.next().transpose()?.is_some()),
            PairsAt::Past(past) => Ok(past.next_id()?.is_some()),
        }
    }
}

/// The pairs of a range at an older revision. The history names the version of each key. The live
/// versions are read in parallel, which saves a read for each key that has not changed since.
pub(crate) struct PastPairs<'a> {
    view: KeyspaceView<'a>,
    revision: Revision,
    history: Pairs<'a>,
    /// An entry that was read from `history` but not used yet.
    ahead: Option<Entry>,
    current: Peekable<Pairs<'a>>,
}

/// An entry of the history: key, event and kind.
type Entry = (Bytes, EventId, EventKind);

impl PastPairs<'_> {
    /// The next key that exists at the revision, and the id of its newest version there.
    fn next_id(&mut self) -> Result<Option<(Bytes, EventId)>, StoreFailure> {
        loop {
            let Some((key, id, kind)) = self.next_entry()? else { return Ok(None) };
            let mut newest = (id.main <= self.revision).then_some((id, kind));
            while let Some((_, id, kind)) = self.next_entry_of(&key)? {
                if id.main <= self.revision {
                    newest = Some((id, kind));
                }
            }
            if let Some((id, EventKind::Put)) = newest {
                return Ok(Some((key, id)));
            }
        }
    }

    fn next_entry(&mut self) -> Result<Option<Entry>, StoreFailure> {
        if let Some(entry) = self.ahead.take() {
            return Ok(Some(entry));
        }
        let Some(entry) = self.history.next() else { return Ok(None) };
        let (engine_key, kind) = entry?;
        let parsed = parse_history_key(&engine_key);
        let (key, id) = parsed.map_err(|_| self.view.corrupt("a history key"))?;
        Ok(Some((key, id, self.view.kind(&kind)?)))
    }

    /// The next entry, if it belongs to this key.
    fn next_entry_of(&mut self, key: &Bytes) -> Result<Option<Entry>, StoreFailure> {
        self.ahead = self.next_entry()?;
        Ok(self.ahead.take_if(|(other, ..)| other == key))
    }

    fn read(&mut self, key: Bytes, id: EventId) -> Result<KeyValue, StoreFailure> {
        while let Some(Ok((engine_key, _))) = self.current.peek() {
            if engine_key[PREFIX_LENGTH..] >= key[..] {
                break;
            }
            self.current.next();
        }
        if let Some(Ok((engine_key, record))) = self.current.peek()
            && engine_key[PREFIX_LENGTH..] == key[..]
        {
            let record = CurrentRecord::decode(record.clone());
            let record = record.map_err(|_| self.view.corrupt("a live version"))?;
            if record.id == id {
                return Ok(record.into_pair(key));
            }
        }
        // If `peek` found an engine error, this or the next call returns it.
        Ok(self.view.stored_event(id)?.into_pair(id.main))
    }
}
