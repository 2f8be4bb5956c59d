//! The payloads of DUMP and RESTORE. The plainest form of each type is written, which all versions
//! of Redis read that have its features. Not here: the encodings that are read (`rdb`).

use crate::data_types::sorted_sets::Scored;
use crate::failure::{Result, refuse};
use crate::limits::RESTORED_BYTES_MAX;
use bytes::Bytes;
use rdb::{HASH_WITH_TTLS, Item, Payload, Problem, opcode, put_length, put_text, seal};
use std::ops::ControlFlow;

pub(crate) enum Loaded {
    String(Bytes),
    List(Vec<Bytes>),
    Set(Vec<Bytes>),
    /// Fields and values in turn.
    Hash(Vec<Bytes>),
    /// Fields with their values, and the dates at which some of them expire.
    HashWithTtls(Vec<(Bytes, Bytes, Option<u64>)>),
    SortedSet(Vec<Scored>),
}

pub(crate) fn write(value: &Loaded) -> Bytes {
    let mut out = Vec::new();
    let mut texts = |kind, texts: &[Bytes], count: usize| {
        out.push(kind);
        put_length(&mut out, count as u64);
        texts.iter().for_each(|text| put_text(&mut out, text));
    };
    match value {
        Loaded::String(text) => {
            out.push(0);
            put_text(&mut out, text);
        }
        Loaded::List(values) => texts(1, values, values.len()),
        Loaded::Set(members) => texts(2, members, members.len()),
        Loaded::Hash(pairs) => texts(4, pairs, pairs.len() / 2),
        Loaded::HashWithTtls(fields) => {
            let earliest = fields.iter().filter_map(|field| field.2).min().unwrap_or(0);
            out.push(HASH_WITH_TTLS);
            out.extend(earliest.to_le_bytes());
            put_length(&mut out, fields.len() as u64);
            for (field, value, date) in fields {
                put_length(&mut out, date.map_or(0, |date| date - earliest + 1));
                put_text(&mut out, field);
                put_text(&mut out, value);
            }
        }
        Loaded::SortedSet(members) => {
            out.push(5);
            put_length(&mut out, members.len() as u64);
            for (member, score) in members {
                put_text(&mut out, member);
                out.extend(score.to_le_bytes());
            }
        }
    }
    seal(out).into()
}

/// The code of libraries, as Redis' files have it.
pub(crate) fn write_libraries(codes: &[Bytes]) -> Bytes {
    let mut out = Vec::new();
    for code in codes {
        out.push(opcode::LIBRARY);
        put_text(&mut out, code);
    }
    seal(out).into()
}

pub(crate) fn read_libraries(payload: &[u8]) -> Result<Vec<Bytes>> {
    match open(payload)?.libraries() {
        Ok(codes) => Ok(codes.into_iter().map(Bytes::from).collect()),
        Err(_) => refuse("ERR given type is not a function"),
    }
}

/// Reads what DUMP has written, here or at Redis. There is at least one item, and none that is
/// unsupported.
pub(crate) fn read(payload: &[u8]) -> Result<Vec<Item>> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    let read = open(payload)?.value(&mut |item| {
        let texts = if let Item::Entry { pairs, .. } = &item { pairs.len() } else { 0 };
        bytes += item.bytes() + size_of::<Item>() + texts * size_of::<rdb::Text>();
        items.push(item);
        if bytes > RESTORED_BYTES_MAX { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    });
    match (read, items.last()) {
        (_, Some(Item::Unsupported(why))) => refuse(format!("ERR unsupported value: {why}")),
        (Ok(()), Some(_)) => Ok(items),
        (Err(Problem::Stopped), _) => {
            refuse("ERR the value is too large for RESTORE: use quorate import redis")
        }
        _ => refuse("ERR Bad data format"),
    }
}

fn open(payload: &[u8]) -> Result<Payload<'_>> {
    match Payload::open(payload, RESTORED_BYTES_MAX as u64) {
        Some(payload) => Ok(payload),
        None => refuse("ERR DUMP payload version or checksum are wrong"),
    }
}
