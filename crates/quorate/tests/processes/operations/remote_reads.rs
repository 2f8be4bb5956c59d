//! Clients of a node without a copy: they get the same answers, with few requests to other nodes,
//! and no front end waits for one.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use local_cluster::LocalCluster;
use local_cluster::member_process::{Output, Server};
use local_cluster::port_plan::{self, MemberAddresses};

use crate::monitoring::metrics::scrape;
use crate::plain_clients::ask_redis;
use crate::running::{Scratch, TIMEOUT, talk};
use crate::sql_session::SqlSession;
use crate::terminal::Terminal;

const OPTIONS: &[&str] = &["--spread-tables=false", "--non-voting-copies=false"];

const SCHEMA: &str = "
    create table items (id int primary key, name text unique, tags int[]);
    create table orders (id int primary key, item int references items on delete cascade,
                         total int);
    create index on orders (total);
    create index on orders (item);
    create index on items using gin (tags);
    insert into items select g, 'item ' || g, array[g % 7, g % 3 + 7]
        from generate_series(1, 2000) g;
    insert into orders select g, g * 1237 % 2000 + 1, g * 1931 % 3000
        from generate_series(1, 3000) g";

/// Each reads or checks 100 rows or more.
const STATEMENTS: [&str; 10] = [
    "select sum(item) from orders where total between 700 and 799",
    "select sum(total) from orders \
     where id = any (array(select g * 29 from generate_series(1, 100) g))",
    "select max(name) from generate_series(1, 100) g join items on id = g * 17",
    "select max(name) from items where tags @> array[3, 8] or tags @> array[4, 9]",
    "select count(*) + sum(item) from orders",
    "insert into items select -g * 37 % 101 - 1, 'item ' || g * 13 || 'x' \
     from generate_series(1, 100) g",
    "insert into orders select -g * 37 % 101 - 1, g * 19, 5 from generate_series(1, 100) g",
    "update orders set item = item % 1999 + 1 where total between 900 and 999",
    "select sum(total) from generate_series(1, 100) g join orders on item = g * 17",
    "delete from items where id in (select g * 19 from generate_series(1, 100) g)",
];
/// Background tasks make some too.
const REQUESTS_MAX: u64 = 50;

struct Node {
    name: String,
    etcd: String,
    admin: String,
    postgres: String,
    redis: String,
}

impl Node {
    fn of((addresses, number): (&MemberAddresses, u32)) -> Node {
        let of = |protocol| {
            let found = addresses.by_name().find(|(name, _)| *name == protocol);
            found.expect("it has all protocols").1.to_owned()
        };
        let (name, admin) = (format!("n{number}"), addresses.admin.clone());
        Node { name, admin, etcd: of("etcd"), postgres: of("postgres"), redis: of("redis") }
    }
}

fn counter(node: &Node, name: &str) -> u64 {
    let text = scrape(&node.admin);
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.expect("the node has this metric")
}

/// What the work returns. It must make few requests in one of three runs, as on an idle machine.
fn with_few_requests<T>(node: &Node, what: &str, mut work: impl FnMut() -> T) -> T {
    let mut counts = Vec::new();
    while counts.len() < 3 {
        let before = counter(node, "quorate_distant_reads_total");
        let result = work();
        match counter(node, "quorate_distant_reads_total") - before {
            1..=REQUESTS_MAX => return result,
            count => counts.push(count),
        }
    }
    panic!("{counts:?} requests for {what}");
}

