//! Limits of the console's history.

pub(crate) const SERIES_MAX: usize = 64;
/// Each series has an hour by second, and a day by minute.
pub(crate) const SECONDS_KEPT: u64 = 3600;
pub(crate) const MINUTES_KEPT: u64 = 24 * 60;
pub(crate) const EVENTS_MAX: usize = 2000;
pub(crate) const SLOW_REQUESTS_MAX: usize = 200;
/// The description of a slow request is cut to this length.
pub(crate) const DESCRIPTION_BYTES_MAX: usize = 512;

/// The journal is rewritten once so much was appended. A start reads no more than the maximum.
pub(crate) const JOURNAL_APPENDED_BYTES: usize = 4 << 20;
pub(crate) const JOURNAL_BYTES_MAX: u64 = 16 << 20;

/// Values of a series, and events, in one answer.
pub(crate) const COLUMNS_MAX: u64 = 300;
pub(crate) const EVENTS_SHOWN_MAX: usize = 300;

const _: () = assert!(SERIES_MAX as u64 * (SECONDS_KEPT + MINUTES_KEPT) * 4 < 3 << 19, "1.5 MiB");
