//! Maelstrom's four services (its `doc/services.md`), which a program's nodes may call.
//!
//! `seq-kv` and `lww-kv` use the freedom that their models give: they serve old values.

use std::collections::{BTreeMap, VecDeque};

use protocol::{Chance, ErrorCode, Rng};
use serde_json::{Value, json};

use super::process::Envelope;

pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// Old versions of a key that `seq-kv` keeps.
const VERSIONS_MAX: usize = 32;

/// Replicas of `lww-kv`.
const REPLICAS: usize = 5;

pub(super) struct Services {
    random: Rng,
    /// Counts the requests to all services.
    clock: u64,
    linearizable: BTreeMap<String, Value>,
    /// Each key's versions, oldest first.
    sequential: BTreeMap<String, VecDeque<Version>>,
    /// The time of the state that each caller of `seq-kv` has seen last.
    seen: BTreeMap<String, u64>,
    /// Each key's version at each replica.
    last_write_wins: BTreeMap<String, [Version; REPLICAS]>,
}

#[derive(Clone, Default)]
struct Version {
    time: u64,
    value: Option<Value>,
}

/// What a request does to a register.
struct Applied {
    reply: Value,
    written: Option<Value>,
}

impl Services {
    pub(super) fn new(random: Rng) -> Services {
        Services {
            random,
            clock: 0,
            linearizable: BTreeMap::new(),
            sequential: BTreeMap::new(),
            seen: BTreeMap::new(),
            last_write_wins: BTreeMap::new(),
        }
    }

    /// The answer, or `None` if the receiver is no service.
    pub(super) fn answer(&mut self, request: &Envelope) -> Option<Envelope> {
        let Envelope { src, dest, body } = request;
        let key = body["key"].to_string();
        self.clock += 1;
        let mut reply = match dest.as_str() {
            "lin-tso" if request.kind() == "ts" => json!({"type": "ts_ok", "ts": self.clock}),
            "lin-tso" => error(ErrorCode::NOT_SUPPORTED, "lin-tso knows only ts"),
            "lin-kv" => {
                let Applied { reply, written } = apply(body, self.linearizable.get(&key));
                self.linearizable.extend(written.map(|value| (key, value)));
                reply
            }
            "seq-kv" => self.sequential(src, key, body),
            "lww-kv" => self.last_write_wins(key, body),
            _ => return None,
        };
        reply["in_reply_to"] = body["msg_id"].clone();
        Some(Envelope { src: dest.clone(), dest: src.clone(), body: reply })
    }

    /// A read sees any state from its caller's last one on. Everything else sees the newest.
    fn sequential(&mut self, caller: &str, key: String, body: &Value) -> Value {
        let versions = self.sequential.entry(key).or_insert_with(|| [Version::default()].into());
        let seen = self.seen.entry(caller.to_owned()).or_default();
        let oldest = versions[0].time.max(*seen);
        *seen = match body["type"] == "read" {
            true => self.random.between(oldest, self.clock),
            false => self.clock,
        };
        let version = versions.iter().rfind(|version| version.time <= *seen);
        let Applied { reply, written } = apply(body, version.and_then(|it| it.value.as_ref()));
        if written.is_some() {
            versions.push_back(Version { time: self.clock, value: written });
            versions.drain(..versions.len().saturating_sub(VERSIONS_MAX));
        }
        reply
    }

    /// One replica answers, after it may have heard from another.
    fn last_write_wins(&mut self, key: String, body: &Value) -> Value {
        let replicas = self.last_write_wins.entry(key).or_default();
        let (own, other) = (self.random.index(REPLICAS), self.random.index(REPLICAS));
        if self.random.chance(Chance::percent(70)) && replicas[other].time > replicas[own].time {
            replicas[own] = replicas[other].clone();
        }
        let Applied { reply, written } = apply(body, replicas[own].value.as_ref());
        if written.is_some() {
            replicas[own] = Version { time: self.clock, value: written };
        }
        reply
    }
}

fn apply(body: &Value, current: Option<&Value>) -> Applied {
    let writes = |kind: &str, field: &str| Applied {
        reply: json!({"type": kind}),
        written: Some(body[field].clone()),
    };
    let reply = match (body["type"].as_str().unwrap_or_default(), current) {
        ("write", _) => return writes("write_ok", "value"),
        ("cas", None) if body["create_if_not_exists"] == true => return writes("cas_ok", "to"),
        ("cas", Some(value)) if *value == body["from"] => return writes("cas_ok", "to"),
        ("cas", Some(_)) => error(ErrorCode::PRECONDITION_FAILED, "the key has another value"),
        ("read", Some(value)) => json!({"type": "read_ok", "value": value}),
        ("read" | "cas", None) => error(ErrorCode::KEY_DOES_NOT_EXIST, "the key does not exist"),
        _ => error(ErrorCode::NOT_SUPPORTED, "the store knows read, write and cas"),
    };
    Applied { reply, written: None }
}

fn error(ErrorCode(code): ErrorCode, text: &str) -> Value {
    json!({"type": "error", "code": code, "text": text})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(services: &mut Services, node: &str, service: &str, body: Value) -> Value {
        let request = Envelope { src: node.to_owned(), dest: service.to_owned(), body };
        services.answer(&request).unwrap().body
    }

    /// n1 writes 1, 2, 3, …, and after each write `reader` reads.
    fn reads(service: &str, reader: &str) -> Vec<u64> {
        let mut services = Services::new(Rng::from_state(1));
        let round = |value: u64| {
            ask(&mut services, "n1", service, json!({"type": "write", "key": 0, "value": value}));
            let read = ask(&mut services, reader, service, json!({"type": "read", "key": 0}));
            read["value"].as_u64().unwrap_or(0)
        };
        (1..=100).map(round).collect()
    }

    #[test]
    fn each_store_is_as_weak_as_its_model_allows() {
        let newest: Vec<u64> = (1..=100).collect();
        assert_eq!(reads("lin-kv", "n2"), newest);
        assert_eq!(reads("seq-kv", "n1"), newest);
        let stale = reads("seq-kv", "n2");
        assert!(stale != newest && stale.is_sorted());
        assert!(!reads("lww-kv", "n1").is_sorted());
    }

    #[test]
    fn a_comparison_creates_a_key_only_if_asked_to() {
        let mut services = Services::new(Rng::from_state(1));
        let mut cas = |creates: bool| {
            let body = json!({"type": "cas", "from": 0, "to": 1, "create_if_not_exists": creates});
            ask(&mut services, "n1", "lin-kv", body)["code"].as_u64()
        };
        assert_eq!([cas(false), cas(true), cas(true)], [Some(20), None, Some(22)]);
    }
}
