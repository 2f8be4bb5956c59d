//! The quota of the state of etcd: above it, writes that add keys are refused until compaction and
//! deletions have made room. A node that serves only etcd counts the files of its state, as etcd
//! does. Other services share these files, so beside them it counts the logical bytes of the keys.
//!
//! Corresponds to etcd's `--quota-backend-bytes`, with two differences: there is none by default,
//! and it can be exceeded, because the size is checked once a second and after an operator freed
//! space. Not here: refusing writes (`replica`, disk space). That module also tells other members
//! of the shortage and lets deletions through.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use store::Shortage;
use tokio::sync::watch;

/// The quota and the related alarm.
#[derive(Debug, Default)]
pub(crate) struct StateQuota {
    /// Zero if none is set.
    bytes: u64,
    /// Free disk space above the reserve, updated about once a second.
    room: AtomicU64,
    /// Size up to which the state may grow after an operator disarmed the alarm; zero if none did.
    tolerated: AtomicU64,
    /// When the state was last full; `None` once an operator has disarmed the alarm.
    last_full: Mutex<Option<Instant>>,
    looks: watch::Sender<Looks>,
    /// What the last check of disk and quota has found.
    shortage: Mutex<Shortage>,
    /// Whether other services may have data in the state.
    is_shared: AtomicBool,
    /// Whether their data counts too, as it does until an upgrade is finalized.
    covers_all: AtomicBool,
    /// Whether the last check found the quota exceeded.
    is_full: AtomicBool,
}

/// Counts the requested checks of the sizes, and how many of them are done.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Looks {
    pub(crate) wanted: u64,
    pub(crate) made: u64,
}

/// A full state must shrink by this part of the quota below it before it no longer counts as full.
const HYSTERESIS: u64 = 16;

/// How long an alarm stays listed after its cause has gone. Operators of etcd first free space and
/// then disarm the alarm, and their scripts expect to find it.
const ALARM_LINGERS: Duration = Duration::from_secs(60);

impl StateQuota {
    pub(crate) fn new(bytes: u64) -> StateQuota {
        StateQuota { bytes, ..StateQuota::default() }
    }

    /// Requests a check of the sizes, and waits until the log machine was told of the result.
    /// Returns at once if no task checks them. May not return if the node stops.
    pub(crate) async fn look_now(&self) {
        if self.looks.receiver_count() == 0 {
            return;
        }
        let mut looks = self.looks.subscribe();
        let mut number = 0;
        self.looks.send_modify(|looks| {
            looks.wanted += 1;
            number = looks.wanted;
        });
        drop(looks.wait_for(|looks| looks.made >= number).await);
    }

    /// Requests for checks, for the task that makes them.
    pub(crate) fn looks(&self) -> watch::Receiver<Looks> {
        self.looks.subscribe()
    }

    /// Marks the checks requested so far as done.
    pub(crate) fn looked(&self, wanted: u64) {
        self.looks.send_modify(|looks| looks.made = wanted);
    }

    pub(crate) fn shortage(&self) -> Shortage {
        *self.shortage.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_shortage(&self, shortage: Shortage) {
        *self.shortage.lock().unwrap_or_else(PoisonError::into_inner) = shortage;
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether the state may hold data that does not count.
    pub(crate) fn is_shared(&self) -> bool {
        self.is_shared.load(Ordering::Relaxed) && !self.covers_all.load(Ordering::Relaxed)
    }

    pub(crate) fn set_covers_all(&self, covers_all: bool) {
        self.covers_all.store(covers_all, Ordering::Relaxed);
    }

    pub(crate) fn note_shared(&self) {
        self.is_shared.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Records the free disk space above the reserve.
    pub(crate) fn note_room(&self, bytes: u64) {
        self.room.store(bytes, Ordering::Relaxed);
    }

    /// How large a state of now `size` bytes may become: limited by the quota, or else by the disk.
    pub(crate) fn ceiling(&self, size: u64) -> u64 {
        let disk = size.saturating_add(self.room.load(Ordering::Relaxed));
        if self.bytes == 0 { disk } else { self.bytes }
    }

    /// An operator disarmed the alarm: a state of `size` bytes no longer counts as full until it
    /// grows.
    pub(crate) fn tolerate(&self, size: u64) {
        let tolerated = size.saturating_add(self.bytes / HYSTERESIS);
        self.tolerated.store(tolerated, Ordering::Relaxed);
        *self.last_full() = None;
    }

    /// Whether the state was full recently and no operator has disarmed the alarm.
    pub(crate) fn was_full_lately(&self) -> bool {
        self.last_full().is_some_and(|at| at.elapsed() < ALARM_LINGERS)
    }

    fn last_full(&self) -> MutexGuard<'_, Option<Instant>> {
        self.last_full.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a state of `size` bytes exceeds the quota, given whether it did before.
    pub(crate) fn is_exceeded(&self, size: u64, was_exceeded: bool) -> bool {
        if self.bytes == 0 {
            return false;
        }
        let hysteresis = if was_exceeded { self.bytes / HYSTERESIS } else { 0 };
        let is_above = size > self.bytes - hysteresis;
        let is_tolerated = size <= self.tolerated.load(Ordering::Relaxed);
        if !(is_above && is_tolerated) {
            self.tolerated.store(0, Ordering::Relaxed);
        }
        let is_exceeded = is_above && !is_tolerated;
        self.is_full.store(is_exceeded, Ordering::Relaxed);
        if is_exceeded {
            *self.last_full() = Some(Instant::now());
        }
        is_exceeded
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_too_large_without_a_quota() {
        let none = StateQuota::new(0);
        assert!(!none.is_exceeded(u64::MAX, false));
        none.note_room(100);
        assert_eq!(none.ceiling(50), 150, "the disk is the quota");
    }

    #[test]
    fn a_state_is_full_above_the_quota_until_it_is_clearly_below() {
        let quota = StateQuota::new(1600);
        assert!(!quota.is_exceeded(1600, false));
        assert!(quota.is_exceeded(1601, false));
        assert!(quota.is_exceeded(1501, true));
        assert!(!quota.is_exceeded(1500, true));
        assert_eq!(quota.ceiling(50), 1600);
    }

    #[test]
    fn a_full_state_whose_alarm_was_disarmed_is_full_again_once_it_grows() {
        let quota = StateQuota::new(1600);
        assert!(quota.is_exceeded(2000, false));
        assert!(quota.was_full_lately());
        quota.tolerate(2000);
        assert!(!quota.was_full_lately());
        assert!(!quota.is_exceeded(2000, true));
        assert!(!quota.is_exceeded(2100, false));
        assert!(quota.is_exceeded(2101, false));
        assert!(quota.is_exceeded(2000, true), "it was disarmed once");
        quota.tolerate(2000);
        assert!(!quota.is_exceeded(100, false));
        assert!(quota.is_exceeded(1601, false), "it was below the quota in between");
    }
}
