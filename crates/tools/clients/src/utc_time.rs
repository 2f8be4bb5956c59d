//! Dates as text, in UTC.

/// The end of the year 9999.
const SECONDS_MAX: u64 = 253_402_300_799;

/// The moment so many seconds after 1970, such as `2026-01-31T23:59:59Z` (RFC 3339).
#[must_use]
pub fn rfc_3339(seconds: u64) -> String {
    let seconds = seconds.min(SECONDS_MAX);
    let (mut days, time, mut year, mut month) = (seconds / 86_400, seconds % 86_400, 1970_u32, 1);
    loop {
        let is_leap =
            year.is_multiple_of(4) && !year.is_multiple_of(100) || year.is_multiple_of(400);
        let length =
            [31, 28 + u64::from(is_leap), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month - 1];
        if days < length {
            let (day, hour, minute, second) = (days + 1, time / 3600, time / 60 % 60, time % 60);
            return format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z");
        }
        (days, year, month) = (days - length, year + u32::from(month == 12), month % 12 + 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leap_days_and_the_last_moment() {
        assert_eq!(rfc_3339(951_868_799), "2000-02-29T23:59:59Z");
        assert_eq!(rfc_3339(u64::MAX), "9999-12-31T23:59:59Z");
    }
}
