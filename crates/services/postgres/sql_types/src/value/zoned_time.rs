//! timetz: a time of day with the offset of its zone, packed into one number that sorts as
//! PostgreSQL sorts: by the time in UTC, then from east to west.

use super::date_time::{MICROS_PER_SECOND, write_time};

/// Bits for the offset, which is less than a day in either direction.
const OFFSET_BITS: u32 = 18;
const MIDDLE: i64 = 1 << (OFFSET_BITS - 1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ZonedTime {
    /// Since midnight.
    pub micros: i64,
    /// Seconds east of Greenwich.
    pub offset: i64,
}

impl ZonedTime {
    pub fn packed(self) -> i64 {
        let utc = self.micros - self.offset * MICROS_PER_SECOND;
        (utc << OFFSET_BITS) + (MIDDLE - self.offset)
    }

    pub fn unpacked(packed: i64) -> Self {
        let utc = packed >> OFFSET_BITS;
        let offset = MIDDLE - (packed & ((1 << OFFSET_BITS) - 1));
        Self { micros: utc + offset * MICROS_PER_SECOND, offset }
    }

    pub fn write(self, out: &mut Vec<u8>) {
        write_time(self.micros, out);
        super::date_time::write_offset(self.offset, out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_sort_by_utc() {
        let time = |hours: i64, zone: i64| ZonedTime {
            micros: hours * 3600 * MICROS_PER_SECOND,
            offset: zone * 3600,
        };
        let order = [time(0, 14), time(12, 2), time(11, 1), time(10, 0), time(23, -12)];
        let packed: Vec<i64> = order.iter().map(|one| one.packed()).collect();
        assert!(packed.is_sorted() && packed[1] < packed[2]);
        assert!(order.iter().zip(packed).all(|(one, packed)| ZonedTime::unpacked(packed) == *one));
    }
}
