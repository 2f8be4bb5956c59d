//! Runs programs: at the leader, where they are decided one after the other, and on any member if
//! they only read.

use crate::answer::Answer;
use crate::awaited::handovers::{self, ReadyKeys};
use crate::awaited::subjects::{Found, groups_subject, key_subject, subject};
use crate::awaited::waiters::{Standing, Ticket};
use crate::budgets::maintenance::Maintenance;
use crate::budgets::usage::{Layout, databases};
use crate::budgets::{Budgets, eviction, run_calls};
use crate::command::Merging;
use crate::command_table::find;
use crate::data_types::streams::reads;
use crate::failure::{Failure, Result};
use crate::keys::expiry;
use crate::keys::watched_keys;
use crate::limits::{
    ANSWER_WEIGHT_MAX, READ_TOGETHER_BYTES, TELLING_BYTES, TRANSACTION_BYTES, WAITERS_FEATURE_LEVEL,
};
use crate::notifications::changed_keys::{self, ChangedKeys};
use crate::notifications::events::{self, Notices};
use crate::program::{Call, Ending, Program, Watched};
use crate::ranges::{self, Order};
use crate::records::Records;
use crate::records::key_reader::KeyReader;
use crate::records::prefetch;
use crate::scripts::{Clock, ScriptRunner};
use crate::settings;
use crate::state::State;
use crate::surroundings::Surroundings;
use crate::value::{DatabaseRecord, SETTINGS, TRACKED};
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use mutants::{Bug, planted};
use std::sync::{Arc, OnceLock};
use store::{Allowance, Decider, DecodeError, Parcel, StateView, StoreFailure};
use structures::frame::{self, Budget, Stopped};
use structures::{Change, Decisions, Deletions, Input, Pending, Reader};

type Checked<T> = std::result::Result<T, StoreFailure>;

/// Decides the programs of a group, for `structures::kind`.
#[must_use]
pub fn decider() -> Box<dyn Decider> {
    Box::new(Sequencer::default())
}

/// The host's clocks, which end programs that run for long.
#[derive(Clone, Copy, Debug)]
pub struct Clocks {
    /// Tells scripts when to read the other one.
    pub monotonic: Clock,
    /// For scripts, and for the frame of each program.
    pub processor: frame::Clock,
}

/// As [`decider`], with limits of time.
#[must_use]
pub fn decider_with_clocks(clocks: Clocks) -> Box<dyn Decider> {
    Box::new(Sequencer::new(Layout::Databases, Some(clocks)))
}

/// Decides the orders of a group with [`ranges`]. Without clocks, only work is limited.
#[must_use]
pub fn range_decider(clocks: Option<Clocks>) -> Box<dyn Decider> {
    Box::new(Sequencer::new(Layout::Ranges, clocks))
}

/// As [`range_decider`], at a node that may serve clients. Once it does, `server` has its id, and
/// keyspace events can be for its own subscribers alone.
#[must_use]
pub fn range_decider_at(server: Arc<OnceLock<NodeId>>, clocks: Option<Clocks>) -> Box<dyn Decider> {
    Box::new(Sequencer { server, ..Sequencer::new(Layout::Ranges, clocks) })
}

/// What the leader is asked to decide.
enum Work {
    /// With its client, see [`Program::with_origin`].
    Program(Program, Option<u64>),
    Order(Order),
    Expiry(Layout),
    Maintenance(Maintenance, Layout),
    Unreadable(DecodeError),
}

impl Work {
    fn decode(request: Bytes, layout: Layout) -> Work {
        let work = match (Input::decode(request), layout) {
            (Input::Request(body), _) if let Some(maintenance) = Maintenance::decode(&body) => {
                Ok(Work::Maintenance(maintenance, layout))
            }
            (Input::Request(mut body), Layout::Databases) => {
                let origin = Program::take_origin(&mut body);
                Program::decode(body).map(|program| Work::Program(program, origin))
            }
            (Input::Request(body), Layout::Ranges) => Order::decode(body).map(Work::Order),
            (Input::DueTimers, _) => Ok(Work::Expiry(layout)),
            (Input::Unreadable, _) => Err(DecodeError("its version is unknown")),
        };
        work.unwrap_or_else(Work::Unreadable)
    }

