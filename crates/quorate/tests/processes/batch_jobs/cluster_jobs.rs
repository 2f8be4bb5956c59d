//! Batch jobs on the workers of a cluster: their guards, machines, topics and tables.

use std::process::Command;

use super::job_folder::JobFolder;
use crate::ports::free_offset;
use crate::running::Running;
use crate::sql_session::SqlSession;
use crate::terminal::Terminal;

const WORKER: &str = "exec quorate worker --store store --scratch . --slots 2 --allow-root";

/// A join of a topic and a table, whose lines go to a table and then to a topic.
const GRAPH: &str = r#"
[stage.clicks]
inputs = ["topic:clicks"]
command = "awk -F'\t' '{ print $2 \"\t1click\" }'"
[stage.totals]
needs = ["clicks"]
inputs = ["table:postgres.users"]
grouped = true
command = "awk -F'\t' '$2 == \"1click\" { n[$1]++; next } { print $2 \"\t\" n[$1] + 0 }'"
output = "table:postgres.totals"
[stage.news]
needs = ["totals"]
output = "topic:news"
"#;

fn start(mut command: Command) -> Running {
    Running::spawn(&mut command)
}

#[test]
#[ignore = "processes"]
fn a_graph_joins_a_topic_and_a_table_and_writes_each_row_and_record_once() {
    let folder = JobFolder::new("graph");
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
    let mut dev = Running::start(&arguments, &folder.path("data"));
    let member = dev.members().remove(0);
    let (terminal, at) = (Terminal::at(&member.etcd), format!("--endpoints {}", member.etcd));
    terminal.eventually("topics create clicks --partitions 2");
    terminal.done("topics create news");
    terminal.done("topics produce clicks 1 2 1");
    let mut sql = SqlSession::open(&member.postgres).expect("it serves");
    let mut ask = |text: &str| sql.ask(text).expect("it answers").expect("it succeeds");
    ask(
        "create table users (id int primary key, name text); create table totals (who text, n int)",
    );
    ask("insert into users values (1, 'ann'), (2, 'bob'), (3, 'eve')");
    folder.write("job.toml", GRAPH);
    folder.done("mkdir store");
    folder.fails(&format!("{WORKER} {at}"), 2, &["no authentication", "--allow-anyone"]);

    // A command that is repeated after a crash follows the job that it has started.
    let job = format!("quorate batch run job.toml --store store {at}");
    let first = start(folder.shell(&format!("exec {job} 2> first")));
    folder.until("grep 'workers: none yet' first");
    drop(first);
    let _worker = start(folder.shell(&format!("{WORKER} --allow-anyone {at}")));
    folder.done(&job);
    assert_eq!(ask("select * from totals order by 1"), ["ann|2", "bob|1", "eve|0"]);
    assert_eq!(folder.done("ls -A store"), "");
    folder.done(&format!("quorate batch attach $(grep -o 'job-[0-9a-f]*' first) {at}"));

    // Without `--store`, workers of the command's own read the cluster's topic.
    folder.done(&format!("quorate mapreduce --input topic:news --output news --workers 1 {at}"));
    assert_eq!(folder.done("sort news/part-*"), "ann\t2\nbob\t1\neve\t0\n");
    let copy = format!("quorate mapreduce --store store {at} --input job.toml --output table:");
    folder.fails(&format!("{copy}missing"), 2, &["table:postgres.missing", "does not exist"]);
    folder.fails(&format!("{copy}totals"), 1, &["output table:postgres.totals failed"]);
    assert_eq!(ask("select count(*) from totals"), ["3"]);

    // The rows commit, and then the directory cannot be written. A repetition doubles none.
    let stages = "[stage.rows]\ninputs = ['table:users']\noutput = 'table:copies'\n\
        [stage.file]\nneeds = ['rows']\ncommand = 'mkdir -p $HERE/taken/x'\noutput = 'taken'";
    folder.write("two.toml", stages);
    ask("create table copies (id int, name text)");
    for store in ["--store store", "--workers 1"] {
        let job = format!("quorate batch run two.toml {store} --env HERE=$HERE {at}");
        for _ in 0..2 {
            folder.fails(&job, 1, &["may have arrived at table:postgres.copies", "remove /"]);
            folder.done("rm -rf taken");
        }
        assert_eq!(ask("select count(*) from copies"), ["3"]);
        ask("delete from copies");
    }
    // Nor does a command that was changed after the failure.
    folder.write("two.toml", stages.replace("mkdir -p", "echo"));
    let changed = format!("quorate batch run two.toml --workers 1 --env HERE=$HERE {at}");
    folder.fails(&changed, 2, &["have changed", "may have arrived at table:postgres.copies"]);
    folder.write("twice.toml", GRAPH.replace("table:postgres.totals", "topic:news"));
    let twice = format!("quorate batch run twice.toml --store store {at}");
    folder.fails(&twice, 2, &["two stages write topic:news"]);
}

