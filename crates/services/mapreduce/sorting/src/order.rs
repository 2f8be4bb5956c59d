//! The order of lines and their partitions. The key of a line is what precedes its first tab.
//!
//! Ordering by key and then by line equals ordering by bytes, if the first tab ranks below all
//! other bytes. So no comparison has to find the key first.

use std::cmp::Ordering;

const TAB: u8 = b'\t';
/// The byte 1, eight times.
pub(crate) const ONES: u64 = u64::MAX / 255;

/// The line up to its first tab, or all of it.
pub fn key(line: &[u8]) -> &[u8] {
    memchr::memchr(TAB, line).map_or(line, |end| &line[..end])
}

/// The partition of a line: the CRC-32C of its key, modulo the number of partitions.
pub fn partition(line: &[u8], partitions: u32) -> u32 {
    if partitions == 1 { 0 } else { crc32c::crc32c(key(line)) % partitions }
}

/// Compares by key, then by line.
pub fn compare(left: &[u8], right: &[u8]) -> Ordering {
    let same = common_length(left, right);
    match (left.get(same), right.get(same)) {
        (Some(&a), Some(&b)) if a.max(b) == TAB && !left[..same].contains(&TAB) => b.cmp(&a),
        (a, b) => a.cmp(&b),
    }
}

fn common_length(left: &[u8], right: &[u8]) -> usize {
    let mut same = 0;
    for (a, b) in left.as_chunks::<8>().0.iter().zip(right.as_chunks::<8>().0) {
        let difference = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if difference != 0 {
            return same + difference.trailing_zeros() as usize / 8;
        }
        same += 8;
    }
    same + left[same..].iter().zip(&right[same..]).take_while(|(a, b)| a == b).count()
}

/// The ranks of eight bytes from `depth` on. Of two lines that agree before `depth`, the one with
/// the smaller prefix comes first. Equal prefixes say nothing.
pub(crate) fn prefix(line: &[u8], depth: usize) -> u64 {
    let rest = line.get(depth..).unwrap_or_default();
    if let Some(bytes) = rest.first_chunk() {
        let word = u64::from_be_bytes(*bytes);
        let has_low_byte = word.wrapping_sub(ONES * u64::from(TAB + 1)) & !word & (ONES << 7) != 0;
        if !has_low_byte {
            return word;
        }
    }
    let mut is_in_key = !line[..depth.min(line.len())].contains(&TAB);
    let mut ranks = [0; 8];
    for (rank, &byte) in ranks.iter_mut().zip(rest) {
        if is_in_key && byte == TAB {
            is_in_key = false;
        } else {
            *rank = byte + u8::from(is_in_key && byte < TAB);
        }
    }
    u64::from_be_bytes(ranks)
}
