//! Recovery: rebuilds the consensus state from the records of the log, in one pass and in bounded
//! memory.
//!
//! The state machine may be ahead of the log. A member applies an entry once a quorum holds it
//! durably, and this quorum need not include the member itself. The recovered log is then empty and
//! begins after the applied position.

use crate::term_table::TermTable;
use crate::{Entry, HardState, Membership, Payload, RecoveryError};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use clocks::{LogIndex, LogPosition};

/// The durable position of the state machine. The host stores both fields in the same batch as the
/// applied data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Applied {
    /// The last entry applied.
    pub position: LogPosition,
    /// The members as of that entry: from the last applied `Payload::Membership` or installed
    /// snapshot, else the founding members.
    pub membership: Membership,
}

/// Takes the log's records in the order in which they were written. The host may leave out records
/// that later ones replaced.
#[derive(Clone, Debug)]
pub struct Recovery {
    hard_state: HardState,
    /// Entries found so far. `None` before the first one, which may have any index.
    entries: Option<TermTable>,
    memberships: Vec<(LogPosition, Membership)>,
    tail: VecDeque<Entry>,
    tail_bytes: usize,
    tail_bytes_limit: usize,
}

impl Recovery {
    /// Begins a replay.
    ///
    /// `initial` is used if the log holds no hard state. It names the founding members for a member
    /// of a new group, and is `HardState::default()` for a member that waits to be added.
    /// `tail_bytes` bounds the entries kept in memory (use `Config::cache_bytes`).
    #[must_use]
    pub fn new(initial: HardState, tail_bytes: usize) -> Recovery {
        Recovery {
            hard_state: initial,
            entries: None,
            memberships: Vec::new(),
            tail: VecDeque::new(),
            tail_bytes: 0,
            tail_bytes_limit: tail_bytes,
        }
    }

    /// A hard state record. It replaces the one before.
    pub fn replay_hard_state(&mut self, state: HardState) {
        self.hard_state = state;
    }

    /// An entry record. It replaces everything that the log held from its index on.
    ///
    /// # Errors
    /// If entries before it are missing, or its term is lower than that of the entry before.
    pub fn replay_entry(&mut self, entry: Entry) -> Result<(), RecoveryError> {
        let membership = match &entry.payload {
            Payload::Membership(membership) => Some((**membership).clone()),
            Payload::Barrier | Payload::Command(_) => None,
        };
        self.replay_position(entry.position, membership)?;
        self.tail_bytes += entry.weight();
        self.tail.push_back(entry);
        while self.tail_bytes > self.tail_bytes_limit {
            let Some(dropped) = self.tail.pop_front() else { break };
            self.tail_bytes -= dropped.weight();
        }
        Ok(())
    }

    /// An entry whose payload the host did not read. Only its position counts, and the membership
    /// if it carries one.
    ///
    /// # Errors
    /// As [`Recovery::replay_entry`].
    pub fn skip_entry(
        &mut self,
        position: LogPosition,
        membership: Option<Membership>,
    ) -> Result<(), RecoveryError> {
        self.replay_position(position, membership)?;
        self.tail.clear();
        self.tail_bytes = 0;
        Ok(())
    }

    fn replay_position(
        &mut self,
        position: LogPosition,
        membership: Option<Membership>,
    ) -> Result<(), RecoveryError> {
        let fresh = || TermTable::new(LogPosition::new(clocks::Term::ZERO, position.index - 1));
        if position.index == 0 {
            return Err(RecoveryError::Gap { after: 0, found: 0 });
        }
        let table = self.entries.get_or_insert_with(fresh);
        if position.index <= table.start().index {
            *table = fresh();
            self.drop_after(position.index - 1);
        } else if position.index <= table.last().index {
            table.truncate_after(position.index - 1);
            self.drop_after(position.index - 1);
        }
        let table = self.entries.get_or_insert_with(fresh);
        let last = table.last();
        if position.index != last.index + 1 {
            return Err(RecoveryError::Gap { after: last.index, found: position.index });
        }
        if position.term < last.term {
            return Err(RecoveryError::TermRegressed { at: position });
        }
        table.push(position);
        self.memberships.extend(membership.map(|membership| (position, membership)));
        Ok(())
    }

