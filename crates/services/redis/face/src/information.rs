//! What clients ask about the server before they use it.

use crate::available::OtherMember;
use crate::front_end::Shared;
use crate::monitoring::call_statistics::Called;
use crate::structure_group::{Stored, now};
use crate::wire::reply_writer::Protocol;
use bytes::Bytes;
use node::{Gauge, NodeHandle, process_gauges};
use redis_commands::{Answer, Keyspace, REDIS_VERSION};
use std::fmt::Write;
use std::sync::atomic::{AtomicU64, Ordering};

fn text(text: impl Into<Bytes>) -> Answer {
    Answer::Text(text.into())
}

pub(crate) fn mode(shared: &Shared) -> &'static str {
    match (&shared.sentinel, &shared.slots) {
        (Some(_), _) => "sentinel",
        (_, Some(_)) => "cluster",
        _ => "standalone",
    }
}

/// The answer to HELLO. Every member takes writes, so each calls itself a master.
pub(crate) fn greeting(id: u64, protocol: Protocol, mode: &'static str) -> Answer {
    let version = if protocol == Protocol::Three { 3 } else { 2 };
    Answer::Map(vec![
        text("server"),
        text("redis"),
        text("version"),
        text(REDIS_VERSION),
        text("proto"),
        Answer::Integer(version),
        text("id"),
        Answer::Integer(id.cast_signed()),
        text("mode"),
        text(mode),
        text("role"),
        text(if mode == "sentinel" { mode } else { "master" }),
        text("modules"),
        Answer::List(Vec::new()),
    ])
}

/// Names and values of one section.
type Section = fn(&Facts<'_>) -> Vec<(String, String)>;

/// What INFO tells beside the node's own figures.
pub(crate) struct Facts<'a> {
    pub(crate) node: &'a NodeHandle,
    pub(crate) shared: &'a Shared,
    pub(crate) stored: Stored,
    /// Of the connection that asks.
    pub(crate) port: u16,
    /// Channels, patterns and channels of shards that have subscribers.
    pub(crate) topics: [usize; 3],
}

