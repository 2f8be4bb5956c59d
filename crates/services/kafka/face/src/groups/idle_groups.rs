//! Forgets consumer groups that were not used for long, with their offsets: after a week, or what
//! `offsets.retention.minutes` says.
//!
//! The coordinator counts the hours in which a group has neither members nor new commits, and
//! writes them down. So neither a wrong clock nor a node that was down makes a group look older.

use crate::front_end::Shared;
use crate::limits::CALL_TIMEOUT;
use crate::settings::broker_settings::idle_group_hours;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::{GroupId, Monotonic, Term};
use kafka_coordinators::GroupRecord;
use node::{NodeHandle, monotonic_now};
use replica::RequestError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use store::StoreFailure;
use topic_tasks::Leadership;
use topics::{Command, Reader};

const HOUR: Duration = Duration::from_secs(60 * 60);
/// The names of the records begin with this.
const RECORDS: &[u8] = b"idle/";

/// For how long a group has been idle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Idle {
    hours: u32,
    /// Changes with every new member and every commit.
    mark: u64,
}

impl Idle {
    fn decode(mut record: Bytes) -> Option<Idle> {
        Some(Idle { hours: record.try_get_u32().ok()?, mark: record.try_get_u64().ok()? })
    }

    fn encode(self) -> Bytes {
        let mut record = BytesMut::with_capacity(12);
        record.put_u32(self.hours);
        record.put_u64(self.mark);
        record.freeze()
    }

    /// The record after another hour without members.
    fn after_an_hour(known: Option<Idle>, mark: u64) -> Idle {
        let hours = known.filter(|known| known.mark == mark).map_or(0, |known| known.hours + 1);
        Idle { hours, mark }
    }
}

fn name(group: &str) -> Bytes {
    [RECORDS, group.as_bytes()].concat().into()
}

/// Counts the hours in which this node coordinates.
pub(crate) struct IdleGroups {
    last: Monotonic,
    term: Term,
}

impl Default for IdleGroups {
    fn default() -> IdleGroups {
        IdleGroups { last: monotonic_now(), term: Term::ZERO }
    }
}

impl IdleGroups {
    /// Looks at all groups once an hour, if this node is their coordinator.
    pub(crate) async fn look(
        &mut self,
        node: &NodeHandle,
        shared: &Shared,
    ) -> Result<(), RequestError> {
        let Ok(Leadership { group: at, term }) = shared.coordinator.lead(node).await else {
            return Ok(());
        };
        let now = monotonic_now();
        if term != self.term {
            (self.term, self.last) = (term, now);
        }
        if now.since(self.last) < HOUR {
            return Ok(());
        }
        self.last = now;
        // A state that cannot be read stops the node by itself.
        let Ok((known, groups)) = read(node, at) else { return Ok(()) };
        let Ok(most) = idle_group_hours(node, at) else { return Ok(()) };
        for group in known.keys().filter(|group| !groups.contains(*group)) {
            keep(node, (at, term), name(group), None).await?;
        }
        for group in groups {
            look_at(node, shared, (at, term), &group, known.get(&group).copied(), most).await?;
        }
        Ok(())
    }
}

type Names = BTreeSet<String>;

/// The idle groups that are known, and all groups.
fn read(node: &NodeHandle, at: GroupId) -> Result<(BTreeMap<String, Idle>, Names), StoreFailure> {
    let reader = Reader::open(node.engine(), at)?;
    let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();
    let known = reader.all_kept(RECORDS)?.into_iter();
    let known = known
        .filter_map(|(name, record)| Some((text(&name[RECORDS.len()..]), Idle::decode(record)?)));
    let prefix = GroupRecord::name("");
    let records = reader.all_kept(&prefix)?.into_iter();
    let names = records.map(|(name, _)| text(&name[prefix.len()..]));
    Ok((known.collect(), names.chain(reader.groups_with_offsets()?).collect()))
}

fn mark_of(reader: &Reader, group: &str) -> Result<u64, StoreFailure> {
    let committed = reader.all_committed(group)?;
    let newest = committed.iter().map(|(_, offset)| offset.at_ms).max().unwrap_or(0);
    let record = reader.kept(&GroupRecord::name(group))?.unwrap_or_default();
    Ok(mark(newest.to_be_bytes().iter().chain(&record[..])))
}

/// FNV-1a. Coordinators of all releases compute the same.
fn mark<'a>(bytes: impl Iterator<Item = &'a u8>) -> u64 {
    let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.fold(0xcbf2_9ce4_8422_2325, add)
}

