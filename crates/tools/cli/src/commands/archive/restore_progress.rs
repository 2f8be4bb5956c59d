//! The progress of a restore on standard error, and the signals that end it in good order.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use admin::buckets::size;
use node::archive::{Error, Progress};
use tokio::signal::unix::{SignalKind, signal};

/// Time between two lines.
const INTERVAL: Duration = Duration::from_secs(2);

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Prints a line now and then. Short work prints none.
pub(in crate::commands) struct ProgressLines(Instant);

impl ProgressLines {
    pub(in crate::commands) fn new() -> ProgressLines {
        ProgressLines(Instant::now())
    }

    pub(in crate::commands) fn offer(&mut self, line: impl FnOnce() -> String) {
        if self.0.elapsed() >= INTERVAL {
            eprintln!("{}", line());
            self.0 = Instant::now();
        }
    }
}

/// Fails after SIGINT or SIGTERM, so that the restore removes what it has written.
pub(in crate::commands) fn reporter() -> impl FnMut(Progress) -> Result<(), Error> {
    let mut lines = ProgressLines::new();
    // Without this thread, a signal ends the process, and the directory stays marked as unfinished.
    std::thread::spawn(move || {
        crate::commands::on_one_thread(async move {
            let listen = |kind| signal(kind).map_err(|error| error.to_string());
            let mut interrupt = listen(SignalKind::interrupt())?;
            let mut terminate = listen(SignalKind::terminate())?;
            tokio::select! {
                _ = interrupt.recv() => {}
                _ = terminate.recv() => {}
            }
            IS_INTERRUPTED.store(true, Ordering::Relaxed);
            Ok(())
        })
    });
    move |Progress { done, total }| {
        check_interrupted()?;
        let percent = done.saturating_mul(100) / total.max(1);
        lines.offer(|| format!("restoring: {percent} %, {} of {}", size(done), size(total)));
        Ok(())
    }
}

/// Fails once a [`reporter`] has caught a signal.
pub(in crate::commands) fn check_interrupted() -> Result<(), Error> {
    if IS_INTERRUPTED.load(Ordering::Relaxed) {
        return Err(Error::Failed("the command was interrupted".to_owned()));
    }
    Ok(())
}
