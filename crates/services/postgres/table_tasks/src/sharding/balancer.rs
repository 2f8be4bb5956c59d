//! Balancer: moves rows to other groups when some members keep much more than others.
//!
//! It works at the leader of the first group. Load is no reason to move single tables: transactions
//! over several groups make the busiest node busier. Not here: which rows move (`size_balancer`),
//! and moves and splits of databases by load (`homes`).

use crate::Tables;
use crate::limits::{BUSY_NODE, SAMPLED_CHANGES, SPREAD_INTERVAL};
use crate::settlement::LastWaitReason;
use crate::sharding::shard_moves::older_members;
use crate::sharding::size_balancer::SizeBalancer;
use clocks::GroupId;
use sql_rows::{Reader, Span, Timestamp};
use sql_transactions::{Changed, Route, RowSnapshot, Weights};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, StoreFailure};
use tasks::{Host, SharedHost};

/// When rows move by themselves.
#[derive(Clone, Copy, Debug)]
pub struct SpreadLimits {
    /// How often the groups are compared.
    pub interval: Duration,
    /// Bytes from which tables spread by size.
    pub large: u64,
    /// Whether whole databases move because of their load. `None`: only in a cluster that has begun
    /// with homes, since the sessions of a moved database do not survive their leader.
    pub moves_databases: Option<bool>,
    /// The work per second from which they move away from a node: see [`sql_transactions::Work`].
    pub busy: u64,
}

impl Default for SpreadLimits {
    fn default() -> SpreadLimits {
        SpreadLimits {
            interval: SPREAD_INTERVAL,
            large: 1 << 30,
            moves_databases: None,
            busy: BUSY_NODE,
        }
    }
}

/// The numbers of storages that have to stay together.
pub type Family = BTreeSet<u32>;

/// Knows which storages belong together.
pub type Families = fn(Arc<dyn RowSnapshot>) -> Option<Vec<Family>>;

/// One group, as it was at one moment.
pub(crate) struct Seen {
    pub(crate) group: GroupId,
    pub(crate) sizes: Weights,
    pub(crate) has_hold: bool,
    /// Whether a move into it leaves its horizon alone.
    pub(crate) has_begun: bool,
}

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
    let mut by_size = SizeBalancer::new(limits.large);
    loop {
        host.pause(limits.interval).await;
        let first = balancer.tables.find_first(&*host).ok().flatten();
        let leads = first.is_some_and(|first| host.leads(first).is_some());
        if !leads || !older_members(&*host).is_ok_and(|older| older.is_empty()) {
            by_size = SizeBalancer::new(limits.large);
        } else if balancer.look().await.is_ok() {
            by_size.run_round(&balancer).await;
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
                Ok(Seen {
                    group: *group,
                    sizes: reader.sizes()?,
                    has_hold: reader.oldest_hold()?.is_some(),
                    has_begun: reader.horizon() > Timestamp(0),
                })
            });
            seen.collect()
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
        read(&*self.host, move |engine| Reader::open(engine, group)?.last_changes(SAMPLED_CHANGES))
            .await
    }

    /// The number of members. There is up to one group with tables for each.
    pub(crate) fn members(&self) -> Result<u32, String> {
        let members = self.host.cluster().and_then(|core| core.members());
        Ok(members.map_err(|error| error.to_string())?.len() as u32)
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
