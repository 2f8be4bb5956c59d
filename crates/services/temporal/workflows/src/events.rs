//! History's events: their types by their attributes, and dates.

use prost_types::{Duration, Timestamp};
use temporal_api::common::v1::{Payload, Payloads};
use temporal_api::enums::v1::EventType;
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::*;
use temporal_api::sdk::v1::UserMetadata;

/// The identity in events that no client has caused, as Temporal's tools know it.
pub(crate) const SERVER_IDENTITY: &str = "history-service";

macro_rules! events {
    ($($kind:ident = $attributes:ident)*) => {
        $(
            impl From<$attributes> for Event {
                fn from(attributes: $attributes) -> Event {
                    Event {
                        kind: EventType::$kind,
                        attributes: Attributes::$attributes(Box::new(attributes)),
                        user_metadata: None,
                    }
                }
            }
        )*
    };
}

/// An event without an id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Event {
    pub(crate) kind: EventType,
    pub(crate) attributes: Attributes,
    /// What its author says of it to people.
    pub(crate) user_metadata: Option<UserMetadata>,
}

events! {
    WorkflowExecutionStarted = WorkflowExecutionStartedEventAttributes
    WorkflowExecutionCompleted = WorkflowExecutionCompletedEventAttributes
    WorkflowExecutionFailed = WorkflowExecutionFailedEventAttributes
    WorkflowExecutionTimedOut = WorkflowExecutionTimedOutEventAttributes
    WorkflowExecutionContinuedAsNew = WorkflowExecutionContinuedAsNewEventAttributes
    WorkflowExecutionCancelRequested = WorkflowExecutionCancelRequestedEventAttributes
    WorkflowExecutionCanceled = WorkflowExecutionCanceledEventAttributes
    WorkflowExecutionSignaled = WorkflowExecutionSignaledEventAttributes
    WorkflowExecutionTerminated = WorkflowExecutionTerminatedEventAttributes
    WorkflowTaskScheduled = WorkflowTaskScheduledEventAttributes
    WorkflowTaskStarted = WorkflowTaskStartedEventAttributes
    WorkflowTaskCompleted = WorkflowTaskCompletedEventAttributes
    WorkflowTaskTimedOut = WorkflowTaskTimedOutEventAttributes
    WorkflowTaskFailed = WorkflowTaskFailedEventAttributes
    ActivityTaskScheduled = ActivityTaskScheduledEventAttributes
    ActivityTaskStarted = ActivityTaskStartedEventAttributes
    ActivityTaskCompleted = ActivityTaskCompletedEventAttributes
    ActivityTaskFailed = ActivityTaskFailedEventAttributes
    ActivityTaskTimedOut = ActivityTaskTimedOutEventAttributes
    ActivityTaskCancelRequested = ActivityTaskCancelRequestedEventAttributes
    ActivityTaskCanceled = ActivityTaskCanceledEventAttributes
    TimerStarted = TimerStartedEventAttributes
    TimerFired = TimerFiredEventAttributes
    TimerCanceled = TimerCanceledEventAttributes
    MarkerRecorded = MarkerRecordedEventAttributes
    UpsertWorkflowSearchAttributes = UpsertWorkflowSearchAttributesEventAttributes
    WorkflowPropertiesModified = WorkflowPropertiesModifiedEventAttributes
    RequestCancelExternalWorkflowExecutionInitiated =
        RequestCancelExternalWorkflowExecutionInitiatedEventAttributes
    RequestCancelExternalWorkflowExecutionFailed =
        RequestCancelExternalWorkflowExecutionFailedEventAttributes
    ExternalWorkflowExecutionCancelRequested =
        ExternalWorkflowExecutionCancelRequestedEventAttributes
    SignalExternalWorkflowExecutionInitiated =
        SignalExternalWorkflowExecutionInitiatedEventAttributes
    SignalExternalWorkflowExecutionFailed = SignalExternalWorkflowExecutionFailedEventAttributes
    ExternalWorkflowExecutionSignaled = ExternalWorkflowExecutionSignaledEventAttributes
    WorkflowExecutionUpdateAccepted = WorkflowExecutionUpdateAcceptedEventAttributes
    WorkflowExecutionUpdateCompleted = WorkflowExecutionUpdateCompletedEventAttributes
    StartChildWorkflowExecutionInitiated = StartChildWorkflowExecutionInitiatedEventAttributes
    StartChildWorkflowExecutionFailed = StartChildWorkflowExecutionFailedEventAttributes
    ChildWorkflowExecutionStarted = ChildWorkflowExecutionStartedEventAttributes
    ChildWorkflowExecutionCompleted = ChildWorkflowExecutionCompletedEventAttributes
    ChildWorkflowExecutionFailed = ChildWorkflowExecutionFailedEventAttributes
    ChildWorkflowExecutionCanceled = ChildWorkflowExecutionCanceledEventAttributes
    ChildWorkflowExecutionTimedOut = ChildWorkflowExecutionTimedOutEventAttributes
    ChildWorkflowExecutionTerminated = ChildWorkflowExecutionTerminatedEventAttributes
    WorkflowExecutionOptionsUpdated = WorkflowExecutionOptionsUpdatedEventAttributes
}

