//! Slow Log: the last requests of this node that took long, for SLOWLOG.

use crate::limits::{SLOW_ARGUMENT_BYTES, SLOW_ARGUMENTS, SLOW_LOGGED};
use crate::structure_group::now;
use bytes::Bytes;
use redis_commands::Answer;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

#[derive(Default)]
pub(crate) struct SlowLog {
    log: Mutex<Log>,
}

#[derive(Default)]
struct Log {
    next: i64,
    entries: VecDeque<Entry>,
}

struct Entry {
    number: i64,
    /// Seconds since the epoch.
    at: u64,
    took: Duration,
    arguments: Vec<Bytes>,
    client: String,
    name: Bytes,
}

impl SlowLog {
    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, arguments: &[Bytes], took: Duration, client: String, name: &Bytes) {
        let mut shown: Vec<Bytes> = arguments.iter().take(SLOW_ARGUMENTS).map(cut).collect();
        if arguments.len() > SLOW_ARGUMENTS {
            let left = arguments.len() - SLOW_ARGUMENTS + 1;
            shown[SLOW_ARGUMENTS - 1] = format!("... ({left} more arguments)").into();
        }
        let mut log = self.log();
        let number = log.next;
        log.next += 1;
        let (at, name) = (now().as_secs(), name.clone());
        log.entries.push_front(Entry { number, at, took, arguments: shown, client, name });
        log.entries.truncate(SLOW_LOGGED);
    }

    pub(crate) fn length(&self) -> usize {
        self.log().entries.len()
    }

    pub(crate) fn clear(&self) {
        self.log().entries.clear();
    }

    /// The last ones, the newest first.
    pub(crate) fn last(&self, count: usize) -> Answer {
        let log = self.log();
        let entries = log.entries.iter().take(count).map(|entry| {
            Answer::List(vec![
                Answer::Integer(entry.number),
                Answer::Integer(entry.at.cast_signed()),
                Answer::Integer(i64::try_from(entry.took.as_micros()).unwrap_or(i64::MAX)),
                Answer::List(entry.arguments.iter().cloned().map(Answer::Text).collect()),
                Answer::Text(entry.client.clone().into()),
                Answer::Text(entry.name.clone()),
            ])
        });
        Answer::List(entries.collect())
    }
}

/// A copy, because the argument is a part of a larger request.
fn cut(argument: &Bytes) -> Bytes {
    if argument.len() <= SLOW_ARGUMENT_BYTES {
        return Bytes::copy_from_slice(argument);
    }
    let (start, rest) = argument.split_at(SLOW_ARGUMENT_BYTES);
    [start, format!("... ({} more bytes)", rest.len()).as_bytes()].concat().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_ones_stay_and_long_ones_are_cut() {
        let log = SlowLog::default();
        let long = vec![Bytes::from(vec![b'x'; 1000]); 100];
        for _ in 0..SLOW_LOGGED + 5 {
            log.add(&long, Duration::from_millis(20), "a".to_owned(), &Bytes::new());
        }
        assert_eq!(log.length(), SLOW_LOGGED);
        let Answer::List(last) = log.last(1) else { panic!("it is a list") };
        let Answer::List(parts) = &last[0] else { panic!("it is a list") };
        let last = SLOW_LOGGED as i64 + 4;
        assert_eq!([&parts[0], &parts[2]], [last, 20_000].map(Answer::Integer).each_ref());
        let Answer::List(arguments) = &parts[3] else { panic!("it is a list") };
        assert_eq!(arguments.len(), SLOW_ARGUMENTS);
        assert_eq!(arguments[31], Answer::Text("... (69 more arguments)".into()));
        log.clear();
        assert_eq!(log.last(10), Answer::List(Vec::new()));
    }
}
