//! Pages of Redis' keys and their elements, from the commands that clients read them with.
//!
//! Command names are constants here, and what a viewer types is only ever an argument.

use crate::front_end::Shared;
use bytes::Bytes;
use node::data_page::{
    DataPage, EXCERPT_BYTES, check_read, excerpt, excerpt_of, from_hex, to_hex, unavailable,
};
use node::{NodeHandle, Question, ReportError, wall_now};
use redis_commands::limits::DATABASES;
use redis_commands::{Answer, Call, Ending, Surroundings};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use store::Caller;

/// What a list shows of a key's name and of a string.
const PREVIEW_BYTES: usize = 256;
/// Longer keys do not fit into an address, and cannot be opened.
const LINKED_KEY_BYTES: usize = 1024;
/// Elements that are fetched at once.
const FETCHED_ELEMENTS: usize = 10;
/// Fields that are shown of a stream's entry.
const ENTRY_FIELDS: usize = 20;

/// Reads one database for one viewer.
pub(super) struct KeyPages {
    node: NodeHandle,
    shared: Arc<Shared>,
    database: u8,
}

/// Rows for elements, and where the next ones begin.
struct Step {
    rows: Vec<Value>,
    next: Option<String>,
}

impl KeyPages {
    pub(super) fn open(
        node: NodeHandle,
        shared: Arc<Shared>,
        question: &Question,
        caller: Option<&Caller>,
    ) -> Result<KeyPages, ReportError> {
        let database: u8 = question.required("database")?;
        check_read(&node, caller, &format!("database:{database}"))?;
        if database >= DATABASES {
            return Err(ReportError::Invalid(format!("there is no database {database}")));
        }
        if let Some(shown) = shared.available.shown_by(database) {
            let why = format!("database {database} is a view: its keys are in database {shown}");
            return Err(ReportError::Invalid(why));
        }
        Ok(KeyPages { node, shared, database })
    }

    /// Answers `redis.keys?database=&pattern=&from=`. The pattern is one of SCAN.
    pub(super) async fn keys(&self, question: &Question) -> Result<Value, ReportError> {
        let pattern = question.optional("pattern")?.unwrap_or_else(|| "*".to_owned());
        let from: u64 = question.optional("from")?.unwrap_or(0);
        let (mut page, mut next) = (DataPage::begin(), self.is_used().then(|| from.to_string()));
        while !page.is_full()
            && let Some(cursor) = next.take()
        {
            let count = page.room();
            let options = [&cursor, "match", &pattern, "count", &count.to_string()];
            let scan = self.call("scan", None, &options);
            let found;
            (next, found) = scanned(self.run_one(scan).await?);
            // SCAN does not say how many keys its last step has passed.
            page.pass(next.as_ref().map_or(0, |_| count.saturating_sub(found.len())) as u64);
            let keys: Vec<Bytes> = found.iter().map(text).collect();
            self.describe(&keys).await?.into_iter().for_each(|row| page.push(row));
        }
        Ok(page.end(next))
    }

    /// Answers `redis.elements?database=&key=&from=`. The key is in hexadecimal digits.
    pub(super) async fn elements(&self, question: &Question) -> Result<Value, ReportError> {
        let key = Bytes::from(from_hex(&question.required::<String>("key")?)?);
        let keys = if self.is_used() { vec![key.clone()] } else { Vec::new() };
        let Some(about) = self.describe(&keys).await?.pop() else {
            let why = format!("database {} has no such key", self.database);
            return Err(ReportError::Invalid(why));
        };
        let from = question.optional("from")?.unwrap_or_else(|| "0".to_owned());
        let (mut page, mut next) = (DataPage::begin(), Some(from));
        while !page.is_full()
            && let Some(from) = next.take()
        {
            let step = self.step(&key, &about, &from).await?;
            step.rows.into_iter().for_each(|row| page.push(row));
            next = step.next;
        }
        let mut page = page.end(next);
        page["about"] = about;
        Ok(page)
    }

