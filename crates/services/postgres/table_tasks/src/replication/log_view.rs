//! Log View: a change log as the group that owns it has it at one moment.

use crate::limits::{CLUSTER_TIMEOUT, LOG_POLL};
use crate::{Tables, unread};
use clocks::GroupId;
use sql_replication::{ChangeLog, LogHead};
use sql_rows::{CommitIndex, Reader, Timestamp};
use sql_transactions::Route;
use std::sync::Arc;
use store::StoreFailure;
use tasks::Host;

pub(super) struct LogView<'a> {
    pub(super) reader: &'a Reader,
    log: ChangeLog,
    head: Option<LogHead>,
}

/// Finds the group of a log, and finds it again after a move.
pub(super) struct LogPlace {
    pub(super) log: ChangeLog,
    /// This member has caught up with that group since it took over the log.
    pub(super) group: Option<GroupId>,
}

impl<'a> LogView<'a> {
    /// `None` if the log is elsewhere, or if its group waits for a repair.
    pub(super) fn of(reader: &'a Reader, log: ChangeLog) -> Result<Option<Self>, StoreFailure> {
        if reader.fence().is_some() || !reader.shards()?.has(&log.rows()) {
            return Ok(None);
        }
        let head = reader.last_value(&log.head_key())?.map(LogHead::decode).transpose();
        let head = head.map_err(|_| reader.corrupt("the head of a change log"))?;
        Ok(Some(LogView { reader, log, head }))
    }

    pub(super) fn head(&self) -> LogHead {
        self.head.unwrap_or_default()
    }

    /// No commit at or before this timestamp will be added, or is missing from the index.
    pub(super) fn settled(&self) -> Result<Timestamp, StoreFailure> {
        self.reader.settled(&self.log.rows())
    }

    /// The bytes of all its commits.
    pub(super) fn end(&self) -> Result<u64, StoreFailure> {
        Ok(ChangeLog::end(self.head, self.reader.count(self.log.storage)?))
    }

    /// The first commits with packs in this range.
    pub(super) fn index(
        &self,
        after: Timestamp,
        until: Timestamp,
    ) -> Result<CommitIndex, StoreFailure> {
        let mut index = self.reader.commit_index(self.log.storage, after, until)?;
        index.commits.retain(|_, keys| {
            keys.retain(|key| ChangeLog::weight(key) > 0);
            !keys.is_empty()
        });
        Ok(index)
    }

    /// The bytes of the commits up to a recent timestamp. `None` while that cannot be known.
    pub(super) fn bytes_until(&self, at: Timestamp) -> Result<Option<u64>, StoreFailure> {
        if self.settled()? < at || self.reader.has_unfolded(&self.log.rows())? {
            return Ok(None);
        }
        let (mut bytes, mut after, clock) = (self.end()?, at, self.reader.clock());
        while after < clock {
            let later = self.index(after, clock)?;
            let weights = later.commits.values().flatten().map(|key| ChangeLog::weight(key));
            (bytes, after) = (bytes.saturating_sub(weights.sum()), later.until);
        }
        Ok(Some(bytes))
    }
}

impl LogPlace {
    pub(super) fn of(log: ChangeLog) -> LogPlace {
        LogPlace { log, group: None }
    }

    /// Looks at the log on a thread that may wait. `None` while the log is between two groups.
    pub(super) async fn look<T: Send + 'static>(
        &mut self,
        (host, tables): (&dyn Host, &Tables),
        look: impl FnOnce(&LogView<'_>) -> Result<T, StoreFailure> + Send + 'static,
    ) -> Result<Option<T>, String> {
        let (log, known) = (self.log, self.group);
        let route = || tables.routes().map(|routes| routes.of(&log.head_key()));
        let group = match (known, route()) {
            (Some(group), _) | (None, Some(Route::In(group))) => group,
            (None, _) => return tables.look_again(host).await.map(|()| None),
        };
        // Without a copy, this member hears of commits only if it asks.
        if known.is_none() || !host.engine().holds(group) {
            host.barrier_within(group, CLUSTER_TIMEOUT).await.map_err(|error| unread(&error))?;
        }
        let found = host.read(move |engine| {
            let reader = Reader::open(engine, group)?;
            LogView::of(&reader, log)?.as_ref().map(look).transpose()
        });
        let found = found.await.ok_or("the node stops")?.map_err(|error| error.to_string())?;
        self.group = found.is_some().then_some(group);
        if found.is_none() {
            tables.look_again(host).await?;
        }
        Ok(found)
    }

    /// Looks again and again until `look` has an answer. The group's clock reaches `at` meanwhile.
    pub(super) async fn await_answer<T: Send + 'static>(
        &mut self,
        (host, tables): (&dyn Host, &Tables),
        at: Timestamp,
        look: impl Fn(&LogView<'_>) -> Result<Option<T>, StoreFailure> + Send + Sync + 'static,
    ) -> Result<T, String> {
        let look = Arc::new(look);
        loop {
            let look = Arc::clone(&look);
            let look = move |view: &LogView<'_>| Ok((look(view)?, view.reader.clock()));
            match (self.look((host, tables), look).await?, self.group.take()) {
                (Some((Some(answer), _)), group) => {
                    self.group = group;
                    return Ok(answer);
                }
                (Some((None, clock)), Some(group)) if clock < at => {
                    tables.advance(host, group, at).await?;
                }
                _ => host.pause(LOG_POLL).await,
            }
        }
    }
}
