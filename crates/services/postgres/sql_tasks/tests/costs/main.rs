//! What pgbench, scans and inserts cost in sessions, tasks and the rows, against `table.txt`.
//!
//! `UPDATE_GOLDENFILES=1 cargo t sql_tasks -- --include-ignored` writes the table. Not counted: the
//! wire protocol, and consensus.

mod batches;
mod catalogs;
mod connection;
mod lone_member;
mod sequences;

use connection::Connection;
use costs::{Costs, MeteredAllocator, check_table, measure};
use lone_member::LoneMember;
use sql_transactions::COUNTERS_LEVEL;
use tasks::SharedHost;

#[global_allocator]
static ALLOCATOR: MeteredAllocator = MeteredAllocator;

const TABLES: &str = "
    create table branches (bid int primary key, bbalance int, filler char(88));
    create table tellers (tid int primary key, bid int, tbalance int, filler char(84));
    create table accounts (aid int primary key, bid int, abalance int, filler char(84));
    create table history (tid int, bid int, aid int, delta int, mtime timestamp, filler char(22));
    insert into branches values (1, 0);
    insert into tellers select tid, 1, 0 from generate_series(1, 10) tid;
    insert into accounts select aid, 1, 0, '' from generate_series(0, 199) aid";

const STATEMENTS: [(&str, &str); 7] = [
    ("begin", "begin"),
    ("account", "update accounts set abalance = abalance + $1 where aid = $2"),
    ("balance", "select abalance from accounts where aid = $1"),
    ("teller", "update tellers set tbalance = tbalance + $1 where tid = $2"),
    ("branch", "update branches set bbalance = bbalance + $1 where bid = $2"),
    ("history", "insert into history values ($1, $2, $3, $4, current_timestamp)"),
    ("end", "end"),
];

/// The orders of a day are neighbours, and those of a customer are not.
const ORDERS: &str = "
    create table orders (id int primary key, day int, customer int, cents int, note text);
    create index on orders (day);
    create index on orders (customer);
    insert into orders select g, g / 40, g % 25, g, 'note' from generate_series(0, 999) g";

const SCANS: [(&str, &str, &str); 3] = [
    ("aggregate-1000", "select day / 5, count(*), sum(cents) from orders group by 1", "SELECT 5"),
    ("index-40-adjacent", "select sum(cents) from orders where day = 7", "SELECT 1"),
    ("index-40-apart", "select sum(cents) from orders where customer = 7", "SELECT 1"),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Script {
    SimpleUpdate,
    Tpcb,
}

fn transfer(connection: &mut Connection, account: u32, script: Script) {
    let (teller, branch, delta) = (1 + account % 10, 1, 7);
    connection.execute("begin", &[], "BEGIN");
    connection.execute("account", &[delta, account], "UPDATE 1");
    connection.execute("balance", &[account], "SELECT 1");
    if script == Script::Tpcb {
        connection.execute("teller", &[delta, teller], "UPDATE 1");
        connection.execute("branch", &[delta, branch], "UPDATE 1");
    }
    connection.execute("history", &[teller, branch, account, delta], "INSERT 0 1");
    connection.execute("end", &[], "COMMIT");
}

/// A connection that has created pgbench's tables and prepared its statements.
fn pgbench(host: SharedHost) -> Connection {
    let mut connection = Connection::open(host);
    connection.query(TABLES, "INSERT 0 200");
    for (name, text) in STATEMENTS {
        connection.prepare(name, text);
    }
    connection
}

/// A serial key must cost little more than one that the client chooses.
fn inserts() -> [(&'static str, Costs); 2] {
    let connection = &mut Connection::open(LoneMember::of_level(COUNTERS_LEVEL));
    connection.query("create table notes (id bigserial primary key, size int)", "CREATE TABLE");
    connection.prepare("given", "insert into notes values (-1 - $1, 7)");
    connection.prepare("serial", "insert into notes (size) values ($1)");
    [("insert-given-key", "given"), ("insert-serial-key", "serial")].map(|(load, statement)| {
        (load, measure(|number| connection.execute(statement, &[number], "INSERT 0 1")))
    })
}

#[test]
#[ignore = "processes"]
fn transactions_cost_what_the_table_says() {
    let connection = &mut pgbench(LoneMember::found());
    let as_text = |account| format!("select abalance from accounts where aid = {account}");
    let mut loads = vec![
        ("select-only", measure(|account| connection.execute("balance", &[account], "SELECT 1"))),
        ("select-as-text", measure(|account| connection.query(&as_text(account), "SELECT 1"))),
        ("simple-update", measure(|account| transfer(connection, account, Script::SimpleUpdate))),
        ("tpcb", measure(|account| transfer(connection, account, Script::Tpcb))),
    ];
    connection.query("select from accounts where abalance = 14", "SELECT 120");
    connection.query(ORDERS, "INSERT 0 1000");
    for (name, text, tag) in SCANS {
        connection.prepare(name, text);
        loads.push((name, measure(|_| connection.execute(name, &[], tag))));
    }
    loads.extend(inserts());
    check_table(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/costs/table.txt"), &loads);
}
