//! The machine of a keyspace, which applies commands to keys, leases, users and roles.
//!
//! Invariants: a command is applied completely or not at all; watchers, front ends and the leader's
//! side learn of a change only after its batch is in the engine.

use crate::auth::{self, Accounts};
use crate::command::Command;
use crate::delivery::{self, Delivery};
use crate::event::RevisionEvents;
use crate::key_layout::{KeyspaceRecord, META_AUTH};
use crate::keyspace_event::KeyspaceEvent;
use crate::keyspace_view::write::{RevisionWriter, Written};
use crate::keyspace_view::{KeyspaceView, Stop, compaction};
use crate::lease::{self, LeaseStatus, Leases};
use crate::lease_clock::LeaseClock;
use crate::limits::KeyspaceLimits;
use crate::range::{KeyValue, Revision};
use crate::refounding::NewBeginning;
use crate::reply::{AuthError, KeyspaceError, Outcome, TxnReply};
use crate::snapshot::{Parts, Sink};
use crate::txn::{Resolved, run_delete, run_put};
use bytes::Bytes;
use std::sync::Arc;
use store::{
    Batch, Caller, DecodeError, EngineSnapshot, Kind, Layout, LeaderSide, Machine, MachineKind,
    Needs, Parcel, Proposable, Proposal, Shortage, SnapshotParts, SnapshotSink, StateMachine,
    StateView, StoreFailure, WriteBatch,
};

/// The kind of keyspaces, with the default limits.
#[must_use]
pub fn kind() -> Kind {
    kind_within(KeyspaceLimits::default())
}

/// The kind of keyspaces, with these limits.
#[must_use]
pub fn kind_within(limits: KeyspaceLimits) -> Kind {
    Arc::new(KeyspaceKind { limits })
}

#[derive(Debug)]
struct KeyspaceKind {
    limits: KeyspaceLimits,
}

impl MachineKind for KeyspaceKind {
    fn code(&self) -> u8 {
        2
    }

    fn open(&self, view: &StateView) -> Result<Box<dyn Machine>, StoreFailure> {
        let record = KeyspaceRecord::decode(view.own_record());
        let record = record.map_err(|_| view.corrupt("the record of the keyspace"))?;
        let accounts = Arc::new(Accounts::load(view.snapshot(), view.layout())?);
        Ok(Box::new(Keyspace {
            record,
            leases: Leases::load(view.snapshot(), view.layout())?,
            known_accounts: Arc::clone(&accounts),
            accounts,
            limits: self.limits,
            events: Vec::new(),
            event_bytes: 0,
            known_compacted: 0,
            known_leases: None,
        }))
    }

    fn takes(&self, command: &Proposal) -> bool {
        command.of::<Command>().is_some() || command.of::<Delivery>().is_some()
    }

    fn needs(&self, command: &Bytes) -> Result<Needs, DecodeError> {
        if Delivery::is_in(command) {
            return Delivery::decode(command.clone()).map(|delivery| delivery.needs());
        }
        Command::decode(command.clone()).map(|command| command.needs())
    }

    fn leader_side(&self) -> Box<dyn LeaderSide> {
        Box::new(LeaseClock::default())
    }

    fn gives_way_at(&self) -> Option<Shortage> {
        Some(Shortage::Keys)
    }

    fn snapshot_parts(&self) -> Box<dyn SnapshotParts> {
        Box::new(Parts)
    }

    fn snapshot_sink(
        &self,
        layout: Layout,
        own: &Bytes,
    ) -> Result<Box<dyn SnapshotSink>, DecodeError> {
        Ok(Box::new(Sink::new(layout, own)?))
    }
}

pub struct Keyspace {
    record: KeyspaceRecord,
    leases: Leases,
    accounts: Arc<Accounts>,
    limits: KeyspaceLimits,
    /// The events of the current batch, ascending by revision. Empty if they took too much memory.
    events: Vec<RevisionEvents>,
    event_bytes: usize,
    /// The values that were last sent as events.
    known_accounts: Arc<Accounts>,
    known_compacted: Revision,
    known_leases: Option<LeaseStatus>,
}

impl Keyspace {
    /// The keyspace in a state machine.
    ///
    /// # Panics
    /// If the state machine has another kind.
    #[must_use]
    pub fn of(machine: &StateMachine) -> &Keyspace {
        machine.machine().expect("the group holds a keyspace")
    }

    #[must_use]
    pub fn revision(&self) -> Revision {
        self.record.revision
    }

    /// The compacted revision, once all superseded versions up to there are deleted from the
    /// engine. `None` while the compaction is in progress.
    #[must_use]
    pub fn physically_compacted(&self) -> Option<Revision> {
        self.record.compaction_done().then_some(self.record.compacted)
    }

