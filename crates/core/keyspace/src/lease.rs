//! Lease: keys that exist only as long as a client keeps renewing their lease.
//!
//! Gray and Cheriton 1989; used by Chubby (sessions), etcd and ZooKeeper (ephemeral nodes). The log
//! contains the time: only `LeaseTick` entries move the *lease clock*, in milliseconds. So every
//! member revokes the same leases at the same entry. `lease_clock` decides when the leader logs a
//! tick, and explains why no lease ends early.
//!
//! Invariants:
//!
//! - The lease clock never goes back.
//! - A lease ends `ttl + LEASE_SLACK_MS` after its last renewal, on the lease clock. From then on
//!   it cannot be renewed, even if it is not revoked yet.
//! - All live keys of a lease are deleted together with it, at one revision.
//! - The index by expiry contains exactly the stored leases.

use crate::key_layout::{Keys, Layout, META_LEASE_CLOCK, PREFIX_LENGTH, Space, as_slices};
use crate::keyspace_view::Stop;
use crate::keyspace_view::write::RevisionWriter;
use crate::limits::{LEASE_SLACK_MS, LEASE_TTL_MAX_S};
use crate::reply::KeyspaceError;
use crate::request_memory::weigh_change;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use mutants::{Bug, planted};
use std::collections::BTreeSet;
use store::Batch;
use store::DecodeError;
use store::EngineSnapshot;
use store::StoreFailure;
use store::codec::{get_i64, get_u64};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Never 0.
    pub id: i64,
    /// The time to live granted, in seconds.
    pub ttl_s: u64,
    /// The lease ends at this time of the lease clock. Includes the slack.
    pub expires_at_ms: u64,
}

impl Lease {
    /// The remaining time to live at this time of the lease clock, in milliseconds. Clients must
    /// not rely on the slack, so it is not included.
    #[must_use]
    pub fn remaining_ms(&self, clock_ms: u64) -> u64 {
        self.expires_at_ms.saturating_sub(LEASE_SLACK_MS).saturating_sub(clock_ms)
    }
}

/// The state of all leases, as the leader's `lease_clock` needs it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseStatus {
    /// The time of the lease clock.
    pub clock_ms: u64,
    /// The time at which the next lease ends. `None` without leases.
    pub next_due_ms: Option<u64>,
    /// The number of leases.
    pub count: u64,
}

/// The part of the leases that is kept in memory. The rest is read from the engine.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Leases {
    clock_ms: u64,
    /// End time and id of every lease.
    expiry: BTreeSet<(u64, i64)>,
}

impl Leases {
    /// Reads the end times of all leases from the engine.
    pub(crate) fn load(
        snapshot: &dyn EngineSnapshot,
        layout: Layout,
    ) -> Result<Leases, StoreFailure> {
        let clock_ms = read_clock(snapshot, layout)?;
        let mut expiry = BTreeSet::new();
        for lease in all(snapshot, layout) {
            let lease = lease?;
            expiry.insert((lease.expires_at_ms, lease.id));
        }
        Ok(Leases { clock_ms, expiry })
    }

    pub(crate) fn status(&self) -> LeaseStatus {
        let next_due_ms = self.expiry.first().map(|&(at, _)| at);
        LeaseStatus { clock_ms: self.clock_ms, next_due_ms, count: self.expiry.len() as u64 }
    }

    /// Moves the clock forward. Does nothing if it is already later.
    pub(crate) fn tick(&mut self, batch: &mut Batch, clock_ms: u64) {
        self.clock_ms = self.clock_ms.max(clock_ms);
        let clock = self.clock_ms.to_be_bytes();
        batch.hash.note("lease clock", &clock);
        let record = Bytes::copy_from_slice(&clock);
        batch.overlay.put(batch.layout.meta(META_LEASE_CLOCK), record);
    }

    /// The first lease whose time is over, if there is one.
    pub(crate) fn due(&self) -> Option<i64> {
        self.expiry.first().filter(|&&(at, _)| at <= self.clock_ms).map(|&(_, id)| id)
    }

    pub(crate) fn grant(&mut self, batch: &mut Batch, (id, ttl_s): (i64, u64)) -> Result<(), Stop> {
        if id == 0 {
            return Err(KeyspaceError::LeaseNotFound.into());
        }
        if read(&batch.overlay, batch.layout, id)?.is_some() {
            return Err(KeyspaceError::LeaseExists.into());
        }
        self.keep(batch, (id, ttl_s));
        Ok(())
    }

    /// Renews a lease, and returns its time to live. 0 if the lease does not exist or has ended.
    pub(crate) fn renew(&mut self, batch: &mut Batch, id: i64) -> Result<u64, StoreFailure> {
        let live = |lease: &Lease| lease.expires_at_ms > self.clock_ms;
        let Some(lease) = read(&batch.overlay, batch.layout, id)?.filter(live) else {
            return Ok(0);
        };
        self.forget(&lease);
        self.keep(batch, (id, lease.ttl_s));
        Ok(lease.ttl_s)
    }

