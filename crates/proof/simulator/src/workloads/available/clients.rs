//! Clients of the available databases. Each sort has databases of its own, so that the judge knows
//! what their keys go through.

use super::gossip_host::run_tasks;
use super::judge::{Acknowledged, AvailableJudge};
use super::keeper_host::Input;
use super::member::member_at;
use crate::client::{Action, Client, Request, Response, Sent, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::mark::Mark;
use bytes::Bytes;
use checkers::history::OperationId;
use clocks::{GroupId, NodeId};
use cluster::{Command, QuorumView};
use crdt_available::Ran;
use crdt_available_tasks::Host;
use crdt_leaderless::Scope;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND};
use redis_commands::{Answer, AvailableProgram, Call, ViewProgram};
use store::Parcel;

/// Databases with all commands. A write needs one copy, or two.
const ALONE: u8 = 8;
const COPIED: u8 = 9;
/// Its keys end only by their deadlines.
pub(super) const SESSIONS: u8 = 10;
/// Its keys are written only through the view.
const REGISTERS: u8 = 11;
const VIEW: u8 = 12;
/// They hold shared documents. An edit needs one copy, or two.
pub(super) const DOCUMENTS: u8 = 13;
pub(super) const COPIED_DOCUMENTS: u8 = 14;

/// Nanoseconds after which clients of the view move to a new key, so that unknown outcomes do not
/// pile up.
const REGISTER_LIFETIME: u64 = 2 * SECOND;

/// What a sort of client sends.
pub(super) trait Programs {
    /// Mean nanoseconds between two programs.
    const PAUSE: u64;

    fn program(&mut self, now: Instant, rng: &mut Rng, judge: &mut AvailableJudge) -> Program;

    /// The outcome of the last program.
    fn on_outcome(&mut self, _: &Outcome, _: Instant, _: &mut AvailableJudge) {}
}

/// Commands that run together, each with blanks between its arguments.
pub(super) struct Program {
    database: u8,
    commands: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Answered(Vec<Answer>),
    /// The member does not know the database. Nothing was changed.
    Undeclared(u8),
    /// The program may have an effect, now or later.
    Unknown,
}

/// A client that declares the databases that its member does not know.
pub(super) struct AvailableClient<P> {
    programs: P,
    rng: Rng,
    /// What it proposes next, in place of a program.
    proposal: Option<Command>,
}

impl<P> AvailableClient<P> {
    pub(super) fn new(programs: P, rng: Rng) -> AvailableClient<P> {
        AvailableClient { programs, rng, proposal: None }
    }
}

impl<P: Programs> Client for AvailableClient<P> {
    fn request(&mut self, now: Instant, judges: &mut Judges) -> Request {
        let action = match self.proposal.clone() {
            Some(command) => Action::Propose(command.into()),
            None => Action::call(self.programs.program(now, &mut self.rng, judges.of())),
        };
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action }
    }

    fn on_response(
        &mut self,
        response: Response,
        span: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        self.proposal = match self.proposal.take() {
            // A declaration needs the member table, which the first change of a member creates.
            Some(Command::DeclareDatabase { .. }) if matches!(response, Response::Refused(_)) => {
                Some(Command::DrainMember { id: NodeId(1), drains: false })
            }
            Some(_) => None,
            None => {
                let outcome = response.returned().unwrap_or(Outcome::Unknown);
                self.programs.on_outcome(&outcome, span.answered, judges.of());
                match outcome {
                    Outcome::Undeclared(index) => Some(declaration(index)),
                    Outcome::Answered(_) | Outcome::Unknown => None,
                }
            }
        };
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        if self.proposal.is_some() { 0 } else { self.rng.exponential(P::PAUSE) }
    }
}

fn declaration(index: u8) -> Command {
    let (copies, view) = match index {
        VIEW => (0, Some(QuorumView { of: REGISTERS, ..QuorumView::default() })),
        COPIED | COPIED_DOCUMENTS => (2, None),
        _ => (1, None),
    };
    Command::DeclareDatabase { index, copies, view, has_conditions: false }
}

impl crate::client::Call for Program {
    fn max_wait(&self, timeout: u64) -> u64 {
        timeout
    }

    fn begin(self: Box<Self>, world: &mut World, sent: &Sent) {
        let sent = sent.clone();
        world.counts.operations += 1;
        world.in_process(sent.slot, 0, move |world| self.run(world, sent));
    }
}

impl Program {
    /// Passes it to the keeper, as Redis' face does.
    fn run(&self, world: &mut World, sent: Sent) {
        let slot = sent.slot;
        let database = if self.database == VIEW { REGISTERS } else { self.database };
        let Some(member) = member_at(world, slot) else {
            return respond(world, &sent, Outcome::Undeclared(database));
        };
        let is_undeclared = |index: &u8| !member.databases.contains_key(index);
        if let Some(index) = [database, self.database].into_iter().find(is_undeclared) {
            return respond(world, &sent, Outcome::Undeclared(index));
        }
        let call = |command: &String| Call {
            database,
            arguments: command.split(' ').map(|word| Bytes::from(word.to_owned())).collect(),
        };
        let calls = self.commands.iter().map(call).collect();
        let declared = &member.databases[&self.database];
        let (copies, is_view) = (usize::from(declared.copies), declared.view.is_some());
        let ran = member.host.request(|done| match is_view {
            true => Input::View { program: ViewProgram::new(calls), scope: Scope::Cluster, done },
            false => Input::Run { program: AvailableProgram::new(calls), copies, done },
        });
        let host = member.host.clone();
        member.host.spawn(Box::pin(async move {
            let (ran, member) = (ran.await.and_then(Result::ok), host.member());
            host.order(move |world, _| {
                let Some(Ran { answers, rests_on }) = ran else {
                    return respond(world, &sent, Outcome::Unknown);
                };
                world.counts.acknowledged += 1;
                world.marks.reach(if is_view { Mark::ViewAnswered } else { Mark::WrittenAlone });
                let changes = rests_on.unwrap_or_default();
                let acknowledged = Acknowledged { member, changes, copies, is_view };
                let checked = super::judge(world).on_acknowledged(&acknowledged);
                world.check(checked);
                respond(world, &sent, Outcome::Answered(answers));
            });
        }));
        run_tasks(world, slot);
    }
}

