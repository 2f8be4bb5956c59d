//! Group Heads: snapshots that take their timestamp from the clock of one group.
//!
//! If the group has no copy here, its leader makes the read barrier, and tells its clock and the
//! version of its shard table. The statements of a member share these calls. If anything is
//! unusual, such as a move or a group that does not answer, there is no such snapshot.

use crate::limits::{CLUSTER_TIMEOUT, HEAD_CALL, HEADS_LEVEL};
use crate::shared_calls::SharedCalls;
use crate::snapshots::{LateGroup, Moment, Snapshots};
use crate::{ClusterSnapshot, LastWaitReason, Tables, lock, unread};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogIndex};
use mutants::{Bug, planted};
use sql_rows::limits::HOMES_LEVEL;
use sql_rows::{Reader, Timestamp};
use sql_transactions::SnapshotScope;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::codec::{get_flags, get_u32, get_u64};
use store::{DecodeError, StoreFailure};
use tasks::{Host, Pending, SharedHost};

/// The first byte of a call for a head. The group follows.
pub(crate) const KIND: u8 = 65;

/// A group's state after a read barrier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) index: LogIndex,
    pub(crate) clock: Timestamp,
    horizon: Timestamp,
    pub(crate) shared_since: Timestamp,
    /// See [`Reader::places`].
    places: u32,
    /// How many further groups the first one lists. The list only grows.
    pub(crate) others: u32,
    pub(crate) feature_level: u32,
    pub(crate) is_fenced: bool,
    /// See [`Reader::holds_shared_rows`]. False below feature level 8.
    pub(crate) holds_shared_rows: bool,
    /// A part of a transaction is prepared there. False below feature level 8.
    pub(crate) has_prepared: bool,
}

impl Head {
    fn of(reader: &Reader) -> Result<Head, StoreFailure> {
        let holds = reader.holds_shared_rows()?;
        let holds =
            holds && !(reader.groups().is_empty() && planted(Bug::PreparedDefinitionIgnored));
        Ok(Head {
            index: reader.applied().index,
            clock: reader.clock(),
            horizon: reader.horizon(),
            shared_since: if holds { reader.clock() } else { reader.last_shared_commit() },
            holds_shared_rows: holds && reader.feature_level() >= HOMES_LEVEL,
            has_prepared: reader.last_decided().is_none() && reader.feature_level() >= HOMES_LEVEL,
            places: reader.places(),
            others: reader.groups().len() as u32,
            feature_level: reader.feature_level(),
            is_fenced: reader.fence().is_some(),
        })
    }

    fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        for number in [self.index, self.clock.0, self.horizon.0, self.shared_since.0] {
            out.put_u64(number);
        }
        for number in [self.places, self.others, self.feature_level] {
            out.put_u32(number);
        }
        let flags = [self.is_fenced, self.holds_shared_rows, self.has_prepared].map(u8::from);
        out.put_u8(flags[0] | flags[1] << 1 | flags[2] << 2);
        out.freeze()
    }

    fn decode(mut answer: Bytes) -> Result<Head, DecodeError> {
        let input = &mut answer;
        let flags = get_flags(&mut input.split_off(input.len().saturating_sub(1)), 7)?;
        Ok(Head {
            index: get_u64(input)?,
            clock: Timestamp(get_u64(input)?),
            horizon: Timestamp(get_u64(input)?),
            shared_since: Timestamp(get_u64(input)?),
            places: get_u32(input)?,
            others: get_u32(input)?,
            feature_level: get_u32(input)?,
            is_fenced: flags & 1 != 0,
            holds_shared_rows: flags & 2 != 0,
            has_prepared: flags & 4 != 0,
        })
    }
}

pub(crate) type HeadCalls = BTreeMap<GroupId, Arc<SharedCalls<(), Head>>>;

impl Tables {
    /// The only group of tables, if this member has no copy of it and can ask for its head.
    pub(crate) fn only_remote_group(&self, host: &dyn Host) -> Option<GroupId> {
        let first = self.first().filter(|first| !host.engine().holds(*first))?;
        let is_only = self.routes().is_some_and(|routes| routes.groups() == [first]);
        (is_only && self.routes.feature_level() >= HEADS_LEVEL).then_some(first)
    }

    /// A snapshot with the clock of one group, if its head `holds`. `None`: it has to be a wider
    /// one.
    pub(crate) async fn read_group(
        self: &Arc<Tables>,
        host: &SharedHost,
        (group, scope): (GroupId, SnapshotScope),
        holds: impl Fn(&Head) -> bool,
        wait_reason: &LastWaitReason,
    ) -> Result<Option<ClusterSnapshot>, String> {
        let is_first = self.first() == Some(group);
        let found = if !is_first && self.is_silent(group) {
            None
        } else if host.engine().holds(group) {
            self.own_head(&**host, group, is_first).await?
        } else if host.leader(group).is_some() {
            self.remote_head(host, group).await.map(|head| (head, None))
        } else {
            None
        };
        let Some((head, reader)) = found.filter(|(head, _)| holds(head)) else { return Ok(None) };
        Ok(self.snapshot_of_group(host, (group, head, reader), scope, wait_reason))
    }

