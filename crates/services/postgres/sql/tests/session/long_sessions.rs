//! Shared snapshots and catalogs, and programs that commit or wait.

mod catalogs;
mod in_place;
mod procedures;
mod shared_plans;
mod snapshots;
mod waits;

use crate::memory_host::Client;

fn setup(client: &mut Client, statements: &[&str]) {
    for statement in statements {
        let answer = client.query(statement, "");
        assert!(!answer.contains("ERROR"), "{statement}\n{answer}");
    }
}

/// The lines of an answer behind its first one.
fn rows(client: &mut Client, query: &str) -> String {
    let answer = client.measure(query).0;
    answer.lines().skip(1).collect::<Vec<_>>().join(" ")
}
