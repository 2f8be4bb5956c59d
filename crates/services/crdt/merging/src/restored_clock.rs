//! Restored Clock: at its first start, a restored member advances its steady clock by the age of
//! the backup. Keys that have expired since then stay expired.
//!
//! The restore only stores the date, so members agree on deadlines whenever each was restored.

use crate::key_layout::{LAYOUT, META_RESTORED};
use crate::records::StateRecord;
use bytes::{BufMut, BytesMut};
use clocks::{Monotonic, WallTime};
use store::codec::get_u64;
use store::{Engine, StoreFailure, WriteBatch};

/// For how long the clock has run since it was stored. A backup has the stored reading.
///
/// # Errors
/// If the engine fails; the same holds for the other functions.
pub fn clock_unsaved_ms(engine: &dyn Engine, now: Monotonic) -> Result<u64, StoreFailure> {
    let record = StateRecord::read(&*engine.snapshot())?;
    Ok(record.map_or(0, |record| record.clock.read(now) - record.clock.read_ms))
}

/// After a restore: stores the date at which the clock had its reading.
///
/// # Errors
/// See [`clock_unsaved_ms`].
pub fn date_restored(engine: &dyn Engine, date: WallTime) -> Result<(), StoreFailure> {
    let Some(state) = StateRecord::read(&*engine.snapshot())? else { return Ok(()) };
    let (mut batch, mut record) = (WriteBatch::default(), BytesMut::with_capacity(16));
    record.put_u64(state.version);
    record.put_u64(date.0);
    batch.put(LAYOUT.meta(META_RESTORED), record.freeze());
    engine.write(batch)?;
    Ok(engine.flush()?)
}

/// Call it at each start, before the copy is opened. It needs no sync: without its write, the next
/// start finds the date again.
///
/// # Errors
/// See [`clock_unsaved_ms`].
pub fn advance_restored_clock(engine: &dyn Engine, now: WallTime) -> Result<(), StoreFailure> {
    let (snapshot, key) = (engine.snapshot(), LAYOUT.meta(META_RESTORED));
    let Some(mut record) = snapshot.get(&key)? else { return Ok(()) };
    let mut batch = WriteBatch::default();
    // A release that does not know the date may have gone on with the clock.
    if let Some(mut state) = StateRecord::read(&*snapshot)?
        && get_u64(&mut record) == Ok(state.version)
        && let Ok(date) = get_u64(&mut record)
    {
        state.clock.read_ms = state.clock.read_ms.saturating_add(now.0.saturating_sub(date));
        batch = state.batch();
    }
    batch.changes.push((key, None));
    Ok(engine.write(batch)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::MemEngine;

    fn restored() -> MemEngine {
        let (engine, mut state) = (MemEngine::new(), StateRecord::default());
        state.clock.read_ms = 70;
        engine.write(state.batch()).expect("memory does not fail");
        date_restored(&engine, WallTime(1000)).expect("memory does not fail");
        engine
    }

    fn time_after_start(engine: &MemEngine, date: u64) -> u64 {
        advance_restored_clock(engine, WallTime(date)).expect("memory does not fail");
        let state = StateRecord::read(&*engine.snapshot()).expect("memory does not fail");
        state.expect("it was written").clock.read_ms
    }

    #[test]
    fn only_the_first_start_advances_the_clock_and_none_sets_it_back() {
        let engine = restored();
        assert_eq!([1500, 9000].map(|date| time_after_start(&engine, date)), [570, 570]);
        assert_eq!(time_after_start(&restored(), 400), 70);
    }

    #[test]
    fn the_date_counts_for_nothing_once_an_older_release_has_written() {
        let engine = restored();
        let later = StateRecord { version: 1, ..StateRecord::default() };
        engine.write(later.batch()).expect("memory does not fail");
        assert_eq!(time_after_start(&engine, 1500), 0);
    }
}
