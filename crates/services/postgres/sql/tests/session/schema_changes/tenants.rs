//! A schema for each tenant: a change of one reads nothing of the others, and misses no dependent.

use crate::memory_host::MemoryHost;
use mutants::{ShrunkThresholds, Threshold};

#[test]
fn another_node_reads_only_the_changed_descriptors() {
    let mut host = MemoryHost::with_shared_locks();
    let (mut client, mut other) = (host.connect(), host.another_node().connect());
    for tenant in 0..40 {
        client.measure(&format!("create schema t{tenant}; create table t{tenant}.a (id serial)"));
    }
    assert_eq!(other.measure("table t1.a").0, "id\n");
    client.measure(
        "alter table t1.a add c int; alter table t1.a rename to b; drop schema t2 cascade",
    );
    client.measure("create table t1.a (other int)");
    let shrunk = ShrunkThresholds::new(&[(Threshold::CatalogChunk, 1)].into());
    assert_eq!(other.measure("select * from t1.a, t1.b").0, "other|id|c\n");
    assert_eq!(shrunk.crossings().get(&Threshold::CatalogChunk), None, "no scan of descriptors");
    assert!(other.query("table t2.a", "").contains("42P01"));
}

#[test]
fn dependents_in_other_schemas_are_found() {
    for schema in ["shop", "\"My Shop\"", "\"shop-\"", "\"läden\"", "\"a.b\""] {
        let mut client = MemoryHost::default().connect();
        client.measure(&format!(
            "create schema {schema}; create schema other; set search_path = {schema};
             create table t (id serial, n int);
             create view other.v as select n from t;
             create table other.u (id int default nextval('t_id_seq')); reset search_path"
        ));
        client.measure(&format!("alter table {schema}.t rename n to m"));
        assert_eq!(client.measure("table other.v").0, "n\n", "{schema}");
        assert!(
            client.query(&format!("alter table {schema}.t drop m"), "").contains("2BP01"),
            "{schema}"
        );
        client.measure("drop view other.v");
        assert!(client.query(&format!("drop table {schema}.t"), "").contains("2BP01"), "{schema}");
    }
}
