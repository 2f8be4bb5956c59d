//! Stock Redis clients against a local cluster: a short run in the gate, and killed nodes in the
//! deep suite.
//!
//! The programs are in `xtask/clients/redis`.

pub(super) mod slots;

use super::Context;
use super::client_cluster::ClientCluster;
use super::client_suites::{python_program, python_program_within, suite, told};
use super::shell::{ensure_installed, from_conda_forge};
use super::tally::Tally;

/// How long clients draw numbers while a node dies.
const KILLING_SECONDS: &str = "15";

/// Each node of a program's cluster takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5960";

/// The release whose answers to COMMAND are recorded.
const REDIS_PACKAGE: &str = "redis-server=8.8";

/// `redis-py`.
pub(super) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, &[]);
}

/// The same, and the leader is killed.
pub(super) fn kills(context: &Context, tally: &mut Tally) {
    run(context, tally, &["--kill", KILLING_SECONDS]);
}

/// Clients at different nodes, while one is killed or paused.
pub(super) fn one_server(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let mut checks = python_program(context, "redis", "one_server.py")?;
        checks.arg(context.binary()).arg(context.scratch("redis-one-server")?).arg(FIRST_PORT);
        told(tally, "redis", &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("redis: the clients of all nodes run to their end", &why);
    }
}

/// COMMAND beside a real Redis.
pub(super) fn command_table(context: &Context, tally: &mut Tally) {
    let mut run = || {
        let server = from_conda_forge(&context.target.join("ci"), REDIS_PACKAGE, "redis-server")?;
        let mut checks = python_program(context, "redis", "command_table.py")?;
        let cluster = ClientCluster::start(context, "redis-data")?;
        checks.arg(server).args(&cluster.members[0].redis);
        suite(tally, "redis", cluster, &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("redis: the commands are compared", &why);
    }
}

/// The tests in the source package of redis-py, at both ports.
pub(super) fn redis_py(context: &Context, tally: &mut Tally) {
    for port in ["plain", "cluster"] {
        let name = format!("redis-py, {port} port");
        let mut run = || {
            let mut checks = python_program_within(context, "redis/redis_py", "checks.py", "1200")?;
            let cluster = ClientCluster::start(context, "redis-data")?;
            let addresses = cluster.members.iter().filter_map(|member| match port {
                "plain" => member.redis.as_ref(),
                _ => member.redis_cluster.as_ref(),
            });
            checks.arg(port).arg(context.target.join("ci/redis-py")).args(addresses);
            suite(tally, &name, cluster, &mut checks)
        };
        if let Err(why) = run() {
            tally.fail(&format!("{name}: the tests run to their end"), &why);
        }
    }
}

/// Job queues, locks and limits in several languages. The leader is killed in the middle of each.
/// Then each runs with its connections at different nodes.
pub(super) fn frameworks(context: &Context, tally: &mut Tally) {
    let mut run = || {
        for (program, package) in [("npm", "npm"), ("mvn", "maven"), ("sidekiq", "ruby-sidekiq")] {
            ensure_installed(program, package)?;
        }
        let mut checks = python_program(context, "redis/frameworks", "checks.py")?;
        let directory = context.scratch("redis-frameworks")?;
        checks.arg(context.binary()).arg(directory).arg(FIRST_PORT);
        told(tally, "redis", &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("redis: the frameworks run to their end", &why);
    }
}

/// A cache of `CACHE_MIB` takes twenty times its size and a failover, beside a real Redis.
pub(super) fn cache(context: &Context, tally: &mut Tally) {
    let mut run = || {
        ensure_installed("redis-server", "redis-server")?;
        let mut checks = python_program_within(context, "redis", "cache.py", "1800")?;
        checks.arg(context.binary()).arg(context.scratch("redis-cache")?).arg(FIRST_PORT);
        told(tally, "redis", &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("redis: the cache runs to its end", &why);
    }
}

fn run(context: &Context, tally: &mut Tally, options: &[&str]) {
    let mut run = || {
        let mut checks = python_program(context, "redis", "checks.py")?;
        let cluster = ClientCluster::start(context, "redis-data")?;
        let node = |member: &super::client_cluster::AnnouncedMember| {
            Some(format!("{}={}", member.redis.as_ref()?, member.process_id))
        };
        let nodes: Vec<String> = cluster.members.iter().filter_map(node).collect();
        let sentinels = cluster.members.iter().filter_map(|member| member.sentinel.clone());
        let sentinels = sentinels.collect::<Vec<String>>().join(",");
        checks.env("SENTINELS", sentinels).args(options).args(nodes);
        suite(tally, "redis", cluster, &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("redis: the suite runs to its end", &why);
    }
}
