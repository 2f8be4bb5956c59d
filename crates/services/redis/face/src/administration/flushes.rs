//! Reports FLUSHDB, FLUSHALL and SWAPDB as destructive events.

use crate::connection::Connection;
use clocks::WallTime;
use node::audit::Outcome;
use redis_commands::{Answer, Call};
use tokio::time::Instant;

impl Connection {
    /// Reports those of the calls that have succeeded. They were sent after `begun`.
    pub(crate) fn report_flushes(&self, calls: &[Call], answers: &[Answer], begun: Instant) {
        for (call, answer) in calls.iter().zip(answers) {
            if let Answer::Status(_) = answer
                && let Some(what) = self.describe_flush(call)
            {
                // Rounded towards the past. Other calls are spared a look at the wall clock.
                let (now, took_ms) = (node::wall_now(), begun.elapsed().as_millis() as u64 + 1);
                let began = WallTime(now.0.saturating_sub(took_ms));
                self.node.report_destructive(began, &self.actor(), &what, Outcome::Ok);
            }
        }
    }

    pub(super) fn describe_flush(&self, call: &Call) -> Option<String> {
        let is_called = |name: &&str| call.arguments[0].eq_ignore_ascii_case(name.as_bytes());
        let name = ["FLUSHDB", "FLUSHALL", "SWAPDB"].into_iter().find(is_called)?;
        Some(match (name, &call.arguments[1..]) {
            _ if self.shared.slots.is_some() => format!("{name} in Redis Cluster"),
            ("FLUSHDB", _) => format!("FLUSHDB in Redis database {}", call.index()),
            ("SWAPDB", [one, other]) => {
                format!("SWAPDB {} {} in Redis", one.escape_ascii(), other.escape_ascii())
            }
            _ => format!("{name} in Redis"),
        })
    }
}
