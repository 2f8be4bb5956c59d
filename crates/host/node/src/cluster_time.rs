//! Cluster Time: members read each other's wall clocks, so that one wrong clock decides nothing.
//!
//! Each member keeps the majority's time as an offset from its monotonic clock, which cannot be
//! set. [`crate::wall_now`] returns that time whenever the machine's clock is far from it, so a
//! clock that jumps has no effect even before the next measurement. Without a majority, the last
//! offset stays.
//!
//! Invariants: members tell their machines' clocks, never corrected ones. A member corrects only
//! the times that it issues; stamps of others are taken as they are, or replicas would differ.

mod majority;

use crate::runtime::boot_clock::{machine_wall_now, real_monotonic_now};
use crate::task_host::CallKind;
use crate::{MetricFamily, NodeHandle, wall_now};
use bytes::Bytes;
use clocks::{NodeId, WallTime};
use diagnosis::ClockReport;
use majority::{Majority, Reading};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};
use tasks::join::all;

const FEATURE_LEVEL: u32 = 7;
/// A machine's clock that is at most so far from the majority's time is used as it is.
const TOLERANCE_MS: u64 = 250;
const INTERVAL: Duration = Duration::from_secs(2);
/// A node that starts measures as soon as it reaches a majority.
const STARTING_INTERVAL: Duration = Duration::from_millis(20);
const STARTING_TIME: Duration = Duration::from_secs(5);
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// In the data directory while the clock is wrong: the boot's id and [`EPOCH`].
const OFFSET_FILE: &str = "clock-offset";
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// An *epoch* is the wall time, in milliseconds, at which the monotonic clock was zero. This one is
/// by the majority's clocks. Like the clocks, these values belong to the process.
static EPOCH: AtomicI64 = AtomicI64::new(UNKNOWN);
/// The latest epoch that the clocks of a majority had certainly reached.
static REACHED_EPOCH: AtomicI64 = AtomicI64::new(UNKNOWN);
/// See [`ClockReport::disagreement_ms`].
static DISAGREEMENT_MS: AtomicI64 = AtomicI64::new(0);
/// Whether there are other clocks to compare with, as of the last measurement.
static IS_COMPARED: AtomicBool = AtomicBool::new(false);
const UNKNOWN: i64 = i64::MIN;

/// Takes and returns the time since 1970.
pub(crate) fn corrected(machine: Duration) -> Duration {
    let epoch = EPOCH.load(Ordering::Relaxed);
    if epoch == UNKNOWN {
        return machine;
    }
    let micros = epoch.saturating_mul(1000).saturating_add((real_monotonic_now().0 / 1000) as i64);
    let majority = Duration::from_micros(micros.max(0).unsigned_abs());
    let is_near = machine.abs_diff(majority) <= Duration::from_millis(TOLERANCE_MS);
    if is_near { machine } else { majority }
}

/// A date that the clocks of a majority have reached. `None` until they have been read.
#[must_use]
pub fn agreed_date() -> Option<WallTime> {
    if IS_COMPARED.load(Ordering::Relaxed) { reached_date() } else { Some(wall_now()) }
}

fn reached_date() -> Option<WallTime> {
    let epoch = Some(REACHED_EPOCH.load(Ordering::Relaxed)).filter(|epoch| *epoch != UNKNOWN)?;
    Some(wall_now().min(WallTime(epoch.saturating_add(monotonic_ms()).max(0).unsigned_abs())))
}

impl NodeHandle {
    /// The date by which data is deleted for its age. The clocks of a majority have come so far.
    /// It lags while a member cannot tell whether its own clock is right.
    #[must_use]
    pub fn expiry_date(&self) -> WallTime {
        match self.compared_voters() {
            Some(_) => reached_date().unwrap_or(WallTime(0)),
            None => wall_now(),
        }
    }

    pub(crate) fn on_clock_call(&self) -> Bytes {
        Bytes::copy_from_slice(&machine_ms().to_be_bytes())
    }

    /// `None` before the first measurement.
    pub(crate) fn clock_report(&self) -> Option<ClockReport> {
        let disagreement_ms = DISAGREEMENT_MS.load(Ordering::Relaxed).unsigned_abs();
        Some(ClockReport { offset_ms: offset_ms()?, disagreement_ms })
    }

    pub(crate) fn render_clock(&self, text: &mut String) {
        let help = "How far this machine's wall clock is ahead of the majority's time.";
        let mut offset = MetricFamily::gauge(text, "quorate_clock_offset_seconds", help);
        offset.sample(&[], offset_ms().unwrap_or(0) as f64 / 1000.0);
    }

    /// `None` if the machine's clock counts: it is the only one, or the members cannot compare.
    fn compared_voters(&self) -> Option<Vec<NodeId>> {
        let list = self.shared.member_list.borrow();
        let voters = list.members.iter().filter(|listed| !listed.learner);
        let voters: Vec<NodeId> = voters.map(|listed| listed.member.id).collect();
        (list.feature_level >= FEATURE_LEVEL && voters != [self.member_id()]).then_some(voters)
    }

    async fn read_clock_of(&self, member: NodeId) -> Option<Reading> {
        if member == self.member_id() {
            return Some(read_own_clock());
        }
        self.connected_for(member)?;
        let sent_ms = monotonic_ms();
        let call = self.call_as(CallKind::Clock, member, &[]);
        let answer = tokio::time::timeout(CALL_TIMEOUT, call).await.ok()??;
        Some(Reading::of(i64::from_be_bytes(*answer.first_chunk()?), sent_ms, monotonic_ms()))
    }

