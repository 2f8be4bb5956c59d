//! The clocks of a real node.
//!
//! The monotonic clock is CLOCK_BOOTTIME: it cannot be set, and runs on while the machine sleeps.
//! The wall clock takes part in no decision. Chaos runs can falsify both (`injected_faults`).

use crate::runtime::injected_faults::injected;
use clocks::{Monotonic, WallTime};
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Monotonic time since the machine booted.
#[must_use]
pub fn monotonic_now() -> Monotonic {
    let real = real_monotonic_now();
    injected().map_or(real, |faults| faults.monotonic(real))
}

/// Monotonic time without injected faults.
pub(crate) fn real_monotonic_now() -> Monotonic {
    read(ClockId::Boottime)
}

/// The processor time that the calling thread has taken. A busy machine does not make it longer.
#[must_use]
pub fn processor_time() -> Monotonic {
    read(ClockId::ThreadCPUTime)
}

/// How long the calling thread has waited for a core. `None` if the kernel does not tell.
#[must_use]
pub fn run_queue_time() -> Option<Duration> {
    let fields = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    fields.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
}

fn read(clock: ClockId) -> Monotonic {
    let now = clock_gettime(clock);
    let seconds = u64::try_from(now.tv_sec).expect("the time since boot is not negative");
    let nanos = u64::try_from(now.tv_nsec).expect("nanoseconds are not negative");
    Monotonic(seconds * 1_000_000_000 + nanos)
}

/// The time of the wall clock; times before 1970 count as 1970.
#[must_use]
pub fn wall_now() -> WallTime {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let real = WallTime(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX));
    injected().map_or(real, |faults| faults.wall(real, real_monotonic_now()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn monotonic_time_passes() {
        let before = monotonic_now();
        std::thread::sleep(Duration::from_millis(2));
        assert!(monotonic_now().since(before) >= Duration::from_millis(2));
        assert!(wall_now().0 > 1_700_000_000_000);
    }
}
