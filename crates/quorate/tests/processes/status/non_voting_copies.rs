//! The fourth node has a copy of tables and of Redis' keys, while they fit.

use super::{Cluster, LISTENERS, POSTGRES, REDIS, copies, list};
use crate::plain_clients::{ask_postgres, ask_redis};
use serde_json::{Value, json};

/// The node with a non-voting copy of a service, once that has caught up.
fn keeper(status: &Value, service: &str) -> Option<usize> {
    let is_ready = |member: &&Value| member["copy"] == true && member["caught_up"] == true;
    copies(status, service).into_iter().find(is_ready)?["name"].as_str()?[1..].parse().ok()
}

#[test]
#[ignore = "processes"]
fn a_node_without_a_vote_reads_its_own_copy_while_that_fits() {
    let cluster = Cluster::start_with("status-copies", 4, &LISTENERS, &[]);
    let sql = |node, statement| ask_postgres(&cluster.port(node, POSTGRES), statement);
    sql(0, "create table t (id int primary key); insert into t values (1)");
    cluster.set(0, 0, "set key value");
    let status = cluster.until(|it| keeper(it, "tables").and(keeper(it, "redis")).is_some());
    let [node, other] = ["tables", "redis"].map(|it| keeper(&status, it).expect("it has one"));
    assert_eq!(ask_redis(&cluster.port(other, REDIS), "get key"), "value");
    assert_eq!(sql(node, "table t"), ["1"]);
    let (text, shards) = (cluster.status(&[]).1, cluster.terminal(0).done("shards"));
    assert!(text.contains(&format!("non-voting copies of tables: n{node}=")), "{text}");
    let is_listed = |line: &str| line.contains("tables") && line.ends_with(&format!(" n{node}"));
    assert!(shards.lines().any(is_listed), "{shards}");

    cluster.inject(node, json!({ "free_bytes": 0 }));
    cluster
        .until(|status| list(&status["groups"]).count() > 2 && copies(status, "tables").len() == 3);
    sql(node, "insert into t values (2)");
    assert_eq!(sql(node, "select count(*) from t"), ["2"]);
}
