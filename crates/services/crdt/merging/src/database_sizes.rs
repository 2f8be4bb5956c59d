//! Database Sizes: adds up the bytes of all elements, by database.
//!
//! A pass reads every element, in steps of bounded work. The result is that of the last complete
//! pass. The log that is kept for other members does not count.

use crate::key_layout::{ELEMENTS, LAYOUT, META_STATE};
use crate::limits::{COUNTED_ELEMENTS, SCANNED_BYTES};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound;
use store::{EngineSnapshot, PREFIX_LENGTH, StoreFailure, Usage, as_slices};

/// Follows the sizes of one member's databases.
#[derive(Default)]
pub struct DatabaseSizes {
    complete: Option<Pass>,
    current: Option<Pass>,
}

#[derive(Default)]
struct Pass {
    /// The record that each batch changes, as of its beginning.
    version: Option<Bytes>,
    /// The engine key of the last element that was counted.
    last: Option<Bytes>,
    bytes: BTreeMap<u8, u64>,
}

impl DatabaseSizes {
    /// Counts some more elements.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn step(&mut self, state: &dyn EngineSnapshot) -> Result<Usage, StoreFailure> {
        let version = state.get(&LAYOUT.meta(META_STATE))?;
        if self.complete.as_ref().is_none_or(|pass| pass.version != version) {
            let mut pass = self.current.take().unwrap_or(Pass { version, ..Pass::default() });
            match pass.advance(state)? {
                true => self.complete = Some(pass),
                false => self.current = Some(pass),
            }
        }
        let mut usage = Usage { is_counting: self.current.is_some(), ..Usage::default() };
        let known = self.complete.as_ref().or(self.current.as_ref());
        for (database, bytes) in known.into_iter().flat_map(|pass| &pass.bytes) {
            usage.add(format!("database:{database}"), *bytes);
        }
        Ok(usage)
    }
}

impl Pass {
    /// Returns whether it has ended.
    fn advance(&mut self, state: &dyn EngineSnapshot) -> Result<bool, StoreFailure> {
        let (first, end) = LAYOUT.space_bounds(ELEMENTS);
        let bounds = (self.last.clone().map_or(first, Bound::Excluded), end);
        let ((from, to), mut read) = (as_slices(&bounds), 0);
        for (counted, pair) in state.scan(from, to).enumerate() {
            if counted == COUNTED_ELEMENTS || read >= SCANNED_BYTES {
                return Ok(false);
            }
            let (key, element) = pair?;
            let bytes = key.len() - PREFIX_LENGTH + element.len();
            let database = key.get(PREFIX_LENGTH).copied().unwrap_or_default();
            *self.bytes.entry(database).or_default() += bytes as u64;
            (read, self.last) = (read + bytes, Some(key));
        }
        Ok(true)
    }
}
