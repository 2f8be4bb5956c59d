//! Commands in available databases, which each member runs alone (`crdt_merging`).
//!
//! A command works there if its results can be merged later. All others are refused, so nothing has
//! another meaning than in a database with one order of all writes. The exception is chosen for
//! each database: its members may judge conditions alone.

pub(crate) mod declarations;
pub(crate) mod events;
pub(crate) mod quorum_view;
pub(crate) mod records;
pub(crate) mod writes;

use crate::answer::Answer;
use crate::arguments::{CONDITIONS, is_word};
use crate::available::declarations::Conditions;
use crate::available::records::AvailableRecords;
use crate::available::writes::{Cause, Effect};
use crate::command::{Access, Command, Merging};
use crate::command_table::find;
use crate::decider::{BROKEN, call_in, read_all};
use crate::failure::{Failure, Result};
use crate::limits::{COPIED_PER_BYTE, DATABASES};
use crate::program::{Call, Ending};
use crate::records::Records;
use crate::state::State;
use crate::surroundings::Surroundings;
use bytes::Bytes;
use clocks::WallTime;
use crdt_leaderless::Dot;
use crdt_merging::limits::REMOVED_AT_ONCE;
use crdt_merging::{Kind, Merger, Reader, Removal};
use mutants::Threshold;
use std::ops::Range;
use store::StoreFailure;
use structures::Pending;
use structures::frame::{self, Budget, Clock, Stopped};

const AFTER_REFUSAL: &str = "ERR a call before this one was refused";
const TOO_LARGE: &str = "ERR this reads too much between writes of an active-active database";

/// Whether a command works in an available database with these arguments.
///
/// # Errors
/// The text for the client.
pub fn check_available(
    command: &Command,
    arguments: &[Bytes],
    database: u8,
    conditions: Conditions,
) -> std::result::Result<(), String> {
    let option = (command.ordering_option)(arguments);
    let is_conditional = command.merging == Merging::WritesIf || option.is_some();
    if command.merging != Merging::Refused && !is_conditional {
        return Ok(());
    }
    let other = other_option(command, arguments);
    let is_possible = command.merging != Merging::Refused && other.is_none();
    if is_possible && conditions == Conditions::Local {
        return Ok(());
    }
    let name = command.name.to_ascii_uppercase();
    let option = other.as_ref().or(option).map(|option| {
        let shown = &option[..option.len().min(16)];
        format!(" with {}", String::from_utf8_lossy(shown).to_ascii_uppercase())
    });
    let refusal = needs_one_order(&format!("{name}{}", option.unwrap_or_default()), database);
    let advice = ". With conditions=local in its declaration, each node judges this alone";
    Err(if is_possible { refusal + advice } else { refusal })
}

/// An option that needs one order of all writes, and is no condition.
fn other_option(command: &Command, arguments: &[Bytes]) -> Option<Bytes> {
    let is_condition = |word: &Bytes| CONDITIONS.iter().any(|known| is_word(word, known));
    let found = (command.ordering_option)(arguments)?;
    let first = arguments.iter().position(|argument| std::ptr::eq(argument, found))?;
    let (before, rest) = arguments.split_at(first);
    let rest = rest.iter().filter(|word| !is_condition(word));
    let without: Vec<Bytes> = before.iter().chain(rest).cloned().collect();
    (command.ordering_option)(&without).cloned()
}

/// The answer to what does not work in an available database.
#[must_use]
pub fn needs_one_order(what: &str, database: u8) -> String {
    format!(
        "ERR {what} needs one order of all writes, and database {database} is available. \
         SELECT 0 has one"
    )
}

/// Runs calls that only read, on what is synced at this member.
///
/// # Errors
/// The node must stop.
pub fn read_available(
    reader: &Reader,
    calls: &[Call],
    beside: &Surroundings<'_>,
) -> std::result::Result<Ending, StoreFailure> {
    let (known, pending) = (AvailableRecords::new(reader.keys()), Pending::default());
    let records = Records::new(&known, &pending);
    let state = State::new(records, (reader.time_ms, beside.wall_ms), 0);
    read_all(&mut state.beside(beside), calls, beside)
}