    /// All other groups are opened only if they are read.
    pub(crate) fn snapshot_of_group(
        self: &Arc<Tables>,
        host: &SharedHost,
        (home, head, reader): (GroupId, Head, Option<Arc<Reader>>),
        scope: SnapshotScope,
        wait_reason: &LastWaitReason,
    ) -> Option<ClusterSnapshot> {
        let known =
            self.routes.known().filter(|known| known.places.contains(&(home, head.places)))?;
        let lacks_homes = head.feature_level < HOMES_LEVEL && scope != SnapshotScope::Cluster;
        if head.is_fenced || head.holds_shared_rows || lacks_homes {
            return None;
        }
        // It has joined after the last change of shared rows, and cannot tell when that was.
        if head.shared_since == Timestamp(0) && self.first() != Some(home) {
            return None;
        }
        // A later reader may find such a part committed after the head's clock.
        let needs_first_reader = head.has_prepared && scope != SnapshotScope::Home;
        if needs_first_reader && reader.is_none() {
            return None;
        }
        let unopened = known.places.iter().filter(|(group, _)| *group != home || reader.is_none());
        let late = unopened
            .map(|&(group, places)| LateGroup::new(group, places, (group == home).then_some(head)));
        let (late, readers) = (late.collect(), Vec::from_iter(reader.map(|reader| (home, reader))));
        let moment = Moment {
            timestamp: head.clock,
            shared_at: head.shared_since,
            shared_since: Some(head.shared_since),
            feature_level: head.feature_level,
        };
        let snapshots = Snapshots { readers, late, routes: Arc::clone(&known.routes) };
        let snapshot =
            ClusterSnapshot::of_group(host, self, moment, (snapshots, home), wait_reason);
        Some(snapshot.with_scope(scope, needs_first_reader))
    }

    async fn own_head(
        &self,
        host: &dyn Host,
        group: GroupId,
        is_first: bool,
    ) -> Result<Option<(Head, Option<Arc<Reader>>)>, String> {
        if is_first {
            host.barrier_within(group, CLUSTER_TIMEOUT).await.map_err(|error| unread(&error))?;
        } else if !self.hears(host, group).await {
            return Ok(None);
        }
        Ok(self.newest_head(host, group).map(|(head, reader)| (head, Some(reader))))
    }

    /// `None` if this member has no copy, or cannot read it.
    pub(crate) fn newest_head(
        &self,
        host: &dyn Host,
        group: GroupId,
    ) -> Option<(Head, Arc<Reader>)> {
        let reader =
            host.engine().holds(group).then(|| self.newest.own_or_new(host, group))?.ok()?;
        Some((Head::of(&reader).ok()?, reader))
    }

    async fn remote_head(&self, host: &SharedHost, group: GroupId) -> Option<Head> {
        let (calls, calling) =
            (lock(&self.head_calls).entry(group).or_default().clone(), host.clone());
        let call = move |()| {
            let (host, call) = (calling.clone(), [&[KIND][..], &group.0.to_be_bytes()].concat());
            async move {
                let answer = host.within(HEAD_CALL, host.call(host.leader(group)?, call.into()));
                Head::decode(answer.await??).ok()
            }
        };
        calls.ask(host, ((), |_, ()| {}), call).await
    }

    /// Any member with a copy can answer, and the leader does so at once.
    pub(crate) fn on_head_call(
        self: &Arc<Tables>,
        host: SharedHost,
        content: &[u8],
    ) -> Pending<Option<Bytes>> {
        let group = content[1..].try_into().map(|group| GroupId(u32::from_be_bytes(group)));
        let tables = Arc::clone(self);
        Box::pin(async move {
            let group = group.ok().filter(|group| tables.is_of_tables(&*host, *group))?;
            let early = planted(Bug::ClockBeforeBarrier).then(|| tables.newest_head(&*host, group));
            host.barrier_within(group, HEAD_CALL).await.ok()?;
            let (head, _) = early.unwrap_or_else(|| tables.newest_head(&*host, group))?;
            Some(head.encode())
        })
    }

    pub(crate) fn is_of_tables(&self, host: &dyn Host, group: GroupId) -> bool {
        let is_listed = || {
            let groups = host.cluster().and_then(|core| core.groups()).unwrap_or_default();
            groups.get(&group).is_some_and(|listed| listed.kind == sql_rows::CODE)
        };
        self.routes().is_some_and(|routes| routes.groups().contains(&group)) || is_listed()
    }
}
