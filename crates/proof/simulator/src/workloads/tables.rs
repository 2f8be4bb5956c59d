//! Tables: transactions over rows, run by the code that the PostgreSQL face uses, while rows move
//! between groups.

mod accounts;
mod calls;
mod effects;
mod groups;
mod judge;
mod lists;
mod shard_mover;
mod size_shards;
mod sums;
mod table_client;

pub(crate) use size_shards::spread_limits;

use crate::cluster::front_end::Origin;
use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::roster::{Roster, Round};
use crate::workloads::tables::accounts::{Audits, Transfers, Withdrawals};
use crate::workloads::tables::effects::{BACKLOGS, EffectScript, TopicFounder};
use crate::workloads::tables::lists::ListScript;
use crate::workloads::tables::shard_mover::{ShardMover, USUAL};
use crate::workloads::tables::sums::{ADDED_ROWS, HOT_ROWS, SUMS, SumScript};
use crate::workloads::tables::table_client::{RETENTION, Script, TableClient};
use crate::workloads::{Committed, Workload};
use determinism::Rng;
use mutants::Threshold;
use replica::Ask;
use std::collections::BTreeSet;
use store::Kind;

impl Feature {
    /// Rows of tables are read and written in transactions.
    pub const TABLES: Feature = Feature::new(20, "Tables", 20).busy();
    /// The rows of tables are in several groups, and move between them.
    pub const SHARDS: Feature = Feature::new(21, "Shards", 50);
    /// Tables, also those of SQL, split and merge by size if not all members have all groups.
    pub const SIZE_SHARDS: Feature = Feature::new(143, "SizeShards", 60).late();
    /// Members without a copy ask its leader for a group's clock, and open the group late. With SQL
    /// they always do.
    pub const LATE_OPENS: Feature = Feature::new(194, "LateOpens", 75).late();
    /// Clients of tables add to the same few rows, and do nothing else.
    pub const HOT_ROWS: Feature = Feature::new(25, "HotRows", 30);
    /// Transactions on tables write keys and send records.
    pub const EFFECTS: Feature = Feature::new(26, "Effects", 30);
}

/// Clients of lists, and of accounts.
const LIST_CLIENTS: usize = 5;
const TRANSFERS: usize = 2;
const AUDITS: usize = 2;
const WITHDRAWALS: usize = 2;
/// Clients whose transactions have effects elsewhere.
const EFFECT_CLIENTS: usize = 3;
const SHARD_MOVERS: usize = 3;

/// Clients that add to hot rows, and that add rows.
const SUM_CLIENTS: [(u32, usize); 2] = [(HOT_ROWS, 6), (ADDED_ROWS, 4)];

pub(super) struct Tables;

