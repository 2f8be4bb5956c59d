//! Anti-entropy: what a member asks each of the others, and what it knows of them (Bayou, Terry et
//! al. 1995; Dynamo, 2007).
//!
//! Only answers tell what another member has. Questions to one member may overlap: some wait for
//! changes, and those of quorum calls do not. Within one process, what a member has only grows.

use crate::{Answer, Dot, Question, ReadUpTo, Vector};
use bytes::Bytes;
use clocks::{Monotonic, NodeId};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use store::Pair;

/// How long a member waits for changes that one log no longer has: another one may have them.
const OTHERS_MAY_HAVE: Duration = Duration::from_secs(2);

/// What one member knows of the others.
#[derive(Debug, Default)]
pub struct Exchange {
    /// Names the list of members.
    list: u64,
    others: BTreeMap<NodeId, Other>,
}

#[derive(Debug, Default)]
struct Other {
    read: ReadUpTo,
    /// What is synced there. `None` before its first answer.
    has: Option<Vector>,
    /// The list of members under which it has that.
    list: u64,
    /// The last round of a quorum call that it has answered.
    round: u64,
    heard: Option<Monotonic>,
    /// Since when its log lacks what this member needs.
    trimmed_since: Option<Monotonic>,
    comparing: Option<Comparing>,
    /// Whether it was asked where this member's last origin ends, and whether it agreed.
    end: End,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum End {
    #[default]
    Unasked,
    Asked,
    Confirmed,
    Denied,
}

/// This member reads the state of the other one.
#[derive(Debug)]
struct Comparing {
    log: u64,
    after: Bytes,
}

/// What to do with an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Merge these entries, in this order. `has` is what the other member has.
    Merge {
        entries: Vec<Bytes>,
        has: Vector,
    },
    /// Compare the own records with these: all between `after` and the last one, or up to the end
    /// without `has_more`.
    Compare {
        after: Bytes,
        has: Vector,
        memory: Bytes,
        records: Vec<Pair>,
        has_more: bool,
    },
    Nothing,
}

impl Exchange {
    /// Sets the members, without this one. `list` names their list.
    pub fn set_members(&mut self, list: u64, members: &BTreeSet<NodeId>) {
        self.list = list;
        self.others.retain(|member, _| members.contains(member));
        members.iter().for_each(|member| _ = self.others.entry(*member).or_default());
    }

    /// What to ask a member next. `has` is what is synced here.
    #[must_use]
    pub fn question(&self, member: NodeId, has: &Vector, now: Monotonic) -> Question {
        let Some(other) = self.others.get(&member) else {
            return Question::Changes { read: ReadUpTo::default(), has: has.clone() };
        };
        if let Some(Comparing { log, after }) = &other.comparing {
            return Question::State { log: *log, after: after.clone() };
        }
        if other.trimmed_since.is_some_and(|since| now.since(since) >= OTHERS_MAY_HAVE) {
            return Question::State { log: 0, after: Bytes::new() };
        }
        Question::Changes { read: other.read, has: has.clone() }
    }

    /// Asks whether an origin ends with this change, if this member has all that the other one has
    /// told. It asks only once, since a member of an earlier version never answers.
    pub fn question_of_end(&mut self, member: NodeId, at: Dot, has: &Vector) -> Option<Question> {
        let other = self.others.get_mut(&member).filter(|other| other.end == End::Unasked)?;
        other.has.as_ref().filter(|theirs| has.covers(theirs))?;
        other.end = End::Asked;
        Some(Question::Ends { at })
    }

    /// Whether all other members have confirmed the end. `None` while that is open.
    #[must_use]
    pub fn is_end_confirmed(&self) -> Option<bool> {
        let ends = || self.others.values().map(|other| &other.end);
        match ends().any(|end| *end == End::Denied) {
            true => Some(false),
            false => ends().all(|end| *end == End::Confirmed).then_some(true),
        }
    }

    /// A question that is answered at once, for a quorum call.
    #[must_use]
    pub fn urgent_question(&self, member: NodeId, has: &Vector) -> Question {
        let read = self.others.get(&member).map_or(ReadUpTo::default(), |other| other.read);
        Question::Changes { read: ReadUpTo { version: 0, ..read }, has: has.clone() }
    }