/// A replica of the first group that holds this, and the node that is none.
fn roles<'a>(members: &'a [Node], holds: &str) -> [&'a Node; 2] {
    let (terminal, give_up) = (Terminal::at(&members[0].etcd), Instant::now() + TIMEOUT);
    loop {
        let shards = terminal.eventually("shards");
        let mut rows = shards.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let row = rows.find(|row| row.contains(&holds)).unwrap_or_default();
        let votes = |node: &&Node| row.get(3).is_some_and(|all| all.contains(&node.name));
        let (voters, others): (Vec<_>, Vec<_>) = members.iter().partition(votes);
        if let [other] = others[..] {
            return [voters[0], other];
        }
        assert!(Instant::now() < give_up, "{shards}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// The answer in a transaction that is rolled back.
fn rehearse(session: &mut SqlSession, statement: &str) -> Vec<String> {
    let mut ask = |text: &str| session.ask(text).expect("it answers").expect(statement);
    ask("begin");
    let mut answer = ask(statement);
    answer.extend(ask("select count(*) + sum(item) from orders"));
    ask("rollback");
    answer
}

fn check_tables(members: &[Node]) {
    let mut first = SqlSession::open(&members[0].postgres).expect("it listens");
    first.ask(SCHEMA).expect("it answers").expect("it is right");
    let [replica, other] = roles(members, "tables");
    let [mut near, mut far] =
        [replica, other].map(|node| SqlSession::open(&node.postgres).expect("it listens"));
    for statement in STATEMENTS {
        let answer = with_few_requests(other, statement, || rehearse(&mut far, statement));
        assert_eq!(answer, rehearse(&mut near, statement), "{statement}");
    }
    // The numbers for a new table are taken in a transaction of their own.
    far.ask("create table notes (id serial primary key)").expect("it answers").expect("created");
    // The row that fails lies behind the LIMIT.
    let limited = "select name from (select 9 / (5 - g) as n from generate_series(1, 9) g) s \
                   join items on id = n where n > 2 and name <> 'item 3' limit 2";
    assert_eq!(rehearse(&mut far, limited), rehearse(&mut near, limited));
}

fn check_keys(members: &[Node]) {
    let pairs: String = (0..300).map(|number| format!(" k{number} {number}")).collect();
    assert_eq!(ask_redis(&members[0].redis, &format!("mset{pairs}")), "OK");
    let [_, other] = roles(members, "structures");
    let numbers = || (0..100).map(|number| number * 37 % 300);
    let keys: String = numbers().map(|number| format!(" k{number}")).collect();
    let values = with_few_requests(other, "MGET", || {
        let mut stream = TcpStream::connect(&other.redis).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("it is not zero");
        stream.write_all(format!("mget{keys}\r\n").as_bytes()).expect("it reads");
        let lines = BufReader::new(stream).lines().take(201).map(|line| line.expect("it answers"));
        lines.skip(2).step_by(2).collect::<Vec<_>>()
    });
    assert_eq!(values, numbers().map(|number| number.to_string()).collect::<Vec<_>>());
}

#[test]
#[ignore = "processes"]
fn a_node_without_a_copy_reads_in_batches_and_off_its_front_ends() {
    let scratch = Scratch::new("remote-reads");
    std::fs::create_dir_all(&scratch.0).expect("the temporary directory is writable");
    let server = |node: &Node| {
        let ports = ["--postgres", &node.postgres, "--redis", &node.redis];
        let options = OPTIONS.iter().chain(&ports).map(|option| (*option).to_owned()).collect();
        Server::Quorate { binary: env!("CARGO_BIN_EXE_quorate").into(), options }
    };
    let addresses = port_plan::plan(4, crate::ports::free_offset(4)).expect("four members fit");
    let members: Vec<Node> = addresses.iter().zip(1..).map(Node::of).collect();
    let mut cluster =
        LocalCluster::new(server(&members[0]), addresses, &scratch.0, Output::LogFile);
    members.iter().enumerate().for_each(|(member, node)| cluster.run_as(member, server(node)));
    talk(async {
        cluster.start_all().expect("started");
        cluster.await_all_ready(TIMEOUT).await.expect("ready");
        cluster.await_all_capable(TIMEOUT).await.expect("all know the feature level");
        check_tables(&members);
        check_keys(&members);
        for node in &members {
            // One for each group that has left the node while it was read.
            assert!(counter(node, "quorate_distant_reads_blocking_total") <= 2, "{}", node.name);
        }
    });
}
