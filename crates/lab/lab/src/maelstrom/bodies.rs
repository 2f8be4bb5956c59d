//! Operations and replies as the bodies of Maelstrom's messages (its `doc/workloads.md`).
//!
//! A reply is read by its fields, not by its type, so that any node can answer without knowing the
//! request. Beyond Maelstrom: `delete`, the operations of the course, and the field `redirect` of
//! error 11.
//!
//! Maelstrom's transactions have numbers as keys, and programs rely on that. A key of a
//! transaction therefore travels as the number that its bytes spell: `x` as 120.

use std::collections::BTreeMap;

use protocol::{Access, ErrorCode, KeyOffset, LogRecord, NodeId, Operation, Reply, Value};
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

/// The body of a request, without its `msg_id`. `None` if programs cannot be asked this.
pub(super) fn of_operation(operation: &Operation) -> Option<Json> {
    Some(match operation {
        Operation::Read { key } => json!({"type": "read", "key": key}),
        Operation::Write { key, value } => json!({"type": "write", "key": key, "value": value}),
        Operation::Cas { key, from, to } => {
            json!({"type": "cas", "key": key, "from": from, "to": to})
        }
        Operation::Delete { key } => json!({"type": "delete", "key": key}),
        Operation::Echo(value) => json!({"type": "echo", "echo": value}),
        Operation::Generate => json!({"type": "generate"}),
        Operation::Broadcast(message) => json!({"type": "broadcast", "message": message}),
        Operation::Add(element) => json!({"type": "add", "element": element}),
        Operation::Remove(element) => json!({"type": "remove", "element": element}),
        Operation::Increment(delta) => json!({"type": "add", "delta": delta}),
        Operation::ReadAll => json!({"type": "read"}),
        Operation::Transaction(accesses) => json!({"type": "txn", "txn": of_accesses(accesses)}),
        Operation::Send { key, value } => json!({"type": "send", "key": key, "msg": value}),
        Operation::Poll(offsets) => json!({"type": "poll", "offsets": by_key(offsets)}),
        Operation::CommitOffsets(offsets) => {
            json!({"type": "commit_offsets", "offsets": by_key(offsets)})
        }
        Operation::ListOffsets(keys) => json!({"type": "list_committed_offsets", "keys": keys}),
        Operation::Other { name, arguments } => match (name.as_str(), &arguments[..]) {
            ("leader", []) => json!({"type": name}),
            ("count", documents) => json!({"type": name, "documents": documents}),
            ("move", [key, group]) => json!({"type": name, "key": key, "group": group}),
            ("transfer", [from, to, amount]) => {
                json!({"type": name, "from": from, "to": to, "amount": amount})
            }
            _ => return None,
        },
    })
}

/// The reverse of [`of_operation`].
pub(super) fn operation(body: &Json) -> Option<Operation> {
    let field = |name| Value::deserialize(&body[name]).ok();
    Some(match body["type"].as_str()? {
        "read" if body.get("key").is_none() => Operation::ReadAll,
        "read" => Operation::Read { key: field("key")? },
        "write" => Operation::Write { key: field("key")?, value: field("value")? },
        "cas" => Operation::Cas { key: field("key")?, from: field("from")?, to: field("to")? },
        "delete" => Operation::Delete { key: field("key")? },
        "echo" => Operation::Echo(field("echo")?),
        "generate" => Operation::Generate,
        "broadcast" => Operation::Broadcast(field("message")?),
        "add" if body.get("delta").is_some() => Operation::Increment(body["delta"].as_i64()?),
        "add" => Operation::Add(field("element")?),
        "txn" => Operation::Transaction(accesses(&body["txn"])?),
        "send" => Operation::Send { key: field("key")?, value: field("msg")? },
        "poll" => Operation::Poll(offsets(&body["offsets"])?),
        "commit_offsets" => Operation::CommitOffsets(offsets(&body["offsets"])?),
        "list_committed_offsets" => Operation::ListOffsets(Vec::deserialize(&body["keys"]).ok()?),
        _ => return None,
    })
}

