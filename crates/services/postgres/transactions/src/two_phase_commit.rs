//! Two-Phase Commit: commits a transaction over several groups, or none of it (Gray 1978).
//!
//! The coordinator keeps nothing that others need. If it dies, the next transaction that meets a
//! prepared part asks the group that decides (`sql_rows`, participant). Two transactions that wait
//! for each other are told apart by their age: the older one waits, the younger one lets go of all
//! its parts first.

use mutants::{Bug, planted};
use sql_rows::{Write, is_movable, is_shared};
use std::collections::{BTreeMap, BTreeSet};

use clocks::GroupId;
use sql_rows::{Command, Commit, Holder, Outcome, Timestamp};

/// How the attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Committed(Timestamp),
    /// Nothing was written, for this reason.
    Refused(Outcome),
    /// Nothing was written. Once this holder is gone, the transaction can be tried again.
    Behind(GroupId, Holder),
    /// A group gave no answer before the decision. Nothing was or will be written.
    Lost,
    /// The decision got no answer.
    Unknown,
}

pub struct TwoPhaseCommit {
    transaction: u128,
    start: Timestamp,
    decided_in: GroupId,
    parts: BTreeMap<GroupId, Commit>,
    /// Parts that are to be sent.
    unsent: BTreeSet<GroupId>,
    /// Groups that may hold their part.
    asked: BTreeSet<GroupId>,
    /// The earliest timestamps of the parts that are prepared.
    prepared: BTreeMap<GroupId, Timestamp>,
    /// It commits above a stamp, which it takes once all parts are prepared.
    needs_stamp: bool,
    stamp: Option<Timestamp>,
    verdict: Option<Verdict>,
}

impl TwoPhaseCommit {
    /// `transaction` is a number that no other attempt uses.
    ///
    /// # Panics
    /// If there are no parts.
    pub fn new(transaction: u128, parts: BTreeMap<GroupId, Commit>) -> TwoPhaseCommit {
        let writes =
            |part: &Commit| !part.writes.is_empty() || part.parts.is_some() || part.stage.is_some();
        let mut writers = parts.iter().filter(|(_, part)| writes(part));
        // A snapshot of a database's home sees only the commits that the home knows to be decided.
        // So the first group does not decide if it only gets the outbox's messages.
        let is_of_database = |write: &Write| is_movable(&write.key) || is_shared(&write.key);
        let lowest = writers.next();
        let yields = lowest.is_some_and(|(_, part)| !part.writes.iter().any(is_of_database))
            && !planted(Bug::FirstGroupDecides);
        let writer = writers.next().filter(|_| yields).or(lowest);
        let (decided_in, _) = writer.or(parts.first_key_value()).expect("there is a part");
        TwoPhaseCommit {
            transaction,
            start: parts.values().map(Commit::start).max().unwrap_or_default(),
            decided_in: *decided_in,
            unsent: parts.keys().copied().collect(),
            asked: BTreeSet::new(),
            prepared: BTreeMap::new(),
            needs_stamp: false,
            stamp: None,
            verdict: None,
            parts,
        }
    }

    /// The same for a transaction that has to follow each snapshot which began before its parts
    /// were prepared. Such a snapshot need not look for them.
    #[must_use]
    pub fn with_stamp(self, needs_stamp: bool) -> TwoPhaseCommit {
        TwoPhaseCommit { needs_stamp, ..self }
    }

    /// The timestamp above which it needs a stamp now, before [`TwoPhaseCommit::requests`].
    #[must_use]
    pub fn awaits_stamp(&self) -> Option<Timestamp> {
        let is_due = self.needs_stamp && self.stamp.is_none() && self.verdict.is_none();
        self.commits_at().filter(|_| is_due)
    }

    pub fn on_stamp(&mut self, stamp: Timestamp) {
        assert!(self.awaits_stamp().is_some_and(|at| at < stamp), "it has asked for no such stamp");
        self.stamp = Some(stamp);
    }