    /// The date at the client's member. `None` for the cluster's own work, which comes in small
    /// portions and must be done however slow the machine is.
    fn wall_ms(&self) -> Option<u64> {
        match self {
            Work::Program(program, _) => Some(program.wall_ms),
            Work::Order(Order::Run(program)) => Some(program.wall_ms),
            Work::Order(_) | Work::Expiry(_) | Work::Maintenance(..) | Work::Unreadable(_) => None,
        }
    }

    fn answers(&self) -> usize {
        match self {
            Work::Program(program, _) => program.calls.len(),
            Work::Order(order) => order.answers(),
            Work::Maintenance(..) => 1,
            Work::Expiry(_) | Work::Unreadable(_) => 0,
        }
    }

    /// Steps of a move are not: they bring and take whole ranges.
    fn is_budgeted(&self) -> bool {
        matches!(
            self,
            Work::Program(..)
                | Work::Order(Order::Run(_))
                | Work::Expiry(_)
                | Work::Maintenance(..)
        )
    }

    /// No key has a deadline before `expired_ms`.
    fn run(
        &self,
        state: &mut State<'_>,
        deletions: &Deletions,
        expired_ms: &mut u64,
    ) -> Checked<Ending> {
        let ending = match self {
            Work::Program(program, _) => match objection(state, &program.watched, deletions)? {
                Some(ending) => ending,
                None => run_calls(state, &program.calls, handovers::run)?,
            },
            Work::Order(order) => ranges::decide(state, order, deletions)?,
            Work::Expiry(layout) => {
                *expired_ms = match layout {
                    Layout::Databases => expiry::delete_expired(state, *expired_ms)?,
                    Layout::Ranges => ranges::delete_expired(state, *expired_ms)?,
                };
                Ending::Done(Vec::new())
            }
            Work::Maintenance(maintenance, layout) => {
                if *layout == Layout::Ranges {
                    state.begin_scope();
                }
                match maintenance.run(state).and_then(|answer| finish(state).map(|()| answer)) {
                    Ok(answer) => Ending::Done(vec![answer]),
                    Err(Failure::Broken(failure)) => return Err(failure),
                    Err(Failure::Refused(_) | Failure::TooLarge) => Ending::TooLarge,
                }
            }
            Work::Unreadable(error) => {
                Ending::Done(vec![Answer::Error(format!("ERR the request: {error}"))])
            }
        };
        Ok(match ending {
            Ending::Done(all) if all.iter().any(|one| one.weight() > ANSWER_WEIGHT_MAX) => {
                Ending::TooLarge
            }
            ending => ending,
        })
    }
}

/// What the leader knows of one leadership.
#[derive(Default)]
struct Sequencer {
    layout: Layout,
    decisions: Decisions,
    /// `None` before the first decision.
    round: Option<Round>,
    /// Those that this member has applied before it led, and those of its own decisions.
    deletions: Option<Deletions>,
    scripts: ScriptRunner,
    processor: Option<frame::Clock>,
    budgets: Option<Box<Budgets>>,
    server: Arc<OnceLock<NodeId>>,
}

struct Round {
    /// No key has an earlier deadline.
    expired_ms: u64,
    /// The group's time, and the leader's clock then.
    clock: (u64, Monotonic),
    /// Which events clients are told.
    notices: Notices,
    /// Until then, members are told which keys have changed.
    tracked_until_ms: u64,
}

/// What came of some work, before it is logged.
struct Ran {
    ending: Ending,
    changes: Vec<Change>,
    /// It has passed a limit, and changed nothing.
    is_stopped: bool,
    /// It has run the calls of blocked clients.
    has_served: bool,
}

impl Round {
    fn time_ms(&self, now: Monotonic) -> u64 {
        self.clock.0 + now.since(self.clock.1).as_millis() as u64
    }
}

impl Sequencer {
    fn new(layout: Layout, clocks: Option<Clocks>) -> Sequencer {
        let processor = clocks.map(|clocks| clocks.processor);
        let mut sequencer = Sequencer { layout, processor, ..Sequencer::default() };
        sequencer.scripts.clocks = clocks;
        sequencer
    }

