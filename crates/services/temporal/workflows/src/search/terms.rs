//! Terms: an attribute and one of its values, as the beginning of a name in the index.
//!
//! Within one attribute and kind, a smaller value never has a greater term. Different values may
//! share one: texts are truncated, and large integers rounded. The terms of a run are a stored
//! format, since they are computed again to delete them.

use crate::limits::{INDEXED_ATTRIBUTE_BYTES, INDEXED_TEXT_BYTES, INDEXED_VALUES};
use crate::names;
use crate::reads::filter_literals::{self, numeric};
use crate::reads::visibility_filter::{Value, attribute, words_of};
use crate::records::Summary;
use crate::schedules::calendar::hash;
use bytes::Bytes;
use prost::Message;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Kind {
    Text = 1,
    Number = 2,
    Date = 3,
    Flag = 4,
    /// One word of an attribute of the type `Text`.
    Word = 5,
    /// Has no value: the attribute is a list with several elements.
    Several = 6,
    /// Has no attribute and no value: the run's search attributes exceed the limits of the index.
    Overflow = 7,
}

impl Kind {
    pub(super) const ORDERED: [Kind; 4] = [Kind::Text, Kind::Number, Kind::Date, Kind::Flag];

    /// A value as filters compare it with attributes of this kind. `None` if they cannot.
    pub(super) fn encode(self, value: &Value) -> Option<Vec<u8>> {
        let converted = match (self, value) {
            (Kind::Text | Kind::Word, Value::Text(text) | Value::Prose(text)) => {
                return Some([truncated(text), &[0]].concat());
            }
            (Kind::Number, Value::Number(number)) if !number.is_nan() => {
                // The addition turns -0 into 0. Negative numbers sort by their inverted bits.
                let bits = (number + 0.0).to_bits();
                let ordered = if *number < 0.0 { !bits } else { bits | 1 << 63 };
                return Some(ordered.to_be_bytes().into());
            }
            (Kind::Date, _) => return Some(date_ms(value)?.to_be_bytes().into()),
            (Kind::Flag, Value::Flag(flag)) => return Some(vec![u8::from(*flag)]),
            (Kind::Number, Value::Integer(integer)) => Value::Number(*integer as f64),
            (Kind::Number, Value::Text(_)) => numeric(value)?,
            (Kind::Flag, Value::Text(text)) => Value::Flag(text.parse().ok()?),
            _ => return None,
        };
        self.encode(&converted)
    }
}

/// A date in the index, where all dates before 1970 share the value 0.
pub(super) fn date_ms(value: &Value) -> Option<u64> {
    filter_literals::date_ms(value).map(|ms| u64::try_from(ms).unwrap_or(0))
}

/// The indexed part of a text. It has no zero byte, which ends it in a term.
pub(super) fn truncated(text: &str) -> &[u8] {
    let length = text.bytes().take(INDEXED_TEXT_BYTES).take_while(|byte| *byte != 0).count();
    &text.as_bytes()[..length]
}

/// The terms of one attribute in one namespace.
pub(crate) struct Attribute(Vec<u8>);

impl Attribute {
    pub(crate) fn new(namespace: u32, name: &str) -> Attribute {
        let hash = (hash(name.bytes()) as u32).to_be_bytes();
        Attribute([&names::search_index(namespace)[..], &hash].concat())
    }

    pub(crate) fn term(&self, kind: Kind, value: &[u8]) -> Bytes {
        [&self.0[..], &[kind as u8], value].concat().into()
    }

    pub(super) fn term_of(&self, kind: Kind, value: &Value) -> Option<Bytes> {
        Some(self.term(kind, &kind.encode(value)?))
    }

    pub(super) fn words(&self, text: &str) -> impl Iterator<Item = Bytes> {
        words_of(text).into_iter().filter_map(|word| self.term_of(Kind::Word, &Value::Text(word)))
    }

    fn collect(&self, value: &Value, terms: &mut Vec<Bytes>) {
        let kind = match value {
            Value::List(all) => {
                terms.extend((all.len() > 1).then(|| self.term(Kind::Several, &[])));
                return all.iter().for_each(|one| self.collect(one, terms));
            }
            Value::Prose(text) => {
                terms.extend(self.words(text));
                Kind::Text
            }
            Value::Text(_) => Kind::Text,
            Value::Integer(_) | Value::Number(_) => Kind::Number,
            Value::Date(_) => Kind::Date,
            Value::Flag(_) => Kind::Flag,
        };
        terms.extend(self.term_of(kind, value));
    }
}

pub(super) fn overflow(namespace: u32) -> Bytes {
    Attribute::new(namespace, "").term(Kind::Overflow, &[])
}

/// Attributes that have no terms: few searches use them, or the position of a run tells them.
pub(crate) const UNINDEXED: [&str; 8] = [
    "RunId",
    "ParentRunId",
    "RootRunId",
    "StartTime",
    "ExecutionTime",
    "ExecutionDuration",
    "HistoryLength",
    "HistorySizeBytes",
];

/// Attributes that have terms even if a run's search attributes overflow.
pub(crate) const BUILT_IN: [&str; 7] = [
    "WorkflowId",
    "WorkflowType",
    "TaskQueue",
    "ExecutionStatus",
    "CloseTime",
    "ParentWorkflowId",
    "RootWorkflowId",
];

pub(super) fn of_run(namespace: u32, run: u64, summary: &Summary) -> Vec<Bytes> {
    let collect = |name: &str, terms: &mut Vec<Bytes>| {
        if let Some(value) = attribute(run, summary, name) {
            Attribute::new(namespace, name).collect(&value, terms);
        }
    };
    let mut terms = Vec::new();
    if let Some(custom) = &summary.search_attributes {
        let is_small = custom.encoded_len() <= INDEXED_ATTRIBUTE_BYTES;
        for name in custom.indexed_fields.keys().take_while(|_| is_small) {
            if !UNINDEXED.contains(&name.as_str()) {
                collect(name, &mut terms);
            }
        }
        if !is_small || terms.len() > INDEXED_VALUES {
            terms = vec![overflow(namespace)];
        }
    }
    for name in BUILT_IN {
        match name {
            // Plans find these by the position and by `WorkflowId`.
            "ExecutionStatus" if summary.status == Status::Running as i32 => {}
            "RootWorkflowId" if summary.root.is_none() => {}
            _ => collect(name, &mut terms),
        }
    }
    terms
}