    /// Returns false unless the time is settled: too few members have answered, their clocks
    /// disagree, or they cannot compare them yet.
    async fn measure_time(&self) -> bool {
        let voters = self.compared_voters();
        IS_COMPARED.store(voters.is_some(), Ordering::Relaxed);
        let Some(voters) = voters else {
            [&EPOCH, &REACHED_EPOCH].iter().for_each(|it| it.store(UNKNOWN, Ordering::Relaxed));
            return self.shared.member_list.borrow().feature_level >= FEATURE_LEVEL;
        };
        let calls: Vec<_> = voters.iter().map(|voter| self.read_clock_of(*voter)).collect();
        let readings: Vec<Reading> = all(calls).await.into_iter().flatten().collect();
        let Some(majority) = Majority::of(&readings, voters.len()) else { return false };
        let before = match EPOCH.load(Ordering::Relaxed) {
            UNKNOWN => read_own_clock().earliest,
            epoch => epoch,
        };
        EPOCH.store(majority.nearest_to(before), Ordering::Relaxed);
        REACHED_EPOCH.store(majority.reached(), Ordering::Relaxed);
        DISAGREEMENT_MS.store(majority.disagreement_ms(), Ordering::Relaxed);
        majority.disagreement_ms().unsigned_abs() <= TOLERANCE_MS
    }
}

/// Keeps the offset of a wrong clock for a node that starts again without a majority. It is void
/// after a reboot, which restarts the monotonic clock and often sets the wall clock.
#[derive(Clone)]
pub(crate) struct OffsetFile {
    path: PathBuf,
    boot: String,
    /// The epoch that the file has.
    kept: Option<i64>,
}

impl OffsetFile {
    /// Makes the kept offset the current one. Call it before clients are served.
    pub(crate) fn resume(data_dir: &Path) -> OffsetFile {
        let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
        let (path, boot) = (data_dir.join(OFFSET_FILE), read(Path::new(BOOT_ID)).trim().to_owned());
        let kept = parse(&read(&path), &boot);
        kept.iter().for_each(|epoch| EPOCH.store(*epoch, Ordering::Relaxed));
        OffsetFile { path, boot, kept }
    }

    /// Also tells the log.
    fn update(&mut self) {
        let offset_ms = offset_ms().unwrap_or(0);
        let epoch = EPOCH.load(Ordering::Relaxed);
        let is_kept = self.kept.is_some_and(|kept| kept.abs_diff(epoch) <= TOLERANCE_MS);
        let updated = if offset_ms.unsigned_abs() > TOLERANCE_MS && !is_kept {
            tracing::warn!(offset_ms, "this machine's clock is wrong; the majority's time is used");
            self.kept = Some(epoch);
            std::fs::write(&self.path, format!("{} {epoch}\n", self.boot))
        } else if offset_ms.unsigned_abs() <= TOLERANCE_MS / 2 && self.kept.take().is_some() {
            tracing::info!("this machine's clock agrees with the majority again");
            std::fs::remove_file(&self.path)
        } else {
            Ok(())
        };
        if let Err(error) = updated {
            tracing::warn!("cannot update {}: {error}", self.path.display());
        }
    }
}

fn parse(text: &str, boot: &str) -> Option<i64> {
    let (written_in, epoch) = text.strip_suffix('\n')?.split_once(' ')?;
    epoch.parse().ok().filter(|_| written_in == boot && !boot.is_empty())
}

/// The task of each node.
pub(crate) async fn run(node: NodeHandle, mut file: OffsetFile) {
    let (started, mut is_measured) = (Instant::now(), false);
    loop {
        // The first call to a member has to connect, so a second round follows at once.
        let is_starting = !is_measured && started.elapsed() < STARTING_TIME;
        is_measured |= node.measure_time().await;
        let pause = match (is_starting, agreed_date()) {
            (true, _) => STARTING_INTERVAL,
            // Expiries wait for this time, but a majority may be long in coming.
            (false, None) => (started.elapsed() / 50).clamp(STARTING_INTERVAL, INTERVAL),
            (false, Some(_)) => INTERVAL,
        };
        file.update();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = node.stopping() => return,
        }
    }
}

/// How far the machine's clock is ahead of the majority's time.
fn offset_ms() -> Option<i64> {
    let (epoch, own) = (EPOCH.load(Ordering::Relaxed), read_own_clock());
    (epoch != UNKNOWN).then(|| epoch.clamp(own.earliest, own.latest).saturating_sub(epoch))
}

fn read_own_clock() -> Reading {
    let before_ms = monotonic_ms();
    Reading::of(machine_ms(), before_ms, monotonic_ms())
}

fn machine_ms() -> i64 {
    i64::try_from(machine_wall_now().as_millis()).unwrap_or(i64::MAX)
}

fn monotonic_ms() -> i64 {
    (real_monotonic_now().0 / 1_000_000) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_counts_only_if_it_is_whole_and_of_this_boot() {
        assert_eq!(parse("b1 1700\n", "b1"), Some(1700));
        for (text, boot) in [("b1 1700\n", "b2"), ("b1 17", "b1"), (" 1700\n", ""), ("", "b1")] {
            assert_eq!(parse(text, boot), None, "{text:?}");
        }
    }
}
