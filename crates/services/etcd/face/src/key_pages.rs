//! The console's tab Keys: pages of the keys that a user may read, as this member has applied them.

use bytes::Bytes;
use keyspace::command::PermissionKind;
use keyspace::limits::KEY_BYTES_MAX;
use keyspace::range::{KeyRange, KeyValue, Range};
use keyspace::{Accounts, Reader, Standing};
use node::data_page::{DataPage, contains, excerpt, from_hex, read_apart, to_hex, unavailable};
use node::{
    Answered, ConsolePart, NodeHandle, Page, PageFile, Question, QuestionRule, ReportError,
    Reporting,
};
use serde_json::{Value, json};
use store::Caller;

/// Bytes of keys and values that are read at once.
const CHUNK_BYTES: usize = 64 << 10;

/// The keys' part of the console. Its `browser.js` serves the other tabs of Data too.
pub const CONSOLE: ConsolePart = ConsolePart {
    pages: &[Page { name: "data", title: "Data", tab: "Keys", order: 70, module: "keys.js" }],
    files: &[
        PageFile { name: "keys.js", text: include_str!("../page/keys.js") },
        PageFile { name: "browser.js", text: include_str!("../page/browser.js") },
        PageFile { name: "browser.css", text: include_str!("../page/browser.css") },
    ],
    questions: &[QuestionRule { name: "keys", answered: Answered::ForCaller }],
};

/// Answers `keys?prefix=&contains=&from=`.
pub(crate) fn report(
    node: NodeHandle,
    question: &Question,
    caller: Option<&Caller>,
) -> Option<Reporting> {
    let (question, caller) = (question.clone(), caller.cloned());
    let is_own = question.name == "keys";
    is_own.then(|| Box::pin(read_apart(move || page(&node, &question, caller.as_ref()))) as _)
}

/// Keys from `start` on, and before `end` if there is one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Interval {
    start: Bytes,
    end: Option<Bytes>,
}

impl Interval {
    fn of(keys: &KeyRange) -> Interval {
        let end = match keys {
            KeyRange::Key(key) => Some([key, &[0][..]].concat().into()),
            KeyRange::Span { end, .. } => Some(end.clone()),
            KeyRange::From(_) => None,
        };
        Interval { start: keys.start().clone(), end }
    }

    fn with_prefix(prefix: &str) -> Interval {
        // No text has the byte 0xff, so the last one can be raised.
        let end = prefix.as_bytes().split_last().map(|(last, rest)| [rest, &[last + 1]].concat());
        Interval { start: Bytes::copy_from_slice(prefix.as_bytes()), end: end.map(Bytes::from) }
    }

    /// The keys that both have, if there are any.
    fn shared_with(&self, other: &Interval) -> Option<KeyRange> {
        let start = (&self.start).max(&other.start).clone();
        match self.end.iter().chain(&other.end).min().cloned() {
            Some(end) => (start < end).then_some(KeyRange::Span { start, end }),
            None => Some(KeyRange::From(start)),
        }
    }
}

/// What a caller may read, ascending by start. Other keys are not even counted.
fn readable(accounts: &Accounts, caller: Option<&Caller>) -> Result<Vec<Interval>, ReportError> {
    let standing = accounts.standing(caller);
    let standing = standing.map_err(|_| ReportError::Denied("log in again".to_owned()))?;
    let (Standing::Limited(_), Some(Caller::User { name, .. })) = (standing, caller) else {
        return Ok(vec![Interval::with_prefix("")]);
    };
    let roles = accounts.user(name).into_iter().flat_map(|user| &user.roles);
    let permissions =
        roles.filter_map(|role| accounts.role(role)).flat_map(|role| &role.permissions);
    let reading = permissions.filter(|permission| permission.kind != PermissionKind::Write);
    let mut intervals: Vec<_> = reading.map(|permission| Interval::of(&permission.keys)).collect();
    intervals.sort();
    Ok(intervals)
}

fn page(
    node: &NodeHandle,
    question: &Question,
    caller: Option<&Caller>,
) -> Result<Value, ReportError> {
    let text = |name| question.optional::<String>(name).map(Option::unwrap_or_default);
    let (prefix, wanted, from) = (text("prefix")?, text("contains")?, from_hex(&text("from")?)?);
    if prefix.len().max(from.len()) > KEY_BYTES_MAX {
        return Err(ReportError::Invalid(format!("a key has at most {KEY_BYTES_MAX} bytes")));
    }
    let mut left = Interval::with_prefix(&prefix);
    left.start = left.start.max(from.into());
    let (reader, mut page) = (node.keyspace().map_err(unavailable)?, DataPage::begin());
    for allowed in readable(&node.accounts(), caller)? {
        let Some(keys) = allowed.shared_with(&left) else { continue };
        if let Some(next) = read(&reader, keys, &wanted, &mut page)? {
            return Ok(page.end(Some(to_hex(&next))));
        }
        // Permissions may overlap.
        let Some(end) = allowed.end else { break };
        left.start = left.start.max(end);
    }
    Ok(page.end(None))
}

/// Adds keys to the page. Returns the first one that is left to the next page.
fn read(
    reader: &Reader,
    keys: KeyRange,
    wanted: &str,
    page: &mut DataPage,
) -> Result<Option<Bytes>, ReportError> {
    let cursor = reader.stream(&Range::of(keys));
    let mut cursor = cursor.map_err(|_| unavailable("the keys cannot be read in order"))?;
    while let Some(chunk) = reader.next_chunk(&mut cursor, CHUNK_BYTES).map_err(unavailable)? {
        for pair in chunk.pairs {
            if page.is_full() {
                return Ok(Some(pair.key));
            }
            if contains(&pair.key, wanted) || contains(&pair.value, wanted) {
                page.push(row(&pair));
            } else {
                page.pass(1);
            }
        }
    }
    Ok(None)
}

fn row(pair: &KeyValue) -> Value {
    json!({
        "key": excerpt(&pair.key),
        "value": excerpt(&pair.value),
        "version": pair.version,
        "revision": pair.mod_revision,
        "lease": (pair.lease != 0).then(|| format!("{:x}", pair.lease)),
    })
}
