//! Comparisons of a single figure, such as memory: Quorate's and that of another server.
//!
//! Not here: loads with rates and latencies (`rows`).

use super::failover::Strikes;
use super::resident_memory::Kept;

/// The server that a figure belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::bench) enum Side {
    Quorate,
    Peer,
}

/// What a comparison measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) enum Subject {
    /// Entries that the core replicates in a second of processor time, with this many in a batch.
    RaftCore { batch: u32 },
    /// Milliseconds from each fault to the next successful write.
    Failover(Strikes),
    /// Resident memory of the largest of three nodes in MiB.
    Memory(Kept),
}

/// Limits for Quorate's median divided by the other's.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::bench) enum Wanted {
    AtLeast(f64),
    AtMost(f64),
}

/// One line of the table.
#[derive(Debug)]
pub(in crate::bench) struct Comparison {
    /// The name for `--only`.
    pub(in crate::bench) name: &'static str,
    /// The description of the figure, with its unit.
    pub(in crate::bench) what: &'static str,
    pub(in crate::bench) subject: Subject,
    pub(in crate::bench) wanted: Wanted,
    /// The number of rounds in which it is measured.
    pub(in crate::bench) rounds: usize,
    /// Estimated seconds for both servers in a round.
    pub(in crate::bench) seconds: u64,
}

/// All of them, in the order of measurement.
pub(in crate::bench) const COMPARISONS: [Comparison; 8] = [
    raft("raft-1", "entries a CPU second, Raft core in memory, commands one by one", 1),
    raft("raft-64", "entries a CPU second, Raft core in memory, 64 commands at once", 64),
    raft("raft-1024", "entries a CPU second, Raft core in memory, 1024 commands at once", 1024),
    Comparison {
        name: "failover-killed",
        what: "ms from the leader's SIGKILL to the first write",
        subject: Subject::Failover(Strikes { kind: None, count: 5 }),
        wanted: Wanted::AtMost(0.25),
        rounds: 3,
        seconds: 60,
    },
    Comparison {
        name: "failover-paused",
        what: "ms from the leader's SIGSTOP to the first write",
        subject: Subject::Failover(Strikes { kind: Some("--pause"), count: 3 }),
        wanted: Wanted::AtMost(1.0),
        rounds: 3,
        seconds: 60,
    },
    Comparison {
        name: "failover-cut-off",
        what: "ms from when the leader is cut off from the others to the first write",
        subject: Subject::Failover(Strikes { kind: Some("--cut-off"), count: 3 }),
        wanted: Wanted::AtMost(1.0),
        rounds: 3,
        seconds: 60,
    },
    Comparison {
        name: "memory-keys",
        what: "MiB resident in the largest of 3 nodes, 1M keys of 256 B",
        subject: Subject::Memory(Kept::Keys(1_000_000)),
        wanted: Wanted::AtMost(0.5),
        rounds: 1,
        seconds: 200,
    },
    Comparison {
        name: "memory-watchers",
        what: "MiB resident in the largest of 3 nodes, 10k watchers",
        subject: Subject::Memory(Kept::Watchers(10_000)),
        wanted: Wanted::AtMost(0.5),
        rounds: 1,
        seconds: 30,
    },
];

const fn raft(name: &'static str, what: &'static str, batch: u32) -> Comparison {
    let (subject, wanted) = (Subject::RaftCore { batch }, Wanted::AtLeast(1.5));
    Comparison { name, what, subject, wanted, rounds: usize::MAX, seconds: 5 }
}

impl Comparison {
    /// The name for `--only` that selects all comparisons of this kind.
    pub(in crate::bench) fn group(&self) -> &'static str {
        match self.subject {
            Subject::RaftCore { .. } => "raft",
            Subject::Failover(_) => "failover",
            Subject::Memory(_) => "memory",
        }
    }

    /// Whether `--only word` selects it.
    pub(in crate::bench) fn is_called(&self, word: &str) -> bool {
        [self.name, self.group()].contains(&word)
    }

    /// The server that Quorate is compared with.
    pub(in crate::bench) fn peer(&self) -> &'static str {
        match self.subject {
            Subject::RaftCore { .. } => "raft-rs",
            Subject::Failover(_) | Subject::Memory(_) => "etcd",
        }
    }
}

impl Subject {
    /// A brief version, to test the benchmark itself.
    pub(in crate::bench) fn for_trial(self) -> Subject {
        match self {
            Subject::RaftCore { .. } => self,
            Subject::Failover(strikes) => Subject::Failover(Strikes { count: 1, ..strikes }),
            Subject::Memory(kept) => Subject::Memory(kept.for_trial()),
        }
    }
}

impl Wanted {
    /// The limit as text.
    pub(in crate::bench) fn said(self) -> String {
        match self {
            Wanted::AtLeast(times) => format!("≥ {times}×"),
            Wanted::AtMost(times) => format!("≤ {times}×"),
        }
    }

    pub(in crate::bench) fn is_met(self, ratio: f64) -> bool {
        match self {
            Wanted::AtLeast(times) => ratio >= times,
            Wanted::AtMost(times) => ratio <= times,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_to_be_high_or_low() {
        let met = [0.25, 0.26].map(|ratio| Wanted::AtMost(0.25).is_met(ratio));
        assert_eq!(met, [true, false]);
        let met = [1.5, 1.49].map(|ratio| Wanted::AtLeast(1.5).is_met(ratio));
        assert_eq!(met, [true, false]);
    }

    #[test]
    fn leaders_are_killed_fifteen_times() {
        let killed = COMPARISONS.iter().find(|comparison| comparison.name == "failover-killed");
        let killed = killed.expect("it is there");
        let Subject::Failover(strikes) = killed.subject else { panic!("it is a failover") };
        assert_eq!(killed.rounds * strikes.count, 15);
    }
}
