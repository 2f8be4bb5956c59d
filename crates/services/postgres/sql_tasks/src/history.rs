//! History: what the client asked for since its last transaction ended, and a hash of each answer.
//!
//! A transaction that fails because others came first can run again by itself. If every answer is
//! the same as before, the client cannot tell the difference, and does not hear of the conflict.
//! Spanner's client libraries do the same.

use crate::limits::{HISTORY_BYTES_MAX, HISTORY_REQUESTS_KEPT, HISTORY_REQUESTS_MAX};
use bytes::Bytes;
use sql::Request;

#[derive(Clone)]
pub(crate) struct Asked {
    pub(crate) request: Request,
    /// When it came, in microseconds since 1970: its functions tell the same time again.
    pub(crate) now: i64,
    /// A hash.
    pub(crate) answer: u64,
}

#[derive(Default)]
pub(crate) struct History {
    asked: Vec<Asked>,
    bytes: usize,
    /// Something cannot be repeated: a commit, a COPY, or too much.
    is_broken: bool,
}

impl History {
    /// The transaction has ended.
    pub(crate) fn clear(&mut self) {
        self.asked.clear();
        self.asked.shrink_to(HISTORY_REQUESTS_KEPT);
        (self.bytes, self.is_broken) = (0, false);
    }

    /// The transaction cannot run again.
    pub(crate) fn spoil(&mut self) {
        self.clear();
        self.is_broken = true;
    }

    /// `answer` gives the hash, if one is needed.
    pub(crate) fn note(&mut self, request: Request, now: i64, answer: impl FnOnce() -> u64) {
        if self.is_broken || !has_effect(&request) {
            return;
        }
        self.bytes += weight(&request);
        self.asked.push(Asked { request, now, answer: answer() });
        if self.bytes > HISTORY_BYTES_MAX || self.asked.len() > HISTORY_REQUESTS_MAX {
            self.spoil();
        }
    }

    /// Everything since the transaction began; `None` if it cannot run again.
    pub(crate) fn whole(&self) -> Option<&[Asked]> {
        (!self.is_broken).then_some(&self.asked)
    }
}

/// Named statements outlive a transaction that is rolled back.
fn has_effect(request: &Request) -> bool {
    match request {
        Request::Parse { statement, .. } => statement.is_empty(),
        Request::Sync | Request::CloseStatement { .. } => false,
        _ => true,
    }
}

/// Approximate size of a request in memory, in bytes.
pub(crate) fn weight(request: &Request) -> usize {
    const FIXED: usize = 128;
    let content = |part: &Request| match part {
        Request::Query { text } | Request::Parse { text, .. } => text.len(),
        Request::Bind { parameters, .. } => {
            parameters.iter().map(|value| 32 + value.as_ref().map_or(0, Bytes::len)).sum()
        }
        _ => 0,
    };
    request.parts().iter().map(|part| FIXED + content(part)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn query(text: &str) -> Request {
        Request::Query { text: text.to_owned() }
    }

    #[test]
    fn a_transaction_that_is_too_large_is_not_remembered() {
        let mut history = History::default();
        history.note(query("begin"), 0, || 1);
        history.note(Request::Sync, 0, || 2);
        assert_eq!(history.whole().map(<[Asked]>::len), Some(1));
        history.note(query(&"x".repeat(HISTORY_BYTES_MAX)), 0, || 3);
        assert!(history.whole().is_none());
        history.note(query("commit"), 0, || 4);
        assert!(history.whole().is_none(), "its beginning is lost");
        history.clear();
        assert_eq!(history.whole().map(<[Asked]>::len), Some(0));
    }
}
