//! Measures the memory of the largest of three servers after it was filled with data or
//! connections.

use std::path::Path;

use super::comparisons::Side;
use super::contestant::{Contestant, Programs, Servers};
use super::measurement::{Measurement, bench};

/// What the servers hold, and how many.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) enum Kept {
    /// Keys with values of the usual size, each written once.
    Keys(u32),
    /// Watchers of one key, which is written once a second.
    Watchers(u32),
}

impl Kept {
    /// Arguments of `quorate bench`. A load of reads writes all keys first.
    fn words(self) -> Vec<String> {
        let words = match self {
            Kept::Keys(count) => format!("get --clients 256 --connections 9 --keys {count}"),
            Kept::Watchers(count) => format!("watch --watchers {count} --connections 9 --rate 1"),
        };
        words.split(' ').map(str::to_owned).collect()
    }

    /// A hundredth, to test the benchmark itself.
    pub(in crate::bench) fn for_trial(self) -> Kept {
        match self {
            Kept::Keys(count) => Kept::Keys(count / 100),
            Kept::Watchers(count) => Kept::Watchers(count / 100),
        }
    }
}

const NODES: usize = 3;

/// Seconds of load before the memory is measured.
const SECONDS: u64 = 3;

/// Time limit for writing the keys.
const TIMEOUT_SECONDS: u64 = 900;

/// Returns the resident memory of the largest server in MiB.
pub(in crate::bench) fn measure(
    programs: &Programs,
    data: &Path,
    side: Side,
    kept: Kept,
) -> Result<Vec<f64>, String> {
    let contestant = match side {
        Side::Quorate => Contestant::Quorate,
        Side::Peer => Contestant::Etcd,
    };
    let servers = Servers::start(programs, contestant, NODES, data)
        .map_err(|why| format!("the servers did not start: {why}"))?;
    let words = kept.words();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let report = bench(&programs.quorate, &servers, &words, (SECONDS, 0), TIMEOUT_SECONDS)?;
    servers.stop().map_err(|why| format!("the servers did not end well: {why}"))?;
    // Without all its keys or watchers it would have failed: a late answer to the load that follows
    // takes nothing away.
    Measurement::parse(&report).map(|measurement| vec![measurement.memory_mib])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_keeps_a_hundredth() {
        let words = Kept::Keys(1_000_000).for_trial().words().join(" ");
        assert_eq!(words, "get --clients 256 --connections 9 --keys 10000");
        let words = Kept::Watchers(10_000).words().join(" ");
        assert_eq!(words, "watch --watchers 10000 --connections 9 --rate 1");
        assert_eq!(Kept::Watchers(10_000).for_trial(), Kept::Watchers(100));
    }
}