impl Event {
    /// With its place in history.
    pub(crate) fn at(self, event_id: i64, date_ms: u64) -> HistoryEvent {
        HistoryEvent {
            event_id,
            event_time: timestamp(date_ms),
            event_type: self.kind as i32,
            attributes: Some(self.attributes),
            user_metadata: self.user_metadata,
            ..HistoryEvent::default()
        }
    }
}

/// A text as SDKs encode one.
pub(crate) fn text_payloads(text: &str) -> Option<Payloads> {
    let payload = Payload {
        metadata: [("encoding".to_owned(), "json/plain".into())].into(),
        data: serde_json::Value::from(text).to_string().into(),
        ..Payload::default()
    };
    Some(Payloads { payloads: vec![payload] })
}

/// `ONE_OF_THESE` as `OneOfThese`, which is how people write the protocol's values.
pub(crate) fn as_people_write(name: &str) -> String {
    let words = name.split('_').filter(|word| !word.is_empty());
    words.map(|word| format!("{}{}", &word[..1], word[1..].to_lowercase())).collect()
}

/// `None` for 0.
pub(crate) fn timestamp(date_ms: u64) -> Option<Timestamp> {
    (date_ms != 0).then(|| Timestamp {
        seconds: (date_ms / 1000) as i64,
        nanos: (date_ms % 1000 * 1_000_000) as i32,
    })
}

/// Milliseconds since 1970; 0 if there is no date or it is before.
pub(crate) fn date_ms(at: Option<&Timestamp>) -> u64 {
    at.map_or(0, |at| {
        let ms = i128::from(at.seconds) * 1000 + i128::from(at.nanos) / 1_000_000;
        u64::try_from(ms).unwrap_or(0).min(31_536_000_000_000)
    })
}

/// As [`date_ms`], in whole seconds.
pub(crate) fn second_ms(at: Option<&Timestamp>) -> u64 {
    date_ms(at) / 1000 * 1000
}

pub(crate) fn duration(ms: u64) -> Option<Duration> {
    Some(Duration { seconds: (ms / 1000) as i64, nanos: (ms % 1000 * 1_000_000) as i32 })
}

/// Milliseconds, rounded up; 0 if there is none or it is negative.
pub(crate) fn millis(duration: Option<&Duration>) -> u64 {
    let Some(Duration { seconds, nanos }) = duration else { return 0 };
    let nanos = i128::from(*seconds) * 1_000_000_000 + i128::from(*nanos);
    // A thousand years are for ever, and sums of dates stay in range.
    u64::try_from(nanos).map_or(0, |nanos| nanos.div_ceil(1_000_000)).min(31_536_000_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_survive_and_bad_ones_are_none() {
        assert_eq!(millis(duration(1_234).as_ref()), 1_234);
        assert_eq!(millis(Some(&Duration { seconds: -1, nanos: 5 })), 0);
        assert_eq!(millis(Some(&Duration { seconds: 0, nanos: 1 })), 1);
        assert!(millis(Some(&Duration { seconds: i64::MAX, nanos: 0 })) < u64::MAX / 1000);
        assert_eq!(timestamp(0), None);
        assert_eq!(date_ms(timestamp(1_234).as_ref()), 1_234);
    }

    #[test]
    fn values_are_named_as_people_write_them() {
        assert_eq!(as_people_write("KEYWORD_LIST"), "KeywordList");
        assert_eq!(as_people_write("_INT_"), "Int");
    }
}
