//! The arguments of `cargo xtask bench`.

use super::etcd::comparisons::{COMPARISONS, Comparison};
use super::etcd::rows::{self, ROWS, Row};

/// Rounds of a run whose results are saved.
const ROUNDS: usize = 5;

/// Rounds of a brief run, and what it measures: the figures of the manual.
const BRIEF_ROUNDS: usize = 3;
const BRIEF: [&str; 5] =
    ["put-1", "put-64x9", "get-written", "failover-killed", "failover-cut-off"];

/// Duration of each measurement. A complete run takes less than an hour.
const SECONDS: u64 = 6;

/// Seconds of load before each measurement.
const WARM_UP_SECONDS: u64 = 2;

/// Estimated seconds per measurement for connecting, writing keys and starting servers.
const OVERHEAD_SECONDS: u64 = 2;

/// The server that Quorate is compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Peer {
    /// All rows and comparisons.
    Etcd,
    /// The Raft core alone.
    RaftRs,
}

/// The size of the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scale {
    Whole,
    /// Some of the loads, on three nodes only and without the null baseline.
    Brief,
    /// Every measurement once and very briefly, to test the benchmark itself.
    Trial,
}

/// The options of a run.
#[derive(Debug, Clone)]
pub(super) struct Options {
    pub(super) peer: Peer,
    pub(super) scale: Scale,
    pub(super) rounds: usize,
    pub(super) seconds: u64,
    pub(super) warm_up_seconds: u64,
    pub(super) rows: Vec<&'static Row>,
    pub(super) comparisons: Vec<&'static Comparison>,
}

impl Options {
    /// The entry of the saved figures that its results replace, if any.
    pub(super) fn saved_as(&self) -> Option<&'static str> {
        match self.scale {
            Scale::Brief => Some("etcd-brief"),
            Scale::Whole | Scale::Trial => self.is_complete().then_some("etcd"),
        }
    }

    fn is_complete(&self) -> bool {
        let is_warm = self.warm_up_seconds >= WARM_UP_SECONDS;
        let is_long = self.rounds >= ROUNDS && self.seconds >= SECONDS;
        let is_whole = self.rows.len() == ROWS.len() && self.comparisons.len() == COMPARISONS.len();
        is_warm && is_long && is_whole && self.scale == Scale::Whole
    }

    /// Sizes of the clusters that are compared.
    pub(super) fn clusters(&self) -> &'static [usize] {
        if self.scale == Scale::Brief { &[3] } else { &[1, 3] }
    }

    /// The rows that the null baseline is measured with.
    pub(super) fn null_rows(&self) -> Vec<&'static Row> {
        if self.scale == Scale::Brief { Vec::new() } else { rows::of_null(&self.rows) }
    }

    /// Number of measurements in all rounds.
    pub(super) fn cells(&self) -> usize {
        let servers = self.rows.len() * 2 * self.clusters().len();
        let nulls = self.null_rows().len() * 2;
        self.rounds * (servers + nulls)
    }

    /// Estimated duration in minutes.
    pub(super) fn minutes(&self) -> u64 {
        let cell = self.seconds + self.warm_up_seconds + OVERHEAD_SECONDS;
        let comparisons = self
            .comparisons
            .iter()
            .map(|comparison| comparison.seconds * comparison.rounds.min(self.rounds) as u64);
        (self.cells() as u64 * cell + comparisons.sum::<u64>()).div_ceil(60)
    }
}

pub(super) fn usage() -> &'static str {
    "usage: cargo xtask bench etcd|raft [--rounds N] [--seconds S] [--only ROW]… [--quick] \
     [--etcd-binary PATH] [--quorate-binary PATH]\n       \
     cargo xtask bench etcd --brief [--etcd-binary PATH] [--quorate-binary PATH]"
}

/// Parses the arguments after `bench`.
///
/// # Errors
/// One sentence that names the word.
pub(super) fn parse(words: &[&str]) -> Result<Options, String> {
    if words.contains(&"--brief") {
        return brief(words);
    }
    let Some((peer, mut words)) = words.split_first() else {
        return Err("say whom to compare with: etcd or raft".to_owned());
    };
    let peer = match *peer {
        "etcd" => Peer::Etcd,
        "raft" => Peer::RaftRs,
        _ => return Err(format!("there is nothing to compare with {peer:?}: say etcd or raft")),
    };
    let (mut rounds, mut seconds, mut only, mut quick) = (None, None, Vec::new(), false);
    while let Some((option, rest)) = words.split_first() {
        words = rest;
        if *option == "--quick" {
            quick = true;
            continue;
        }
        if !["--rounds", "--seconds", "--only"].contains(option) {
            return Err(format!("there is no option {option:?}"));
        }
        let (value, rest) =
            words.split_first().ok_or_else(|| format!("{option} needs a value after it"))?;
        words = rest;
        match *option {
            "--rounds" => rounds = Some(number(option, value, 100)? as usize),
            "--seconds" => seconds = Some(number(option, value, 3_600)?),
            _ => only.push(known(value)?),
        }
    }
    let rows = ROWS.iter().filter(|row| only.is_empty() || only.contains(&row.name));
    let rows: Vec<_> = rows.filter(|_| peer == Peer::Etcd).collect();
    let comparisons = COMPARISONS.iter().filter(|comparison| {
        (peer == Peer::Etcd || comparison.group() == "raft")
            && (only.is_empty() || only.iter().any(|word| comparison.is_called(word)))
    });
    let comparisons: Vec<_> = comparisons.collect();
    if rows.is_empty() && comparisons.is_empty() {
        return Err(format!("{} is compared with etcd only", only.join(", ")));
    }
    Ok(Options {
        peer,
        scale: if quick { Scale::Trial } else { Scale::Whole },
        rounds: rounds.unwrap_or(if quick { 1 } else { ROUNDS }),
        seconds: seconds.unwrap_or(if quick { 1 } else { SECONDS }),
        warm_up_seconds: if quick { 1 } else { WARM_UP_SECONDS },
        rows,
        comparisons,
    })
}

