//! Shard Moves: has rows moved to another group (`sql_transactions`, shard mover).

use crate::limits::{CLUSTER_TIMEOUT, OPENING_INTERVAL, RETRY_INTERVAL};
use crate::snapshots::Snapshots;
use crate::waiting;
use crate::{Tables, found_groups, unread};
use clocks::GroupId;
use sql_rows::limits::{MOVES_LEVEL, STAMPS_LEVEL};
use sql_rows::{Command, ShardCommand};
use sql_rows::{Reader, Span, Timestamp};
use sql_transactions::{Action, Route, Routes, ShardMover};
use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use store::{Engine, StoreFailure};
use tasks::Host;

/// Why rows did not move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotMoved {
    /// No group for tables has this number.
    NoGroup(u32),
    /// One sentence.
    Because(String),
}

impl std::fmt::Display for NotMoved {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            NotMoved::NoGroup(group) => write!(f, "there is no group {group} for tables"),
            NotMoved::Because(why) => f.write_str(why),
        }
    }
}

impl NotMoved {
    /// Whether a group has refused the rows. Other reasons pass by themselves.
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            NotMoved::NoGroup(_) => true,
            NotMoved::Because(why) => why == ShardMover::TAKEN,
        }
    }
}

impl From<String> for NotMoved {
    fn from(why: String) -> NotMoved {
        NotMoved::Because(why)
    }
}

impl Tables {
    /// Moves rows to a group, or to one that is chosen here, and returns once the last of them have
    /// arrived.
    ///
    /// # Errors
    /// See [`NotMoved`]. Some of the rows may have moved.
    pub async fn move_rows(
        &self,
        host: &dyn Host,
        spans: &[Span],
        to: Option<u32>,
    ) -> Result<(), NotMoved> {
        self.move_spans(host, spans, to, &|| ready(Ok(()))).await
    }

    /// The same. Rows depart only after `permit` has succeeded, while their new group expects them.
    pub(crate) async fn move_spans<Permit: Future<Output = Result<(), String>>>(
        &self,
        host: &dyn Host,
        spans: &[Span],
        to: Option<u32>,
        permit: &(impl Fn() -> Permit + Sync),
    ) -> Result<(), NotMoved> {
        let missing = self.catch_up(host).await?.missing;
        let opened = self.open_soon(host, &missing).await;
        let Snapshots { routes, readers, .. } = opened.map_err(|error| error.to_string())?;
        let leaps = readers.into_iter().map(|(_, it)| it.clock().0 + leap(it.feature_level()));
        let after_leap = leaps.max().filter(|_| !missing.is_empty()).map(Timestamp);
        let to = match to {
            Some(number) => group_numbered(host, number).await?,
            None => another(host, &routes, spans).await?,
        };
        follows_rules(host, to).await?;
        for span in spans {
            for (piece, route) in routes.cut(span) {
                match route {
                    Route::In(from) if from == to => {}
                    Route::In(from) => {
                        if let Some(clock) = after_leap {
                            let advanced = host.write(from, Command::Advance(clock)).await;
                            advanced.map_err(|error| unread(&error))?;
                        }
                        self.move_span(host, piece, [from, to], permit).await?;
                    }
                    Route::MovingTo(_) => {
                        return Err("the rows are moving already".to_owned().into());
                    }
                }
            }
        }
        Ok(())
    }

    /// Has a group take part in transactions, so that it can serve all later snapshots.
    pub(crate) async fn bring_into_use(
        &self,
        host: &dyn Host,
        group: GroupId,
    ) -> Result<(), String> {
        follows_rules(host, group).await?;
        let mut mover = ShardMover::joining(self.first().ok_or("there are no tables")?, group);
        loop {
            match look(&host.engine(), &mut mover).map_err(|failure| failure.to_string())? {
                Action::Done => return Ok(()),
                Action::Failed(why) => return Err(why.to_owned()),
                action => self.work(host, &mut mover, action).await?,
            }
        }
    }

    /// Moves the rows of one span.
    pub(crate) async fn move_span<Permit: Future<Output = Result<(), String>>>(
        &self,
        host: &dyn Host,
        span: Span,
        [from, to]: [GroupId; 2],
        permit: &(impl Fn() -> Permit + Sync),
    ) -> Result<(), String> {
        let first = self.first().ok_or("there are no tables")?;
        // This member may just be opening it.
        host.barrier(to).await.map_err(|error| unread(&error))?;
        tracing::info!(%from, %to, "moving rows to another group");
        let mut mover = ShardMover::new(span.clone(), first, [from, to], host.random());
        loop {
            // It may read many rows.
            let looked = host.read(move |engine| {
                let action = look(engine, &mut mover);
                (mover, action)
            });
            let action;
            (mover, action) = looked.await.ok_or("the node stops")?;
            let done = match action {
                Ok(Action::Done) => {
                    tracing::info!(%from, %to, "rows have moved");
                    return Ok(());
                }
                Ok(Action::Failed(why)) => {
                    let opened = self.open_soon(host, &BTreeSet::new()).await;
                    let routes = opened.map_err(|error| error.to_string())?.routes;
                    let has_moved = |(_, route)| route == Route::In(to);
                    // Another mover may have brought them there.
                    return match routes.cut(&span).into_iter().all(has_moved) {
                        true => Ok(()),
                        false => Err(why.to_owned()),
                    };
                }
                Ok(action @ Action::Send(_, Command::Shard(ShardCommand::Depart { .. })))
                    if !mover.is_awaited() =>
                {
                    permit().await?;
                    self.work(host, &mut mover, action).await
                }
                Ok(action) => self.work(host, &mut mover, action).await,
                Err(failure) => Err(failure.to_string()),
            };
            match done {
                Ok(()) => {}
                // Transactions wait for these rows, so it tries until it succeeds.
                Err(why) if mover.is_awaited() => {
                    tracing::warn!(%from, %to, "rows on their way wait: {why}");
                    host.pause(RETRY_INTERVAL).await;
                }
                Err(why) => return Err(why),
            }
        }
    }

