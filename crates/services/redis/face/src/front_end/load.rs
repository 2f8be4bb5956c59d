//! The load of a front end, and which connections it passes on. Not here: moving them (`pool`).

use crate::limits::{BUSY_LOAD, JOINED_LOAD, OPEN_LOAD};
use clocks::Monotonic;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// The clocks of a front end's thread at one moment.
pub(super) struct Sample {
    pub(super) at: Instant,
    running: Monotonic,
    awake: Duration,
    without_core: Duration,
}

impl Sample {
    pub(super) fn of_this_thread() -> Sample {
        Sample {
            at: Instant::now(),
            running: node::processor_time(),
            awake: Handle::current().metrics().worker_total_busy_duration(0),
            without_core: node::run_queue_time().unwrap_or_default(),
        }
    }

    /// Waits for the disk count as load, since more threads would read in parallel. Waits for a
    /// core do not, since more threads would make them longer.
    pub(super) fn load_since(&self, before: &Sample) -> u32 {
        let without_core = self.without_core.saturating_sub(before.without_core);
        let occupied = (self.awake - before.awake).saturating_sub(without_core);
        let busy = occupied.max(self.running.since(before.running));
        (100.0 * busy.div_duration_f32(self.at - before.at)).min(100.0) as u32
    }
}

/// Connections that a front end passes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Transfer {
    /// The place of the receiver among the front ends.
    pub(super) to: usize,
    pub(super) connections: u32,
}

/// The front end for a new connection. `None` if all have enough to do.
pub(super) fn first_open(loads: &[u32]) -> Option<usize> {
    loads.iter().position(|load| *load < OPEN_LOAD)
}

/// What the front end at `own` passes on, of the `active` connections that caused its load.
pub(super) fn plan(loads: &[u32], own: usize, active: u32) -> Option<Transfer> {
    let load = loads[own];
    let transfer = if load >= BUSY_LOAD {
        let to = first_open(loads)?;
        let evening_out = (active * (load - loads[to])).div_ceil(2 * load);
        Transfer { to, connections: evening_out.min(active / 2) }
    } else {
        let to = loads[..own].iter().position(|earlier| earlier + load < JOINED_LOAD)?;
        Transfer { to, connections: active }
    };
    (transfer.connections > 0).then_some(transfer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_front_ends_share_their_connections_and_quiet_ones_join() {
        let moves = |to, connections| Some(Transfer { to, connections });
        assert_eq!(plan(&[BUSY_LOAD - 1, 0], 0, 50), None);
        assert_eq!(plan(&[BUSY_LOAD, 0], 0, 50), moves(1, 25));
        assert_eq!(plan(&[100, OPEN_LOAD, 40, 0], 0, 50), moves(2, 15));
        assert_eq!(plan(&[100, 0], 0, 1), None, "it would be as busy there");
        assert_eq!(plan(&[100, 90], 0, 50), None);
        assert_eq!(plan(&[BUSY_LOAD / 2; 2], 1, 25), None, "halves do not join again");
        assert_eq!(plan(&[60, 30, 20], 2, 9), moves(1, 9));
    }
}
