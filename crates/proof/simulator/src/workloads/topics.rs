//! Topics: producers, consumers, transactions and consumer groups, while partitions move and the
//! cluster is restored from a backup.

mod chain;
mod consumer;
mod coordinator_calls;
mod group_member;
mod leader_tasks;
mod metadata;
mod reassigner;

mod producer;
pub(crate) mod records;
mod restored_cluster;

use crate::client::Response;
use crate::cluster::front_end::Origin;
use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::run::Options;
use crate::workloads::roster::{Roster, Round};
use crate::workloads::topics::chain::ChainInstance;
use crate::workloads::topics::consumer::Consumer;
use crate::workloads::topics::group_member::GroupMember;
use crate::workloads::topics::metadata::open_partition;
use crate::workloads::topics::producer::ProducerClient;
use crate::workloads::topics::reassigner::Reassigner;
use crate::workloads::topics::records::replica;
use crate::workloads::{Committed, Workload};
use checkers::record_log::{self, RecordLogs};
use clocks::{GroupId, Term};
use determinism::Seed;
use replica::Ask;
use std::collections::{BTreeMap, BTreeSet};
use store::{Kind, Parcel};

impl Feature {
    /// Producers write to partitions of topics, and consumers read them.
    pub const TOPICS: Feature = Feature::new(18, "Topics", 25).busy();
    /// Records are processed in transactions and by consumer groups.
    pub const TRANSACTIONS: Feature = Feature::new(19, "Transactions", 20).busy();
    /// Partitions of topics move between groups.
    pub const PARTITION_MOVES: Feature = Feature::new(22, "PartitionMoves", 50);
    /// The balancer gives each member a group, and spreads the partitions over them.
    pub const PARTITION_SPREAD: Feature = Feature::new(190, "PartitionSpread", 50).late();
    /// The cluster is replaced by one that is restored from a backup, and producers run on.
    pub const RESTORES: Feature = Feature::new(28, "Restores", 10);
}

/// Producers without and with numbered batches.
const PLAIN_PRODUCERS: usize = 2;
const IDEMPOTENT_PRODUCERS: usize = 4;
const CONSUMERS: usize = 3;
/// Instances of transactional producers, and members of a consumer group.
const CHAIN_INSTANCES: usize = 4;
const GROUP_MEMBERS: usize = 3;
const REASSIGNERS: usize = 2;

/// Features whose clients rely on nothing that a restored cluster lacks.
const OUTLIVE_RESTORES: &[Feature] = &[
    Feature::RESTORES,
    Feature::TOPICS,
    Feature::WAN,
    Feature::TANGLES,
    Feature::AMBUSHES,
    Feature::HANDOVERS,
    Feature::HOT_KEYS,
    Feature::BIG_VALUES,
    Feature::TIGHT_DISKS,
];

/// What the clients of topics were told.
#[derive(Default)]
pub(crate) struct TopicJudge {
    /// Of all partitions.
    record_logs: RecordLogs,

    /// Numbers given to the transactions of producers.
    transactions: u64,
    /// The last term of each group in the cluster that this one was restored from.
    old_terms: BTreeMap<GroupId, Term>,
}

pub(super) struct Topics;

