//! Sequences that count in memory: the part of the leader of their rows' group, which has their
//! counters (`sql_transactions`).
//!
//! Invariant: a counter serves a request only if a linearizable read finds the row at the version
//! of its mark. So `setval`, `alter sequence`, a new leader and a session that uses the row all
//! void it by writing the row. So does a move of the row to another group.
//! Marks and write-backs commit only if the row has not changed.
//!
//! An idle counter writes its exact value back, and so does a member that stops. The counter ends
//! before that is proposed, since it may commit at any later time. Not here: how requests come here
//! (`sequences`).

use crate::latch::Latch;
use crate::limits::{COUNTER_IDLE, COUNTER_WAIT, COUNTERS_MAX, WRITE_BACKS_UNDER_WAY};
use crate::{Tables, lock};
use bytes::Buf;
use bytes::Bytes;
use clocks::{GroupId, Monotonic, Term};
use mutants::{Bug, planted};
use sql_rows::{Command, Commit, Outcome, Read, Reader, Span, Timestamp, Write};
use sql_transactions::{
    NextMark, SequenceAction, SequenceAnswer, SequenceCall, SequenceCounter, SequenceDefinition,
    SequenceReply, SequenceRequest, SequenceRow,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use tasks::join::all;
use tasks::{Pending, SharedHost};

/// The counters of one member.
#[derive(Default)]
pub(crate) struct Counters {
    slots: BTreeMap<u32, Slot>,
    /// A task looks for idle ones.
    is_swept: bool,
    /// The member stops, and begins no further ones.
    is_closed: bool,
}

struct Slot {
    /// `None` during its write-back.
    counter: Option<SequenceCounter>,
    group: GroupId,
    term: Term,
    /// The commit that is under way.
    writing: Option<Arc<Latch<Written>>>,
    /// The last commit has failed, so the next mark waits until numbers are needed.
    has_failed: bool,
    /// It has given numbers since the last sweep.
    is_used: bool,
}

/// How the commit of a row has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Written {
    At(Timestamp),
    /// Another commit came first.
    Conflict,
    /// It was refused, or its outcome is unknown.
    Failed,
}

/// A request at one moment.
struct Attempt<'a> {
    reader: &'a Reader,
    group: GroupId,
    /// That of the sequence's row.
    key: Bytes,
    /// `None` for a write-back, which any member may propose.
    term: Option<Term>,
    now: Monotonic,
    /// The commit that it has begun.
    write: Option<RowWrite>,
}

/// What a request does next.
enum Next {
    Answer(SequenceAnswer),
    Await(Arc<Latch<Written>>),
}

struct RowWrite {
    commit: Commit,
    /// `None` for a write-back.
    mark: Option<NextMark>,
}

/// Ends the commit of a slot when it is dropped, also if its task is.
struct Writing {
    host: SharedHost,
    tables: Arc<Tables>,
    sequence: u32,
    mark: Option<NextMark>,
    written: Written,
}

/// Lets the next counter begin another sweep, if the task of this one is dropped.
struct Sweeping(Option<Arc<Tables>>);

const USE_ROW: Next = Next::Answer(SequenceAnswer::UseRow);
const DONE: Next = Next::Answer(SequenceAnswer::Done);

impl Tables {
    /// Begins to answer another member. `None`: the call is damaged.
    pub(crate) fn on_sequence_call(
        self: &Arc<Tables>,
        host: SharedHost,
        mut content: Bytes,
    ) -> Pending<Option<Bytes>> {
        let tables = Arc::clone(self);
        Box::pin(async move {
            let mut group = tables.find_first(&*host).ok()??;
            if content.first() == Some(&crate::sequences::KIND) {
                content.advance(1);
                group = GroupId(store::codec::get_u32(&mut content).ok()?);
                tables.is_of_tables(&*host, group).then_some(())?;
            }
            let SequenceCall(requests) = SequenceCall::decode(content).ok()?;
            Some(tables.count_here(&host, group, &requests).await.encode())
        })
    }

