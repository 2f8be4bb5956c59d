//! Reads a keyspace at one moment, on any thread, while the applier continues.

use crate::auth::Accounts;
use crate::command::Txn;
use crate::event::{Event, RevisionEvents};
use crate::key_layout::{EventId, KeyspaceRecord};
use crate::keyspace_view::history::StoredEvents;
use crate::keyspace_view::range_read::{RangeChunk, RangeCursor, StreamError};
use crate::keyspace_view::{KeyspaceView, settle};
use crate::lease::{self, Lease};
use crate::limits::{PREVIOUS_BYTES_MAX, REPLY_BYTES_MAX};
use crate::range::{KeyValue, Range, Revision};
use crate::reply::{KeyspaceError, RangeReply, TxnReply};
use crate::request_memory::{RequestMemory, weigh};
use crate::txn::Resolved;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogPosition};
use std::sync::Arc;
use store::{Engine, SessionId, StateView, StoreFailure};

/// Holds a snapshot of the engine, so drop it soon.
pub struct Reader {
    state: StateView,
    record: KeyspaceRecord,
}

/// A hash of the history up to a revision (etcd `HashKV`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyspaceHash {
    /// CRC-32C of the events that compaction keeps.
    pub hash: u32,
    /// The compacted revision. Only hashes with the same one can be compared.
    pub compact_revision: Revision,
    /// The last revision that the hash covers.
    pub revision: Revision,
}

impl Reader {
    /// The keyspace as of the engine's last write.
    ///
    /// # Errors
    /// If the engine fails or this version cannot read the state.
    pub fn open(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Reader, StoreFailure> {
        Reader::of(StateView::open(engine, group)?)
    }

    /// The keyspace in a view of its group's state.
    ///
    /// # Errors
    /// If this version cannot read the state.
    pub fn of(state: StateView) -> Result<Reader, StoreFailure> {
        let record = Reader::record_of(&state)?;
        Ok(Reader { state, record })
    }

    pub(crate) fn record_of(state: &StateView) -> Result<KeyspaceRecord, StoreFailure> {
        let record = KeyspaceRecord::decode(state.own_record());
        record.map_err(|_| state.corrupt("the record of the keyspace"))
    }

    fn view(&self) -> KeyspaceView<'_> {
        KeyspaceView {
            snapshot: self.state.snapshot(),
            layout: self.state.layout(),
            revision: self.record.revision,
            compacted: self.record.compacted,
        }
    }

    /// Position of the last entry applied.
    #[must_use]
    pub fn applied(&self) -> LogPosition {
        self.state.applied()
    }

    /// The chain hash after the last applied entry.
    #[must_use]
    pub fn chain_hash(&self) -> u64 {
        self.state.chain_hash()
    }

