//! `quorate dev -- COMMAND`, and the options of `dev` for seeding and for containers.

use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::ports::free_offset;
use crate::running::{Running, Scratch, TIMEOUT, send};

/// `quorate dev` with its temporary directories in `scratch`, for a line of the shell.
fn dev(scratch: &Scratch, options: &[&str], script: &str) -> Command {
    std::fs::create_dir_all(scratch.0.join("tmp")).expect("made");
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.arg("dev").args(options).args(["--", "sh", "-ec", script]);
    command.current_dir(&scratch.0).env("TMPDIR", scratch.0.join("tmp"));
    command
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn succeeded(command: &mut Command) -> Output {
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{}", text(&output.stderr));
    output
}

/// The directories, and the processes that run in `scratch`.
fn left_behind(scratch: &Scratch) -> Vec<String> {
    let list = |folder: &Path| std::fs::read_dir(folder).expect("a folder").flatten();
    let here = scratch.0.canonicalize().expect("it exists");
    let processes = list(Path::new("/proc"))
        .filter(|process| process.path().join("cwd").read_link().is_ok_and(|cwd| cwd == here));
    list(&here.join("tmp")).chain(processes).map(|it| it.path().display().to_string()).collect()
}

#[test]
#[ignore = "processes"]
fn all_seed_scripts_run_in_order_and_a_folder_stands_for_its_files() {
    let scratch = Scratch::new("with-scripts");
    std::fs::create_dir_all(scratch.0.join("seeds")).expect("made");
    for name in ["2.sh", "1.sh", "notes.txt"] {
        std::fs::write(scratch.0.join("seeds").join(name), format!("echo {name} >>ran")).unwrap();
    }
    let options = ["--init", "seeds", "--init", "echo last >>ran"];
    assert_eq!(
        text(&succeeded(&mut dev(&scratch, &options, "cat ran")).stdout),
        "1.sh\n2.sh\nlast\n"
    );
}

#[test]
fn a_command_gets_a_seeded_cluster_its_streams_and_its_exit_code() {
    let scratch = Scratch::new("with-command");
    let init = "for _ in 1 2; do for what in 'buckets create' 'topics create' 'role add' \
                'user add --no-password'; do quorate $what seed --if-not-exists; done; done";
    let script = "cat; quorate buckets create seed || quorate topics create seed || true; \
                  echo $PGHOSTADDR$PGSERVICE$AWS_ENDPOINT_URL_S3$QUORATE_USER ${REDIS_URL%:*}; \
                  setsid sleep 600 & exit 7";
    let mut command = dev(&scratch, &["--init", init], script);
    let names = ["PGHOSTADDR", "PGSERVICE", "AWS_ENDPOINT_URL_S3", "REDIS_URL", "QUORATE_USER"];
    command.envs(names.map(|name| (name, "production"))).env("QUORATE_ARCHIVE", "/dev/null/a");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it runs");
    child.stdin.take().expect("a pipe").write_all(b"typed\n").expect("written");
    let output = child.wait_with_output().expect("it ends");
    let (said, errors) = (text(&output.stdout), text(&output.stderr));
    assert_eq!((output.status.code(), &*said), (Some(7), "typed\nredis://127.0.0.1\n"), "{errors}");
    assert_eq!(errors.matches(" seed exists already").count(), 6, "{errors}");
    assert_eq!(left_behind(&scratch), [""; 0]);
}

#[test]
#[ignore = "processes"]
fn a_signal_reaches_the_command_once_and_nothing_outlives_a_kill() {
    let scratch = Scratch::new("with-signals");
    let script = "trap 'echo got INT' INT; trap 'echo got TERM; exit 5' TERM; \
                  (setsid sleep 600 &); echo ready; while :; do sleep 0.05 & wait || true; done";
    let mut running = Running::spawn(dev(&scratch, &[], script).process_group(0));
    running.line_with("ready");
    // As a terminal does.
    let group = format!("kill -INT -{}", running.child.id());
    succeeded(Command::new("sh").args(["-c", &group]));
    assert_eq!(running.line_with("got"), "got INT\n");
    running.signal("-TERM");
    assert_eq!(running.line_with("got"), "got TERM\n");
    assert_eq!((running.wait().code(), left_behind(&scratch)), (Some(5), Vec::new()));

    let mut running = Running::spawn(&mut dev(&scratch, &[], script));
    running.line_with("ready");
    running.signal("-INT");
    running.line_with("got INT");
    running.signal("-KILL");
    let give_up = Instant::now() + TIMEOUT;
    while !left_behind(&scratch).is_empty() {
        assert!(Instant::now() < give_up, "{:?}", left_behind(&scratch));
        std::thread::sleep(Duration::from_millis(20));
    }

    let script = "(setsid sleep 600 &); echo supervisor $PPID; sleep 600";
    let mut running = Running::spawn(&mut dev(&scratch, &[], script));
    send("-KILL", running.line_with("supervisor").trim_start_matches("supervisor").trim());
    assert_eq!((running.wait().code(), left_behind(&scratch)), (Some(137), Vec::new()));
}

#[test]
#[ignore = "processes"]
fn three_nodes_start_thawed_from_a_backup_and_lose_a_leader() {
    let scratch = Scratch::new("with-backup");
    succeeded(&mut dev(&scratch, &[], "quorate put seed kept; quorate snapshot save seed.db"));
    // A node that has started twice has said so twice.
    let script = "quorate thaw; until [ $(cat tmp/*/n?.log | grep -c 'serves etcd') -gt 3 ]; \
                  do sleep 0.1; done; quorate get seed";
    let options = ["--from", "seed.db", "--kill-leaders", "1s"];
    let output = succeeded(&mut dev(&scratch, &options, script));
    assert_eq!(text(&output.stdout), "this cluster is not frozen\nseed\nkept\n");
    assert!(text(&output.stderr).contains(" was killed, the leader of "), "{output:?}");
}

#[test]
#[ignore = "processes"]
fn a_service_container_is_seeded_once_and_warns_that_it_is_open() {
    let scratch = Scratch::new("with-listen");
    let offset = format!("--offset={}", free_offset(1));
    std::fs::create_dir_all(&scratch.0).expect("made");
    let start = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        let init = "echo run >> runs; test $(wc -l < runs) -gt 1; quorate put seed kept";
        command.args(["dev", "--json", "--nodes=1", &offset, "--init", init]);
        command.args(["--listen=0.0.0.0", "--advertise-host=localhost"]).current_dir(&scratch.0);
        let errors = std::fs::File::create(scratch.0.join("errors")).expect("made");
        Running::spawn(command.stderr(errors))
    };
    assert_eq!(start().wait().code(), Some(1), "the script fails at first");
    for _ in 0..2 {
        let mut running = start();
        let redis = running.members()[0].redis.replace("127.0.0.1", "127.0.0.2");
        std::net::TcpStream::connect(redis).expect("it listens on other addresses too");
        running.signal("-INT");
        assert!(running.wait().success());
    }
    let read = |name| std::fs::read_to_string(scratch.0.join(name)).expect("written");
    assert_eq!(read("runs"), "run\nrun\n");
    assert!(read("errors").contains("advertised at localhost. There is no password"));
}
