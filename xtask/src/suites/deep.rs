//! The deep suites: checks that take too long for the gate. They use the release build.
//!
//! Not here: which changes require them (`needed`).

pub(crate) mod all;
pub(crate) mod needed;

use super::faults::{
    backup_steps, chaos_steps, failover_steps, healing_steps, outbox_steps, shard_steps,
};
use super::gate::no_planted_bugs;
use super::manual::{page_samples, readme_session};
use super::shell::run_to_end;
use super::tally::Tally;
use super::{
    Context, Step, application_steps, available_steps, batch_steps, client_suites, differential,
    etcdctl_suite, kafka_clients, lab_steps, package_steps, postgres_clients, postgres_steps,
    redis_clients, shop_steps, simulation_steps, temporal_clients,
};

/// Consensus, log, state machines and the simulator.
pub(super) const CORE: &[Step] = &[
    ("raft-peer", raft_peer),
    ("time-limits", time_limits),
    ("quiet-worlds", simulation_steps::quiet_worlds),
    ("build", build),
    ("restored-quorum", simulation_steps::restored_quorum),
    ("same-courses", simulation_steps::same_courses),
    ("failover", failover_steps::run),
    ("chaos", chaos_steps::run),
];

/// Simulated clusters with all services.
pub(super) const SEEDS: &[Step] = &[("build", build), ("seeds", simulation_steps::many_seeds)];

/// The other half of these.
pub(super) const MORE_SEEDS: &[Step] = &[("build", build), ("seeds", simulation_steps::more_seeds)];

/// The property tests of all tiers, with new seeds.
pub(super) const PROPERTIES: &[Step] = &[("properties", simulation_steps::properties)];

/// Simulated clusters whose slots move.
pub(super) const SLOT_SEEDS: &[Step] = &[("build", build), ("seeds", simulation_steps::slots)];

/// Simulated clusters with files.
pub(super) const FILE_SEEDS: &[Step] = &[("build", build), ("seeds", simulation_steps::files)];

/// Simulated clusters with SQL sessions and changefeeds.
pub(super) const SQL_SEEDS: &[Step] = &[
    ("build", build),
    ("slow-relay", simulation_steps::slow_relay),
    ("superseded-migration", simulation_steps::superseded_migration),
    ("spilled-check", simulation_steps::spilled_check),
    ("missed-recheck", simulation_steps::missed_recheck),
    ("seeds", simulation_steps::sql),
    ("homes", simulation_steps::homes),
    ("split-databases", simulation_steps::split_databases),
];

/// Simulated clusters with shared documents.
pub(super) const DOCUMENT_SEEDS: &[Step] =
    &[("build", build), ("seeds", simulation_steps::documents)];

/// The parser and the planner of SQL.
pub(super) const PLANS: &[Step] =
    &[("syntax", simulation_steps::many_texts), ("queries", simulation_steps::many_queries)];

/// The etcd face, beside etcd.
pub(super) const ETCD: &[Step] = &[
    ("build", build),
    ("etcdctl", etcdctl_suite::run),
    ("etcdctl-differential", differential::run),
];

/// Stock client libraries.
pub(super) const CLIENTS: &[Step] = &[
    ("build", build),
    ("rust-client", client_suites::rust),
    ("go-client", client_suites::go),
    ("python-client", client_suites::python),
];

/// The Kafka face.
pub(super) const KAFKA: &[Step] = &[
    ("build", build),
    ("python-clients", kafka_clients::python),
    ("asynchronous-python-client", kafka_clients::asynchronous_python),
    ("go-clients", kafka_clients::go),
    ("javascript-client", kafka_clients::javascript),
    ("java-clients", kafka_clients::java),
    ("exercise", kafka_clients::exercise),
    ("kills", kafka_clients::kills),
    ("protocol-changes", kafka_clients::protocol_changes),
];

