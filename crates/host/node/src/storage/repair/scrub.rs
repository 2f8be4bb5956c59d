//! Scrub: the thread that reads all stored files now and then, so that damage is found while other
//! members still have sound copies (as ZFS and Ceph do).
//!
//! A slow pass begins every [`INTERVAL`]. A quick one follows any finding, since damage seldom
//! comes alone, and an operator can ask for one. The thread also finds the place of a failed read,
//! and tries again to repair values.

use crate::NodeHandle;
use crate::storage::damage::{Damage, DamageLog, FileKind};
use crate::storage::data_directory::DataDirectory;
use crate::storage::lsm_engine::LsmEngine;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

/// Time from the end of one pass to the next slow one.
const INTERVAL: Duration = Duration::from_secs(30 * 24 * 60 * 60);
/// Bytes that a slow pass reads in a second, and a quick one.
const SLOW_BYTES: u64 = 8 << 20;
const QUICK_BYTES: u64 = 128 << 20;
/// Findings start a quick pass at most so often.
const AFTER_FINDING_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// How often the thread looks for work, and how often values are tried again.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
const VALUES_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Scrub {
    pub(crate) node: NodeHandle,
    pub(crate) engine: Arc<LsmEngine>,
    pub(crate) directory: Arc<DataDirectory>,
}

impl Scrub {
    /// Runs until the node stops. Unpark the thread then.
    pub(crate) fn run(self) {
        let damage = self.damage();
        let mut scrubbed_at = self.directory.scrubbed_at();
        let (mut findings, mut after_finding): (u64, Option<Instant>) = (0, None);
        let mut tried_values = Instant::now();
        while !self.node.is_stopping() {
            let seconds = scrubbed_at.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
            damage.scrubbed_at.store(seconds.as_secs(), Ordering::Relaxed);
            std::thread::park_timeout(LOOK_INTERVAL);
            self.attend(&mut tried_values);
            let may_follow = after_finding.is_none_or(|at| at.elapsed() >= AFTER_FINDING_INTERVAL);
            if damage.findings() > findings && may_follow {
                after_finding = Some(Instant::now());
                damage.wants_scrub.store(true, Ordering::Release);
            }
            let is_wanted = damage.wants_scrub.swap(false, Ordering::AcqRel);
            if !is_wanted && !is_due(scrubbed_at, SystemTime::now()) {
                continue;
            }
            if self.pass(if is_wanted { QUICK_BYTES } else { SLOW_BYTES }, &mut tried_values) {
                (scrubbed_at, findings) = (SystemTime::now(), damage.findings());
                if let Err(sentence) = self.directory.scrub_has_ended() {
                    tracing::warn!("{sentence}");
                }
            }
        }
    }

    fn damage(&self) -> &DamageLog {
        &self.node.meters().damage
    }

    /// Does what cannot wait for the end of a pass.
    fn attend(&self, tried_values: &mut Instant) {
        let goes_on = || !self.node.is_stopping();
        self.engine.locate_damage(&mut |_| goes_on());
        if tried_values.elapsed() >= VALUES_INTERVAL {
            let released = |one: &&Damage| one.kind == FileKind::Log && !one.file.exists();
            for damage in self.damage().open().iter().filter(released) {
                self.damage().resolve(&damage.file, damage.offset);
            }
            self.engine.forget_merged_damage();
            self.engine.repair_values(&goes_on);
            *tried_values = Instant::now();
        }
    }

    /// Reads all files, so many bytes in a second. Returns whether it has come to their end.
    fn pass(&self, bytes_per_second: u64, tried_values: &mut Instant) -> bool {
        let damage = self.damage();
        let (before, mut total) = (damage.findings(), 0);
        // The log machine reads the log, which is short.
        damage.wants_log_scrub.store(true, Ordering::Release);
        if let Some(state) = self.node.leaderless() {
            state.scrub(&self.directory.journals(state.place(), &self.node.meters().damage));
        }
        let has_ended = self.engine.scrub(&mut |bytes| {
            total += bytes;
            self.attend(tried_values);
            let is_urgent =
                damage.findings() > before || damage.wants_scrub.load(Ordering::Acquire);
            let pace = if is_urgent { QUICK_BYTES } else { bytes_per_second };
            std::thread::park_timeout(Duration::from_secs_f64(bytes as f64 / pace as f64));
            !self.node.is_stopping()
        });
        if has_ended {
            let found = damage.findings() - before;
            tracing::info!(
                "the scrub has read {total} bytes, and found {found} new corrupt locations"
            );
        }
        has_ended
    }
}

/// Whether a slow pass is due. It is also if the last one seems to be far in the future, as after a
/// wrong clock.
fn is_due(scrubbed_at: SystemTime, now: SystemTime) -> bool {
    now.duration_since(scrubbed_at).unwrap_or_else(|ahead| ahead.duration()) >= INTERVAL
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_is_due_after_thirty_days_and_a_wrong_clock_does_not_put_it_off() {
        let (now, day) = (SystemTime::now(), Duration::from_secs(24 * 60 * 60));
        assert!(!is_due(now - 29 * day, now) && is_due(now - 30 * day, now));
        assert!(!is_due(now + day, now) && is_due(now + 365 * day, now));
    }
}
