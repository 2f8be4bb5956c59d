//! Journal: keeps the history in the data directory, as lines of JSON.
//!
//! The first line has everything, and each further one what was added since. Appends are not
//! synced, and a start reads up to the first damaged line. No failure here stops the node.

use super::series::SavedSeries;
use super::{Calendar, Event, History, Slow, TICK, second};
use crate::limits::{JOURNAL_APPENDED_BYTES, JOURNAL_BYTES_MAX, MINUTES_KEPT};
use clocks::Monotonic;
use serde::{Deserialize, Serialize};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

const FILE: &str = "console-history";
/// Series are saved this often. Events and slow requests do not wait for that.
const SERIES_INTERVAL: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Moments are nanoseconds of the history's clock.
#[derive(Serialize, Deserialize)]
struct Line {
    cluster: u64,
    now: u64,
    wall_ms: u64,
    series: Vec<SavedSeries>,
    events: Vec<(u64, Event)>,
    slow: Vec<Slow>,
}

/// How much of the history the file has.
#[derive(Clone, Copy, Default)]
struct Saved {
    at: Monotonic,
    events: usize,
    slow: usize,
    appended_bytes: usize,
}

#[derive(Clone)]
pub(super) struct Journal {
    path: PathBuf,
    /// A cluster that is founded again in this directory has other nodes and terms.
    cluster: u64,
    /// `None`: the next write replaces the file.
    saved: Option<Saved>,
}

impl Journal {
    pub(super) fn new(directory: &Path, cluster: u64) -> Journal {
        Journal { path: directory.join(FILE), cluster, saved: None }
    }

    /// Fills an empty history, and sets its clock ahead by the time that the node was down.
    pub(super) fn load(&self, history: &History, wall_ms: u64) {
        let Ok(file) = File::open(&self.path) else { return };
        let lines = BufReader::new(file.take(JOURNAL_BYTES_MAX)).lines();
        let lines = lines.map_while(|line| serde_json::from_str::<Line>(&line.ok()?).ok());
        for line in lines.take_while(|line| line.cluster == self.cluster) {
            // No page shows what is older than two days.
            let down_ms = wall_ms.saturating_sub(line.wall_ms).min(3 * MINUTES_KEPT * 60_000);
            history.set_clock(Monotonic(line.now.saturating_add(down_ms * 1_000_000)));
            history.series().restore(line.series, second(Monotonic(line.now)));
            for (at, event) in line.events {
                history.events().add(Monotonic(at), event);
            }
            line.slow.into_iter().for_each(|request| history.add_slow(request));
        }
    }