    /// A reset record: a snapshot up to `start` replaced the whole log.
    pub fn replay_reset(&mut self, start: LogIndex) {
        self.entries = Some(TermTable::new(LogPosition::new(clocks::Term::ZERO, start)));
        self.memberships.clear();
        self.tail.clear();
        self.tail_bytes = 0;
    }

    /// Ends the replay and joins the log with the position of the state machine.
    ///
    /// # Errors
    /// If entries are missing, or terms are out of order.
    pub fn finish(self, applied: Applied) -> Result<Recovered, RecoveryError> {
        let log_start = self.hard_state.log_start;
        if applied.position.index < log_start.index {
            return Err(RecoveryError::StateBehindLog { applied: applied.position, log_start });
        }
        let mut log = TermTable::new(log_start);
        let mut found_last = 0;
        if let Some(found) = &self.entries {
            found_last = found.last().index;
            // A crash may keep a reset record without the hard state that follows it. The installed
            // snapshot is then ahead of `log_start`.
            let reset_is_newer = found.start().index > log_start.index;
            if reset_is_newer && applied.position.index < found.start().index {
                let found = found.start().index + 1;
                return Err(RecoveryError::Gap { after: log_start.index, found });
            }
            // Corruption may have destroyed the reset record of a snapshot. Entries after the
            // snapshot's position then continue an older log.
            let other = found.position_at(log_start.index).filter(|at| *at != log_start);
            let is_replaced =
                self.hard_state.damaged && found.start().index < log_start.index && other.is_some();
            if !reset_is_newer && !is_replaced {
                for index in log_start.index + 1..=found_last {
                    let position = found.position_at(index).expect("within the table");
                    if position.term >= log.last().term {
                        log.push(position);
                        continue;
                    }
                    if !self.hard_state.damaged {
                        return Err(RecoveryError::TermRegressed { at: position });
                    }
                    // Corruption destroyed the reset record of a snapshot. The snapshot is
                    // committed, so later entries with a lower term never were.
                    break;
                }
            }
        }
        // The log does not contain the applied position, or the files end elsewhere than the log:
        // new entries would not continue the files.
        let log_reset = !log.contains(applied.position) || found_last != log.last().index;
        Ok(self.assemble(log, applied, log_reset))
    }

    fn assemble(self, mut log: TermTable, applied: Applied, log_reset: bool) -> Recovered {
        let mut hard_state = self.hard_state;
        let mut memberships = self.memberships;
        let mut tail = self.tail;
        if log_reset {
            log = TermTable::new(applied.position);
            hard_state.log_start = applied.position;
            hard_state.membership = applied.membership;
            memberships.clear();
            tail.clear();
        }
        let start = log.start().index;
        memberships.retain(|(position, _)| position.index > start);
        tail.retain(|entry| entry.position.index > start);
        let term = hard_state.term.max(log.last().term);
        let term_raised = term > hard_state.term;
        if term_raised {
            // The entries have a later term than the hard state, whose record is lost. The member
            // sends nothing in a term before the term is durable, so it gave no vote in this one.
            hard_state.term = term;
            hard_state.voted_for = None;
        }
        let applied = applied.position;
        Recovered { hard_state, log, memberships, tail, applied, log_reset, term_raised }
    }

    fn drop_after(&mut self, index: LogIndex) {
        while self.memberships.last().is_some_and(|(position, _)| position.index > index) {
            self.memberships.pop();
        }
        while self.tail.back().is_some_and(|entry| entry.position.index > index) {
            let dropped = self.tail.pop_back().expect("there is a last one");
            self.tail_bytes -= dropped.weight();
        }
    }
}

/// The input of [`crate::Raft::recover`], made by [`Recovery::finish`].
#[derive(Clone, Debug)]
pub struct Recovered {
    pub(crate) hard_state: HardState,
    pub(crate) log: TermTable,
    pub(crate) memberships: Vec<(LogPosition, Membership)>,
    /// The newest entries, up to the end of the log.
    pub(crate) tail: VecDeque<Entry>,
    pub(crate) applied: LogPosition,
    /// The log on disk does not fit the applied position or its own start. It is dropped, and the
    /// new log begins after the applied position.
    pub(crate) log_reset: bool,
    /// The latest term comes from an entry and is missing in the hard state.
    pub(crate) term_raised: bool,
}

