//! Load Balancer: moves whole databases to other homes, if that relieves the busiest node.
//! Otherwise it may split one (`tenant_splits`).
//!
//! It works at the leader of the first group. Each round collects what the sessions of each
//! database have done at each member. An idle cluster founds no groups and logs nothing. Not here:
//! which databases move (`sql_transactions::LoadBalance`).

use super::tenant_splits::{Splits, Step};
use crate::limits::LOCK_CALL;
use crate::{SpreadLimits, Tables, found_groups, lock};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, NodeId};
use sql_rows::limits::HOMES_LEVEL;
use sql_transactions::{DatabaseLoad, HomeState, LoadBalance, Work};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use store::DecodeError;
use store::codec::{get_u32, get_u64};
use tasks::SharedHost;
use tasks::join::all;

/// The first byte of a call for the work of a member since the last such call.
pub(crate) const KIND: u8 = 68;

/// By database and member.
type AllWork = BTreeMap<u32, BTreeMap<NodeId, Work>>;

/// Works until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>), limits: SpreadLimits) {
    // The counts of the first round, and of one in which databases have moved, say nothing.
    let (mut is_steady, mut splits) = (false, Splits::default());
    loop {
        host.pause(limits.interval).await;
        let first = tables.find_first(&*host).ok().flatten();
        let first = first.filter(|first| host.leads(*first).is_some());
        let first = first.filter(|_| tables.has_level(&*host, HOMES_LEVEL));
        let Some((first, work)) = (match first {
            Some(first) => collect(&host).await.map(|work| (first, work)),
            None => None,
        }) else {
            is_steady = false;
            continue;
        };
        if std::mem::replace(&mut is_steady, true) {
            let balanced = balance((&host, &tables), (first, limits), work, &mut splits).await;
            is_steady = balanced.unwrap_or_else(|why| {
                tracing::warn!("databases were not balanced by load: {why}");
                false
            });
        }
    }
}

/// `None` if a member does not answer: its groups may just be changing their leaders.
async fn collect(host: &SharedHost) -> Option<AllWork> {
    let members = host.cluster().and_then(|core| core.members()).ok()?;
    let ask = async |member: NodeId| {
        let answer = host.within(LOCK_CALL, host.call(member, Bytes::from_static(&[KIND]))).await;
        Some((member, decode(answer??).ok()?))
    };
    let mut found = AllWork::new();
    let members: Vec<NodeId> = members.iter().map(|member| member.id).collect();
    for answer in all(members.into_iter().map(ask)).await {
        let (member, own) = answer?;
        own.into_iter()
            .for_each(|(of, work)| _ = found.entry(of).or_default().insert(member, work));
    }
    Some(found)
}