/// Calls of one client that run together, on the thread that changes the keys of this member.
pub struct AvailableProgram {
    calls: Vec<Call>,
    answers: Vec<Answer>,
    /// What is left to do for the next answer. Others run between its steps.
    open: Option<Open>,
    /// Where the next call goes on, if it has run before.
    unfinished: Option<UnfinishedRemoval>,
    /// What the remaining calls may take together.
    budget: Budget,
    /// The last change.
    last: Option<Dot>,
    /// Whether it runs in a quorum view, whose deletions leave marks.
    marks: bool,
    /// Whether no call runs after one that was refused.
    is_chain: bool,
    /// Those of each database.
    conditions: [Conditions; DATABASES as usize],
}

/// The answers of a program, and its last change.
type Finished = (Vec<Answer>, Option<Dot>);

/// A call that is decided.
struct Open {
    effect: Effect,
    answer: Answer,
    unfinished: Option<UnfinishedRemoval>,
}

/// A removal from a sorted set that needs a further step.
struct UnfinishedRemoval {
    /// See `State::unremoved`.
    names: Range<Bytes>,
    removed: i64,
}

impl AvailableProgram {
    #[must_use]
    pub fn new(calls: Vec<Call>) -> AvailableProgram {
        AvailableProgram {
            calls,
            answers: Vec::new(),
            open: None,
            unfinished: None,
            budget: Budget::of_write(None),
            last: None,
            marks: false,
            is_chain: false,
            conditions: Default::default(),
        }
    }

    /// With a limit of processor time.
    #[must_use]
    pub fn with_clock(self, clock: Clock) -> AvailableProgram {
        AvailableProgram { budget: Budget::of_write(Some(clock)), ..self }
    }

    /// With what each database has chosen. Otherwise conditions are refused.
    #[must_use]
    pub fn with_conditions(self, of: impl Fn(u8) -> Conditions) -> AvailableProgram {
        let conditions = std::array::from_fn(|index| of(u8::try_from(index).unwrap_or(u8::MAX)));
        AvailableProgram { conditions, ..self }
    }

    /// Each call relies on those before it: after a refusal, no further one runs.
    #[must_use]
    pub fn chained(self) -> AvailableProgram {
        AvailableProgram { is_chain: true, ..self }
    }

    /// The same for a quorum view, whose deletions compete with values.
    pub(crate) fn with_marks(self) -> AvailableProgram {
        AvailableProgram { marks: true, ..self }
    }

    #[must_use]
    pub fn calls(&self) -> &[Call] {
        &self.calls
    }

    /// Whether it only deletes and reads, so that it works without disk space.
    #[must_use]
    pub fn frees_space(&self) -> bool {
        let is_free = |call: &Call| {
            let command = find(&call.arguments[0]);
            command.is_ok_and(|command| {
                command.access == Access::Free && command.merging == Merging::Writes
            })
        };
        self.calls.iter().all(|call| call.only_reads() || is_free(call))
    }

    /// Bytes of the calls.
    #[must_use]
    pub fn weight(&self) -> usize {
        self.calls.iter().map(Call::weight).sum()
    }

    /// Runs the calls, or a part of them. Returns the answers after the last one, with the last
    /// change.
    ///
    /// # Errors
    /// The node must stop.
    pub fn go_on(
        &mut self,
        merger: &mut Merger,
        now: WallTime,
    ) -> std::result::Result<Option<Finished>, StoreFailure> {
        match self.marks {
            true => merger.begin_after_all(now),
            false => merger.begin(now),
        }
        let mut most = Threshold::RemovedElements.of(REMOVED_AT_ONCE);
        loop {
            if let Some(mut open) = self.open.take() {
                if Threshold::RemovedElements.crossed_if(!open.go_on(merger, &mut most)?) {
                    // Others may write to an expired key before all of it is removed, and their
                    // elements stay. So the call is decided again.
                    self.open = Some(open).filter(|open| open.effect.expired.is_empty());
                    self.last = merger.end().or(self.last);
                    return Ok(None);
                }
                self.unfinished = open.unfinished;
                if self.unfinished.is_some() {
                    self.last = merger.end().or(self.last);
                    return Ok(None);
                }
                self.answers.push(open.answer);
            }
            let Some(call) = self.calls.get(self.answers.len()) else { break };
            if self.is_chain && matches!(self.answers.last(), Some(Answer::Error(_))) {
                self.answers.push(Answer::Error(AFTER_REFUSAL.to_owned()));
                continue;
            }
            let conditions = self.conditions.get(usize::from(call.index())).copied();
            let (conditions, resumed) = (conditions.unwrap_or_default(), self.unfinished.take());
            match decide(merger, call, conditions, now, &mut self.budget, resumed.as_ref()) {
                Ok(mut open) => {
                    if self.marks {
                        let removals = open.effect.removals.into_iter();
                        open.effect.removals = removals.map(Removal::with_marks).collect();
                    }
                    (self.open, self.unfinished) = (Some(open), resumed);
                }
                Err(Failure::Refused(why)) => self.answers.push(Answer::Error(why)),
                Err(Failure::TooLarge) => self.answers.push(Answer::Error(TOO_LARGE.to_owned())),
                Err(Failure::Broken(failure)) => return Err(failure),
            }
        }
        self.last = merger.end().or(self.last);
        Ok(Some((std::mem::take(&mut self.answers), self.last)))
    }
}