/// Counts another hour of a group, and forgets it after `hours_max` idle ones.
async fn look_at(
    node: &NodeHandle,
    shared: &Shared,
    (at, term): (GroupId, Term),
    group: &str,
    known: Option<Idle>,
    hours_max: u32,
) -> Result<(), RequestError> {
    let may_be_over = known.map_or(0, |known| known.hours + 1) >= hours_max;
    let _locked = match may_be_over {
        true => Some(shared.coordinator.lock_for_deletion(group).await),
        false => None,
    };
    let Ok(reader) = Reader::open(node.engine(), at) else { return Ok(()) };
    // Offsets in an open transaction may be committed at any moment.
    let (Ok(mark), Ok(is_pending)) = (mark_of(&reader, group), reader.has_pending_offsets(group))
    else {
        return Ok(());
    };
    drop(reader);
    let idle = Idle::after_an_hour(known, mark);
    let is_over = idle.hours >= hours_max && !is_pending;
    let is_free = shared.coordinator.with(node, group, |led, _| {
        !led.coordinator.has_members(group) && (!is_over || led.coordinator.delete(group).is_ok())
    });
    match is_free.await {
        Ok(true) if is_over => forget(node, (at, term), group).await,
        Ok(true) => keep(node, (at, term), name(group), Some(idle.encode())).await,
        Ok(false) if known.is_some() => keep(node, (at, term), name(group), None).await,
        // Another node coordinates now.
        Ok(false) | Err(_) => Ok(()),
    }
}

async fn forget(
    node: &NodeHandle,
    (at, term): (GroupId, Term),
    group: &str,
) -> Result<(), RequestError> {
    let committed = Reader::open(node.engine(), at).and_then(|reader| reader.all_committed(group));
    let committed = committed.unwrap_or_default().into_iter();
    let offsets: Vec<_> = committed.map(|(place, _)| (place, None)).collect();
    tracing::info!(group, offsets = offsets.len(), "a consumer group was idle for too long");
    let clear = Command::CommitOffsets { term, group: group.to_owned(), offsets, producer: None };
    node.write(at, clear, CALL_TIMEOUT).await?;
    keep(node, (at, term), GroupRecord::name(group), None).await?;
    keep(node, (at, term), name(group), None).await
}

async fn keep(
    node: &NodeHandle,
    (at, term): (GroupId, Term),
    name: Bytes,
    record: Option<Bytes>,
) -> Result<(), RequestError> {
    let command = Command::Keep { term, name, record };
    node.write(at, command, CALL_TIMEOUT).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_node::TestNode;
    use std::task::{Context, Waker};
    use topics::{CommittedOffset, Producer, TopicPartition};

    #[tokio::test]
    async fn a_commit_in_the_last_moment_is_not_erased() {
        let test = TestNode::start().await;
        let (node, shared) = (test.handle(), &*test.shared);
        let Leadership { group: at, term } = shared.coordinator.lead(node).await.expect("it leads");
        let place = TopicPartition { topic: test.topic.id, index: 0 };
        let commit = |group: &str, at_ms, producer| {
            let offset =
                CommittedOffset { offset: 1, leader_epoch: -1, metadata: String::new(), at_ms };
            let (group, offsets) = (group.to_owned(), vec![(place, Some(offset))]);
            test.write(Command::CommitOffsets { term, group, offsets, producer })
        };
        let reader = || Reader::open(node.engine(), at).expect("it is readable");
        let producer = Some(Producer { id: 1, epoch: 0 });
        for (group, last_commit) in
            [("idle", None), ("plain", Some(None)), ("open", Some(producer))]
        {
            commit(group, 1, None).await;
            let known =
                Idle { hours: 167, mark: mark_of(&reader(), group).expect("it is readable") };
            let in_use = shared.coordinator.use_group(group).await;
            let mut looking =
                std::pin::pin!(look_at(node, shared, (at, term), group, Some(known), 168));
            assert!(looking.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            // Any deletion that the look has sent comes before this write.
            test.write(Command::Trim(Vec::new())).await;
            assert!(reader().committed(group, place).expect("it is readable").is_some(), "{group}");
            if let Some(producer) = last_commit {
                commit(group, 2, producer).await;
            }
            drop(in_use);
            looking.await.expect("a quorum of one");
            let kept = reader().committed(group, place).expect("it is readable");
            assert_eq!(kept.is_some(), last_commit.is_some(), "{group}");
        }
    }

    #[test]
    fn only_hours_without_members_and_commits_count() {
        let mut known = None;
        for hour in 0..168 {
            let idle = Idle::after_an_hour(known, 7);
            assert_eq!(idle.hours, hour);
            known = Idle::decode(idle.encode());
            assert_eq!(known, Some(idle));
        }
        assert_eq!(Idle::after_an_hour(known, 7).hours, 168);
        assert_eq!(Idle::after_an_hour(known, 8).hours, 0, "it was used");
        assert_eq!(Idle::decode(Bytes::from_static(&[1])), None);
        assert_ne!(mark([1, 2].iter()), mark([2, 1].iter()));
    }
}
