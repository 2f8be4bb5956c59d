//! Round Trips: the committed number of sequential round trips that each request takes, by the node
//! that its client talks to.

use crate::table::REWRITE;
use std::path::Path;

const REQUEST_WIDTH: usize = 28;
const COUNT_WIDTH: usize = 12;

/// Compares the counts of requests with the table in a file. `None`: no such node serves the
/// request. With `UPDATE_GOLDENFILES=1` it writes the file instead.
///
/// # Panics
/// If a count differs from the table, or the file cannot be read or written.
pub fn check_round_trips<const N: usize>(
    path: impl AsRef<Path>,
    nodes: [&str; N],
    requests: &[(String, [Option<u64>; N])],
) {
    let (path, counted) = (path.as_ref(), render(nodes, requests));
    if std::env::var_os(REWRITE).is_some() {
        return std::fs::write(path, counted).expect("the table can be written");
    }
    let table = std::fs::read_to_string(path).expect("the table can be read");
    assert!(
        table == counted,
        "round trips differ from {}:\n{}\nIf intended, run the test with {REWRITE}=1.",
        path.display(),
        differences(&table, &counted).join("\n"),
    );
}

fn render<const N: usize>(nodes: [&str; N], requests: &[(String, [Option<u64>; N])]) -> String {
    let line = |start: &str, cells: [String; N]| {
        let cells = cells.map(|cell| format!("{cell:>COUNT_WIDTH$}")).concat();
        format!("{start:REQUEST_WIDTH$}{cells}\n")
    };
    let cell = |count: Option<u64>| count.map_or("-".to_owned(), |count| count.to_string());
    let lines = requests.iter().map(|(request, counts)| line(request, counts.map(cell)));
    [line("# round trips at", nodes.map(str::to_owned))].into_iter().chain(lines).collect()
}

/// The titles, and the lines that only one of the two has.
fn differences(table: &str, counted: &str) -> Vec<String> {
    let only_in = |text: &str, other: &str, sign: char| -> Vec<String> {
        let lines = text.lines().filter(|line| other.lines().all(|known| known != *line));
        lines.map(|line| format!("{sign} {line}")).collect()
    };
    let titles = counted.lines().take(1).map(|line| format!("  {line}")).collect();
    [titles, only_in(table, counted, '-'), only_in(counted, table, '+')].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_count_is_shown_with_its_old_one() {
        let table = |put| {
            let requests = [("get".to_owned(), [Some(0), None]), ("put".to_owned(), [put, None])];
            render(["leader", "follower"], &requests)
        };
        let found = differences(&table(Some(1)), &table(Some(2)));
        let words = |line: &String| line.split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(found[1..].iter().map(words).collect::<Vec<_>>(), ["- put 1 -", "+ put 2 -"]);
    }
}
