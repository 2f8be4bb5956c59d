//! Orders a new base for each group that has none, whose log has outgrown the last one, or whose
//! objects may be damaged.
//!
//! A follower writes it if one can, so a member that dies costs one group's base.

use super::{Activity, Coordinator, Head};
use crate::calls::{Answer, Call, call, members, unexpected};
use crate::limits::{BASE_POLL, BASE_WRITERS, DISK_TIMEOUT, SPAN_WEIGHT, milliseconds};
use crate::uploads::BaseOrder;
use crate::{Base, Error, Manifest, Stream};
use clocks::{GroupId, Monotonic, NodeId};
use consensus::TERMS_SKIPPED;
use std::sync::Arc;
use tasks::join::all;

#[derive(Clone)]
pub(super) struct WrittenBase {
    pub(super) base: Base,
    /// The stream and the uptime when it was ordered.
    pub(super) stream: Stream,
    pub(super) uptime_ms: u64,
    finished: Monotonic,
}

impl WrittenBase {
    /// Whether it belongs to the log of this stream, and is newer than its base.
    pub(super) fn fits(&self, stream: &Stream) -> bool {
        // A revived group skips terms, and may have lost entries that the base has.
        let is_revived = stream.end.term >= self.base.position.term + TERMS_SKIPPED / 2;
        stream.epoch == self.stream.epoch && stream.base == self.stream.base && !is_revived
    }
}

impl Coordinator<'_> {
    pub(super) async fn order_bases(&self) {
        all((0..BASE_WRITERS).map(|_| self.order_bases_in_turn())).await;
    }

    pub(super) fn bases_before(&self, moment: Monotonic) -> Vec<(u32, WrittenBase)> {
        let state = self.state();
        let written = state.bases.iter().filter_map(|(group, base)| Some((*group, base.clone()?)));
        written.filter(|(_, written)| written.finished < moment).collect()
    }

    async fn order_bases_in_turn(&self) {
        loop {
            let Some((head, group)) = self.claim_group() else {
                self.host.pause(self.limits.cut_interval / 4).await;
                continue;
            };
            let result = self.order_base(&head, group).await;
            let is_current = self.head().is_some_and(|now| now.identity == head.identity);
            let Some(base) = self.outcome(Activity::Base { group }, result).filter(|_| is_current)
            else {
                self.host.pause(self.limits.cut_interval).await;
                self.state().bases.remove(&group);
                continue;
            };
            let (stream, uptime_ms) =
                (head.manifest.streams[&group].clone(), head.manifest.uptime_ms);
            let written = WrittenBase { base, stream, uptime_ms, finished: self.host.now() };
            self.state().bases.insert(group, Some(written));
            self.want_cut();
        }
    }

    /// The next group whose base is due: first those without one, last those that have failed.
    fn claim_group(&self) -> Option<(Arc<Head>, u32)> {
        let mut state = self.state();
        let head = state.head.clone()?;
        let streams = &head.manifest.streams;
        // A base that a manifest names does not fit any more.
        state.bases.retain(|group, written| {
            let fits =
                |written: &WrittenBase| streams.get(group).is_some_and(|it| written.fits(it));
            written.as_ref().is_none_or(fits)
        });
        let key = state.is_key_agreed.then_some(head.identity.keys[0]);
        let damaged = state.unrepaired().map(|damage| damage.through);
        let due = streams.iter().filter(|(group, stream)| {
            let is_damaged = damaged.is_some_and(|through| stream.builds_on(through));
            !state.bases.contains_key(group)
                && (is_damaged || self.needs_base(stream, &head.manifest, key))
        });
        let (&group, _) = due.min_by_key(|&(&group, stream)| {
            (state.failures.contains_key(&Activity::Base { group }), stream.base.is_some())
        })?;
        state.bases.insert(group, None);
        Some((head, group))
    }

    /// `key` is the one that all members write with. Older keys are not needed once all has expired
    /// that they have written.
    fn needs_base(&self, stream: &Stream, head: &Manifest, key: Option<u64>) -> bool {
        let Some(base) = &stream.base else { return true };
        let age_max =
            self.archiver.settings.keep.into_iter().fold(self.limits.rebase_age, Ord::min);
        let weight = stream.log_bytes + stream.log_spans * SPAN_WEIGHT;
        // Also those without a span of this group lie between its base and a cut.
        let manifests = stream.log_since.map_or(0, |since| head.number.saturating_sub(since));
        let is_outgrown = weight > base.bytes.max(self.limits.rebase_bytes)
            || manifests > self.limits.rebase_manifests.max(base.bytes / SPAN_WEIGHT)
            || head.uptime_ms - stream.log_since_ms > milliseconds(age_max);
        stream.log_since.is_some() && is_outgrown || key.is_some_and(|key| key != base.key)
    }

    async fn order_base(&self, head: &Head, group: u32) -> Result<Base, Error> {
        let Stream { kind, end, version, .. } = head.manifest.streams[&group].clone();
        let (identity, manifest) = (head.identity.clone(), head.manifest.number);
        let id = self.host.random() as u64;
        let order =
            Call::WriteBase(BaseOrder { identity, id, manifest, group, kind, end, version });
        let mut failure = unexpected();
        for member in self.base_writers(group)? {
            failure = loop {
                match call(self.host, member, &order, BASE_POLL + DISK_TIMEOUT).await {
                    Ok((Answer::Base(None), _)) => {}
                    Ok((Answer::Base(Some(base)), _)) => {
                        match self.check_arrived(member, &base.outer_pieces()).await {
                            Ok(()) => return Ok(base),
                            Err(error) => break error,
                        }
                    }
                    Ok(_) => break unexpected(),
                    Err(error) => break error,
                }
            };
        }
        Err(failure)
    }

    /// The members to ask in turn. Those without a replica decline at once.
    fn base_writers(&self, group: u32) -> Result<Vec<NodeId>, Error> {
        if self.archiver.leaderless(group).is_some() {
            return Ok(vec![self.host.member()]);
        }
        let (mut members, leader) = (members(self.host)?, self.host.leader(GroupId(group)));
        members.retain(|member| !self.is_unreachable(*member));
        let first = group as usize % members.len().max(1);
        members.rotate_left(first);
        // A non-voting copy may be slow without anyone waiting for it, so it comes last.
        let founded = self.host.cluster()?.groups()?.remove(&GroupId(group));
        let is_copy = |member: &NodeId| {
            founded
                .as_ref()
                .is_some_and(|it| it.copies.contains(member) && it.is_placed_without(*member))
        };
        members.sort_by_key(|member| (is_copy(member), Some(*member) == leader));
        Ok(members)
    }
}