#[test]
#[ignore = "processes"]
fn what_an_earlier_command_has_left_is_checked_before_it_counts() {
    let folder = JobFolder::new("left-over");
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
    let mut dev = Running::start(&arguments, &folder.path("data"));
    let member = dev.members().remove(0);
    let mut sql = SqlSession::open(&member.postgres).expect("it serves");
    let mut ask = |text: &str| sql.ask(text).expect("it answers").expect("it succeeds");
    ask("create table lines (line text)");
    folder.done("mkdir store && echo one > a && echo two > b");
    let at = format!("--endpoints {}", member.etcd);
    let _worker = start(folder.shell(&format!("{WORKER} --allow-anyone {at}")));
    let waits = "touch $HERE/waits; until test -e $HERE/go; do sleep 0.1; done; cat";
    let any = format!("quorate mapreduce --store store {at}");
    let job = format!("{any} --input a --mapper '{waits}' --env HERE=$HERE --output");
    // The command is killed, and its job ends without it.
    let detach = |output: &str, meanwhile: &mut dyn FnMut()| {
        folder.done("rm -rf waits go kept && mkdir kept");
        let running = start(folder.shell(&format!("exec {job} {output}")));
        folder.until("test -e waits && grep -x started store/*.ticket");
        drop(running);
        meanwhile();
        folder.done("cp store/*.ticket store/*/plan.json kept && touch go");
        folder.until("! ls store/*/plan.json");
    };

    detach("out", &mut || ());
    folder.done(&format!("rm -r out && {any} --input b --output out"));
    folder.fails(&format!("{job} out"), 2, &["exists already"]);

    // A forged plan lies in the store, with the ticket of an unstarted job. It must not run.
    let rename = "s/\"job\":\"[^\"]*\"/\"job\":\"other\"/";
    folder.done(&format!(
        "rm -r out && mkdir store/other && sed s/waits/foreign/ kept/plan.json > \
         store/other/plan.json && sed '{rename}; /^started/d' kept/*.ticket > \
         store/$(basename kept/*.ticket)"
    ));
    folder.done(&format!("{job} out && test ! -e foreign && grep other out/_SUCCESS"));

    detach("table:lines", &mut || drop(ask("drop table lines; create table lines (line text)")));
    folder.fails(&format!("{job} table:lines"), 1, &["was replaced since the job began"]);
    // The cluster has forgotten a job, as it does after a week.
    folder.done(&format!("sed -i '{rename}; s/other/forgotten/' store/*.ticket"));
    folder.fails(&format!("{job} table:lines"), 2, &["no longer knows", "may have arrived"]);
    folder.done("sed -i 's/\"cluster\":\"/&0/' store/*.ticket");
    folder.fails(&format!("{job} table:lines"), 2, &["belongs to the cluster"]);
    assert_eq!(ask("select count(*) from lines"), ["0"]);
}

