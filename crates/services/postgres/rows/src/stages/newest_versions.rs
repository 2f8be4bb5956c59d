//! Finds the newest versions of many rows whose keys ascend.
//!
//! One scan answers for all keys that lie close together, and for all that lie in a gap: a bulk
//! load costs one seek. Where other rows lie between the keys, it asks for each key instead.

use super::blocks::Blocks;
use crate::key_layout::{ASIDE, NOW, space_of};
use crate::piece::is_piece;
use crate::row_machine::RowMachine;
use crate::version::Version;
use bytes::Bytes;
use std::ops::Bound;
use store::{EngineError, PREFIX_LENGTH, Pair, StoreFailure};

/// Other rows that the scan may pass for each key that it has answered.
const PASSED_PER_KEY: usize = 2;
/// Fewer keys are not worth a scan.
const SCANNED_KEYS_MIN: usize = 8;

type Pairs<'a> = Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a>;

pub(super) struct NewestVersions<'a> {
    now: Records<'a>,
    /// `None` if no deletion is aside.
    aside: Option<Records<'a>>,
}

/// The records in one space.
struct Records<'a> {
    rows: Blocks<'a>,
    space: u8,
    scan: Option<Scan<'a>>,
}

struct Scan<'a> {
    pairs: Pairs<'a>,
    /// The first record that was not passed.
    next: Option<Pair>,
    may_pass: usize,
}

impl<'a> NewestVersions<'a> {
    /// For these keys, which [`NewestVersions::next`] gets in the same order.
    pub(super) fn of<'k>(
        machine: &RowMachine,
        rows: Blocks<'a>,
        mut keys: impl DoubleEndedIterator<Item = &'k Bytes> + ExactSizeIterator,
    ) -> Result<NewestVersions<'a>, StoreFailure> {
        let is_worth = keys.len() >= SCANNED_KEYS_MIN;
        let ends = keys.next().zip(keys.next_back()).filter(|_| is_worth);
        let records = |space| Records::open(rows, space, ends);
        let aside = machine.has_aside().then(|| records(ASIDE)).transpose()?;
        Ok(NewestVersions { now: records(NOW)?, aside })
    }

    pub(super) fn next(&mut self, key: &[u8]) -> Result<Option<Version>, StoreFailure> {
        let Blocks { state, layout } = self.now.rows;
        let record = match is_piece(key) {
            true => state.get(&layout.key(space_of(key), key))?,
            false => match (self.now.next(key)?, &mut self.aside) {
                (None, Some(aside)) => aside.next(key)?,
                (record, _) => record,
            },
        };
        let corrupt = |_| StoreFailure::CorruptState { group: layout.group, record: "a row" };
        Version::found(key, record).map_err(corrupt)
    }
}

impl<'a> Records<'a> {
    /// `ends` are the first and the last key, if a scan is worth it.
    fn open(
        rows: Blocks<'a>,
        space: u8,
        ends: Option<(&Bytes, &Bytes)>,
    ) -> Result<Records<'a>, EngineError> {
        let Some((first, last)) = ends else { return Ok(Records { rows, space, scan: None }) };
        let [first, last] = [first, last].map(|key| rows.layout.key(space, key));
        let mut pairs = rows.state.scan(Bound::Included(&first), Bound::Included(&last));
        let next = pairs.next().transpose()?;
        Ok(Records { rows, space, scan: Some(Scan { pairs, next, may_pass: SCANNED_KEYS_MIN }) })
    }

    fn next(&mut self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        match self.scan.as_mut().map(|scan| scan.find(key)).transpose()?.flatten() {
            Some(answer) => Ok(answer),
            None => {
                self.scan = None;
                self.rows.state.get(&self.rows.layout.key(self.space, key))
            }
        }
    }
}

impl Scan<'_> {
    /// The key's record, if there is one. `None`: too many other rows lie before it.
    fn find(&mut self, key: &[u8]) -> Result<Option<Option<Bytes>>, EngineError> {
        self.may_pass += PASSED_PER_KEY;
        while let Some((found, record)) = self.next.take_if(|(one, _)| one[PREFIX_LENGTH..] <= *key)
        {
            let is_found = found[PREFIX_LENGTH..] == *key;
            if !is_found && self.may_pass == 0 {
                return Ok(None);
            }
            self.next = self.pairs.next().transpose()?;
            if is_found {
                return Ok(Some(Some(record)));
            }
            self.may_pass -= 1;
        }
        Ok(Some(None))
    }
}
