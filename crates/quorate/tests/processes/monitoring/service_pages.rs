//! The answers behind the console's pages Topics, SQL, Workflows and Data: what they show, where
//! they end, and what they hide from a user without the right.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::plain_clients::{ask_postgres, ask_redis, ask_redis_in};
use crate::ports::free_offset;
use crate::running::{Announced, Running, Scratch, TIMEOUT, until_all_answer};
use crate::sql_session::SqlSession;
use crate::terminal::Terminal;

/// A cluster, and the console of its first member.
struct Site {
    members: Vec<Announced>,
    terminal: Terminal,
    viewer: Viewer,
    _dev: Running,
    _scratch: Scratch,
}

#[derive(Clone)]
struct Viewer {
    address: String,
    token: String,
}

impl Site {
    fn start(nodes: &str) -> Site {
        let offset = free_offset(nodes.parse().expect("a number"));
        let scratch = Scratch::new(&format!("service-pages-{offset}"));
        let arguments = ["dev", "--json", "--nodes", nodes, "--offset", &offset.to_string()];
        let mut dev = Running::start(&arguments, &scratch.0);
        let members = dev.members();
        until_all_answer(&members[0].etcd);
        let viewer =
            Viewer { address: format!("127.0.0.1:{}", 2385 + offset), token: String::new() };
        let terminal = Terminal::at(&members[0].etcd);
        Site { members, terminal, viewer, _dev: dev, _scratch: scratch }
    }

    fn sql(&self, statements: &str) -> Vec<String> {
        ask_postgres(&self.members[0].postgres, statements)
    }

    fn redis(&self, command: &str) {
        ask_redis(&self.members[0].redis, command);
    }
}