    /// Prepares for the next decision. After a loss, it relies on the applied state alone.
    fn catch_up(&mut self, reader: &Reader, now: Monotonic) -> Checked<Round> {
        let progress = reader.progress();
        let is_new = self.decisions.begin(progress);
        let known = self.round.take();
        let time_ms = known.as_ref().map_or(progress.time_ms.max(1), |known| known.time_ms(now));
        if let Some(round) = known.filter(|_| !is_new) {
            return Ok(round);
        }
        self.forget_sizes();
        Ok(Round {
            expired_ms: 0,
            clock: (time_ms, now),
            notices: settings::notices(reader, reader.get(SETTINGS)?)?,
            tracked_until_ms: changed_keys::until_ms(reader.get(TRACKED)?),
        })
    }

    fn forget_sizes(&mut self) {
        self.budgets.iter_mut().for_each(|budgets| budgets.forget_sizes());
    }

    /// Runs work on the applied state and on what was decided since.
    fn run(
        &mut self,
        reader: &Reader,
        (round, time_ms): (&mut Round, u64),
        work: &Work,
        mut budget: Budget,
        ready: ReadyKeys,
    ) -> Checked<Ran> {
        let wall_ms = work.wall_ms().unwrap_or(0);
        let nothing = Pending::default();
        let is_unread = planted(Bug::PendingUnread);
        let pending = if is_unread { &nothing } else { self.decisions.pending() };
        let beneath = reader.beneath_changes();
        let records = Records::for_decision(&beneath, pending);
        let mut state = State::new(records, (time_ms, wall_ms), self.decisions.number());
        let tries = ready.tries_left();
        (state.notices, state.ready) = (round.notices, ready);
        state.server = self.server.get().copied();
        let tracked = (time_ms < round.tracked_until_ms).then(ChangedKeys::default);
        let origin = if let Work::Program(_, origin) = work { *origin } else { None };
        state.changed = tracked.as_ref().map(|_| ChangedKeys::of(origin));
        state.budgets = self.budgets.as_deref_mut().filter(|_| work.is_budgeted());
        state.budgets.iter_mut().for_each(|budgets| budgets.begin_decision(time_ms, state.stamp));
        self.scripts.begin_program();
        std::mem::swap(&mut state.scripts, &mut self.scripts);
        let mut expired_ms = round.expired_ms;
        let applied = reader.progress().number;
        let deletions = &*self.deletions.get_or_insert_with(|| Deletions::since(applied));
        let ran = budget.run(|| {
            let ending = work.run(&mut state, deletions, &mut expired_ms)?;
            tell_of_changes(&mut state).map(|()| ending)
        });
        let scripts = std::mem::take(&mut state.scripts);
        self.scripts.clocks = scripts.clocks;
        let (mut knows_sizes, has_served) = (false, state.ready.tries_left() < tries);
        let is_stopped = matches!(ran, Err(_) | Ok(Ok(Ending::TooLarge)));
        let (ending, changes) = match ran {
            Ok(ending) => {
                (self.scripts, round.expired_ms) = (scripts, expired_ms);
                let ending = ending?;
                let keeps = !matches!(ending, Ending::TooLarge);
                if keeps && state.budgets.is_some() {
                    (state.changed, state.expired) = (tracked, 0);
                    knows_sizes = evict(&mut state, &ending)?;
                }
                (ending, if keeps { state.records.into_changes() } else { Vec::new() })
            }
            // The interpreter is dropped, since it may have been left anywhere.
            Err(why) => (stopped(why, work.answers()), Vec::new()),
        };
        if !knows_sizes {
            self.forget_sizes();
        }
        Ok(Ran { ending, changes, is_stopped, has_served })
    }

    fn log(&mut self, time_ms: u64, ending: Ending, changes: Vec<Change>) -> Bytes {
        let number = self.decisions.number();
        let mut is_dropped = matches!(ending, Ending::TooLarge);
        let refusal = || {
            is_dropped = true;
            Ending::TooLarge.encode()
        };
        let decision = self.decisions.log_or_refuse(time_ms, changes, ending.encode(), refusal);
        if let Some(deletions) = &mut self.deletions {
            deletions.note(number, &decision.changes);
        }
        if is_dropped {
            self.forget_sizes();
        }
        decision.encode()
    }
}

