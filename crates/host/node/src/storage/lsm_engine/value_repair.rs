//! Repairs damaged values in place, with the copy of another member (read repair, as in Dynamo).
//!
//! The tree has the length and the checksum of each value, so any copy can be verified. The read
//! that meets the damage fetches the copy, and its caller notices nothing. If that fails, the value
//! is listed and tried again later. Invariant: only bytes with the stored checksum are written.

use super::checks::{is_damage, uncache};
use super::room::Failure;
use super::snapshot::LsmSnapshot;
use super::value_files::{Place, RECORDS, ValueFiles};
use super::{LsmEngine, Shared, lock};
use crate::metrics::log_throttle::LogThrottle;
use crate::storage::damage::{Damage, FileKind, PLACES_MAX, damage_error};
use crate::storage::private_files::FILE_MODE;
use bytes::Bytes;
use lsm_tree::{AbstractTree, Guard};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, OpenOptions};
use std::io::Error;
use std::ops::Bound;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::{Mutex, OnceLock};
use store::{EngineError, LONG_VALUES, PREFIX_LENGTH, has_long_value};

/// Bytes of values that the scrub reads under one snapshot, which keeps deleted data on the disk.
const SCRUBBED_AT_ONCE: u64 = 1 << 20;

/// No key is empty.
const FIRST_KEY: Bytes = Bytes::from_static(&[0]);

/// Consecutive keys whose values lie in files.
struct Places {
    places: Vec<(Bytes, Place)>,
    /// The key at which to go on, if there are more.
    rest: Option<Bytes>,
}

/// Asks other members for the value of a key, until the second argument accepts one.
pub(crate) type ValueSource =
    Box<dyn Fn(&[u8], &dyn Fn(&[u8]) -> bool) -> Option<Bytes> + Send + Sync>;

#[derive(Default)]
pub(super) struct Repairs {
    source: OnceLock<ValueSource>,
    /// Values that no member has sent yet, by file and offset.
    waiting: Mutex<BTreeMap<(u64, u64), (Bytes, Place)>>,
    throttle: LogThrottle,
}

impl ValueFiles {
    /// The value of a key after a read of it has failed.
    pub(super) fn repair(
        &self,
        key: &[u8],
        place: Place,
        error: &Error,
    ) -> Result<Bytes, EngineError> {
        let (file, offset) = (self.path(place.file), place.offset);
        if !is_damage(error) {
            return Err(EngineError(format!("cannot read {}: {error}", file.display())));
        }
        let damage = Damage { kind: FileKind::Values, file, offset, detail: error.to_string() };
        // Readers do not wait for members that have failed to send it before.
        if !lock(&self.repairs.waiting).contains_key(&(place.file, offset)) {
            self.damage.report(&damage);
            if let Some(value) = self.fetch(key, place) {
                return Ok(value);
            }
            self.try_later(key, place);
        }
        self.damage.failed_reads.increment();
        Err(damage.error())
    }

    fn try_later(&self, key: &[u8], place: Place) {
        let mut waiting = lock(&self.repairs.waiting);
        // It holds every place that the list of damage has room for.
        if waiting.len() < 2 * PLACES_MAX {
            waiting.insert((place.file, place.offset), (Bytes::copy_from_slice(key), place));
        }
    }

    /// Gets a value from another member, and writes it to its place.
    fn fetch(&self, key: &[u8], place: Place) -> Option<Bytes> {
        let value = self.repairs.source.get()?(key, &|value| place.holds(value))?;
        let (path, offset) = (self.path(place.file), place.offset);
        match self.rewrite(key, place, &value) {
            Ok(()) => {
                if self.repairs.throttle.may_log() {
                    let file = path.display();
                    tracing::info!("{file} is repaired at byte {offset}, from another node");
                }
                self.resolve_place(place);
            }
            Err(error) => {
                tracing::warn!("cannot repair {} at byte {offset}: {error}", path.display());
                self.try_later(key, place);
            }
        }
        Some(value)
    }

    fn resolve_place(&self, place: Place) {
        lock(&self.repairs.waiting).remove(&(place.file, place.offset));
        self.damage.resolve(&self.path(place.file), place.offset);
    }

    /// Writes a value and its header again, durably. The file may be too short, or missing.
    fn rewrite(&self, key: &[u8], place: Place, value: &[u8]) -> Result<(), Error> {
        let (path, header) = (self.path(place.file), place.header(key));
        let mut options = OpenOptions::new();
        // A file that only old snapshots need may be deleted at any moment.
        let file =
            options.write(true).create(self.is_used(place.file)).mode(FILE_MODE).open(&path)?;
        file.write_all_at(&[&header, value].concat(), place.offset - header.len() as u64)?;
        file.sync_data()?;
        path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())?;
        self.close(place.file);
        Ok(())
    }

    /// Checks a value and its header, and repairs them if it can.
    fn scrub(&self, key: &[u8], place: Place) {
        let value = match self.read(place) {
            Ok(value) => value,
            // It is listed if it stays damaged.
            Err(error) => return drop(self.repair(key, place, &error)),
        };
        let header = place.header(key);
        let (mut found, offset) = (vec![0; header.len()], place.offset - header.len() as u64);
        let read = self.file(place.file).and_then(|file| file.read_exact_at(&mut found, offset));
        if read.map_or_else(|error| is_damage(&error), |()| found != header) {
            let (file, detail) = (self.path(place.file), "a key is not as it was written".into());
            let damage = Damage { kind: FileKind::Values, file, offset, detail };
            self.damage.report(&damage);
            if self.rewrite(key, place, &value).is_ok() {
                self.damage.resolve(&damage.file, offset);
            }
        }
    }
}

