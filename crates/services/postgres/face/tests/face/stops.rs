//! Sessions and statements end when they are told to, whatever their clients do.

use crate::client::{Client, Server, kinds};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

/// More than fits between a server and a client that does not read.
const MUCH: &str = "select repeat('x', 100000) from generate_series(1, 10000)";

fn process_of(client: &mut Client) -> String {
    client.query("select pg_backend_pid()").remove(0)
}

fn terminate(observer: &mut Client, process: &str) {
    let terminated = observer.query(&format!("select pg_terminate_backend({process})"));
    assert_eq!(terminated, ["t", "SELECT 1"]);
}

fn assert_ends(observer: &mut Client, process: &str, at_most: Duration) {
    let begun = Instant::now();
    let listed = format!("select 1 from pg_stat_activity where pid = {process}");
    while observer.query(&listed) != ["SELECT 0"] {
        assert!(begun.elapsed() < costs::time_limit(at_most), "the session goes on");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
fn the_current_role_decides_which_sessions_may_be_stopped() {
    let server = Server::start();
    let (mut superuser, mut observer) = (server.log_in(), server.log_in());
    superuser.query("create role ann login; create role guest; grant pg_signal_backend to ann");
    superuser.query("create role bob login");
    let (mut ann, mut bob) = (server.log_in_as("ann"), server.log_in_as("bob"));
    assert_eq!(observer.query("set role guest"), ["SET"]);
    let [of_superuser, of_ann, of_bob] = [&mut superuser, &mut ann, &mut bob].map(process_of);
    for function in ["pg_cancel_backend", "pg_terminate_backend"] {
        let stop = |process: &str| format!("select {function}({process})");
        assert_eq!(observer.query(&stop(&of_superuser)), ["error 42501"]);
        assert_eq!(observer.query(&stop(&of_bob)), ["error 42501"]);
        assert_eq!(bob.query(&stop(&of_ann)), ["error 42501"]);
        assert_eq!(ann.query(&stop(&of_superuser)), ["error 42501"]);
    }
    terminate(&mut ann, &of_bob);
    assert_eq!(observer.query("set role ann"), ["SET"]);
    terminate(&mut observer, &of_ann);
}

/// Pools connect again after 57P01, and pass a cancellation on to the application.
#[test]
fn a_node_that_stops_tells_a_running_statement_so() {
    let server = Server::start();
    let (mut client, mut observer) = (server.log_in(), server.log_in());
    client.send(&[(b'Q', b"select pg_sleep(60)\0")]);
    let (begun, active) = (Instant::now(), "select 1 from pg_stat_activity where state = 'active'");
    while observer.query(active).len() < 3 {
        assert!(begun.elapsed() < Duration::from_secs(30), "the statement does not begin");
    }
    server.stop();
    let said = client.until(b'E').pop().expect("an error").1;
    assert!(said.windows(6).any(|field| field == b"C57P01"), "{}", String::from_utf8_lossy(&said));
}

#[test]
fn a_copy_without_data_can_be_stopped() {
    let server = Server::start();
    let (mut client, mut observer) = (server.log_in(), server.log_in());
    let process = process_of(&mut client);
    client.query("create table t (a int)");
    let begin_copy = |client: &mut Client| {
        client.send(&[(b'Q', b"copy t from stdin\0")]);
        client.until(b'G');
        client.send(&[(b'd', b"1\n")]);
    };
    client.query("set statement_timeout = 200");
    begin_copy(&mut client);
    let stopped = client.until(b'Z');
    assert_eq!(kinds(&stopped), "EZ");
    assert!(stopped[0].1.windows(6).any(|field| field == b"C57014"), "{stopped:?}");
    client.query("reset statement_timeout");

    begin_copy(&mut client);
    observer.query(&format!("select pg_cancel_backend({process})"));
    assert_eq!(kinds(&client.until(b'Z')), "EZ");
    // What the client had still sent is ignored.
    client.send(&[(b'd', b"2\n"), (b'c', b"")]);
    assert_eq!(client.query("select count(*) from t"), ["0", "SELECT 1"]);

    begin_copy(&mut client);
    terminate(&mut observer, &process);
    client.until(b'E');
    assert_ends(&mut observer, &process, Duration::from_secs(3));
}

#[test]
#[ignore = "processes"]
fn a_client_that_takes_no_answers_can_be_stopped() {
    let server = Server::start();
    let (mut late, mut client, mut observer) = (server.log_in(), server.log_in(), server.log_in());
    let (too_late, process) = (process_of(&mut late), process_of(&mut client));
    late.query("set statement_timeout = 1000");
    for client in [&mut late, &mut client] {
        client.send(&[(b'Q', format!("{MUCH}\0").as_bytes())]);
    }
    std::thread::sleep(Duration::from_millis(500));
    terminate(&mut observer, &process);
    assert_ends(&mut observer, &process, Duration::from_secs(3));
    assert_ends(&mut observer, &too_late, Duration::from_secs(10));
}

#[test]
fn a_client_that_sends_without_a_pause_can_be_stopped() {
    let server = Server::start();
    let mut observer = server.log_in();
    // Most moments are within a statement, which is stopped in another way.
    for _ in 0..5 {
        stop_busy_client(server.log_in(), &mut observer);
    }
}

fn stop_busy_client(mut client: Client, observer: &mut Client) {
    let process = process_of(&mut client);
    let mut sender = client.stream.try_clone().expect("a second handle");
    let sending = std::thread::spawn(move || {
        let queries = b"Q\0\0\0\x0dselect 1\0".repeat(200);
        while sender.write_all(&queries).is_ok() {}
    });
    let reading = std::thread::spawn(move || {
        let mut answers = vec![0; 1 << 16];
        while matches!(client.stream.read(&mut answers), Ok(1..)) {}
    });
    std::thread::sleep(Duration::from_millis(200));
    terminate(observer, &process);
    assert_ends(observer, &process, Duration::from_secs(3));
    sending.join().expect("it ends with the connection");
    reading.join().expect("it ends with the connection");
}

#[test]
fn a_node_that_stops_leaves_no_gap_in_a_sequence() {
    let server = Server::start();
    let mut client = server.log_in();
    client.query("create sequence s");
    assert_eq!(client.query("select nextval('s')"), ["1", "SELECT 1"]);
    assert_eq!(server.restart().log_in().query("select nextval('s')"), ["2", "SELECT 1"]);
}