    /// Serves requests within [`COUNTER_WAIT`], if this member leads.
    pub(crate) async fn count_here(
        self: &Arc<Tables>,
        host: &SharedHost,
        group: GroupId,
        requests: &[SequenceRequest],
    ) -> SequenceReply {
        let give_up = host.now().after(COUNTER_WAIT);
        let is_current = host.leads(group).is_some()
            && (planted(Bug::DeposedCounterCounts)
                || host.barrier_within(group, COUNTER_WAIT).await.is_ok());
        let Some(term) = host.leads(group).filter(|_| is_current) else {
            return SequenceReply::Elsewhere(host.leader(group));
        };
        let serve = |request| self.serve(host, group, Some(term), request, give_up);
        if let [only] = requests {
            return SequenceReply::Answers(vec![serve(only).await]);
        }
        let placed = async |place: usize| (place, serve(&requests[place]).await);
        let mut answers = all((0..requests.len()).map(placed)).await;
        answers.sort_unstable_by_key(|(place, _)| *place);
        SequenceReply::Answers(answers.into_iter().map(|(_, answer)| answer).collect())
    }

    /// For a planted bug: numbers from a counter whose row has left its group.
    pub(crate) fn count_at_old_home(&self, request: &SequenceRequest) -> Option<SequenceAnswer> {
        let SequenceAction::Take { count, .. } = request.action else { return None };
        let (group, mut counters) = (self.group_of(request.sequence)?, lock(&self.counters));
        let slot = counters.slots.get_mut(&request.sequence).filter(|slot| slot.group != group)?;
        slot.counter.as_mut()?.take(count).map(SequenceAnswer::Taken)
    }

    /// Writes the exact values of this member's counters back, before it stops. Until another
    /// member leads, sessions then use the rows.
    pub async fn close_counters(self: &Arc<Tables>, host: &SharedHost) {
        let sequences: Vec<u32> = {
            let mut counters = lock(&self.counters);
            counters.is_closed = true;
            counters.slots.keys().copied().collect()
        };
        self.write_back(host, &sequences).await;
    }

    async fn write_back(self: &Arc<Tables>, host: &SharedHost, sequences: &[u32]) {
        for some in sequences.chunks(WRITE_BACKS_UNDER_WAY) {
            let give_up = host.now().after(COUNTER_WAIT);
            let write_back = async |sequence| {
                let request = SequenceRequest { sequence, action: SequenceAction::WriteBack };
                let group = lock(&self.counters).slots.get(&sequence)?.group;
                self.serve(host, group, None, &request, give_up).await
            };
            all(some.iter().copied().map(write_back)).await;
        }
    }

    /// `None`: the time is over, and the request has had no effect on the sequence's numbers.
    async fn serve(
        self: &Arc<Tables>,
        host: &SharedHost,
        group: GroupId,
        term: Option<Term>,
        request: &SequenceRequest,
        give_up: Monotonic,
    ) -> Option<SequenceAnswer> {
        loop {
            let commit = match self.attempt(host, group, term, request) {
                Next::Answer(answer) => return Some(answer),
                Next::Await(commit) => commit,
            };
            let written = host.within(give_up.since(host.now()), commit.wait()).await?;
            if *written == Written::Failed && matches!(request.action, SequenceAction::Take { .. })
            {
                return Some(SequenceAnswer::UseRow);
            }
        }
    }

