//! Relay clients: write to a keyspace and to a tally in turn, each time through another member.
//!
//! Like stock clients, they carry no stamp from one service to the next. A restored state must have
//! a prefix of each client's acknowledged writes.

use super::{CORE, SOUND};
use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::{Violation, violation};
use crate::workloads::tallies::tally_machine::{self, CODE, Count};
use clocks::GroupId;
use determinism::{Instant, MILLISECOND, Rng};
use keyspace::command::{Command, Put};
use keyspace::reply::Outcome;
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, StateMachine, StoreLimits};

/// The acknowledged writes of each client: the group, and its revision or sum after the write.
#[derive(Default)]
pub(super) struct Relays(BTreeMap<u64, Vec<(GroupId, u64)>>);

impl Relays {
    /// A state has every write that was acknowledged.
    pub(super) fn check_complete(&self, state: &Arc<dyn Engine>) -> Result<(), Violation> {
        let mut writes = self.0.values().flatten();
        match writes.find(|(group, number)| progress(state, *group) < *number) {
            Some(lost) => {
                violation("a planned promotion loses nothing", format!("it lacks {lost:?}"))
            }
            None => Ok(()),
        }
    }

    pub(super) fn check(&self, restored: Arc<dyn Engine>) -> Result<(), Violation> {
        let mut reached = BTreeMap::new();
        let mut has = |(group, number): &(GroupId, u64)| {
            *reached.entry(*group).or_insert_with(|| progress(&restored, *group)) >= *number
        };
        for pair in self.0.values().flat_map(|writes| writes.windows(2)) {
            if !has(&pair[0]) && has(&pair[1]) {
                let detail = format!("it has only the second of {pair:?}");
                return violation("a restore keeps the order of writes across services", detail);
            }
        }
        Ok(())
    }
}

fn progress(engine: &Arc<dyn Engine>, group: GroupId) -> u64 {
    if group == GroupId::KEYSPACE {
        return keyspace::Reader::open(engine, group).expect(SOUND).revision().unsigned_abs();
    }
    let (kind, limits) = (tally_machine::kind(false), StoreLimits::default());
    let view = StateMachine::open(Arc::clone(engine), group, kind, limits).expect(SOUND).view();
    view.own_record()[..].try_into().map_or(0, u64::from_be_bytes)
}

pub(super) struct RelayClient {
    number: u64,
    rng: Rng,
    tally: Option<GroupId>,
    requests: u64,
}

impl RelayClient {
    pub(super) fn new(number: u64, rng: Rng) -> RelayClient {
        RelayClient { number, rng, tally: None, requests: 0 }
    }
}

impl Client for RelayClient {
    fn request(&mut self, now: Instant, _: &mut Judges) -> Request {
        self.requests += 1;
        // Most archives have begun by then, so the group is founded between a base and a cut.
        let may_found = now.0 > 3_000 * MILLISECOND;
        let (group, command) = match self.tally {
            None if may_found => {
                (CORE, cluster::Command::FoundGroup { kind: CODE, wanted: 1, since: 3 }.into())
            }
            Some(tally) if self.requests.is_multiple_of(2) => (tally, Count(1).into()),
            _ => {
                let key = format!("relay/{}", self.number).into();
                let value = format!("relay {}.{}", self.number, self.requests).into();
                (GroupId::KEYSPACE, Command::Put(Put { key, value, ..Put::default() }).into())
            }
        };
        Request { group, caller: None, action: Action::Propose(command) }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        let Response::Answered(group, answer) = response else { return Ok(()) };
        let writes = judges.of::<Relays>().0.entry(self.number).or_default();
        if let Some(cluster::Outcome::Groups(groups)) = answer.open() {
            self.tally = groups.first().map(|group| group.id);
        } else if let Some(Outcome::Put { revision, .. }) = answer.open() {
            writes.push((group, revision.unsigned_abs()));
        } else if let Some((_, sum)) = answer.open::<(u64, u64)>() {
            writes.push((group, *sum));
        }
        Ok(())
    }

    /// Often the next write follows at once.
    fn pause(&mut self, _: Instant) -> u64 {
        if self.rng.flip() { 0 } else { self.rng.exponential(100 * MILLISECOND) }
    }

    fn roams(&self) -> bool {
        true
    }

    /// Its tally is not in the backup.
    fn on_restored(&mut self) {
        self.tally = None;
    }
}