    async fn step(&self, key: &Bytes, about: &Value, from: &str) -> Result<Step, ReportError> {
        let count = FETCHED_ELEMENTS.to_string();
        let length = about["length"].as_u64().unwrap_or(0) as usize;
        let run = |name, options: &[&str]| self.run_one(self.call(name, Some(key), options));
        match about["type"].as_str().unwrap_or_default() {
            "string" => {
                let first = run("getrange", &["0", &(EXCERPT_BYTES - 1).to_string()]).await?;
                let rows = vec![json!({ "value": excerpt_of(&text(&first), length) })];
                Ok(Step { rows, next: None })
            }
            "hash" => {
                let (next, found) = scanned(run("hscan", &[from, "count", &count]).await?);
                Ok(Step { rows: found.as_chunks::<2>().0.iter().map(named).collect(), next })
            }
            "set" => {
                let (next, found) = scanned(run("sscan", &[from, "count", &count]).await?);
                let rows = found.iter().map(|member| json!({ "value": shown(member) })).collect();
                Ok(Step { rows, next })
            }
            "stream" => {
                let found = items(run("xrange", &[from, "+", "count", &count]).await?);
                let rows: Vec<Value> = found.into_iter().map(entry).collect();
                let last = rows.get(FETCHED_ELEMENTS - 1).and_then(|row| row["id"].as_str());
                Ok(Step { next: last.map(|id| format!("({id}")), rows })
            }
            kind @ ("list" | "zset") => {
                let invalid = |_| ReportError::Invalid(format!("from cannot be {from:?}"));
                let first = from.parse::<u32>().map_err(invalid)? as usize;
                let (end, last) = (first + FETCHED_ELEMENTS, first + FETCHED_ELEMENTS - 1);
                let last = last.to_string();
                let rows = if kind == "list" {
                    let found = (first..).zip(items(run("lrange", &[from, &last]).await?));
                    found.map(|(at, one)| json!({ "id": at, "value": shown(&one) })).collect()
                } else {
                    let found = items(run("zrange", &[from, &last, "withscores"]).await?);
                    found.as_chunks::<2>().0.iter().map(named).collect()
                };
                Ok(Step { rows, next: (end < length).then(|| end.to_string()) })
            }
            _ => Ok(Step { rows: Vec::new(), next: None }),
        }
    }

    /// A row for each key that is still there.
    async fn describe(&self, keys: &[Bytes]) -> Result<Vec<Value>, ReportError> {
        let kinds = self.run(keys.iter().map(|key| self.call("type", Some(key), &[])).collect());
        let kinds: Vec<Bytes> = kinds.await?.iter().map(text).collect();
        let last = (PREVIEW_BYTES - 1).to_string();
        let calls = keys.iter().zip(&kinds).flat_map(|(key, kind)| {
            let preview = if *kind == "string" { "getrange" } else { "exists" };
            let range: &[&str] = if *kind == "string" { &["0", &last] } else { &[] };
            let call = |name, options| self.call(name, Some(key), options);
            [call("pttl", &[]), call(length_command(kind), &[]), call(preview, range)]
        });
        let answers = self.run(calls.collect()).await?;
        let described = keys.iter().zip(&kinds).zip(answers.as_chunks::<3>().0);
        let present = described.filter(|((_, kind), _)| **kind != "none");
        let rows = present.map(|((key, kind), answers)| {
            let length = number(&answers[1]);
            let preview = || excerpt_of(&text(&answers[2]), length.unwrap_or(0));
            json!({
                "key": excerpt_of(&key[..key.len().min(PREVIEW_BYTES)], key.len()),
                "hex": (key.len() <= LINKED_KEY_BYTES).then(|| to_hex(key)),
                "type": String::from_utf8_lossy(kind),
                "ttl_ms": number(&answers[0]),
                "length": length,
                "value": (*kind == "string").then(preview),
            })
        });
        Ok(rows.collect())
    }

    /// Looking at the keys founds no group for them.
    fn is_used(&self) -> bool {
        self.shared.available.is_available(self.database)
            || self.shared.group.known(&self.node).is_some()
    }

    fn call(&self, name: &'static str, key: Option<&Bytes>, options: &[&str]) -> Call {
        let options = options.iter().map(|option| Bytes::copy_from_slice(option.as_bytes()));
        let arguments = [Bytes::from(name)].into_iter().chain(key.cloned()).chain(options);
        Call { database: self.database, arguments: arguments.collect() }
    }

