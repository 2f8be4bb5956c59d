//! The second pass: the commands that build a key. Its TTL comes last, so that it cannot expire
//! halfway and come back without one.

use std::rc::Rc;

use rdb::{FileReader, Id, Item, Key, Text};

use super::target::Target;
use super::value_chunks::{each_chunk, is_of_stream};
use crate::failure::Result;
use crate::limits::CHUNK_ITEMS;

struct Loader<'a> {
    target: &'a mut Target,
    key: &'a Rc<Key>,
    /// The group and the consumer of the next pending entry.
    group: Text,
    consumer: Text,
    /// Entries that only stand for pending ones.
    placeholders: usize,
    last_placeholder: Id,
}

pub(super) fn key(target: &mut Target, reader: &mut FileReader<'_>, key: &Rc<Key>) -> Result<()> {
    let (group, consumer, last_placeholder) = (Text::new(), Text::new(), Id::default());
    let mut loader = Loader { target, key, group, consumer, placeholders: 0, last_placeholder };
    let (mut is_begun, mut is_stream) = (false, false);
    let date = key.expires_ms.map(|date_ms| date_ms.to_string());
    each_chunk(reader, &mut |chunk| {
        if let [Item::String(text)] = &chunk[..] {
            return match &date {
                Some(date) => loader.write(b"SET", &[text, b"PXAT", date.as_bytes()]),
                None => loader.write(b"SET", &[text]),
            };
        }
        if !std::mem::replace(&mut is_begun, true) {
            loader.write(b"DEL", &[])?;
        }
        is_stream = is_of_stream(&chunk[0]);
        match is_stream {
            true => chunk.into_iter().try_for_each(|item| loader.group_item(item)),
            false => loader.elements(&chunk),
        }
    })?;
    if is_stream {
        loader.drop_placeholders()?;
        each_chunk(reader, &mut |chunk| chunk.iter().try_for_each(|item| loader.entry(item)))?;
    }
    match date {
        Some(date) if is_begun => loader.write(b"PEXPIREAT", &[date.as_bytes()]),
        _ => Ok(()),
    }
}

impl Loader<'_> {
    fn write(&mut self, command: &[u8], arguments: &[&[u8]]) -> Result<()> {
        self.target.write(self.key, &[&[command, &self.key.name], arguments].concat())
    }

    fn elements(&mut self, chunk: &[Item]) -> Result<()> {
        let scores = chunk.iter().filter_map(|item| match item {
            Item::Scored { score, .. } => Some(format!("{score:?}")),
            _ => None,
        });
        let (scores, mut arguments): (Vec<String>, Vec<&[u8]>) = (scores.collect(), Vec::new());
        for (place, item) in chunk.iter().enumerate() {
            match item {
                Item::Element(text) | Item::Member(text) => arguments.push(text),
                Item::Field { name, value, .. } => arguments.extend([&name[..], value]),
                Item::Scored { member, .. } => arguments.extend([scores[place].as_bytes(), member]),
                _ => unreachable!("the items of a value have one type"),
            }
        }
        let command: &[u8] = match chunk[0] {
            Item::Element(_) => b"RPUSH",
            Item::Member(_) => b"SADD",
            Item::Field { .. } => b"HSET",
            _ => b"ZADD",
        };
        self.write(command, &arguments)?;
        for item in chunk {
            if let Item::Field { name, expires_ms: Some(date_ms), .. } = item {
                let date = date_ms.to_string();
                self.write(b"HPEXPIREAT", &[date.as_bytes(), b"FIELDS", b"1", name])?;
            }
        }
        Ok(())
    }

    /// Groups are built before the entries. XCLAIM makes only an existing entry pending, and the
    /// stream may have lost the real one, so each gets a placeholder.
    fn group_item(&mut self, item: Item) -> Result<()> {
        let (key, stream) = (self.key, &self.key.name[..]);
        match item {
            Item::Group { name, last, read } => {
                let (last, read) =
                    (last.to_string(), read.map_or("-1".into(), |it| it.to_string()));
                let start: [&[u8]; 5] = [b"XGROUP", b"CREATE", stream, &name, last.as_bytes()];
                let options: [&[u8]; 3] = [b"MKSTREAM", b"ENTRIESREAD", read.as_bytes()];
                self.target.write(key, &[&start[..], &options].concat())?;
                self.group = name;
            }
            Item::Consumer { name, .. } => {
                self.target
                    .write(key, &[b"XGROUP", b"CREATECONSUMER", stream, &self.group, &name])?;
                self.consumer = name;
            }
            Item::Pending { id, delivered_ms, deliveries } => {
                if id <= self.last_placeholder || self.placeholders == CHUNK_ITEMS {
                    self.drop_placeholders()?;
                }
                (self.placeholders, self.last_placeholder) = (self.placeholders + 1, id);
                self.write(b"XADD", &[id.to_string().as_bytes(), b"", b""])?;
                let rest =
                    format!("0 {id} TIME {delivered_ms} RETRYCOUNT {deliveries} FORCE JUSTID");
                let words = [b"XCLAIM", stream, &self.group, &self.consumer].into_iter();
                let words: Vec<_> = words.chain(rest.split(' ').map(str::as_bytes)).collect();
                self.target.write(key, &words)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// Their pending entries stay.
    fn drop_placeholders(&mut self) -> Result<()> {
        if std::mem::take(&mut self.placeholders) > 0 {
            self.last_placeholder = Id::default();
            self.write(b"XTRIM", &[b"MAXLEN", b"0"])?;
            self.write(b"XSETID", &[b"0-0"])?;
        }
        Ok(())
    }

    fn entry(&mut self, item: &Item) -> Result<()> {
        match item {
            Item::Entry { id, pairs } => {
                let id = id.to_string();
                let arguments = [id.as_bytes()].into_iter().chain(pairs.iter().map(Vec::as_slice));
                self.write(b"XADD", &arguments.collect::<Vec<_>>())
            }
            Item::Marks(rdb::StreamMarks { length, last, deleted, added }) => {
                if *length == 0 {
                    self.write(b"XADD", &[b"MAXLEN", b"0", b"0-1", b"", b""])?;
                }
                let arguments = format!("{last} ENTRIESADDED {added} MAXDELETEDID {deleted}");
                self.write(b"XSETID", &arguments.split(' ').map(str::as_bytes).collect::<Vec<_>>())
            }
            _ => Ok(()),
        }
    }
}
