//! What was written in the available databases, and what follows from it.
//!
//! `Changes` is the simple model of an element: what was added, less what a removal has seen.
//! `RegisterHistory` holds the calls through the quorum view.

use super::clients::SESSIONS;
use super::judge::{Checked, require};
use bytes::Bytes;
use checkers::history::{History, Input, OperationId, Output};
use checkers::linearizability::{Verdict, check};
use crdt_leaderless::{Dot, Vector};
use crdt_merging::Kind;
use crdt_merging::inspection::{self, ElementContents, LoggedChange, LoggedEntry};
use determinism::{Instant, MILLISECOND};
use redis_commands::Answer;
use std::collections::{BTreeMap, BTreeSet};
use store::EngineSnapshot;

/// An increment of a score by 1.
const SCORE_UNIT: i128 = 10_i128.pow(17);
/// Percent of its life that a key lasts by a true clock at least. Clocks run up to 1 % fast.
const TRUE_LIFE_PERCENT: u64 = 98;

/// All changes that any member has synced.
#[derive(Default)]
pub(super) struct Changes {
    /// Whether some removals are missing here: a very short log has dropped an expiry in the batch
    /// that wrote it.
    pub(super) has_gaps: bool,
    /// By the name of their element.
    elements: BTreeMap<Bytes, Vec<LoggedChange>>,
    /// The changes that have removed the value of each change.
    dropped_by: BTreeMap<Dot, Vec<Dot>>,
    /// The keys of the database of sessions.
    sessions: BTreeMap<Bytes, Session>,
    /// When each deadline of a session passes at the earliest.
    ends: BTreeMap<Dot, Instant>,
}

#[derive(Default)]
struct Session {
    values: BTreeSet<Bytes>,
    deadline: Option<Bytes>,
    /// Changes that added a value while the key had a deadline.
    expiring: BTreeSet<Dot>,
    /// A member has changed it while a comparison showed only a part of a command there.
    is_torn: bool,
}

/// What a member has, to be held against the changes.
pub(super) struct Holding<'a> {
    pub(super) state: &'a dyn EngineSnapshot,
    pub(super) has: &'a Vector,
    /// Whether its state follows from `has` alone. A comparison also brings effects of later
    /// changes.
    pub(super) is_exact: bool,
}

impl Holding<'_> {
    fn element(&self, name: &[u8]) -> ElementContents {
        inspection::element(self.state, name).expect("memory does not fail")
    }
}

impl Changes {
    /// Takes an entry that a member has written. `writer` is what that member has after its batch.
    pub(super) fn add(
        &mut self,
        entry: &LoggedEntry,
        writer: Option<&Holding<'_>>,
        now: Instant,
    ) -> Checked {
        for change in &entry.changes {
            self.elements.entry(change.element.clone()).or_default().push(change.clone());
            for dropped in &change.drops {
                self.dropped_by.entry(*dropped).or_default().push(change.dot);
            }
            if change.database == SESSIONS {
                self.add_to_session(change, writer, now);
                self.check_expiry(change, entry, now)?;
            }
        }
        Ok(())
    }

    fn add_to_session(
        &mut self,
        change: &LoggedChange,
        writer: Option<&Holding<'_>>,
        now: Instant,
    ) {
        let session = self.sessions.entry(change.key.clone()).or_default();
        session.is_torn |= writer.is_none_or(|writer| !writer.is_exact);
        if let Some(deadline) = change.deadline {
            let life = deadline.left_ms.saturating_sub(1) * MILLISECOND / 100 * TRUE_LIFE_PERCENT;
            let ends = self.ends.get(&deadline.set_by).copied().unwrap_or(now.after(life));
            self.ends.insert(change.dot, ends);
        }
        if change.kind == Kind::Deadline {
            session.deadline = Some(change.element.clone());
            return;
        }
        session.values.insert(change.element.clone());
        if let (Some(writer), Some(deadline)) = (writer, &session.deadline)
            && change.adds
            && !writer.element(deadline).values.is_empty()
        {
            session.expiring.insert(change.dot);
        }
    }

    /// No client deletes a session, so only an expiry removes its values with its deadlines.
    fn check_expiry(&self, change: &LoggedChange, entry: &LoggedEntry, now: Instant) -> Checked {
        let removes = |one: &LoggedChange| one.key == change.key && !one.adds;
        let removes_value = |one: &LoggedChange| removes(one) && one.kind != Kind::Deadline;
        let is_expiry = change.kind == Kind::Deadline
            && removes(change)
            && entry.changes.iter().any(removes_value);
        let ends = change.drops.iter().filter_map(|dropped| self.ends.get(dropped)).max();
        require(!is_expiry || ends <= Some(&now), "no key expires early", || {
            format!("{change:?} removes a key that lasts until {ends:?}")
        })
    }

