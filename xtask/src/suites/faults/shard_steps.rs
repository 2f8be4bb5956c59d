//! Tables in several groups, under pgbench: rows move, nodes are killed, drained and replaced.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use crate::suites::Context;
use crate::suites::client_cluster::{ClientCluster, signal};
use crate::suites::postgres_steps::{ask, begin, bench, judge, said, sums_agree};
use crate::suites::shell::{ensure_installed, output};
use crate::suites::tally::Tally;

const SCALE: &str = "10";
const SECONDS: &str = "30";
/// Both halves of the accounts move, and a table that every transaction writes.
const MOVES: [&str; 4] = [
    "alter table pgbench_accounts split at values (500001)",
    "alter table pgbench_accounts move before values (500001)",
    "alter table pgbench_accounts move from values (500001) to group 16",
    "alter table pgbench_tellers move",
];

/// Where the sixth node of a cluster listens, as `dev` proposes.
const SIXTH: [(&str, &str); 4] = [
    ("--etcd", "127.0.0.1:25779"),
    ("--peer", "127.0.0.1:25780"),
    ("--admin", "127.0.0.1:25781"),
    ("--postgres", "127.0.0.1:28833"),
];
/// How long votes may take to move.
const TIMEOUT: Duration = Duration::from_secs(60);

pub(in crate::suites) fn shards(context: &Context, tally: &mut Tally) {
    let run = |tally: &mut Tally| {
        ensure_installed("psql", "postgresql-client")?;
        ensure_installed("pgbench", "postgresql-contrib")?;
        let cluster = ClientCluster::start(context, "shards-data")?;
        let [first, second, third] = &cluster.members[..] else {
            return Err("the cluster has not three nodes".to_owned());
        };
        output(bench(first)?.args(["-q", "-i", "-s", SCALE]))?;
        tally.check("shards: rows move during a run of pgbench", || {
            let run = begin(second, SECONDS)?;
            for statement in MOVES {
                std::thread::sleep(Duration::from_secs(1));
                ask(first, statement)?;
            }
            judge(&said(run)?)
        });
        tally.check("shards: the node that pgbench talks to is killed", || {
            let run = begin(third, SECONDS)?;
            std::thread::sleep(Duration::from_secs(8));
            signal(&third.process_id, "-KILL")?;
            match said(run) {
                Ok(_) => Err("pgbench did not notice".to_owned()),
                Err(_) => Ok(()),
            }
        });
        tally.check("shards: the sums agree, and nothing is left half-way", || {
            [first, second].into_iter().try_for_each(sums_agree)?;
            judge(&output(bench(first)?.args(["-n", "-c", "8", "-T", "5"]))?)?;
            [second, first].into_iter().try_for_each(sums_agree)
        });
        cluster.stop()
    };
    if let Err(why) = run(tally) {
        tally.fail("shards: the suite runs to its end", &why);
    }
}

/// Five nodes, of which three vote in each group: a node that leads is drained and removed, and
/// another one takes its place.
pub(in crate::suites) fn nodes(context: &Context, tally: &mut Tally) {
    let run = |tally: &mut Tally| {
        ensure_installed("pgbench", "postgresql-contrib")?;
        let cluster = ClientCluster::start_five(context, "nodes-data")?;
        let first = &cluster.members[0];
        let quorate = |arguments: &[&str]| {
            let mut command = Command::new(context.binary());
            output(command.args(arguments).args(["--endpoints", &first.etcd]))
        };
        output(bench(first)?.args(["-q", "-i", "-s", "2"]))?;
        ask(first, "alter table pgbench_accounts split at values (100001)")?;
        tally.check("nodes: three of five vote in each group with tables", || {
            until(|| Ok(voters(&quorate(&["shards"])?).iter().all(|voters| voters.len() == 3)))
        });
        tally.check("nodes: one is drained and replaced during a run of pgbench", || {
            let run = begin(first, SECONDS)?;
            quorate(&["drain", "n4"])?;
            let data = context.scratch("nodes-joined")?;
            let mut join = Command::new(context.binary());
            join.args(["join", "--from", &first.etcd, "--replace", "n4", "--name", "n6"]);
            join.args(SIXTH.iter().flat_map(|(option, address)| [*option, *address]));
            let mut joined = join
                .arg("--data-dir")
                .arg(&data)
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .map_err(|error| format!("cannot run quorate join: {error}"))?;
            let shares = until(|| {
                Ok(voters(&quorate(&["shards"])?).iter().flatten().any(|voter| voter == "n6"))
            });
            let judged = judge(&said(run)?);
            signal(&joined.id().to_string(), "-INT")?;
            joined.wait().map_err(|error| error.to_string())?;
            shares.and(judged)
        });
        tally.check("nodes: the sums agree", || sums_agree(first));
        cluster.stop()
    };
    if let Err(why) = run(tally) {
        tally.fail("nodes: the suite runs to its end", &why);
    }
}

/// The voters of each group with tables, as `quorate shards` lists them.
fn voters(listed: &str) -> Vec<Vec<String>> {
    let groups = listed.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let tables = groups.filter(|columns| columns.get(1) == Some(&"tables"));
    tables.map(|columns| columns[3].split(',').map(str::to_owned).collect()).collect()
}

fn until(is_so: impl Fn() -> Result<bool, String>) -> Result<(), String> {
    let begun = Instant::now();
    while !is_so()? {
        if begun.elapsed() > TIMEOUT {
            return Err(format!("it is not so after {} s", TIMEOUT.as_secs()));
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    Ok(())
}