    /// Commits are tasks of their own, so that a request can be dropped at any time.
    fn attempt(
        self: &Arc<Tables>,
        host: &SharedHost,
        group: GroupId,
        term: Option<Term>,
        request: &SequenceRequest,
    ) -> Next {
        let mut counters = lock(&self.counters);
        // Under the lock, so that the reader has each commit whose end the counters know.
        let (key, now) = (SequenceRow::key(request.sequence), host.now());
        let local = self.local_group(&**host, group);
        let Some(local) = local.filter(|it| it.has(&key)) else {
            let is_left = |slot: &Slot| slot.group == group && slot.writing.is_none();
            if counters.slots.get(&request.sequence).is_some_and(is_left) {
                counters.slots.remove(&request.sequence);
            }
            return USE_ROW;
        };
        let mut attempt = Attempt { reader: local.reader(), group, key, term, now, write: None };
        let next = counters.on_request(&mut attempt, request).unwrap_or(USE_ROW);
        let Some(RowWrite { commit, mark }) = attempt.write else { return next };
        let is_swept = std::mem::replace(&mut counters.is_swept, true);
        drop(counters);
        let (tables, sequence) = (Arc::clone(self), request.sequence);
        let writing =
            Writing { host: Arc::clone(host), tables, sequence, mark, written: Written::Failed };
        host.spawn(Box::pin(writing.run(group, commit)));
        if !is_swept {
            host.spawn(Box::pin(Sweeping(Some(Arc::clone(self))).run(Arc::clone(host))));
        }
        next
    }
}

impl Counters {
    /// `None`: the row cannot be read now.
    fn on_request(&mut self, attempt: &mut Attempt<'_>, request: &SequenceRequest) -> Option<Next> {
        let SequenceRequest { sequence, action } = request;
        let version = attempt.reader.changed_at(&attempt.key).ok()?;
        if let Some(slot) = self.slots.get_mut(sequence) {
            if slot.is_current(attempt, version)
                && let Some(next) = slot.on_request(attempt, action)
            {
                return Some(next);
            }
            // The version may be that of its own mark.
            if let Some(commit) = &slot.writing {
                return Some(Next::Await(Arc::clone(commit)));
            }
        }
        // This fails for a change that is only prepared. The counter stays, in case that aborts.
        let row = attempt.row()?;
        self.slots.remove(sequence);
        Some(match action {
            SequenceAction::Take { count, definition } => {
                let is_outdated =
                    attempt.reader.changed_at(&definition.key).ok()? > definition.seen;
                if is_outdated || self.is_closed || self.slots.len() >= COUNTERS_MAX {
                    return Some(USE_ROW);
                }
                let row = row.unwrap_or(SequenceRow::initial(definition.start));
                let mut counter = SequenceCounter::new(definition.steps, row, version);
                let Some(mark) = counter.next_mark(*count, attempt.now) else {
                    return Some(USE_ROW);
                };
                let slot = self.slots.entry(*sequence).or_insert(Slot::new(
                    counter,
                    attempt.group,
                    attempt.term?,
                ));
                let commit = slot.begin_write(attempt, mark.row, Some(mark));
                attempt.depend_on(definition);
                Next::Await(commit)
            }
            SequenceAction::GiveBack(_) => USE_ROW,
            SequenceAction::Read => Next::Answer(SequenceAnswer::Reached(row.map(|row| row.state))),
            SequenceAction::WriteBack => DONE,
        })
    }
}

impl Slot {
    fn new(counter: SequenceCounter, group: GroupId, term: Term) -> Slot {
        Slot {
            counter: Some(counter),
            group,
            term,
            writing: None,
            has_failed: false,
            is_used: true,
        }
    }

    fn is_current(&self, attempt: &Attempt<'_>, version: Timestamp) -> bool {
        let has_version = |counter: &SequenceCounter| {
            counter.version() == version || planted(Bug::CounterSurvivesSetval)
        };
        self.counter.as_ref().is_some_and(has_version)
            && attempt.term.is_none_or(|term| term == self.term)
            && attempt.group == self.group
    }

