//! Balancer: moves rows to other groups when one group has much more to do than another, or, if not
//! all members keep all groups, much more to keep.
//!
//! It works at the leader of the first group, and moves one part at a time. What moves is decided
//! in `transactions`, relief.

use crate::settlement::MetObstacle;
use crate::shard_moves::older_members;
use crate::{Tables, found_groups};
use clocks::GroupId;
use rows::{Reader, Span};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, StoreFailure};
use tasks::SharedHost;
use transactions::{Changed, Relief, Route, RowView, Weights, from, middle, relief, weigh};

/// When rows move by themselves.
#[derive(Clone, Copy, Debug)]
pub struct SpreadLimits {
    /// How often the groups are compared.
    pub interval: Duration,
    /// Entries of its log that a busy group writes in a second, at least, twice in a row.
    pub busy: u64,
    /// Bytes that a large group has more than a small one.
    pub large: u64,
}

impl Default for SpreadLimits {
    fn default() -> SpreadLimits {
        SpreadLimits { interval: Duration::from_secs(60), busy: 1000, large: 1 << 30 }
    }
}

/// The numbers of storages that have to stay together.
pub type Family = BTreeSet<u32>;

/// Knows which storages belong together.
pub type Families = fn(Arc<dyn RowView>) -> Option<Vec<Family>>;

/// Members that keep each group.
const COPIES: usize = 3;
/// After a move, as many comparisons are left out.
const REST: u32 = 5;
/// Rows whose changes are looked at.
const SAMPLE: usize = 10_000;

/// One group, as it was at one moment.
struct Seen {
    group: GroupId,
    applied: u64,
    sizes: Weights,
    has_hold: bool,
}

/// What moves, and where.
type Move = (Vec<Span>, GroupId);

struct Balancer {
    host: SharedHost,
    tables: Arc<Tables>,
    families: Families,
    limits: SpreadLimits,
}

