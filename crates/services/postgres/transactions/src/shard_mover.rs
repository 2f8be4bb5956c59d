//! Shard Mover: brings the rows of a span from one group to another (`sql_rows`, shard move).
//!
//! The mover may die at any time. Another one begins again, and the groups take care that only one
//! of them succeeds.
//!
//! Invariant: the new group has, or the mover still brings, each change of the old group up to
//! `copied`. So a mover never reads a state that is older than one it has read before. `count` has
//! the rows that were copied, as of then.

use std::collections::VecDeque;

use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use mutants::{Bug, Threshold, planted};
use sql_rows::limits::{MOVED_CHANGES_MAX, MOVES_LEVEL};
use sql_rows::wanted::ANNOUNCED_ROWS;
use sql_rows::{
    Command, Holder, MovedRow, Outcome, Place, PledgeName, Reader, ShardCommand, ShardCount, Span,
    Timestamp,
};
use store::StoreFailure;

/// Bytes of rows that one command brings.
const CHUNK_BYTES: usize = 256 << 10;
/// The rows depart once no more than this have changed since the last look.
const FEW_CHANGES: usize = 64;
/// Or after this many looks: then they change faster than they are copied.
const LOOKS_MAX: u32 = 8;
/// Commands with copied rows after which it brings what has changed meanwhile: the old group does
/// not know that for ever.
const CHUNKS_PER_LOOK: usize = 64;
const NOT_UPGRADED: &str = "rows move once all nodes run this version";
const SUPERSEDED: &str = "another mover was faster";
const TAKEN: &str = "the rows are moving already, or there are too many shards";

/// What a mover needs next.
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Answered by [`ShardMover::on_answer`].
    Send(GroupId, Command),
    /// This transaction has to end first.
    Settle(GroupId, Holder),
    /// A reader is older than one before. The mover looks again once the readers of its groups are
    /// up to date.
    Wait,
    /// A large transaction has some of the rows. The mover looks again after a while.
    Pause,
    Done,
    /// The move cannot go on, for this reason.
    Failed(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    Join,
    Begin {
        joined: Timestamp,
    },
    Look,
    Expect,
    Clear {
        next: Bytes,
    },
    Copy {
        next: Bytes,
        chunks: u32,
    },
    CatchUp {
        looks: u32,
    },
    Depart,
    Departed,
    /// The rows have left the old group at this timestamp.
    Drain {
        since: Timestamp,
    },
    BringLast {
        since: Timestamp,
    },
    Own {
        since: Timestamp,
    },
    Leave {
        since: Timestamp,
    },
    Done,
}

pub struct ShardMover {
    span: Span,
    first: GroupId,
    from: GroupId,
    to: GroupId,
    id: u128,
    stage: Stage,
    /// What follows once the last command is answered.
    then: Option<Stage>,
    /// Whether it ends once the new group has joined.
    only_joins: bool,
    /// Whether the old group has let the rows go.
    has_departed: bool,
    /// Whether another mover has begun since then.
    is_superseded: bool,
    /// What the readers had applied at the last look.
    seen: [LogIndex; 3],
    /// The copy holds everything that was committed until then, except for `changed`.
    copied: Timestamp,
    /// The same for the ends of pledges on its rows.
    pledges_copied: Timestamp,
    count: ShardCount,
    /// Changed rows that are still to be brought.
    changed: VecDeque<Bytes>,
    /// They changed after this.
    unchanged: Timestamp,
    /// What the new group gets next.
    cargo: VecDeque<MovedRow>,
    /// So many of them were sent.
    sent: usize,
    failure: Option<&'static str>,
}

impl ShardMover {
    /// Why a move fails whose rows a group has refused.
    pub const TAKEN: &str = TAKEN;

    /// No other move uses `id`, nor the numbers after it. `first` is the first group with rows.
    #[must_use]
    pub fn new(span: Span, first: GroupId, [from, to]: [GroupId; 2], id: u128) -> ShardMover {
        ShardMover {
            span,
            first,
            from,
            to,
            id,
            stage: Stage::Join,
            then: None,
            only_joins: false,
            has_departed: false,
            is_superseded: false,
            seen: [0; 3],
            copied: Timestamp::default(),
            pledges_copied: Timestamp::default(),
            count: ShardCount::default(),
            changed: VecDeque::new(),
            unchanged: Timestamp::default(),
            cargo: VecDeque::new(),
            sent: 0,
            failure: None,
        }
    }

