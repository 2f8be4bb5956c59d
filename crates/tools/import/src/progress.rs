//! What an import prints: progress on standard output, warnings on standard error. A reader that
//! has gone is no failure.

use std::fmt::Display;
use std::io::Write;
use std::time::Instant;

use crate::limits::PROGRESS_INTERVAL;

pub(crate) fn say(line: impl Display) {
    let _gone = writeln!(std::io::stdout(), "{line}");
}

pub(crate) fn warn(line: impl Display) {
    let _gone = writeln!(std::io::stderr(), "warning: {line}");
}

/// Names something that stops the import.
pub(crate) fn object(line: impl Display) {
    let _gone = writeln!(std::io::stderr(), "error: {line}");
}

/// Says when the next line of progress is due.
pub(crate) struct Ticker(Instant);

impl Ticker {
    pub(crate) fn start() -> Ticker {
        Ticker(Instant::now())
    }

    pub(crate) fn is_due(&mut self) -> bool {
        let is_due = self.0.elapsed() >= PROGRESS_INTERVAL;
        if is_due {
            self.0 = Instant::now();
        }
        is_due
    }
}

pub(crate) fn size(bytes: u64) -> String {
    match bytes {
        ..0x400 => format!("{bytes} B"),
        0x400..0x10_0000 => format!("{} KiB", bytes >> 10),
        0x10_0000..0x4000_0000 => format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20)),
        _ => format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30)),
    }
}

/// A number with a noun that takes an `s`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