    /// Stores a lease whose time to live begins now.
    fn keep(&mut self, batch: &mut Batch, (id, ttl_s): (i64, u64)) {
        let slack_ms = if planted(Bug::SlackRemoved) { 0 } else { LEASE_SLACK_MS };
        let lasts_ms = ttl_s.saturating_mul(1000).saturating_add(slack_ms);
        let expires_at_ms = self.clock_ms.saturating_add(lasts_ms);
        let mut record = BytesMut::with_capacity(16);
        record.put_u64(ttl_s);
        record.put_u64(expires_at_ms);
        let (key, record) = (batch.layout.lease(id), record.freeze());
        batch.hash.note("lease", &[&key[PREFIX_LENGTH..], &record].concat());
        batch.overlay.put(key, record);
        assert!(self.expiry.insert((expires_at_ms, id)), "a lease is stored once");
    }

    /// Removes a revoked lease from the index.
    pub(crate) fn forget(&mut self, lease: &Lease) {
        let known = self.expiry.remove(&(lease.expires_at_ms, lease.id));
        assert!(known, "the index of expiry holds every lease");
    }
}

/// Deletes a lease and its keys. Returns the lease and the number of keys.
pub(crate) fn revoke(writer: &mut RevisionWriter<'_>, id: i64) -> Result<(Lease, usize), Stop> {
    let view = writer.view();
    let layout = view.layout;
    let lease = read(view.snapshot, layout, id)?.ok_or(KeyspaceError::LeaseNotFound)?;
    let keys = keys(view.snapshot, layout, id)?;
    for key in &keys {
        let attached = writer.view().current(key)?.filter(|live| live.lease == id);
        let live = attached.ok_or_else(|| view_corrupt(layout, "a key attached to a lease"))?;
        writer.memory().count(weigh_change(key));
        writer.delete(key.clone(), live);
    }
    let name = layout.lease(id);
    writer.note("lease revoked", &name[PREFIX_LENGTH..]);
    writer.overlay().delete(name);
    Ok((lease, keys.len()))
}

/// Whether the lease exists, so that keys can be attached to it.
pub(crate) fn exists(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: i64,
) -> Result<bool, StoreFailure> {
    Ok(snapshot.get(&layout.lease(id))?.is_some())
}

/// The time of the lease clock, or 0 if it never moved.
pub(crate) fn read_clock(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
) -> Result<u64, StoreFailure> {
    let Some(mut clock) = snapshot.get(&layout.meta(META_LEASE_CLOCK))? else { return Ok(0) };
    check_clock(&clock).map_err(|_| view_corrupt(layout, "the lease clock"))?;
    Ok(clock.get_u64())
}

pub(crate) fn read(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: i64,
) -> Result<Option<Lease>, StoreFailure> {
    let record = snapshot.get(&layout.lease(id))?;
    record.map(|record| decode(layout, id, record)).transpose()
}

/// All leases, ordered by id as an unsigned number.
pub(crate) fn all<'a>(
    snapshot: &'a dyn EngineSnapshot,
    layout: Layout,
) -> impl Iterator<Item = Result<Lease, StoreFailure>> + 'a {
    let bounds = layout.space_bounds(Space::Leases as u8);
    let (from, to) = as_slices(&bounds);
    let read = move |pair: Result<store::Pair, store::EngineError>| {
        let (key, record) = pair?;
        let id = get_i64(&mut key.slice(PREFIX_LENGTH..));
        decode(layout, id.map_err(|_| view_corrupt(layout, "a lease"))?, record)
    };
    snapshot.scan(from, to).map(read)
}

/// The keys attached to a lease, ascending.
pub(crate) fn keys(
    snapshot: &dyn EngineSnapshot,
    layout: Layout,
    id: i64,
) -> Result<Vec<Bytes>, StoreFailure> {
    let bounds = layout.lease_keys_bounds(id);
    let (from, to) = as_slices(&bounds);
    let name = |pair: Result<store::Pair, store::EngineError>| {
        Ok(pair?.0.slice(PREFIX_LENGTH + LEASE_ID_BYTES..))
    };
    snapshot.scan(from, to).map(name).collect()
}

const LEASE_ID_BYTES: usize = 8;

fn decode(layout: Layout, id: i64, record: Bytes) -> Result<Lease, StoreFailure> {
    decode_record(record)
        .map(|(ttl_s, expires_at_ms)| Lease { id, ttl_s, expires_at_ms })
        .map_err(|_| view_corrupt(layout, "a lease"))
}

fn decode_record(mut record: Bytes) -> Result<(u64, u64), DecodeError> {
    let decoded = (get_u64(&mut record)?, get_u64(&mut record)?);
    if record.has_remaining() || decoded.0 > LEASE_TTL_MAX_S {
        return Err(DecodeError("a lease has the wrong form"));
    }
    Ok(decoded)
}

fn view_corrupt(layout: Layout, record: &'static str) -> StoreFailure {
    StoreFailure::CorruptState { group: layout.group, record }
}

/// Checks that the lease clock of a snapshot can be read later.
pub(crate) fn check_clock(value: &Bytes) -> Result<(), DecodeError> {
    if value.len() == 8 { Ok(()) } else { Err(DecodeError("the lease clock has the wrong form")) }
}

/// Checks that a lease record of a snapshot can be read later.
pub(crate) fn check_record(space: Space, name: &Bytes, value: Bytes) -> Result<(), DecodeError> {
    let fits = match space {
        Space::Leases => name.len() == LEASE_ID_BYTES && decode_record(value).is_ok(),
        _ => name.len() > LEASE_ID_BYTES && value.is_empty(),
    };
    if fits { Ok(()) } else { Err(DecodeError("a lease of the snapshot has the wrong form")) }
}
