//! Load Balancer: moves whole databases to other homes, if that relieves the busiest node.
//!
//! It works at the leader of the first group. Each round collects what the sessions of each
//! database have done at each member. An idle cluster founds no groups and logs nothing. Not here:
//! which databases move (`sql_transactions::LoadBalance`).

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
    let mut is_steady = false;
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
            is_steady =
                balance(&host, &tables, (first, limits), work).await.unwrap_or_else(|why| {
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
    host: &SharedHost,
    tables: &Arc<Tables>,
    (first, limits): (GroupId, SpreadLimits),
    mut work: AllWork,
) -> Result<bool, String> {
    let least = (limits.busy as f64 * limits.interval.as_secs_f64()) as u64;
    let load = |(database, work): (&u32, &BTreeMap<NodeId, Work>)| {
        (*database, DatabaseLoad { home: first, is_whole: true, work: work.clone() })
    };
    // No node is busier than the first group's leader would be with all databases.
    let leaders = [(first, host.member())].into();
    let mut balance = LoadBalance { first, leaders, databases: work.iter().map(load).collect() };
    if work.len() < 2 || balance.busiest() < least {
        return Ok(true);
    }
    let snapshot = tables.read_all(host).await?;
    if limits.moves_databases.is_none() && !tables.began_with_homes(host, &snapshot).await? {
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
        let load = work.remove(&database).map(|work| DatabaseLoad { home, is_whole, work });
        balance.databases.extend(load.map(|load| (database, load)));
    }
    drop(snapshot);
    let core = host.cluster().map_err(|failure| failure.to_string())?;
    let members = core.members().map_err(|failure| failure.to_string())?;
    let groups = core.groups().map_err(|failure| failure.to_string())?.into_values();
    let groups: Vec<GroupId> =
        groups.filter(|it| it.kind == sql_rows::CODE).map(|it| it.id).collect();
    drop(core);
    for group in &groups {
        let Some(leader) = host.leader(*group) else { return Ok(false) };
        balance.leaders.insert(*group, leader);
    }
    if balance.busiest() < least {
        return Ok(true);
    }
    if groups.len() < members.len() {
        // Groups are founded only if leaders at the other members would help.
        let mut wider = balance.clone();
        let idle = members.iter().filter(|it| balance.leaders.values().all(|one| *one != it.id));
        wider.leaders.extend(idle.zip(1..).map(|(it, at)| (GroupId(u32::MAX - at), it.id)));
        if !wider.plan().is_empty() {
            return found_groups(&**host, members.len() as u32).await.map(|_| false);
        }
    }
    let plan = balance.plan();
    for (database, to) in &plan {
        tracing::info!(database, %to, "a database moves because of its load");
        tables.begin_move(host, *database, *to).await?;
    }
    Ok(plan.is_empty())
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
        all.push((get_u32(input)?, Work { snapshots: count(input)?, commits: count(input)? }));
    }
    Ok(all)
}
