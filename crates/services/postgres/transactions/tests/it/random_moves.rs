//! Random Moves: transactions change rows while movers bring them from group to group. Horizons
//! move, members restart, and movers lose answers and die.
//!
//! A history of all rows, which knows nothing of groups, judges what they do:
//!
//! - A transaction commits only if nothing has changed that it has read, and is refused for a
//!   change only if there was one.
//! - The versions of a row have growing timestamps, whichever groups they were written in.
//! - The group that has a row shows all its versions from the horizon on, at each member.
//! - Each group counts the rows that it has, also those that have left it and not arrived.
//!
//! Not here: the log and its leaders, lost writes and the balancer (`simulator`), and mistakes that
//! need a certain order of events (`shard_mover`).

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::panic::catch_unwind;

use bytes::Bytes;
use clocks::{GroupId, LogIndex};
use sql_rows::limits::MOVES_LEVEL;
use sql_rows::{
    Command, Commit, Outcome, Place, Read, ReadError, Reader, ShardCommand, ShardTable, Span,
    Timestamp, Write,
};
use sql_transactions::{Action, Route, Routes, ShardMover};

use crate::group::{Group, MEMBERS};

/// The first one has all rows in the beginning.
const GROUPS: [GroupId; 3] = [GroupId(16), GroupId(17), GroupId(18)];
/// So few that most rows change while they move.
const ROWS: u64 = 5;
const STEPS: u32 = 400;
/// No move begins while so many movers are at work.
const MOVERS_MAX: usize = 2;
/// More than a mover reads at once, so that it brings the rows behind such a value later.
const LARGE_VALUE_BYTES: usize = 300_000;
/// The horizon moves to fewer timestamps than this before the latest one.
const RETENTION_MAX: u64 = 15;
/// A member that is behind has one of so many last states of its group.
const STATES: usize = 4;
/// A mover uses up to so many numbers after its own.
const IDS_PER_MOVER: u128 = 1000;

/// Where movers read the rows that they copy.
#[derive(Clone, Copy)]
enum Source {
    /// At the copy of their own node.
    OwnCopy,
    /// At any member that has what their answered commands have shown them. The next one may be
    /// behind the last one.
    AnyMember,
}

struct Mover {
    mover: ShardMover,
    /// The member of all groups on its node.
    member: usize,
    /// The last entry of the old group that it knows of.
    known: LogIndex,
}

/// A part of a transaction that is decided. Its group has not heard of that.
struct Undelivered {
    group: GroupId,
    transaction: u128,
    /// `None`: it was aborted.
    at: Option<Timestamp>,
}

/// How often something took place.
#[derive(Debug, Default)]
struct Tally {
    commits: u32,
    /// Transactions that were refused because of a change.
    refusals: u32,
    moves: u32,
}

struct World {
    random: Random,
    source: Source,
    groups: [Group; 3],
    /// The last states of each group, the newest last.
    states: [VecDeque<Reader>; 3],
    history: History,
    movers: Vec<Mover>,
    undelivered: Vec<Undelivered>,
    /// Where the rows were some time ago. A node that was busy with other things still uses this.
    old_routes: Routes,
    last_id: u128,
    tally: Tally,
}

impl World {
    fn new(seed: u64, source: Source) -> World {
        let mut world = World {
            random: Random(seed),
            source,
            groups: GROUPS.map(|group| Group::of_level(group, MOVES_LEVEL)),
            states: Default::default(),
            history: History::default(),
            movers: Vec::new(),
            undelivered: Vec::new(),
            old_routes: Routes::only(GROUPS[0]),
            last_id: 0,
            tally: Tally::default(),
        };
        for group in &GROUPS[1..] {
            world.enter(GROUPS[0], &Command::Shard(ShardCommand::Join(*group)));
            world.enter(*group, &Command::Shard(ShardCommand::Begin(Timestamp(1))));
        }
        world
    }

    fn run(mut self) -> Tally {
        for _ in 0..STEPS {
            match self.random.below(25) {
                0..9 => self.change_a_row(),
                9 => self.deliver_a_decision(),
                10 => self.move_the_horizon(),
                11 => self.remove_some_old_versions(),
                12 => self.restart_a_member(),
                13 => self.advance_a_clock(),
                14..16 => self.begin_a_move(),
                16 => self.finish_what_was_left(),
                _ => self.go_on_with_a_move(),
            }
            self.read_a_row();
            self.count_the_rows();
        }
        self.tally
    }