/// The body of a reply, without its `in_reply_to`.
pub(super) fn of_reply(reply: &Reply) -> Json {
    match reply {
        Reply::Done => json!({"type": "ok"}),
        Reply::Value(value) => json!({"type": "ok", "value": value}),
        Reply::Offset(offset) => json!({"type": "send_ok", "offset": offset}),
        Reply::Offsets(offsets) => {
            json!({"type": "list_committed_offsets_ok", "offsets": by_key(offsets)})
        }
        Reply::Records(records) => {
            let mut logs: BTreeMap<String, Vec<Json>> = BTreeMap::new();
            for LogRecord { key, offset, value } in records {
                logs.entry(key_text(key)).or_default().push(json!([offset, value]));
            }
            json!({"type": "poll_ok", "msgs": logs})
        }
        Reply::Error(ErrorCode(code)) => json!({"type": "error", "code": code}),
        Reply::Redirect(server) => {
            json!({"type": "error", "code": ErrorCode::UNAVAILABLE.0, "redirect": server})
        }
        Reply::Values(values) => json!({"type": "ok", "value": values}),
        Reply::Transaction(accesses) => json!({"type": "txn_ok", "txn": of_accesses(accesses)}),
    }
}

/// The reverse of [`of_reply`]. `None` if the body is no reply.
pub(super) fn reply(body: &Json) -> Option<Reply> {
    let kind = body["type"].as_str()?;
    if kind == "error" {
        return Some(match body.get("redirect") {
            Some(server) => Reply::Redirect(Option::<NodeId>::deserialize(server).ok()?),
            None => Reply::Error(ErrorCode::deserialize(&body["code"]).ok()?),
        });
    }
    let has = |field| kind == "ok" && body.get(field).is_some();
    Some(match kind {
        "echo_ok" => Reply::Value(Some(scalar(body.get("echo")?))),
        "generate_ok" => Reply::Value(Some(scalar(body.get("id")?))),
        "send_ok" => Reply::Offset(body["offset"].as_u64()?),
        "list_committed_offsets_ok" => Reply::Offsets(offsets(&body["offsets"])?),
        "poll_ok" => Reply::Records(records(&body["msgs"])?),
        "txn_ok" => Reply::Transaction(accesses(&body["txn"])?),
        // Go writes an empty list as null.
        "read_ok" if body.get("messages").is_some() => Reply::Values(list(&body["messages"])),
        _ if kind == "read_ok" || has("value") => match body.get("value")? {
            Json::Null => Reply::Value(None),
            values @ Json::Array(_) => Reply::Values(list(values)),
            value => Reply::Value(Some(scalar(value))),
        },
        "ok" | "write_ok" | "cas_ok" | "delete_ok" | "commit_offsets_ok" => Reply::Done,
        "broadcast_ok" | "add_ok" | "remove_ok" => Reply::Done,
        _ => return None,
    })
}

/// Maelstrom's programs answer the read of a missing key with an error.
pub(super) fn as_answer_to(operation: &Operation, reply: Reply) -> Reply {
    match (operation, reply) {
        (Operation::Read { .. }, Reply::Error(ErrorCode::KEY_DOES_NOT_EXIST)) => Reply::Value(None),
        (_, reply) => reply,
    }
}

fn of_accesses(accesses: &[Access]) -> Json {
    let triple = |access: &Access| match access {
        Access::Read { key, found } if found.is_empty() => json!(["r", as_number(key), null]),
        Access::Read { key, found } => json!(["r", as_number(key), found]),
        Access::Write { key, value } => json!(["w", as_number(key), value]),
        Access::Append { key, value } => json!(["append", as_number(key), value]),
    };
    accesses.iter().map(triple).collect()
}

fn accesses(json: &Json) -> Option<Vec<Access>> {
    let access = |triple: &Json| {
        let [function, key, value] = &triple.as_array()?[..] else { return None };
        let key = as_name(scalar(key));
        Some(match function.as_str()? {
            "r" => Access::Read { key, found: list(value) },
            "w" => Access::Write { key, value: scalar(value) },
            "append" => Access::Append { key, value: scalar(value) },
            _ => return None,
        })
    };
    json.as_array()?.iter().map(access).collect()
}