    /// The requests to send now. Each is answered by [`TwoPhaseCommit::on_answer`].
    pub fn requests(&mut self) -> Vec<(GroupId, Command)> {
        let participants: Vec<GroupId> = self.parts.keys().copied().collect();
        let prepare = |group: GroupId| {
            let command = Command::Prepare {
                transaction: self.transaction,
                decided_in: self.decided_in,
                participants: participants.clone(),
                commit: self.parts[&group].clone(),
            };
            (group, command)
        };
        let unsent = std::mem::take(&mut self.unsent);
        self.asked.extend(&unsent);
        if !unsent.is_empty() {
            return unsent.into_iter().map(prepare).collect();
        }
        match self.commits_at() {
            Some(at) if self.verdict.is_none() => {
                let (transaction, start) = (self.transaction, self.start);
                let decide = Command::Decide { transaction, start, at: Some(at) };
                vec![(self.decided_in, decide.stamped(self.stamp))]
            }
            _ => Vec::new(),
        }
    }

    /// The timestamp of the whole transaction, once all parts are prepared.
    fn commits_at(&self) -> Option<Timestamp> {
        let is_prepared = self.prepared.len() == self.parts.len();
        let earliest = self.prepared.values().max().copied().filter(|_| is_prepared);
        self.stamp.map(|stamp| Timestamp(stamp.0 + 1)).or(earliest)
    }

    /// `None`: the request may have arrived or not.
    pub fn on_answer(&mut self, group: GroupId, answer: Option<Outcome>) {
        if self.commits_at().is_some() {
            self.verdict = Some(match answer {
                Some(Outcome::Committed(at)) => Verdict::Committed(at),
                // Another transaction has waited for it and had it aborted.
                Some(_) => Verdict::Refused(Outcome::Aborted),
                None => Verdict::Unknown,
            });
            return;
        }
        let verdict = match answer {
            Some(Outcome::Prepared(at)) => {
                self.prepared.insert(group, at);
                return;
            }
            Some(refused) => {
                self.asked.remove(&group);
                match refused {
                    Outcome::Held(holder) => Verdict::Behind(group, holder),
                    refused => Verdict::Refused(refused),
                }
            }
            None => Verdict::Lost,
        };
        // A reason that waiting does not cure tells more.
        if matches!(self.verdict, None | Some(Verdict::Behind(..))) {
            self.verdict = Some(verdict);
        }
    }

    /// Whom to wait for with the other parts still prepared. [`TwoPhaseCommit::requests`] then asks
    /// again. Call it once all requests are answered.
    pub fn waits_for(&mut self) -> Option<(GroupId, Holder)> {
        let Some(Verdict::Behind(group, holder)) = self.verdict else { return None };
        let is_older = (self.start, self.transaction) < (holder.start, holder.transaction);
        if !is_older {
            return None;
        }
        self.verdict = None;
        self.unsent =
            self.parts.keys().filter(|part| !self.prepared.contains_key(part)).copied().collect();
        Some((group, holder))
    }

    /// Ends the attempt instead of asking again.
    pub fn give_up(&mut self) {
        self.unsent.clear();
        self.verdict = Some(Verdict::Lost);
    }

    /// How it has ended, once all requests are answered.
    #[must_use]
    pub fn verdict(&self) -> Option<Verdict> {
        self.verdict
    }

    /// Tells the participants how it has ended. The client has its answer before that.
    #[must_use]
    pub fn resolutions(&self) -> Vec<(GroupId, Command)> {
        let (at, decided) = match self.verdict {
            Some(Verdict::Committed(at)) => (Some(at), Some(self.decided_in)),
            // Those who meet its parts will ask.
            Some(Verdict::Unknown) | None => return Vec::new(),
            Some(_) => (None, None),
        };
        let untold = self.asked.iter().filter(|group| Some(**group) != decided);
        let transaction = self.transaction;
        untold
            .map(|group| (*group, Command::Resolve { transaction, at }.stamped(self.stamp)))
            .collect()
    }

    /// This participant knows the outcome, and needs no further resolution.
    pub fn note_told(&mut self, group: GroupId) {
        self.asked.remove(&group);
    }

    /// Ends the record of a committed transaction, once all participants were told.
    #[must_use]
    pub fn record(&self) -> Option<(GroupId, u128)> {
        let is_committed = matches!(self.verdict, Some(Verdict::Committed(_)));
        is_committed.then_some((self.decided_in, self.transaction))
    }
}