impl Decider for Sequencer {
    fn inherit(&mut self, legacy: Parcel) {
        self.deletions = legacy.unpack();
    }

    fn allow(&mut self, allowance: &Allowance) {
        self.budgets = Budgets::renewed(self.budgets.take(), allowance);
    }

    fn decide(&mut self, state: &StateView, request: Bytes, now: Monotonic) -> Checked<Bytes> {
        let reader = Reader::of(state)?;
        let mut round = self.catch_up(&reader, now)?;
        let time_ms = round.time_ms(now);
        let work = Work::decode(request.clone(), self.layout);
        let budget = || Budget::of_decision(&request, work.wall_ms().and(self.processor));
        let (budget, spare) = (budget(), budget());
        let ready = match &work {
            Work::Program(program, _) if reader.feature_level() >= WAITERS_FEATURE_LEVEL => {
                ReadyKeys::of_program(&program.calls)
            }
            _ => ReadyKeys::default(),
        };
        let mut ran = self.run(&reader, (&mut round, time_ms), &work, budget, ready)?;
        if ran.is_stopped && ran.has_served {
            // What a blocked client asks for must not fail the write of another one.
            ran = self.run(&reader, (&mut round, time_ms), &work, spare, ReadyKeys::default())?;
        }
        let Ran { ending, changes, .. } = ran;
        if let Some((_, new)) = changes.iter().find(|(name, _)| **name == *SETTINGS) {
            round.notices = settings::notices(&reader, new.clone())?;
        }
        if let Some((_, new)) = changes.iter().find(|(name, _)| **name == *TRACKED) {
            round.tracked_until_ms = changed_keys::until_ms(new.clone());
        }
        let decision = self.log(time_ms, ending, changes);
        self.round = Some(round);
        Ok(decision)
    }
}

/// Evicts in a frame of its own, so that it costs no client its answer. Returns whether it has run
/// to its end; if not, it has changed nothing.
fn evict(state: &mut State<'_>, ending: &Ending) -> Checked<bool> {
    let answers = if let Ending::Done(answers) = ending { &answers[..] } else { &[] };
    let step = state.records.step();
    let evicted = Budget::of_write(None).with_fuel(usize::MAX).run(|| {
        eviction::make_room(state, answers.iter().map(Answer::weight).sum())?;
        finish(state)?;
        Ok(tell_of_changes(state)?)
    });
    match evicted {
        Ok(Ok(())) => return Ok(true),
        Ok(Err(Failure::Broken(failure))) => return Err(failure),
        Ok(Err(Failure::Refused(_) | Failure::TooLarge)) | Err(_) => state.records.take_back(step),
    }
    Ok(false)
}

/// Ends the leader's own work on keys.
fn finish(state: &mut State<'_>) -> Result<()> {
    if state.scope.is_some() { ranges::finish(state) } else { Ok(()) }
}

/// What a client is told whose program has met a mistake of ours.
pub const BROKEN: &str = "ERR internal error: the command has changed nothing. Please report it";

/// The ending of a program that its frame has stopped.
pub(crate) fn stopped(why: Stopped, calls: usize) -> Ending {
    let text = match why {
        // Its calls may fit one by one.
        Stopped::Fuel | Stopped::Time | Stopped::Memory(_) | Stopped::Left => {
            return Ending::TooLarge;
        }
        Stopped::Repeated if calls > 1 => return Ending::TooLarge,
        Stopped::Repeated => format!("ERR nothing was changed: {why}"),
        Stopped::Panicked => BROKEN.to_owned(),
    };
    Ending::Done(vec![Answer::Error(text); calls])
}

/// What has happened is counted and told, however much the program has read.
fn tell_of_changes(state: &mut State<'_>) -> Checked<()> {
    frame::grant(TELLING_BYTES);
    match expiry::count_expired(state).and_then(|()| changed_keys::tell(state)) {
        Err(Failure::Broken(failure)) => Err(failure),
        // It is refused only if a name is too long, and those of keys are not.
        _ => Ok(()),
    }
}

