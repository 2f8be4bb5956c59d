//! Table: the committed costs of one request of each load, and their comparison with measured ones.

use crate::meter::{Costs, Counter, REQUESTS};
use std::fmt::Write;
use std::path::Path;

/// Has tables written instead of compared.
pub(crate) const REWRITE: &str = "UPDATE_GOLDENFILES";
/// Optimised builds leave out some allocations. All other counts are exact.
const ALLOCATIONS_TOLERANCE_PERCENT: u64 = 4;

const LOAD_WIDTH: usize = 20;
const COUNT_WIDTH: usize = 14;

// Two decimals show a sum exactly.
const _: () = assert!(REQUESTS == 100);

/// Compares the costs of loads with the table in a file. Their names have no spaces. With
/// `UPDATE_GOLDENFILES=1` it writes the file instead.
///
/// # Panics
/// If the costs differ from the table, or the file cannot be read or written.
pub fn check_table(path: impl AsRef<Path>, loads: &[(&str, Costs)]) {
    let (path, measured) = (path.as_ref(), render(loads));
    if std::env::var_os(REWRITE).is_some() {
        return std::fs::write(path, measured).expect("the table can be written");
    }
    let table = std::fs::read_to_string(path).expect("the table can be read");
    let differences = differences(&table, loads);
    assert!(
        differences.is_empty(),
        "costs differ from {}:\n{}\n\n{measured}\nIf intended, run the test with {REWRITE}=1.",
        path.display(),
        differences.join("\n"),
    );
}

fn render(loads: &[(&str, Costs)]) -> String {
    let mut text = format!("{:LOAD_WIDTH$}", "# for one request");
    let mut add_line = |start: &str, cells: [String; Counter::ALL.len()]| {
        text.push_str(start);
        for cell in cells {
            write!(text, "{cell:>COUNT_WIDTH$}").expect("a string takes any text");
        }
        text.push('\n');
    };
    add_line("", Counter::ALL.map(|counter| counter.title().to_owned()));
    for (load, costs) in loads {
        add_line(&format!("{load:LOAD_WIDTH$}"), costs.0.map(per_request));
    }
    text
}

fn per_request(sum: u64) -> String {
    format!("{}.{:02}", sum / 100, sum % 100)
}

/// `None` for a comment, or a line that is damaged.
fn parse(line: &str) -> Option<(&str, Costs)> {
    let mut cells = line.split_whitespace();
    let load = cells.next()?;
    let sums: Option<Vec<u64>> = cells.map(|cell| cell.replace('.', "").parse().ok()).collect();
    Some((load, Costs(sums?.try_into().ok()?)))
}

/// One sentence for each.
fn differences(table: &str, loads: &[(&str, Costs)]) -> Vec<String> {
    let listed: Vec<(&str, Costs)> = table.lines().filter_map(parse).collect();
    let mut found = Vec::new();
    for (load, _) in listed.iter().filter(|(load, _)| loads.iter().all(|(name, _)| name != load)) {
        found.push(format!("{load} was not measured"));
    }
    for (load, measured) in loads {
        let Some((_, expected)) = listed.iter().find(|(name, _)| name == load) else {
            found.push(format!("{load} is not in the table"));
            continue;
        };
        for counter in Counter::ALL {
            let (from, to) = (expected.0[counter as usize], measured.0[counter as usize]);
            let tolerance = match counter {
                Counter::Allocations => from * ALLOCATIONS_TOLERANCE_PERCENT / 100,
                _ => 0,
            };
            if from.abs_diff(to) > tolerance {
                let (title, from, to) = (counter.title(), per_request(from), per_request(to));
                found.push(format!("{load}: {title} went from {from} to {to}"));
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_allocations_may_differ_a_little() {
        let table = render(&[("get", Costs([100, 205, 0, 0, 0, 5000]))]);
        let of = |gets, allocations| {
            differences(&table, &[("get", Costs([100, gets, 0, 0, 0, allocations]))])
        };
        assert!([of(205, 5000), of(205, 5200), of(205, 4800)].iter().all(Vec::is_empty));
        assert_eq!(of(206, 5000), ["get: gets went from 2.05 to 2.06"]);
        assert_eq!(of(105, 5000), ["get: gets went from 2.05 to 1.05"]);
        assert_eq!(of(205, 5201), ["get: allocations went from 50.00 to 52.01"]);
        assert_eq!(of(205, 4799), ["get: allocations went from 50.00 to 47.99"]);
    }

    #[test]
    fn a_load_must_be_both_measured_and_listed() {
        let costs = Costs([0; 6]);
        let found = differences(&render(&[("get", costs)]), &[("set", costs)]);
        assert_eq!(found, ["get was not measured", "set is not in the table"]);
    }
}