    fn change_a_row(&mut self) {
        let (mut routes, row, value) = (self.routes(), self.random.row(), self.random.value());
        match self.random.below(12) {
            0 => self.old_routes = routes.clone(),
            1..4 => routes = self.old_routes.clone(),
            _ => {}
        }
        let Route::In(owner) = routes.of(&row) else { return };
        let read = self.read_before(owner, &row);
        let has_changed = self.history.has_changed(&read);
        let writes = vec![Write { key: row.clone(), value: value.clone() }];
        let commit = Commit { reads: vec![read], writes, ..Commit::default() };
        // Some of the rows may be on their way.
        let Ok(parts) = routes.split(commit) else { return };
        let outcome = match parts.first_key_value() {
            Some((group, part)) if parts.len() == 1 && !self.random.one_in(5) => {
                self.enter(*group, &Command::Commit(part.clone()))
            }
            _ => self.commit_in_two_phases(owner, parts),
        };
        match outcome {
            Outcome::Committed(at) => {
                assert!(!has_changed, "the commit at {at:?} misses a change");
                self.history.add(row, at, value);
                self.tally.commits += 1;
            }
            Outcome::Changed => {
                assert!(has_changed, "a transaction is refused, and nothing has changed");
                self.tally.refusals += 1;
            }
            // It was aborted, or refused for another reason. A client would try again.
            _ => {}
        }
    }

    /// What a transaction has read before it changes a row: that row, or some from there on.
    fn read_before(&mut self, owner: GroupId, row: &Bytes) -> Read {
        let reader = self.group(owner).reader(0);
        let since = self.random.between(reader.horizon(), reader.clock());
        let span = Span { start: row.clone(), end: self.random.span().end };
        let reads_more = self.random.one_in(3) && !span.is_empty();
        Read { span: if reads_more { span } else { Span::key(row) }, since }
    }

    /// Decides the transaction. The groups hear of that later.
    fn commit_in_two_phases(
        &mut self,
        decided_in: GroupId,
        parts: BTreeMap<GroupId, Commit>,
    ) -> Outcome {
        self.last_id += 1;
        let (transaction, first) = (self.last_id, self.undelivered.len());
        let participants: Vec<GroupId> = parts.keys().copied().collect();
        let (mut earliest, mut refusal) = (Timestamp(0), None);
        for (group, commit) in parts {
            let participants = participants.clone();
            let prepare = Command::Prepare { transaction, decided_in, participants, commit };
            match self.enter(group, &prepare) {
                Outcome::Prepared(at) => {
                    earliest = earliest.max(at);
                    self.undelivered.push(Undelivered { group, transaction, at: None });
                }
                refused => refusal = Some(refused),
            }
        }
        if refusal.is_some() || self.random.one_in(4) {
            return refusal.unwrap_or(Outcome::Aborted);
        }
        // Later than necessary, as if the clock of another participant were ahead.
        let at = Timestamp(earliest.0 + self.random.below(9));
        self.undelivered[first..].iter_mut().for_each(|part| part.at = Some(at));
        Outcome::Committed(at)
    }

    fn deliver_a_decision(&mut self) {
        if !self.undelivered.is_empty() {
            let which = self.random.index(self.undelivered.len());
            self.deliver(which);
        }
    }

    fn deliver(&mut self, which: usize) {
        let Undelivered { group, transaction, at } = self.undelivered.swap_remove(which);
        self.enter(group, &Command::Resolve { transaction, at });
    }

    /// The first member of each group then removes old versions at once, the second one does so
    /// slowly, and the third one never.
    fn move_the_horizon(&mut self) {
        let age = self.random.below(RETENTION_MAX);
        let horizon = Timestamp(self.latest_clock().0.saturating_sub(age));
        for group in GROUPS {
            self.enter(group, &Command::MoveHorizon(horizon));
            while self.group_mut(group).collect(0) {}
        }
    }

    fn remove_some_old_versions(&mut self) {
        let group = self.any_group();
        self.group_mut(group).collect(1);
    }

    fn restart_a_member(&mut self) {
        let (group, member) = (self.any_group(), self.random.index(MEMBERS));
        self.group_mut(group).restart(member);
    }

    /// A transaction that reads several groups does this, to read them at one timestamp.
    fn advance_a_clock(&mut self) {
        let (group, clock) = (self.any_group(), self.latest_clock());
        self.enter(group, &Command::Advance(clock));
    }

    fn begin_a_move(&mut self) {
        let everything = Span { start: key(0), end: key(ROWS) };
        let span = if self.random.one_in(2) { everything } else { self.random.span() };
        let to = self.any_group();
        if span.is_empty() || self.movers.len() >= MOVERS_MAX {
            return;
        }
        let pieces = self.routes().cut(&span).into_iter();
        let mut others = pieces.filter_map(|(piece, route)| match route {
            Route::In(from) if from != to => Some((piece, from)),
            _ => None,
        });
        if let Some((piece, from)) = others.next() {
            self.add_mover(piece, [from, to]);
        }
    }