    /// Moves no rows, but has a group take part in transactions from now on.
    #[must_use]
    pub fn joining(first: GroupId, group: GroupId) -> ShardMover {
        let no_row = Span::key(&Bytes::new());
        ShardMover { only_joins: true, ..ShardMover::new(no_row, first, [first, group], 0) }
    }

    /// Whether the old group has let the rows go, so that transactions wait for the mover. Then it
    /// goes on after a command that got no answer, with [`ShardMover::next`].
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.has_departed && !matches!(self.stage, Stage::Leave { .. } | Stage::Done)
    }

    /// The groups that [`ShardMover::next`] reads: the first one, the old and the new one.
    #[must_use]
    pub fn groups(&self) -> [GroupId; 3] {
        [self.first, self.from, self.to]
    }

    /// What to do now. The readers are of [`ShardMover::groups`], and hold everything that the
    /// mover has sent.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn next(&mut self, readers: [&Reader; 3]) -> Result<Action, StoreFailure> {
        if let Some(reason) = self.failure {
            return Ok(Action::Failed(reason));
        }
        if self.is_older(readers) {
            return Ok(Action::Wait);
        }
        let [first, old, new] = readers;
        // What was not answered is sent again.
        (self.then, self.sent) = (None, 0);
        if let Some(action) = self.check_old_group(old)? {
            return Ok(action);
        }
        loop {
            if self.changed.len() > MOVED_CHANGES_MAX {
                // These are not all.
                self.begin_again();
            }
            if let Some(action) = self.deliver() {
                return Ok(action);
            }
            let action = match self.stage.clone() {
                Stage::Join | Stage::Begin { .. } => self.join(first, new)?,
                Stage::Look if self.only_joins => Some(Action::Done),
                Stage::Look => self.look(old, new)?,
                Stage::Expect => {
                    let (span, id, next) = (self.span.clone(), self.id, self.span.start.clone());
                    let expect = ShardCommand::Expect { span, id };
                    Some(self.send(self.to, expect, Stage::Clear { next }))
                }
                Stage::Clear { next } => Some(self.clear(old, new, next)?),
                Stage::Copy { next, chunks } => {
                    self.copy(old, next, chunks)?;
                    None
                }
                Stage::CatchUp { looks } => {
                    self.catch_up(old, looks)?;
                    None
                }
                Stage::Depart => self.depart(old, new)?,
                Stage::Departed => {
                    let Some(since) = old.shards()?.departure(&self.span, self.to) else {
                        return Ok(Action::Failed(SUPERSEDED));
                    };
                    (self.stage, self.has_departed) = (Stage::Drain { since }, true);
                    None
                }
                Stage::Drain { since } => self.drain(old, since)?,
                Stage::BringLast { since } => {
                    if !self.load_changed(old)? {
                        self.stage = Stage::Own { since };
                    }
                    None
                }
                Stage::Own { since } => {
                    let (span, id, counts) = (self.span.clone(), self.id, self.count.storages());
                    let (clock, horizon) = (old.clock(), old.horizon());
                    let own = ShardCommand::Own { span, id, since, clock, horizon, counts };
                    Some(self.send(self.to, own, Stage::Leave { since }))
                }
                Stage::Leave { since } => Some(self.leave(old, since)?),
                Stage::Done => Some(Action::Done),
            };
            if let Some(action) = action {
                return Ok(action);
            }
        }
    }

    /// What has to end in the old group before the copy can go on.
    fn check_old_group(&mut self, old: &Reader) -> Result<Option<Action>, StoreFailure> {
        if !self.has_departed && old.stage_in(&self.span)?.is_some() {
            if self.stage == Stage::Depart {
                // Transactions would wait while all that it writes is brought.
                self.stage = Stage::CatchUp { looks: 0 };
            }
            return Ok(Some(Action::Pause));
        }
        if self.needs_changes() && old.horizon() > self.known_until() {
            // The old group has forgotten what has changed since. It would again as long as a
            // transaction may commit before its horizon.
            if let Some(action) = self.unsettled(old, old.horizon())? {
                return Ok(Some(action));
            }
            self.begin_again();
        }
        Ok(None)
    }

    /// Whether a reader shows less than the last one of its group did. A node without a copy reads
    /// at one member after the other.
    fn is_older(&mut self, readers: [&Reader; 3]) -> bool {
        let seen = readers.map(|reader| reader.applied().index);
        let is_older = seen.iter().zip(&self.seen).any(|(now, before)| now < before);
        if !is_older {
            self.seen = seen;
        }
        is_older
    }

    fn begin_again(&mut self) {
        (self.stage, self.id) = (Stage::Look, self.id.wrapping_add(1));
        self.pledges_copied = Timestamp::default();
        self.changed.clear();
        self.cargo.clear();
    }

    fn send(&mut self, group: GroupId, command: ShardCommand, then: Stage) -> Action {
        self.then = Some(then);
        Action::Send(group, Command::Shard(command))
    }

    /// Has the new group take part in changes of shared rows.
    fn join(&mut self, first: &Reader, new: &Reader) -> Result<Option<Action>, StoreFailure> {
        let is_first = self.to == self.first;
        if !is_first && !first.groups().contains(&self.to) {
            return Ok(Some(self.send(self.first, ShardCommand::Join(self.to), Stage::Join)));
        }
        if is_first || new.horizon() > Timestamp(0) {
            self.stage = Stage::Look;
            return Ok(None);
        }
        // Transactions that know nothing of the new group have to end.
        let joined = match self.stage {
            Stage::Begin { joined } => joined,
            _ => first.clock(),
        };
        self.stage = Stage::Begin { joined };
        let mut held = first.held()?.into_iter();
        if let Some((holder, _)) = held.find(|(_, prepared)| *prepared <= joined) {
            return Ok(Some(Action::Settle(self.first, holder)));
        }
        let at = Timestamp(first.clock().0.max(1));
        Ok(Some(self.send(self.to, ShardCommand::Begin(at), Stage::Look)))
    }

    /// Finds out whether another mover has begun, and whether this one may.
    fn look(&mut self, old: &Reader, new: &Reader) -> Result<Option<Action>, StoreFailure> {
        let is_upgraded = new.feature_level() >= MOVES_LEVEL;
        let Some(since) = old.shards()?.departure(&self.span, self.to) else {
            if self.has_departed {
                // Another mover has brought them, and they may have gone on.
                return Ok(Some(Action::Failed(SUPERSEDED)));
            }
            self.stage = Stage::Expect;
            return Ok((!is_upgraded).then_some(Action::Failed(NOT_UPGRADED)));
        };
        self.has_departed = true;
        let shards = new.shards()?;
        if shards.had_after(&self.span, since) {
            // The last mover has only left the old copy behind.
            self.stage = Stage::Leave { since };
            return Ok(None);
        }
        if self.is_superseded && shards.expects_exactly(&self.span) {
            // The other mover brings exactly these rows.
            return Ok(Some(Action::Failed(TAKEN)));
        }
        self.is_superseded = false;
        if is_upgraded {
            self.stage = Stage::Expect;
            return Ok(None);
        }
        // Transactions wait for these rows, which no longer change once those of the old group have
        // ended. Then the new group's clock can pass all of them before they arrive.
        if let Some(action) = self.unsettled(old, since)? {
            return Ok(Some(action));
        }
        self.then = Some(Stage::Expect);
        Ok(Some(Action::Send(self.to, Command::Advance(old.clock()))))
    }

    fn copy(&mut self, old: &Reader, next: Bytes, chunks: u32) -> Result<(), StoreFailure> {
        if chunks == 0 {
            (self.copied, self.count) = (old.settled(&self.span)?, ShardCount::default());
        } else if self.load_changed(old)? {
            return Ok(());
        } else if is_look_due(chunks) {
            self.look_for_changes(old, old.settled(&self.span)?, &next)?;
        }
        let rest = Span { start: next, end: self.span.end.clone() };
        let (rows, is_whole) = old.copy(&rest, chunk_bytes())?;
        Threshold::MovedRowBytes.crossed_if(!is_whole);
        self.stage = match rows.last() {
            Some(last) if !is_whole => {
                Stage::Copy { next: Span::key(&last.key).end, chunks: chunks + 1 }
            }
            _ => Stage::CatchUp { looks: 0 },
        };
        rows.iter().for_each(|row| self.count.add(row, self.copied));
        self.load(rows);
        Ok(())
    }

    /// Removes what the new group still has of these rows, a part at a time.
    fn clear(&mut self, old: &Reader, new: &Reader, next: Bytes) -> Result<Action, StoreFailure> {
        let rest = Span { start: next, end: self.span.end.clone() };
        let (mut span, id) = (new.clearable(&rest)?, self.id);
        let was_here = |(_, place): &(Span, Option<Place>)| {
            matches!(place, Some(Place::Arriving { gone: Some(_), .. }))
        };
        if new.shards()?.pieces(&span).iter().any(was_here) {
            // Members remove these in their own time, so others may still have them all: about as
            // many as the old group has now.
            span = old.clearable(&span)?;
        }
        let then = match span.end == self.span.end {
            true => Stage::Copy { next: self.span.start.clone(), chunks: 0 },
            false => Stage::Clear { next: span.end.clone() },
        };
        Ok(self.send(self.to, ShardCommand::Clear { span, id }, then))
    }

    fn catch_up(&mut self, old: &Reader, looks: u32) -> Result<(), StoreFailure> {
        if self.load_changed(old)? {
            return Ok(());
        }
        let end = self.span.end.clone();
        let changes = self.look_for_changes(old, old.settled(&self.span)?, &end)?;
        let are_many = Threshold::FewChanges.is_exceeded(changes, FEW_CHANGES);
        self.stage = match !are_many || looks >= LOOKS_MAX {
            true => Stage::Depart,
            false => Stage::CatchUp { looks: looks + 1 },
        };
        Ok(())
    }

    /// Has the old group let the rows go. Transactions wait from then on, so all that is known to
    /// have changed arrives before.
    fn depart(&mut self, old: &Reader, new: &Reader) -> Result<Option<Action>, StoreFailure> {
        if self.load_changed(old)? {
            return Ok(None);
        }
        let is_expected = |(_, place): &(Span, Option<Place>)| match place {
            Some(Place::Arriving { id, .. }) => *id == self.id,
            _ => false,
        };
        if !self.has_departed && !new.shards()?.pieces(&self.span).iter().all(is_expected) {
            return Ok(Some(Action::Failed(TAKEN)));
        }
        let (span, to) = (self.span.clone(), self.to);
        Ok(Some(self.send(self.from, ShardCommand::Depart { span, to }, Stage::Departed)))
    }

    /// Waits for the transactions that were prepared when the rows left.
    fn drain(&mut self, old: &Reader, since: Timestamp) -> Result<Option<Action>, StoreFailure> {
        if let Some(action) = self.unsettled(old, since)? {
            return Ok(Some(action));
        }
        if !planted(Bug::LastChangesLeft) {
            // Nothing else is prepared that changes these rows.
            let end = self.span.end.clone();
            self.look_for_changes(old, old.clock(), &end)?;
        }
        self.stage = Stage::BringLast { since };
        Ok(None)
    }

    fn leave(&mut self, old: &Reader, since: Timestamp) -> Result<Action, StoreFailure> {
        if let Some(action) = self.unsettled(old, since)? {
            return Ok(action);
        }
        let (span, counts) = (self.span.clone(), old.counts(&self.span)?);
        Ok(self.send(self.from, ShardCommand::Leave { span, since, counts }, Stage::Done))
    }

    /// Has a transaction end that holds some of the rows, and may still commit at this timestamp.
    fn unsettled(&self, old: &Reader, at: Timestamp) -> Result<Option<Action>, StoreFailure> {
        let holder = old.unresolved(&self.span, at)?;
        Ok(holder.map(|holder| Action::Settle(self.from, holder)))
    }

    fn needs_changes(&self) -> bool {
        match self.stage {
            Stage::Copy { chunks, .. } => chunks > 0,
            Stage::CatchUp { .. } | Stage::Depart | Stage::Departed => true,
            Stage::Drain { .. } | Stage::BringLast { .. } => true,
            _ => false,
        }
    }

    /// The new group has what was committed until then.
    fn known_until(&self) -> Timestamp {
        if self.changed.is_empty() { self.copied } else { self.unchanged }
    }

    /// Notes which rows have changed since the last look, until a later timestamp. Those before
    /// `next` have been counted. Returns how many are to be brought.
    fn look_for_changes(
        &mut self,
        old: &Reader,
        until: Timestamp,
        next: &Bytes,
    ) -> Result<usize, StoreFailure> {
        self.unchanged = self.known_until();
        let since = std::mem::replace(&mut self.copied, until);
        let changed = old.changed(&self.span, since)?;
        let counted: Vec<&Bytes> = changed.iter().take_while(|key| *key < next).collect();
        for keys in counted.chunks(ANNOUNCED_ROWS) {
            old.prefetch_versions(keys.iter().copied());
            keys.iter().try_for_each(|key| self.count.follow(old, key, [since, until]))?;
        }
        self.changed.extend(changed);
        let changes = self.changed.len();
        if old.has_had_pledges() {
            self.changed.extend(old.pledges_on(&self.span, self.pledges_copied)?);
            self.pledges_copied = old.settled(&PledgeName::all_keys())?;
        }
        Ok(changes)
    }

    /// Reads some of the changed rows. Returns whether there were any.
    fn load_changed(&mut self, old: &Reader) -> Result<bool, StoreFailure> {
        let (mut rows, mut weight) = (Vec::new(), 0);
        for place in (0..self.changed.len()).map(|place| place % ANNOUNCED_ROWS) {
            if weight >= chunk_bytes() {
                break;
            }
            if place == 0 {
                old.prefetch_versions(self.changed.iter().take(ANNOUNCED_ROWS));
            }
            let Some(key) = self.changed.pop_front() else { break };
            if let Some(row) = old.copy_row(key)? {
                weight += row.weight();
                rows.push(row);
            }
        }
        self.load(rows);
        Ok(!self.cargo.is_empty())
    }

    fn load(&mut self, rows: Vec<MovedRow>) {
        self.cargo.extend(rows.into_iter().flat_map(|row| row.cut(chunk_bytes())));
    }

    /// Sends a part of what was read.
    fn deliver(&mut self) -> Option<Action> {
        let (mut rows, mut weight) = (Vec::new(), 0);
        for row in &self.cargo {
            weight += row.weight();
            if !rows.is_empty() && weight > 2 * chunk_bytes() {
                break;
            }
            rows.push(row.clone());
        }
        self.sent = rows.len();
        let id = self.id;
        let then = self.stage.clone();
        (!rows.is_empty()).then(|| self.send(self.to, ShardCommand::Arrive { id, rows }, then))
    }

    /// The answer to what was sent last.
    pub fn on_answer(&mut self, answer: Outcome) {
        match (answer, &self.stage) {
            (Outcome::Done, _) => {
                self.cargo.drain(..self.sent);
                self.stage = self.then.take().unwrap_or(self.stage.clone());
            }
            // The mover finds the stage when it looks next.
            (Outcome::Staged(_), _) => {}
            (_, Stage::Join | Stage::Begin { .. } | Stage::Look | Stage::Expect) => {
                self.failure = Some(TAKEN);
            }
            // Another mover has begun meanwhile. It fails if these are not exactly its rows, and
            // transactions wait for them.
            _ if self.has_departed => {
                self.is_superseded = true;
                self.begin_again();
            }
            _ => self.failure = Some(TAKEN),
        }
    }
}

fn chunk_bytes() -> usize {
    Threshold::MovedRowBytes.of(CHUNK_BYTES)
}

/// Whether the copy looks for changes after so many chunks.
fn is_look_due(chunks: u32) -> bool {
    let per_look = Threshold::ChunksPerLook.of(CHUNKS_PER_LOOK);
    Threshold::ChunksPerLook.crossed_if((chunks as usize).is_multiple_of(per_look))
}
