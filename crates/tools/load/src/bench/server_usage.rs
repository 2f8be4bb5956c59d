//! Processor time and memory of processes, from `/proc`.

use std::time::Duration;

use serde::Serialize;

/// The usage of several processes together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct ServerUsage {
    /// Processor time in user and kernel mode, in seconds.
    pub cpu_seconds: f64,
    /// Current resident memory of the largest process, in bytes.
    pub resident_bytes: u64,
    /// The anonymous part of it (proc(5), `RssAnon`). The kernel can free the other part at any
    /// time: pages of mapped files, such as etcd's database.
    pub anonymous_bytes: u64,
    /// The highest resident memory of any process, since its start or since `begin`.
    pub peak_bytes: u64,
}

impl ServerUsage {
    /// Reads the current usage.
    ///
    /// # Errors
    /// A process does not exist.
    pub fn of(pids: &[u32]) -> Result<ServerUsage, String> {
        let mut usage = ServerUsage::default();
        for pid in pids {
            let read = |file: &str| {
                let path = format!("/proc/{pid}/{file}");
                std::fs::read_to_string(path).map_err(|_| format!("there is no process {pid}"))
            };
            let status = read("status")?;
            let bytes = |name: &str| 1_024 * field(&status, name);
            usage.cpu_seconds += cpu(&read("stat")?).as_secs_f64();
            usage.resident_bytes = usage.resident_bytes.max(bytes("VmRSS:"));
            usage.anonymous_bytes = usage.anonymous_bytes.max(bytes("RssAnon:"));
            usage.peak_bytes = usage.peak_bytes.max(bytes("VmHWM:"));
        }
        Ok(usage)
    }

    /// Reads the current usage, and resets the peak of memory.
    ///
    /// # Errors
    /// A process does not exist.
    pub fn begin(pids: &[u32]) -> Result<ServerUsage, String> {
        for pid in pids {
            // In proc(5), 5 resets the peak. Without the permission for that, the old peak remains,
            // which is never too low.
            drop(std::fs::write(format!("/proc/{pid}/clear_refs"), "5"));
        }
        ServerUsage::of(pids)
    }

    /// The peak in MiB.
    pub(crate) fn peak_mib(&self) -> f64 {
        (self.peak_bytes >> 20) as f64
    }

    /// The processor time since `before`, and the current memory.
    #[must_use]
    pub fn since(self, before: &ServerUsage) -> ServerUsage {
        ServerUsage { cpu_seconds: self.cpu_seconds - before.cpu_seconds, ..self }
    }
}

/// User and system time in `stat` of proc(5): fields 14 and 15, counted after the process name.
fn cpu(stat: &str) -> Duration {
    let after_name = stat.rsplit_once(')').map_or(stat, |(_, rest)| rest);
    let fields = after_name.split_whitespace().skip(11).take(2);
    let ticks: u64 = fields.filter_map(|field| field.parse::<u64>().ok()).sum();
    Duration::from_secs_f64(ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
}

fn field(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_uses_something() {
        let before = ServerUsage::of(&[std::process::id()]).expect("we run");
        assert!(before.resident_bytes > 100_000 && before.peak_bytes >= before.resident_bytes);
        let sentence = ServerUsage::of(&[u32::MAX]).expect_err("no process has that id");
        assert_eq!(sentence, format!("there is no process {}", u32::MAX));
    }

    #[test]
    fn a_name_with_brackets_and_blanks_moves_no_field() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194560 100 0 0 0 150 50 0 0 20 0 1 0 5 0 0";
        let ticks = rustix::param::clock_ticks_per_second() as f64;
        assert!((cpu(stat).as_secs_f64() - 200.0 / ticks).abs() < 1e-9);
    }
}
