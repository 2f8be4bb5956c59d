//! Balancer: moves rows to other groups when one group has much more to do than another, or, if not
//! all members keep all groups, much more to keep.
//!
//! It works at the leader of the first group, and moves one part at a time. What moves is decided
//! in `sql_transactions`, `load_balance`. Not here: moves by size (`size_balancer`), which go
//! first.

use crate::limits::SPREAD_INTERVAL;
use crate::settlement::LastWaitReason;
use crate::sharding::shard_moves::older_members;
use crate::sharding::size_balancer::SizeBalancer;
use crate::{Tables, found_groups};
use clocks::GroupId;
use sql_rows::{Reader, Span, Timestamp};
use sql_transactions::{
    Changed, LoadMove, Route, RowSnapshot, Weights, choose_load_move, from, is_anchored, middle,
    weigh,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, StoreFailure};
use tasks::{Host, SharedHost};

/// When rows move by themselves.
#[derive(Clone, Copy, Debug)]
pub struct SpreadLimits {
    /// How often the groups are compared.
    pub interval: Duration,
    /// Entries of its log that a busy group writes in a second, at least, twice in a row.
    pub busy: u64,
    /// Bytes from which tables spread by size. `None`: they neither split nor merge by size.
    pub large: Option<u64>,
}

impl Default for SpreadLimits {
    fn default() -> SpreadLimits {
        SpreadLimits { interval: SPREAD_INTERVAL, busy: 1000, large: Some(1 << 30) }
    }
}

/// The numbers of storages that have to stay together.
pub type Family = BTreeSet<u32>;

/// Knows which storages belong together.
pub type Families = fn(Arc<dyn RowSnapshot>) -> Option<Vec<Family>>;

/// After a move, as many comparisons are left out.
const REST: u32 = 5;
/// Rows whose changes are looked at.
const SAMPLE: usize = 10_000;

/// One group, as it was at one moment.
pub(crate) struct Seen {
    pub(crate) group: GroupId,
    applied: u64,
    pub(crate) sizes: Weights,
    pub(crate) has_hold: bool,
    /// Whether a move into it leaves its horizon alone.
    pub(crate) has_begun: bool,
}

/// What moves, and where.
type Move = (Vec<Span>, GroupId);

pub(crate) struct Balancer {
    pub(crate) host: SharedHost,
    pub(crate) tables: Arc<Tables>,
    families: Families,
}

/// Works until it is dropped.
pub(crate) async fn run(
    (host, tables): (SharedHost, Arc<Tables>),
    families: Families,
    limits: SpreadLimits,
) {
    let balancer = Balancer { host: Arc::clone(&host), tables, families };
    let mut before: BTreeMap<GroupId, u64> = BTreeMap::new();
    let (mut since, mut was_busy, mut rest) = (host.now(), None, 0);
    let mut by_size = limits.large.map(SizeBalancer::new);
    loop {
        host.pause(limits.interval).await;
        let first = balancer.tables.find_first(&*host).ok().flatten();
        let leads = first.is_some_and(|first| host.leads(first).is_some());
        if !leads || !older_members(&*host).is_ok_and(|older| older.is_empty()) {
            before.clear();
            by_size = limits.large.map(SizeBalancer::new);
            continue;
        }
        let Ok(seen) = balancer.look().await else { continue };
        let now = host.now();
        let seconds = now.since(std::mem::replace(&mut since, now)).as_secs().max(1);
        let rate = |one: &Seen| {
            let last = before.get(&one.group).copied().unwrap_or(one.applied);
            one.applied.saturating_sub(last) / seconds
        };
        let rates: BTreeMap<GroupId, u64> = seen.iter().map(|one| (one.group, rate(one))).collect();
        before = seen.iter().map(|one| (one.group, one.applied)).collect();
        let busiest = rates.iter().max_by_key(|(_, rate)| **rate);
        let busiest = busiest.filter(|(_, rate)| **rate >= limits.busy).map(|(group, _)| *group);
        let is_busy_still = busiest.is_some() && busiest == was_busy;
        was_busy = busiest;
        if let Some(by_size) = &mut by_size
            && by_size.run_round(&balancer).await
        {
            // The entries of these moves are no load.
            before.clear();
            continue;
        }
        if rest > 0 {
            rest -= 1;
            continue;
        }
        // A group that gets its first rows ends older snapshots, and rows move with all versions.
        if seen.iter().any(|one| one.has_hold) {
            continue;
        }
        let Some(busy) = busiest.filter(|_| is_busy_still) else { continue };
        match balancer.by_load(busy, &rates, by_size.as_ref()).await {
            Ok(None) => {}
            Ok(Some((spans, to))) => {
                tracing::info!(%to, "rows move, since their group has more to do than others");
                rest = REST;
                if let Err(why) = balancer.tables.move_rows(&*host, &spans, Some(to.0)).await {
                    tracing::warn!("rows did not move to another group: {why}");
                }
            }
            Err(why) => tracing::debug!("groups with tables were not compared: {why}"),
        }
    }
}

