//! Pipelines to Quorate: one for the plain port, or one for each master at the cluster's port. The
//! commands of a key keep their order. After a failure, a target is of no further use.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{SystemTime, UNIX_EPOCH};

use rdb::{Key, Place, shown};

use super::connection::{Connection, Reply, SLOTS, malformed, refusal};
use super::server::Server;
use crate::failure::{Result, permanent};
use crate::limits::{CLOCK_TOLERANCE_MS, NAMED_MAX, PIPELINE_BYTES, PIPELINE_COMMANDS};
use crate::progress::object;

/// Errors of reads that mean a key with other contents.
const DIFFERENT: [&str; 3] = ["WRONGTYPE", "NOGROUP", "ERR no such key"];

pub(super) struct Target {
    nodes: Vec<Node>,
    /// The node of each slot. Empty at the plain port.
    owners: Vec<usize>,
    /// The one that gets all keys.
    database: Option<u64>,
    /// Quorate's clock less that of this machine.
    clock_offset_ms: i64,
    /// Commands without a reply, and the bytes that they and their expectations hold.
    awaited: usize,
    awaited_bytes: usize,
    /// All commands of the keys before this one were answered.
    pub(super) settled: Option<Place>,
    /// By the offset of their key.
    differences: BTreeMap<u64, String>,
}

struct Node {
    connection: Connection,
    database: u64,
    awaited: Vec<(Rc<Key>, Option<Expectation>)>,
}

/// What the reply to a read must be.
pub(super) struct Expectation {
    /// What differs otherwise, such as "its length".
    pub(super) subject: &'static str,
    /// About what `holds` keeps in memory.
    pub(super) bytes: usize,
    pub(super) holds: Judge,
}

/// Gets a reply, and the date up to which things may have expired.
pub(super) type Judge = Box<dyn FnOnce(&Reply, i64) -> bool>;

impl Target {
    pub(super) fn open(server: &Server) -> Result<Target> {
        let mut first = server.connect()?;
        let time = first.ask(&[b"TIME"])?;
        let time = time.list().iter().map(Reply::parsed::<u32>).collect::<Option<Vec<_>>>();
        let Some(&[seconds, micros]) = time.as_deref() else {
            return Err(first.broken(&malformed()));
        };
        let clock_offset_ms =
            i64::from(seconds) * 1000 + i64::from(micros / 1000) - local_time_ms();
        let (ranges, mut connections, mut owners) = (first.slot_ranges()?, Vec::new(), Vec::new());
        for range in ranges.iter().flatten() {
            let known = connections.iter().position(|it: &Connection| it.address == range.address);
            owners.resize(SLOTS, 0);
            owners[range.slots.clone()].fill(known.unwrap_or(connections.len()));
            if known.is_none() {
                connections.push(Connection::open(server, &range.address)?);
            }
        }
        connections.extend(ranges.is_none().then_some(first));
        let node = |connection| Node { connection, database: 0, awaited: Vec::new() };
        Ok(Target {
            nodes: connections.into_iter().map(node).collect(),
            owners,
            database: server.database,
            clock_offset_ms,
            awaited: 0,
            awaited_bytes: 0,
            settled: None,
            differences: BTreeMap::new(),
        })
    }

    pub(super) fn is_cluster(&self) -> bool {
        !self.owners.is_empty()
    }

    /// Where the key goes.
    pub(super) fn database_of(&self, key: &Key) -> u64 {
        self.database.unwrap_or(key.place.database)
    }

    pub(super) fn now_ms(&self) -> i64 {
        local_time_ms() + self.clock_offset_ms
    }

    pub(super) fn has_expired(&self, expires_ms: Option<i64>) -> bool {
        expires_ms.is_some_and(|date_ms| date_ms <= self.now_ms())
    }

    pub(super) fn count_keys(mut self, database: u64) -> Result<u64> {
        let count = |node: &mut Node| {
            node.connection.ask(&[b"SELECT", database.to_string().as_bytes()])?;
            Ok(node.connection.ask(&[b"DBSIZE"])?.integer().unwrap_or(0).unsigned_abs())
        };
        self.nodes.iter_mut().map(count).sum()
    }

    /// Passes on the name of each key, some perhaps twice.
    pub(super) fn each_key(mut self, database: u64, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        let count = PIPELINE_COMMANDS.to_string();
        for Node { connection, .. } in &mut self.nodes {
            connection.ask(&[b"SELECT", database.to_string().as_bytes()])?;
            let mut cursor = b"0".to_vec();
            loop {
                let step = connection.ask(&[b"SCAN", &cursor, b"COUNT", count.as_bytes()])?;
                let [next, keys] = step.list() else { return Err(connection.broken(&malformed())) };
                keys.list().iter().for_each(|key| visit(key.text()));
                cursor = next.text().to_vec();
                if cursor == b"0" {
                    break;
                }
            }
        }
        Ok(())
    }