#[test]
#[ignore = "processes"]
fn a_job_goes_on_only_with_the_cluster_and_the_topic_that_it_began_with() {
    let folder = JobFolder::new("other-cluster");
    let mut devs = ["first", "second"].map(|name| {
        let arguments = ["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
        Running::start(&arguments, &folder.path(name))
    });
    let [first, second] = devs.each_mut().map(|dev| dev.members().remove(0).etcd);
    let terminal = Terminal::at(&first);
    terminal.eventually("topics create lines");
    terminal.done("topics produce lines old");
    let waits = "touch $HERE/waits; until test -e $HERE/go; do sleep 0.1; done; cat";
    let job = format!(
        "quorate mapreduce --input topic:lines --mapper '{waits}' --env HERE=$HERE --output out \
         --workers 1 --endpoints"
    );
    let mut running = start(folder.shell(&format!("exec {job} {first}")));
    folder.until("test -e waits");
    running.signal("-INT");
    assert!(!running.wait().success());
    folder.write("go", "");
    folder.fails(&format!("{job} {second}"), 2, &["belongs to the cluster"]);
    for line in ["topics delete lines", "topics create lines", "topics produce lines new"] {
        terminal.eventually(line);
    }
    folder.fails(&format!("{job} {first}"), 1, &["topic lines was deleted since the job began"]);
}

#[test]
#[ignore = "processes"]
fn only_users_with_the_right_submit_and_commands_get_no_credentials() {
    let folder = JobFolder::new("batch-rights");
    let arguments =
        ["dev", "--secure", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
    let mut dev = Running::start(&arguments, &folder.path("data"));
    let etcd = dev.members().remove(0).etcd;
    let root = Terminal::secure(&etcd, &folder.path("data"));
    let lines = "batch init,role add jobs,role grant jobs namespace:batch readwrite,\
                 role grant jobs database:postgres readwrite,user add ann:secret,\
                 user grant-role ann jobs,user add eve:other,topics create lines,\
                 role grant jobs topic:lines readwrite";
    lines.split(',').for_each(|line| drop(root.eventually(line)));
    folder.write_books(1, 1);
    folder.done("mkdir store");
    let at = format!("--endpoints {etcd} --cacert data/tls/ca.pem");
    let worker = format!("export QUORATE_PASSWORD=secret; {WORKER} --machine web1 --user ann {at}");
    let _worker = start(folder.shell(&worker));
    let job = format!("quorate mapreduce --store store {at} --input web1:$HERE/in");
    folder.fails(&format!("{job} --output out --user eve:other"), 1, &["namespace:batch"]);
    folder.fails(&format!("{job} --output out"), 2, &["--temporal"]);

    let job = format!("{job} --user ann:secret");
    folder.done(&format!("{job} --mapper env --output web1:$HERE/out"));
    let seen = folder.done("cat out/part-00000");
    assert!(seen.contains("LC_ALL=C") && !seen.contains("secret"), "{seen}");
    folder.fails(&format!("{job} --output web1:$HERE/out"), 2, &["exists already"]);
    folder.done(&format!("{job} --mapper 'echo sent' --output topic:lines"));
    let local = format!("quorate mapreduce {at} --user ann:secret --workers 1");
    folder.done(&format!("{local} --input topic:lines --output back"));
    assert!(folder.done("cat back/part-*").ends_with("sent\n"));
    assert_eq!(root.done("topics consume lines --from-start --count 1"), "sent\n");

    let stalls = "--mapper 'echo $mapreduce_job_id > $HERE/id; sleep 300' --env HERE=$HERE";
    let mut stalled = start(folder.shell(&format!("exec {job} {stalls} --output never")));
    folder.until("test -s id");
    folder.done(&format!("quorate batch cancel $(cat id) {at} --user ann:secret"));
    assert_eq!(stalled.wait().code(), Some(1));
    assert_eq!(folder.done("test ! -e never && ls -A store"), "");
}