    /// The last applied membership, as encoded in the log.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn membership(&self) -> Result<Option<Bytes>, StoreFailure> {
        self.state.membership()
    }

    /// The sessions that are open.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn sessions(&self) -> Result<Vec<SessionId>, StoreFailure> {
        self.state.sessions()
    }

    /// The users and roles at this moment. Returns `known` if it is still current.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn accounts(&self, known: &Arc<Accounts>) -> Result<Arc<Accounts>, StoreFailure> {
        if known.are_of(self.state.snapshot(), self.state.layout())? {
            return Ok(Arc::clone(known));
        }
        Ok(Arc::new(Accounts::load(self.state.snapshot(), self.state.layout())?))
    }

    /// Revision of the last change, or 1 if there was none.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.record.revision
    }

    /// The compacted revision: the history before it is deleted. -1 if there was no compaction, as
    /// in etcd.
    #[must_use]
    pub fn compacted(&self) -> Revision {
        self.record.compacted
    }

    /// Executes a read. The inner error is its refusal.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn range(&self, range: &Range) -> Result<Result<RangeReply, KeyspaceError>, StoreFailure> {
        settle(self.view().range(range, &RequestMemory::new(REPLY_BYTES_MAX)))
    }

    /// As `range`. Asks `grant` again and again whether the read may take so many bytes.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn range_within(
        &self,
        range: &Range,
        grant: &dyn Fn(usize) -> bool,
    ) -> Result<Result<RangeReply, KeyspaceError>, StoreFailure> {
        settle(self.view().range(range, &RequestMemory::granted(REPLY_BYTES_MAX, grant)))
    }

    /// The live version of a key.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn get(&self, key: &Bytes) -> Result<Option<KeyValue>, StoreFailure> {
        self.view().get_at(key, self.record.revision)
    }

    /// Executes a transaction that only reads (see `Txn::is_read_only`), without the log. Asks
    /// `grant` again and again whether it may take so many bytes.
    ///
    /// # Errors
    /// If the engine fails.
    ///
    /// # Panics
    /// If the transaction may write.
    pub fn read_txn(
        &self,
        txn: &Txn,
        grant: &dyn Fn(usize) -> bool,
    ) -> Result<Result<TxnReply, KeyspaceError>, StoreFailure> {
        assert!(txn.is_read_only(), "a transaction that writes goes through the log");
        let view = self.view();
        settle((|| {
            let resolved = Resolved::of(&view, txn)?;
            resolved.check(&view)?;
            resolved.read(&view, &RequestMemory::granted(REPLY_BYTES_MAX, grant))
        })())
    }

    /// Begins a range read in chunks. Only for reads in key order and without revision filters.
    ///
    /// # Errors
    /// If the read is refused.
    pub fn stream(&self, range: &Range) -> Result<RangeCursor, StreamError> {
        RangeCursor::new(&self.view(), range)
    }

    /// The next chunk, of about `bytes_max` bytes and at least one pair. `None` after the last one.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn next_chunk(
        &self,
        cursor: &mut RangeCursor,
        bytes_max: usize,
    ) -> Result<Option<RangeChunk>, StoreFailure> {
        cursor.next_chunk(&self.view(), bytes_max)
    }

    /// The events from revision `from` on, read as needed. Complete from the compacted revision on.
    #[must_use]
    pub fn history(&self, from: Revision, previous: Previous) -> History<'_> {
        let view = self.view();
        let from = EventId { main: from.max(0), sub: 0 };
        let events = view.stored_events(from, self.record.revision);
        History { view, events, previous, replaced: (0, 0), ahead: None }
    }

    /// The hash of the history up to `revision` (0: the current one). It is equal on all members
    /// with the same compacted revision, even if some have not deleted all old versions yet.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn hash_kv(
        &self,
        revision: Revision,
    ) -> Result<Result<KeyspaceHash, KeyspaceError>, StoreFailure> {
        let view = self.view();
        let revision = match view.resolve(revision) {
            Ok(revision) => revision,
            Err(error) => return Ok(Err(error)),
        };
        let mut events = view.stored_events(EventId::NONE, revision);
        let mut hash = 0;
        while let Some((id, record)) = events.next_retained(self.record.compaction_done())? {
            let mut place = BytesMut::with_capacity(12);
            place.put_i64(id.main);
            place.put_u32(id.sub);
            hash = crc32c::crc32c_append(hash, &place);
            hash = crc32c::crc32c_append(hash, &record.encode());
        }
        let compact_revision = self.record.compacted;
        Ok(Ok(KeyspaceHash { hash, compact_revision, revision }))
    }

    /// The lease clock in milliseconds.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn lease_clock_ms(&self) -> Result<u64, StoreFailure> {
        lease::read_clock(self.state.snapshot(), self.state.layout())
    }

    /// A lease, if it exists.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn lease(&self, id: i64) -> Result<Option<Lease>, StoreFailure> {
        lease::read(self.state.snapshot(), self.state.layout(), id)
    }

    /// The keys attached to a lease, ascending.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn lease_keys(&self, id: i64) -> Result<Vec<Bytes>, StoreFailure> {
        lease::keys(self.state.snapshot(), self.state.layout(), id)
    }

    /// All leases, read as needed.
    pub fn leases(&self) -> impl Iterator<Item = Result<Lease, StoreFailure>> + '_ {
        lease::all(self.state.snapshot(), self.state.layout())
    }
}

/// Whether events contain the versions that they replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Previous {
    /// They do, which costs one read for each event. Within one revision, only as far as they fit
    /// into [`PREVIOUS_BYTES_MAX`].
    Read,
    /// They do not.
    Omit,
}

/// See [`Reader::history`].
pub struct History<'a> {
    view: KeyspaceView<'a>,
    events: StoredEvents<'a>,
    previous: Previous,
    /// The last revision that was read, and the bytes of the versions that it replaced.
    replaced: (Revision, usize),
    /// The first event of the next revision.
    ahead: Option<(Revision, Event)>,
}

impl Iterator for History<'_> {
    type Item = Result<RevisionEvents, StoreFailure>;

    /// The events of the next revision that has any.
    fn next(&mut self) -> Option<Self::Item> {
        self.next_revision().transpose()
    }
}

impl History<'_> {
    fn next_revision(&mut self) -> Result<Option<RevisionEvents>, StoreFailure> {
        let first = match self.ahead.take() {
            Some(first) => Some(first),
            None => self.next_event()?,
        };
        let Some((revision, first)) = first else { return Ok(None) };
        let mut events = vec![first];
        loop {
            match self.next_event()? {
                Some((main, event)) if main == revision => events.push(event),
                ahead => {
                    self.ahead = ahead;
                    return Ok(Some(RevisionEvents { revision, events: events.into() }));
                }
            }
        }
    }

    fn next_event(&mut self) -> Result<Option<(Revision, Event)>, StoreFailure> {
        let Some((id, record)) = self.events.next()? else { return Ok(None) };
        if self.replaced.0 != id.main {
            self.replaced = (id.main, 0);
        }
        let has_room = self.replaced.1 < PREVIOUS_BYTES_MAX;
        let event =
            self.view.watch_event(id, record, has_room && self.previous == Previous::Read)?;
        self.replaced.1 += event.previous.as_ref().map_or(0, weigh);
        Ok(Some((id.main, event)))
    }
}