/// The PostgreSQL face.
pub(super) const POSTGRES: &[Step] = &[
    ("build", build),
    ("psql", postgres_steps::psql),
    ("python-clients", postgres_clients::python),
    ("login", postgres_clients::login),
    ("sqlalchemy", postgres_clients::sqlalchemy),
    ("django", postgres_clients::django),
    ("migrations", postgres_clients::migrations),
    ("java-client", postgres_clients::java),
    ("javascript-client", postgres_clients::javascript),
    ("rust-client", postgres_clients::rust),
    ("pg_dump", postgres_clients::transfer),
    ("privileges", postgres_clients::privileges),
    ("captures", postgres_clients::captures),
    ("regression", postgres_clients::regression),
    ("sqllogictest", postgres_clients::sqllogictest),
    ("pgbench", postgres_steps::pgbench),
    ("shards", shard_steps::shards),
    ("nodes", shard_steps::nodes),
    ("backups", backup_steps::run),
    ("outbox", outbox_steps::run),
    ("outbox-kills", outbox_steps::kills),
];

/// Tables whose rows move between groups.
pub(super) const MOVES: &[Step] = &[("build", build), ("moves", postgres_clients::moves)];

/// Applications that were written for PostgreSQL.
pub(super) const APPLICATIONS: &[Step] =
    &[("build", build), ("applications", application_steps::applications)];

/// The Redis face.
pub(super) const REDIS: &[Step] = &[
    ("build", build),
    ("kills", redis_clients::kills),
    ("one-server", redis_clients::one_server),
    ("command-table", redis_clients::command_table),
    ("redis-py", redis_clients::redis_py),
    ("frameworks", redis_clients::frameworks),
    ("cache", redis_clients::cache),
    ("chaos", chaos_steps::structures),
];

/// Databases that each node writes alone.
pub(super) const AVAILABLE: &[Step] = &[
    ("build", build),
    ("restart", available_steps::restart),
    ("kills", available_steps::kills),
    ("absence", available_steps::absence),
    ("notifications", available_steps::notifications),
    ("rights", available_steps::rights),
    ("backup", available_steps::backup),
    ("survivor", available_steps::survivor),
    ("region", available_steps::region),
    ("limiter", available_steps::limiter),
    ("chaos", chaos_steps::available),
];

/// The Temporal face.
pub(super) const TEMPORAL: &[Step] = &[
    ("build", build),
    ("go-client", temporal_clients::go),
    ("javascript-client", temporal_clients::javascript),
    ("java-client", temporal_clients::java),
    ("generated", temporal_clients::generated),
    ("operations", temporal_clients::operations),
    ("slow-service", temporal_clients::slow_service),
    ("kills", temporal_clients::kills),
    ("load", temporal_clients::under_load),
];

/// One application over all services, and the chaos runs that it builds on.
pub(super) const SHOP: &[Step] = &[
    ("build", build),
    ("demonstration", shop_steps::demonstration),
    ("faults", shop_steps::faults),
    ("two-writes", shop_steps::two_writes),
    ("region", shop_steps::region),
    ("lost-coordinator", shop_steps::lost_coordinator),
    ("chaos-tables", chaos_steps::tables),
    ("chaos-workflows", chaos_steps::workflows),
    ("chaos-regions", chaos_steps::regions),
];

/// Batch jobs.
pub(super) const BATCH: &[Step] =
    &[("build", build), ("kills", batch_steps::kills), ("engines", batch_steps::engines)];

/// Files behind S3's protocol.
pub(super) const FILES: &[Step] = &[
    ("build", build),
    ("clients", client_suites::files::clients),
    ("sdks", client_suites::files::sdks),
    ("minio-py", client_suites::files::minio_py),
    ("mc", client_suites::files::mc),
    ("web-calls", client_suites::files::web_calls),
    ("browser", client_suites::files::browser),
    ("slow-downloads", client_suites::files::slow_downloads),
    ("from-minio", client_suites::files::from_minio),
    ("expiry", client_suites::files::expiry),
    ("troubles", client_suites::files::troubles),
    ("chaos", chaos_steps::files),
];

/// What a cluster heals from by itself.
pub(super) const HEALING: &[Step] = &[
    ("build", build),
    ("full-disk", healing_steps::full_disk),
    ("absence", healing_steps::absence),
    ("moment", healing_steps::moment),
    ("size", healing_steps::size),
    ("troubles", healing_steps::troubles),
    ("removals", healing_steps::removals),
    ("last-copy", healing_steps::last_copy),
    ("set-back", healing_steps::set_back),
    ("backup", healing_steps::backup),
    ("short-lived", healing_steps::short_lived),
    ("xa", healing_steps::xa_transfers),
    ("subscribers", healing_steps::subscribers),
];

