//! Home Moves: bring all rows of a database into one group, which then becomes its home.
//!
//! A move begins with a commit that marks the database as moving. The leader of the first group
//! then moves its spans (`reconciler`), so the move survives the member that has asked for it. The
//! last commit names the new home, and marks the database as whole.
//!
//! Each mover reads the database's state after the new group expects the rows, and before they
//! depart. The last commit depends on that state, and comes only if no other group expects rows of
//! the database. So no row leaves a database that is marked as whole.

use crate::limits::{HOME_INTERVAL, REFUSED_MOVES, RETRY_INTERVAL};
use crate::recovery::{ABANDONED, discard};
use crate::sharding::shard_moves::group_numbered;
use crate::{Attempts, ClusterSnapshot, Ending, NotMoved, Tables, found_groups, lock};
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Bug, planted};
use sql_rows::{Commit, Direction, Place, Read, Span, Write};
use sql_transactions::{DatabaseRows, Home, HomeState, LockRanges, Route, Routes, RowSnapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tasks::SharedHost;

/// Where some rows are.
pub(super) struct Whereabouts {
    pub(super) routes: Arc<Routes>,
    /// The copies that movers are making, with their groups.
    pub(super) copies: Vec<(GroupId, Span)>,
}

/// What one round of a move has come to.
enum Round {
    Ended,
    Again,
    /// Another round may be refused for the same reason.
    Refused(String),
}

impl Whereabouts {
    /// Whether this group has all rows of a database, and no other one expects any.
    pub(super) fn are_settled_in(&self, rows: &DatabaseRows, group: GroupId) -> bool {
        self.are_in(rows, group) && self.copies_of(&rows.spans()).all(|(at, _)| *at == group)
    }

    /// Whether this group has all rows of a database.
    pub(super) fn are_in(&self, rows: &DatabaseRows, group: GroupId) -> bool {
        rows.spans().iter().all(|span| self.routes.are_in(span, group))
    }

    fn copies_of<'a>(&'a self, spans: &'a [Span]) -> impl Iterator<Item = &'a (GroupId, Span)> {
        self.copies.iter().filter(|(_, copy)| spans.iter().any(|span| span.meets(copy)))
    }
}

impl Tables {
    /// Moves a database to a group, or to one that is chosen here, and returns once it is whole
    /// there. The move goes on if this future is dropped.
    ///
    /// # Errors
    /// See [`NotMoved`].
    pub async fn move_database(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        to: Option<u32>,
    ) -> Result<(), NotMoved> {
        let to = match to {
            Some(number) => group_numbered(&**host, number).await?,
            None => self.emptiest_group(host, database).await?,
        };
        self.begin_move(host, database, to).await?;
        loop {
            let snapshot =
                self.read_for(host, None, super::Groups::Home, &Default::default()).await?;
            match self.home_in(host, &snapshot, database).await? {
                None => return Ok(()),
                Some(Home { group, state: HomeState::Whole, .. }) if group == to => return Ok(()),
                Some(Home { state: HomeState::MovingTo(group), .. }) if group == to => {}
                Some(_) => {
                    let why = "the database did not arrive: another move came in between, or its \
                               rows were refused; see the log of the tables' leader";
                    return Err(why.to_owned().into());
                }
            }
            drop(snapshot);
            host.pause(HOME_INTERVAL / 4).await;
        }
    }

    /// As [`Tables::move_rows`], for rows of these databases. They are marked as spread.
    ///
    /// # Errors
    /// See [`NotMoved`].
    pub async fn move_rows_of(
        self: &Arc<Tables>,
        host: &SharedHost,
        databases: &[u32],
        spans: &[Span],
        to: Option<u32>,
    ) -> Result<(), NotMoved> {
        let spread = |home: Home| Home { state: HomeState::Spread, ..home };
        let mark = || async {
            for database in databases.iter().filter(|_| !planted(Bug::WholeDatabaseSplit)) {
                self.change_home(host, *database, spread).await?;
            }
            Ok(())
        };
        let moved = self.move_spans(&**host, spans, to, &mark).await;
        // The reconciler makes up for a failure.
        for database in databases.iter().filter(|_| lock(&self.silent).is_empty()) {
            drop(self.place_locks(host, *database).await);
        }
        moved
    }

    /// Has the locks of a spread database follow its rows. Returns whether they are known to.
    pub(super) async fn place_locks(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
    ) -> Result<bool, String> {
        let snapshot = self.read_all(host).await?;
        let home = self.home_in(host, &snapshot, database).await?;
        let Some(home @ Home { state: HomeState::Spread, .. }) = home else { return Ok(true) };
        let (Some(rows), Some(routes)) =
            (self.rows_in(host, &snapshot, database).await?, self.routes())
        else {
            return Ok(true);
        };
        let ranges = LockRanges::of(&rows, &routes, home.group);
        if !snapshot.is_whole() || ranges == self.ranges_in(host, &snapshot, database).await? {
            return Ok(snapshot.is_whole());
        }
        let home = Home { epoch: home.epoch + 1, ..home };
        let mut commit = home_change(database, home, snapshot.timestamp());
        drop(snapshot);
        let value = (!ranges.is_empty()).then(|| ranges.encode());
        commit.writes.push(Write { key: LockRanges::key(database), value });
        self.commit_homes(host, commit).await
    }

    async fn ranges_in(
        &self,
        host: &SharedHost,
        snapshot: &Arc<ClusterSnapshot>,
        database: u32,
    ) -> Result<LockRanges, String> {
        let read = move |rows: Arc<dyn RowSnapshot>| LockRanges::read(&*rows, database).ok();
        self.read_settled(&**host, snapshot, read).await
    }

    /// The databases that have some of these rows.
    pub(crate) async fn owners_of(
        self: &Arc<Tables>,
        host: &SharedHost,
        spans: Vec<Span>,
    ) -> Result<Vec<u32>, String> {
        let Some(catalog) = self.databases.catalog else { return Ok(Vec::new()) };
        let owners = move |rows: Arc<dyn RowSnapshot>| {
            let mut owners = Vec::new();
            for database in (catalog.numbers)(Arc::clone(&rows))? {
                let own = (catalog.rows)(Arc::clone(&rows), database)?.spans();
                let meets = |own: &Span| spans.iter().any(|span| span.meets(own));
                owners.extend(own.iter().any(meets).then_some(database));
            }
            Some(owners)
        };
        self.read_settled(&**host, &self.read_all(host).await?, owners).await
    }

    /// Marks a database as moving, unless it is whole in that group.
    pub(super) async fn begin_move(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        to: GroupId,
    ) -> Result<(), String> {
        self.bring_into_use(&**host, to).await?;
        let begin = |home: Home| match home.group == to && home.state == HomeState::Whole {
            true => home,
            false => Home { state: HomeState::MovingTo(to), ..home },
        };
        self.change_home(host, database, begin).await
    }

    /// Moves the rows of a database that is marked as moving, and ends the move.
    pub(super) async fn finish_move(self: &Arc<Tables>, host: &SharedHost, database: u32) {
        let (mut refusals, mut abandoned) = (0, BTreeMap::new());
        while self.first().is_some_and(|first| host.leads(first).is_some()) {
            match self.move_round(host, database, &mut abandoned).await {
                Ok(Round::Ended) => return,
                Ok(Round::Again) => continue,
                Ok(Round::Refused(why)) if refusals == REFUSED_MOVES => {
                    tracing::warn!(database, "the move of a database is given up: {why}");
                    // The rows that have left return to its home, unless that is what has failed.
                    let give_up = |home: Home| match home.state == HomeState::MovingTo(home.group) {
                        true => Home { state: HomeState::Spread, ..home },
                        false => Home { state: HomeState::MovingTo(home.group), ..home },
                    };
                    if self.change_home(host, database, give_up).await.is_ok() {
                        return;
                    }
                }
                Ok(Round::Refused(_)) => refusals += 1,
                Err(why) => tracing::debug!(database, "a database moves later: {why}"),
            }
            host.pause(RETRY_INTERVAL * (1 + refusals)).await;
        }
    }

    /// `abandoned` collects the shared rows that name the database's dropped storages.
    async fn move_round(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        abandoned: &mut BTreeMap<Bytes, Bytes>,
    ) -> Result<Round, String> {
        let snapshot = self.read_all(host).await?;
        let home = self.home_in(host, &snapshot, database).await?;
        let Some(home @ Home { state: HomeState::MovingTo(to), .. }) = home else {
            return Ok(Round::Ended);
        };
        let Some(rows) = self.rows_in(host, &snapshot, database).await? else {
            return Ok(Round::Ended);
        };
        let dropped: Vec<Span> = rows.abandoned().collect();
        let read = move |rows: Arc<dyn RowSnapshot>| {
            let found =
                dropped.iter().map(|span| rows.scan(span, Direction::Ascending, usize::MAX));
            found.collect::<Result<Vec<_>, _>>().ok()
        };
        abandoned.extend(self.read_settled(&**host, &snapshot, read).await?.into_iter().flatten());
        let had_ranges = !self.ranges_in(host, &snapshot, database).await?.is_empty();
        let (since, places) = (snapshot.timestamp(), self.whereabouts(host).await?);
        drop(snapshot);
        if !places.are_settled_in(&rows, to) {
            return self.move_away(host, (database, to), &rows.spans(), &places).await;
        }
        let epoch = home.epoch + u32::from(home.group != to || had_ranges);
        let mut commit =
            home_change(database, Home { group: to, epoch, state: HomeState::Whole }, since);
        commit
            .writes
            .extend(had_ranges.then(|| Write { key: LockRanges::key(database), value: None }));
        // Rows of dropped tables have moved too. The new group collects them only if it has seen
        // them being given up.
        let again =
            |(key, value): (&Bytes, &Bytes)| Write { key: key.clone(), value: Some(value.clone()) };
        commit.writes.extend(abandoned.iter().map(again));
        if self.commit_homes(host, commit).await? {
            tracing::info!(database, group = %to, "a database is whole in its home");
        }
        Ok(Round::Again)
    }

    async fn move_away(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, to): (u32, GroupId),
        spans: &[Span],
        places: &Whereabouts,
    ) -> Result<Round, String> {
        let is_wanted = || async {
            let snapshot =
                self.read_for(host, None, super::Groups::Home, &Default::default()).await?;
            let home = self.home_in(host, &snapshot, database).await?;
            let is_wanted = home.is_some_and(|home| home.state == HomeState::MovingTo(to));
            is_wanted.then_some(()).ok_or_else(|| "another move came in between".to_owned())
        };
        let mut pieces = spans.iter().flat_map(|span| places.routes.cut(span));
        if pieces.any(|(_, route)| matches!(route, Route::MovingTo(_))) {
            return Err("some of its rows are between two groups".to_owned());
        }
        for (group, copy) in places.copies_of(spans).filter(|(group, _)| *group != to) {
            discard(&**host, *group, copy.clone()).await?;
        }
        match self.move_spans(&**host, spans, Some(to.0), &is_wanted).await {
            Ok(()) => Ok(Round::Again),
            Err(why) if why.is_refusal() => Ok(Round::Refused(why.to_string())),
            Err(why) => Err(why.to_string()),
        }
    }

    /// Changes the home of a database. One that has none counts as spread, at the first group.
    async fn change_home(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
        change: impl Fn(Home) -> Home,
    ) -> Result<(), String> {
        loop {
            let snapshot = self.read_all(host).await?;
            if !self.may_have_homes(&snapshot)
                || self.rows_in(host, &snapshot, database).await?.is_none()
            {
                return Ok(());
            }
            let (first, since) = (self.first().expect("it was read"), snapshot.timestamp());
            let before = self.home_in(host, &snapshot, database).await?;
            let after = change(before.unwrap_or(Home::first(first, HomeState::Spread)));
            drop(snapshot);
            if before == Some(after)
                || self.commit_homes(host, home_change(database, after, since)).await?
            {
                return Ok(());
            }
        }
    }

    /// Returns whether it is known to be committed. If not, the homes have to be read again.
    pub(super) async fn commit_homes(
        self: &Arc<Tables>,
        host: &SharedHost,
        commit: Commit,
    ) -> Result<bool, String> {
        match self.commit(host, &Attempts::new(host.random()), commit).await {
            Ending::Committed(_) => Ok(true),
            Ending::Conflict | Ending::Unknown => Ok(false),
            Ending::Refused(why) => Err(format!("the home of a database cannot be changed: {why}")),
        }
    }

    pub(super) async fn read_all(
        self: &Arc<Tables>,
        host: &SharedHost,
    ) -> Result<Arc<ClusterSnapshot>, String> {
        self.read(host, &Default::default()).await.map(Arc::new)
    }

    async fn home_in(
        &self,
        host: &SharedHost,
        snapshot: &Arc<ClusterSnapshot>,
        database: u32,
    ) -> Result<Option<Home>, String> {
        self.read_settled(&**host, snapshot, move |rows| Home::read(&*rows, database).ok()).await
    }

    /// `None`: the database was dropped.
    pub(super) async fn rows_in(
        &self,
        host: &SharedHost,
        snapshot: &Arc<ClusterSnapshot>,
        database: u32,
    ) -> Result<Option<DatabaseRows>, String> {
        let catalog = self.databases.catalog.ok_or("there are no databases")?;
        let read = move |rows: Arc<dyn RowSnapshot>| match (catalog.numbers)(Arc::clone(&rows))?
            .contains(&database)
        {
            true => (catalog.rows)(rows, database).map(Some),
            false => Some(None),
        };
        self.read_settled(&**host, snapshot, read).await
    }

    /// All databases, each with its home if it has one.
    pub(super) async fn homes_in(
        &self,
        host: &SharedHost,
        snapshot: &Arc<ClusterSnapshot>,
    ) -> Result<BTreeMap<u32, Option<Home>>, String> {
        let catalog = self.databases.catalog.ok_or("there are no databases")?;
        let read = move |rows: Arc<dyn RowSnapshot>| {
            let home = |database| Some((database, Home::read(&*rows, database).ok()?));
            (catalog.numbers)(Arc::clone(&rows))?.into_iter().map(home).collect()
        };
        self.read_settled(&**host, snapshot, read).await
    }

    /// As of now. It needs all groups.
    pub(super) async fn whereabouts(
        self: &Arc<Tables>,
        host: &SharedHost,
    ) -> Result<Whereabouts, String> {
        if let Some(group) = self.catch_up(&**host).await?.missing.first() {
            return Err(format!("group {} does not answer", group.0));
        }
        let tables = Arc::clone(self);
        crate::sharding::balancer::read(&**host, move |engine| {
            let (opened, mut copies) = (tables.open(engine, &BTreeSet::new())?, Vec::new());
            for (group, reader) in &opened.readers {
                let shards = reader.shards()?;
                let is_copied =
                    |place| matches!(place, Place::Arriving { id, .. } if id != ABANDONED);
                let copied = shards.iter().filter(|shard| is_copied(shard.place));
                copies.extend(copied.map(|shard| (*group, shard.span)));
            }
            Ok(Whereabouts { routes: opened.routes, copies })
        })
        .await
    }

    /// The group that is the home of the fewest databases, other than the first one and the
    /// database's own. There is one for each member.
    async fn emptiest_group(
        self: &Arc<Tables>,
        host: &SharedHost,
        database: u32,
    ) -> Result<GroupId, String> {
        let members = host.cluster().and_then(|core| core.members());
        let members = members.map_err(|error| error.to_string())?.len();
        let groups = found_groups(&**host, members.max(2) as u32).await?;
        let homes = self.homes_in(host, &self.read_all(host).await?).await?;
        let own = homes.get(&database).copied().flatten().map_or(groups[0], |home| home.group);
        let goal =
            |home: &Home| if let HomeState::MovingTo(to) = home.state { to } else { home.group };
        let count = |group| homes.values().flatten().filter(|home| goal(home) == group).count();
        let others = groups.iter().copied().filter(|group| *group != own);
        let emptiest = others.min_by_key(|group| (*group == groups[0], count(*group)));
        emptiest.ok_or_else(|| "there is no other group with tables".to_owned())
    }
}

/// Writes the home of a database, unless that has changed since.
pub(super) fn home_change(database: u32, home: Home, since: sql_rows::Timestamp) -> Commit {
    let key = Home::key(database);
    let reads = vec![Read { span: Span::key(&key), since }];
    Commit { reads, writes: vec![Write { key, value: Some(home.encode()) }], ..Commit::default() }
}
