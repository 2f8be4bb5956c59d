//! Advances: has groups log that they will commit nothing up to the timestamp of a snapshot.
//!
//! Each takes a sync, and two round trips at a member without a copy. So a statement advances all
//! groups that it has announced reads for at once, and statements share the entries that are under
//! way.

use crate::latch::Latch;
use crate::limits::SILENCE;
use crate::{Tables, lock};
use clocks::GroupId;
use sql_rows::{Command, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tasks::Host;
use tasks::join::all;

#[derive(Default)]
pub(crate) struct Advances {
    /// They go with the next entry that a statement needs.
    wished: BTreeMap<GroupId, Timestamp>,
    /// The last entry that was sent to each group, until it is answered.
    under_way: BTreeMap<GroupId, (Timestamp, Arc<Latch<()>>)>,
    reached: BTreeMap<GroupId, Timestamp>,
}

impl Advances {
    pub(crate) fn wish(&mut self, groups: &BTreeSet<GroupId>, at: Timestamp) {
        groups.iter().for_each(|group| raise(&mut self.wished, *group, at));
    }

    /// Whether this member has advanced the group so far, and reads it from there on.
    pub(crate) fn has_reached(&self, group: GroupId, at: Timestamp) -> bool {
        self.reached.get(&group).is_some_and(|reached| *reached >= at)
    }
}

fn raise(all: &mut BTreeMap<GroupId, Timestamp>, group: GroupId, at: Timestamp) {
    let known = all.entry(group).or_default();
    *known = at.max(*known);
}

/// Wakes the statements that share an entry, whatever has become of it. They read again.
struct Sending<'a> {
    tables: &'a Tables,
    group: GroupId,
    ended: Arc<Latch<()>>,
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        let under_way = &mut lock(&self.tables.advances).under_way;
        if under_way.get(&self.group).is_some_and(|(_, last)| Arc::ptr_eq(last, &self.ended)) {
            under_way.remove(&self.group);
        }
        self.ended.set(());
    }
}

impl Tables {
    /// Returns once the read of this group can be tried again.
    pub(crate) async fn advance(
        &self,
        host: &dyn Host,
        group: GroupId,
        at: Timestamp,
    ) -> Result<(), String> {
        let mut wished = std::mem::take(&mut lock(&self.advances).wished);
        raise(&mut wished, group, at);
        let one = async |(other, at)| match other == group {
            true => self.advance_once(host, group, at).await,
            // The statement may do without it.
            false => {
                host.within(SILENCE, self.advance_once(host, other, at)).await;
                Ok(())
            }
        };
        all(wished.into_iter().map(one)).await.into_iter().collect()
    }

    async fn advance_once(
        &self,
        host: &dyn Host,
        group: GroupId,
        at: Timestamp,
    ) -> Result<(), String> {
        let (ended, is_shared) = {
            let under_way = &mut lock(&self.advances).under_way;
            let shared = under_way.get(&group).filter(|(sent, _)| *sent >= at).cloned();
            let is_shared = shared.is_some();
            let entry = shared.unwrap_or_else(|| (at, Latch::new()));
            under_way.insert(group, entry.clone());
            (entry.1, is_shared)
        };
        if is_shared {
            ended.wait().await;
            return Ok(());
        }
        let _sending = Sending { tables: self, group, ended };
        let advance = Command::Advance(at).stamped(self.stamps.vouch_for(at));
        host.write(group, advance).await.map_err(|error| error.to_string())?;
        raise(&mut lock(&self.advances).reached, group, at);
        Ok(())
    }
}