/// Clusters of more than three nodes, and standbys.
pub(super) const GROWTH: &[Step] = &[
    ("build", build),
    ("replicas", |context, tally| client_suites::archive::run(context, tally, "replicas", "2100")),
    ("revive", healing_steps::revive),
    ("spreading", healing_steps::spreading),
    ("homes", healing_steps::homes),
    ("splits", healing_steps::splits),
    ("copies", shop_steps::growth),
    ("standby", |context, tally| client_suites::archive::run(context, tally, "standby", "1900")),
    ("second-faults", |context, tally| {
        client_suites::archive::run(context, tally, "second_faults", "2800");
    }),
];

/// Ten million rows on nodes with little memory.
pub(super) const LARGE_TABLES: &[Step] = &[
    ("build", build),
    ("statements", |context, tally| healing_steps::large_tables(context, tally, "statements")),
    ("kills", |context, tally| healing_steps::large_tables(context, tally, "kills")),
    ("index", |context, tally| healing_steps::large_tables(context, tally, "index")),
    ("dump", |context, tally| healing_steps::large_tables(context, tally, "dump")),
    ("texts", |context, tally| healing_steps::large_tables(context, tally, "texts")),
    ("slow-dump", |context, tally| healing_steps::large_tables(context, tally, "slow-dump")),
];

/// What one client can cost the others.
pub(super) const NEIGHBOURS: &[Step] = &[
    ("build", build),
    ("neighbours", healing_steps::neighbours),
    ("floods", healing_steps::floods),
];

/// The same for each of Redis' commands.
pub(super) const LARGEST_CALLS: &[Step] =
    &[("build", build), ("redis", healing_steps::largest_calls)];

/// What common requests cost.
pub(super) const INSTRUCTIONS: &[Step] = &[("build", build), ("counts", instructions)];

/// Kubernetes on the etcd face.
pub(super) const KUBERNETES: &[Step] =
    &[("build", build), ("kubernetes", client_suites::kubernetes::run)];

/// The samples of the README and of the manual.
pub(super) const DOCS: &[Step] = &[
    ("build", build),
    ("lab", lab_steps::build),
    ("session", readme_session::run),
    ("samples", page_samples::all),
    ("book", |context, tally| {
        tally.check("the site builds", || crate::book::build(context).map(drop));
    }),
    ("test-suites", |context, tally| client_suites::test_clusters::run(context, tally, "samples")),
    ("at-once", |context, tally| client_suites::test_clusters::run(context, tally, "at-once")),
];

/// What is installed elsewhere.
pub(super) const PACKAGE: &[Step] = &[("package", package_steps::run)];

pub(super) fn build(context: &Context, tally: &mut Tally) {
    let mut release = context.cargo(&["build", "--release", "--quiet", "--package", "quorate"]);
    tally.check("the release binary builds", || run_to_end(&mut release));
    tally.check("the release binary holds no planted bugs", || no_planted_bugs(&context.binary()));
}

fn instructions(context: &Context, tally: &mut Tally) {
    let check = || crate::bench::instructions::check(context);
    tally.check("requests take as many instructions as the table says", check);
}

/// The programs whose tests call `costs::time_limit`, with these limits enforced.
fn time_limits(context: &Context, tally: &mut Tally) {
    let mut tests = context.cargo(&["t", "node", "-p", "kafka", "-p", "postgres", "-p", "redis"]);
    let mut processes = context.cargo(&["t", "quorate", "available_views"]);
    for (name, tests) in [("nodes and faces", &mut tests), ("processes", &mut processes)] {
        tests.args(["--", "--include-ignored", "--test-threads=1"]).env("TEST_TIME_LIMITS", "1");
        let name = format!("the tests of {name} keep their time limits");
        tally.check(&name, || simulation_steps::some_pass(tests));
    }
}

/// It uses the core's types, and no command on the workspace compiles it.
fn raft_peer(context: &Context, tally: &mut Tally) {
    let mut beside = context.cargo(&["check", "--quiet", "--locked"]);
    beside.current_dir(context.root.join("xtask/peers/raft"));
    beside.arg("--target-dir").arg(context.target.join("bench-raft"));
    tally.check("what measures the Raft core compiles", || run_to_end(&mut beside));
}
