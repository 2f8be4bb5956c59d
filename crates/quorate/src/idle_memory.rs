//! Idle Memory: a node at rest gives freed memory back to the operating system.
//!
//! mimalloc returns only whole huge pages, and a few cached blocks in each keep most of a burst's
//! memory resident. At rest it therefore returns small ranges too. The process also does without
//! new huge pages then, or the kernel would fill those ranges again to make them whole.
//!
//! Invariant: a busy node has the settings that it was started with. Not here: caches, which keep
//! their contents.

use crate::small_memory::{PR_SET_THP_DISABLE, mi_option_set, prctl};
use rustix::time::{ClockId, clock_gettime};
use std::ffi::{c_int, c_long, c_ulong};
use std::time::Duration;

/// How often the thread looks at the process's CPU time.
const INTERVAL: Duration = Duration::from_secs(1);
/// An interval with less CPU time is quiet.
const QUIET_CPU_TIME: Duration = Duration::from_millis(100);
/// Memory is released whenever so many more quiet intervals have followed each other.
const QUIET_INTERVALS: u32 = 10;

/// An option of prctl(2).
const PR_GET_THP_DISABLE: c_int = 42;
/// `mi_option_arena_purge_min_size` of mimalloc.h, in its version 3.
const PURGE_MIN_KIB: c_int = 44;
/// The unit in which mimalloc manages its arenas.
const SLICE_KIB: c_long = 64;
/// A block of this size has its own range of an arena.
const LARGE_BLOCK_BYTES: usize = 1 << 20;

unsafe extern "C" {
    fn mi_option_get(option: c_int) -> c_long;
    fn mi_collect(force: bool);
}

/// What differs between a busy node and one at rest.
#[derive(Clone, Copy)]
struct Settings {
    has_huge_pages: bool,
    purge_min_kib: c_long,
}

#[derive(Default)]
struct Activity {
    quiet_intervals: u32,
    is_at_rest: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Release,
    Wake,
}

/// Starts the thread that does so. Without it, the node only takes more memory.
pub(crate) fn release_at_rest() {
    let busy = Settings::current();
    let watch = move || {
        let (mut activity, mut before) = (Activity::default(), cpu_time());
        loop {
            std::thread::sleep(INTERVAL);
            let now = cpu_time();
            match activity.after(now.saturating_sub(before)) {
                Some(Action::Release) => release(),
                Some(Action::Wake) => busy.apply(),
                None => {}
            }
            // The release itself is no activity.
            before = cpu_time();
        }
    };
    let _ = std::thread::Builder::new().name("memory".to_owned()).spawn(watch);
}

impl Activity {
    /// What to do after an interval with this CPU time.
    fn after(&mut self, cpu_time: Duration) -> Option<Action> {
        if cpu_time >= QUIET_CPU_TIME {
            return std::mem::take(self).is_at_rest.then_some(Action::Wake);
        }
        self.quiet_intervals += 1;
        if self.quiet_intervals < QUIET_INTERVALS {
            return None;
        }
        *self = Activity { quiet_intervals: 0, is_at_rest: true };
        Some(Action::Release)
    }
}

impl Settings {
    fn current() -> Settings {
        let unused: c_ulong = 0;
        // SAFETY: this option takes four integers, and changes nothing.
        let disabled = unsafe { prctl(PR_GET_THP_DISABLE, unused, unused, unused, unused) };
        // SAFETY: it loads a number atomically.
        let purge_min_kib = unsafe { mi_option_get(PURGE_MIN_KIB) };
        Settings { has_huge_pages: disabled == 0, purge_min_kib }
    }

    fn apply(self) {
        let (disables, unused): (c_ulong, c_ulong) = ((!self.has_huge_pages).into(), 0);
        // SAFETY: this option takes four integers, and changes only how pages are backed.
        unsafe { prctl(PR_SET_THP_DISABLE, disables, unused, unused, unused) };
        // SAFETY: it stores a number atomically.
        unsafe { mi_option_set(PURGE_MIN_KIB, self.purge_min_kib) };
    }
}

fn release() {
    Settings { has_huge_pages: false, purge_min_kib: SLICE_KIB }.apply();
    // mimalloc visits an arena only if a range of it was freed since its last visit.
    drop(std::hint::black_box(Vec::<u8>::with_capacity(LARGE_BLOCK_BYTES)));
    // SAFETY: any thread may call it at any time. It touches no block that is in use.
    unsafe { mi_collect(true) };
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_released_after_quiet_intervals_in_a_row() {
        let mut activity = Activity::default();
        let mut after = |intervals, cpu_time| -> Vec<Action> {
            (0..intervals).filter_map(|_| activity.after(cpu_time)).collect()
        };
        let quiet = QUIET_CPU_TIME / 2;
        assert_eq!(after(QUIET_INTERVALS - 1, quiet), []);
        assert_eq!(after(1, QUIET_CPU_TIME), []);
        assert_eq!(after(QUIET_INTERVALS - 1, quiet), []);
        assert_eq!(after(QUIET_INTERVALS + 1, quiet), [Action::Release; 2]);
        assert_eq!(after(2, QUIET_CPU_TIME), [Action::Wake]);
    }
}
