//! Recovery: finishes what dead members and clients have left behind: stages, transactions over
//! several groups, and moves of rows.
//!
//! Transactions that meet such a transaction end it. Recovery finds those that none meets. It runs
//! at every member, for the groups that the member leads. What it finds twice was left alone for a
//! while. All that it does is harmless when it is done again.

use crate::limits::{CLEANUP_INTERVAL, COPY_SIGHTINGS, MOVE_SIGHTINGS};
use crate::settlement::resolve;
use crate::stage_cleanup::OrphanedStages;
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{
    Command, Committed, Holder, Outcome, Place, PledgeName, Reader, ShardCommand, Span, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::{Arc, Mutex};
use store::{Engine, StoreFailure};
use tasks::{Host, SharedHost};

/// The id of an abandoned move ([`Place::Arriving`]): its copy was removed, and no mover goes on.
pub(crate) const ABANDONED: u128 = 0;

/// Something that was left behind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Trace {
    Held(GroupId, u128),
    Committed(GroupId, u128),
    Moving(GroupId, Bytes),
    /// A copy that has come to this row.
    Copied(GroupId, u128, Bytes),
    Behind(GroupId),
    Pledged(GroupId, PledgeName),
}

/// What to do about it.
enum Chore {
    Resolve(GroupId, Holder),
    Tell(GroupId, Committed),
    Move(Span, [GroupId; 2]),
    Discard(GroupId, Span),
    Advance(GroupId, Timestamp),
    RemoveLeftover(GroupId, PledgeName),
}

/// Chores that need the same groups, one after the other. If one of these does not answer, nothing
/// else waits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Line {
    Transactions(BTreeSet<GroupId>),
    Moves([GroupId; 2]),
    Pledges(GroupId),
}

impl Chore {
    fn line(&self) -> Line {
        match self {
            Chore::Resolve(group, holder) => Line::Transactions([*group, holder.decided_in].into()),
            Chore::Tell(group, committed) => {
                let participants = committed.participants.iter().copied();
                Line::Transactions(participants.chain([*group]).collect())
            }
            Chore::Advance(group, _) => Line::Transactions([*group].into()),
            Chore::Discard(group, _) => Line::Moves([*group; 2]),
            Chore::RemoveLeftover(group, _) => Line::Pledges(*group),
            Chore::Move(_, way) => Line::Moves(*way),
        }
    }
}

/// Works until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    // How often each was found, one time after the other.
    let mut seen: BTreeMap<Trace, u32> = BTreeMap::new();
    let busy: Arc<Mutex<BTreeSet<Line>>> = Arc::default();
    let mut stages = OrphanedStages::default();
    loop {
        host.pause(CLEANUP_INTERVAL).await;
        tables.newest.close();
        lock(&tables.estimates).clear();
        tables.forget_idle_databases(host.now());
        let known = tables.known(&*host).await;
        stages.look(&host, &tables).await;
        tables.trim_logs(&host);
        // Only a cluster with several groups has the others, and each member knows them.
        let Ok(Some(routes)) = known else { continue };
        let groups = routes.groups().to_vec();
        let led = groups.iter().copied().filter(|group| host.leads(*group).is_some());
        let led: Vec<GroupId> = led.collect();
        if led.is_empty() {
            seen.clear();
            continue;
        }
        let Some(Ok(found)) = host.read(move |engine| look(engine, &groups, &led)).await else {
            continue;
        };
        let times = |trace: &Trace| seen.get(trace).copied().unwrap_or(0) + 1;
        seen = found.iter().map(|(trace, _)| (trace.clone(), times(trace))).collect();
        let mut lines: BTreeMap<Line, Vec<Chore>> = BTreeMap::new();
        for (trace, chore) in found {
            let sightings_max = match chore {
                // Its mover may only be slow, and another one would start over.
                Chore::Move(..) => MOVE_SIGHTINGS,
                Chore::Discard(..) => COPY_SIGHTINGS,
                _ => 2,
            };
            if seen[&trace] >= sightings_max {
                lines.entry(chore.line()).or_default().push(chore);
            }
        }
        for (line, chores) in lines {
            if lock(&busy).insert(line.clone()) {
                let work = work_off((Arc::clone(&host), Arc::clone(&tables)), chores);
                let busy = Arc::clone(&busy);
                host.spawn(Box::pin(async move {
                    work.await;
                    lock(&busy).remove(&line);
                }));
            }
        }
    }
}