    pub(super) fn load_library(mut self, code: &[u8]) -> Result<()> {
        self.nodes[0].connection.ask(&[b"FUNCTION", b"LOAD", b"REPLACE", code]).map(drop)
    }

    /// Sends a command about `key` that must succeed.
    pub(super) fn write(&mut self, key: &Rc<Key>, words: &[&[u8]]) -> Result<()> {
        self.send(key, words, None)
    }

    pub(super) fn read(&mut self, key: &Rc<Key>, words: &[&[u8]], it: Expectation) -> Result<()> {
        self.send(key, words, Some(it))
    }

    fn send(&mut self, key: &Rc<Key>, words: &[&[u8]], read: Option<Expectation>) -> Result<()> {
        let owner = if self.is_cluster() { self.owners[slot(&key.name)] } else { 0 };
        let (database, node) = (self.database_of(key), &mut self.nodes[owner]);
        if node.database != database {
            // Commands behind a refused SELECT would run in the wrong database.
            self.flush()?;
            let node = &mut self.nodes[owner];
            node.connection.ask(&[b"SELECT", database.to_string().as_bytes()])?;
            node.database = database;
            return self.send(key, words, read);
        }
        self.awaited_bytes += node.connection.queue(words) + read.as_ref().map_or(0, |it| it.bytes);
        self.awaited += 1;
        node.awaited.push((Rc::clone(key), read));
        if self.awaited >= PIPELINE_COMMANDS || self.awaited_bytes >= PIPELINE_BYTES {
            self.flush()?;
            // A pass that has found a difference must find it again after a failure.
            if self.differences.is_empty() {
                self.settled = Some(key.place);
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        (self.awaited, self.awaited_bytes) = (0, 0);
        self.nodes.iter_mut().try_for_each(|node| node.connection.flush())?;
        for node in 0..self.nodes.len() {
            for (key, expectation) in std::mem::take(&mut self.nodes[node].awaited) {
                let reply = self.nodes[node].connection.reply()?;
                self.judge(&key, reply, expectation)?;
            }
        }
        if self.differences.len() >= NAMED_MAX { self.report() } else { Ok(()) }
    }

    fn judge(&mut self, key: &Key, reply: Reply, expectation: Option<Expectation>) -> Result<()> {
        let name = || format!("key {}, offset {}", shown(&key.name), key.place.offset);
        let is_different = |why: &str| DIFFERENT.iter().any(|start| why.starts_with(start));
        match (reply, expectation) {
            (Reply::Error(why), read) if read.is_none() || !is_different(&why) => {
                return Err(refusal(why).of(name()));
            }
            (reply, Some(Expectation { subject, holds, .. })) => {
                let expired_ms = self.now_ms() + CLOCK_TOLERANCE_MS;
                if key.expires_ms.is_none_or(|ms| ms > expired_ms) && !holds(&reply, expired_ms) {
                    let line = || format!("{}: Quorate differs in {subject}", name());
                    self.differences.entry(key.place.offset).or_insert_with(line);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Waits for all replies. Fails if a read has found a difference.
    pub(super) fn finish(&mut self) -> Result<()> {
        self.flush()?;
        if self.differences.is_empty() { Ok(()) } else { self.report() }
    }

    fn report(&self) -> Result<()> {
        self.differences.values().take(NAMED_MAX).for_each(object);
        permanent("keys differ: other clients may write them, or maxmemory may evict them")
    }
}

pub(super) fn local_time_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as i64)
}

/// CRC-16 (XMODEM) of the key, or of its hash tag ("Redis cluster specification").
fn slot(key: &[u8]) -> usize {
    let opened = key.iter().position(|byte| *byte == b'{').map(|at| &key[at + 1..]);
    let tag = opened.and_then(|rest| Some(&rest[..rest.iter().position(|byte| *byte == b'}')?]));
    let bit = |sum: u16, _| if sum & 0x8000 == 0 { sum << 1 } else { sum << 1 ^ 0x1021 };
    let bytes = tag.filter(|tag| !tag.is_empty()).unwrap_or(key).iter();
    usize::from(bytes.fold(0, |sum, byte| (0..8).fold(sum ^ u16::from(*byte) << 8, bit))) % SLOTS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_those_of_redis_cluster() {
        assert_eq!([slot(b"123456789"), slot(b"foo"), slot(b"a{foo}{b}")], [0x31c3, 12182, 12182]);
        assert_ne!(slot(b"{}{foo}"), slot(b"foo"));
    }
}
