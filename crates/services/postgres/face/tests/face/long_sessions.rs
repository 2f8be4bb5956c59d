//! What a node gives long sessions: temporary files, held snapshots, and several transactions.

use crate::client::Server;
use postgres::PostgresFace;

const SORT: &str = "select repeat('x', 500) || g from generate_series(1, 5000) g order by 1";

#[test]
fn temporary_files_are_shown_and_end_with_their_transaction_or_with_the_disk() {
    let folder = tempfile::tempdir().expect("a directory");
    let free = folder.path().join("free");
    let setting = format!("test-free-space-file = '{}'", free.display());
    let server = Server::with_settings(PostgresFace::default(), &setting);
    let (mut client, mut observer) = (server.log_in(), server.log_in());
    let process = client.query("set work_mem = '64kB'; select pg_backend_pid()").remove(1);
    client.query(&format!("begin; declare c cursor for {SORT}; move 1 in c"));
    let bytes = server.handle().temporary_bytes();
    assert!(bytes > 1 << 20, "{bytes}");
    let progress = "select pid, phase is null, scratch_bytes from quorate_progress";
    assert_eq!(observer.query(progress)[0], format!("{process}|t|{bytes}"));
    client.query("commit");
    assert_eq!(observer.query(progress), ["SELECT 0"]);

    std::fs::write(free, (32 << 20).to_string()).expect("write");
    assert_eq!(client.query(SORT), ["error 53100"]);
    assert_eq!(client.query("create table t as select 1"), ["SELECT 1"]);
    assert_eq!(server.handle().temporary_bytes(), 0);
}

#[test]
fn an_imported_snapshot_is_read_and_reported_until_its_transaction_ends() {
    let server = Server::start();
    let (mut exporter, mut importer) = (server.log_in(), server.log_in());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a runtime");
    let holder = || {
        let report = runtime.block_on(server.handle().report()).expect("the node runs");
        report.held_snapshot.map(|held| held.process_id.to_string())
    };
    exporter.query("create table t as select 1 as id");
    let begin = "begin isolation level repeatable read";
    let snapshot = exporter.query(&format!("{begin}; select pg_export_snapshot()")).remove(1);
    let process = importer.query("insert into t values (2); select pg_backend_pid()").remove(1);
    let import = format!("{begin}; set transaction snapshot '{snapshot}'; table t");
    assert_eq!(importer.query(&import), ["BEGIN", "SET", "1", "SELECT 1"]);
    assert_eq!(holder(), Some(process));
    importer.query("commit");
    assert_eq!(holder(), None);
}

/// Trap: the node repeats a request that fails with 40001, and sees no commit of temporary rows.
#[test]
fn what_a_procedure_has_committed_never_runs_again_and_its_time_goes_on() {
    let server = Server::start();
    let mut client = server.log_in();
    client.query("create temp table t (at timestamptz)");
    let block = "do $$ begin
        for i in 1..2 loop insert into t values (now()); commit; end loop;
        raise sqlstate '40001';
      end $$";
    assert_eq!(client.query(block), ["error 40001"]);
    assert_eq!(client.query("select count(*), count(distinct at) from t")[0], "2|2");
    client.query("set statement_timeout = 100");
    assert_eq!(client.query("do $$ begin loop commit; end loop; end $$"), ["error 57014"]);
}