impl Workload for Tables {
    fn features(&self) -> &'static [Feature] {
        &[
            Feature::TABLES,
            Feature::SHARDS,
            Feature::SIZE_SHARDS,
            Feature::LATE_OPENS,
            Feature::HOT_ROWS,
            Feature::EFFECTS,
        ]
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        features
            .contains(&Feature::TABLES)
            .then(|| sql_rows::kind_with(RETENTION))
            .into_iter()
            .collect()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.round = Round::Second;
        let parts = [Threshold::FeedBytes, Threshold::RoundBytes];
        let part_bytes = parts.iter().filter_map(|one| roster.thresholds.get(one).copied()).min();
        let script = move |number, rng| EffectScript::new(number, part_bytes, rng);
        add_scripts(roster, Feature::EFFECTS, EFFECT_CLIENTS, script);
        if roster.features.contains(&Feature::TOPICS) {
            roster.add(Feature::EFFECTS, 1, |_, rng| TopicFounder::new(rng));
        }
        let storages: &[u32] = if roster.features.contains(&Feature::HOT_ROWS) {
            for (storage, count) in SUM_CLIENTS {
                let script = move |number, rng| SumScript::new(number, storage, rng);
                add_scripts(roster, Feature::HOT_ROWS, count, script);
            }
            &SUMS
        } else {
            add_scripts(roster, Feature::TABLES, LIST_CLIENTS, ListScript::new);
            add_scripts(roster, Feature::TABLES, TRANSFERS, |_, rng| Transfers::new(rng));
            add_scripts(roster, Feature::TABLES, AUDITS, |_, rng| Audits::new(rng));
            add_scripts(roster, Feature::TABLES, WITHDRAWALS, |_, rng| Withdrawals::new(rng));
            &USUAL
        };
        roster.add(Feature::SHARDS, SHARD_MOVERS, move |_, rng| ShardMover::new(storages, rng));
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        for command in committed.commands(sql_rows::CODE).flat_map(sql_rows::Command::decode) {
            judges.marks.reach(mark_of(&command));
            size_shards::on_committed(judges, committed, &command)?;
        }
        Ok(())
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        // SQL keeps other rows in groups of the same kind.
        match world.swarm.features.contains(&Feature::TABLES) {
            true => judge::check_final(world),
            false => Ok(()),
        }
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if !drawn.contains(&Feature::TABLES) {
            let of_sql = drawn.contains(&Feature::SQL).then_some(Feature::SIZE_SHARDS);
            drawn.retain(|one| !self.features().contains(one) || Some(*one) == of_sql);
        }
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        if world.swarm.features.contains(&Feature::TABLES) {
            calls::begin_leader_tasks(world, slot);
        }
    }

    /// Notes that a member ends a transaction whose client did not do it.
    fn on_request(&self, world: &mut World, origin: Origin, request: &mut replica::Request) {
        if let (Origin::Background(_), Ask::Write(command)) = (origin, &request.ask)
            && matches!(command.of(), Some(sql_rows::Command::Decide { at: None, .. }))
        {
            world.marks.reach(Mark::LeftoverFinished);
        }
    }

    fn is_settled(&self, world: &mut World) -> bool {
        judge::tables_are_settled(world)
    }
}

/// Adds clients that run a script.
fn add_scripts<S: Script + 'static>(
    roster: &mut Roster<'_>,
    feature: Feature,
    count: usize,
    script: impl Fn(u64, Rng) -> S + 'static,
) {
    let seed = roster.seed;
    roster.add(feature, count, move |number, rng| {
        TableClient::new(Box::new(script(number, seed.stream("errand", number))), rng)
    });
}

fn mark_of(command: &sql_rows::Command) -> Mark {
    match command {
        sql_rows::Command::Commit(commit) if adds_to_a_backlog(commit) => Mark::CommittedBacklog,
        sql_rows::Command::Commit(_) => Mark::CommittedRows,
        sql_rows::Command::Stage(sql_rows::StageCommand::Ingest(_)) => Mark::CommittedIngestion,
        sql_rows::Command::Part { .. } | sql_rows::Command::Stage(_) => Mark::CommittedPart,
        sql_rows::Command::MoveHorizon(_)
        | sql_rows::Command::SetAside(_)
        | sql_rows::Command::Hold { .. } => Mark::CommittedHorizon,
        sql_rows::Command::Prepare { .. } => Mark::CommittedPreparation,
        sql_rows::Command::Decide { .. } => Mark::CommittedDecision,
        sql_rows::Command::Resolve { .. } | sql_rows::Command::Repair(_) => {
            Mark::CommittedResolution
        }
        sql_rows::Command::Forget(_) => Mark::CommittedForgetting,
        sql_rows::Command::Advance(_) | sql_rows::Command::ReserveStamps(_) => {
            Mark::CommittedAdvance
        }
        sql_rows::Command::Stamped(_, command) => mark_of(command),
        sql_rows::Command::Shard(sql_rows::ShardCommand::Reserve { .. }) => {
            Mark::CommittedReservation
        }
        sql_rows::Command::Shard(_) => Mark::CommittedMove,
    }
}

fn adds_to_a_backlog(commit: &sql_rows::Commit) -> bool {
    let storage = BACKLOGS.to_be_bytes();
    commit.writes.iter().any(|write| write.value.is_some() && write.key.starts_with(&storage))
}