fn as_number(key: &Value) -> Value {
    match key {
        Value::Text(name) if is_short_name(name) => {
            Value::Number(name.bytes().fold(0, |number, byte| number << 8 | i64::from(byte)))
        }
        _ => key.clone(),
    }
}

/// The reverse of [`as_number`].
fn as_name(key: Value) -> Value {
    let Value::Number(number) = key else { return key };
    let bytes = number.to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    String::from_utf8(bytes).ok().filter(|name| is_short_name(name)).map_or(key, Value::Text)
}

/// Six bytes fit the numbers of JavaScript too.
fn is_short_name(text: &str) -> bool {
    text.len() <= 6
        && text.starts_with(|first: char| first.is_ascii_lowercase())
        && text.bytes().all(|byte| byte.is_ascii_graphic())
}

/// Null is the empty list, and a single value a list of one.
fn list(json: &Json) -> Vec<Value> {
    match json {
        Json::Null => Vec::new(),
        Json::Array(values) => values.iter().map(scalar).collect(),
        value => vec![scalar(value)],
    }
}

/// What is neither a whole number nor a string, such as an id that is a list, becomes its JSON.
fn scalar(json: &Json) -> Value {
    Value::deserialize(json).unwrap_or_else(|_| Value::Text(json.to_string()))
}

fn key_text(key: &Value) -> String {
    match key {
        Value::Text(text) => text.clone(),
        Value::Number(number) => number.to_string(),
    }
}

fn by_key(offsets: &[KeyOffset]) -> Map<String, Json> {
    offsets.iter().map(|KeyOffset { key, offset }| (key_text(key), json!(offset))).collect()
}

fn offsets(json: &Json) -> Option<Vec<KeyOffset>> {
    let entry = |(key, offset): (&String, &Json)| {
        Some(KeyOffset { key: key.as_str().into(), offset: offset.as_u64()? })
    };
    json.as_object()?.iter().map(entry).collect()
}

fn records(json: &Json) -> Option<Vec<LogRecord>> {
    let mut records = Vec::new();
    for (key, log) in json.as_object()? {
        for (offset, value) in Vec::<(u64, Value)>::deserialize(log).ok()? {
            records.push(LogRecord { key: key.as_str().into(), offset, value });
        }
    }
    Some(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_and_replies_survive_the_trip() {
        let texts = ["read 1", "write x 2", "cas x 2 3", "delete x", "echo hi", "generate"];
        let of_logs = ["send k 1", "poll a 1 b 2", "commit-offsets k 3", "list-offsets a b"];
        let of_sets =
            ["broadcast 1", "add 2", "increment -3", "read", "txn r x w k3-1 1 append 7 2"];
        for text in texts.into_iter().chain(of_logs).chain(of_sets) {
            let asked: Operation = text.parse().unwrap();
            assert_eq!(operation(&of_operation(&asked).unwrap()), Some(asked));
        }
        let record = LogRecord { key: "k".into(), offset: 4, value: 7.into() };
        let redirect = Reply::Redirect(Some(NodeId::server(2)));
        let read = Access::Read { key: "y1".into(), found: vec![1.into(), 2.into()] };
        let lists = [Reply::Values(Vec::new()), Reply::Transaction(vec![read])];
        let others = [Reply::Done, Reply::Value(None), Reply::Records(vec![record]), redirect];
        for given in others.into_iter().chain(lists) {
            assert_eq!(reply(&of_reply(&given)), Some(given));
        }
    }

    #[test]
    fn a_transaction_has_numbers_as_keys() {
        let body = of_operation(&"txn r x append y1 5".parse().unwrap()).unwrap();
        assert_eq!(body["txn"], json!([["r", 0x78, null], ["append", 0x7931, 5]]));
    }

    #[test]
    fn a_reply_that_lacks_its_field_is_none() {
        for body in [json!({"type": "read_ok"}), json!({"type": "error"}), json!({"type": "hi"})] {
            assert_eq!(reply(&body), None, "{body}");
        }
        let id = reply(&json!({"type": "generate_ok", "id": ["n1", 4]}));
        assert_eq!(id, Some(Reply::Value(Some(r#"["n1",4]"#.into()))));
    }
}
