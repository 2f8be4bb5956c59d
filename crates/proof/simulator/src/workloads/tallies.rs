//! Tallies: groups of a kind that only simulated clusters have are founded, and count.

mod founding_client;
pub(super) mod tally_machine;

use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::roster::{Roster, Round};
use crate::workloads::tallies::founding_client::FoundingClient;
pub(crate) use crate::workloads::tallies::tally_machine::CODE;
use crate::workloads::{Committed, Workload};
use checkers::tally::{self, Tally};
use clocks::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use store::Kind;

impl Feature {
    /// Groups are founded while the cluster runs, and used.
    pub const FOUNDING: Feature = Feature::new(17, "Founding", 25);
}

const CLIENTS: usize = 4;

/// What was acknowledged in each group.
#[derive(Default)]
pub(crate) struct TallyJudge {
    groups: BTreeMap<GroupId, Tally>,
}

pub(super) struct Tallies;

impl Workload for Tallies {
    fn features(&self) -> &'static [Feature] {
        &[Feature::FOUNDING]
    }

    fn kinds(&self, _: &BTreeSet<Feature>, bug: Option<Mutant>) -> Vec<Kind> {
        vec![tally_machine::kind(bug == Some(Mutant::CorrectedAtOnce))]
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.round = Round::Second;
        roster.add(Feature::FOUNDING, CLIENTS, |_, rng| FoundingClient::new(rng));
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        committed.commands(CODE).for_each(|_| judges.marks.reach(Mark::CommittedCount));
        Ok(())
    }

    /// Every member of a group has all that was counted.
    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        for (group, tally) in std::mem::take(&mut world.judges.of::<TallyJudge>().groups) {
            for slot in world.occupied() {
                if world.process(slot).copies.lacks(group) {
                    continue;
                }
                let view = world.process(slot).appliers.view(group);
                let sum = view.own_record()[..].try_into().map_or(0, u64::from_be_bytes);
                tally_violation(group, tally.ended(sum))?;
            }
        }
        Ok(())
    }
}

/// Says which promise about tallies is broken.
pub(crate) fn tally_violation(
    group: GroupId,
    checked: Result<(), tally::Violation>,
) -> Result<(), Violation> {
    checked.map_err(|violation| Violation {
        invariant: "what is counted is counted once",
        detail: format!("{group}: {violation}"),
    })
}
