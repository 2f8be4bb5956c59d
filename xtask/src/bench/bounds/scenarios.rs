//! The scenarios: their arguments for `quorate bench`, and what happens to the cluster meanwhile.

/// The size of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Size {
    /// The complete scenario.
    Whole,
    /// A version of a few seconds, to test the scenario itself.
    Quick,
}

/// What happens after the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum After {
    Nothing,
    /// The servers are restarted with their data.
    Restart,
}

/// One scenario.
#[derive(Debug)]
pub(super) struct Scenario {
    /// Its name, also in the report.
    pub(super) name: &'static str,
    kind: &'static str,
    whole: &'static [&'static str],
    quick: &'static [&'static str],
    pub(super) after: After,
}

pub(super) const SCENARIOS: [Scenario; 7] = [
    Scenario {
        name: "keyspace",
        kind: "keyspace",
        whole: &["--fill", "10000000"],
        quick: &["--fill", "50000"],
        after: After::Restart,
    },
    Scenario {
        name: "small-keyspace",
        kind: "keyspace",
        whole: &["--fill", "2000000"],
        quick: &["--fill", "20000"],
        after: After::Restart,
    },
    Scenario {
        name: "watchers",
        kind: "watch",
        whole: &["--watchers", "10000", "--rate", "10"],
        quick: &["--watchers", "500", "--rate", "10"],
        after: After::Nothing,
    },
    Scenario {
        name: "connections",
        kind: "open-connections",
        whole: &["--open", "10000"],
        quick: &["--open", "300"],
        after: After::Nothing,
    },
    Scenario {
        name: "large-reads",
        kind: "large-reads",
        whole: &["--readers", "10", "--range-mib", "1000"],
        quick: &["--readers", "10", "--range-mib", "10"],
        after: After::Nothing,
    },
    Scenario {
        name: "leases",
        kind: "lease-expiry",
        whole: &["--leases", "100000"],
        quick: &["--leases", "1000"],
        after: After::Nothing,
    },
    Scenario {
        name: "maintenance",
        kind: "maintenance",
        whole: &["--for", "1800", "--compact-every", "60"],
        quick: &["--for", "6", "--compact-every", "2"],
        after: After::Nothing,
    },
];

impl Scenario {
    /// The arguments of `quorate`, except the addresses of the servers.
    pub(super) fn words(&self, size: Size) -> Vec<&'static str> {
        let (own, time) = match size {
            Size::Whole => (self.whole, ["--duration", "30", "--warm-up", "5"]),
            Size::Quick => (self.quick, ["--duration", "2", "--warm-up", "0"]),
        };
        [&["bench", self.kind], own, &time].concat()
    }

    /// A server that takes longer hangs.
    pub(super) fn timeout_seconds(&self, size: Size) -> &'static str {
        match size {
            Size::Whole => "7200",
            Size::Quick => "180",
        }
    }
}