    /// Takes an answer. `round` is that of a quorum call, or 0.
    pub fn on_answer(
        &mut self,
        member: NodeId,
        answer: Answer,
        round: u64,
        now: Monotonic,
    ) -> Step {
        let Some(other) = self.others.get_mut(&member) else {
            return match answer {
                Answer::Changes { has, entries, .. } if planted(Bug::LateLeaver) => {
                    Step::Merge { entries, has }
                }
                _ => Step::Nothing,
            };
        };
        other.heard = Some(now);
        match answer {
            Answer::Changes { read, list, has, entries } => {
                other.hear(read.log, list, &has);
                other.round = other.round.max(round);
                (other.read, other.trimmed_since) = (later(other.read, read), None);
                Step::Merge { entries, has }
            }
            Answer::Trimmed { read, list, has } => {
                other.hear(read.log, list, &has);
                other.round = other.round.max(round);
                // Its log is read from the beginning once this member has what it lacks.
                other.read = ReadUpTo { serial: 0, ..read };
                other.trimmed_since.get_or_insert(now);
                Step::Nothing
            }
            Answer::State { log, has, memory, records, has_more } => {
                let after = match other.comparing.take() {
                    None => Bytes::new(),
                    Some(comparing) if comparing.log == log => comparing.after,
                    // The other member has started again, perhaps with an older disk.
                    Some(_) => return Step::Nothing,
                };
                other.hear(log, other.list, &has);
                match records.last().filter(|_| has_more) {
                    Some((last, _)) => {
                        other.comparing = Some(Comparing { log, after: last.clone() })
                    }
                    None => other.trimmed_since = None,
                }
                Step::Compare { after, has, memory, records, has_more }
            }
            Answer::Yes | Answer::No if other.end == End::Asked => {
                other.end = if answer == Answer::Yes { End::Confirmed } else { End::Denied };
                Step::Nothing
            }
            Answer::NotReady | Answer::Yes | Answer::No => Step::Nothing,
        }
    }

    /// An answer could not be used: its member is read again.
    pub fn restart(&mut self, member: NodeId) {
        if let Some(other) = self.others.get_mut(&member) {
            *other = Other { heard: other.heard, ..Other::default() };
        }
    }

    /// Whether a member has answered in this round or a later one, under the same list of members.
    pub(crate) fn has_answered(&self, member: NodeId, round: u64) -> bool {
        let is_so = |other: &Other| other.round >= round && other.list == self.list;
        self.others.get(&member).is_some_and(is_so)
    }

    /// Whether a member has answered in this round, and `seen` has what it told.
    pub(crate) fn is_merged(&self, member: NodeId, round: u64, seen: &Vector) -> bool {
        let has = self.others.get(&member).and_then(|other| other.has.as_ref());
        self.has_answered(member, round) && has.is_some_and(|has| seen.covers(has))
    }

    /// Whether a member has told, under the same list of members, that it has these changes.
    pub(crate) fn is_told(&self, member: NodeId, changes: &Vector) -> bool {
        let has = self.others.get(&member).filter(|other| other.list == self.list);
        has.and_then(|other| other.has.as_ref()).is_some_and(|has| has.covers(changes))
    }

    /// How many other members have synced all of these changes.
    #[must_use]
    pub fn copies_of_all(&self, changes: &Vector) -> usize {
        let others = self.others.values().filter_map(|other| other.has.as_ref());
        others.filter(|has| has.covers(changes)).count()
    }

    /// How many other members have synced a change.
    #[must_use]
    pub fn copies(&self, dot: Dot) -> usize {
        let has = |other: &&Other| other.has.as_ref().is_some_and(|has| has.has(dot));
        self.others.values().filter(has).count()
    }

    /// What each other member has. `None` unless all have answered under the same list of members.
    /// So none of them takes changes any more from a member that has left.
    #[must_use]
    pub fn vectors(&self) -> Option<Vec<&Vector>> {
        let is_here = |other: &&Other| other.list == self.list;
        self.others.values().map(|other| Some(other).filter(is_here)?.has.as_ref()).collect()
    }