impl Recovered {
    /// The state of a member that starts for the first time, with an empty log.
    /// `hard_state.membership` names the founding members. It is empty for a member that waits to
    /// be added.
    #[must_use]
    pub fn first_start(hard_state: HardState) -> Recovered {
        let applied =
            Applied { position: hard_state.log_start, membership: hard_state.membership.clone() };
        let recovery = Recovery::new(hard_state, 0);
        recovery.finish(applied).expect("an empty log has no gap")
    }

    /// The position after which the log begins. The host checks it against its files.
    #[must_use]
    pub fn log_start(&self) -> LogPosition {
        self.log.start()
    }

    /// The last entry of the log.
    #[must_use]
    pub fn last(&self) -> LogPosition {
        self.log.last()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::{NodeId, Term};

    fn entry(index: LogIndex, term: u64) -> Entry {
        Entry { position: LogPosition::new(Term(term), index), payload: Payload::Barrier }
    }

    fn applied(index: LogIndex, term: u64) -> Applied {
        let membership = Membership::of_voters([NodeId(7)]);
        Applied { position: LogPosition::new(Term(term), index), membership }
    }

    /// Term 2, founded by member 1, entries 1@1 2@1 3@2.
    fn replay() -> Recovery {
        let membership = Membership::of_voters([NodeId(1)]);
        let initial = HardState { membership, ..HardState::default() };
        let mut recovery = Recovery::new(initial.clone(), 1000);
        let voted_for = Some(NodeId(1));
        recovery.replay_hard_state(HardState { term: Term(2), voted_for, ..initial });
        for (index, term) in [(1, 1), (2, 1), (3, 2)] {
            recovery.replay_entry(entry(index, term)).expect("consecutive");
        }
        recovery
    }

    #[test]
    fn the_log_goes_on_where_the_state_is_in_it() {
        let recovered = replay().finish(applied(2, 1)).expect("they meet");
        assert!(!recovered.log_reset);
        assert_eq!(recovered.last(), LogPosition::new(Term(2), 3));
        assert_eq!(recovered.hard_state.voted_for, Some(NodeId(1)));
        assert_eq!(recovered.tail.len(), 3);
    }

    #[test]
    fn the_log_restarts_after_state_that_is_ahead_of_it() {
        let recovered = replay().finish(applied(5, 2)).expect("state ahead is no error");
        assert_eq!(recovered.log_start(), LogPosition::new(Term(2), 5));
        assert_eq!(recovered.hard_state.membership, Membership::of_voters([NodeId(7)]));
        assert_eq!(recovered.hard_state.voted_for, Some(NodeId(1)));
    }

    #[test]
    fn the_log_restarts_if_damage_took_the_entries_before_its_start() {
        let mut recovery = replay();
        let membership = Membership::of_voters([NodeId(1)]);
        let log_start = LogPosition::new(Term(2), 5);
        recovery.replay_hard_state(HardState {
            term: Term(2),
            damaged: true,
            log_start,
            membership,
            ..HardState::default()
        });
        let recovered = recovery.finish(applied(5, 2)).expect("the state is there");
        assert!(recovered.log_reset, "the files end with entry 3, entry 6 would leave a gap");
        assert_eq!(recovered.log_start(), log_start);
    }

    /// Raft, figure 8: an uncommitted entry may have a later term than a committed one.
    #[test]
    fn the_log_restarts_if_damage_took_the_record_that_replaced_a_later_term() {
        let mut recovery = replay();
        let membership = Membership::of_voters([NodeId(1)]);
        // A snapshot through 2@1 replaced 2@2 and 3@2.
        let log_start = LogPosition::new(Term(1), 2);
        let state =
            HardState { term: Term(4), damaged: true, log_start, membership, voted_for: None };
        recovery.replay_entry(entry(2, 2)).expect("it replaces 2@1");
        recovery.replay_entry(entry(3, 2)).expect("it follows");
        recovery.replay_hard_state(state);
        let recovered = recovery.finish(applied(2, 1)).expect("the state is there");
        assert!(recovered.log_reset);
        assert_eq!(recovered.last(), log_start, "3@2 continues another 2");
    }

    #[test]
    fn the_log_restarts_if_damage_took_the_record_that_replaced_its_end() {
        // A snapshot up to 2@3 replaced the log. Only the hard state is left of it, and the old
        // entry 3@2.
        let log_start = LogPosition::new(Term(3), 2);
        let replay_with = |damaged| {
            let mut recovery = replay();
            let membership = Membership::of_voters([NodeId(1)]);
            let state =
                HardState { term: Term(3), damaged, log_start, membership, voted_for: None };
            recovery.replay_hard_state(state);
            recovery
        };
        for state in [applied(2, 3), applied(3, 3), applied(5, 3)] {
            let position = state.position;
            let recovered = replay_with(true).finish(state).expect("the state is there");
            assert!(recovered.log_reset, "the files end with 3@2");
            assert_eq!((recovered.log_start(), recovered.last()), (position, position));
            assert!(recovered.tail.is_empty());
            assert!(recovered.hard_state.damaged, "it has yet to hear what it lost");
        }
        let at = LogPosition::new(Term(2), 3);
        let whole = replay_with(false).finish(applied(2, 3)).expect_err("nothing was lost");
        assert_eq!(whole, RecoveryError::TermRegressed { at });
    }

    #[test]
    fn the_log_restarts_after_state_that_contradicts_it() {
        // Entry 3 was replaced by one of term 4, which was applied; the replacement was not
        // durable here, nor was term 4.
        let recovered = replay().finish(applied(3, 4)).expect("the state is committed");
        assert!(recovered.log_reset);
        assert_eq!(recovered.last(), LogPosition::new(Term(4), 3));
        assert_eq!(recovered.hard_state.term, Term(4));
        assert_eq!(recovered.hard_state.voted_for, None, "no vote was given in term 4");
    }

    #[test]
    fn a_record_replaces_what_comes_after_it() {
        let mut recovery = replay();
        recovery.replay_entry(entry(2, 2)).expect("it follows 1");
        let recovered = recovery.finish(applied(0, 0)).expect("no gap");
        assert_eq!(recovered.last(), LogPosition::new(Term(2), 2));
        assert_eq!(recovered.tail.len(), 2);
    }

    #[test]
    fn gaps_and_falling_terms_are_reported() {
        let gap = replay().replay_entry(entry(5, 2));
        assert_eq!(gap, Err(RecoveryError::Gap { after: 3, found: 5 }));
        let at = LogPosition::new(Term(1), 4);
        let fall = replay().replay_entry(entry(4, 1));
        assert_eq!(fall, Err(RecoveryError::TermRegressed { at }));
        // The log was cut up to 2, and the state ends at 1.
        let mut recovery = replay();
        let log_start = LogPosition::new(Term(1), 2);
        recovery.replay_hard_state(HardState { log_start, ..HardState::default() });
        let applied = applied(1, 1);
        let position = applied.position;
        let behind = recovery.finish(applied).expect_err("entry 2 is gone");
        assert_eq!(behind, RecoveryError::StateBehindLog { applied: position, log_start });
        // The first segments are gone, but the log is said to begin earlier.
        let mut recovery = Recovery::new(HardState::default(), 1000);
        recovery.replay_entry(entry(4, 1)).expect("any entry may be the first");
        let gap = recovery.finish(Applied::default()).expect_err("1 to 3 are missing");
        assert_eq!(gap, RecoveryError::Gap { after: 0, found: 4 });
    }

    #[test]
    fn the_tail_is_bounded() {
        let mut recovery = Recovery::new(HardState::default(), 100);
        for index in 1..1000 {
            recovery.replay_entry(entry(index, 1)).expect("consecutive");
            assert!(recovery.tail_bytes <= 100);
        }
        let recovered = recovery.finish(Applied::default()).expect("no gap");
        assert_eq!(recovered.tail.len(), 3);
    }
}
