//! The JSON of a large reply: translated part by part on other threads, as the client reads.

use super::json;
use crate::large_reply::{LargeReply, Waiting, elsewhere, no_memory};
use bytes::Bytes;
use http_body::Frame;
use memory::{Pool, Share};
use prost_reflect::MessageDescriptor;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;
use tonic::codegen::{Body, BoxFuture};

/// Parts up to this size need no memory beyond that of the reply.
const USUAL_PART_BYTES: usize = 4 << 20;
/// A part exists twice more during its translation, once in base64.
const TRANSLATION_FACTOR: usize = 3;

/// A body that ends like a complete one only if it is complete.
pub(super) struct JsonParts {
    parts: Waiting,
    state: State,
    /// For a part of unusual size.
    _share: Option<Share>,
}

enum State {
    Idle(Joined),
    Translating(BoxFuture<(Joined, Vec<u8>), Status>),
    Ended,
}

impl JsonParts {
    /// # Errors
    /// There is no memory to translate a part.
    pub(super) fn new(
        reply: LargeReply,
        output: MessageDescriptor,
        memory: &Arc<Pool>,
    ) -> Result<JsonParts, Status> {
        let part = reply.part_bytes();
        let share = (part > USUAL_PART_BYTES).then(|| memory.reserve(part * TRANSLATION_FACTOR));
        let share = share.transpose().map_err(no_memory)?;
        let state = State::Idle(Joined { output, open_list: None, is_begun: false });
        Ok(JsonParts { parts: Waiting::new(reply), state, _share: share })
    }
}

impl Body for JsonParts {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        loop {
            match std::mem::replace(&mut self.state, State::Ended) {
                State::Idle(mut joined) => match self.parts.next().transpose() {
                    Ok(Some(part)) => {
                        let translate = move || joined.add(part).map(|text| (joined, text));
                        self.state = State::Translating(Box::pin(elsewhere(translate)));
                    }
                    Ok(None) => return Poll::Ready(Some(Ok(Frame::data(joined.end())))),
                    Err(status) => return Poll::Ready(Some(Err(status))),
                },
                State::Translating(mut translating) => {
                    let Poll::Ready(done) = translating.as_mut().poll(context) else {
                        self.state = State::Translating(translating);
                        return Poll::Pending;
                    };
                    return Poll::Ready(Some(done.map(|(joined, text)| {
                        self.state = State::Idle(joined);
                        Frame::data(Bytes::from(text))
                    })));
                }
                State::Ended => return Poll::Ready(None),
            }
        }
    }
}

/// Joins the JSON of partial messages to that of the whole.
struct Joined {
    output: MessageDescriptor,
    /// The begin of the list with which the last part ended, since the next one may continue it.
    open_list: Option<String>,
    is_begun: bool,
}

impl Joined {
    fn add(&mut self, part: Bytes) -> Result<Vec<u8>, Status> {
        let (text, last_list) = json(&self.output, part)?;
        let mut inner = text.get(1..text.len() - 1).expect("an object has braces");
        let mut joined = Vec::with_capacity(text.len() + 2);
        if !std::mem::replace(&mut self.is_begun, true) {
            joined.push(b'{');
        } else if !inner.is_empty() {
            let open = self.open_list.take();
            let rest = open.as_ref().and_then(|open| inner.strip_prefix(open.as_bytes()));
            joined.extend_from_slice(if open.is_some() && rest.is_none() { b"]," } else { b"," });
            inner = rest.unwrap_or(inner);
        }
        if let Some(name) = last_list {
            inner = inner.strip_suffix(b"]").expect("a list has brackets");
            self.open_list = Some(format!("\"{name}\":["));
        }
        joined.extend_from_slice(inner);
        Ok(joined)
    }

    fn end(&self) -> Bytes {
        Bytes::from_static(match (self.is_begun, &self.open_list) {
            (false, _) => b"{}",
            (true, None) => b"}",
            (true, Some(_)) => b"]}",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::method_at;
    use super::*;
    use crate::wire::{mvccpb, pb};
    use prost::Message;

    fn joined(parts: &[pb::RangeResponse]) -> String {
        let output = method_at("/v3/kv/range").expect("a call").output();
        let mut joined = Joined { output, open_list: None, is_begun: false };
        let mut text = Vec::new();
        for part in parts {
            text.extend(joined.add(part.encode_to_vec().into()).expect("our own message"));
        }
        text.extend(joined.end());
        String::from_utf8(text).expect("text")
    }

    #[test]
    fn the_json_of_the_parts_is_that_of_the_whole() {
        let pair = |key: &'static str| mvccpb::KeyValue { key: key.into(), ..Default::default() };
        let of = |keys: &[&'static str]| pb::RangeResponse {
            kvs: keys.iter().map(|key| pair(key)).collect(),
            ..Default::default()
        };
        let header = Some(pb::ResponseHeader { revision: 7, ..Default::default() });
        let first = pb::RangeResponse { header, ..of(&["a", "b"]) };
        let last = pb::RangeResponse { more: true, count: 9, ..of(&["d"]) };
        let whole = pb::RangeResponse { header, more: true, count: 9, ..of(&["a", "b", "c", "d"]) };
        let end = pb::RangeResponse { more: true, count: 9, ..of(&[]) };
        let text = joined(&[whole]);
        let pairs = r#"{"key":"YQ=="},{"key":"Yg=="},{"key":"Yw=="},{"key":"ZA=="}"#;
        let header = r#""header":{"revision":"7"}"#;
        assert_eq!(text, format!(r#"{{{header},"kvs":[{pairs}],"more":true,"count":"9"}}"#));
        assert_eq!(joined(&[first.clone(), of(&["c"]), last]), text);
        assert_eq!(joined(&[first, of(&["c", "d"]), of(&[]), end]), text);
        assert_eq!(joined(&[]), "{}");
        assert_eq!(joined(&[of(&["a"]), of(&["b"])]), r#"{"kvs":[{"key":"YQ=="},{"key":"Yg=="}]}"#);
    }
}