/// Works until it is dropped.
pub(crate) async fn run(
    (host, tables): (SharedHost, Arc<Tables>),
    families: Families,
    limits: SpreadLimits,
) {
    let balancer = Balancer { host: Arc::clone(&host), tables, families, limits };
    let mut before: BTreeMap<GroupId, u64> = BTreeMap::new();
    let (mut since, mut was_busy, mut rest) = (host.now(), None, 0);
    loop {
        host.pause(limits.interval).await;
        let first = balancer.tables.find_first(&*host).ok().flatten();
        let leads = first.is_some_and(|first| host.leads(first).is_some());
        if !leads || !older_members(&*host).is_ok_and(|older| older.is_empty()) {
            before.clear();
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
        if rest > 0 {
            rest -= 1;
            continue;
        }
        // A group that gets its first rows ends older snapshots, and rows move with all versions.
        if seen.iter().any(|one| one.has_hold) {
            continue;
        }
        let decided = match busiest.filter(|_| is_busy_still) {
            Some(busy) => balancer.by_load(busy, &rates).await,
            None => balancer.by_size(&seen, &rates).await,
        };
        match decided {
            Ok(None) => {}
            Ok(Some((spans, to))) => {
                tracing::info!(%to, "rows move, since their group has more than others");
                rest = REST;
                if let Err(why) = balancer.tables.move_rows(&*host, &spans, Some(to.0)).await {
                    tracing::warn!("rows did not move to another group: {why}");
                }
            }
            Err(why) => tracing::debug!("groups with tables were not compared: {why}"),
        }
    }
}

impl Balancer {
    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Arc<dyn Engine>) -> Result<T, StoreFailure> + Send + 'static,
    ) -> Result<T, String> {
        let read = self.host.read(read).await.ok_or("the node stops")?;
        read.map_err(|failure| failure.to_string())
    }

    async fn look(&self) -> Result<Vec<Seen>, String> {
        let tables = Arc::clone(&self.tables);
        self.read(move |engine| {
            let opened = tables.open(engine, &BTreeSet::new())?;
            let seen = opened.readers.iter().map(|(group, reader)| {
                let (applied, sizes) = (reader.applied().index, reader.sizes()?);
                Ok(Seen {
                    group: *group,
                    applied,
                    sizes,
                    has_hold: reader.oldest_hold()?.is_some(),
                })
            });
            seen.collect()
        })
        .await
    }

    /// The families of tables, and the last changes in a group.
    async fn habits(&self, group: GroupId) -> Result<(Vec<Family>, Vec<Changed>), String> {
        let view = self.tables.read(&self.host, &MetObstacle::default()).await?;
        let families = self.families;
        self.read(move |engine| {
            let families = families(Arc::new(view)).unwrap_or_default();
            Ok((families, Reader::open(engine, group)?.last_changes(SAMPLE)?))
        })
        .await
    }

    /// All groups with tables; there is one for each member.
    async fn all_groups(&self) -> Result<(Vec<GroupId>, usize), String> {
        let members = self.host.cluster().and_then(|core| core.members());
        let members = members.map_err(|error| error.to_string())?.len();
        Ok((found_groups(&*self.host, members as u32).await?, members))
    }

    async fn by_load(
        &self,
        busy: GroupId,
        rates: &BTreeMap<GroupId, u64>,
    ) -> Result<Option<Move>, String> {
        let (all, _) = self.all_groups().await?;
        let rate = |group: &GroupId| rates.get(group).copied().unwrap_or(0);
        let others = all.into_iter().filter(|group| *group != busy);
        let Some(to) = others.min_by_key(rate) else { return Ok(None) };
        let (families, last) = self.habits(busy).await?;
        let weights = weigh(&last);
        let total: u64 = weights.values().sum();
        // In the unit of the weights.
        let other = total * rate(&to) / rate(&busy).max(1);
        let spans = match relief(&weights, other, &families, &last) {
            Some(Relief::Whole(family)) => whole(&family),
            Some(Relief::Part(storage, _)) => {
                middle(storage, &last).map(from).into_iter().collect()
            }
            None => Vec::new(),
        };
        Ok(self.within(&spans, busy).map(|spans| (spans, to)))
    }

    async fn by_size(
        &self,
        seen: &[Seen],
        rates: &BTreeMap<GroupId, u64>,
    ) -> Result<Option<Move>, String> {
        let rate = |group: &GroupId| rates.get(group).copied().unwrap_or(0);
        let size = |one: &Seen| one.sizes.values().sum::<u64>();
        let Some(largest) = seen.iter().max_by_key(|one| size(one)) else { return Ok(None) };
        if size(largest) < self.limits.large {
            return Ok(None);
        }
        let (all, members) = self.all_groups().await?;
        let size_of = |group: &GroupId| seen.iter().find(|one| one.group == *group).map_or(0, size);
        let others = all.into_iter().filter(|group| *group != largest.group);
        let smallest = others.min_by_key(size_of);
        let Some(to) = smallest.filter(|_| members > COPIES) else { return Ok(None) };
        if size(largest) < size_of(&to) + self.limits.large {
            return Ok(None);
        }
        let (families, last) = self.habits(largest.group).await?;
        let spans = match relief(&largest.sizes, size_of(&to), &families, &last) {
            Some(Relief::Whole(family)) => whole(&family),
            Some(Relief::Part(storage, bytes)) => {
                let group = largest.group;
                let end =
                    self.read(move |engine| Reader::open(engine, group)?.beginning(storage, bytes));
                end.await?.into_iter().collect()
            }
            None => Vec::new(),
        };
        let Some(spans) = self.within(&spans, largest.group) else { return Ok(None) };
        // A group that becomes busy would give it back.
        let moved = last.iter().flatten().filter(|key| spans.iter().any(|span| span.contains(key)));
        let all = last.iter().map(Vec::len).sum::<usize>().max(1) as u64;
        let more = rate(&largest.group) * moved.count() as u64 / all;
        Ok((rate(&to) + more < self.limits.busy).then_some((spans, to)))
    }

    /// The parts of these spans that a group has. `None`: there are none.
    fn within(&self, spans: &[Span], group: GroupId) -> Option<Vec<Span>> {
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
