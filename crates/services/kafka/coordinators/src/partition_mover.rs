//! Partition Mover: brings a partition to another group in the steps of `topics`, partition move.
//!
//! It runs at the leader of the old group. All that it knows can be read again, so another mover
//! can continue at any time, and two at once do no harm. The host performs the actions, and tells
//! the consistent core when the new group has taken over.

use clocks::{GroupId, Monotonic, Term};
use mutants::{Bug, planted};
use std::time::Duration;
use store::StoreFailure;
use topics::limits::COPIED_BYTES;
use topics::{Command, MoveCommand, Outcome, Presence, Reader};

/// A partition in one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seat {
    pub group: GroupId,
    pub partition: u64,
}

/// What a mover needs next.
#[derive(Debug, PartialEq, Eq)]
pub enum MoveAction {
    /// Write this, and tell the answer ([`PartitionMover::on_answer`]).
    Send(GroupId, Command),
    /// Ask again a moment later: a transaction is open, or this member compacts the partition.
    Wait,
    /// The new group has taken over.
    Done { epochs_before: i32 },
    /// The partition was deleted.
    Deleted,
    /// The new group took over in a cluster from whose data this one began, and the old group does
    /// not know that. End this move and begin another one.
    Outdated,
}

/// How long new transactions wait for those that are open in a partition. Then it is opened again
/// for as long, and the next time they wait twice as long.
const CLOSED: Duration = Duration::from_secs(2);
const CLOSED_MAX: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct PartitionMover {
    old: Seat,
    new: Seat,
    /// How far the copy is.
    arrived: Option<u64>,
    /// The next producer to introduce.
    producer: u64,
    /// The answer to the last command: whether the old group waits for a transaction.
    is_busy: bool,
    /// When the old group began to refuse new transactions.
    closed_at: Option<Monotonic>,
    open_until: Monotonic,
    timeout: Duration,
    is_deleted: bool,
    /// The new group has taken over, with this added to its terms.
    owned: Option<i32>,
}

impl PartitionMover {
    #[must_use]
    pub fn new(old: Seat, new: Seat) -> PartitionMover {
        PartitionMover {
            old,
            new,
            arrived: None,
            producer: 0,
            is_busy: false,
            closed_at: None,
            open_until: Monotonic(0),
            timeout: CLOSED,
            is_deleted: false,
            owned: None,
        }
    }

    /// What to do now. The reader is of the old group, which this member leads in `term`, and holds
    /// everything that the mover has written there. The wall clock's time only dates what arrives.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn next(
        &mut self,
        reader: &Reader,
        term: Term,
        (now, now_ms): (Monotonic, i64),
    ) -> Result<MoveAction, StoreFailure> {
        if self.is_deleted {
            return Ok(MoveAction::Deleted);
        }
        let (old, new) = (self.old.partition, self.new.partition);
        let partition = reader.partition(old)?;
        if let Some(epochs_before) = self.owned {
            return Ok(match partition.presence {
                Presence::Gone => MoveAction::Done { epochs_before },
                _ => MoveAction::Outdated,
            });
        }
        let old_group = self.old.group;
        let to_old = |command| MoveAction::Send(old_group, Command::Move(command));
        let Some(arrived) = self.arrived else {
            // Asks how far another mover has come.
            let (batches, aborted) = (Vec::new(), Vec::new());
            let at_ms = now_ms;
            let ask = MoveCommand::Arrive { partition: new, from: 0, batches, aborted, at_ms };
            return Ok(MoveAction::Send(self.new.group, Command::Move(ask)));
        };
        if partition.presence == Presence::Here {
            return Ok(to_old(MoveCommand::Copy(old)));
        }
        if reader.is_compacting(old)? {
            return Ok(MoveAction::Wait);
        }
        let copy = reader.copy((old, new), arrived, now_ms)?;
        let is_closed = partition.presence == Presence::Gone;
        let is_last = copy.until >= partition.end && copy.bytes < COPIED_BYTES / 4;
        if !is_closed
            && (is_last || copy.bytes == 0)
            && let Some(command) = self.hand_over(partition.presence, now)
        {
            return Ok(to_old(command));
        }
        if copy.bytes > 0 {
            return Ok(MoveAction::Send(self.new.group, copy.command));
        }
        if !is_closed {
            return Ok(MoveAction::Wait);
        }
        if !planted(Bug::ProducersLeftBehind)
            && let Some((producers, next)) = reader.introduce(old, new, self.producer)?
        {
            self.producer = next;
            return Ok(MoveAction::Send(self.new.group, producers));
        }
        let own = MoveCommand::Own {
            partition: new,
            from: arrived,
            start: partition.start,
            end: partition.end,
            forgotten: partition.forgotten,
            epoch: partition.epoch_in(term),
        };
        Ok(MoveAction::Send(self.new.group, Command::Move(own)))
    }

    /// Has the old group close the partition, or open it again if that takes too long.
    fn hand_over(&mut self, presence: Presence, now: Monotonic) -> Option<MoveCommand> {
        let partition = self.old.partition;
        if std::mem::take(&mut self.is_busy) {
            return None;
        }
        if presence == Presence::Copied {
            self.closed_at = Some(now);
            return (now >= self.open_until).then_some(MoveCommand::Close(partition));
        }
        let since = *self.closed_at.get_or_insert(now);
        if now.since(since) < self.timeout {
            return Some(MoveCommand::Close(partition));
        }
        // An open transaction may wait for another partition that closes, too.
        self.open_until = now.after(self.timeout);
        self.timeout = (2 * self.timeout).min(CLOSED_MAX);
        Some(MoveCommand::Copy(partition))
    }

    /// The answer to the last command. Without one, it is sent again.
    pub fn on_answer(&mut self, answer: Option<&Outcome>) {
        match answer {
            Some(Outcome::Arrived { end, is_whole, epochs_before }) => {
                self.arrived = Some(*end);
                self.owned = is_whole.then_some(*epochs_before);
            }
            Some(Outcome::Busy) => self.is_busy = true,
            Some(Outcome::Fenced) => self.is_deleted = true,
            Some(_) => {}
            // Not all producers may have been introduced.
            None => self.producer = 0,
        }
    }
}