/// Reads on a thread that may take long.
pub(crate) async fn read<T: Send + 'static>(
    host: &dyn Host,
    read: impl FnOnce(&Arc<dyn Engine>) -> Result<T, StoreFailure> + Send + 'static,
) -> Result<T, String> {
    let read = host.read(read).await.ok_or("the node stops")?;
    read.map_err(|failure| failure.to_string())
}

impl Balancer {
    /// The groups in use, the first one first.
    pub(crate) async fn look(&self) -> Result<Vec<Seen>, String> {
        let tables = Arc::clone(&self.tables);
        read(&*self.host, move |engine| {
            let opened = tables.open(engine, &BTreeSet::new())?;
            let seen = opened.readers.iter().map(|(group, reader)| {
                let (applied, sizes) = (reader.applied().index, reader.sizes()?);
                Ok(Seen {
                    group: *group,
                    applied,
                    sizes,
                    has_hold: reader.oldest_hold()?.is_some(),
                    has_begun: reader.horizon() > Timestamp(0),
                })
            });
            seen.collect()
        })
        .await
    }

    /// The families that can move whole, and the last changes in a group.
    async fn habits(&self, group: GroupId) -> Result<(Vec<Family>, Vec<Changed>), String> {
        let snapshot = self.tables.read(&self.host, &LastWaitReason::default()).await?;
        let families = self.families;
        read(&*self.host, move |engine| {
            let mut families = families(Arc::new(snapshot)).unwrap_or_default();
            families.retain(|family| !is_anchored(family));
            Ok((families, Reader::open(engine, group)?.last_changes(SAMPLE)?))
        })
        .await
    }

    /// All families. `None` if they cannot be read now.
    pub(crate) async fn families(&self) -> Result<Option<Vec<Family>>, String> {
        let snapshot = self.tables.read(&self.host, &LastWaitReason::default()).await?;
        let families = self.families;
        read(&*self.host, move |_| Ok(families(Arc::new(snapshot)))).await
    }

    pub(crate) async fn last_changes(&self, group: GroupId) -> Result<Vec<Changed>, String> {
        read(&*self.host, move |engine| Reader::open(engine, group)?.last_changes(SAMPLE)).await
    }

    /// The number of members. There is up to one group with tables for each.
    pub(crate) fn members(&self) -> Result<u32, String> {
        let members = self.host.cluster().and_then(|core| core.members());
        Ok(members.map_err(|error| error.to_string())?.len() as u32)
    }

    async fn by_load(
        &self,
        busy: GroupId,
        rates: &BTreeMap<GroupId, u64>,
        by_size: Option<&SizeBalancer>,
    ) -> Result<Option<Move>, String> {
        let all = found_groups(&*self.host, self.members()?).await?;
        let rate = |group: &GroupId| rates.get(group).copied().unwrap_or(0);
        let others = all.into_iter().filter(|group| *group != busy);
        let Some(to) = others.min_by_key(rate) else { return Ok(None) };
        let (families, last) = self.habits(busy).await?;
        let weights = weigh(&last);
        let total: u64 = weights.values().sum();
        // In the unit of the weights.
        let other = total * rate(&to) / rate(&busy).max(1);
        let spans = match choose_load_move(&weights, other, &families, &last) {
            Some(LoadMove::Whole(family)) => whole(&family),
            Some(LoadMove::Part(storage, _)) => {
                middle(storage, &last).map(from).into_iter().collect()
            }
            None => Vec::new(),
        };
        let mut spans = self.within(&spans, busy).unwrap_or_default();
        if let Some(by_size) = by_size {
            spans = by_size.tolerated(spans, [busy, to]);
        }
        Ok((!spans.is_empty()).then_some((spans, to)))
    }

    /// The parts of these spans that a group has. `None`: there are none.
    pub(crate) fn within(&self, spans: &[Span], group: GroupId) -> Option<Vec<Span>> {
        let routes = self.tables.routes()?;
        let pieces = spans.iter().flat_map(|span| routes.cut(span));
        let there = pieces.filter(|(_, route)| *route == Route::In(group)).map(|(piece, _)| piece);
        let there: Vec<Span> = there.collect();
        (!there.is_empty()).then_some(there)
    }
}

fn whole(family: &Family) -> Vec<Span> {
    family.iter().map(|storage| Span::prefix(&storage.to_be_bytes())).collect()
}
