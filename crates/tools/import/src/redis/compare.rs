//! The third pass: reads that prove a key equal. Each element must be there, and the key must have
//! no more than these. What expires meanwhile may be missing.

use std::rc::Rc;

use rdb::{FileReader, Id, Item, Key, StreamMarks, Text};

use super::connection::Reply;
use super::target::{Expectation, Target};
use super::value_chunks::{each_chunk, is_of_stream};
use crate::failure::Result;
use crate::limits::{EXPIRY_TOLERANCE_MS, RETRY_TIME};

struct Comparer<'a> {
    target: &'a mut Target,
    key: &'a Rc<Key>,
    /// The command that counts the elements, and their number so far.
    counter: Option<&'static [u8]>,
    count: i64,
    /// Fields that may expire before they are counted.
    expiring: i64,
    groups: Vec<Group>,
    consumer: Text,
}

struct Group {
    name: Text,
    last: Id,
    read: Option<u64>,
    consumers: i64,
    pending: i64,
    /// Released entries join a real consumer with an empty name.
    has_unnamed: bool,
}

pub(super) fn key(target: &mut Target, reader: &mut FileReader<'_>, key: &Rc<Key>) -> Result<()> {
    let (groups, consumer) = (Vec::new(), Text::new());
    let mut it = Comparer { target, key, counter: None, count: 0, expiring: 0, groups, consumer };
    each_chunk(reader, &mut |chunk| match is_of_stream(&chunk[0]) {
        true => it.stream(chunk),
        false => it.elements(chunk),
    })?;
    if let Some(counter) = it.counter {
        let counts = it.count - it.expiring..=it.count;
        it.expect(&[counter, &key.name], "its length", 0, move |reply, _| {
            reply.integer().is_some_and(|count| counts.contains(&count))
        })?;
    }
    if it.counter.is_some_and(|counter| counter == b"XLEN") {
        it.groups()?;
    }
    let (expires_ms, may_be_gone) = (key.expires_ms, it.expiring > 0 && it.expiring == it.count);
    it.expect(&[b"PEXPIRETIME", &key.name], "its TTL", 0, move |reply, _| {
        is_date(reply, expires_ms) || may_be_gone && *reply == Reply::Integer(-2)
    })
}