    /// The state of the leases, as their clock needs it.
    #[must_use]
    pub fn lease_status(&self) -> LeaseStatus {
        self.leases.status()
    }

    /// Users and roles.
    #[must_use]
    pub fn accounts(&self) -> &Arc<Accounts> {
        &self.accounts
    }
}

impl Machine for Keyspace {
    fn apply(
        &mut self,
        batch: &mut Batch,
        caller: Option<&Caller>,
        command: Bytes,
    ) -> Result<Parcel, store::Stop> {
        if Delivery::is_in(&command) {
            return Ok(Parcel::new(self.deliver(batch, caller, Delivery::decode(command)?)?));
        }
        let command = Command::decode(command)?;
        if let Command::LeaseTick { clock_ms, revoke_max } = command {
            self.tick_leases(batch, clock_ms, revoke_max)?;
            return Ok(Parcel::new(()));
        }
        Ok(Parcel::new(self.run(batch, caller, &command)?))
    }

    fn record(&self) -> Bytes {
        self.record.encode()
    }

    fn events(&mut self) -> Vec<Parcel> {
        let mut reported = Vec::new();
        // Changes of permissions come first, because some users may no longer see the events.
        if !Arc::ptr_eq(&self.known_accounts, &self.accounts) {
            self.known_accounts = Arc::clone(&self.accounts);
            reported.push(KeyspaceEvent::Accounts(Arc::clone(&self.accounts)));
        }
        let revision = self.record.revision;
        let events = std::mem::take(&mut self.events);
        let left_out = std::mem::take(&mut self.event_bytes) > 0 && events.is_empty();
        if left_out {
            reported.push(KeyspaceEvent::Replaced { revision });
        } else if !events.is_empty() {
            reported.push(KeyspaceEvent::Changed { revision, events: events.into() });
        }
        let compacted = self.physically_compacted();
        if let Some(revision) = compacted.filter(|&revision| revision > self.known_compacted) {
            self.known_compacted = revision;
            reported.push(KeyspaceEvent::Compacted { revision });
        }
        reported.into_iter().map(Parcel::new).collect()
    }

    fn events_for_leader(&mut self) -> Option<Parcel> {
        let status = self.leases.status();
        let moved = self.known_leases.replace(status) != Some(status);
        moved.then(|| Parcel::new(status))
    }

    fn events_after_snapshot(&mut self) -> Vec<Parcel> {
        let accounts = KeyspaceEvent::Accounts(Arc::clone(&self.accounts));
        let replaced = KeyspaceEvent::Replaced { revision: self.record.revision };
        vec![Parcel::new(accounts), Parcel::new(replaced)]
    }

    fn background_step(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        budget: usize,
    ) -> Result<Option<WriteBatch>, StoreFailure> {
        let KeyspaceRecord { revision, compacted, .. } = self.record;
        let view = KeyspaceView { snapshot: state, layout, revision, compacted };
        compaction::step(&view, &mut self.record, budget).map(Some)
    }

    fn has_background_work(&self) -> bool {
        !self.record.compaction_done()
    }

    fn refound(&mut self, batch: &mut Batch, how: &Parcel) -> Result<(), StoreFailure> {
        let NewBeginning { refounding, token_secret } =
            how.open::<NewBeginning>().expect("a keyspace is told what becomes of keyspaces");
        self.record.refound(*refounding);
        batch.hash.note("refounded", &self.record.revision.to_be_bytes());
        if let Some(record) = self.accounts.refounded(token_secret.clone()) {
            batch.hash.note("authentication", &record);
            batch.overlay.put(batch.layout.meta(META_AUTH), record);
        }
        Ok(())
    }
}

impl Keyspace {
    fn run(
        &mut self,
        batch: &mut Batch,
        caller: Option<&Caller>,
        command: &Command,
    ) -> Result<Outcome, Stop> {
        // Front ends refuse such keys, but the state machine must handle any entry in the log.
        if !command.is_storable() {
            return Err(KeyspaceError::KeyTooLong.into());
        }
        let lease_keys = |id: i64| lease::keys(&batch.overlay, batch.layout, id);
        auth::check_command(&self.accounts, caller, command, &lease_keys)?;
        match command {
            Command::Compact { revision } => {
                self.record.compact(*revision)?;
                batch.hash.note("compact", &revision.to_be_bytes());
                Ok(Outcome::Compacted { revision: self.record.revision })
            }
            Command::Put(_) | Command::DeleteRange(_) | Command::Txn(_) => {
                let ran = self.transact(batch, |writer| run_in(writer, command))?;
                Ok(ran.outcome(self.record.revision))
            }
            Command::LeaseRevoke { id } => {
                self.revoke_lease(batch, *id)?;
                Ok(Outcome::LeaseRevoked { revision: self.record.revision })
            }
            &Command::LeaseGrant { id, ttl_s } => {
                self.leases.grant(batch, (id, ttl_s))?;
                Ok(Outcome::LeaseGranted { revision: self.record.revision, id, ttl_s })
            }
            Command::LeaseRenew { ids } => {
                let renew = |&id: &i64| self.leases.renew(batch, id);
                let ttls_s = ids.iter().map(renew).collect::<Result<_, _>>()?;
                Ok(Outcome::LeasesRenewed { revision: self.record.revision, ttls_s })
            }
            Command::Auth(command) => {
                auth::change(&mut self.accounts, command, batch)?;
                Ok(Outcome::AuthChanged { revision: self.record.revision })
            }
            Command::LeaseTick { .. } => unreachable!("it has a way of its own"),
        }
    }