    /// Rows that have left a group need another mover if theirs has died.
    fn finish_what_was_left(&mut self) {
        if !self.movers.is_empty() {
            return;
        }
        for (from, table) in self.tables() {
            for shard in table.iter() {
                if let Place::Away { to, has_arrived: false, .. } = shard.place {
                    self.add_mover(shard.span, [from, to]);
                }
            }
        }
    }

    fn add_mover(&mut self, span: Span, [from, to]: [GroupId; 2]) {
        self.last_id += IDS_PER_MOVER;
        let mover = ShardMover::new(span, GROUPS[0], [from, to], self.last_id);
        let (member, known) = (self.random.index(MEMBERS), self.group(from).applied());
        self.movers.push(Mover { mover, member, known });
    }

    fn go_on_with_a_move(&mut self) {
        if self.movers.is_empty() {
            return;
        }
        let which = self.random.index(self.movers.len());
        let mut mover = self.movers.swap_remove(which);
        if self.do_action(&mut mover) {
            self.movers.push(mover);
        }
    }

    /// Returns whether the mover goes on.
    fn do_action(&mut self, Mover { mover, member, known }: &mut Mover) -> bool {
        let [first, old, new] = mover.groups().map(|group| self.group(group).reader(*member));
        let from = mover.groups()[1];
        let old = match self.source {
            Source::OwnCopy => &old,
            Source::AnyMember => self.any_state(from, *known),
        };
        let action = mover.next([&first, old, &new]).expect("memory does not fail");
        match action {
            Action::Send(group, command) => {
                let answer = self.enter(group, &command);
                if self.random.one_in(12) {
                    // It got no answer, and gives up unless transactions wait for it.
                    return mover.is_awaited();
                }
                if group == from {
                    *known = self.group(from).applied();
                }
                mover.on_answer(answer);
            }
            Action::Settle(group, holder) => {
                let is_holder = |part: &Undelivered| {
                    (part.group, part.transaction) == (group, holder.transaction)
                };
                // An old state may show a transaction that has ended.
                if let Some(which) = self.undelivered.iter().position(is_holder) {
                    self.deliver(which);
                }
            }
            Action::Wait | Action::Pause => {}
            Action::Done => {
                self.tally.moves += 1;
                return false;
            }
            // Another mover was faster.
            Action::Failed(_) => return false,
        }
        // Its node may stop.
        !self.random.one_in(100)
    }

    /// Compares what each member of the row's group shows with the history.
    fn read_a_row(&mut self) {
        let row = self.random.row();
        let Route::In(owner) = self.routes().of(&row) else { return };
        for member in 0..MEMBERS {
            let reader = self.group(owner).reader(member);
            // Versions are removed around the horizon, so mistakes show there.
            let reads_oldest = self.random.one_in(2);
            let newest = if reads_oldest { reader.horizon() } else { reader.clock() };
            let at = self.random.between(reader.horizon(), newest);
            match reader.get(&row, at) {
                Ok(value) => {
                    let is_right = value == self.history.value(&row, at);
                    assert!(is_right, "{owner} shows another value of {row:?} at {at:?}");
                }
                Err(error) => assert!(matches!(error, ReadError::Held(_)), "{error:?}"),
            }
        }
    }

    fn count_the_rows(&self) {
        for (group, table) in self.tables() {
            let reader = self.group(group).reader(0);
            let is_counted = |(_, place): &(Span, Option<Place>)| match place {
                None => group == GROUPS[0],
                Some(Place::Here { .. } | Place::Away { has_arrived: false, .. }) => true,
                Some(Place::Arriving { .. } | Place::Away { .. }) => false,
            };
            let pieces = table.pieces(&Span { start: key(0), end: key(ROWS) }).into_iter();
            let counts = pieces.filter(is_counted).flat_map(|(piece, _)| {
                reader.counts(&piece).expect("memory does not fail").into_iter()
            });
            let counts = counts.map(|(_, count)| [count.rows, count.bytes]);
            let there = counts.fold([0; 2], |[rows, bytes], one| [rows + one[0], bytes + one[1]]);
            let storage = u32::from_be_bytes(*b"t000");
            let counted = reader.count(storage).expect("memory does not fail");
            assert_eq!([counted.rows, counted.bytes], there, "{group} counts others than it has");
        }
    }

