//! The roster: the clients of a seed, as the workloads add them.
//!
//! Invariant: a client's number names its random streams, so recorded seeds depend on the order.

use crate::client::Client;
use crate::cluster::client_driver::ClientState;
use crate::feature::Feature;
use crate::swarm::Swarm;
use crate::workloads::WORKLOADS;
use determinism::{Rng, Seed};
use mutants::Thresholds;
use std::collections::BTreeSet;

/// Clients are numbered round by round, and within a round in the order of the workloads.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Round {
    First,
    Second,
    Last,
}

/// The clients that were added so far.
pub(crate) struct Roster<'a> {
    pub(crate) seed: Seed,
    pub(crate) features: &'a BTreeSet<Feature>,
    pub(crate) thresholds: &'a Thresholds,
    /// Of the clients that are added next. Each workload begins with the last round.
    pub(crate) round: Round,
    teams: Vec<Team>,
}

/// Clients of one sort.
struct Team {
    round: Round,
    count: usize,
    create: Box<dyn Fn(u64, Rng) -> Box<dyn Client>>,
}

impl Roster<'_> {
    /// Adds `count` clients if the seed exercises the feature. `create` gets the number of each,
    /// and a random stream.
    pub(crate) fn add<C: Client + 'static>(
        &mut self,
        feature: Feature,
        count: usize,
        create: impl Fn(u64, Rng) -> C + 'static,
    ) {
        if self.features.contains(&feature) {
            let create = move |number, rng| -> Box<dyn Client> { Box::new(create(number, rng)) };
            self.teams.push(Team { round: self.round, count, create: Box::new(create) });
        }
    }
}

/// All clients of a seed.
pub(crate) fn clients_of(seed: Seed, swarm: &Swarm) -> Vec<ClientState> {
    let Swarm { features, thresholds, .. } = swarm;
    let mut roster = Roster { seed, features, thresholds, round: Round::Last, teams: Vec::new() };
    for workload in WORKLOADS {
        roster.round = Round::Last;
        workload.clients(&mut roster);
    }
    roster.teams.sort_by_key(|team| team.round);
    let each = roster.teams.iter().flat_map(|team| std::iter::repeat_n(team, team.count));
    let create = |(index, team): (usize, &Team)| {
        let number = index as u64;
        let client = (team.create)(number, seed.stream("behaviour", number));
        ClientState::new(index % swarm.nodes, client, seed.stream("worker", number))
    };
    each.enumerate().map(create).collect()
}