    fn deliver(
        &mut self,
        batch: &mut Batch,
        caller: Option<&Caller>,
        delivery: Delivery,
    ) -> Result<Outcome, Stop> {
        // The member where a user wrote has checked the permission. No client can send this.
        if self.accounts.is_enabled() && caller != Some(&Caller::Cluster) {
            return Err(AuthError::PermissionDenied.into());
        }
        let transactions = match delivery.accept(batch, self.record.revision)? {
            Ok(transactions) => transactions,
            Err(answer) => return Ok(answer),
        };
        for puts in transactions {
            self.transact(batch, |writer| {
                puts.iter().try_for_each(|put| run_put(writer, put).map(drop))
            })?;
        }
        Ok(delivery::answer(self.record.revision, true))
    }

    /// Runs one transaction, completely or not at all.
    fn transact<T>(
        &mut self,
        batch: &mut Batch,
        run: impl FnOnce(&mut RevisionWriter<'_>) -> Result<T, Stop>,
    ) -> Result<T, Stop> {
        batch.overlay.begin();
        let mut writer = RevisionWriter::new(batch, &self.record, &self.limits);
        match run(&mut writer) {
            Ok(ran) => {
                let written = writer.finish();
                batch.overlay.commit();
                batch.hash = written.hash;
                batch.bytes += written.bytes + written.event_bytes;
                self.record.revision = written.revision;
                self.remember(written);
                Ok(ran)
            }
            Err(stop) => {
                batch.overlay.roll_back();
                Err(stop)
            }
        }
    }

    fn remember(&mut self, written: Written) {
        self.event_bytes += written.event_bytes;
        // One entry can revoke many leases, each in its own transaction, so the events can be many.
        if self.event_bytes > self.limits.event_bytes_max {
            self.events = Vec::new();
        } else if let Some(events) = written.events.filter(|events| !events.is_empty()) {
            self.events.push(RevisionEvents { revision: written.revision, events: events.into() });
        }
    }

    fn tick_leases(
        &mut self,
        batch: &mut Batch,
        clock_ms: u64,
        revoke_max: u32,
    ) -> Result<(), Stop> {
        self.leases.tick(batch, clock_ms);
        let mut room = revoke_max as usize;
        while room > 0
            && let Some(id) = self.leases.due()
        {
            let keys = self.revoke_lease(batch, id)?;
            room = room.saturating_sub(1 + keys);
        }
        Ok(())
    }

    /// Revokes a lease, and returns the number of deleted keys.
    fn revoke_lease(&mut self, batch: &mut Batch, id: i64) -> Result<usize, Stop> {
        let (lease, keys) = self.transact(batch, |writer| lease::revoke(writer, id))?;
        self.leases.forget(&lease);
        Ok(keys)
    }
}

/// The result of a command, before its revision is known.
enum Ran {
    Put(Option<KeyValue>),
    DeleteRange(i64, Vec<KeyValue>),
    Txn(TxnReply),
}

impl Ran {
    fn outcome(self, revision: Revision) -> Outcome {
        match self {
            Ran::Put(previous) => Outcome::Put { revision, previous },
            Ran::DeleteRange(deleted, previous) => {
                Outcome::DeleteRange { revision, deleted, previous }
            }
            Ran::Txn(reply) => Outcome::Txn { revision, reply },
        }
    }
}

fn run_in(writer: &mut RevisionWriter<'_>, command: &Command) -> Result<Ran, Stop> {
    match command {
        Command::Put(put) => Ok(Ran::Put(run_put(writer, put)?)),
        Command::DeleteRange(delete) => {
            let (deleted, previous) = run_delete(writer, delete)?;
            Ok(Ran::DeleteRange(deleted, previous))
        }
        Command::Txn(txn) => {
            let resolved = Resolved::of(&writer.view(), txn)?;
            resolved.check(&writer.view())?;
            Ok(Ran::Txn(resolved.execute(writer)?))
        }
        _ => unreachable!("only these change keys"),
    }
}