    /// The names of all elements that were ever changed.
    pub(super) fn names(&self) -> impl Iterator<Item = &Bytes> {
        self.elements.keys()
    }

    /// Holds an element of a member against its changes.
    pub(super) fn check(&self, name: &Bytes, holding: &Holding<'_>) -> Checked {
        let (found, has) = (holding.element(name), holding.has);
        let all = self.elements.get(name).map_or(&[][..], Vec::as_slice);
        let removers = |dot: &Dot| self.dropped_by.get(dot).into_iter().flatten();
        for value in &found.values {
            let remover = removers(value).find(|remover| has.has(**remover));
            require(remover.is_none(), "a removed value stays removed", || {
                format!("{name:?} has {value:?}, which {remover:?} has removed")
            })?;
        }
        if self.has_gaps {
            return Ok(());
        }
        let merged = || all.iter().filter(|change| has.has(change.dot));
        for change in merged().filter(|change| change.adds && !found.values.contains(&change.dot)) {
            let is_removed = removers(&change.dot).any(|one| !holding.is_exact || has.has(*one));
            require(is_removed, "a value stays until it is removed", || format!("{change:?}"))?;
        }
        let Some(first) = all.first().filter(|_| holding.is_exact) else { return Ok(()) };
        let reset: Vector = merged().flat_map(|change| change.resets.iter().copied()).collect();
        let counted = merged().filter(|change| change.increments && !reset.has(change.dot)).count();
        let expected = counted as i128 * if first.kind == Kind::Scored { SCORE_UNIT } else { 1 };
        require(found.increments == expected, "increments add up", || {
            format!("{name:?} has {} and not {expected}", found.increments)
        })?;
        match self.sessions.get(&first.key).filter(|_| first.database == SESSIONS) {
            Some(session) if !session.is_torn => session.check(&first.key, holding),
            _ => Ok(()),
        }
    }
}

impl Session {
    fn check(&self, key: &Bytes, holding: &Holding<'_>) -> Checked {
        let values = self.values.iter().flat_map(|name| holding.element(name).values);
        let values: BTreeSet<Dot> = values.collect();
        let has_deadline =
            self.deadline.iter().any(|name| !holding.element(name).values.is_empty());
        if has_deadline {
            return require(
                !values.is_empty(),
                "a key outlasts a deadline that was extended",
                || format!("{key:?} has a deadline and no value"),
            );
        }
        require(values.is_disjoint(&self.expiring), "a key keeps its deadline", || {
            format!("{key:?} has {values:?} and no deadline")
        })
    }
}

/// Calls through the view. A deletion counts as a write of the empty string, since two deletions at
/// the same time may both say that they have found the key.
#[derive(Default)]
pub(super) struct RegisterHistory {
    history: History,
    keys: BTreeSet<String>,
    reads: BTreeSet<OperationId>,
}

impl RegisterHistory {
    /// Records a write of this value, or a read.
    pub(super) fn begin(
        &mut self,
        client: u64,
        key: &str,
        written: Option<String>,
        now: Instant,
    ) -> OperationId {
        if self.keys.insert(key.to_owned()) {
            let empty = Input::Put { value: Vec::new() };
            let first = self.history.begin(client, key.as_bytes(), empty, now.0);
            self.history.succeed(first, None, Output::Put, now.0);
        }
        let is_read = written.is_none();
        let input = written.map_or(Input::Get, |value| Input::Put { value: value.into() });
        let operation = self.history.begin(client, key.as_bytes(), input, now.0);
        self.reads.extend(is_read.then_some(operation));
        operation
    }

    pub(super) fn succeed(&mut self, operation: OperationId, answer: &Answer, now: Instant) {
        let read = |value: &[u8]| Output::Get { value: Some(value.to_vec()), mod_revision: None };
        let output = match (self.reads.remove(&operation), answer) {
            (true, Answer::Text(value)) => read(value),
            (true, Answer::Null) => read(b""),
            (false, Answer::Status(_) | Answer::Integer(_)) => Output::Put,
            (_, other) => unreachable!("a call through the view is answered with {other:?}"),
        };
        self.history.succeed(operation, None, output, now.0);
    }

    pub(super) fn fail(&mut self, operation: OperationId) {
        self.history.fail(operation);
    }

    pub(super) fn check(&self) -> Checked {
        match check(&self.history) {
            Verdict::Linearizable => Ok(()),
            Verdict::Violation(found) => {
                require(false, "a quorum view is linearizable", || found.to_string())
            }
            Verdict::Unknown { why } => require(false, "a history can be judged", || why),
        }
    }
}
