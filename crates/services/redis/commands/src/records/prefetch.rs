//! Prefetch: announces the records that calls will read, at a node without a copy of their group.
//!
//! The records of all keys come in one round trip, and the elements of their structures in another.
//! It changes no answer, so it ignores what fails: the call meets that again.

use crate::command_table::named;
use crate::key_places::keys_in;
use crate::program::Call;
use crate::value::{DatabaseRecord, KeyRecord, Kind, Structure, Value, hash, key_name};
use bytes::Bytes;
use std::collections::BTreeSet;
use store::{Wanted, after_prefix};
use structures::{Reader, Space};

/// A structure with more elements is fetched only as far as a call names them.
const WHOLE_ELEMENTS: u32 = 128;
/// Most structures whose elements are announced. More might displace each other before their calls.
const STRUCTURES_MAX: usize = 1024;

/// What calls read first, unless their database was flushed or swapped. It needs no reader, so the
/// request that opens one can carry it.
#[must_use]
pub fn first_records(calls: &[Call]) -> Vec<Wanted> {
    let indexes: BTreeSet<u8> = calls.iter().map(Call::index).collect();
    let database = |index| Wanted::Record(Bytes::copy_from_slice(&DatabaseRecord::name(index)));
    let keys = calls.iter().flat_map(|call| key_records(u32::from(call.index()), &keys_of(call)));
    indexes.into_iter().map(database).chain(keys).collect()
}

fn keys_of(call: &Call) -> Vec<Bytes> {
    keys_in(&call.arguments).unwrap_or_default()
}

pub(crate) fn key_records(database: u32, keys: &[Bytes]) -> Vec<Wanted> {
    keys.iter().map(|key| Wanted::Record(key_name(database, key))).collect()
}

/// The number of the database that clients choose by this index.
pub(crate) fn database_number(reader: &Reader, index: u8) -> Option<u32> {
    let record = reader.get(&DatabaseRecord::name(index)).ok()?;
    Some(DatabaseRecord::decode(index, record).ok()?.number)
}

/// Announces the reads of calls, each of which comes with the number of its database.
pub(crate) fn announce<'a>(reader: &Reader, calls: impl Iterator<Item = (u32, &'a Call)>) {
    let calls: Vec<_> = calls.map(|(database, call)| (database, call, keys_of(call))).collect();
    reader
        .prefetch(calls.iter().flat_map(|(number, _, keys)| key_records(*number, keys)).collect());
    let reads_elements = |call: &Call| {
        let group = named(&call.arguments[0]).map(|command| command.docs.group);
        matches!(group, Some("hash" | "set" | "sorted_set" | "list" | "geo"))
    };
    let calls = calls.iter().filter(|(_, call, _)| reads_elements(call));
    let keys = calls.flat_map(|(database, call, keys)| {
        // Fields and members follow the only key.
        let names = call.arguments.get(2..).filter(|_| keys.len() == 1).unwrap_or_default();
        keys.iter().map(move |key| (*database, key, names))
    });
    let mut wanted = Vec::new();
    for (database, key, names) in keys.take(STRUCTURES_MAX) {
        let Ok(record) = reader.get(&key_name(database, key)) else { return };
        if let Some(Ok(KeyRecord { value: Value::Structure(structure), .. })) =
            record.map(KeyRecord::decode)
        {
            add_elements(database, &structure, names, &mut wanted);
        }
    }
    reader.prefetch(wanted);
}

fn add_elements(database: u32, structure: &Structure, names: &[Bytes], wanted: &mut Vec<Wanted>) {
    let within = |space: Space| {
        [&[space as u8][..], &database.to_be_bytes(), &structure.number.to_be_bytes()].concat()
    };
    let first = |space| {
        let from = within(space);
        let (to, pairs_max) = (after_prefix(&from), 2 * WHOLE_ELEMENTS);
        Wanted::Range { from: from.into(), to, is_back: false, pairs_max }
    };
    if structure.length <= u64::from(WHOLE_ELEMENTS) {
        wanted.extend([Space::Elements, Space::Order].map(first));
    } else if structure.kind != Kind::List {
        let element = |name: &Bytes| {
            let name = [&within(Space::Elements)[..], &hash(name).to_be_bytes(), name].concat();
            Wanted::Record(name.into())
        };
        wanted.extend(names.iter().map(element));
    }
}
