//! Cache clients: overfill a database that has a budget with `volatile-lru`.
//!
//! Each keeps one key without a deadline there, which must stay. The other clients of the workload
//! would miss a key that was evicted from their database.

use super::check_bytes;
use super::command_client::check_sound;
use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use bytes::Bytes;
use clocks::{GroupId, Monotonic};
use cluster::Command;
use determinism::{Instant, MILLISECOND, Rng};
use redis_commands::{Answer, Call, Ending, Layout, Maintenance, Program, Surroundings, used_keys};
use store::{Allowance, Decider, EvictionPolicy, GroupBudget, Parcel, StateView, StoreFailure};
use structures::{Outcome, Reader};

const DATABASE: u8 = 1;
/// About a third of the keys fit.
const BUDGET_BYTES: u64 = 1_500;
const KEYS: u64 = 24;

/// Redis' decider with the budget that a node would give it.
pub(super) fn cache_decider() -> Box<dyn Decider> {
    Box::new(Budgeted(redis_commands::decider()))
}

struct Budgeted(Box<dyn Decider>);

impl Decider for Budgeted {
    fn inherit(&mut self, legacy: Parcel) {
        self.0.inherit(legacy);
    }

    fn allow(&mut self, allowance: &Allowance) {
        let (name, policy) = (format!("database:{DATABASE}"), EvictionPolicy::VolatileLru);
        let budget = GroupBudget { name, limit: BUDGET_BYTES, policy, used_elsewhere: 0 };
        self.0.allow(&Allowance { budgets: [budget].into(), ..allowance.clone() });
    }

    fn decide(
        &mut self,
        state: &StateView,
        request: Bytes,
        now: Monotonic,
    ) -> Result<Bytes, StoreFailure> {
        self.0.decide(state, request, now)
    }
}

pub(super) struct CacheClient {
    rng: Rng,
    group: Option<GroupId>,
    /// Its key without a deadline, and whether that was acknowledged.
    lasting: String,
    is_set: bool,
}

fn call(line: &str) -> Call {
    let arguments = line.split(' ').map(|word| word.to_owned().into());
    Call { database: DATABASE, arguments: arguments.collect() }
}

impl CacheClient {
    pub(super) fn new(number: u64, rng: Rng) -> CacheClient {
        CacheClient { rng, group: None, lasting: format!("lasting{number}"), is_set: false }
    }

    /// `None`: it reads.
    fn next_body(&mut self) -> Option<Bytes> {
        let [key, other] = [(); 2].map(|()| self.rng.between(1, KEYS));
        let value = "x".repeat(self.rng.between(1, 200) as usize);
        let line = match self.rng.between(0, 9) {
            _ if !self.is_set => format!("set {} x", self.lasting),
            0..=2 => format!("set {key} {value}"),
            3 => format!("hset {key} {other} {value}"),
            4 => format!("zadd {key} {other} {value}"),
            5 | 6 => format!("rename {other} {key}"),
            7 => {
                let used_keys = used_keys(&call(&format!("get {key}"))).collect();
                return Some(Maintenance { work_bytes: 300, used_keys }.encode());
            }
            _ => return None,
        };
        let expiry = format!("pexpire {key} {}", self.rng.between(1, 5_000));
        Some(Program::encode(0, &[], &[call(&line), call(&expiry)]))
    }

    fn check(&self, reader: &Reader) -> Result<(), Violation> {
        let look = [call(&format!("exists {}", self.lasting))];
        let found = redis_commands::read(reader, &look, &Surroundings::default());
        if found.expect("memory does not fail") != Ending::Done(vec![Answer::Integer(1)]) {
            let detail = format!("{:?} has no deadline, and is gone", self.lasting);
            return Err(Violation { invariant: "only what the policy allows is evicted", detail });
        }
        check_bytes(reader, Layout::Databases)
    }
}

impl Client for CacheClient {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        let Some(group) = self.group else {
            let command = Command::FoundGroup { kind: structures::CODE, wanted: 1, since: 3 };
            let (group, action) = (GroupId::CONSISTENT_CORE, Action::Propose(command.into()));
            return Request { group, caller: None, action };
        };
        let propose =
            |body| Action::Propose(structures::Request { takes_space: true, body }.into());
        Request { group, caller: None, action: self.next_body().map_or(Action::LookAfter, propose) }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        _: &mut Judges,
    ) -> Result<(), Violation> {
        let answer = match response {
            Response::Answered(_, answer) => answer,
            Response::Looked(group, state) if self.is_set => {
                return self.check(&Reader::open(&state.0, group).expect("memory does not fail"));
            }
            _ => return Ok(()),
        };
        if let Some(cluster::Outcome::Groups(groups)) = answer.open() {
            self.group = groups.first().map(|group| group.id);
        }
        if let Some(Outcome::Done(ending)) = answer.open()
            && let Ok(Ending::Done(answers)) = Ending::decode(ending.clone())
        {
            check_sound(&answers)?;
            self.is_set |= answers.first() == Some(&Answer::OK);
        }
        Ok(())
    }

    /// Its group is not in the backup.
    fn on_restored(&mut self) {
        (self.group, self.is_set) = (None, false);
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(60 * MILLISECOND)
    }
}
