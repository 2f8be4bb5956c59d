//! Indexes that were built below feature level 8, and how they get the newest format of keys.

use crate::memory_host::{Client, MemoryHost};

/// A table of level 7 in a cluster at level 8.
fn upgraded(definition: &str) -> Client {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut client = host.connect();
    succeed(&mut client, definition);
    succeed(&mut client, "insert into t values ('1.0', 1), ('2', 2), ('2.00', 3)");
    host.set_feature_level(8);
    client
}

fn succeed(client: &mut Client, statement: &str) {
    let answer = client.query(statement, "");
    assert!(!answer.contains("ERROR"), "{statement}\n{answer}");
}

fn is_duplicate(client: &mut Client, statement: &str) -> bool {
    client.query(statement, "").starts_with("ERROR:  23505")
}

#[test]
fn an_old_index_works_until_reindex_converts_it() {
    for key in ["primary key", "unique", "unique deferrable"] {
        for reindex in ["table t", "index k", "table concurrently t", "index concurrently k"] {
            let definition = format!("create table t (v jsonb constraint k {key}, n int unique)");
            let client = &mut upgraded(&definition);
            succeed(client, "alter table t add other int");
            assert_eq!(client.query("select n from t where v = '1'", ""), "n\n1\n");
            assert!(is_duplicate(client, "insert into t values ('1.0', 4)"));
            let reindex = format!("reindex {reindex}");
            if !reindex.contains("concurrently") {
                assert!(is_duplicate(client, &reindex), "{key}: {reindex}");
            }
            succeed(client, "delete from t where n = 3");
            succeed(client, &reindex);
            assert!(is_duplicate(client, "insert into t values ('1', 4)"), "{key}: {reindex}");
            assert_eq!(client.query("select n from t where v = '1.00'", ""), "n\n1\n");
            assert_eq!(
                client.query("delete from t where n = 1 returning v", ""),
                "v\n1.0\nDELETE 1\n"
            );
            succeed(client, "insert into t values ('1', 1)");
        }
    }
}

#[test]
fn references_follow_a_converted_primary_key() {
    let tables =
        "create table t (v jsonb primary key, n int); create table u (v jsonb references t)";
    let client = &mut upgraded(tables);
    succeed(client, "insert into u values ('1.0'); delete from t where n = 3");
    succeed(client, "create index on t (n)");
    assert_eq!(client.query("select v from t where n = 1 and v = '1'", ""), "v\n1.0\n");
    succeed(client, "reindex table t");
    succeed(client, "insert into u values ('1'), ('2.0')");
    assert!(client.query("delete from t where n = 2", "").starts_with("ERROR:  23503"));
    assert!(client.query("insert into u values ('3')", "").starts_with("ERROR:  23503"));
}