impl Comparer<'_> {
    fn expect(
        &mut self,
        words: &[&[u8]],
        subject: &'static str,
        bytes: usize,
        holds: impl FnOnce(&Reply, i64) -> bool + 'static,
    ) -> Result<()> {
        self.target.read(self.key, words, Expectation { subject, bytes, holds: Box::new(holds) })
    }

    fn elements(&mut self, chunk: Vec<Item>) -> Result<()> {
        let (key, chunk) = (self.key, Rc::<[Item]>::from(chunk));
        let (first, count) = (self.count, chunk.len() as i64);
        let (range, bytes) = ([first, first + count - 1], chunk.iter().map(Item::bytes).sum());
        let range = range.map(|index| index.to_string());
        let names = chunk.iter().filter_map(|item| match item {
            Item::Member(name) | Item::Field { name, .. } | Item::Scored { member: name, .. } => {
                Some(&name[..])
            }
            _ => None,
        });
        let (command, counter, arguments): (&[u8], &[u8], Vec<&[u8]>) = match &chunk[0] {
            Item::String(_) => {
                let chunk = Rc::clone(&chunk);
                let holds = move |reply: &Reply, now_ms| agrees(&chunk[0], reply, now_ms);
                return self.expect(&[b"GET", &key.name], "its value", bytes, holds);
            }
            Item::Element(_) => (b"LRANGE", b"LLEN", range.iter().map(String::as_bytes).collect()),
            Item::Member(_) => (b"SMISMEMBER", b"SCARD", names.collect()),
            Item::Field { .. } => (b"HMGET", b"HLEN", names.collect()),
            _ => (b"ZMSCORE", b"ZCARD", names.collect()),
        };
        (self.counter, self.count) = (Some(counter), first + count);
        let words = [&[command, &key.name], &arguments[..]].concat();
        self.expect(&words, "its elements", bytes, each(&chunk, agrees))?;
        let dates = chunk.iter().filter_map(field_date);
        if dates.clone().next().is_none() {
            return Ok(());
        }
        let soon_ms = self.target.now_ms() + RETRY_TIME.as_millis() as i64;
        self.expiring += dates.filter(|date_ms| *date_ms < soon_ms).count() as i64;
        let count = count.to_string();
        let words =
            [&[b"HPEXPIRETIME", &key.name[..], b"FIELDS", count.as_bytes()], &arguments[..]];
        let holds = each(&chunk, |item, reply, expired_ms| {
            has_expired(item, expired_ms) || is_date(reply, field_date(item))
        });
        self.expect(&words.concat(), "the TTLs of its fields", 0, holds)
    }

    fn stream(&mut self, mut chunk: Vec<Item>) -> Result<()> {
        let key = self.key;
        let rest =
            chunk.split_off(chunk.partition_point(|item| matches!(item, Item::Entry { .. })));
        if let (Some(Item::Entry { id: first, .. }), Some(Item::Entry { id: last, .. })) =
            (chunk.first(), chunk.last())
        {
            let (first, last) = (first.to_string(), last.to_string());
            let words = [b"XRANGE", &key.name[..], first.as_bytes(), last.as_bytes()];
            let bytes = chunk.iter().map(Item::bytes).sum();
            self.expect(&words, "its entries", bytes, each(&chunk.into(), agrees))?;
        }
        for item in rest {
            match (item, self.groups.last_mut()) {
                (Item::Marks(marks), _) => self.marks(marks)?,
                (Item::Group { name, last, read }, _) => {
                    let group =
                        Group { name, last, read, consumers: 0, pending: 0, has_unnamed: false };
                    self.groups.push(group);
                }
                (Item::Consumer { name, .. }, Some(group)) => {
                    group.consumers += i64::from(!(name.is_empty() && group.has_unnamed));
                    group.has_unnamed |= name.is_empty();
                    self.consumer = name;
                }
                (Item::Pending { id, deliveries, .. }, Some(group)) => {
                    group.pending += 1;
                    let (group, id, owner) =
                        (group.name.clone(), id.to_string(), self.consumer.clone());
                    let words =
                        [b"XPENDING", &key.name[..], &group, id.as_bytes(), id.as_bytes(), b"1"];
                    self.expect(&words, "a pending entry", owner.len(), move |reply, _| {
                        let entry = reply.list().first().map(Reply::list);
                        matches!(entry, Some([_, consumer, _, count])
                            if consumer.text() == owner && is_count(count, Some(deliveries)))
                    })?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn marks(&mut self, marks: StreamMarks) -> Result<()> {
        (self.counter, self.count) = (Some(&b"XLEN"[..]), marks.length.cast_signed());
        let key = self.key;
        self.expect(&[b"XINFO", b"STREAM", &key.name], "its last id", 0, move |reply, _| {
            is_id(reply.field("last-generated-id"), marks.last)
                && is_id(reply.field("max-deleted-entry-id"), marks.deleted)
                && is_count(reply.field("entries-added"), Some(marks.added))
        })
    }

    fn groups(&mut self) -> Result<()> {
        let (key, groups) = (self.key, std::mem::take(&mut self.groups));
        let is_equal = |(group, reply): (&Group, &Reply)| {
            reply.field("name").text() == group.name
                && is_id(reply.field("last-delivered-id"), group.last)
                && is_count(reply.field("entries-read"), group.read)
                && reply.field("consumers").integer() == Some(group.consumers)
                && reply.field("pending").integer() == Some(group.pending)
        };
        self.expect(&[b"XINFO", b"GROUPS", &key.name], "its groups", 0, move |reply, _| {
            reply.list().len() == groups.len() && groups.iter().zip(reply.list()).all(is_equal)
        })
    }
}

/// Judges a reply that has one part for each item.
fn each(
    chunk: &Rc<[Item]>,
    holds: fn(&Item, &Reply, i64) -> bool,
) -> impl FnOnce(&Reply, i64) -> bool + 'static {
    let chunk = Rc::clone(chunk);
    move |reply, expired_ms| {
        let mut pairs = chunk.iter().zip(reply.list());
        reply.list().len() == chunk.len() && pairs.all(|(item, part)| holds(item, part, expired_ms))
    }
}

fn agrees(item: &Item, reply: &Reply, expired_ms: i64) -> bool {
    match (item, reply) {
        (
            Item::String(text) | Item::Element(text) | Item::Field { value: text, .. },
            Reply::Text(found),
        ) => text == found,
        (Item::Field { .. }, Reply::Nil) => has_expired(item, expired_ms),
        (Item::Member(_), Reply::Integer(1)) => true,
        (Item::Scored { score, .. }, _) => reply.parsed() == Some(*score),
        (Item::Entry { id, pairs }, Reply::List(parts)) => {
            matches!(&parts[..], [found, texts]
                if is_id(found, *id) && texts.list().iter().map(Reply::text).eq(pairs))
        }
        _ => false,
    }
}

fn field_date(item: &Item) -> Option<i64> {
    if let Item::Field { expires_ms, .. } = item { *expires_ms } else { None }
}

fn has_expired(item: &Item, expired_ms: i64) -> bool {
    field_date(item).is_some_and(|date_ms| date_ms <= expired_ms)
}

fn is_date(reply: &Reply, expires_ms: Option<i64>) -> bool {
    match (reply.integer(), expires_ms) {
        (Some(found @ 0..), Some(date_ms)) => found.abs_diff(date_ms) <= EXPIRY_TOLERANCE_MS,
        (found, None) => found == Some(-1),
        _ => false,
    }
}

fn is_id(reply: &Reply, id: Id) -> bool {
    reply.text() == id.to_string().as_bytes()
}

fn is_count(reply: &Reply, count: Option<u64>) -> bool {
    reply.integer() == count.map(u64::cast_signed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Reply {
        Reply::Text(text.into())
    }

    #[test]
    fn an_item_agrees_only_with_its_own_reply() {
        let entry =
            |id, value| Reply::List(vec![text(id), Reply::List(vec![text("f"), text(value)])]);
        let pairs = vec![b"f".to_vec(), b"v".to_vec()];
        let field = |expires_ms| Item::Field { name: vec![], value: b"v".to_vec(), expires_ms };
        for (item, right, wrong) in [
            (Item::String(vec![]), text(""), vec![Reply::Nil, text("a")]),
            (Item::Member(vec![]), Reply::Integer(1), vec![Reply::Integer(0)]),
            (
                Item::Scored { member: vec![], score: 1e21 },
                text("1e+21"),
                vec![Reply::Nil, text("1")],
            ),
            (field(Some(101)), text("v"), vec![Reply::Nil, text("w")]),
            (field(Some(100)), Reply::Nil, vec![text("w")]),
            (
                Item::Entry { id: Id { ms: 1, sequence: 2 }, pairs },
                entry("1-2", "v"),
                vec![entry("1-3", "v"), entry("1-2", "w")],
            ),
        ] {
            assert!(agrees(&item, &right, 100), "{item:?}");
            assert!(!wrong.iter().any(|reply| agrees(&item, reply, 100)), "{item:?}");
        }
    }

    #[test]
    fn a_lost_or_added_ttl_is_a_difference() {
        let [none, missing, date] = [-1, -2, 1_000_000].map(Reply::Integer);
        assert!(is_date(&none, None) && is_date(&date, Some(999_000)));
        assert!(!is_date(&none, Some(1)) && !is_date(&missing, None) && !is_date(&date, None));
        assert!(!is_date(&date, Some(900_000)));
    }
}
