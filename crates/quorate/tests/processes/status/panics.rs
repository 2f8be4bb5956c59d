//! A panic in an applier or in a background task costs a node no other service.

use serde_json::{Value, json};

use crate::plain_clients::{ask_postgres, ask_redis_in};
use crate::running::Running;
use crate::status::{Cluster, KAFKA, POSTGRES, REDIS, causes, list};

/// The names of the leaders of the groups of topics.
fn topic_leaders(status: &Value) -> Vec<&Value> {
    let groups = list(&status["groups"]).filter(|group| group["service"] == "topics");
    groups.map(|group| &group["leader"]).collect()
}

fn parked(status: &Value) -> Vec<&str> {
    causes(status).into_iter().filter(|cause| cause.contains("has parked")).collect()
}

fn keys_and_tables_are_served(cluster: &Cluster, node: usize, row: usize) {
    cluster.terminal(node).done(&format!("put key {row}"));
    assert_eq!(cluster.terminal(node).done("get key"), format!("key\n{row}\n"));
    let insert = format!("insert into t values ({row}) returning id");
    assert_eq!(ask_postgres(&cluster.port(node, POSTGRES), &insert), [row.to_string()]);
}

#[test]
#[ignore = "processes"]
fn panics_of_the_topics_applier_and_of_background_tasks_end_no_other_service() {
    let mut cluster = Cluster::start_serving("panics");
    ask_postgres(&cluster.port(0, POSTGRES), "create table t (id int primary key)");
    cluster.terminal(0).eventually("topics create orders --partitions 1");
    cluster.terminal(0).eventually("topics produce orders first");
    tasks_are_restarted_and_counted(&cluster);

    let status = cluster.until(|status| topic_leaders(status).iter().all(|one| one.is_string()));
    let name = topic_leaders(&status)[0].as_str().expect("a name").to_owned();
    let leader: usize = name[1..].parse().expect("a number");
    let other = (leader + 1) % 3;
    cluster.inject(leader, json!({ "panic_applier": "topics" }));
    let produce = format!("topics produce orders more --kafka {}", cluster.port(other, KAFKA));
    let producing = Running::spawn(&mut cluster.terminal(other).command(&produce));
    let status = cluster.until(|status| !parked(status).is_empty());
    drop(producing);
    let report = cluster.json(leader, "GET /status")["panics"]["parked"][0].clone();
    let (group, index) = (&report["group"], report["index"].as_u64().expect("an index"));
    let own = cluster.json(leader, "GET /status");
    let own = list(&own["groups"]).find(|one| one["group"] == *group).expect("it has the group");
    assert_eq!(own["applied"], index - 1);
    let said =
        format!("{name} has parked topics: its applier panicked in group {group} at index {index}");
    assert!(matches!(parked(&status)[..], [one] if one.starts_with(&said)), "{status:#}");
    assert!(cluster.status(&[]).1.contains(&format!("problem: {said}")));
    assert!(cluster.metric(leader, "quorate_parked_groups") >= 1.0);
    assert!(cluster.http(leader, "GET /readyz/caught_up", "").contains("has parked topics"));
    keys_and_tables_are_served(&cluster, leader, 1);
    cluster
        .until(|status| topic_leaders(status).iter().all(|one| one.is_string() && **one != name));
    cluster.terminal(other).eventually(&produce);

    // As after an entry that no member can apply.
    (0..3).for_each(|node| cluster.inject(node, json!({ "panic_applier": "topics" })));
    let _producing = Running::spawn(&mut cluster.terminal(other).command(&produce));
    cluster.until(|status| parked(status).len() == 3);
    (0..3).for_each(|node| keys_and_tables_are_served(&cluster, node, 2 + node));
    let file = cluster.scratch.0.join("backup");
    let strict = format!("snapshot save --strict {}", file.display());
    cluster.terminal(leader).refused(&strict, &format!("topics (group {group})"));

    (0..3).for_each(|node| cluster.restart(node));
    cluster.until_healthy();
    cluster.terminal(leader).eventually("topics produce orders third");
    requests_to_a_parked_group_are_rejected(&cluster);
}

fn requests_to_a_parked_group_are_rejected(cluster: &Cluster) {
    let ask =
        |node, command| ask_redis_in(0, &cluster.port(node, REDIS), command).expect("a reply");
    cluster.set(2, 0, "set key first");
    cluster.inject(2, json!({ "panic_applier": "redis" }));
    cluster.set(0, 0, "set key second");
    cluster.until(|status| !parked(status).is_empty());
    // A request that waited for its deadline would say that too few members answer.
    let rejected = ask(2, "set key third");
    assert!(rejected.contains("while this node catches up"), "{rejected}");
    assert!(ask(2, "get key").starts_with("ERR"));
    cluster.until(|_| ask(0, "get key") == "second");
}

fn tasks_are_restarted_and_counted(cluster: &Cluster) {
    let unknown = cluster.http(0, "POST /faults", r#"{"panic_tasks": "table"}"#);
    assert!(unknown.contains(" 400 ") && unknown.contains("tables"), "{unknown}");
    for service in ["tables", "topics", "redis"] {
        let counter = format!("quorate_task_panics_total{{service=\"{service}\"}}");
        assert_eq!(cluster.metric(0, &counter), 0.0);
        (0..3).for_each(|node| cluster.inject(node, json!({ "panic_tasks": service })));
        for node in 0..3 {
            let said = format!("n{node} restarts background tasks of {service} that panic");
            cluster.until(|status| causes(status).iter().any(|cause| cause.starts_with(&said)));
        }
        assert!(cluster.metric(0, &counter) >= 1.0);
    }
    (0..3).for_each(|node| cluster.inject(node, json!({})));
    // Only a relay delivers this, and only gossip brings the key to another member.
    ask_postgres(&cluster.port(0, POSTGRES), "select quorate.put('relayed', 'yes')");
    cluster.set(0, 8, "set gossiped OK");
    cluster.set(1, 8, "get gossiped");
    cluster.until(|_| cluster.terminal(0).done("get relayed").contains("yes"));
}
