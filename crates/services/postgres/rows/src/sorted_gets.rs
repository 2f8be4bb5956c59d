//! Sorted gets: many rows by their keys, with the checks and allocations of one.
//!
//! Invariant: the rows are those that [`Reader::get`] finds.

use crate::commit::Timestamp;
use crate::key_layout::NOW;
use crate::limits::KEY_BYTES_MAX;
use crate::packed_rows::PackedRows;
use crate::piece::is_piece;
use crate::reader::{ReadError, Reader};
use crate::version::Version;
use store::PREFIX_LENGTH;

impl Reader {
    /// The rows with these ascending keys, until they have `bytes_max`.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn get_sorted(
        &self,
        keys: &[&[u8]],
        bytes_max: usize,
        at: Timestamp,
    ) -> Result<PackedRows, ReadError> {
        self.check(at)?;
        let is_plain = !self.has_held() && !self.has_stages() && !self.needs_aside(at);
        let (mut rows, mut place) = (PackedRows::default(), self.view.layout().prefix(NOW, 0));
        for key in keys {
            if rows.bytes() >= bytes_max {
                break;
            }
            if !is_plain || is_piece(key) || key.len() > KEY_BYTES_MAX {
                self.get(key, at)?.inspect(|value| rows.push(key, value));
                continue;
            }
            place.truncate(PREFIX_LENGTH);
            place.extend_from_slice(key);
            let Some(record) = self.view.snapshot().get(&place)? else { continue };
            let newest = Version::borrowed(key, &record).map_err(|_| self.corrupt("a row"))?;
            match newest.at <= at {
                true => _ = newest.value.inspect(|value| rows.push(key, value)),
                false => _ = self.seen_before(key, &newest, at)?.inspect(|old| rows.push(key, old)),
            }
        }
        Ok(rows)
    }
}
