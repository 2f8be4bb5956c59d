//! Golden scripts: the answers are PostgreSQL's own.
//!
//! Each script in `tests/scripts` has an `.out` beside it, which `tests/scripts/expect.sh` makes
//! with PostgreSQL 15, or the newer one that the script names. A statement ends with a semicolon at
//! the end of a line, outside `$$`.

use std::fmt::Write;
use std::path::Path;

use mutants::Threshold;
use sql::PostgresVersion;

use crate::memory_host::MemoryHost;
use crate::spilling::spill_early;

/// Runs a script, and returns all answers.
fn run(script: &str, mut host: MemoryHost) -> String {
    if let Some(level) = script.strip_prefix("-- Needs feature level ") {
        host.raise_feature_level(level[..1].parse().unwrap());
    }
    if script.lines().nth(1).is_some_and(|line| line.starts_with("-- Answered by PostgreSQL")) {
        host.version = PostgresVersion::V17;
    }
    let mut client = host.connect();
    let (mut shown, mut statement) = (String::new(), String::new());
    let mut lines = script.lines();
    while let Some(line) = lines.next() {
        if statement.is_empty() && (line.is_empty() || line.starts_with("--")) {
            continue;
        }
        writeln!(statement, "{line}").unwrap();
        let is_open = has_body(&statement) && !statement.matches("$$").count().is_multiple_of(2);
        if line.ends_with(';') && !is_open {
            let copies = statement.starts_with("copy") && statement.contains("from stdin");
            let data = lines.by_ref().take_while(|line| copies && *line != "\\.");
            let data: String = if copies {
                data.map(|line| line.to_owned() + "\n").collect()
            } else {
                String::new()
            };
            shown.push_str(&client.query(&statement, &data));
            statement.clear();
        }
    }
    shown
}

/// Whether a text between `$$` may have several lines.
fn has_body(statement: &str) -> bool {
    let starts = ["create function", "create or replace function", "create procedure", "do "];
    starts.iter().any(|start| statement.starts_with(start))
}

#[test]
#[ignore = "slow"]
fn scripts_are_answered_as_by_postgresql() {
    check_all(|| {
        let host = MemoryHost::default();
        host.set_feature_level(8);
        host
    });
}

/// Trap: a read that has to wait leaves a query half-way, when some of its rows are used up.
#[test]
#[ignore = "slow"]
fn answers_are_the_same_if_every_read_has_to_wait() {
    check_all(|| {
        let mut host = MemoryHost::default();
        host.holds_rows = true;
        host
    });
}

/// Trap: a run that has assumed locks is undone, and must leave nothing behind.
#[test]
#[ignore = "slow"]
fn answers_are_the_same_if_every_lock_comes_from_the_leader() {
    check_all(MemoryHost::with_leader_for_writes);
}

/// Trap: a statement that leaves its thread begins again, and must not do anything twice.
/// Queries and writes also spill here: at their first row, or after a few.
#[test]
#[ignore = "slow"]
fn answers_are_the_same_if_every_statement_gives_way_or_spills() {
    for (work, work_memory) in [(0, Some(0)), (3, None), (25, Some(700))] {
        let shrunk = work_memory.map(spill_early);
        check_all(|| {
            let mut host = MemoryHost::default();
            host.gives_way_after = Some(work);
            host
        });
        assert!(shrunk.is_none_or(|shrunk| shrunk.crossings()[&Threshold::WorkMemory] > 100));
    }
}

fn check_all(host: impl Fn() -> MemoryHost) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut names: Vec<_> =
        std::fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    names.retain(|path| path.extension().is_some_and(|extension| extension == "sql"));
    names.sort();
    assert!(!names.is_empty());
    let mut failed = Vec::new();
    for path in names {
        let answers = run(&std::fs::read_to_string(&path).unwrap(), host());
        let expected = std::fs::read_to_string(path.with_extension("out")).unwrap();
        let differs =
            answers.lines().zip(expected.lines()).position(|(answer, wanted)| answer != wanted);
        let same_length = answers.lines().count() == expected.lines().count();
        if differs.is_some() || !same_length {
            let line = differs.unwrap_or(answers.lines().count().min(expected.lines().count()));
            let at = |text: &str| text.lines().nth(line).unwrap_or("(nothing)").to_owned();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            failed.push(format!(
                "{name}:{}\n  wanted {}\n  got    {}",
                line + 1,
                at(&expected),
                at(&answers)
            ));
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}
