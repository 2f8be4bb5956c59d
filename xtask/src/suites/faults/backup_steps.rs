//! Backups of tables in several groups, taken while transactions write to them, to a topic and to
//! the keyspace: each restored cluster has all of a transaction or nothing.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::suites::Context;
use crate::suites::client_cluster::{AnnouncedMember, ClientCluster, signal};
use crate::suites::postgres_steps::{ask, bench};
use crate::suites::shell::{ensure_installed, listen, output};
use crate::suites::tally::Tally;

const BACKUPS: usize = 5;
const SECONDS: &str = "8";
/// How long a restored node may take to serve, and to deliver what the backup had not delivered.
const TIMEOUT: Duration = Duration::from_secs(30);
const TRANSACTION: &str = "\\set id random(1, 1000000000)
begin;
insert into one values (:id);
insert into other values (:id);
select quorate.send('effects', :id::text, 'x');
select quorate.put('effects/' || :id, 'x');
commit;
";

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally) {
    if let Err(why) = save_and_restore(context, tally) {
        tally.fail("backups: the suite runs to its end", &why);
    }
}

fn save_and_restore(context: &Context, tally: &mut Tally) -> Result<(), String> {
    for (program, package) in
        [("psql", "postgresql-client"), ("pgbench", "postgresql-contrib"), ("kcat", "kcat")]
    {
        ensure_installed(program, package)?;
    }
    ensure_installed("etcdctl", "etcd-client")?;
    let files = context.scratch("backups")?;
    let script = files.join("transaction.sql");
    std::fs::write(&script, TRANSACTION).map_err(|error| error.to_string())?;
    let cluster = ClientCluster::start(context, "backups-data")?;
    let first = &cluster.members[0];
    let mut producer = kcat(first)?;
    listen(producer.args(["-P", "-t", "effects"]), "start\n")?;
    for table in ["one", "other"] {
        ask(first, &format!("create table {table} (id bigint primary key)"))?;
    }
    ask(first, "alter table other move")?;
    let mut load = bench(first)?;
    let load = load.args(["-n", "-c", "6", "-T", SECONDS, "-f"]).arg(&script);
    let load = load.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    let mut load = load.map_err(|error| format!("cannot run pgbench: {error}"))?;
    for number in 0..BACKUPS {
        std::thread::sleep(Duration::from_secs(1));
        let member = &cluster.members[number % cluster.members.len()];
        let mut save = Command::new("etcdctl");
        save.env("ETCDCTL_API", "3").args(["--endpoints", &member.etcd, "snapshot", "save"]);
        output(save.arg(files.join(number.to_string())))?;
    }
    load.wait().map_err(|error| error.to_string())?;
    let place = AnnouncedMember { name: "restored".to_owned(), ..first.clone() };
    cluster.stop()?;
    for number in 0..BACKUPS {
        let backup = files.join(number.to_string());
        tally.check(&format!("backups: number {number} has all of each transaction"), || {
            let node = restore(context, &backup, &place)?;
            let checked = agrees(&place);
            signal(&node.id().to_string(), "-INT")?;
            let ended = node.wait_with_output().map_err(|error| error.to_string());
            checked.and(ended.map(drop))
        });
    }
    Ok(())
}

fn restore(context: &Context, backup: &Path, place: &AnnouncedMember) -> Result<Child, String> {
    let data = backup.with_extension("data");
    let peers = format!("{}={}", place.name, place.peer);
    let mut restore = Command::new(context.binary());
    restore.arg("restore").arg(backup).arg("--data-dir").arg(&data);
    output(restore.args(["--name", &place.name, "--initial-cluster", &peers]))?;
    let mut node = Command::new(context.binary());
    node.args(["start", "--name", &place.name, "--initial-cluster", &peers]);
    node.args(["--etcd", &place.etcd, "--peer", &place.peer]).arg("--data-dir").arg(&data);
    let faces = [("--admin", &place.admin), ("--kafka", &place.kafka)];
    for (option, address) in faces.into_iter().chain([("--postgres", &place.postgres)]) {
        node.args(address.iter().flat_map(|address| [option, address.as_str()]));
    }
    let node = node.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    node.map_err(|error| format!("cannot start the restored node: {error}"))
}

/// Whether both tables, the topic and the keyspace have the same numbers, each once.
fn agrees(node: &AnnouncedMember) -> Result<(), String> {
    let begun = Instant::now();
    loop {
        let found = compare(node);
        if found.is_ok() || begun.elapsed() > TIMEOUT {
            return found;
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn compare(node: &AnnouncedMember) -> Result<(), String> {
    let rows =
        |table: &str| Ok::<_, String>(sorted(&ask(node, &format!("select id from {table}"))?));
    let (one, other) = (rows("one")?, rows("other")?);
    let records = output(kcat(node)?.args(["-C", "-t", "effects", "-e", "-q", "-f", "%k\\n"]))?;
    let mut get = Command::new("etcdctl");
    get.env("ETCDCTL_API", "3").args(["--endpoints", &node.etcd, "get", "effects/", "--prefix"]);
    let keys = output(get.arg("--keys-only"))?.replace("effects/", "");
    let effects = [sorted(&records), sorted(&keys)];
    let counts = || format!("{} rows, {} others", one.len(), other.len());
    if one.is_empty() || one != other {
        return Err(format!("the tables differ: {}", counts()));
    }
    match effects.iter().position(|effects| *effects != one) {
        None => Ok(()),
        Some(which) => {
            let what = ["records", "keys"][which];
            Err(format!("{} and {} {what} differ", counts(), effects[which].len()))
        }
    }
}

fn sorted(lines: &str) -> Vec<String> {
    let mut lines: Vec<String> =
        lines.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect();
    lines.sort_unstable();
    lines
}

fn kcat(node: &AnnouncedMember) -> Result<Command, String> {
    let mut kcat = Command::new("kcat");
    kcat.args(["-b", node.kafka.as_deref().ok_or("the node does not serve Kafka's clients")?]);
    Ok(kcat)
}