/// One that fails keeps none behind it waiting: they would come in the same order next time.
async fn work_off((host, tables): (SharedHost, Arc<Tables>), chores: Vec<Chore>) {
    for chore in chores {
        let done = match chore {
            Chore::Move(span, way) => tables.move_span(&*host, span, way, &|| ready(Ok(()))).await,
            Chore::RemoveLeftover(group, name) => {
                tables.remove_leftover(&*host, group, name).await.map(drop)
            }
            chore => work(&*host, chore).await,
        };
        if let Err(why) = done {
            tracing::debug!("what was left unfinished stays for now: {why}");
        }
    }
}

fn look(
    engine: &Arc<dyn Engine>,
    groups: &[GroupId],
    led: &[GroupId],
) -> Result<Vec<(Trace, Chore)>, StoreFailure> {
    let mut found = Vec::new();
    // A group that cannot be read now is behind, or will say so itself.
    let clock = |group: &GroupId| Some(Reader::open(engine, *group).ok()?.clock());
    let newest = groups.iter().filter_map(clock).max().unwrap_or_default();
    for group in led.iter().copied() {
        let reader = Reader::open(engine, group)?;
        if reader.clock() < newest {
            // Backups and `--force-new-cluster` go back to what all groups have reached.
            found.push((Trace::Behind(group), Chore::Advance(group, newest)));
        }
        for (holder, _) in reader.held()? {
            let trace = Trace::Held(group, holder.transaction);
            found.push((trace, Chore::Resolve(group, holder)));
        }
        for committed in reader.committed()? {
            let trace = Trace::Committed(group, committed.transaction);
            found.push((trace, Chore::Tell(group, committed)));
        }
        for name in reader.pledge_names() {
            found.push((Trace::Pledged(group, *name), Chore::RemoveLeftover(group, *name)));
        }
        for shard in reader.shards()?.iter() {
            match shard.place {
                Place::Away { to, has_arrived: false, .. } => {
                    let trace = Trace::Moving(group, shard.span.start.clone());
                    found.push((trace, Chore::Move(shard.span, [group, to])));
                }
                Place::Arriving { id, .. } if id != ABANDONED => {
                    if let Some(last) = reader.last_row(&shard.span)? {
                        let trace = Trace::Copied(group, id, last);
                        found.push((trace, Chore::Discard(group, shard.span)));
                    }
                }
                _ => {}
            }
        }
    }
    Ok(found)
}

async fn work(host: &dyn Host, chore: Chore) -> Result<(), String> {
    match chore {
        Chore::Discard(group, span) => discard(host, group, span).await,
        Chore::Resolve(group, holder) => resolve(host, group, holder).await,
        Chore::Tell(decided_in, Committed { transaction, at, participants }) => {
            for group in participants.into_iter().filter(|group| *group != decided_in) {
                let told = host.write(group, Command::Resolve { transaction, at: Some(at) }).await;
                told.map_err(|error| error.to_string())?;
            }
            let forgotten = host.write(decided_in, Command::Forget(vec![transaction])).await;
            forgotten.map(drop).map_err(|error| error.to_string())
        }
        Chore::Advance(group, clock) => {
            let advanced = host.write(group, Command::Advance(clock)).await;
            advanced.map(drop).map_err(|error| error.to_string())
        }
        Chore::Move(..) | Chore::RemoveLeftover(..) => unreachable!("these need the routes"),
    }
}

/// Removes the copy of an abandoned move. If its mover is there after all, it is refused from now
/// on, and restarts.
pub(crate) async fn discard(host: &dyn Host, group: GroupId, span: Span) -> Result<(), String> {
    let send = async |command| {
        let answer = host.write(group, Command::Shard(command)).await;
        answer.map_err(|error| error.to_string())
    };
    let id = host.random();
    if send(ShardCommand::Expect { span: span.clone(), id }).await? != Outcome::Done {
        return Ok(());
    }
    let mut rest = span.clone();
    while !rest.is_empty() {
        let span = rest.clone();
        let piece =
            crate::waiting::look(host, group, move |reader| reader.clearable(&span)).await?;
        rest.start = piece.end.clone();
        if send(ShardCommand::Clear { span: piece, id }).await? != Outcome::Done {
            return Ok(());
        }
    }
    send(ShardCommand::Expect { span, id: ABANDONED }).await.map(drop)
}
