//! Pledges: finds those that keep a session waiting, and removes leftovers (`sql_rows`).
//!
//! The end of a prepared transaction reaches only the groups that own its rows then. A group that
//! has given them away keeps its copy of the pledge, in case a restore or repair gives them back.
//!
//! Invariant: a copy is removed here only after its transaction's record is gone.

use crate::Tables;
use crate::limits::{PLEDGE_INTERVAL, TIMEOUT};
use crate::settlement::resolve;
use crate::waiting::look;
use clocks::GroupId;
use sql_rows::{
    Command, Commit, LockMark, Outcome, PledgeName, Read, ReadError, Reader, Span, Write,
    is_table_row,
};
use sql_transactions::{PreparedRecord, Route};
use std::sync::Arc;
use tasks::Host;

impl Tables {
    /// Whether this member has read a group that has ever had a pledge.
    #[must_use]
    pub fn knows_pledges(&self) -> bool {
        self.newest.has_seen_pledges()
    }

    /// The pledge that excludes this lock of a row or definition, as far as this member knows.
    /// It is only a hint: the commit meets the pledge in any case.
    pub fn pledge_on(
        &self,
        host: &dyn Host,
        database: u32,
        key: &[u8],
        lock: LockMark,
    ) -> Option<(GroupId, PledgeName)> {
        let records = PreparedRecord::all_of(database).start;
        memory::uncounted(|| {
            let (group, reader) =
                self.newest_with(host, if is_table_row(key) { key } else { &records })?;
            let found = reader.pledges().ok()?.find(|(_, it)| it.excludes_lock(key, lock));
            found.map(|(name, _)| (group, name))
        })
    }

    /// How many prepared transactions a database has. Zero if that cannot be read now.
    pub fn prepared_transactions(&self, host: &dyn Host, database: u32) -> usize {
        let records = PreparedRecord::all_of(database).start;
        memory::uncounted(|| {
            self.newest_with(host, &records).map_or(0, |(_, reader)| {
                reader.pledge_names().iter().filter(|name| name.database() == database).count()
            })
        })
    }

    fn newest_with(&self, host: &dyn Host, key: &[u8]) -> Option<(GroupId, Arc<Reader>)> {
        let Route::In(group) = self.routes()?.of(key) else { return None };
        let can_read = host.engine().holds(group) || ::waiting::may_wait();
        Some((group, can_read.then(|| self.newest.of(host, group))?.ok()?))
    }

    /// Waits for as long as a group has this pledge. Failovers do not end the wait.
    pub(crate) async fn outwait_pledge(&self, host: &dyn Host, group: GroupId, name: PledgeName) {
        let mut next_check = host.now().after(TIMEOUT);
        loop {
            let seen = host.visible(group);
            let has_it = move |reader: Reader| Ok(reader.pledge_names().contains(&name));
            if look(host, group, has_it).await == Ok(false) {
                // The member's shared reader may be older than the one that has looked.
                _ = host.barrier(group).await;
                return;
            }
            if host.now() >= next_check {
                _ = self.remove_leftover(host, group, name).await;
                next_check = host.now().after(TIMEOUT);
            }
            let holds = host.engine().holds(group);
            if !holds || host.within(TIMEOUT, host.applied_beyond(group, seen)).await.is_none() {
                host.pause(PLEDGE_INTERVAL).await;
            }
        }
    }

    /// Removes a group's copy of a pledge if its transaction has ended. Returns whether it is gone.
    pub(crate) async fn remove_leftover(
        &self,
        host: &dyn Host,
        group: GroupId,
        name: PledgeName,
    ) -> Result<bool, String> {
        let find = move |reader: Reader| {
            let pledge = reader.pledges()?.find(|(other, _)| *other == name);
            Ok(pledge.map(|(_, pledge)| (pledge.clone(), reader.clock())))
        };
        let Some((pledge, clock)) = look(host, group, find).await? else { return Ok(true) };
        let route = self.routes().map(|routes| routes.of(&pledge.record));
        let Some(Route::In(home)) = route else { return Ok(false) };
        // The pledge is committed, so the home has committed or holds the record after this.
        host.barrier(home).await.map_err(|error| error.to_string())?;
        let look_at_record = move |reader: Reader| {
            let is_gone = match PreparedRecord::read(&reader, name, &pledge) {
                Err(ReadError::Failed(failure)) => return Err(failure),
                record => record == Ok(None),
            };
            Ok(reader.owns(&pledge.record)?.then(|| (is_gone, reader.clock())))
        };
        let ended_by = match look(host, home, look_at_record).await? {
            Some((true, ended_by)) => ended_by,
            Some((false, _)) => return Ok(false),
            // The record has moved.
            None => return self.look_again(host).await.map(|()| false),
        };
        // A rollback that brings the record back has to bring this copy back too.
        let nothing = Span { start: Default::default(), end: Default::default() };
        let reads = vec![Read { span: nothing, since: ended_by.max(clock) }];
        let writes = vec![Write { key: name.key(), value: None }];
        let removal = Command::Commit(Commit { reads, writes, ..Commit::default() });
        match host.write(group, removal).await.map_err(|error| error.to_string())? {
            Outcome::Held(holder) => resolve(host, group, holder).await.map(|()| false),
            outcome => Ok(matches!(outcome, Outcome::Committed(_))),
        }
    }
}
