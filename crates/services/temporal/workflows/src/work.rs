//! Work: one decision. It holds the runs that the decision has opened, what it tells members, and
//! what is still to do.

use crate::exchange::{Answer, Notice, Served};
use crate::failure::{Code, Result, refuse};
use crate::limits::{DECISION_BYTES, EFFECTS_AT_ONCE, SPARE_FUEL};
use crate::names::{self, Due, DueAt, Part};
use crate::queues::task_queue::Lines;
use crate::records::{ParentRecord, RunRecord};
use crate::runs::run::Run;
use bytes::Bytes;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use store::Pair;
use structures::{Draft, frame};
use temporal_api::sdk::v1::UserMetadata;

/// Numbers that one decision can give.
const NUMBERS: u64 = 1 << 16;

pub(crate) struct Work<'a> {
    pub(crate) draft: Draft<'a>,
    pub(crate) now_ms: u64,
    /// The next number, see [`Work::number`].
    next: u64,
    /// Runs that have changed and are not in use.
    runs: BTreeMap<u64, Run>,
    pub(crate) notice: Notice,
    /// What runs do to each other, in order.
    effects: VecDeque<Effect>,
    effect_bytes: usize,
    pub(crate) lines: Lines<'a>,
    /// Queues with limits of which an attempt has ended.
    pub(crate) freed: BTreeSet<(u32, String)>,
}

/// Something that happens to another run than the one that causes it. It can be logged, and happen
/// in a later decision.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Effect {
    #[prost(uint32, tag = "1")]
    pub(crate) namespace: u32,
    /// Who causes it: a workflow id, its run, and when that was created.
    #[prost(string, tag = "2")]
    pub(crate) workflow: String,
    #[prost(uint64, tag = "3")]
    pub(crate) run: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) created_ms: u64,
    /// The event that says so there.
    #[prost(int64, tag = "5")]
    pub(crate) event_id: i64,
    /// On whom: a workflow id, and the run, or 0 for the current one.
    #[prost(string, tag = "6")]
    pub(crate) on_workflow: String,
    #[prost(uint64, tag = "7")]
    pub(crate) on_run: u64,
    #[prost(oneof = "DeferredAction", tags = "8, 9, 10, 11, 12, 13, 14")]
    pub(crate) action: Option<DeferredAction>,
    /// What a child's parent says of it to people.
    #[prost(message, optional, tag = "15")]
    pub(crate) user_metadata: Option<UserMetadata>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(crate) enum DeferredAction {
    /// An encoded `SignalExternalWorkflowExecutionInitiatedEventAttributes`.
    #[prost(bytes = "bytes", tag = "8")]
    Signal(Bytes),
    /// A parent has closed, for this reason.
    #[prost(string, tag = "9")]
    Cancel(String),
    /// An encoded `StartChildWorkflowExecutionInitiatedEventAttributes`.
    #[prost(bytes = "bytes", tag = "10")]
    StartChild(Bytes),
    /// The child has closed: an encoded event of the parent.
    #[prost(bytes = "bytes", tag = "11")]
    ChildClosed(Bytes),
    /// A parent has closed, for this reason.
    #[prost(string, tag = "12")]
    Terminate(String),
    /// An encoded `RequestCancelExternalWorkflowExecutionInitiatedEventAttributes`.
    #[prost(bytes = "bytes", tag = "13")]
    RequestCancel(Bytes),
    /// A run of a schedule has closed: its encoded last event.
    #[prost(bytes = "bytes", tag = "14")]
    ScheduledClosed(Bytes),
}

/// Gives back the fuel for a record that was read. For those that other limits bound, and without
/// which a large run could not go on. Time and memory still count.
pub(crate) fn refund(record: &Bytes) {
    frame::grant(frame::fuel_left().saturating_add(record.len()));
}

