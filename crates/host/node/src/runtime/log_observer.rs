//! Metrics of the log machine: how far each log advanced in a turn, and what is sent to other
//! members.

use crate::handle::Shared;
use crate::metrics::meters::Meters;
use clocks::{GroupId, Monotonic};
use consensus::Body;
use replica::{LogMachine, LogMarks, PeerMessage};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Reads rely on a turn for this long at most.
const TRUSTED_FOR: Duration = Duration::from_secs(1);

/// While a group's marks stay the same, its lease is published again after this time.
const RENEWED_AFTER: Duration = Duration::from_millis(100);

/// The position of each log after the last turn.
#[derive(Debug, Default)]
pub(super) struct LogObserver {
    seen: BTreeMap<GroupId, LogMarks>,
    renewed: Option<Monotonic>,
}

impl LogObserver {
    /// Call it after each turn of the log machine, before its effects are carried out.
    pub(super) fn observe(&mut self, machine: &LogMachine, shared: &Shared, now: Monotonic) {
        let renews = self.renewed.is_none_or(|renewed| now.since(renewed) >= RENEWED_AFTER);
        if renews {
            self.renewed = Some(now);
        }
        for (group, marks) in machine.marks() {
            if !renews && self.seen.get(&group) == Some(&marks) {
                continue;
            }
            let progress = shared.progress_of(group);
            // A sole voter's lease never ends. Its reads notice all the same if this thread hangs.
            let until = marks.reads_until.map(|until| until.min(now.after(TRUSTED_FOR)));
            progress.leased_reads.publish(until, marks.committed);
            let stages = &progress.marks;
            let seen = self.seen.insert(group, marks);
            let before = seen.unwrap_or_default();
            if marks.last != before.last {
                stages.appended.mark(marks.last, now);
            }
            if marks.durable != before.durable {
                progress.durable.store(marks.durable, Ordering::Release);
                stages.durable.mark(marks.durable, now);
            }
            if marks.committed != before.committed {
                stages.committed.mark(marks.committed, now);
            }
            // Entries that recovery found were not written now, so their time is not measured.
            if seen.is_some() {
                record(group, before, marks, shared, now);
            }
        }
    }
}

fn record(group: GroupId, before: LogMarks, marks: LogMarks, shared: &Shared, now: Monotonic) {
    let meters = &shared.meters;
    if marks.last > before.last {
        meters.log_append_entries.record(marks.last - before.last);
    }
    if group == GroupId::KEYSPACE && marks.committed > before.committed {
        // The oldest entry that is committed now has waited longest.
        let appended = shared.progress_of(group).marks.appended.reached(before.committed + 1);
        if let Some(appended) = appended {
            meters.commit.record(now.since(appended));
        }
    }
}

/// Records a message that is about to be sent.
pub(super) fn measure(message: &PeerMessage, meters: &Meters) {
    let PeerMessage::Consensus(message) = message else { return };
    match &message.body {
        Body::Append { entries, .. } if !entries.is_empty() => {
            meters.peer_append_entries.record(entries.len() as u64);
        }
        Body::SnapshotChunk { chunk, data, .. } => {
            if *chunk == 0 {
                meters.snapshot_sends.increment();
            }
            meters.snapshot_sent_bytes.add(data.len() as u64);
        }
        _ => {}
    }
}
