//! Gauges about this process, read from Linux, under the names of Prometheus' client libraries.

use crate::metrics::meters::Gauge;
use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};

/// Resident memory of this process in bytes; zero if `/proc` is not readable.
#[must_use]
pub(crate) fn resident_memory_bytes() -> u64 {
    let Ok(statm) = std::fs::read_to_string("/proc/self/statm") else { return 0 };
    let pages: Option<u64> = statm.split(' ').nth(1).and_then(|pages| pages.parse().ok());
    pages.unwrap_or(0) * page_size() as u64
}

/// The gauges that can be read; others are left out.
#[must_use]
pub fn process_gauges() -> Vec<Gauge> {
    let gauge = |name, help, value| Gauge { name, help, value };
    let mut gauges = vec![gauge(
        "process_resident_memory_bytes",
        "Resident memory.",
        resident_memory_bytes() as f64,
    )];
    if let Some(times) = Times::read() {
        gauges.extend([
            gauge("process_cpu_seconds_total", "CPU time spent.", times.cpu_seconds),
            gauge("process_virtual_memory_bytes", "Address space.", times.virtual_bytes),
            gauge("process_start_time_seconds", "Start, since the epoch.", times.started),
        ]);
    }
    if let Ok(open) = std::fs::read_dir("/proc/self/fd") {
        let open = open.count() as f64;
        gauges.extend([
            gauge("process_open_fds", "Open files and sockets.", open),
            gauge("os_fd_used", "Open files and sockets.", open),
        ]);
    }
    if let Some(most) = getrlimit(Resource::Nofile).current {
        gauges.extend([
            gauge("process_max_fds", "Most files and sockets that may be open.", most as f64),
            gauge("os_fd_limit", "Most files and sockets that may be open.", most as f64),
        ]);
    }
    gauges
}

/// Fields of `/proc/self/stat` (proc_pid_stat(5)).
struct Times {
    cpu_seconds: f64,
    virtual_bytes: f64,
    started: f64,
}

impl Times {
    fn read() -> Option<Times> {
        let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
        let system = std::fs::read_to_string("/proc/stat").ok()?;
        let booted = system.lines().find_map(|line| line.strip_prefix("btime "))?;
        Times::parse(&stat, booted.trim().parse().ok()?, clock_ticks_per_second() as f64)
    }

    /// The process name in parentheses may contain anything, so parse after the last parenthesis.
    fn parse(stat: &str, booted: f64, ticks_per_second: f64) -> Option<Times> {
        let (_, rest) = stat.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split(' ').collect();
        // The manual counts fields from 1. Ours begin with the third.
        let field = |number: usize| fields.get(number - 3)?.trim().parse::<f64>().ok();
        Some(Times {
            cpu_seconds: (field(14)? + field(15)?) / ticks_per_second,
            virtual_bytes: field(23)?,
            started: booted + field(22)? / ticks_per_second,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_says_what_prometheus_clients_say() {
        let gauges = process_gauges();
        for name in ["resident_memory_bytes", "cpu_seconds_total", "open_fds", "max_fds"] {
            let name = format!("process_{name}");
            let gauge = gauges.iter().find(|gauge| gauge.name == name).expect("it is served");
            assert!(gauge.value >= 0.0, "{name}");
        }
    }

    #[test]
    fn a_name_with_parentheses_moves_no_field() {
        let numbers: Vec<String> = (4..=52).map(|field| field.to_string()).collect();
        let stat = format!("7 (a) b) S {}\n", numbers.join(" "));
        let times = Times::parse(&stat, 1000.0, 2.0).expect("all fields are there");
        assert_eq!((times.cpu_seconds, times.virtual_bytes, times.started), (14.5, 23.0, 1011.0));
        assert!(Times::parse("7 (a) S 1 2", 0.0, 1.0).is_none());
    }
}