impl Viewer {
    fn request(&self, line: &str, body: &str) -> (u16, Value) {
        let mut stream = TcpStream::connect(&self.address).expect("the node listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let (host, token, length) = (&self.address, &self.token, body.len());
        let request = format!(
            "{line} HTTP/1.1\r\nHost: {host}\r\nAuthorization: Bearer {token}\r\n\
             Connection: close\r\nContent-Type: application/json\r\n\
             Content-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).expect("the node reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
        (head[9..12].parse().expect("a status"), serde_json::from_str(body).expect("JSON"))
    }

    fn logged_in(&self, name: &str) -> Viewer {
        let credentials = json!({ "name": name, "password": "secret" }).to_string();
        let (_, answer) = self.request("POST /api/login", &credentials);
        Viewer { token: answer["token"].as_str().expect("a token").to_owned(), ..self.clone() }
    }

    /// Asks until the reply is as wanted. A busy member may be late with an answer.
    fn reply_when(&self, question: &str, is_wanted: impl Fn(u16, &Value) -> bool) -> (u16, Value) {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let (status, reply) = self.request(&format!("GET /api/report/{question}"), "");
            if status != 503 && is_wanted(status, &reply) {
                return (status, reply);
            }
            assert!(Instant::now() < give_up, "{question}: {status} {reply}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn status(&self, question: &str) -> u16 {
        self.reply_when(question, |_, _| true).0
    }

    fn answer(&self, question: &str) -> Value {
        let (status, reply) = self.reply_when(question, |_, _| true);
        assert_eq!(status, 200, "{question}: {reply}");
        reply["answers"][0]["answer"].clone()
    }

    fn await_text(&self, question: &str, text: &str) {
        self.reply_when(question, |_, reply| reply.to_string().contains(text));
    }

    /// The rows of all pages, and how many entries these have read.
    fn all_pages(&self, question: &str) -> (Vec<Value>, u64) {
        let (mut rows, mut read, mut from) = (Vec::new(), 0, String::new());
        loop {
            let page = self.answer(&format!("{question}{from}"));
            let found = page["rows"].as_array().expect("a list");
            assert!(found.len() <= 110, "{question} has {} rows at once", found.len());
            rows.extend(found.iter().cloned());
            read += page["read"].as_u64().expect("a count");
            let Some(next) = page["next"].as_str() else { return (rows, read) };
            from = format!("&from={next}");
        }
    }

    /// The text of one value in the rows of all pages.
    fn texts(&self, question: &str, pointer: &str) -> Vec<String> {
        let text = |row: &Value| row.pointer(pointer)?.as_str().map(str::to_owned);
        self.all_pages(question).0.iter().map(|row| text(row).expect(pointer)).collect()
    }
}

#[test]
#[ignore = "processes"]
fn data_comes_in_bounded_pages_that_together_have_everything_once() {
    let site = Site::start("1");
    looking_founds_no_group(&site);
    site.terminal.done("topics create events --partitions 2");
    site.sql(
        "create table items (n int primary key, gone text, name text);
         insert into items select n, '', 'v' || n + 1000 from generate_series(0, 129) n;
         alter table items drop column gone; alter table items add column later int default 7;
         select quorate.put('k/' || name, name), quorate.send('events', name, name) from items",
    );
    let names: Vec<String> = (1000..1130).map(|number| format!("v{number}")).collect();
    let each = |form: &str| names.iter().map(|name| form.replace('_', name)).collect::<String>();
    site.redis(&format!("mset{}", each(" _ x")));
    site.viewer.await_text("keys?prefix=k/v1129", "v1129");
    site.viewer.await_text("topics", "\"records\":130");
    let lists = [
        ("keys?prefix=k/", "/value/text"),
        ("topics.records?topic=events&offset=0", "/value/text"),
        ("tables.rows?database=postgres&table=public.items", "/values/1/text"),
        ("redis.keys?database=0", "/key/text"),
    ];
    for (question, pointer) in lists {
        let mut found = site.viewer.texts(question, pointer);
        found.sort();
        assert_eq!(found, names, "{question}");
    }
    // Trap: a search says how far it has read.
    for (question, _) in &lists[..3] {
        let (found, read) = site.viewer.all_pages(&format!("{question}&contains=v1129"));
        assert_eq!((found.len(), read), (1, 130), "{question}");
    }
    assert_eq!(site.viewer.texts("redis.keys?database=0&pattern=*129", "/key/text"), ["v1129"]);
    assert_eq!(site.viewer.answer(lists[2].0)["columns"], json!(["n", "name", "later"]));
    assert_eq!(site.viewer.answer(lists[2].0)["rows"][0]["values"][2]["text"], "7");
    each_type_of_redis_is_paged(&site, &names);
    a_long_value_shows_its_beginning(&site);
    a_table_name_is_no_statement(&site);
    padding_is_bounded(&site);
}

fn looking_founds_no_group(site: &Site) {
    let questions = "topics topics.space topics.names sql tables.space tables.databases workflows \
                     tables.names?database=postgres redis.space redis.keys?database=0";
    questions.split(' ').for_each(|question| drop(site.viewer.answer(question)));
    let groups = site.terminal.done("shards");
    let services = ["topics", "tables", "structures", "workflows"];
    assert!(
        groups.contains("keys") && !services.iter().any(|one| groups.contains(one)),
        "{groups}"
    );
}

fn each_type_of_redis_is_paged(site: &Site, names: &[String]) {
    let each = |form: &str| names.iter().map(|name| form.replace('_', name)).collect::<String>();
    let kinds = [("hset", " _ x", "name"), ("rpush", " _", "value"), ("sadd", " _", "value")];
    for (command, form, field) in kinds.into_iter().chain([("zadd", " 1 _", "name")]) {
        site.redis("del k");
        site.redis(&format!("{command} k{}", each(form)));
        let mut found =
            site.viewer.texts("redis.elements?database=0&key=6b", &format!("/{field}/text"));
        found.sort();
        assert_eq!(found, names, "{command}");
    }
    names[..12].iter().for_each(|name| site.redis(&format!("xadd s * f {name}")));
    let entries = site.viewer.texts("redis.elements?database=0&key=73", "/fields/0/1/text");
    assert_eq!(entries, names[..12]);
}

/// Trap: a long value must not reach the browser.
fn a_long_value_shows_its_beginning(site: &Site) {
    site.sql("create table long as select repeat('x', 500000) as value");
    let beginning = "x".repeat(4096);
    site.redis(&format!("set l {beginning}"));
    site.redis("setrange l 499999 x");
    let row = &site.viewer.answer("tables.rows?database=postgres&table=public.long")["rows"][0];
    let key = &site.viewer.answer("redis.elements?database=0&key=6c")["rows"][0];
    for shown in [&row["values"][0], &key["value"]] {
        assert_eq!((&shown["text"], &shown["bytes"]), (&json!(beginning), &json!(500_000)));
    }
}

fn a_table_name_is_no_statement(site: &Site) {
    site.sql(r#"create table "a"";b" as select 1; create view shown as select * from items"#);
    let names = site.viewer.texts("tables.names?database=postgres", "/name");
    assert_eq!(names, [r#"public."a"";b""#, "public.items", "public.long"]);
    let rows =
        |table: &str| site.viewer.status(&format!("tables.rows?database=postgres&table={table}"));
    assert_eq!(rows("public.%22a%22%22%3Bb%22"), 200);
    assert_eq!(rows("public.shown"), 400, "a view would run a query of its author");
    assert_eq!(rows("public.items%3Bdrop%20table%20long"), 400);
}

/// Trap: a row of a few kilobytes can have a text of many gigabytes.
fn padding_is_bounded(site: &Site) {
    site.sql(
        "create table padded (a char(10485760)[]);
         insert into padded select array_fill('x'::text, array[20])",
    );
    let page = site.viewer.answer("tables.rows?database=postgres&table=public.padded");
    assert_eq!(page["rows"], json!([{ "values": null }]));
    let mut session = SqlSession::open(&site.members[0].postgres).expect("the node listens");
    for statement in [
        "insert into padded select array_fill('x'::text, array[30])",
        "select cardinality(array_fill(repeat('x', 1000000), array[300]))",
    ] {
        let refused = session.ask(statement).expect("the node answers").expect_err(statement);
        assert!(format!("{refused:?}").contains("54000"), "{refused:?}");
    }
}

/// Questions whose answers name something of each team.
const QUESTIONS: [&str; 8] = [
    "budgets",
    "topics",
    "topics.space",
    "topics.names",
    "tables.space",
    "tables.databases",
    "keys",
    "workflows",
];

/// Trap: a user without the right to a topic, database or namespace sees it in no list.
#[test]
#[ignore = "processes"]
fn a_user_sees_only_what_the_rights_cover() {
    let site = Site::start("1");
    for team in ["mine", "theirs"] {
        site.terminal.done(&format!("topics create {team}"));
        site.terminal.done(&format!("budget set topic:{team} 1GiB"));
        site.sql(&format!("create database {team}"));
        let mut session =
            SqlSession::open_in(&site.members[0].postgres, team).expect("it is there");
        let filled =
            session.ask(&format!("create table t (n int); select quorate.put('{team}/k', '')"));
        filled.expect("the node answers").expect("it is sound");
    }
    site.redis("set theirs x");
    ask_redis_in(1, &site.members[0].redis, "set mine x").expect("the node answers");
    site.terminal.done("queue set theirs --rate 5");
    let mut open = SqlSession::open(&site.members[0].postgres).expect("the node listens");
    open.ask("begin; select 1 as theirs").expect("the node answers").expect("it is sound");
    let lines = "user add root:secret,user add ann:secret,user add postgres:secret,role add app,\
                 user add eve:secret,role add auditor,role grant auditor database:* read,\
                 user add joe:secret,role add loader,role grant loader database:* write,\
                 user grant-role joe loader,\
                 user grant-role eve auditor,user grant-role ann app,\
                 role grant app key:mine/* read,role grant app key:mine/k read,\
                 role grant app topic:mine read,role grant app database:mine read,\
                 role grant app database:1 read,role grant app namespace:mine read,\
                 role grant app key:theirs/* write,role grant app topic:theirs write,auth enable";
    lines.split(',').for_each(|line| drop(site.terminal.done(line)));
    let [root, ann, eve, owner] =
        ["root", "ann", "eve", "postgres"].map(|name| site.viewer.logged_in(name));

    for question in QUESTIONS.into_iter().chain(["sql", "topics.partitions?topic=theirs"]) {
        root.await_text(question, "theirs");
        let seen = ann.answer(question).to_string();
        assert!(!seen.contains("theirs"), "{question}: {seen}");
    }
    QUESTIONS[..7].iter().for_each(|question| ann.await_text(question, "mine"));
    assert_eq!(ann.all_pages("keys?prefix=").1, 1, "it is read once, and no other one is counted");
    assert_eq!(ann.answer("workflows")["namespaces"], json!([]));
    assert_eq!(ann.answer("redis.space")["items"].as_array().map(Vec::len), Some(1));
    assert_eq!(ann.texts("redis.keys?database=1", "/key/text"), ["mine"]);
    let denied = "topics.records?topic=theirs topics.records?topic=unknown redis.keys?database=0 \
                  tables.names?database=theirs tables.rows?database=theirs&table=public.t \
                  tables.names?database=unknown redis.elements?database=0&key=746865697273";
    denied.split(' ').for_each(|question| assert_eq!(ann.status(question), 403, "{question}"));
    // As in `pg_stat_activity`, the right to read all databases does not show what others do.
    assert!(!eve.answer("sql").to_string().contains("theirs"));
    assert_eq!(eve.answer("sql.plans")["plans"], Value::Null);
    assert!(!site.viewer.logged_in("joe").answer("sql").to_string().contains("theirs"));
    for question in ["topics.space", "tables.space"] {
        assert_eq!(ann.answer(question)["more"], false, "a number would count hidden ones");
    }
    let own = owner.answer("sql");
    assert_eq!(own["sessions"][0]["state"], "idle in transaction");
    assert_eq!(own["statements"], Value::Null);
}

#[test]
#[ignore = "processes"]
fn a_statement_sent_to_one_member_is_shown_by_another() {
    let site = Site::start("3");
    let third = &site.members[2];
    ask_postgres(&third.postgres, "select pg_sleep(0.2)");
    site.viewer.reply_when("sql", |_, reply| {
        let answers = reply["answers"].as_array().into_iter().flatten();
        let mut of_third = answers.filter(|answer| answer["member"] == *third.name);
        let top = of_third.next().map(|answer| &answer["answer"]["statements"]["top"][0]);
        top.is_some_and(|top| top["total_ms"].as_f64() >= Some(200.0) && top["calls"] == 1)
    });
    statistics_add_up_over_members(&site);
}

fn statistics_add_up_over_members(site: &Site) {
    site.sql("create extension pg_stat_statements; create table t (a int primary key)");
    for (number, member) in site.members.iter().enumerate() {
        ask_postgres(&member.postgres, &format!("insert into t values ({number})"));
        ask_postgres(&member.postgres, &format!("select * from t where a = {number}"));
    }
    let counts = "select concat_ws(' ', n_tup_ins, idx_scan,
        (select calls from pg_stat_statements where query ~ '^insert')) from pg_stat_user_tables";
    assert_eq!(site.sql(counts), ["3 3 3"]);
    site.viewer.await_text("sql.plans", "Scan using t_pkey on t");
    ask_postgres(&site.members[1].postgres, "select pg_stat_reset(), pg_stat_statements_reset()");
    assert_eq!(site.sql(counts), ["0 0"]);
}
