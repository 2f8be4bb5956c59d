//! The dates of signatures and of XML, in UTC. Those of headers are `httpdate`'s.

use std::time::{Duration, UNIX_EPOCH};

const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The last second that four digits of a year can name.
const LAST_SECOND: u64 = 253_402_300_799;

/// Reads `20260131T235959Z` as seconds since 1970.
pub(crate) fn parse_compact(text: &str) -> Option<u64> {
    let number = |from: usize, to: usize| {
        let digits = text.get(from..to).filter(|part| part.bytes().all(|b| b.is_ascii_digit()))?;
        digits.parse::<u64>().ok()
    };
    let (year, month, day) = (number(0, 4)?, number(4, 6)?, number(6, 8)?);
    let is_date = text.len() == 16 && text.get(8..9) == Some("T") && text.ends_with('Z');
    if !is_date || year < 1970 || !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    let days = days_before(year, month) + day - 1;
    Some(days * DAY_SECONDS + number(9, 11)? * 3600 + number(11, 13)? * 60 + number(13, 15)?)
}

/// Reads `2026-01-31T23:59:59Z` as seconds since 1970. It may have a fraction, or `+00:00`.
pub(crate) fn parse_iso(text: &str) -> Option<u64> {
    let local = text.strip_suffix('Z').or_else(|| text.strip_suffix("+00:00"))?;
    let (whole, fraction) = local.split_once('.').unwrap_or((local, ""));
    let seconds = parse_compact(&format!("{}Z", whole.replace(['-', ':'], "")))?;
    let is_exact = iso(seconds * 1000).strip_suffix(".000Z") == Some(whole);
    (is_exact && fraction.bytes().all(|byte| byte.is_ascii_digit())).then_some(seconds)
}

/// Writes `2026-01-31T23:59:59.000Z`. As at S3, it has whole seconds, to agree with the header.
pub(crate) fn iso(date_ms: u64) -> String {
    let seconds = (date_ms / 1000).min(LAST_SECOND);
    let (days, time) = (seconds / DAY_SECONDS, seconds % DAY_SECONDS);
    let year = (1970..=1970 + days / 365).rfind(|year| days_before(*year, 1) <= days);
    let year = year.unwrap_or(1970);
    let month = (1..=12).rfind(|month| days_before(year, *month) <= days).unwrap_or(1);
    let day = days - days_before(year, month) + 1;
    let (hour, minute, second) = (time / 3600, time / 60 % 60, time % 60);
    format!("{year}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.000Z")
}

pub(crate) fn http(date_ms: u64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs((date_ms / 1000).min(LAST_SECOND)))
}

/// Reads the date of a header as seconds since 1970.
pub(crate) fn parse_http(text: &str) -> Option<u64> {
    let time = httpdate::parse_http_date(&text.replace("+0000", "GMT").replace("-0000", "GMT"));
    Some(time.ok()?.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

/// The days from 1970 to the first of a month.
fn days_before(year: u64, month: u64) -> u64 {
    const BEFORE_MONTH: [u64; 12] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334];
    let leap_days = |through: u64| through / 4 - through / 100 + through / 400;
    let leap_days = leap_days(if month > 2 { year } else { year - 1 }) - leap_days(1969);
    (year - 1970) * 365 + leap_days + BEFORE_MONTH[month as usize - 1]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_agree_with_those_of_headers() {
        for seconds in (0..4_300_000_000_u64).step_by(2_345_677) {
            let text = iso(seconds * 1000);
            let compact = text.replace(['-', ':'], "").replace(".000", "");
            assert_eq!(parse_compact(&compact), Some(seconds));
            assert_eq!(parse_iso(&text), Some(seconds));
            assert!(http(seconds * 1000).contains(&format!(", {} ", &text[8..10])), "{text}");
        }
        assert_eq!(iso(1_709_251_199_999), "2024-02-29T23:59:59.000Z");
        assert_eq!(parse_iso("2026-02-30T00:00:00Z"), None);
        assert_eq!(parse_compact("20261301T000000Z"), None);
    }
}