    fn enter(&mut self, group: GroupId, command: &Command) -> Outcome {
        let outcome = self.group_mut(group).enter(command);
        let member = self.random.index(MEMBERS);
        let state = self.group(group).reader(member);
        let states = &mut self.states[index_of(group)];
        states.push_back(state);
        if states.len() > STATES {
            states.pop_front();
        }
        outcome
    }

    /// One of a group's last states that contains this entry.
    fn any_state(&mut self, group: GroupId, known: LogIndex) -> &Reader {
        let states = &self.states[index_of(group)];
        let too_old = states.partition_point(|state| state.applied().index < known);
        &states[too_old + self.random.index(states.len() - too_old)]
    }

    fn group(&self, group: GroupId) -> &Group {
        &self.groups[index_of(group)]
    }

    fn group_mut(&mut self, group: GroupId) -> &mut Group {
        &mut self.groups[index_of(group)]
    }

    fn latest_clock(&self) -> Timestamp {
        let clocks = self.groups.each_ref().map(|group| group.reader(0).clock());
        clocks.into_iter().max().expect("there are groups")
    }

    fn any_group(&mut self) -> GroupId {
        GROUPS[self.random.index(GROUPS.len())]
    }

    fn tables(&self) -> [(GroupId, ShardTable); 3] {
        let table = |group: &Group| group.reader(0).shards().expect("memory does not fail");
        self.groups.each_ref().map(|group| (group.id, table(group)))
    }

    fn routes(&self) -> Routes {
        Routes::new(&self.tables())
    }
}

fn index_of(group: GroupId) -> usize {
    (group.0 - GROUPS[0].0) as usize
}

/// All versions of all rows, the oldest first.
#[derive(Default)]
struct History(BTreeMap<Bytes, Vec<(Timestamp, Option<Bytes>)>>);

impl History {
    fn add(&mut self, row: Bytes, at: Timestamp, value: Option<Bytes>) {
        let versions = self.0.entry(row).or_default();
        let last = versions.last();
        assert!(last.is_none_or(|(last, _)| *last < at), "{at:?} is not after the last version");
        // To delete what is not there changes nothing.
        if value.is_some() || last.is_some_and(|(_, value)| value.is_some()) {
            versions.push((at, value));
        }
    }

    fn has_changed(&self, Read { span, since }: &Read) -> bool {
        let mut rows = self.0.iter().filter(|(row, _)| span.contains(row));
        rows.any(|(_, versions)| versions.last().is_some_and(|(at, _)| at > since))
    }

    fn value(&self, row: &Bytes, at: Timestamp) -> Option<Bytes> {
        let mut versions = self.0.get(row)?.iter().rev();
        versions.find(|(written, _)| *written <= at)?.1.clone()
    }
}

/// SplitMix64 (Steele, Lea & Flood 2014).
struct Random(u64);

impl Random {
    fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.draw() % bound
    }

    fn index(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }

    fn one_in(&mut self, chances: u64) -> bool {
        self.below(chances) == 0
    }

    fn between(&mut self, first: Timestamp, last: Timestamp) -> Timestamp {
        Timestamp(first.0 + self.below(last.0 - first.0 + 1))
    }

    fn row(&mut self) -> Bytes {
        key(self.below(ROWS))
    }

    /// Some rows, or none.
    fn span(&mut self) -> Span {
        Span { start: self.row(), end: key(self.below(ROWS + 2)) }
    }

    /// `None` deletes the row.
    fn value(&mut self) -> Option<Bytes> {
        let length = if self.one_in(12) { LARGE_VALUE_BYTES } else { 5 };
        let byte = self.draw() as u8;
        (!self.one_in(3)).then(|| vec![byte; length].into())
    }
}

fn key(row: u64) -> Bytes {
    format!("t00{row:02}").into()
}

/// Runs a world for each seed.
fn run(source: Source, seeds: Range<u64>) {
    let mut sum = Tally::default();
    for seed in seeds {
        let tally = catch_unwind(|| World::new(seed, source).run());
        let tally = tally.unwrap_or_else(|_| panic!("the world of seed {seed} fails"));
        sum.commits += tally.commits;
        sum.refusals += tally.refusals;
        sum.moves += tally.moves;
    }
    let is_busy = sum.commits > 1000 && sum.refusals > 1000 && sum.moves > 100;
    assert!(is_busy, "too little has happened: {sum:?}");
}

#[test]
#[ignore = "slow"]
fn transactions_miss_no_change_while_rows_move() {
    run(Source::OwnCopy, 0..48);
}

#[test]
#[ignore = "slow"]
fn transactions_miss_no_change_while_movers_read_at_any_member() {
    run(Source::AnyMember, 48..96);
}
