//! Reconciler: the leader of the first group gives databases their homes, and carries out moves.
//!
//! It works only in a cluster with several groups of tables, and looks again whenever shared rows
//! have changed. A database without a home gets the first group. It is whole if none of its rows
//! has moved. The locks of a spread one follow its rows. All progress lies in rows, so a new leader
//! goes on where the last one has stopped.

use super::home_moves::home_change;
use crate::limits::{DATABASE_MOVES_MAX, HOME_INTERVAL, HOMES_PER_COMMIT};
use crate::{Tables, lock};
use clocks::{GroupId, Term};
use sql_rows::limits::HOMES_LEVEL;
use sql_rows::{Commit, Timestamp};
use sql_transactions::{Home, HomeState, Routes, RowSnapshot};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use tasks::SharedHost;

/// Belongs to one leadership.
struct Reconciler {
    host: SharedHost,
    tables: Arc<Tables>,
    first: GroupId,
    /// The last change of shared rows that needed nothing more.
    settled_at: Option<Timestamp>,
    /// Whether the databases that are marked as whole were found to be so. A repair or a restore
    /// may have moved their rows.
    is_checked: bool,
    /// The routes that the locks of all spread databases follow.
    placed: Option<Arc<Routes>>,
    moving: Arc<Mutex<BTreeSet<u32>>>,
}

/// Works until it is dropped.
pub(crate) async fn run((host, tables): (SharedHost, Arc<Tables>)) {
    let mut leading: Option<(Term, Reconciler)> = None;
    let moving = Arc::default();
    loop {
        let change = tables.next_change(&*host);
        let first = tables.find_first(&*host).ok().flatten();
        let led = first.and_then(|first| Some((first, host.leads(first)?)));
        leading.take_if(|(term, _)| led.is_none_or(|(_, now)| now != *term));
        let mut is_settled = true;
        if let Some((first, term)) = led {
            let (_, reconciler) = leading.get_or_insert_with(|| {
                let (host, tables, moving) = (host.clone(), tables.clone(), Arc::clone(&moving));
                let (settled_at, is_checked, placed) = Default::default();
                (term, Reconciler { host, tables, first, settled_at, is_checked, placed, moving })
            });
            is_settled = reconciler.look().await.unwrap_or_else(|why| {
                tracing::debug!("databases get their homes later: {why}");
                false
            });
        }
        host.pause(HOME_INTERVAL).await;
        if is_settled {
            change.await;
        }
    }
}

impl Reconciler {
    /// Returns whether nothing is left to do.
    async fn look(&mut self) -> Result<bool, String> {
        let (host, tables) = (Arc::clone(&self.host), Arc::clone(&self.tables));
        let Some((head, _)) = tables.newest_head(&*host, self.first) else { return Ok(false) };
        self.is_checked &= !head.is_fenced;
        let has_homes = head.others > 0 && head.feature_level >= HOMES_LEVEL && !head.is_fenced;
        let routes = tables.routes();
        let is_placed = self.placed == routes && self.is_checked;
        if !has_homes || (self.settled_at == Some(head.shared_since) && is_placed) {
            return Ok(true);
        }
        let snapshot = tables.read_all(&host).await?;
        let homes = tables.homes_in(&host, &snapshot).await?;
        let (mut doubtful, mut is_settled, mut are_placed) = (Vec::new(), true, true);
        for (database, home) in homes {
            match home.map(|home| home.state) {
                Some(HomeState::MovingTo(_)) => {
                    self.resume_move(database);
                    is_settled = false;
                }
                Some(HomeState::Spread) if is_placed => {}
                Some(HomeState::Spread) => {
                    are_placed &= tables.place_locks(&host, database).await?
                }
                Some(HomeState::Whole) if self.is_checked => {}
                Some(HomeState::Whole) | None => doubtful.push((database, home)),
            }
        }
        let mut commit = Commit::default();
        let places =
            if doubtful.is_empty() { None } else { Some(tables.whereabouts(&host).await?) };
        for ((database, home), places) in doubtful.into_iter().zip(places.iter().cycle()) {
            let Some(rows) = tables.rows_in(&host, &snapshot, database).await? else { continue };
            let home = match home {
                // A copy elsewhere belongs to a mover, which marks the database before rows leave.
                Some(home) if places.are_in(&rows, home.group) => continue,
                Some(home) => Home { state: HomeState::MovingTo(home.group), ..home },
                None if places.are_settled_in(&rows, self.first) => {
                    Home::first(self.first, HomeState::Whole)
                }
                None => Home::first(self.first, HomeState::Spread),
            };
            let Commit { reads, writes, .. } = home_change(database, home, snapshot.timestamp());
            commit.reads.extend(reads);
            commit.writes.extend(writes);
            if commit.writes.len() == HOMES_PER_COMMIT {
                break;
            }
        }
        drop(snapshot);
        self.placed = routes.filter(|_| are_placed && commit.writes.is_empty());
        is_settled &= are_placed;
        if !commit.writes.is_empty() {
            return tables.commit_homes(&host, commit).await.map(|_| false);
        }
        (self.settled_at, self.is_checked) = (is_settled.then_some(head.shared_since), true);
        Ok(is_settled)
    }

    /// Has a task carry out the move of a database, unless one does or too many run.
    fn resume_move(&self, database: u32) {
        let mut moving = lock(&self.moving);
        if moving.len() >= DATABASE_MOVES_MAX || !moving.insert(database) {
            return;
        }
        drop(moving);
        let (host, tables, moving) = (self.host.clone(), self.tables.clone(), self.moving.clone());
        self.host.spawn(Box::pin(async move {
            tables.finish_move(&host, database).await;
            lock(&moving).remove(&database);
        }));
    }
}
