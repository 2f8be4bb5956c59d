//! The past: the timestamp that a database has had at a wall time, and a snapshot there.
//!
//! A whole database takes it from the marks of the home that it had then (`sql_rows::TimeMark`).
//! The clocks of a spread database's groups say nothing about each other, but its stamps rise with
//! real time. So its timestamp is the end of the last stamp that any group knew by then. A home
//! changes only by a commit with a stamp, so that timestamp also tells where the database was.

use super::ClusterSnapshot;
use crate::{Database, LastWaitReason, Tables};
use clocks::GroupId;
use sql_rows::{Past, ReadError, Reader, Timestamp, stamp_step};
use sql_transactions::{Home, HomeState, Route, RowSnapshot, Unready};
use std::sync::Arc;
use tasks::SharedHost;

/// A snapshot of the present, which has the definitions and privileges, and one of the past.
type Both = [Arc<ClusterSnapshot>; 2];

impl ClusterSnapshot {
    /// `None` if the time is too old. The snapshot is one of all groups.
    fn timestamp_as_of(&self, database: u32, wall_ms: u64) -> Result<Option<Timestamp>, Unready> {
        let snapshots = self.snapshots()?;
        let groups = snapshots.routes.groups();
        let past = |group: GroupId| {
            self.read(&snapshots, Route::In(group), None, |reader| Ok(reader.past(wall_ms)?))
        };
        let (mut stamp, mut is_collected) = (Timestamp(0), false);
        for group in groups {
            match past(*group)? {
                Past::Present(mark) | Past::Earlier(mark) => stamp = stamp.max(mark.stamp),
                Past::BeforeMarks => {}
                Past::Collected => is_collected = true,
            }
        }
        let cut = Timestamp(stamp.0.saturating_add(stamp_step() - 1)).min(self.timestamp());
        let stored = |first: &Reader| -> Result<_, ReadError> {
            first.get(&Home::key(database), cut.clamp(first.horizon(), first.clock()))
        };
        let stored = self.read(&snapshots, Route::In(groups[0]), None, stored)?;
        let damaged = |_| Unready::Failed("the home of a database cannot be read".to_owned());
        let home = match stored.map(Home::decode).transpose().map_err(damaged)? {
            _ if is_collected => return Ok(None),
            Some(Home { state: HomeState::Whole, group, .. }) => group,
            Some(_) => return Ok(Some(cut)),
            None if stamp > Timestamp(0) => return Ok(Some(cut)),
            None => groups[0],
        };
        Ok(match past(home)? {
            Past::Present(mark) | Past::Earlier(mark) => Some(mark.clock.min(self.timestamp())),
            Past::BeforeMarks | Past::Collected => None,
        })
    }
}

impl Tables {
    /// Snapshots of a database now and at a time, in milliseconds since 1970. `None` if the
    /// versions of that time may be gone.
    ///
    /// # Errors
    /// As for [`Tables::read`].
    pub async fn read_past(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, wall_ms): (&Database, u64),
        wait_reason: &LastWaitReason,
    ) -> Result<Option<Both>, String> {
        if let Some(both) = self.read_own_past(host, (database, wall_ms), wait_reason).await {
            return Ok(Some(both));
        }
        let present = Arc::new(self.read(host, wait_reason).await?);
        let (number, marked) = (database.number(), Arc::clone(&present));
        let find = move |_: Arc<dyn RowSnapshot>| marked.timestamp_as_of(number, wall_ms).ok();
        let Some(at) = self.read_settled(&**host, &present, find).await? else { return Ok(None) };
        let past = self.read_at(host, at, wait_reason).await?;
        Ok(past.map(|past| [present, Arc::new(past)]))
    }

    /// The same without a round trip, if this member's copy of the first group has passed the time,
    /// and has had the whole database since.
    async fn read_own_past(
        self: &Arc<Tables>,
        host: &SharedHost,
        (database, wall_ms): (&Database, u64),
        wait_reason: &LastWaitReason,
    ) -> Option<Both> {
        let first = self.first_group(&**host).filter(|it| it.reader().has_passed(wall_ms))?;
        let Past::Earlier(mark) = first.reader().past(wall_ms).ok()? else { return None };
        if !first.reader().groups().is_empty() && first.reader().last_shared_commit() > mark.clock {
            return None;
        }
        let own = || self.read_from(host, (Some(database), 0), wait_reason);
        let (present, past) = (own().await?, own().await?.back_to(mark.clock).ok()??);
        Some([present, past].map(Arc::new))
    }
}
