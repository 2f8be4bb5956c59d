//! A client that changes the replication factor, also before the groups have followed the last one.

use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use clocks::GroupId;
use cluster::Command;
use cluster::ReplicationFactor::{Five, Three};
use determinism::{Instant, Rng, SECOND};

pub(super) struct FactorClient {
    rng: Rng,
}

impl FactorClient {
    pub(super) fn new(rng: Rng) -> FactorClient {
        FactorClient { rng }
    }
}

impl Client for FactorClient {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        let command = Command::SetReplicationFactor(self.rng.pick(&[Three, Five, Five]));
        let (group, action) = (GroupId::CONSISTENT_CORE, Action::Propose(command.into()));
        Request { group, caller: None, action }
    }

    /// At the end of a run, the cluster compares each group's voters with the factor.
    fn on_response(&mut self, _: Response, _: Span, _: &mut Judges) -> Result<(), Violation> {
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(5 * SECOND)
    }
}
