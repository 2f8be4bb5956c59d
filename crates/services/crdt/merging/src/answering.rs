//! Answers the questions of other members from what is synced here, on any thread.

use crate::change::Head;
use crate::comparison::Memory;
use crate::key_layout::{self, ELEMENTS, LAYOUT, LOG, name_in};
use crate::limits::{ANSWER_BYTES, SCANNED_BYTES};
use crate::records::{StateRecord, corrupt, read_origins, trimmed_of, vector_of};
use bytes::Bytes;
use crdt_leaderless::{Answer, Question, ReadUpTo, Vector};
use mutants::{Bug, Threshold, planted};
use std::ops::Bound;
use std::sync::Arc;
use store::{Engine, EngineSnapshot, StoreFailure};

/// Answers a question. `log` is a random number of this process.
///
/// # Errors
/// If the engine fails.
pub fn answer(
    engine: &Arc<dyn Engine>,
    log: u64,
    asked: &Question,
) -> Result<Answer, StoreFailure> {
    answer_within(engine, log, asked, Threshold::GossipBytes.of(ANSWER_BYTES))
}

/// The same. The answer ends before the entry or record that exceeds `bytes_max`.
///
/// # Errors
/// If the engine fails.
pub fn answer_within(
    engine: &Arc<dyn Engine>,
    log: u64,
    asked: &Question,
    bytes_max: usize,
) -> Result<Answer, StoreFailure> {
    let snapshot = engine.snapshot();
    let record = StateRecord::read(&*snapshot)?.filter(|record| record.is_ready);
    let Some(record) = record else { return Ok(Answer::NotReady) };
    match asked {
        Question::Changes { read, has } => {
            changes(&*snapshot, (log, &record), *read, has, bytes_max)
        }
        Question::State { log: known, after } => {
            // Another process sent the records before these, perhaps from another disk.
            let after = if *known == log { after.clone() } else { Bytes::new() };
            state(&*snapshot, (log, &record), after, bytes_max)
        }
        Question::Ends { at } => {
            let origins = read_origins(&*snapshot)?;
            let memory = Memory::read(&*snapshot, &record, &origins)?;
            let mut known = vector_of(&origins);
            memory.decided.iter().for_each(|decided| known.join(&decided.has));
            memory.ahead.iter().for_each(|(dot, _)| known.advance(*dot));
            Ok(if known.of(at.origin) <= at.number { Answer::Yes } else { Answer::No })
        }
        // The host answers them.
        Question::Probe { .. } | Question::Leave { .. } => Ok(Answer::No),
    }
}

fn changes(
    snapshot: &dyn EngineSnapshot,
    (log, record): (u64, &StateRecord),
    read: ReadUpTo,
    theirs: &Vector,
    bytes_max: usize,
) -> Result<Answer, StoreFailure> {
    let origins = read_origins(snapshot)?;
    let (has, version, list) = (vector_of(&origins), record.version, record.list);
    if !theirs.covers(&trimmed_of(&origins)) {
        return Ok(Answer::Trimmed { read: ReadUpTo { log, serial: 0, version }, list, has });
    }
    let mut serial = if read.log == log { read.serial } else { 0 }.max(record.first - 1);
    let (mut entries, mut bytes, mut scanned) = (Vec::new(), 0, 0);
    let (from, to) = (key_layout::entry(serial + 1), LAYOUT.after(LOG));
    let mut has_more = false;
    for pair in snapshot.scan(Bound::Included(&from[..]), Bound::Excluded(&to[..])) {
        let entry = pair?.1;
        let head = Head::decode(&mut entry.clone()).map_err(|_| corrupt("an entry"))?;
        let is_needed = !theirs.has(head.last());
        let is_full = is_needed && bytes + entry.len() > bytes_max && !entries.is_empty();
        if Threshold::GossipBytes.crossed_if(is_full)
            || Threshold::ScannedLogBytes.is_exceeded(scanned, SCANNED_BYTES)
        {
            has_more = true;
            break;
        }
        serial += 1;
        scanned += entry.len();
        if is_needed {
            bytes += entry.len();
            entries.push(entry);
        }
    }
    if planted(Bug::AnyOrder) {
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.slice(..8)));
    }
    // The next question is answered at once if there is more.
    let version = if has_more { 0 } else { version };
    Ok(Answer::Changes { read: ReadUpTo { log, serial, version }, list, has, entries })
}

fn state(
    snapshot: &dyn EngineSnapshot,
    (log, record): (u64, &StateRecord),
    after: Bytes,
    bytes_max: usize,
) -> Result<Answer, StoreFailure> {
    let origins = read_origins(snapshot)?;
    let memory = match after.is_empty() {
        true => Memory::read(snapshot, record, &origins)?.encode(),
        false => Bytes::new(),
    };
    let (from, to) = (key_layout::element(&after), LAYOUT.after(ELEMENTS));
    let (mut records, mut bytes, mut has_more) = (Vec::new(), 0, false);
    for pair in snapshot.scan(Bound::Excluded(&from[..]), Bound::Excluded(&to[..])) {
        let (key, record) = pair?;
        if Threshold::GossipBytes.crossed_if(bytes > 0 && bytes + record.len() > bytes_max) {
            has_more = true;
            break;
        }
        bytes += key.len() + record.len();
        records.push((name_in(&key), record));
    }
    Ok(Answer::State { log, has: vector_of(&origins), memory, records, has_more })
}
