//! Coordinates consumer groups while this member leads the group that keeps their records.
//!
//! A coordinator belongs to one term: it begins with the records that its predecessors left, and
//! whatever it writes is fenced by the term, so that one which does not know yet that it was
//! deposed changes nothing.

use crate::error::CoordinatorError;
use crate::led::Led;
use crate::limits::TICK;
use crate::named_locks::NamedLocks;
use clocks::{GroupId, Monotonic, Term};
use kafka_coordinators::{AssignedGroups, GroupRecord, TopicPattern};
use replica::RequestError;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use tasks::join::first_of;
use tasks::{Host, SharedHost};
use tokio::sync::{Mutex as AsyncMutex, Notify, OwnedMutexGuard, OwnedRwLockReadGuard, RwLock};
use topics::{Command, Outcome, Reader};

/// The group that keeps the coordinators' records, and the term in which this member leads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    pub group: GroupId,
    pub term: Term,
}

/// What a member keeps as the coordinator of consumer groups and transactions.
#[derive(Default)]
pub struct Coordinator {
    /// The first group of topics, once there is one.
    group: OnceLock<GroupId>,
    led: Mutex<Option<Led>>,
    /// Wakes the task that writes records.
    wake: Notify,
    /// By the names of consumer groups: held while their records are written.
    written_groups: NamedLocks<AsyncMutex<()>>,
    /// By the names of consumer groups: shared by joins and commits, exclusive for deletions.
    used_groups: NamedLocks<RwLock<()>>,
    /// By transactional ids.
    pub(crate) transactions: NamedLocks<AsyncMutex<()>>,
}

impl Coordinator {
    /// Returns once everything that earlier coordinators wrote is applied here.
    ///
    /// # Errors
    /// This member does not lead the group of the records, or cannot confirm that it does.
    pub async fn lead(&self, host: &dyn Host) -> Result<Leadership, CoordinatorError> {
        let group = self.group(host).ok_or(CoordinatorError::NotAvailable)?;
        let term = host.leads(group).ok_or(CoordinatorError::NotCoordinator)?;
        let leadership = Leadership { group, term };
        let is_it = |led: &Led| led.leadership() == leadership;
        if !self.lock().as_ref().is_some_and(is_it) {
            host.barrier(group).await.map_err(|_| CoordinatorError::NotAvailable)?;
            if host.leads(group) != Some(term) {
                return Err(CoordinatorError::NotCoordinator);
            }
            let kept = Reader::open(&host.engine(), group)?.all_kept(AssignedGroups::RECORDS)?;
            let mut led = self.lock();
            if !led.as_ref().is_some_and(is_it) {
                led.iter_mut().for_each(Led::give_up);
                *led = Some(Led::new(leadership, kept, host.now()));
            }
        }
        Ok(leadership)
    }

    /// Runs `ask` at the coordinator of the consumer group `name`.
    ///
    /// # Errors
    /// As [`Coordinator::lead`].
    pub async fn with<T>(
        &self,
        host: &dyn Host,
        name: &str,
        ask: impl FnOnce(&mut Led, Monotonic) -> T,
    ) -> Result<T, CoordinatorError> {
        let leadership = self.lead(host).await?;
        let mut guard = self.lock();
        let led = guard.as_mut().filter(|led| led.leadership() == leadership);
        let led = led.ok_or(CoordinatorError::NotCoordinator)?;
        let now = host.now();
        if !led.coordinator.knows(name) {
            let kept = Reader::open(&host.engine(), led.group)?.kept(&GroupRecord::name(name))?;
            led.coordinator.load(name, kept, now);
        }
        let answer = ask(led, now);
        // A question about a group does not create it.
        led.coordinator.forget_untouched(name);
        self.drain(led);
        Ok(answer)
    }

    /// The groups whose partitions are shared out here.
    pub fn assigned_names(&self) -> Vec<String> {
        let guard = self.lock();
        guard.iter().flat_map(|led| led.coordinator.assigned().names()).map(str::to_owned).collect()
    }

    /// The pattern of a member for whose topics it is time to look (`kafka_coordinators`).
    pub fn due_pattern(
        &self,
        group: &str,
        member: &str,
        now: Monotonic,
    ) -> Option<Arc<TopicPattern>> {
        self.lock().as_mut()?.coordinator.due_pattern(group, member, now)
    }

    /// Locks a consumer group for [`Coordinator::keep`].
    pub async fn lock_records(&self, name: &str) -> OwnedMutexGuard<()> {
        self.written_groups.of(name).lock_owned().await
    }

    /// Holds back deletions in a consumer group while a member joins or offsets are committed.
    pub async fn use_group(&self, name: &str) -> OwnedRwLockReadGuard<()> {
        self.used_groups.of(name).read_owned().await
    }

