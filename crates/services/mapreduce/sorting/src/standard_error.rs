//! What a command writes to standard error: its counters, and its last lines.

use std::collections::{BTreeMap, VecDeque};

use crate::limits::{
    COUNTER_NAME_BYTES_MAX, COUNTERS_MAX, LAST_LINE_BYTES, LAST_LINES, REPORTED_ERROR_BYTES,
};

#[derive(Default)]
pub struct Heard {
    pub counters: BTreeMap<String, i64>,
    /// The line whose end has not come yet. Invariant: at most [`LAST_LINE_BYTES`].
    begun: Vec<u8>,
    last_lines: VecDeque<String>,
    /// Lines before the last ones.
    dropped_lines: u64,
}

impl Heard {
    /// Takes the next bytes. Only the beginning of a long line counts.
    pub fn take(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let room = LAST_LINE_BYTES - self.begun.len();
            self.begun.extend_from_slice(&piece[..piece.len().min(room)]);
            if piece.ends_with(b"\n") {
                self.end();
            }
        }
    }

    /// Ends the line that has begun, if there is one.
    pub fn end(&mut self) {
        let line = std::mem::take(&mut self.begun);
        if !line.is_empty() {
            self.hear(String::from_utf8_lossy(&line).trim_end());
        }
    }

    /// The end of a sentence about a command that has failed.
    pub fn last_words(&self) -> String {
        let mut words = String::new();
        for line in &self.last_lines {
            words += if words.is_empty() { "; its last words:\n  " } else { "\n  " };
            words += &without_controls(line);
        }
        words
    }

    /// Adds what a later command of the same attempt has written.
    pub fn append(&mut self, later: Heard) {
        for (name, amount) in later.counters {
            count(&mut self.counters, name, amount);
        }
        self.dropped_lines += later.dropped_lines;
        later.last_lines.into_iter().for_each(|line| self.keep(line));
    }

    /// The last lines that fit into a report. Empty if there are none.
    pub fn excerpt(&self) -> String {
        let (mut lines, mut bytes) = (VecDeque::new(), 0);
        for line in self.last_lines.iter().rev().map(|line| without_controls(line)) {
            bytes += line.len() + 1;
            if bytes > REPORTED_ERROR_BYTES {
                break;
            }
            lines.push_front(line);
        }
        let dropped = self.dropped_lines + (self.last_lines.len() - lines.len()) as u64;
        if dropped > 0 {
            lines.push_front(format!("(earlier lines left out: {dropped})"));
        }
        Vec::from(lines).join("\n")
    }

    fn hear(&mut self, line: &str) {
        let counter = line.strip_prefix("reporter:counter:").and_then(|rest| rest.rsplit_once(','));
        if let Some((name, amount)) = counter
            && let Ok(amount) = amount.trim().parse()
        {
            let name = &name[..name.floor_char_boundary(COUNTER_NAME_BYTES_MAX)];
            count(&mut self.counters, name.to_owned(), amount);
        } else if !line.starts_with("reporter:status:") {
            self.keep(line.to_owned());
        }
    }

    fn keep(&mut self, line: String) {
        self.last_lines.push_back(line);
        if self.last_lines.len() > LAST_LINES {
            self.last_lines.pop_front();
            self.dropped_lines += 1;
        }
    }
}

/// Keeps one counter more than a job may have, so that the driver sees that there are too many.
fn count(counters: &mut BTreeMap<String, i64>, name: String, amount: i64) {
    if counters.len() <= COUNTERS_MAX || counters.contains_key(&name) {
        let sum = counters.entry(name).or_default();
        *sum = sum.saturating_add(amount);
    }
}

/// Replaces the control characters that a terminal would obey.
pub fn without_controls(line: &str) -> String {
    line.replace(|it: char| it.is_control() && it != '\t', "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_of_every_size_give_the_same_counters_and_lines() {
        let long = "x".repeat(LAST_LINE_BYTES);
        let text = format!("reporter:counter:a,b,2\n{long}cut\n\nreporter:counter:a,b,3\r\nlast");
        for size in 1..=text.len() {
            let mut heard = Heard::default();
            text.as_bytes().chunks(size).for_each(|chunk| heard.take(chunk));
            heard.end();
            assert_eq!(heard.excerpt(), format!("{long}\n\nlast"));
            assert_eq!(heard.counters, BTreeMap::from([("a,b".to_owned(), 5)]));
        }
    }
}