    /// Whether each other member has answered after this moment.
    #[must_use]
    pub fn all_heard_after(&self, moment: Monotonic) -> bool {
        self.others.values().all(|other| other.heard.is_some_and(|heard| heard > moment))
    }

    /// When a member answered last.
    #[must_use]
    pub fn heard(&self, member: NodeId) -> Option<Monotonic> {
        self.others.get(&member)?.heard
    }
}

impl Other {
    fn hear(&mut self, log: u64, list: u64, has: &Vector) {
        match self.has.as_mut().filter(|_| self.read.log == log) {
            Some(known) if has.covers(known) => {
                known.join(has);
                self.list = list;
            }
            // It is older than the last answer.
            Some(_) => {}
            None => (self.has, self.list) = (Some(has.clone()), list),
        }
    }
}

/// Answers of one process may arrive in another order.
fn later(known: ReadUpTo, read: ReadUpTo) -> ReadUpTo {
    if known.log != read.log {
        return read;
    }
    let (serial, version) = (known.serial.max(read.serial), known.version.max(read.version));
    ReadUpTo { serial, version, ..read }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Origin;

    const OTHER: NodeId = NodeId(2);

    fn at(millis: u64) -> Monotonic {
        Monotonic::default().after(Duration::from_millis(millis))
    }

    fn has(number: u64) -> Vector {
        [Dot { origin: Origin(1), number }].into_iter().collect()
    }

    fn exchange() -> Exchange {
        let mut exchange = Exchange::default();
        exchange.set_members(1, &[OTHER, NodeId(3)].into());
        exchange
    }

    #[test]
    fn copies_count_from_answers_alone_and_trimming_waits_for_everyone() {
        let mut exchange = exchange();
        let read = ReadUpTo { log: 7, serial: 4, version: 9 };
        let answer = Answer::Changes { read, list: 1, has: has(3), entries: vec!["one".into()] };
        let step = Step::Merge { entries: vec!["one".into()], has: has(3) };
        assert_eq!(exchange.on_answer(OTHER, answer, 0, at(0)), step);
        let copies = |number| exchange.copies(Dot { origin: Origin(1), number });
        assert_eq!((copies(3), copies(4)), (1, 0));
        assert_eq!(exchange.vectors(), None, "the third member has said nothing");
        let question = exchange.question(OTHER, &has(1), at(0));
        assert_eq!(question, Question::Changes { read, has: has(1) });
    }

    #[test]
    fn members_compare_once_no_log_has_helped_for_a_while() {
        let mut exchange = exchange();
        let read = ReadUpTo { log: 7, serial: 0, version: 9 };
        let trimmed = || Answer::Trimmed { read, list: 1, has: has(3) };
        exchange.on_answer(OTHER, trimmed(), 0, at(0));
        exchange.on_answer(OTHER, trimmed(), 0, at(1900));
        let is_state = |exchange: &Exchange, millis| {
            matches!(exchange.question(OTHER, &has(1), at(millis)), Question::State { .. })
        };
        assert!(!is_state(&exchange, 1999) && is_state(&exchange, 2000));
        let page = |log, name: &'static str, has_more| Answer::State {
            log,
            has: has(3),
            memory: Bytes::new(),
            records: vec![(name.into(), Bytes::new())],
            has_more,
        };
        let taken = exchange.on_answer(OTHER, page(7, "a", true), 0, at(2001));
        assert!(matches!(taken, Step::Compare { after, .. } if after.is_empty()));
        let next = exchange.question(OTHER, &has(1), at(2001));
        assert_eq!(next, Question::State { log: 7, after: "a".into() });
        // Another process answers, so the comparison begins again.
        assert_eq!(exchange.on_answer(OTHER, page(8, "b", false), 0, at(2002)), Step::Nothing);
        exchange.on_answer(OTHER, page(8, "b", false), 0, at(2003));
        assert!(!is_state(&exchange, 9000), "it has everything now");
    }
}
