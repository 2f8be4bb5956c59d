//! One client's statement costs the others neither time nor memory.

use crate::client::{Client, Server, TIMEOUT};
use postgres::PostgresFace;
use std::time::{Duration, Instant};

/// Takes longer than any test.
const ENDLESS: &str =
    "select count(*) from generate_series(1, 1000000) a, generate_series(1, 1000000) b";

const ACTIVE: &str = "select pid from pg_stat_activity \
                      where state = 'active' and pid <> pg_backend_pid()";

/// Sends a statement without waiting for its answer, and returns its session's process id.
fn begin_endless(client: &mut Client, observer: &mut Client) -> String {
    client.send(&[(b'Q', format!("{ENDLESS}\0").as_bytes())]);
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let active = observer.query(ACTIVE);
        if let [process, _] = &active[..] {
            return process.clone();
        }
        assert!(Instant::now() < give_up, "it never begins");
    }
}

#[test]
fn a_long_statement_stops_nobody_and_can_be_stopped() {
    let server = Server::start();
    let (mut client, mut observer) = (server.log_in(), server.log_in());
    let process = begin_endless(&mut client, &mut observer);
    std::thread::sleep(Duration::from_millis(100));
    let begun = Instant::now();
    assert_eq!(observer.query("select 1"), ["1", "SELECT 1"]);
    assert!(
        begun.elapsed() < costs::time_limit(Duration::from_secs(2)),
        "it waited {:?}",
        begun.elapsed()
    );
    assert_eq!(observer.query(ACTIVE), [&process, "SELECT 1"], "the long one still runs");
    let shown =
        observer.query(&format!("select query from pg_stat_activity where pid = {process}"));
    assert_eq!(shown, [ENDLESS, "SELECT 1"]);

    let cancel = format!("select pg_cancel_backend({process})");
    assert_eq!(observer.query(&cancel), ["t", "SELECT 1"]);
    assert!(kinds_of(&client.until(b'Z')).starts_with('E'));
    begin_endless(&mut client, &mut observer);
    let terminate = format!("select pg_terminate_backend({process})");
    assert_eq!(observer.query(&terminate), ["t", "SELECT 1"]);
    client.until(b'E');

    let mut idle = server.log_in();
    let process = idle.query("select pg_backend_pid()").remove(0);
    observer.query(&format!("select pg_terminate_backend({process})"));
    idle.until(b'E');
    assert_eq!(observer.query("select pg_cancel_backend(99999)"), ["f", "SELECT 1"]);
}

fn kinds_of(messages: &[crate::client::Message]) -> String {
    crate::client::kinds(messages)
}

#[test]
#[ignore = "processes"]
fn one_user_cannot_take_all_threads_and_waiting_statements_can_be_stopped() {
    let server = Server::with(PostgresFace::with_threads(None, Default::default(), 4));
    let mut observer = server.log_in();
    let endless = |_| {
        let mut client = server.log_in_as("ann");
        client.send(&[(b'Q', format!("{ENDLESS}\0").as_bytes())]);
        client
    };
    let busy: Vec<Client> = (0..4).map(endless).collect();
    std::thread::sleep(Duration::from_secs(1));
    let long = "select count(*) from generate_series(1, 20000)";
    assert_eq!(observer.query(long), ["20000", "SELECT 1"]);

    let mut waiting = server.log_in_as("ann");
    waiting.query("set statement_timeout = 200");
    let begun = Instant::now();
    assert_eq!(waiting.query(ENDLESS), ["error 57014"]);
    waiting.query("reset statement_timeout");
    let process = waiting.query("select pg_backend_pid()").remove(0);
    waiting.send(&[(b'Q', format!("{ENDLESS}\0").as_bytes())]);
    std::thread::sleep(Duration::from_millis(200));
    observer.query(&format!("select pg_cancel_backend({process})"));
    assert_eq!(kinds_of(&waiting.until(b'Z')), "EZ");
    assert!(
        begun.elapsed() < costs::time_limit(Duration::from_secs(10)),
        "it took {:?}",
        begun.elapsed()
    );

    drop(waiting);
    drop(busy);
    let give_up = Instant::now() + TIMEOUT;
    while observer.query(ACTIVE) != ["SELECT 0"] {
        assert!(Instant::now() < give_up, "statements outlive their clients");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn a_statement_ends_with_its_client() {
    let server = Server::start();
    let (mut client, mut observer) = (server.log_in(), server.log_in());
    begin_endless(&mut client, &mut observer);
    drop(client);
    let give_up = Instant::now() + TIMEOUT;
    while observer.query(ACTIVE) != ["SELECT 0"] {
        assert!(Instant::now() < give_up, "it goes on");
        std::thread::sleep(Duration::from_millis(50));
    }
    let expensive =
        observer.query("select errors from quorate_statements where query like '%, g%'");
    assert_eq!(expensive, ["1", "SELECT 1"]);
}

#[test]
fn what_needs_too_much_memory_is_refused() {
    let server = Server::with_settings(postgres::PostgresFace::default(), "clients-mib = 128");
    let mut client = server.log_in();
    let most = server.handle().memory().most() / 2;
    let each = most / 8;
    let columns: Vec<String> =
        (0..=most / each).map(|at| format!("repeat('x', {each}) as c{at}")).collect();
    // A column that nothing reads is not computed.
    let lengths: Vec<String> = (0..columns.len()).map(|at| format!("length(c{at})")).collect();
    let (lengths, columns) = (lengths.join(" + "), columns.join(", "));
    let wide = format!("select {lengths} from (select {columns} offset 0) as wide");
    assert_eq!(client.query(&wide), ["error 53200"]);
    let many = most / (200 * 30);
    let text = format!("select {}", "(".repeat(many.min(30 << 20)));
    let refused = client.query(&text).remove(0);
    assert!(["error 53200", "error 54001"].contains(&&*refused), "{refused}");
    assert_eq!(client.query("select 1"), ["1", "SELECT 1"]);
}

#[test]
fn administrators_limit_silence_and_duration() {
    let server = Server::start();
    let mut client = server.log_in();
    let set = "alter database postgres set idle_in_transaction_session_timeout = 100";
    assert_eq!(client.query(set), ["ALTER DATABASE"]);
    assert_eq!(client.query("alter role postgres set statement_timeout to '90s'"), ["ALTER ROLE"]);
    assert_eq!(client.query("show statement_timeout"), ["0", "SHOW"]);
    let mut later = server.log_in();
    assert_eq!(later.query("show statement_timeout"), ["90s", "SHOW"]);
    assert_eq!(later.query("begin"), ["BEGIN"]);
    later.until(b'E');
    assert_eq!(client.query("alter role postgres reset all"), ["ALTER ROLE"]);
    assert_eq!(server.log_in().query("show statement_timeout"), ["0", "SHOW"]);
}

#[test]
fn the_address_of_a_session_is_an_inet() {
    let server = Server::start();
    let own = "select client_addr, host(client_addr), client_addr = inet_client_addr() \
               from pg_stat_activity";
    assert_eq!(server.log_in().query(own)[0], "127.0.0.1|127.0.0.1|t");
}
