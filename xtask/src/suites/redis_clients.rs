//! Stock Redis clients against a local cluster: a short run in the gate, and killed nodes in the
//! deep suite.
//!
//! The programs are in `xtask/clients/redis`.

pub(super) mod slots;

use super::Context;
use super::client_cluster::ClientCluster;
use super::client_suites::{python_program, python_program_within, suite, told};
use super::shell::ensure_installed;
use super::tally::Tally;

/// How long clients draw numbers while a node dies.
const KILLING_SECONDS: &str = "15";

/// Each node of a program's cluster takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5960";

/// `redis-py`.
pub(super) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, &[]);
}

/// The same, and the leader is killed.
pub(super) fn kills(context: &Context, tally: &mut Tally) {
    run(context, tally, &["--kill", KILLING_SECONDS]);
}

/// Job queues, locks and limits in several languages. The leader is killed in the middle of each.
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
