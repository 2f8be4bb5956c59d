//! Last Copy: a standby takes over at the last cut that it has reached, without the archive.
//!
//! No seal is written, so the old cluster is not fenced, and the nodes do not agree on the cut.

use super::{CORE, Standby, Takeover};
use crate::restore::Replica;
use crate::{Cut, CutName, Error, GroupAtCut, Manifest, Point};
use clocks::GroupId;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{StateMachine, StateView};

impl<'a> Standby<'a> {
    /// The cut of the copies, for [`Standby::promote`]. An interrupted takeover goes on as it has
    /// begun. The store is read only if the spool has lost an object.
    pub async fn last_copy(&mut self) -> Result<(Point, Takeover), Error> {
        self.resume().await?;
        let cut = match self.record.whole_at.clone() {
            Some(cut) => cut,
            None => self.cut_of_copies()?,
        };
        let (number, time_ms) = (cut.number, cut.time_ms);
        let manifest = self.record.reached.map_or(0, |reached| reached.manifest);
        self.record.reached = Some(CutName { number, time_ms, manifest });
        let point = Point { manifest: Arc::new(Manifest::default()), cut };
        if self.record.is_promoted {
            return Ok((point, self.record.takeover.unwrap_or(Takeover::Sealed)));
        }
        let own = self.own_groups(&point)?;
        let held = self.record.copies.len();
        // A node that has all groups by chance must not leave the others, which need it.
        let is_spread = !self.placements(&point)?.is_empty();
        let takeover = match held == point.cut.groups.len() {
            _ if is_spread && own.iter().eq(self.record.copies.keys()) => Takeover::Together,
            true => Takeover::Alone,
            false => {
                return Err(Error::Failed(format!(
                    "it has {held} of {} Raft groups: give it the --name and --initial-cluster \
                     with which it has followed",
                    point.cut.groups.len()
                )));
            }
        };
        for group in self.record.copies.keys().copied().collect::<Vec<_>>() {
            let replica = self.reopen(&point, group)?;
            self.replicas.insert(group, replica);
        }
        self.record.takeover = Some(takeover);
        Ok((point, takeover))
    }

    pub(super) fn is_forced(&self) -> bool {
        self.record.is_promoted
            && matches!(self.record.takeover, Some(Takeover::Alone | Takeover::Together))
    }

    /// 0.6.0 has recorded only the name of the cut.
    fn cut_of_copies(&self) -> Result<Cut, Error> {
        let record = &self.record;
        let is_whole =
            record.target == record.reached && record.copies.values().all(Option::is_some);
        let Some(CutName { number, time_ms, .. }) = record.reached.filter(|_| is_whole) else {
            return Err(Error::Failed(
                "it has no complete copy: use another node of the standby, or restore a backup"
                    .to_owned(),
            ));
        };
        let core = cluster::Reader::open(&self.engine)?;
        let mut kinds: BTreeMap<u32, u8> =
            core.groups()?.into_values().map(|group| (group.id.0, group.kind)).collect();
        kinds.extend([
            (CORE, cluster::kind().code()),
            (GroupId::KEYSPACE.0, keyspace::kind().code()),
        ]);
        let mut groups = BTreeMap::new();
        for (group, kind) in kinds {
            let view = StateView::open(&self.engine, GroupId(group))?;
            let (position, chain_hash) = (view.applied().into(), view.chain_hash());
            groups.insert(group, GroupAtCut { kind, position, chain_hash, idle_ms: 0 });
        }
        if let Some(state) = self.settings.leaderless
            && let Some(Some(cursor)) = record.copies.get(&state.group().0)
        {
            let (kind, position) = (state.kind(), cursor.applied);
            groups.insert(state.group().0, GroupAtCut { kind, position, ..GroupAtCut::default() });
        }
        Ok(Cut { number, time_ms, feature_level: core.feature_level(), follows_gap: false, groups })
    }

    fn reopen(&self, point: &Point, group: u32) -> Result<Replica<'a>, Error> {
        let at = point.cut.groups.get(&group).copied().unwrap_or_default();
        if let Some(state) = self.settings.leaderless.filter(|state| state.group().0 == group) {
            // Without a cursor its clock is not advanced, which lengthens times to live.
            let cursor = self.record.copies.get(&group).copied().flatten();
            let time_ms = cursor.map_or(point.cut.time_ms, |cursor| cursor.time_ms);
            return Ok(Replica::Leaderless { state, applied: at.position.into(), time_ms });
        }
        let kind = crate::restore::kind_of(self.settings.kinds, at.kind)?;
        let (engine, limits) = (Arc::clone(&self.engine), self.settings.store_limits);
        Ok(Replica::Logged(Box::new(StateMachine::open(engine, GroupId(group), kind, limits)?)))
    }
}
