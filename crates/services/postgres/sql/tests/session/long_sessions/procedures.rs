//! Procedures that commit, beside other sessions. Their rules are in `procedure_commits.sql`.

use sql::{Request, Step};

use super::{rows, setup};
use crate::memory_host::{Client, MemoryHost};

const BATCHES: &str = "do $$ declare total int := 0; begin
    for i in 1..3 loop
      total := total + i;
      update t set n = n + total where id = i;
      raise notice '%', total;
      commit;
    end loop;
    update t set n = n + total where id = 4;
  end $$";
const TOLD: &str = "NOTICE:  00000: 1\nNOTICE:  00000: 3\nNOTICE:  00000: 6\nDO\n";

fn with_table(host: &mut MemoryHost) -> Client {
    let mut client = host.connect();
    setup(&mut client, &["create table t as select g as id, 0 as n from generate_series(1, 4) g"]);
    client
}

#[test]
fn a_wait_retries_only_the_open_transaction() {
    let mut host = MemoryHost::default();
    let (mut batches, mut other) = (with_table(&mut host), host.connect());
    setup(&mut other, &["begin", "update t set n = 100 where id = 3"]);
    let before = batches.query(BATCHES, "");
    assert_eq!(before, "NOTICE:  00000: 1\nNOTICE:  00000: 3\nwaits\n");
    assert_eq!(rows(&mut other, "select n from t order by id"), "1 3 100 0");
    setup(&mut other, &["update t set n = n where id = 1", "commit"]);
    assert_eq!(batches.resume(), "NOTICE:  00000: 6\nDO\n");
    assert_eq!(rows(&mut other, "select n from t order by id"), "1 3 106 6");
}

#[test]
fn a_conflict_retries_only_the_transaction_that_has_lost() {
    for lost in 0..4 {
        let mut host = MemoryHost::default();
        let (mut batches, mut other) = (with_table(&mut host), host.another_node().connect());
        let competitor = move || setup(&mut other, &["update t set n = n + 100"]);
        batches.competitor = Some(Box::new(competitor));
        batches.competitor_delay = lost;
        assert_eq!(batches.query(BATCHES, ""), TOLD);
        assert_eq!(rows(&mut batches, "select n from t order by id"), "101 103 106 106");
    }
}

#[test]
fn a_lost_outcome_ends_the_procedure() {
    let mut client = with_table(&mut MemoryHost::default());
    client.loses_outcomes = true;
    assert!(client.query(BATCHES, "").contains("it is unknown whether"));
    assert_eq!(rows(&mut client, "select n from t order by id"), "1 0 0 0");
}

#[test]
fn several_statements_of_one_query_are_one_transaction() {
    let mut client = with_table(&mut MemoryHost::default());
    assert!(client.query(&format!("select 1; {BATCHES}"), "").contains("ERROR:  2D000"));
    assert_eq!(rows(&mut client, "select sum(n) from t"), "0");
}

#[test]
fn only_a_chained_transaction_keeps_the_modes() {
    let mut client = MemoryHost::default().connect();
    let block = "do $$ begin
        set default_transaction_read_only = on;
        commit and chain;
        create table chained ();
        commit;
        create table unchained ();
      end $$";
    assert!(client.query(block, "").starts_with("ERROR:  25006"));
    assert_eq!(rows(&mut client, "select count(*) from chained"), "0");
}

#[test]
fn the_extended_protocol_calls_a_procedure_with_parameters() {
    let mut client = with_table(&mut MemoryHost::default());
    let create = "create procedure add(more int) language plpgsql as $$ begin
        update t set n = n + more; commit; update t set n = n + more; rollback;
        update t set n = n + 1;
      end $$";
    setup(&mut client, &[create]);
    let (name, text) = (String::new, "call add($1)".to_owned());
    let bind = Request::Bind {
        portal: name(),
        statement: name(),
        parameters: vec![Some("10".into())],
        parameter_formats: Vec::new(),
        result_formats: Vec::new(),
    };
    client.request(Request::Parse { statement: name(), text, parameter_types: Vec::new() });
    for sync_follows in [true, false] {
        client.request(bind.clone());
        let steps = client.request(Request::Execute { portal: name(), row_limit: 0, sync_follows });
        assert!(matches!(&steps[..], [Step::Complete(tag), Step::Done] if tag == "CALL"));
        client.request(Request::Sync);
    }
    assert_eq!(rows(&mut client, "select distinct n from t"), "22");
}