/// Runs calls that only read, in the caller's frame or in one of their own.
pub(crate) fn read_all(
    state: &mut State<'_>,
    calls: &[Call],
    beside: &Surroundings<'_>,
) -> Checked<Ending> {
    read_each(state, calls, beside, call_in)
}

/// As [`read_all`], for calls that `run` knows.
pub(crate) fn read_each<C>(
    state: &mut State<'_>,
    calls: &[C],
    beside: &Surroundings<'_>,
    run: impl Fn(&mut State<'_>, &C) -> Result<Answer>,
) -> Checked<Ending> {
    let most = if beside.is_transaction { TRANSACTION_BYTES } else { READ_TOGETHER_BYTES };
    let mut budget = Budget::of_read(None, None);
    if let Some(has_left) = beside.stop {
        budget = budget.until(Arc::clone(has_left));
    }
    let ran = budget.run(|| run_each(state, calls, most, run));
    ran.unwrap_or_else(|why| Ok(stopped(why, calls.len())))
}

/// How a program ends that must not run because of its watched keys.
pub(crate) fn objection(
    state: &mut State<'_>,
    watched: &[Watched],
    deletions: &Deletions,
) -> Checked<Option<Ending>> {
    for watched in watched.iter().filter(|_| !planted(Bug::WatchIgnored)) {
        match watched_keys::objection(state, watched, deletions) {
            Ok(None) => {}
            Ok(Some(ending)) => return Ok(Some(ending)),
            // The database has become available.
            Err(Failure::Refused(_)) => return Ok(Some(Ending::Changed)),
            Err(Failure::TooLarge) => return Ok(Some(Ending::TooLarge)),
            Err(Failure::Broken(failure)) => return Err(failure),
        }
    }
    Ok(None)
}

/// Runs calls until their answers and changes take too much memory.
pub(crate) fn run_each<C>(
    state: &mut State<'_>,
    calls: &[C],
    bytes_max: usize,
    run: impl Fn(&mut State<'_>, &C) -> Result<Answer>,
) -> Checked<Ending> {
    let (mut answers, mut answered) = (Vec::with_capacity(calls.len()), 0);
    for call in calls {
        let done = run(state, call);
        // A call that is refused changes nothing. The others of its program do.
        state.records.end_call(done.is_ok());
        let answer = match done {
            Ok(answer) => answer,
            Err(Failure::Refused(why)) => Answer::Error(why),
            Err(Failure::TooLarge) => return Ok(Ending::TooLarge),
            Err(Failure::Broken(failure)) => return Err(failure),
        };
        answered += answer.weight();
        if answered + state.records.changed_bytes() > bytes_max && calls.len() > 1 {
            return Ok(Ending::TooLarge);
        }
        answers.push(answer);
    }
    Ok(Ending::Done(answers))
}

pub(crate) fn call_in(state: &mut State<'_>, call: &Call) -> Result<Answer> {
    let command = find(&call.arguments[0]).map_err(Failure::Refused)?;
    command.check(&call.arguments).map_err(Failure::Refused)?;
    state.is_confined = call.database != call.index();
    match command.merging {
        Merging::Apart => state.select_without_keys(call.index())?,
        _ => state.select(call.index())?,
    }
    state.touched.clear();
    state.may_grow |= command.may_grow();
    let answer = (command.run)(state, &call.arguments)?;
    events::tell_all(state, &command.events, &call.arguments)?;
    Ok(answer)
}

/// Runs commands that only read, on the applied state. With [`Ending::TooLarge`], they can be read
/// one by one, unless there is only one.
///
/// # Errors
/// The node must stop.
///
/// # Panics
/// If a call may change something, see [`Call::only_reads`].
pub fn read(reader: &Reader, calls: &[Call], beside: &Surroundings<'_>) -> Checked<Ending> {
    KeyReader::new(reader).read(calls, beside)
}

impl KeyReader {
    /// See [`read`].
    ///
    /// # Errors
    /// The node must stop.
    ///
    /// # Panics
    /// If a call may change something.
    pub fn read(&self, calls: &[Call], beside: &Surroundings<'_>) -> Checked<Ending> {
        assert!(calls.iter().all(Call::only_reads), "others run at the leader");
        let (reader, pending) = (self.state(), Pending::default());
        if reader.is_remote() {
            let number = |call: &Call| prefetch::database_number(reader, call.index());
            prefetch::announce(reader, calls.iter().filter_map(|call| Some((number(call)?, call))));
        }
        let mut state = reading(self, &pending, beside);
        let ending = read_all(&mut state, calls, beside)?;
        assert!(!state.records.has_changes(), "a command that only reads changes nothing");
        Ok(ending)
    }
}

/// Runs a call of [`Call::looks`] or [`Ticket::look`].
///
/// # Errors
/// The node must stop.
pub fn found(reader: &Reader, look: &Call) -> Checked<Found> {
    if let Some(ticket) = Ticket::of_look(&look.arguments) {
        let clients = usize::from(ticket.standing(reader)? != Standing::Waiting);
        return Ok(Found { clients, subjects: vec![subject(&ticket.name())] });
    }
    let (reader, pending) = (KeyReader::new(reader), Pending::default());
    let mut state = reading(&reader, &pending, &Surroundings::default());
    found_in(&mut state, look, |_| Ok(true))
}

/// As [`found`]. `enter` prepares the state, and returns whether it has the key.
pub(crate) fn found_in(
    state: &mut State<'_>,
    look: &Call,
    enter: impl FnOnce(&mut State<'_>) -> Result<bool>,
) -> Checked<Found> {
    let mut subjects = vec![key_subject(look)];
    let counted = Budget::of_read(None, None).run(|| {
        if !enter(state)? {
            return Ok(0);
        }
        if look.only_reads() {
            return match call_in(state, look) {
                // A key of another type has nothing for them.
                Err(Failure::Refused(_)) => Ok(0),
                answer => answer.map(|answer| answer.found()),
            };
        }
        state.select(look.index())?;
        subjects.extend(groups_subject(state, look));
        reads::new_entries(state, &look.arguments)
    });
    let clients = match counted.unwrap_or(Err(Failure::TooLarge)) {
        Ok(clients) => clients,
        // Their next try tells them why.
        Err(Failure::Refused(_) | Failure::TooLarge) => usize::MAX,
        Err(Failure::Broken(failure)) => return Err(failure),
    };
    Ok(Found { clients, subjects })
}

pub(crate) fn reading<'a>(
    reader: &'a KeyReader,
    pending: &'a Pending,
    beside: &Surroundings<'a>,
) -> State<'a> {
    let progress = reader.state().progress();
    let records = Records::new(reader, pending);
    State::new(records, (progress.time_ms, beside.wall_ms), progress.number).beside(beside)
}

/// What a database holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keyspace {
    pub keys: u64,
    /// Those that have deadlines.
    pub expiring: u64,
}