    /// Waits for the joins and commits of a consumer group, and holds back new ones. So what a
    /// deletion has checked stays true until it is written.
    pub async fn lock_for_deletion(&self, name: &str) -> impl Send + use<> {
        (self.lock_records(name).await, self.used_groups.of(name).write_owned().await)
    }

    /// Writes the records of a consumer group, if it has changed. The caller holds its lock, so
    /// that a later record never comes first.
    ///
    /// # Errors
    /// They may not be written. The next call writes them again.
    pub async fn keep(&self, host: &dyn Host, name: &str) -> Result<(), CoordinatorError> {
        let unkept = self.lock().as_mut().map(|led| {
            let record = led.coordinator.take_record(name);
            (led.leadership(), record)
        });
        let (Leadership { group, term }, record) =
            unkept.ok_or(CoordinatorError::NotCoordinator)?;
        let Some(record) = record else { return Ok(()) };
        let mut outcome = Some(Outcome::Done);
        for command in record.commands(term) {
            let written = host.write(group, command).await;
            if let Err(error) = &written {
                tracing::debug!(group = name, %error, "a record was not written yet");
            }
            outcome = written.ok();
            if outcome != Some(Outcome::Done) {
                break;
            }
        }
        let mut guard = self.lock();
        if let Some(led) = guard.as_mut().filter(|led| led.term == term) {
            let still_leads = led.coordinator.on_written(record, outcome.as_ref(), host.now());
            led.drain();
            if !still_leads {
                *guard = None;
            }
        }
        match outcome {
            Some(Outcome::Done) => Ok(()),
            Some(_) => Err(CoordinatorError::NotCoordinator),
            None => Err(CoordinatorError::NotAvailable),
        }
    }

    /// The group that keeps offsets and the coordinators' records.
    pub(crate) fn group(&self, host: &dyn Host) -> Option<GroupId> {
        if let Some(known) = self.group.get() {
            return Some(*known);
        }
        // An engine that fails stops the member by itself.
        let groups = host.cluster().and_then(|core| core.groups()).ok()?;
        let first = groups.values().find(|group| group.kind == topics::CODE)?;
        Some(*self.group.get_or_init(|| first.id))
    }

    fn lock(&self) -> MutexGuard<'_, Option<Led>> {
        self.led.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn drain(&self, led: &mut Led) {
        led.drain();
        if led.coordinator.has_records() {
            self.wake.notify_one();
        }
    }

    fn tick(&self, host: &dyn Host) {
        let mut guard = self.lock();
        let Some(led) = guard.as_mut() else { return };
        if host.leads(led.group) != Some(led.term) {
            led.give_up();
            *guard = None;
            return;
        }
        led.coordinator.on_time(host.now());
        led.drain();
    }

    /// Writes the records of the groups that have changed, one after the other.
    async fn write_records(&self, host: &dyn Host) {
        let next = || self.lock().as_mut()?.coordinator.next_unkept();
        while let Some(name) = next() {
            let _turn = self.lock_records(&name).await;
            if self.keep(host, &name).await.is_err() {
                // Tried again at the next tick.
                return;
            }
        }
    }
}

/// Runs the timers of consumer groups and writes their records. Never returns.
pub async fn coordinate_groups(host: SharedHost, coordinator: Arc<Coordinator>) {
    loop {
        first_of(coordinator.wake.notified(), host.pause(TICK)).await;
        coordinator.tick(&*host);
        coordinator.write_records(&*host).await;
    }
}

/// Writes offsets or records, which only the coordinator of the command's term may do.
///
/// # Errors
/// After `NotAvailable` the command may still be applied.
pub async fn write_fenced(
    host: &dyn Host,
    group: GroupId,
    command: Command,
) -> Result<(), CoordinatorError> {
    match host.write(group, command).await {
        Ok(Outcome::Deposed) => Err(CoordinatorError::NotCoordinator),
        Ok(_) => Ok(()),
        Err(RequestError::TooLarge) => Err(CoordinatorError::TooLarge),
        // Clients look for the coordinator again.
        Err(_) => Err(CoordinatorError::NotAvailable),
    }
}

/// A reader that sees all offsets that were committed before the call.
///
/// # Errors
/// Too few members of the group answer, or the engine fails.
pub async fn read_offsets(host: &dyn Host, group: GroupId) -> Result<Reader, CoordinatorError> {
    // A coordinator that was deposed without knowing would answer with old offsets.
    host.barrier(group).await.map_err(|_| CoordinatorError::NotAvailable)?;
    Ok(Reader::open(&host.engine(), group)?)
}