/// Begins the moves that are due. Returns whether the next round can use its counts.
async fn balance(
    (host, tables): (&SharedHost, &Arc<Tables>),
    (first, limits): (GroupId, SpreadLimits),
    mut work: AllWork,
    splits: &mut Splits,
) -> Result<bool, String> {
    let least = (limits.busy as f64 * limits.interval.as_secs_f64()) as u64;
    let load = |(database, work): (&u32, &BTreeMap<NodeId, Work>)| {
        let work = work.clone();
        (*database, DatabaseLoad { home: first, is_whole: true, is_routed: false, work })
    };
    // No node is busier than the first group's leader would be with all databases.
    let leaders = [(first, host.member())].into();
    let mut balance = LoadBalance { first, leaders, databases: work.iter().map(load).collect() };
    if balance.busiest() < least && !splits.is_on_trial() {
        return Ok(true);
    }
    // Rows that arrive can raise their new group's horizon above a held snapshot.
    let hold = sql_rows::Reader::open(&host.engine(), first).and_then(|rows| rows.oldest_hold());
    if hold.map_err(|failure| failure.to_string())?.is_some() {
        return Ok(true);
    }
    let snapshot = tables.read_all(host).await?;
    let may_split = tables.routes_spread(host, &snapshot).await?;
    let may_move = work.len() > 1
        && (limits.moves_databases.is_some() || tables.began_with_homes(host, &snapshot).await?);
    if !may_move && !may_split {
        return Ok(true);
    }
    balance.databases.clear();
    for (database, home) in tables.homes_in(host, &snapshot).await? {
        let is_whole = match home.map(|home| home.state) {
            Some(HomeState::MovingTo(_)) => return Ok(false),
            Some(HomeState::Spread) => false,
            Some(HomeState::Whole) | None => true,
        };
        let home = home.map_or(first, |home| home.group);
        let is_routed = may_split && !is_whole;
        let load =
            work.remove(&database).map(|work| DatabaseLoad { home, is_whole, is_routed, work });
        balance.databases.extend(load.map(|load| (database, load)));
    }
    drop(snapshot);
    let Some(wider) = add_leaders(host, &mut balance)? else { return Ok(false) };
    if splits.is_on_trial() {
        return splits.judge((host, tables), &balance).await.map(|step| step == Step::Nothing);
    }
    if balance.busiest() < least {
        return Ok(true);
    }
    // Groups are founded only if leaders at the other members would help.
    let lacks_groups = wider.leaders.len() > balance.leaders.len();
    let step = match may_move && !wider.clone().plan().is_empty() {
        true if lacks_groups => Step::NeedsGroups,
        true => move_databases((host, tables), balance).await?,
        false if may_split => splits.split((host, tables), (&balance, &wider)).await?,
        false => Step::Nothing,
    };
    if step == Step::NeedsGroups {
        found_groups(&**host, wider.leaders.len() as u32).await?;
    }
    Ok(step == Step::Nothing)
}

/// Returns the same balance with one group for each member. `None`: a group has no leader.
fn add_leaders(
    host: &SharedHost,
    balance: &mut LoadBalance,
) -> Result<Option<LoadBalance>, String> {
    let core = host.cluster().map_err(|failure| failure.to_string())?;
    let members = core.members().map_err(|failure| failure.to_string())?;
    let groups = core.groups().map_err(|failure| failure.to_string())?.into_values();
    for group in groups.filter(|it| it.kind == sql_rows::CODE) {
        let Some(leader) = host.leader(group.id) else { return Ok(None) };
        balance.leaders.insert(group.id, leader);
    }
    let (mut wider, lacking) =
        (balance.clone(), members.len().saturating_sub(balance.leaders.len()));
    let idle = members.iter().filter(|it| balance.leaders.values().all(|one| *one != it.id));
    wider
        .leaders
        .extend(idle.take(lacking).zip(1..).map(|(it, at)| (GroupId(u32::MAX - at), it.id)));
    Ok(Some(wider))
}

async fn move_databases(
    (host, tables): (&SharedHost, &Arc<Tables>),
    balance: LoadBalance,
) -> Result<Step, String> {
    for (database, to) in balance.plan() {
        tracing::info!(database, %to, "a database moves because of its load");
        tables.begin_move(host, database, to).await?;
    }
    Ok(Step::Moved)
}

impl Tables {
    /// The work of this member's sessions since the last call.
    pub(crate) fn take_work(&self) -> Bytes {
        let mut out = BytesMut::new();
        for (number, listed) in lock(&self.databases.known).iter() {
            let snapshots = listed.database.snapshots.swap(0, Relaxed);
            let commits = listed.database.commits.swap(0, Relaxed);
            if snapshots > 0 || commits > 0 {
                out.put_u32(*number);
                out.put_u64(snapshots);
                out.put_u64(commits);
                out.put_u64(listed.database.wide.swap(0, Relaxed));
            }
        }
        out.freeze()
    }
}

fn decode(mut answer: Bytes) -> Result<Vec<(u32, Work)>, DecodeError> {
    // The sums of these counts must not overflow.
    let count = |input: &mut Bytes| get_u64(input).map(|count| count.min(u32::MAX.into()));
    let (input, mut all) = (&mut answer, Vec::new());
    while !input.is_empty() {
        let (database, snapshots, commits) = (get_u32(input)?, count(input)?, count(input)?);
        all.push((database, Work { snapshots, commits, wide: count(input)? }));
    }
    Ok(all)
}
