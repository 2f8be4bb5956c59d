//! Group Heads: what a snapshot has to know of a group that has no copy here, in one round trip.
//!
//! The group's leader makes a read barrier, and then tells its clock and the version of its shard
//! table. A snapshot asks all groups at once, and opens a remote one only if it reads from it
//! (`snapshots`). The statements of a member share these calls.
//!
//! Invariant: a statement uses only a call that was sent after it has asked. If anything is
//! unusual, such as a move or a group that does not answer, the snapshot opens all groups instead.

use crate::latch::Latch;
use crate::limits::{CLUSTER_TIMEOUT, HEAD_CALL, HEADS_LEVEL};
use crate::snapshots::{Clocks, LateGroup, Moment, Snapshots};
use crate::{ClusterSnapshot, LastWaitReason, Tables, lock, unread};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogIndex};
use mutants::{Bug, planted};
use sql_rows::limits::HOMES_LEVEL;
use sql_rows::{Reader, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::codec::{get_flags, get_u32, get_u64};
use store::{DecodeError, StoreFailure};
use tasks::join::all;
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
    holds_shared_rows: bool,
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
        out.put_u8(u8::from(self.is_fenced) | u8::from(self.holds_shared_rows) << 1);
        out.freeze()
    }

    fn decode(mut answer: Bytes) -> Result<Head, DecodeError> {
        let input = &mut answer;
        let flags = get_flags(&mut input.split_off(input.len().saturating_sub(1)), 3)?;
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
        })
    }
}

impl Clocks for Head {
    fn clock(&self) -> Timestamp {
        self.clock
    }

    fn horizon(&self) -> Timestamp {
        self.horizon
    }

    fn shared_since(&self) -> Result<Timestamp, StoreFailure> {
        Ok(self.shared_since)
    }

    fn feature_level(&self) -> u32 {
        self.feature_level
    }
}

/// The answer to one call. `None`: there is none.
type Answer = Arc<Latch<Option<Head>>>;

/// The groups with a call under way, and the next call of each if a statement waits for one.
pub(crate) type HeadCalls = BTreeMap<GroupId, Option<Answer>>;

/// Makes the calls for one group, one after the other. If it is dropped, its statements go on.
struct Calling {
    tables: Arc<Tables>,
    group: GroupId,
    answer: Option<Answer>,
}

impl Calling {
    async fn run(mut self, host: SharedHost) {
        let call = Bytes::from([&[KIND][..], &self.group.0.to_be_bytes()].concat());
        while let Some(answer) = &self.answer {
            let reply = match host.leader(self.group) {
                Some(leader) => host.within(HEAD_CALL, host.call(leader, call.clone())).await,
                None => None,
            };
            answer.set(reply.flatten().and_then(|reply| Head::decode(reply).ok()));
            let mut calls = lock(&self.tables.head_calls);
            self.answer = calls.get_mut(&self.group).and_then(Option::take);
            if self.answer.is_none() {
                calls.remove(&self.group);
            }
        }
    }
}

impl Drop for Calling {
    fn drop(&mut self) {
        if let Some(answer) = self.answer.take() {
            let next = lock(&self.tables.head_calls).remove(&self.group).flatten();
            next.into_iter().chain([answer]).for_each(|answer| answer.set(None));
        }
    }
}

impl Tables {
    /// As [`Tables::read`], without opening remote groups. `None`: they have to be opened.
    pub(crate) async fn read_by_heads(
        self: &Arc<Tables>,
        host: &SharedHost,
        wait_reason: &LastWaitReason,
    ) -> Result<Option<ClusterSnapshot>, String> {
        let Some(known) = self.routes.known() else { return Ok(None) };
        let (engine, groups) = (host.engine(), known.routes.groups());
        let can_ask = |group: &GroupId| engine.holds(*group) || host.leader(*group).is_some();
        if self.routes.feature_level() < HEADS_LEVEL
            || known.places.len() != groups.len()
            || !lock(&self.silent).is_empty()
            || !groups.iter().all(can_ask)
        {
            return Ok(None);
        }
        let ask = async |place: usize| {
            let group = groups[place];
            let found = match engine.holds(group) {
                true => self.own_head(&**host, group, place == 0).await,
                false => Ok(self.remote_head(host, group).await.map(|head| (head, None))),
            };
            (place, found)
        };
        let mut answers = all((0..groups.len()).map(ask)).await;
        answers.sort_by_key(|(place, _)| *place);
        let (mut heads, mut readers, mut late) = (Vec::new(), Vec::new(), Vec::new());
        for ((_, found), &(group, places)) in answers.into_iter().zip(&known.places) {
            let is_usual = |(head, _): &(Head, _)| head.places == places && !head.is_fenced;
            let Some((head, reader)) = found?.filter(is_usual) else { return Ok(None) };
            match reader {
                Some(reader) => readers.push((group, reader)),
                None => late.push(LateGroup::new(group, places, Some(head))),
            }
            heads.push(head);
        }
        if heads[0].others as usize + 1 != groups.len() {
            return Ok(None);
        }
        let moment = Moment::newest(heads.iter()).map_err(|failure| failure.to_string())?;
        let snapshots = Snapshots { readers, late, routes: Arc::clone(&known.routes) };
        Ok(Some(ClusterSnapshot::at(host, self, moment, (snapshots, [].into()), wait_reason)))
    }

    /// A snapshot with the clock of one group, if its head `holds`. `None`: all groups have to be
    /// asked.
    pub(crate) async fn read_home(
        self: &Arc<Tables>,
        host: &SharedHost,
        group: GroupId,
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
        Ok(self.snapshot_of_home(host, (group, head, reader), wait_reason))
    }

    /// All other groups are opened only if they are read.
    pub(crate) fn snapshot_of_home(
        self: &Arc<Tables>,
        host: &SharedHost,
        (home, head, reader): (GroupId, Head, Option<Arc<Reader>>),
        wait_reason: &LastWaitReason,
    ) -> Option<ClusterSnapshot> {
        let known =
            self.routes.known().filter(|known| known.places.contains(&(home, head.places)))?;
        if head.is_fenced || head.holds_shared_rows || head.feature_level < HOMES_LEVEL {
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
        Some(ClusterSnapshot::of_home(host, self, moment, (snapshots, home), wait_reason))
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

    async fn remote_head(self: &Arc<Tables>, host: &SharedHost, group: GroupId) -> Option<Head> {
        let (answer, is_calling) = {
            let mut calls = lock(&self.head_calls);
            match calls.get_mut(&group) {
                Some(next) => (Arc::clone(next.get_or_insert_with(Latch::new)), true),
                None => (Latch::new(), calls.insert(group, None).is_some()),
            }
        };
        if !is_calling {
            let calling =
                Calling { tables: Arc::clone(self), group, answer: Some(Arc::clone(&answer)) };
            host.spawn(Box::pin(calling.run(Arc::clone(host))));
        }
        *answer.wait().await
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
