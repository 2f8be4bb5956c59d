//! The rows of the benchmark: a load, and the state of the servers before it.

use super::targets::Target;

/// The state of the servers before a row, since it affects the speed of reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::bench) enum State {
    /// As the previous rows left it.
    Any,
    /// After a burst of writes.
    Written,
    /// After a restart, without writes since then.
    Restarted,
}

/// One load.
#[derive(Debug)]
pub(in crate::bench) struct Row {
    /// The name for `--only`.
    pub(in crate::bench) name: &'static str,
    /// Arguments of `quorate bench`.
    pub(in crate::bench) words: &'static [&'static str],
    pub(in crate::bench) state: State,
    /// Rows with the same word here share one measurement of the null baseline.
    pub(in crate::bench) null: Option<&'static str>,
    /// The targets for three nodes.
    pub(in crate::bench) targets: &'static [Target],
}

const PUT: Target = Target::PerCpuSecond { times: 4.0, of_null: 0.5 };
const OF_NULL: Target = Target::OfNull(0.5);
const HALF_P99: Target = Target::P99(0.5);

/// All of them, in the order of measurement.
pub(in crate::bench) const ROWS: [Row; 10] = [
    Row {
        name: "put-1",
        words: &["put", "--clients", "1", "--connections", "1"],
        state: State::Any,
        null: Some("put-1"),
        targets: &[PUT, OF_NULL, Target::P50(0.5)],
    },
    Row {
        name: "put-64x9",
        words: &["put", "--clients", "64", "--connections", "9"],
        state: State::Any,
        null: Some("put-64x9"),
        targets: &[PUT, OF_NULL, HALF_P99],
    },
    Row {
        name: "put-256x9",
        words: &["put", "--clients", "256", "--connections", "9"],
        state: State::Any,
        null: Some("put-256x9"),
        targets: &[PUT, OF_NULL, HALF_P99],
    },
    Row {
        name: "put-1000x9",
        words: &["put", "--clients", "1000", "--connections", "9"],
        state: State::Any,
        null: Some("put-1000x9"),
        targets: &[PUT, OF_NULL],
    },
    Row {
        name: "put-64x64",
        words: &["put", "--clients", "64", "--connections", "64"],
        state: State::Any,
        null: Some("put-64x64"),
        targets: &[PUT, OF_NULL, HALF_P99],
    },
    Row {
        name: "watch-1000",
        words: &["watch", "--watchers", "1000", "--connections", "9"],
        state: State::Any,
        null: None,
        targets: &[HALF_P99],
    },
    Row {
        name: "get-written",
        words: &["get", "--clients", "256", "--connections", "9"],
        state: State::Written,
        null: Some("get"),
        targets: &[Target::PerCpuSecond { times: 4.0, of_null: 0.6 }],
    },
    Row {
        name: "serializable-get-written",
        words: &["serializable-get", "--clients", "256", "--connections", "9"],
        state: State::Written,
        null: Some("get"),
        targets: &[Target::PerCpuSecond { times: 4.0, of_null: 0.6 }],
    },
    Row {
        name: "get-restarted",
        words: &["get", "--clients", "256", "--connections", "9"],
        state: State::Restarted,
        null: Some("get"),
        targets: &[Target::PerCpuSecond { times: 2.0, of_null: 0.6 }],
    },
    Row {
        name: "serializable-get-restarted",
        words: &["serializable-get", "--clients", "256", "--connections", "9"],
        state: State::Restarted,
        null: Some("get"),
        targets: &[Target::PerCpuSecond { times: 1.5, of_null: 0.6 }],
    },
];

/// Finds a row by its name.
pub(in crate::bench) fn named(name: &str) -> Result<&'static Row, String> {
    ROWS.iter().find(|row| row.name == name).ok_or_else(|| {
        let names: Vec<&str> = ROWS.iter().map(|row| row.name).collect();
        format!("there is no row {name:?}; there are {}", names.join(", "))
    })
}

/// The rows to measure with the null baseline: one of each kind.
pub(in crate::bench) fn of_null(rows: &[&'static Row]) -> Vec<&'static Row> {
    let mut chosen: Vec<&'static Row> = Vec::new();
    for row in rows {
        if row.null.is_some() && !chosen.iter().any(|other| other.null == row.null) {
            chosen.push(row);
        }
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_of_one_row() {
        for row in &ROWS {
            assert_eq!(named(row.name).map(|found| found.words), Ok(row.words));
            assert_eq!(ROWS.iter().filter(|other| other.name == row.name).count(), 1);
        }
        let refusal = named("put-2").expect_err("there is no such row");
        assert!(refusal.contains("\"put-2\"") && refusal.contains("put-1, put-64x9"), "{refusal}");
    }

    #[test]
    fn gets_of_all_kinds_share_one_null() {
        let all: Vec<&'static Row> = ROWS.iter().collect();
        let names: Vec<&str> = of_null(&all).iter().map(|row| row.name).collect();
        assert_eq!(
            names,
            ["put-1", "put-64x9", "put-256x9", "put-1000x9", "put-64x64", "get-written"]
        );
    }
}