    async fn run_one(&self, call: Call) -> Result<Answer, ReportError> {
        match self.run(vec![call]).await?.pop() {
            Some(Answer::Error(why)) => Err(ReportError::Invalid(why)),
            answer => Ok(answer.unwrap_or(Answer::Null)),
        }
    }

    /// Reads on a thread of its own, from this member's copy or another's. Nothing goes to the log.
    async fn run(&self, calls: Vec<Call>) -> Result<Vec<Answer>, ReportError> {
        if calls.is_empty() {
            return Ok(Vec::new());
        }
        let (group, available) = (&self.shared.group, Arc::clone(&self.shared.available));
        let ending = if available.is_available(self.database) {
            available.opens().await.map_err(unavailable)?;
            let read =
                move |node: &NodeHandle, stop: &Arc<AtomicBool>| available.read(node, &calls, stop);
            group.answers(&self.node, true, read).await
        } else {
            let (id, clock) = (group.caught_up(&self.node).await, Arc::clone(&group.clock));
            let id = id.map_err(unavailable)?;
            let read = move |node: &NodeHandle, stop: &Arc<AtomicBool>| {
                let reader = structures::Reader::open(node.engine(), id)?;
                let beside = Surroundings {
                    since_applied_ms: clock.since_applied_ms(node, id, &reader),
                    wall_ms: wall_now().0,
                    stop: Some(stop),
                    ..Surroundings::default()
                };
                redis_commands::read(&reader, &calls, &beside).map(Ok)
            };
            group.answers(&self.node, true, read).await
        };
        match ending.map_err(unavailable)? {
            Ending::Done(answers) => Ok(answers),
            _ => Err(unavailable("these values are too large to be read at once")),
        }
    }
}

fn length_command(kind: &[u8]) -> &'static str {
    match kind {
        b"hash" => "hlen",
        b"list" => "llen",
        b"set" => "scard",
        b"zset" => "zcard",
        b"stream" => "xlen",
        _ => "strlen",
    }
}

fn text(answer: &Answer) -> Bytes {
    match answer {
        Answer::Status(text) | Answer::Text(text) | Answer::Decimal(text) => text.clone(),
        Answer::Double(number) => number.to_string().into(),
        _ => Bytes::new(),
    }
}

/// `None` for an error or a negative number.
fn number(answer: &Answer) -> Option<usize> {
    let Answer::Integer(number) = answer else { return None };
    usize::try_from(*number).ok()
}

fn items(answer: Answer) -> Vec<Answer> {
    match answer {
        Answer::List(items) | Answer::Map(items) | Answer::Pairs(items) => items,
        _ => Vec::new(),
    }
}

/// The next cursor of a scan, if it goes on, and what it has found.
fn scanned(answer: Answer) -> (Option<String>, Vec<Answer>) {
    let mut parts = items(answer).into_iter();
    let cursor = parts.next().map(|cursor| String::from_utf8_lossy(&text(&cursor)).into_owned());
    (cursor.filter(|cursor| cursor != "0"), parts.next().map(items).unwrap_or_default())
}

fn shown(answer: &Answer) -> Value {
    excerpt(&text(answer))
}

fn named([name, value]: &[Answer; 2]) -> Value {
    json!({ "name": shown(name), "value": shown(value) })
}

fn entry(entry: Answer) -> Value {
    let mut parts = items(entry).into_iter();
    let id = parts.next().map(|id| String::from_utf8_lossy(&text(&id)).into_owned());
    let short = |field: &Answer| {
        let field = text(field);
        excerpt_of(&field[..field.len().min(PREVIEW_BYTES)], field.len())
    };
    let fields = parts.next().map(items).unwrap_or_default();
    let pairs = fields.as_chunks::<2>().0.iter().take(ENTRY_FIELDS);
    let pairs: Vec<Value> = pairs.map(|pair| json!([short(&pair[0]), short(&pair[1])])).collect();
    json!({ "id": id, "fields": pairs })
}
