//! Run: one execution of a workflow, with its history.

use crate::events::Event;
use crate::limits::{RECORD_EVENT_BYTES, RECORD_EVENTS_MAX};
use crate::names::{self, Part};
use crate::records::{ParentRecord, RunRecord};
use crate::runs::run_ids::run_id;
use prost::Message;
use structures::Draft;
use temporal_api::common::v1::WorkflowExecution;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;
use temporal_api::history::v1::{History, HistoryEvent};
use temporal_api::sdk::v1::UserMetadata;

#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) namespace: u32,
    pub(crate) number: u64,
    pub(crate) record: RunRecord,
    stored: RunRecord,
    /// Events that are not stored yet.
    new: Vec<HistoryEvent>,
    /// About the bytes of its record.
    record_bytes: usize,
    /// What a task's commands have caused at once. It follows the event of the last command, since
    /// SDKs count on consecutive ids for those.
    pub(crate) after_commands: Vec<Event>,
    /// What the command that is carried out says of itself. It goes with the command's first event.
    pub(crate) user_metadata: Option<UserMetadata>,
}

impl Run {
    pub(crate) fn opened(namespace: u32, number: u64, record: RunRecord) -> Run {
        Run { stored: record.clone(), ..Run::created(namespace, number, record) }
    }

    pub(crate) fn created(namespace: u32, number: u64, record: RunRecord) -> Run {
        Run {
            namespace,
            number,
            record_bytes: record.encoded_len(),
            record,
            stored: RunRecord::default(),
            new: Vec::new(),
            after_commands: Vec::new(),
            user_metadata: None,
        }
    }

    pub(crate) fn id(&self) -> String {
        run_id(self.record.created_ms, self.number)
    }

    pub(crate) fn execution(&self) -> WorkflowExecution {
        WorkflowExecution { workflow_id: self.record.workflow.clone(), run_id: self.id() }
    }

    /// As its children name it, by the event that initiated them.
    pub(crate) fn as_parent(&self, initiated_event_id: i64) -> ParentRecord {
        ParentRecord {
            workflow: self.record.workflow.clone(),
            run: self.number,
            created_ms: self.record.created_ms,
            initiated_event_id,
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.record.status == Status::Running as i32
    }

    /// The record names of what belongs to this run.
    pub(crate) fn part(&self, part: Part, id: u64) -> bytes::Bytes {
        names::part(self.namespace, self.number, part, id)
    }

    /// Appends an event, and returns its id.
    pub(crate) fn add(&mut self, mut event: Event, date_ms: u64) -> i64 {
        event.user_metadata = event.user_metadata.or(self.user_metadata.take());
        self.append(event.at(0, date_ms))
    }

    /// Appends an event that has everything but its id.
    pub(crate) fn append(&mut self, mut event: HistoryEvent) -> i64 {
        event.event_id = self.record.next_event_id;
        self.record.next_event_id += 1;
        self.record.history_bytes += event.encoded_len() as u64;
        self.new.push(event);
        self.record.next_event_id - 1
    }

    pub(crate) fn has_changed(&self) -> bool {
        !self.new.is_empty() || self.record != self.stored
    }

    /// About how many bytes [`Run::store`] writes.
    pub(crate) fn changed_bytes(&self) -> usize {
        let events = self.record.history_bytes.saturating_sub(self.stored.history_bytes);
        self.record_bytes + events as usize
    }

    /// Writes what has changed. Returns whether there are new events.
    pub(crate) fn store(self, draft: &mut Draft<'_>) -> bool {
        let has_events = !self.new.is_empty();
        if self.record != self.stored {
            draft.put(self.part(Part::Run, 0), self.record.encode_to_vec().into());
        }
        let mut events = self.new.into_iter().peekable();
        while let Some(first) = events.next() {
            let name =
                names::part(self.namespace, self.number, Part::Events, first.event_id as u64);
            let (mut bytes, mut record) = (first.encoded_len(), History { events: vec![first] });
            while record.events.len() < RECORD_EVENTS_MAX
                && let Some(next) = events.next_if(|next| {
                    bytes += next.encoded_len();
                    bytes <= RECORD_EVENT_BYTES
                })
            {
                record.events.push(next);
            }
            draft.put(name, record.encode_to_vec().into());
        }
        has_events
    }
}
