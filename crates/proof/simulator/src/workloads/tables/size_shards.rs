//! Splits and merges by size, at tiny sizes, and their judge: no range goes back and forth.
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
use sql_rows::{Command, ShardCommand, Span, Timestamp};
use sql_transactions::is_detached;
use std::collections::BTreeMap;
use std::time::Duration;
use table_tasks::SpreadLimits;

/// Rows move by themselves to other groups much sooner than in production.
const LIMITS: SpreadLimits = SpreadLimits {
    interval: Duration::from_millis(400),
    large: 3_000,
    moves_databases: Some(false),
    busy: 10,
};

/// How often exactly the same range may leave one group within this time. Writes, migrations and
/// new placements may bring it back.
const DEPARTURES_MAX: usize = 3;
const WINDOW: u64 = 4 * SECOND;

#[derive(Default)]
struct SizeJudge {
    /// The group in which each border was made.
    origins: BTreeMap<Bytes, GroupId>,
    /// Whether clients move rows too, which may undo any split.
    has_movers: bool,
    /// The recent departures, each with the time at which it ended.
    departures: BTreeMap<(GroupId, Span), BTreeMap<Timestamp, u64>>,
}

/// When rows move by themselves. With `shards`, clients move them too.
pub(crate) fn spread_limits(world: &mut World, shards: Feature) -> Option<SpreadLimits> {
    world.judges.of::<SizeJudge>().has_movers = world.swarm.features.contains(&shards);
    world.swarm.features.contains(&Feature::SIZE_SHARDS).then_some(LIMITS)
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
        Command::Shard(ShardCommand::Leave { span, since, .. }) if is_detached(span) => {
            let judge = judges.of::<SizeJudge>();
            let (times, now) =
                (judge.departures.entry((group, span.clone())).or_default(), committed.now.0);
            times.retain(|_, at| *at + WINDOW > now);
            times.insert(*since, now);
            if times.len() > DEPARTURES_MAX && !judge.has_movers {
                return violation(
                    "ranges come to rest",
                    format!("{span:?} left {group}: {times:?}"),
                );
            }
        }
        _ => {}
    }
    Ok(())
}
