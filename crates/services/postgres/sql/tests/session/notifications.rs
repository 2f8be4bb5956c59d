//! NOTIFY and LISTEN, as far as one session decides.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;

#[test]
fn a_transaction_sends_each_notification_once_if_it_commits() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    run(&mut client, "notify jobs, 'one'", "NOTIFY");
    assert_eq!(client.notifications().len(), 1);
    run(&mut client, "begin", "BEGIN");
    run(&mut client, "notify jobs, 'two'", "NOTIFY");
    run(&mut client, "select pg_notify('jobs', 'two')", "pg_notify");
    run(&mut client, "savepoint s", "SAVEPOINT");
    run(&mut client, "notify jobs", "NOTIFY");
    run(&mut client, "rollback to s", "ROLLBACK");
    run(&mut client, "notify \"Jobs\", 'three'; notify jobs", "NOTIFY\nNOTIFY");
    assert_eq!(client.notifications().len(), 1);
    run(&mut client, "commit", "COMMIT");
    let sent = client.notifications();
    assert_eq!(sent.len(), 4, "{sent:?}");
    assert!(sent[1].ends_with("two") && sent[2].ends_with("three"), "{sent:?}");
    run(&mut client, "begin; notify jobs, 'four'; rollback", "BEGIN\nNOTIFY\nROLLBACK");
    assert_eq!(client.notifications().len(), 4);
}

#[test]
fn names_and_payloads_have_limits() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    fails(&client.query("select pg_notify('', 'x')", ""), "22023");
    fails(&client.query("select pg_notify(null, 'x')", ""), "22023");
    fails(&client.query("select pg_notify(repeat('x', 64), 'x')", ""), "22023");
    fails(&client.query("select pg_notify('x', repeat('x', 8000))", ""), "22023");
    run(&mut client, "select pg_notify('x', repeat('x', 7999))", "pg_notify");
}

#[test]
fn a_session_listens_once_its_transaction_has_committed() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let channels = "select * from pg_listening_channels()";
    run(&mut client, "listen a", "LISTEN");
    run(&mut client, "begin", "BEGIN");
    run(&mut client, "listen b", "LISTEN");
    run(&mut client, "savepoint s", "SAVEPOINT");
    run(&mut client, "listen c", "LISTEN");
    run(&mut client, "rollback to s", "ROLLBACK");
    run(&mut client, channels, "pg_listening_channels\na");
    run(&mut client, "commit", "COMMIT");
    run(&mut client, channels, "pg_listening_channels\na\nb");
    run(&mut client, "begin; unlisten *; rollback", "BEGIN\nUNLISTEN\nROLLBACK");
    run(&mut client, "unlisten a", "UNLISTEN");
    run(&mut client, channels, "pg_listening_channels\nb");
    run(&mut client, "discard all", "DISCARD ALL");
    run(&mut client, channels, "pg_listening_channels");
}

#[test]
fn a_function_notifies_unless_its_block_fails() {
    let mut client = MemoryHost::default().connect();
    let block = "do $$ begin
        notify news, 'kept';
        begin notify news, 'undone'; raise 'no'; exception when others then null; end;
    end $$";
    assert_eq!(client.query(block, ""), "DO\n");
    let sent = client.notifications();
    assert!(matches!(&sent[..], [one] if one.contains("kept")), "{sent:?}");
}
