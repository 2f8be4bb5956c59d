//! What simulated clients ask of Kafka's coordinators, served by the code that the face runs
//! (`topic_tasks`).

use crate::client::{Call, Response, Sent};
use crate::cluster::task_host::Lifetime;
use crate::cluster::world::World;
use bytes::Bytes;
use kafka_coordinators::{
    GroupError, Join, Joined, MemberName, TransactionError, TransactionRequest,
};
use std::sync::Arc;
use store::Parcel;
use tasks::Host;
use topic_tasks::{Coordinator, CoordinatorError, Led, read_offsets, write_fenced};
use topics::{Command, CommittedOffset, Producer, TopicPartition};

/// What a client asks of a coordinator.
#[derive(Clone, Debug)]
pub(crate) enum Coordinate {
    Transaction {
        id: String,
        request: TransactionRequest,
    },
    Join {
        group: String,
        join: Join,
    },
    Sync {
        group: String,
        member: MemberName,
        generation: i32,
        shares: Vec<(String, Bytes)>,
    },
    Heartbeat {
        group: String,
        member: MemberName,
        generation: i32,
    },
    Leave {
        group: String,
        member: MemberName,
    },
    Commit {
        group: String,
        member: MemberName,
        generation: i32,
        offset: (TopicPartition, u64),
    },
    /// The committed offset, once no transaction may change it.
    Committed {
        group: String,
        place: TopicPartition,
    },
}

/// What a coordinator answers.
#[derive(Clone, Debug)]
pub(crate) enum Coordinated {
    Transaction(Result<Producer, TransactionError>),
    Joined(Result<Joined, GroupError>),
    Synced(Result<Bytes, GroupError>),
    /// The answer to the other requests of a group's member.
    Member(Result<(), GroupError>),
    /// `None`: an open transaction may change it.
    Offset(Option<u64>),
}

impl Call for Coordinate {
    /// Members of a consumer group wait for each other.
    fn max_wait(&self, timeout: u64) -> u64 {
        timeout
            * if matches!(self, Coordinate::Join { .. } | Coordinate::Sync { .. }) { 4 } else { 1 }
    }

    /// The face serves a request to its end, even if the client has left.
    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        world.counts.operations += 1;
        let process = world.process(sent.slot);
        let host = process.tasks.host();
        let coordinator = Arc::clone(process.workloads.of::<Arc<Coordinator>>());
        world.begin_call(sent, Lifetime::ToItsEnd, async move {
            match self.serve(&*host, &coordinator).await {
                Ok(answer) => Response::Returned(Parcel::new(answer)),
                Err(CoordinatorError::NotCoordinator | CoordinatorError::NotAvailable) => {
                    Response::Elsewhere
                }
                Err(error) => {
                    unreachable!("ids and records are sound, and memory does not fail: {error:?}")
                }
            }
        });
    }
}

impl Coordinate {
    async fn serve(
        self,
        host: &dyn Host,
        coordinator: &Coordinator,
    ) -> Result<Coordinated, CoordinatorError> {
        Ok(match self {
            Coordinate::Transaction { id, request } => {
                match coordinator.lock_transaction(host, &id).await?.call(request).await {
                    Err(CoordinatorError::Transaction(error)) => {
                        Coordinated::Transaction(Err(error))
                    }
                    called => Coordinated::Transaction(Ok(called?)),
                }
            }
            Coordinate::Join { group, join } => {
                // Topics matter only beside members with `group.protocol=consumer`.
                let join = |led: &mut Led, now| led.join(&group, join, &|_| None, now);
                Coordinated::Joined(coordinator.with(host, &group, join).await?.await)
            }
            Coordinate::Sync { group, member, generation, shares } => {
                let sync =
                    |led: &mut Led, now| led.sync(&group, (&member, generation), shares, now);
                Coordinated::Synced(coordinator.with(host, &group, sync).await?.await)
            }
            Coordinate::Heartbeat { group, member, generation } => {
                let beat = |led: &mut Led, now| {
                    led.coordinator.heartbeat(&group, &member, generation, now)
                };
                Coordinated::Member(coordinator.with(host, &group, beat).await?)
            }
            Coordinate::Leave { group, member } => {
                let leave = |led: &mut Led, now| led.coordinator.leave(&group, &member, now);
                Coordinated::Member(coordinator.with(host, &group, leave).await?)
            }
            Coordinate::Commit { group, member, generation, offset: (place, offset) } => {
                let may = |led: &mut Led, now| {
                    let may = led.coordinator.may_commit(&group, &member, generation, now);
                    may.map(|()| (led.group, led.term))
                };
                let (at, term) = match coordinator.with(host, &group, may).await? {
                    Ok(leadership) => leadership,
                    Err(error) => return Ok(Coordinated::Member(Err(error))),
                };
                let (metadata, at_ms) = (String::new(), host.wall_ms());
                let offset = CommittedOffset { offset, leader_epoch: -1, metadata, at_ms };
                let offsets = vec![(place, Some(offset))];
                write_fenced(
                    host,
                    at,
                    Command::CommitOffsets { term, group, offsets, producer: None },
                )
                .await?;
                Coordinated::Member(Ok(()))
            }
            Coordinate::Committed { group, place } => {
                let at = coordinator.with(host, &group, |led, _| led.group).await?;
                let reader = read_offsets(host, at).await?;
                let is_stable = !reader.pending_offsets(&group)?.contains(&place);
                let offset = reader.committed(&group, place)?.map_or(0, |known| known.offset);
                Coordinated::Offset(is_stable.then_some(offset))
            }
        })
    }
}
