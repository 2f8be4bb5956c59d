//! The results of the comparisons of single figures, and their table.

use std::collections::BTreeMap;
use std::io::Write;

use serde_json::{Value, json};

use super::comparisons::{Comparison, Side};
use crate::bench::statistics::{Summary, ratio, summarize};

/// The values of both servers in all rounds.
#[derive(Debug, Default)]
pub(in crate::bench) struct Figures {
    found: BTreeMap<(&'static str, Side), Vec<f64>>,
}

impl Figures {
    /// Measures both servers. The one that is first in one round is second in the next. Saves the
    /// results in `cells` too. Returns the failures.
    pub(in crate::bench) fn round(
        &mut self,
        round: usize,
        comparison: &'static Comparison,
        cells: &mut impl Write,
        mut measure: impl FnMut(Side) -> Result<Vec<f64>, String>,
    ) -> Vec<String> {
        let mut sides = [Side::Quorate, Side::Peer];
        if round % 2 == 1 {
            sides.reverse();
        }
        let mut failures = Vec::new();
        for side in sides {
            let who = name(comparison, side);
            let mut line = json!({ "round": round + 1, "row": comparison.name, "server": who });
            match measure(side) {
                Ok(figures) => {
                    println!("  {}, {who}: {}", comparison.name, said(&figures));
                    line["figures"] = figures.clone().into();
                    self.found.entry((comparison.name, side)).or_default().extend(figures);
                }
                Err(why) => {
                    println!("  {}, {who}: FAILED: {why}", comparison.name);
                    line["error"] = why.as_str().into();
                    let name = comparison.name;
                    failures.push(format!("round {}, {name}, {who}: FAILED: {why}", round + 1));
                }
            }
            if let Err(error) = writeln!(cells, "{line}") {
                failures.push(format!("round {}: a figure could not be kept: {error}", round + 1));
            }
        }
        failures
    }

    /// The table: a line for each comparison.
    pub(in crate::bench) fn table(&self, comparisons: &[&'static Comparison]) -> String {
        let titles = ["Name", "What", "Quorate", "Beside it", "Ratio", "Wanted", "Met"];
        let mut text = format!("| {} |\n|{}\n", titles.join(" | "), "---|".repeat(titles.len()));
        for comparison in comparisons {
            let sides = [Side::Quorate, Side::Peer];
            let [ours, theirs] =
                sides.map(|side| summarize(self.found(comparison, side).iter().copied()));
            let ratio = ratio(ours, theirs);
            let met = match ratio.map(|ratio| comparison.wanted.is_met(ratio)) {
                Some(true) => "yes",
                Some(false) => "no",
                None => "not known",
            };
            let cells = [
                comparison.name.to_owned(),
                comparison.what.to_owned(),
                self.spread(comparison, Side::Quorate),
                format!("{}: {}", comparison.peer(), self.spread(comparison, Side::Peer)),
                ratio.map_or_else(|| "–".to_owned(), |ratio| format!("{ratio:.2}×")),
                comparison.wanted.said(),
                met.to_owned(),
            ];
            text.push_str(&format!("| {} |\n", cells.join(" | ")));
        }
        text
    }

    /// The results as JSON, with an object for each server.
    pub(in crate::bench) fn to_json(&self, comparisons: &[&'static Comparison]) -> Value {
        let sides = comparisons.iter().flat_map(|comparison| {
            [Side::Quorate, Side::Peer].map(|side| {
                let found = self.found(comparison, side);
                json!({
                    "row": comparison.name, "what": comparison.what,
                    "server": name(comparison, side), "count": found.len(),
                    "value": summarize(found.iter().copied()).map(Summary::to_json),
                })
            })
        });
        sides.collect()
    }

    fn found(&self, comparison: &Comparison, side: Side) -> &[f64] {
        self.found.get(&(comparison.name, side)).map_or(&[], Vec::as_slice)
    }

    /// Median, minimum, maximum and number of values.
    fn spread(&self, comparison: &Comparison, side: Side) -> String {
        let found = self.found(comparison, side);
        let Some(Summary { median, min, max }) = summarize(found.iter().copied()) else {
            return "FAILED in every round".to_owned();
        };
        format!("{median:.0} ({min:.0}–{max:.0}) of {}", found.len())
    }
}

fn name(comparison: &Comparison, side: Side) -> &'static str {
    match side {
        Side::Quorate => "Quorate",
        Side::Peer => comparison.peer(),
    }
}

fn said(figures: &[f64]) -> String {
    figures.iter().map(|figure| format!("{figure:.0}")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::super::comparisons::COMPARISONS;
    use super::*;

    #[test]
    fn sides_take_turns_and_a_failure_leaves_the_other_rounds() {
        let (mut figures, mut cells, mut order) = (Figures::default(), Vec::new(), Vec::new());
        let comparison = &COMPARISONS[0];
        for round in 0..2 {
            let failures = figures.round(round, comparison, &mut cells, |side| {
                order.push(side);
                match (round, side) {
                    (1, Side::Peer) => Err("it died".to_owned()),
                    (_, Side::Peer) => Ok(vec![100.0]),
                    _ => Ok(vec![140.0, 160.0]),
                }
            });
            let expected: &[&str] = &["round 2, raft-1, raft-rs: FAILED: it died"];
            assert_eq!(failures, expected[..round]);
        }
        assert_eq!(order, [Side::Quorate, Side::Peer, Side::Peer, Side::Quorate]);
        assert_eq!(String::from_utf8(cells).expect("JSON is text").lines().count(), 4);
        let table = figures.table(&[comparison, &COMPARISONS[1]]);
        let lines: Vec<&str> = table.lines().skip(2).collect();
        assert!(
            lines[0].ends_with(
                "| 150 (140–160) of 4 | raft-rs: 100 (100–100) of 1 | 1.50× | ≥ 1.5× | yes |"
            ),
            "{table}"
        );
        assert!(lines[1].ends_with("| raft-rs: FAILED in every round | – | ≥ 1.5× | not known |"));
    }
}