type Lines = Vec<(&'static str, String)>;

/// Sections that are only shown to those who ask for them.
const EXTRA: [&str; 2] = ["commandstats", "latencystats"];

/// Whether INFO with these arguments shows a section.
pub(crate) fn is_asked(sections: &[Bytes], name: &str) -> bool {
    let asks = |section: &Bytes| {
        let section = String::from_utf8_lossy(section).to_ascii_lowercase();
        match &*section {
            "all" | "everything" => true,
            "default" => !EXTRA.contains(&name),
            section => section == name,
        }
    };
    if sections.is_empty() { !EXTRA.contains(&name) } else { sections.iter().any(asks) }
}

/// The text of INFO.
pub(crate) fn report(facts: &Facts<'_>, sections: &[Bytes]) -> String {
    let all: [(&str, Section); 13] = [
        ("server", |facts| named(server(facts))),
        ("clients", |facts| named(clients(facts))),
        ("memory", |facts| named(memory_used(facts))),
        ("persistence", |_| named(persistence())),
        ("stats", |facts| named(statistics(facts))),
        ("replication", replication),
        ("cpu", |_| named(processor())),
        ("modules", |_| Vec::new()),
        ("commandstats", commands_called),
        ("errorstats", errors_answered),
        ("latencystats", latencies),
        ("cluster", |facts| {
            named(vec![("cluster_enabled", u8::from(facts.shared.slots.is_some()).to_string())])
        }),
        ("keyspace", databases),
    ];
    let mut out = String::new();
    for (name, lines) in all.into_iter().filter(|(name, _)| is_asked(sections, name)) {
        let separator = if out.is_empty() { "" } else { "\r\n" };
        let title = match name {
            "cpu" => "CPU".to_owned(),
            name => name[..1].to_ascii_uppercase() + &name[1..],
        };
        write!(out, "{separator}# {title}\r\n").expect("a string grows");
        for (field, value) in lines(facts) {
            write!(out, "{field}:{value}\r\n").expect("a string grows");
        }
    }
    out
}

fn named(lines: Lines) -> Vec<(String, String)> {
    lines.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn server(facts: &Facts<'_>) -> Lines {
    let up = facts.shared.statistics.since.elapsed().as_secs();
    vec![
        ("redis_version", REDIS_VERSION.to_owned()),
        ("quorate_version", env!("CARGO_PKG_VERSION").to_owned()),
        ("redis_mode", mode(facts.shared).to_owned()),
        ("os", format!("{} {}", std::env::consts::OS, std::env::consts::ARCH)),
        ("arch_bits", usize::BITS.to_string()),
        ("process_id", std::process::id().to_string()),
        // Redis has 40 digits here.
        ("run_id", format!("{:040x}", facts.node.member_id().0)),
        ("tcp_port", facts.port.to_string()),
        ("uptime_in_seconds", up.to_string()),
        ("uptime_in_days", (up / 86_400).to_string()),
        ("member", facts.node.identity().name.clone()),
    ]
}

fn clients(facts: &Facts<'_>) -> Lines {
    let clients = facts.shared.clients.list();
    let subscribed = clients.iter().filter(|client| client.shown().is_subscribed()).count();
    let [keys, of_groups] = facts.shared.waiting.keys();
    let watching = clients.iter().filter(|client| client.shown().watched > 0).count();
    vec![
        ("connected_clients", clients.len().to_string()),
        ("maxclients", facts.shared.clients_max.load(Ordering::Relaxed).to_string()),
        ("blocked_clients", facts.shared.waiting.length().to_string()),
        ("pubsub_clients", subscribed.to_string()),
        ("watching_clients", watching.to_string()),
        ("total_blocking_keys", keys.to_string()),
        ("total_blocking_keys_on_nokey", of_groups.to_string()),
    ]
}

/// A gauge of the process, under the name that the node's metrics have.
fn gauge(gauges: &[Gauge], name: &str) -> f64 {
    gauges.iter().find(|gauge| gauge.name == name).map_or(0.0, |gauge| gauge.value)
}

fn human(bytes: u64) -> String {
    const UNITS: [&str; 4] = ["B", "K", "M", "G"];
    let power = (bytes.max(1).ilog2() / 10).min(3);
    let value = bytes as f64 / (1_u64 << (10 * power)) as f64;
    let unit = UNITS[power as usize];
    if power == 0 { format!("{bytes}B") } else { format!("{value:.2}{unit}") }
}

fn memory_used(facts: &Facts<'_>) -> Lines {
    let budget = facts.node.budget(facts.shared.budget_name());
    // After a failover, a node answers for several masters.
    let masters = if budget.is_per_group { facts.stored.groups.max(1) } else { 1 };
    let limit = budget.limit.unwrap_or(0).saturating_mul(masters);
    let resident = gauge(&process_gauges(), "process_resident_memory_bytes") as u64;
    let system = memory::available_bytes() as u64;
    vec![
        ("used_memory", facts.stored.bytes.to_string()),
        ("used_memory_human", human(facts.stored.bytes)),
        ("used_memory_rss", resident.to_string()),
        ("used_memory_rss_human", human(resident)),
        ("total_system_memory", system.to_string()),
        ("total_system_memory_human", human(system)),
        ("maxmemory", limit.to_string()),
        ("maxmemory_human", human(limit)),
        ("maxmemory_policy", budget.policy.name().to_owned()),
        ("mem_fragmentation_ratio", "1.00".to_owned()),
    ]
}

/// Every write is on disk before it is answered.
fn persistence() -> Lines {
    let now = now().as_secs().to_string();
    vec![
        ("loading", "0".to_owned()),
        ("async_loading", "0".to_owned()),
        ("rdb_changes_since_last_save", "0".to_owned()),
        ("rdb_bgsave_in_progress", "0".to_owned()),
        ("rdb_last_save_time", now),
        ("rdb_last_bgsave_status", "ok".to_owned()),
        ("aof_enabled", "1".to_owned()),
        ("aof_rewrite_in_progress", "0".to_owned()),
        ("aof_last_bgrewrite_status", "ok".to_owned()),
        ("aof_last_write_status", "ok".to_owned()),
    ]
}

fn statistics(facts: &Facts<'_>) -> Lines {
    let (statistics, shared) = (&facts.shared.statistics, facts.shared);
    let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed).to_string();
    let errors: u64 = shared.calls.errors().iter().map(|(_, count)| count).sum();
    let [channels, patterns, shards] = facts.topics.map(|count| count.to_string());
    vec![
        ("total_connections_received", read(&statistics.connections)),
        ("total_commands_processed", read(&statistics.commands)),
        ("instantaneous_ops_per_sec", statistics.commands_per_second().to_string()),
        ("expired_keys", facts.stored.expired.to_string()),
        ("evicted_keys", facts.stored.evicted.to_string()),
        ("keyspace_hits", read(&statistics.hits)),
        ("keyspace_misses", read(&statistics.misses)),
        ("total_error_replies", errors.to_string()),
        ("pubsub_channels", channels),
        ("pubsub_patterns", patterns),
        ("pubsubshard_channels", shards),
        ("tracking_total_keys", shared.subscriptions.tracked_keys().to_string()),
    ]
}

/// Every node takes writes, so there are no replicas to list. The other nodes have lines of their
/// own once a database is available.
fn replication(facts: &Facts<'_>) -> Vec<(String, String)> {
    let mut lines = named(vec![
        ("role", "master".to_owned()),
        ("connected_slaves", "0".to_owned()),
        ("master_failover_state", "no-failover".to_owned()),
        ("master_replid", format!("{:040x}", facts.node.cluster_id())),
        ("master_repl_offset", facts.stored.applied.to_string()),
        ("second_repl_offset", "-1".to_owned()),
        ("repl_backlog_active", "0".to_owned()),
    ]);
    let others = facts.shared.available.other_members(facts.node).into_iter().enumerate();
    lines.extend(others.map(|(at, OtherMember { name, is_up, silence })| {
        let state = if is_up { "up" } else { "down" };
        let silence = silence.map_or(-1, |silence| silence.as_millis().cast_signed());
        (format!("node{at}"), format!("name={name},state={state},silent_ms={silence}"))
    }));
    lines
}

fn processor() -> Lines {
    let seconds = gauge(&process_gauges(), "process_cpu_seconds_total");
    vec![("used_cpu_sys", "0.000000".to_owned()), ("used_cpu_user", format!("{seconds:.6}"))]
}

fn commands_called(facts: &Facts<'_>) -> Vec<(String, String)> {
    let called = facts.shared.calls.called().into_iter();
    let line = |Called { name, calls, took, failed, rejected, .. }: Called| {
        let micros = took.as_micros();
        let each = micros as f64 / calls.max(1) as f64;
        let value = format!(
            "calls={calls},usec={micros},usec_per_call={each:.2},rejected_calls={rejected},\
             failed_calls={failed}"
        );
        (format!("cmdstat_{name}"), value)
    };
    called.map(line).collect()
}

fn errors_answered(facts: &Facts<'_>) -> Vec<(String, String)> {
    let errors = facts.shared.calls.errors().into_iter();
    errors.map(|(code, count)| (format!("errorstat_{code}"), format!("count={count}"))).collect()
}

fn latencies(facts: &Facts<'_>) -> Vec<(String, String)> {
    let called = facts.shared.calls.called().into_iter().filter(|called| called.calls > 0);
    let line = |called: Called| {
        let micros = |percent| called.percentile(percent).as_nanos() as f64 / 1000.0;
        let [half, most, nearly_all] = [50.0, 99.0, 99.9].map(micros);
        let value = format!("p50={half:.3},p99={most:.3},p99.9={nearly_all:.3}");
        (format!("latency_percentiles_usec_{}", called.name), value)
    };
    called.map(line).collect()
}

fn databases(facts: &Facts<'_>) -> Vec<(String, String)> {
    let used = facts.stored.keyspaces.iter().enumerate().filter(|(_, keyspace)| keyspace.keys > 0);
    let lines = used.map(|(index, Keyspace { keys, expiring })| {
        (format!("db{index}"), format!("keys={keys},expires={expiring},avg_ttl=0"))
    });
    lines.collect()
}