    async fn work(
        &self,
        host: &dyn Host,
        mover: &mut ShardMover,
        action: Action,
    ) -> Result<(), String> {
        match action {
            Action::Send(group, command) => {
                let answer = host.write(group, command).await.map_err(|error| error.to_string())?;
                mover.on_answer(answer);
                Ok(())
            }
            Action::Settle(group, holder) => self.outlast(host, group, holder).await,
            Action::Pause => {
                host.pause(RETRY_INTERVAL).await;
                Ok(())
            }
            Action::Wait => {
                for group in mover.groups() {
                    host.barrier(group).await.map_err(|error| unread(&error))?;
                }
                Ok(())
            }
            Action::Done | Action::Failed(_) => unreachable!("the move has ended"),
        }
    }
}

/// How far a clock leaps before rows move while another group is silent. That is more than the
/// silent group can have added to its clock unheard, so a repair knows that it had no part in them.
pub(crate) fn leap(feature_level: u32) -> u64 {
    if feature_level >= STAMPS_LEVEL { 1 << 42 } else { 1 << 32 }
}

/// The group for tables that has this number.
pub(crate) async fn group_numbered(host: &dyn Host, number: u32) -> Result<GroupId, NotMoved> {
    let known = found_groups(host, 1).await?;
    known.into_iter().find(|group| group.0 == number).ok_or(NotMoved::NoGroup(number))
}

/// The group with the fewest shards that does not have these rows, or of all if each has some.
/// There is one for each member.
async fn another(host: &dyn Host, routes: &Routes, spans: &[Span]) -> Result<GroupId, String> {
    let has_rows = |group: &GroupId| {
        let pieces = spans.iter().flat_map(|span| routes.cut(span));
        pieces.into_iter().any(|(_, route)| route == Route::In(*group))
    };
    let members = host.cluster().and_then(|core| core.members());
    let members = members.map_err(|error| error.to_string())?.len();
    let groups = found_groups(host, members.max(2) as u32).await?;
    let least = |groups: &mut dyn Iterator<Item = GroupId>| {
        groups.min_by_key(|group| routes.pieces_in(*group))
    };
    let other = least(&mut groups.iter().copied().filter(|group| !has_rows(group)));
    let group = other.or_else(|| least(&mut groups.iter().copied()));
    group.ok_or_else(|| "there is no group with tables".to_owned())
}

/// Names the members whose version does not know the rules by which rows move. Until all do, none
/// begin to.
pub(crate) fn older_members(host: &dyn Host) -> Result<Vec<String>, String> {
    let members = host.cluster().and_then(|core| core.listed_members());
    let members = members.map_err(|error| error.to_string())?.into_iter();
    // One that has never started will run a current version.
    let is_older = |level: u32| (1..MOVES_LEVEL).contains(&level);
    let older = members.filter(|listed| is_older(listed.member.feature_level));
    Ok(older.map(|listed| listed.member.name).collect())
}

/// Returns once a group follows those rules, which is soon after all members know them.
async fn follows_rules(host: &dyn Host, group: GroupId) -> Result<(), String> {
    let give_up = host.now().after(CLUSTER_TIMEOUT);
    // This member may just be opening it.
    host.barrier(group).await.map_err(|error| unread(&error))?;
    loop {
        if waiting::look(host, group, |reader| Ok(reader.feature_level())).await? >= MOVES_LEVEL {
            return Ok(());
        }
        let older = older_members(host)?;
        if !older.is_empty() {
            let names = older.join(", ");
            return Err(format!("rows move only once all nodes are upgraded; older: {names}"));
        }
        if host.now() > give_up {
            return Err("the cluster has not finished its upgrade: try again later".to_owned());
        }
        host.pause(OPENING_INTERVAL).await;
    }
}

fn look(engine: &Arc<dyn Engine>, mover: &mut ShardMover) -> Result<Action, StoreFailure> {
    let [first, old, new] = mover.groups().map(|group| Reader::open(engine, group));
    mover.next([&first?, &old?, &new?])
}