fn respond(world: &mut World, sent: &Sent, outcome: Outcome) {
    if world.clients[sent.client].waits_for(sent.request) {
        world.respond(sent.client, Response::Returned(Parcel::new(outcome)));
    }
}

/// Changes a few keys in all ways that merge. Each increment is by 1.
pub(super) struct Mixed;

impl Programs for Mixed {
    const PAUSE: u64 = 200 * MILLISECOND;

    fn program(&mut self, _: Instant, rng: &mut Rng, _: &mut AvailableJudge) -> Program {
        let database = if rng.chance(Chance::percent(15)) { COPIED } else { ALONE };
        Program { database, commands: (0..=rng.below(2)).map(|_| any_command(rng)).collect() }
    }
}

fn any_command(rng: &mut Rng) -> String {
    let (number, field) = (rng.below(1_000), rng.pick(&["one", "two"]));
    let key = rng.pick(&["text", "counter", "hash", "set", "sorted"]);
    let life = rng.pick(&[500, 1_500, 4_000]);
    match rng.below(40) {
        0..3 => format!("set text {number}"),
        3..5 => format!("set text {number} px {life}"),
        // Members may give a key different kinds at the same time.
        5 => format!("set {key} {number}"),
        6..12 => "incr counter".to_owned(),
        12..15 => format!("hset hash {field} {number}"),
        15..18 => format!("hincrby hash {field} 1"),
        18..20 => format!("hdel hash {field}"),
        20..23 => format!("sadd set {field}"),
        23..25 => format!("srem set {field}"),
        25..27 => format!("zadd sorted {number} {field}"),
        27..29 => format!("zincrby sorted 1 {field}"),
        29 => format!("zrem sorted {field}"),
        30..33 => format!("pexpire {key} {life}"),
        33 => format!("persist {key}"),
        34..39 => format!("del {key}"),
        _ => "flushdb".to_owned(),
    }
}

/// Creates keys that expire soon. One client, often at another member, then extends the life of
/// each string, or adds a field to each hash.
#[derive(Default)]
pub(super) struct Sessions {
    /// The command that is to follow the last program.
    follow_up: Option<String>,
}

impl Programs for Sessions {
    const PAUSE: u64 = 600 * MILLISECOND;

    fn program(&mut self, now: Instant, rng: &mut Rng, judge: &mut AvailableJudge) -> Program {
        self.follow_up = None;
        if let Some(command) = judge.follow_ups.pop() {
            return Program { database: SESSIONS, commands: vec![command] };
        }
        let (key, life) = (now.0, rng.between(500, 1_500));
        let (commands, follow_up) = match rng.flip() {
            true => (vec![format!("set {key} user px {life}")], format!("pexpire {key} 5000")),
            false => (
                vec![format!("hset {key} user 1"), format!("pexpire {key} {life}")],
                format!("hset {key} cart 1"),
            ),
        };
        self.follow_up = Some(follow_up);
        Program { database: SESSIONS, commands }
    }

    fn on_outcome(&mut self, outcome: &Outcome, _: Instant, judge: &mut AvailableJudge) {
        if matches!(outcome, Outcome::Answered(_)) {
            judge.follow_ups.extend(self.follow_up.take());
        }
    }
}

/// Only sees to it that the databases of documents are declared.
pub(super) struct DocumentDatabases;

impl Programs for DocumentDatabases {
    const PAUSE: u64 = 300 * MILLISECOND;

    fn program(&mut self, _: Instant, rng: &mut Rng, _: &mut AvailableJudge) -> Program {
        let database = rng.pick(&[DOCUMENTS, COPIED_DOCUMENTS]);
        Program { database, commands: vec!["exists nothing".to_owned()] }
    }
}

/// Reads, writes and deletes one string through the view.
pub(super) struct Registers {
    number: u64,
    operation: Option<OperationId>,
}

impl Registers {
    pub(super) fn new(number: u64) -> Registers {
        Registers { number, operation: None }
    }
}

impl Programs for Registers {
    const PAUSE: u64 = 60 * MILLISECOND;

    fn program(&mut self, now: Instant, rng: &mut Rng, judge: &mut AvailableJudge) -> Program {
        let key = (now.0 / REGISTER_LIFETIME).to_string();
        let value = format!("{}.{}", self.number, now.0);
        let (command, written) = match rng.below(10) {
            0..4 => (format!("get {key}"), None),
            4..8 => (format!("set {key} {value}"), Some(value)),
            _ => (format!("del {key}"), Some(String::new())),
        };
        self.operation = Some(judge.registers.begin(self.number, &key, written, now));
        Program { database: VIEW, commands: vec![command] }
    }

    fn on_outcome(&mut self, outcome: &Outcome, now: Instant, judge: &mut AvailableJudge) {
        let operation = self.operation.take().expect("it has asked");
        match outcome {
            Outcome::Answered(answers) => judge.registers.succeed(operation, &answers[0], now),
            Outcome::Undeclared(_) => judge.registers.fail(operation),
            Outcome::Unknown => {}
        }
    }
}