impl Shared {
    /// The places of the values from this key on, about [`SCRUBBED_AT_ONCE`] bytes of them.
    fn places(&self, from: &Bytes, mark: u64) -> lsm_tree::Result<Places> {
        let keys = (Bound::Included(&from[..]), Bound::Excluded(&RECORDS[..]));
        let (mut places, mut bytes) = (Vec::new(), 0);
        for pair in self.tree.range::<&[u8], _>(keys, mark, None) {
            let (key, value) = pair.into_inner()?;
            let key = Bytes::from(key);
            if !has_long_value(&key) {
                // On to the long values of this group and generation.
                let next = match key.get(..PREFIX_LENGTH - 1) {
                    Some(generation) => [generation, &[LONG_VALUES]].concat(),
                    None => [&key[..], &[0]].concat(),
                };
                return Ok(Places { places, rest: Some(next.into()) });
            }
            if bytes >= SCRUBBED_AT_ONCE {
                return Ok(Places { places, rest: Some(key) });
            }
            let place = Place::decode(&value);
            bytes += place.map_or(value.len() as u64, |place| place.bytes(&key));
            places.extend(place.map(|place| (key, place)));
        }
        Ok(Places { places, rest: None })
    }

    /// Writes the needed values of a damaged file again. Its own headers cannot be trusted, so the
    /// tree tells where they are.
    pub(super) fn rewrite_values(&self, file: u64) -> Result<(), Failure> {
        let flushing = self.tree.get_flush_lock();
        let (mut next, mut values, mut bytes) = (Some(FIRST_KEY), Vec::new(), 0);
        while let Some(from) = next {
            let Places { places, rest } = self.places(&from, u64::MAX)?;
            for (key, place) in places.into_iter().filter(|(_, place)| place.file == file) {
                let read = self.values.read(place);
                let value = read.or_else(|error| self.values.repair(&key, place, &error))?;
                bytes += place.bytes(&key);
                values.push(Ok((key, Some(value))));
            }
            next = rest;
        }
        self.write_table(values.into_iter(), bytes)?;
        drop(flushing);
        if self.values.is_used(file) {
            // A flush beside a damaged table has not counted what it replaced.
            return Err(damage_error(format!("the use of value file {file} is unknown")).into());
        }
        Ok(())
    }
}

impl LsmEngine {
    /// Sets where damaged values are fetched.
    pub(crate) fn fetch_values_from(&self, source: ValueSource) {
        // A node sets it once.
        let _ = self.shared.values.repairs.source.set(source);
    }

    /// Tries again to repair the values that no member has sent, while `go_on` allows it.
    pub(crate) fn repair_values(&self, go_on: &dyn Fn() -> bool) {
        let values = &self.shared.values;
        let waiting: Vec<(Bytes, Place)> =
            lock(&values.repairs.waiting).values().cloned().collect();
        for (key, place) in waiting.into_iter().take_while(|_| go_on()) {
            let snapshot = LsmSnapshot::open(&self.shared);
            let Ok(named) = self.shared.tree.get(&key, snapshot.mark) else { continue };
            let is_needed = snapshot.memtable.get(snapshot.memtable.hashed(&key)).is_none()
                && named.and_then(|named| Place::decode(&named)) == Some(place);
            if !is_needed || values.read(place).is_ok() {
                values.resolve_place(place);
            } else {
                values.fetch(&key, place);
            }
        }
    }

    /// The part of [`LsmEngine::scrub`] for all values that keys name.
    pub(super) fn scrub_values(&self, go_on: &mut dyn FnMut(u64) -> bool) -> bool {
        let values = &self.shared.values;
        let (mut next, mut uncached) = (Some(FIRST_KEY), BTreeSet::new());
        while let Some(from) = next.take() {
            let snapshot = LsmSnapshot::open(&self.shared);
            // The check of the tables has reported why this fails.
            let Ok(Places { places, rest }) = self.shared.places(&from, snapshot.mark) else {
                break;
            };
            let mut bytes = 0;
            for (key, place) in places {
                if uncached.insert(place.file) {
                    values.file(place.file).iter().for_each(|file| uncache(file));
                }
                values.scrub(&key, place);
                bytes += place.bytes(&key);
            }
            drop(snapshot);
            if !go_on(bytes) {
                return false;
            }
            next = rest;
        }
        true
    }
}