/// Runs a call as a strong database does, and finds out what it changes. If it is refused, it
/// changes nothing.
fn decide(
    merger: &mut Merger,
    call: &Call,
    conditions: Conditions,
    date: WallTime,
    budget: &mut Budget,
    resumed: Option<&UnfinishedRemoval>,
) -> Result<Open> {
    let command = find(&call.arguments[0]).map_err(Failure::Refused)?;
    check_available(command, &call.arguments, call.index(), conditions)
        .map_err(Failure::Refused)?;
    let time_ms = merger.time_ms();
    let (known, pending) = (AvailableRecords::new(merger.keys()), Pending::default());
    let records = Records::for_writes(&known, &pending);
    let mut state = State::new(records, (time_ms, date.0), 0);
    state.is_available = true;
    state.unremoved = resumed.map(|removal| removal.names.clone());
    // Each further step is small, and others run between them.
    let mut of_step = resumed.map(|_| Budget::of_write(None));
    let answered = || -> Result<Answer> {
        let answer = call_in(&mut state, call)?;
        // It can name one value again and again, and no log entry limits it here.
        frame::charge(answer.weight() / COPIED_PER_BYTE)?;
        Ok(answer)
    };
    let mut answer = match of_step.as_mut().unwrap_or(budget).run(answered) {
        Err(Stopped::Panicked) => Err(Failure::Refused(BROKEN.to_owned())),
        ran => ran?,
    }?;
    let mut unfinished = None;
    if let Answer::Integer(count) = &mut answer {
        *count += resumed.map_or(0, |removal| removal.removed);
        unfinished =
            state.unremoved.take().map(|names| UnfinishedRemoval { names, removed: *count });
    }
    let cause = Cause { command, database: call.index(), time_ms, added: state.added };
    let effect = match command.only_reads(&call.arguments) {
        true => Effect::default(),
        false => cause.effect(&known, state.records.into_changes())?,
    };
    Ok(Open { effect, answer, unfinished })
}

impl Open {
    /// Returns whether all is done.
    fn go_on(
        &mut self,
        merger: &mut Merger,
        most: &mut usize,
    ) -> std::result::Result<bool, StoreFailure> {
        while let Some(key) = self.effect.expired.last() {
            if !merger.remove_expired(key, most)? {
                return Ok(false);
            }
            self.effect.expired.pop();
        }
        while let Some(removal) = self.effect.removals.last_mut() {
            if !merger.remove(removal, most)? {
                return Ok(false);
            }
            self.effect.removals.pop();
        }
        for write in std::mem::take(&mut self.effect.writes) {
            let scored = write.elements.first().filter(|(kind, ..)| *kind == Kind::Scored);
            let scored = scored.map(|(_, member, _)| (write.key.clone(), member.clone()));
            merger.write_key(write)?;
            if let (Answer::Double(score), Some((key, member))) = (&mut self.answer, scored) {
                // Members add scores up as decimal numbers.
                let sum = merger.keys().element(&key, Kind::Scored, &member)?;
                let sum = sum.and_then(|sum| sum.first_chunk().copied());
                *score = sum.map_or(*score, f64::from_be_bytes);
            }
        }
        Ok(true)
    }
}
