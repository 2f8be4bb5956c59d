//! A process of the system that Quorate is compared with. It is stopped when this is dropped.

use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::processor_time;
use crate::suites::client_cluster::signal;

const READY_TIMEOUT: Duration = Duration::from_secs(120);
const READY_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct OtherServer {
    process: Child,
    /// The option of `kill` that stops it together with its children.
    stop: &'static str,
}

impl OtherServer {
    pub(super) fn start(command: &mut Command, stop: &'static str) -> Result<OtherServer, String> {
        let process = command.spawn();
        let process = process.map_err(|error| format!("cannot start {command:?}: {error}"))?;
        Ok(OtherServer { process, stop })
    }

    pub(super) fn id(&self) -> String {
        self.process.id().to_string()
    }
}

impl Drop for OtherServer {
    fn drop(&mut self) {
        drop(signal(&self.id(), self.stop));
        drop(self.process.wait());
    }
}

/// The processor time of each server, with that of its children.
pub(super) fn processor_seconds(servers: &[OtherServer]) -> Result<Vec<f64>, String> {
    servers.iter().map(|server| processor_time::with_children(&server.id())).collect()
}

/// Waits until something is so. `what` completes "waiting until".
pub(super) fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) -> Result<(), String> {
    let end = Instant::now() + READY_TIMEOUT;
    while !is_so() {
        if Instant::now() > end {
            return Err(format!("gave up waiting until {what}"));
        }
        sleep(READY_INTERVAL);
    }
    Ok(())
}
