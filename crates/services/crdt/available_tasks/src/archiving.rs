//! The available databases in the archive. A version is an encoded vector.

use archive::{ChangePage, Chunks, Leaderless};
use bytes::{Bytes, BytesMut};
use clocks::{GroupId, Monotonic, WallTime};
use crdt_leaderless::Vector;
use crdt_merging::{Backup, ChangeReader, GROUP, Page};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store::{Engine, EngineError, StoreFailure};

/// One for each process.
#[derive(Default)]
pub struct Archiving {
    reader: Mutex<ChangeReader>,
    archived: Mutex<Option<Vector>>,
}

impl Archiving {
    /// For `crdt_available::Host::archived`.
    #[must_use]
    pub fn archived(&self) -> Option<Vector> {
        self.archived.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Leaderless for Archiving {
    fn group(&self) -> GroupId {
        GROUP
    }

    fn kind(&self) -> u8 {
        crdt_merging::CODE
    }

    fn version(&self, engine: &Arc<dyn Engine>) -> Result<Option<Vec<u8>>, StoreFailure> {
        let Some(backup) = Backup::open(engine)? else { return Ok(None) };
        Ok(Some(encode(&backup.has()?.ok_or_else(behind)?)))
    }

    fn changes(
        &self,
        engine: &Arc<dyn Engine>,
        after: &[u8],
        through: &[u8],
        bytes_max: usize,
    ) -> Result<Option<ChangePage>, StoreFailure> {
        let mut reader = self.reader.lock().unwrap_or_else(PoisonError::into_inner);
        let page = reader.page(&**engine, &decode(after)?, &decode(through)?, bytes_max)?;
        Ok(page.map(|(changes, reached)| ChangePage { changes, version: encode(&reached) }))
    }

    fn base(
        &self,
        engine: &Arc<dyn Engine>,
        version: &[u8],
        now: Monotonic,
    ) -> Result<(Chunks, Duration), StoreFailure> {
        let backup = Backup::open(engine)?.ok_or_else(behind)?.into_base();
        if !backup.has()?.ok_or_else(behind)?.covers(&decode(version)?) {
            return Err(behind());
        }
        let (age, mut from) = (Duration::from_millis(backup.clock_age_ms(now)), Some(Bytes::new()));
        let pages = std::iter::from_fn(move || {
            Some(backup.page(&from.take()?).map(|Page { records, next }| {
                from = next;
                records
            }))
        });
        Ok((Box::new(pages), age))
    }

    fn on_archived(&self, version: &[u8]) {
        let archived = Some(decode(version).unwrap_or_default());
        *self.archived.lock().unwrap_or_else(PoisonError::into_inner) = archived;
    }

    fn install(&self, engine: &Arc<dyn Engine>, chunk: Bytes) -> Result<(), StoreFailure> {
        Ok(engine.write(crdt_merging::restored(chunk).map_err(|_| corrupt("an archived page"))?)?)
    }

    fn replay(
        &self,
        engine: &Arc<dyn Engine>,
        elapsed: Duration,
        changes: Bytes,
    ) -> Result<(), StoreFailure> {
        crdt_merging::replay_page(engine, elapsed, changes)
    }

    fn end_restore(&self, engine: &Arc<dyn Engine>, date: WallTime) -> Result<(), StoreFailure> {
        crdt_merging::end_replay(&**engine)?;
        crdt_merging::date_restored(&**engine, date)
    }
}

/// Equal vectors give equal bytes, and the empty one gives none.
fn encode(vector: &Vector) -> Vec<u8> {
    let (mut changed, mut out) = (Vector::default(), BytesMut::new());
    vector.dots().filter(|dot| dot.number > 0).for_each(|dot| changed.advance(dot));
    if changed != Vector::default() {
        changed.encode(&mut out);
    }
    out.into()
}

fn decode(version: &[u8]) -> Result<Vector, StoreFailure> {
    if version.is_empty() {
        return Ok(Vector::default());
    }
    Vector::decode(&mut Bytes::copy_from_slice(version)).map_err(|_| corrupt("an archived version"))
}

fn corrupt(record: &'static str) -> StoreFailure {
    StoreFailure::CorruptState { group: GROUP, record }
}

fn behind() -> StoreFailure {
    EngineError("this node still copies the active-active databases".to_owned()).into()
}
