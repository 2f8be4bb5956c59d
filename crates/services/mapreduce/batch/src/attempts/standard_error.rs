//! What a command writes to standard error: its counters, and its last lines.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use jobs::attempt::Counters;
use jobs::limits::{COUNTER_NAME_BYTES_MAX, COUNTERS_MAX};

use crate::limits::{LAST_LINE_BYTES, LAST_LINES, REPORTED_ERROR_BYTES};
use crate::without_controls;

/// How long the pipe may stay open after its command: a daemon may have inherited it.
const END_WITHIN: Duration = Duration::from_secs(5);

pub(super) struct Listener {
    heard: Arc<Mutex<Heard>>,
    ended: Receiver<()>,
}

#[derive(Default)]
pub(super) struct Heard {
    pub(super) counters: Counters,
    last_lines: VecDeque<String>,
    /// Lines before the last ones.
    dropped_lines: u64,
}

impl Listener {
    pub(super) fn start(pipe: impl Read + Send + 'static) -> io::Result<Listener> {
        let (heard, (end, ended)) = (Arc::<Mutex<Heard>>::default(), channel());
        let shared = Arc::clone(&heard);
        std::thread::Builder::new().name("standard-error".to_owned()).spawn(move || {
            let (mut pipe, mut line) = (BufReader::new(pipe), Vec::new());
            while let Ok(1..) =
                (&mut pipe).take(LAST_LINE_BYTES as u64).read_until(b'\n', &mut line)
            {
                if !line.ends_with(b"\n") {
                    drop(pipe.skip_until(b'\n'));
                }
                let text = String::from_utf8_lossy(&line);
                shared.lock().unwrap_or_else(PoisonError::into_inner).hear(text.trim_end());
                line.clear();
            }
            let _unawaited = end.send(());
        })?;
        Ok(Listener { heard, ended })
    }

    pub(super) fn finish(self) -> Heard {
        let _still_open = self.ended.recv_timeout(END_WITHIN);
        std::mem::take(&mut self.heard.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Heard {
    /// The end of a sentence about a command that has failed.
    pub(super) fn last_words(&self) -> String {
        let mut words = String::new();
        for line in &self.last_lines {
            words += if words.is_empty() { "; its last words:\n  " } else { "\n  " };
            words += &without_controls(line);
        }
        words
    }

    /// Adds what a later command of the same attempt has written.
    pub(super) fn append(&mut self, later: Heard) {
        for (name, amount) in later.counters {
            count(&mut self.counters, name, amount);
        }
        self.dropped_lines += later.dropped_lines;
        later.last_lines.into_iter().for_each(|line| self.keep(line));
    }

    /// The last lines that fit into a report. Empty if there are none.
    pub(super) fn excerpt(&self) -> String {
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
fn count(counters: &mut Counters, name: String, amount: i64) {
    if counters.len() <= COUNTERS_MAX || counters.contains_key(&name) {
        let sum = counters.entry(name).or_default();
        *sum = sum.saturating_add(amount);
    }
}
