//! The clocks of a real node.
//!
//! The monotonic clock is CLOCK_BOOTTIME: it cannot be set, and runs on while the machine sleeps.
//! The wall clock is corrected by the majority's (`cluster_time`). Chaos runs can falsify both
//! (`injected_faults`).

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

/// The date: this machine's, unless that is far from the time of a majority of members.
#[must_use]
pub fn wall_now() -> WallTime {
    WallTime(u64::try_from(wall_since_epoch().as_millis()).unwrap_or(u64::MAX))
}

/// As [`wall_now`], with fractions of milliseconds.
#[must_use]
pub fn wall_since_epoch() -> Duration {
    crate::cluster_time::corrected(machine_wall_now())
}

/// The time since 1970 by this machine's clock; earlier times count as 1970.
pub(crate) fn machine_wall_now() -> Duration {
    let real = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let Some(faults) = injected() else { return real };
    let shown = faults.wall(WallTime(real.as_millis() as u64), real_monotonic_now());
    Duration::from_millis(shown.0) + Duration::from_nanos((real.subsec_nanos() % 1_000_000).into())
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