    /// `None`: the request waits for the commit that is under way, or needs the counter no more.
    fn on_request(&mut self, attempt: &mut Attempt<'_>, action: &SequenceAction) -> Option<Next> {
        let counter = self.counter.as_mut()?;
        match action {
            SequenceAction::Take { count, .. } => {
                self.is_used = true;
                if let Some(block) = counter.take(*count) {
                    let is_due = counter.is_low() && self.writing.is_none() && !self.has_failed;
                    if is_due && let Some(mark) = counter.next_mark(0, attempt.now) {
                        self.begin_write(attempt, mark.row, Some(mark));
                    }
                    return Some(Next::Answer(SequenceAnswer::Taken(block)));
                }
                if self.writing.is_some() {
                    return None;
                }
                let mark = counter.next_mark(*count, attempt.now)?;
                Some(Next::Await(self.begin_write(attempt, mark.row, Some(mark))))
            }
            SequenceAction::GiveBack(unused) => {
                counter.give_back(*unused);
                Some(DONE)
            }
            SequenceAction::Read => {
                Some(Next::Answer(SequenceAnswer::Reached(Some(counter.exact().state))))
            }
            SequenceAction::WriteBack if self.writing.is_some() || !counter.has_numbers() => None,
            SequenceAction::WriteBack => {
                let exact = counter.exact();
                if !planted(Bug::NumberDuringWriteBack) {
                    self.counter = None;
                }
                Some(Next::Await(self.begin_write(attempt, exact, None)))
            }
        }
    }

    fn begin_write(
        &mut self,
        attempt: &mut Attempt<'_>,
        row: SequenceRow,
        mark: Option<NextMark>,
    ) -> Arc<Latch<Written>> {
        assert!(self.writing.is_none(), "a sequence has one commit under way");
        let commit = Commit {
            reads: vec![Read { span: Span::key(&attempt.key), since: attempt.reader.clock() }],
            writes: vec![Write { key: attempt.key.clone(), value: Some(row.encode()) }],
            ..Commit::default()
        };
        attempt.write = Some(RowWrite { commit, mark });
        Arc::clone(self.writing.insert(Latch::new()))
    }
}

impl Attempt<'_> {
    /// `None`: it cannot be read now.
    fn row(&self) -> Option<Option<SequenceRow>> {
        let value = self.reader.get(&self.key, self.reader.clock()).ok()?;
        value.map(SequenceRow::decode).transpose().ok()
    }

    /// Only the first mark needs this. A later change of the definition writes the row too.
    fn depend_on(&mut self, definition: &SequenceDefinition) {
        let read = Read { span: Span::key(&definition.key), since: self.reader.clock() };
        self.write.as_mut().expect("the mark was begun").commit.reads.push(read);
    }
}

impl Writing {
    async fn run(mut self, group: GroupId, commit: Commit) {
        self.written = match self.host.write(group, Command::Commit(commit)).await {
            Ok(Outcome::Committed(at)) => Written::At(at),
            Ok(Outcome::Changed) => Written::Conflict,
            Ok(_) | Err(_) => Written::Failed,
        };
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        let mut counters = lock(&self.tables.counters);
        let Some(slot) = counters.slots.get_mut(&self.sequence) else { return };
        let commit = slot.writing.take();
        slot.has_failed = self.written == Written::Failed;
        match (&mut slot.counter, self.mark, self.written) {
            (Some(counter), Some(mark), Written::At(at)) => {
                counter.on_marked(mark, at, self.host.now())
            }
            // Its last mark holds until the row changes.
            (Some(counter), Some(_), _) if counter.has_numbers() => {}
            _ => drop(counters.slots.remove(&self.sequence)),
        }
        drop(counters);
        commit.into_iter().for_each(|commit| commit.set(self.written));
    }
}

impl Sweeping {
    /// Writes idle counters back, until there are none.
    async fn run(mut self, host: SharedHost) {
        while let Some(tables) = self.0.clone() {
            host.pause(COUNTER_IDLE).await;
            let idle: Vec<u32> = {
                let mut counters = lock(&tables.counters);
                if counters.slots.is_empty() {
                    (counters.is_swept, self.0) = (false, None);
                }
                let idle = |(sequence, slot): (&u32, &mut Slot)| {
                    (!std::mem::take(&mut slot.is_used)).then_some(*sequence)
                };
                counters.slots.iter_mut().filter_map(idle).collect()
            };
            tables.write_back(&host, &idle).await;
        }
    }
}

impl Drop for Sweeping {
    fn drop(&mut self) {
        if let Some(tables) = &self.0 {
            lock(&tables.counters).is_swept = false;
        }
    }
}
