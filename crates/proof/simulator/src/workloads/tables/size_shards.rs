//! Splits and merges by size, at tiny sizes, and their judge: once the clients have stopped, no
//! range goes back and forth.
//!
//! Not here: that the moves keep all rows, which the judges of tables and of SQL check.

use crate::cluster::judges::Judges;
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::World;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::Committed;
use bytes::Bytes;
use clocks::GroupId;
use determinism::SECOND;
use rows::{Command, ShardCommand, Span, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use table_tasks::SpreadLimits;
use transactions::is_detached;

/// Rows move by themselves to other groups much sooner than in production.
const BY_LOAD: SpreadLimits =
    SpreadLimits { interval: Duration::from_secs(3), busy: 12, large: None };
const BY_SIZE: SpreadLimits =
    SpreadLimits { interval: Duration::from_millis(400), busy: 12, large: Some(1_000) };

/// After the clients have stopped, the judge watches until nothing has moved for so long …
const QUIET: u64 = 3 * SECOND;
/// … but no longer than this: distant members need seconds for each move.
const WATCHED: u64 = 8 * SECOND;
/// How often one range may leave one group meanwhile. Last requests and new placements move some.
const DEPARTURES_MAX: usize = 3;

#[derive(Default)]
struct SizeJudge {
    /// The group in which each border was made.
    origins: BTreeMap<Bytes, GroupId>,
    /// Since when the clients have stopped.
    watched_since: Option<u64>,
    moved_at: u64,
    departures: BTreeMap<(GroupId, Span), BTreeSet<Timestamp>>,
}

/// When rows move by themselves. With `shards`, they do so at least for their load.
pub(crate) fn spread_limits(world: &World, shards: Feature) -> Option<SpreadLimits> {
    match [Feature::SIZE_SHARDS, shards].map(|one| world.swarm.features.contains(&one)) {
        [true, true] => Some(BY_SIZE),
        [true, false] => Some(SpreadLimits { busy: u64::MAX, ..BY_SIZE }),
        [false, has_shards] => has_shards.then_some(BY_LOAD),
    }
}

pub(super) fn on_committed(
    judges: &mut Judges,
    committed: &Committed<'_>,
    command: &Command,
) -> Result<(), Violation> {
    let group = committed.group;
    match command {
        Command::Shard(ShardCommand::Depart { span, to }) if is_detached(span) => {
            let origin = *judges.of::<SizeJudge>().origins.entry(span.end.clone()).or_insert(group);
            judges.marks.reach(if origin == *to { Mark::RangeReturned } else { Mark::RangeSplit });
        }
        Command::Shard(ShardCommand::Leave { span, since, .. }) => {
            let judge = judges.of::<SizeJudge>();
            judge.moved_at = committed.now.0;
            if judge.watched_since.is_some() {
                let times = judge.departures.entry((group, span.clone())).or_default();
                times.insert(*since);
                if times.len() > DEPARTURES_MAX {
                    let detail = format!("{span:?} has left {group} at {times:?}");
                    return violation("ranges come to rest", detail);
                }
            }
        }
        _ => {}
    }
    Ok(())
}

/// Whether the judge has watched for long enough. It is first asked when the clients stop.
pub(super) fn is_settled(world: &mut World) -> bool {
    if !world.swarm.features.contains(&Feature::SIZE_SHARDS) {
        return true;
    }
    let (now, judge) = (world.heap.now().0, world.judges.of::<SizeJudge>());
    let since = *judge.watched_since.get_or_insert(now);
    now >= (judge.moved_at.max(since) + QUIET).min(since + WATCHED)
}