/// What is in each database.
///
/// # Errors
/// The node must stop.
pub fn keyspaces(reader: &Reader) -> Checked<Vec<Keyspace>> {
    let of = |DatabaseRecord { keys, expiring, .. }| Keyspace { keys, expiring };
    Ok(databases(reader, Layout::Databases)?.into_values().map(of).collect())
}

/// The states of keys for WATCH, to compare them in a later program. The caller's frame limits it.
///
/// # Errors
/// The node must stop.
pub fn stamps(reader: &Reader, database: u8, keys: &[Bytes]) -> Checked<Vec<Watched>> {
    let (keys_at, pending) = (KeyReader::new(reader), Pending::default());
    let mut state = reading(&keys_at, &pending, &Surroundings::default());
    if reader.is_remote()
        && let Some(number) = prefetch::database_number(reader, database)
    {
        reader.prefetch(prefetch::key_records(number, keys));
    }
    let seen = reader.progress().number;
    let watched = keys.iter().map(|key| {
        let stamp = match state.select(database).and_then(|()| watched_keys::stamp_of(&state, key))
        {
            Ok(stamp) => stamp,
            // The leader refuses such a transaction too.
            Err(Failure::Refused(_) | Failure::TooLarge) => 0,
            Err(Failure::Broken(failure)) => return Err(failure),
        };
        Ok(Watched { database, key: key.clone(), stamp, seen })
    });
    watched.collect()
}