/// Its figures are saved, so its loads and rounds are fixed.
fn brief(words: &[&str]) -> Result<Options, String> {
    if words != ["etcd", "--brief"] {
        return Err("--brief is for etcd, and sets rows, rounds and seconds itself".to_owned());
    }
    let only = BRIEF.map(|name| ["--only", name]);
    let options = parse(&[&["etcd"], only.as_flattened()].concat())?;
    Ok(Options { scale: Scale::Brief, rounds: BRIEF_ROUNDS, ..options })
}

/// The name, if a row or a comparison has it.
fn known(word: &str) -> Result<&str, String> {
    if COMPARISONS.iter().any(|comparison| comparison.is_called(word)) {
        return Ok(word);
    }
    let row = rows::named(word).map_err(|sentence| {
        let names: Vec<&str> = COMPARISONS.iter().map(|comparison| comparison.name).collect();
        format!("{sentence}, {}", names.join(", "))
    });
    row.map(|row| row.name)
}

fn number(option: &str, value: &str, most: u64) -> Result<u64, String> {
    let parsed = value.parse().ok().filter(|number| (1..=most).contains(number));
    parsed.ok_or_else(|| format!("{option} is {value:?}; it should be a number from 1 to {most}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_run_takes_under_an_hour_and_replaces_the_figures() {
        let options = parse(&["etcd"]).expect("nothing more is needed");
        assert_eq!(options.saved_as(), Some("etcd"));
        // Ten rows, two servers, two sizes; six rows of two nulls; five rounds.
        assert_eq!(options.cells(), 5 * (10 * 2 * 2 + 6 * 2));
        assert!(options.minutes() < 60, "{}", options.minutes());
    }

    #[test]
    fn a_brief_run_measures_three_nodes_and_cannot_be_shortened() {
        let options = parse(&["etcd", "--brief"]).expect("sound");
        assert_eq!(options.saved_as(), Some("etcd-brief"));
        // Three rows, two servers, three rounds.
        assert_eq!((options.cells(), options.comparisons.len()), (3 * 2 * 3, 2));
        assert!(parse(&["etcd", "--brief", "--rounds", "1"]).is_err());
        assert!(parse(&["raft", "--brief"]).is_err());
    }

    #[test]
    fn parts_of_a_run_replace_nothing() {
        for words in [
            &["etcd", "--quick"][..],
            &["etcd", "--rounds", "4"],
            &["etcd", "--seconds", "1"],
            &["etcd", "--only", "put-1"],
        ] {
            assert!(!parse(words).expect("sound").is_complete(), "{words:?}");
        }
        let words = ["etcd", "--only", "get-written", "--only", "put-1", "--rounds", "7"];
        let options = parse(&words).expect("sound");
        let names: Vec<&str> = options.rows.iter().map(|row| row.name).collect();
        assert_eq!((options.rounds, names), (7, vec!["put-1", "get-written"]));
        assert!(options.comparisons.is_empty());
    }

    #[test]
    fn comparisons_are_chosen_by_name_and_by_group() {
        let chosen = |words: &[&str]| {
            let options = parse(words).expect("sound");
            assert!(options.rows.is_empty() && !options.is_complete());
            options.comparisons.iter().map(|comparison| comparison.name).collect::<Vec<_>>()
        };
        assert_eq!(chosen(&["etcd", "--only", "raft-64"]), ["raft-64"]);
        let all = ["raft-1", "raft-64", "raft-1024"];
        assert_eq!(chosen(&["etcd", "--only", "raft"]), all);
        assert_eq!(chosen(&["raft"]), all);
        assert_eq!(chosen(&["raft", "--only", "raft-1"]), ["raft-1"]);
    }

    #[test]
    fn what_is_wrong_is_said_in_one_sentence() {
        let refusals = [
            (&[][..], "say whom to compare with: etcd or raft"),
            (&["zookeeper"], "there is nothing to compare with \"zookeeper\": say etcd or raft"),
            (&["raft", "--only", "put-1"], "put-1 is compared with etcd only"),
            (&["etcd", "--fast"], "there is no option \"--fast\""),
            (&["etcd", "--rounds"], "--rounds needs a value after it"),
            (&["etcd", "--rounds", "0"], "--rounds is \"0\"; it should be a number from 1 to 100"),
            (
                &["etcd", "--seconds", "ten"],
                "--seconds is \"ten\"; it should be a number from 1 to 3600",
            ),
        ];
        for (words, sentence) in refusals {
            assert_eq!(parse(words).expect_err("it is wrong"), sentence);
        }
        let refusal = parse(&["etcd", "--only", "x"]).expect_err("it is wrong");
        assert!(refusal.starts_with("there is no row \"x\"; there are put-1, "), "{refusal}");
    }
}
