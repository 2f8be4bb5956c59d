//! Reports: queries in the shapes of TPC-H's 22, on a few thousand rows.
//!
//! The answers are PostgreSQL's: `tests/scripts/expect.sh` says how `tests/plans/reports.out` is
//! made. No query may handle many more rows than the tables have.

use crate::memory_host::{Client, MemoryHost};

const TABLES: &str = include_str!("../../plans/report_tables.sql");
const QUERIES: &str = include_str!("../../plans/reports.sql");
const ANSWERS: &str = include_str!("../../plans/reports.out");

/// Of all tables together, about.
const ROWS: usize = 3800;

#[test]
#[ignore = "slow"]
fn reports_cost_a_few_passes_over_their_tables() {
    let mut client = MemoryHost::default().connect();
    client.measure(TABLES);
    check(&mut client);
    client.measure("drop index partsupp_supplier, orders_customer, lineitem_part");
    check(&mut client);
}

fn check(client: &mut Client) {
    let (mut answers, mut faults) = (String::new(), Vec::new());
    for (query, number) in QUERIES.split_terminator(";\n").zip(1..) {
        let (answer, reads) = client.measure(query);
        answers += &answer;
        let (plan, _) = client.measure(&format!("explain analyze {query}"));
        if reads.rows > 2 * ROWS || handled(&plan) > 5 * ROWS {
            faults.push(format!("query {number}: {reads:?}, {} handled\n{plan}", handled(&plan)));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    assert_eq!(answers, ANSWERS);
}

/// The rows that all nodes of a plan have returned or removed.
fn handled(plan: &str) -> usize {
    let (mut all, mut loops) = (0, 0);
    for line in plan.lines() {
        let number = |name: &str| {
            let (_, rest) = line.split_once(name)?;
            rest.split([' ', ')']).next()?.parse::<usize>().ok()
        };
        loops = number("loops=").unwrap_or(loops);
        all += loops * number("actual rows=").or(number("Filter: ")).unwrap_or(0);
    }
    all
}