impl<'a> Work<'a> {
    pub(crate) fn new(draft: Draft<'a>, decision: u64, now_ms: u64, lines: Lines<'a>) -> Work<'a> {
        Work {
            draft,
            now_ms,
            next: decision * NUMBERS,
            runs: BTreeMap::new(),
            notice: Notice::default(),
            effects: VecDeque::new(),
            effect_bytes: 0,
            lines,
            freed: BTreeSet::new(),
        }
    }

    /// Whether records may be written that members of feature level 4 do not know.
    pub(crate) fn has_level_5(&self) -> bool {
        self.draft.reader().feature_level() >= 5
    }

    pub(crate) fn has_level_6(&self) -> bool {
        self.draft.reader().feature_level() >= 6
    }

    pub(crate) fn has_level_8(&self) -> bool {
        self.draft.reader().feature_level() >= 8
    }

    pub(crate) fn require_level_6(&self, what: &str) -> Result<()> {
        if self.has_level_6() {
            return Ok(());
        }
        let remedy = "upgrade all nodes, then run quorate upgrade finalize";
        refuse(Code::FailedPrecondition, format!("{what} needs feature level 6: {remedy}"))
    }

    /// The first `count` records of a range, or fewer if they are large.
    pub(crate) fn scan_step(&self, from: &[u8], to: &[u8], count: usize) -> Result<Vec<Pair>> {
        let (mut found, mut bytes) = (Vec::new(), 0);
        for pair in self.draft.scan(from, to).take(count) {
            let pair = pair?;
            bytes += pair.1.len();
            found.push(pair);
            if bytes > DECISION_BYTES {
                break;
            }
        }
        Ok(found)
    }

    /// A number that is greater than all before it, in this group.
    pub(crate) fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    /// Whether all numbers that were given are this decision's own.
    pub(crate) fn has_numbers(&self, decision: u64) -> bool {
        self.next < (decision + 1) * NUMBERS
    }

    /// Whether work that can wait should be left to the next decision.
    pub(crate) fn is_full(&self) -> bool {
        let has_used_half = self.next % NUMBERS > NUMBERS / 2;
        has_used_half || self.changed_bytes() > DECISION_BYTES || frame::fuel_left() < SPARE_FUEL
    }

    /// About how many bytes this decision logs, with the runs and effects that are still to be
    /// written.
    pub(crate) fn changed_bytes(&self) -> usize {
        let runs: usize = self.runs.values().map(Run::changed_bytes).sum();
        self.draft.changed_bytes() + runs + self.effect_bytes
    }

    /// Takes a run to work on. It must be kept afterwards.
    pub(crate) fn open(&mut self, namespace: u32, number: u64) -> Result<Option<Run>> {
        if let Some(run) = self.runs.remove(&number) {
            return Ok(Some(run));
        }
        let Some(record) = self.draft.get(&names::part(namespace, number, Part::Run, 0))? else {
            return Ok(None);
        };
        let record: RunRecord = self.decode(record, "a run")?;
        Ok(Some(Run::opened(namespace, number, record)))
    }

    /// Gives a run back. One without a change is read again if it is needed.
    pub(crate) fn keep(&mut self, run: Run) {
        if run.has_changed() {
            self.runs.insert(run.number, run);
        }
    }

    pub(crate) fn decode<M: Message + Default>(
        &self,
        record: Bytes,
        what: &'static str,
    ) -> Result<M> {
        M::decode(record).map_err(|_| self.draft.reader().corrupt(what).into())
    }

    pub(crate) fn put(&mut self, name: Bytes, record: &impl Message) {
        self.draft.put(name, record.encode_to_vec().into());
    }

    /// Moves a deadline; 0 stands for none.
    pub(crate) fn set_due(&mut self, due: DueAt, before_ms: u64) {
        if due.at_ms == before_ms {
            return;
        }
        if before_ms != 0 {
            self.draft.delete(DueAt { at_ms: before_ms, ..due }.name());
        }
        if due.at_ms != 0 {
            self.draft.put(due.name(), Bytes::new());
        }
    }

    /// Has a record deleted at a date, or later if the run is still there then. Run 0 never is.
    pub(crate) fn expire(&mut self, name: Bytes, namespace: u32, run: u64, at_ms: u64) {
        assert!(self.has_level_5(), "members of earlier levels would leave the record");
        let due = DueAt { at_ms, namespace, run, due: Due::Expiry, id: self.number() };
        self.draft.put(due.name(), name);
    }

    /// Whether a run is open, or closed and not forgotten yet.
    pub(crate) fn has_run(&self, namespace: u32, number: u64) -> Result<bool> {
        let name = names::part(namespace, number, Part::Run, 0);
        Ok(self.runs.contains_key(&number) || self.draft.get(&name)?.is_some())
    }

    /// Tells a member that its client is served.
    pub(crate) fn serve(&mut self, face: u64, ticket: u64, answer: Answer) {
        self.notice.served.push(Served { face, ticket, answer: Some(answer) });
    }

    /// Something that `run` does to another run, once this one is kept.
    pub(crate) fn later(
        &mut self,
        run: &Run,
        event_id: i64,
        on: (&str, u64),
        action: DeferredAction,
    ) {
        self.later_with(run, event_id, on, action, None);
    }

    /// As [`Work::later`], with what is said to people.
    pub(crate) fn later_with(
        &mut self,
        run: &Run,
        event_id: i64,
        on: (&str, u64),
        action: DeferredAction,
        user_metadata: Option<UserMetadata>,
    ) {
        self.add_effect(Effect {
            namespace: run.namespace,
            workflow: run.record.workflow.clone(),
            run: run.number,
            created_ms: run.record.created_ms,
            event_id,
            on_workflow: on.0.to_owned(),
            on_run: on.1,
            action: Some(action),
            user_metadata,
        });
    }

    /// Something that a schedule does to one of its runs.
    pub(crate) fn later_by_schedule(
        &mut self,
        namespace: u32,
        (schedule, number): (&str, u64),
        on: &ParentRecord,
        action: DeferredAction,
    ) {
        self.add_effect(Effect {
            namespace,
            workflow: schedule.to_owned(),
            run: number,
            on_workflow: on.workflow.clone(),
            on_run: on.run,
            action: Some(action),
            ..Effect::default()
        });
    }

    /// An effect that comes before those that are known.
    pub(crate) fn next_of_all(&mut self, effect: Effect) {
        self.effect_bytes += effect.encoded_len();
        self.effects.push_front(effect);
    }

    fn add_effect(&mut self, effect: Effect) {
        self.effect_bytes += effect.encoded_len();
        self.effects.push_back(effect);
    }

    /// The next effect. Those that do not fit into this decision are logged for the next one.
    pub(crate) fn next_effect(&mut self, done: usize) -> Option<Effect> {
        if done < EFFECTS_AT_ONCE && !self.is_full() {
            let next = self.effects.pop_front()?;
            self.effect_bytes -= next.encoded_len();
            return Some(next);
        }
        self.effect_bytes = 0;
        while let Some(effect) = self.effects.pop_front() {
            let id = self.number();
            let due = DueAt {
                at_ms: self.now_ms,
                namespace: effect.namespace,
                run: effect.run,
                due: Due::Effect,
                id,
            };
            self.put(due.name(), &effect);
        }
        None
    }

    /// Writes all runs that have changed.
    pub(crate) fn finish(&mut self) {
        for (number, run) in std::mem::take(&mut self.runs) {
            if run.store(&mut self.draft) {
                self.notice.changed.push(number);
            }
        }
    }
}
