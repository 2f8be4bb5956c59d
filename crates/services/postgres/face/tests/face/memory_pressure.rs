//! Statements that together need more memory than the node has for clients.

use crate::client::{Client, Server};

/// A session may take 8 MiB, and an operator 2 MiB.
fn small_server() -> Server {
    Server::with_settings(postgres::PostgresFace::default(), "clients-mib = 16")
}

fn run(client: &mut Client, statement: &str) {
    let answer = client.query(statement);
    assert!(!answer.iter().any(|line| line.starts_with("error")), "{statement}: {answer:?}");
}

/// Sends a query on many connections before it reads any answer.
fn all_at_once(server: &Server, connections: usize, query: &str) -> Vec<Vec<String>> {
    let mut clients: Vec<_> = (0..connections).map(|_| server.log_in()).collect();
    let message = format!("{query}\0");
    clients.iter_mut().for_each(|client| client.send(&[(b'Q', message.as_bytes())]));
    std::thread::scope(|scope| {
        let answers: Vec<_> = clients.iter_mut().map(|one| scope.spawn(|| one.answer())).collect();
        answers.into_iter().map(|answer| answer.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "processes"]
fn simultaneous_queries_get_the_answers_that_they_get_alone() {
    let server = small_server();
    let mut client = server.log_in();
    run(
        &mut client,
        "create table t as select g id, repeat(md5(g::text), 20) pad \
                      from generate_series(1, 4000) g",
    );
    for query in [
        "select count(*) from (select a.pad, count(*) from t a join t b using (pad) group by 1) x",
        "select sum(n * id) from (select id, rank() over (order by pad) n from t) x",
        "select count(*) from (select distinct pad from t except select pad from t where id < 9) x",
        // It sends its rows in many turns.
        "select pad from t order by 1",
        // It cannot spill.
        "select length(string_agg(pad, '')) from t where id < 2500",
    ] {
        let alone = client.query(query);
        assert!(!alone[0].starts_with("error"), "{query}: {alone:?}");
        for answer in all_at_once(&server, 16, query) {
            assert!(answer == alone, "{query}: {:?}", answer.last());
        }
    }
}

#[test]
#[ignore = "processes"]
fn simultaneous_copies_wait_for_memory() {
    let server = small_server();
    let rows: String = (0..1000).map(|row| format!("{row}\t{}\n", "x".repeat(120))).collect();
    let mut clients: Vec<_> = (0..16).map(|_| server.log_in()).collect();
    for (number, client) in clients.iter_mut().enumerate() {
        run(client, &format!("create table t{number} (id int, pad text)"));
    }
    let load = |number: usize, client: &mut Client| {
        client.send(&[(b'Q', format!("copy t{number} from stdin\0").as_bytes())]);
        client.until(b'G');
        (0..8).for_each(|_| client.send(&[(b'd', rows.as_bytes())]));
        client.send(&[(b'c', b"")]);
        assert_eq!(client.answer(), ["COPY 8000"]);
    };
    std::thread::scope(|scope| {
        for (number, client) in clients.iter_mut().enumerate() {
            scope.spawn(move || load(number, client));
        }
    });
}

#[test]
#[ignore = "processes"]
fn idle_cursors_that_fill_the_pool_delay_a_query_and_do_not_fail_it() {
    let server = small_server();
    let sorted = "select repeat(md5(g::text), 20) from generate_series(1, 2000) g order by 1";
    let pool = server.handle().memory();
    let mut idle = Vec::new();
    while pool.taken() < pool.most() / 4 * 3 {
        let mut client = server.log_in();
        run(&mut client, "begin; create temp table held (a text)");
        run(
            &mut client,
            &format!(
                "declare c cursor for select array({sorted}), g \
                                   from generate_series(1, 9) g; move 1 in c"
            ),
        );
        idle.push(client);
        assert!(idle.len() < 30, "the cursors take no memory");
    }
    for answer in all_at_once(&server, 4, &format!("select count(*) from ({sorted} offset 0) x")) {
        assert_eq!(answer, ["2000", "SELECT 1"]);
    }
}

#[test]
#[ignore = "processes"]
fn prepared_statements_of_idle_connections_leave_memory_for_queries() {
    let server = small_server();
    let columns: Vec<_> = (0..25).map(|number| format!("column_{number}")).collect();
    run(&mut server.log_in(), &format!("create table t ({} int)", columns.join(" int, ")));
    let mut pool: Vec<_> = (0..20).map(|_| server.log_in()).collect();
    let prepare = |name: usize, value: usize| {
        format!("prepare s{name} as select {value}, {} from t", columns.join(", "))
    };
    // Half of the texts are the same on all connections.
    for (number, client) in pool.iter_mut().enumerate() {
        (0..100).for_each(|name| run(client, &prepare(name, name % 2 * number)));
    }
    let memory = server.handle().memory();
    assert!(memory.taken() < memory.most() / 2, "{}", memory.taken());
    run(&mut pool[0], "insert into t default values");
    for (number, client) in pool.iter_mut().enumerate() {
        assert!(client.query("execute s1")[0].starts_with(&format!("{number}|")));
    }
}