    /// Saves the history until it is dropped.
    pub(super) async fn keep(mut self, history: Arc<History>) {
        loop {
            tokio::time::sleep(TICK).await;
            if self.saved.is_some_and(|saved| !saved.is_behind(&history)) {
                continue;
            }
            let history = Arc::clone(&history);
            let saving = tokio::task::spawn_blocking(move || (self.save(&history), self));
            let Ok((result, journal)) = saving.await else { return };
            self = journal;
            if let Err(error) = result {
                let path = self.path.display();
                tracing::warn!("cannot save the console's history in {path}: {error}");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    fn save(&mut self, history: &History) -> io::Result<()> {
        let before =
            self.saved.take().filter(|saved| saved.appended_bytes < JOURNAL_APPENDED_BYTES);
        let mut saved = before.unwrap_or_default();
        let mut line = serde_json::to_vec(&saved.advance(history, self.cluster))?;
        line.push(b'\n');
        if before.is_some() {
            OpenOptions::new().append(true).open(&self.path)?.write_all(&line)?;
            saved.appended_bytes += line.len();
        } else {
            let new = self.path.with_extension("new");
            // Slow requests can hold users' data.
            let mut file = OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&new)?;
            let written = file.write_all(&line).and_then(|()| file.sync_data());
            written.inspect_err(|_| drop(fs::remove_file(&new)))?;
            fs::rename(new, &self.path)?;
        }
        self.saved = Some(saved);
        Ok(())
    }
}

impl Saved {
    fn is_behind(self, history: &History) -> bool {
        history.now().since(self.at) >= SERIES_INTERVAL
            || history.events().added != self.events
            || history.slow_requests().added != self.slow
    }

    /// Returns what is new, and counts it as saved.
    fn advance(&mut self, history: &History, cluster: u64) -> Line {
        let Calendar { now, wall_ms } = history.calendar();
        // A second is sampled during the next one.
        let series = history.series().since(second(self.at) - 1);
        let (log, requests) = (history.events(), history.slow_requests());
        let events = log.all().skip(log.all().len().saturating_sub(log.added - self.events));
        let events = events.map(|(at, event)| (at.0, event.clone())).collect();
        let known = requests.latest.len().saturating_sub(requests.added - self.slow);
        let slow = requests.latest.range(known..).cloned().collect();
        (self.at, self.events, self.slow) = (now, log.added, requests.added);
        Line { cluster, now: now.0, wall_ms, series, events, slow }
    }
}

#[cfg(test)]
mod tests {
    use super::super::series::{Sample, Summary, Window};
    use super::*;
    use node::wall_now;

    /// Saves three seconds, each with a value, an event and a slow request.
    fn recorded(directory: &Path) -> (Journal, History) {
        let (mut journal, history) = (Journal::new(directory, 7), History::default());
        for second in 600..603 {
            history.set_clock(Monotonic((second as u64 + 1) * 1_000_000_000));
            let values = vec![("cpu".to_owned(), Summary::Mean, second as f64)];
            history.series().add(Sample { second, values });
            history.events().add(history.now(), Event::Started);
            history.add_slow(Slow::default());
            journal.save(&history).expect("it is writable");
        }
        (journal, history)
    }

    fn loaded(journal: &Journal, wall_ms: u64) -> History {
        let history = History::default();
        journal.load(&history, wall_ms);
        history
    }

    #[test]
    fn a_restart_keeps_everything_once_and_leaves_a_gap() {
        let directory = tempfile::tempdir().expect("a directory");
        let (journal, _) = recorded(directory.path());
        let history = loaded(&journal, wall_now().0 + 1_000_000);
        assert!((1603..1700).contains(&second(history.now())));
        let read = |step_s, columns| {
            history.series().read("cpu", Window { first_second: 600, step_s, columns })
        };
        assert_eq!(read(1, 4), [Some(600.0), Some(601.0), Some(602.0), None]);
        assert_eq!(read(60, 2), [Some(601.0), None]);
        assert_eq!((history.events().added, history.slow_requests().added), (3, 3));
        assert!((603..700).contains(&second(loaded(&journal, 0).now())), "the date was set back");
    }

    #[test]
    fn a_torn_line_and_another_cluster_are_ignored() {
        let directory = tempfile::tempdir().expect("a directory");
        let (journal, _) = recorded(directory.path());
        let bytes = fs::read(&journal.path).expect("it was written");
        fs::write(&journal.path, &bytes[..bytes.len() - 9]).expect("it is writable");
        assert_eq!(loaded(&journal, 0).events().added, 2);
        assert_eq!(loaded(&Journal::new(directory.path(), 8), 0).events().added, 0);
    }

    #[test]
    fn the_file_is_replaced_at_its_limit_and_after_a_failure() {
        let directory = tempfile::tempdir().expect("a directory");
        let (mut journal, history) = recorded(directory.path());
        journal.saved.as_mut().expect("it was saved").appended_bytes = JOURNAL_APPENDED_BYTES;
        journal.save(&history).expect("it is writable");
        assert_eq!(fs::read_to_string(&journal.path).expect("text").lines().count(), 1);
        fs::remove_file(&journal.path).expect("it is there");
        journal.save(&history).expect_err("there is nothing to append to");
        journal.save(&history).expect("it is writable");
        assert_eq!(loaded(&journal, 0).events().added, 3);
    }
}