impl Workload for Topics {
    fn features(&self) -> &'static [Feature] {
        &[
            Feature::TOPICS,
            Feature::TRANSACTIONS,
            Feature::PARTITION_MOVES,
            Feature::PARTITION_SPREAD,
            Feature::RESTORES,
        ]
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        features.contains(&Feature::TOPICS).then(topics::kind).into_iter().collect()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.round = Round::Second;
        let producer =
            |is_idempotent| move |number, rng| ProducerClient::new(number, is_idempotent, rng);
        roster.add(Feature::TOPICS, PLAIN_PRODUCERS, producer(false));
        roster.add(Feature::TOPICS, IDEMPOTENT_PRODUCERS, producer(true));
        roster.add(Feature::TOPICS, CONSUMERS, Consumer::new);
        roster.add(Feature::TRANSACTIONS, CHAIN_INSTANCES, ChainInstance::new);
        roster.add(Feature::TRANSACTIONS, GROUP_MEMBERS, GroupMember::new);
        roster.round = Round::Last;
        roster.add(Feature::PARTITION_MOVES, REASSIGNERS, |_, rng| Reassigner::new(rng));
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        for command in committed.commands(topics::CODE).flat_map(topics::Command::decode) {
            judges.marks.reach_some(mark_of(&command));
        }
        for command in committed.commands(cluster::kind().code()).flat_map(cluster::Command::decode)
        {
            if matches!(command, cluster::Command::Moves(cluster::MoveCommand::Switch { .. })) {
                judges.marks.reach(Mark::PartitionMoved);
            }
            if matches!(command, cluster::Command::Moves(cluster::MoveCommand::Spread { .. })) {
                judges.marks.reach(Mark::PartitionSpread);
            }
        }
        Ok(())
    }

    /// Every member has the records that clients were told of.
    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        let states = world.final_states();
        let judge = world.judges.of::<TopicJudge>();
        for state in states {
            let copy = |partition| {
                let (reader, id) = open_partition(&state, partition).expect("all moves have ended");
                (partition, replica(&reader, id))
            };
            let copies = judge.record_logs.partitions().map(copy).collect();
            log_violation(judge.record_logs.check(&copies))?;
        }
        Ok(())
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if drawn.contains(&Feature::TRANSACTIONS) {
            // They process what others write.
            drawn.insert(Feature::TOPICS);
        }
        if !drawn.contains(&Feature::TOPICS) {
            drawn.retain(|feature| !self.features().contains(feature));
        }
        if drawn.contains(&Feature::RESTORES) {
            drawn.retain(|feature| OUTLIVE_RESTORES.contains(feature));
        }
    }

    fn before_run(&self, world: &mut World, seed: Seed, options: &Options) {
        restored_cluster::live_through_restore(world, seed, options);
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        leader_tasks::begin_tasks(world, slot);
    }

    fn on_elected(&self, world: &mut World, group: GroupId, term: Term) {
        restored_cluster::check_term(world, group, term);
    }

    fn on_request(&self, world: &mut World, origin: Origin, request: &mut replica::Request) {
        let Ask::Write(command) = &request.ask else { return };
        match (origin, command.of()) {
            (Origin::Client(client), Some(topics::Command::Append { appends, .. }))
                if world.mutant == Some(Mutant::AcknowledgedEarly) =>
            {
                acknowledge_early(world, client, request.group, appends[0].partition)
            }
            (Origin::Background(_), Some(topics::Command::EndTransaction(_))) => {
                world.marks.reach(Mark::TransactionAbandoned)
            }
            _ => {}
        }
    }

    fn is_settled(&self, world: &mut World) -> bool {
        let is_done = |slot| world.state(slot).is_some_and(|state| leader_tasks::are_done(&state));
        world.occupied().into_iter().all(is_done)
    }
}

/// Says which promise about topics is broken.
pub(crate) fn log_violation(checked: Result<(), record_log::Violation>) -> Result<(), Violation> {
    checked.map_err(|violation| Violation {
        invariant: "topics keep their records",
        detail: violation.to_string(),
    })
}

fn mark_of(command: &topics::Command) -> Option<Mark> {
    Some(match command {
        topics::Command::Append { .. } => Mark::CommittedRecords,
        topics::Command::Trim(_) => Mark::CommittedTrim,
        topics::Command::NewProducer => Mark::CommittedProducer,
        topics::Command::BeginTransaction { .. } => Mark::CommittedTransaction,
        topics::Command::EndTransaction(_) => Mark::CommittedMarker,
        topics::Command::CommitOffsets { .. } => Mark::CommittedOffsets,
        topics::Command::Keep { .. } => Mark::CommittedCoordinator,
        // The maintenance of the face writes these.
        topics::Command::Move(_) => Mark::CommittedPartitionMove,
        topics::Command::Drop(_)
        | topics::Command::Admit { .. }
        | topics::Command::ForgetProducers { .. }
        | topics::Command::Compact { .. } => return None,
    })
}

/// The planted bug: a batch gets the next offset that its member knows of, at once.
fn acknowledge_early(world: &mut World, client: usize, group: GroupId, partition: u64) {
    let Some(state) = world.state(world.clients[client].slot) else { return };
    let reader = topics::Reader::open(&state.0, group).expect("memory does not fail");
    let partition = reader.partition(partition).expect("memory does not fail");
    let appended = topics::Appended { offset: partition.end, start: partition.start };
    let answer = Parcel::new(topics::Outcome::Appended(vec![Ok(appended)]));
    world.respond(client, Response::Answered(group, answer));
}
