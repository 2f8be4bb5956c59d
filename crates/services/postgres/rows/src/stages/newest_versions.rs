//! Finds the newest versions of many rows whose keys ascend.
//!
//! One scan answers for all keys that lie close together, and for all that lie in a gap: a bulk
//! load costs one seek. Where other rows lie between the keys, it asks for each key instead.

use super::blocks::Blocks;
use crate::key_layout::{self, NOW};
use crate::piece::is_piece;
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
    rows: Blocks<'a>,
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
        rows: Blocks<'a>,
        mut keys: impl DoubleEndedIterator<Item = &'k Bytes> + ExactSizeIterator,
    ) -> Result<NewestVersions<'a>, StoreFailure> {
        let is_worth = keys.len() >= SCANNED_KEYS_MIN;
        let Some((first, last)) = keys.next().zip(keys.next_back()).filter(|_| is_worth) else {
            return Ok(NewestVersions { rows, scan: None });
        };
        let [first, last] = [first, last].map(|key| rows.layout.key(NOW, key));
        let mut pairs = rows.state.scan(Bound::Included(&first), Bound::Included(&last));
        let next = pairs.next().transpose()?;
        Ok(NewestVersions { rows, scan: Some(Scan { pairs, next, may_pass: SCANNED_KEYS_MIN }) })
    }

    pub(super) fn next(&mut self, key: &[u8]) -> Result<Option<Version>, StoreFailure> {
        let Blocks { state, layout } = self.rows;
        // The scan does not meet pieces.
        let scan = self.scan.as_mut().filter(|_| !is_piece(key));
        let record = match scan.map(|scan| scan.find(key)).transpose()?.flatten() {
            Some(answer) => answer,
            None => {
                self.scan.take_if(|_| !is_piece(key));
                state.get(&key_layout::now(layout, key))?
            }
        };
        let corrupt = |_| StoreFailure::CorruptState { group: layout.group, record: "a row" };
        Version::found(key, record).map_err(corrupt)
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
