//! Wrong arguments are refused with one sentence and exit code 2, before anything is done.

use std::process::{Command, Output, Stdio};

use clients::client_protocols::{CLIENT_PROTOCOLS, ClientProtocol};

fn quorate(arguments: &[&str], environment: &[(&str, &str)]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    // The command must leave no files in the current directory.
    command.current_dir(std::env::temp_dir());
    command.args(arguments).envs(environment.iter().copied());
    command.output().expect("the binary runs")
}

/// Exit code 2, nothing on standard output, and one line that contains all of `words`.
fn refused(arguments: &[&str], environment: &[(&str, &str)], words: &[&str]) {
    let output = quorate(arguments, environment);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(2), "{arguments:?} said {said}");
    assert!(output.stdout.is_empty(), "{arguments:?} printed to standard output");
    assert_eq!(said.lines().count(), 1, "{arguments:?} said {said}");
    for word in words {
        assert!(said.contains(word), "{arguments:?} said {said}, not {word}");
    }
}

#[test]
fn what_is_unknown_is_named() {
    refused(&[], &[], &["start", "dev", "status", "restore", "--help"]);
    refused(&["member"], &[], &["list", "remove", "quorate member --help"]);
    refused(&["begin"], &[], &["begin"]);
    refused(&["start", "--data"], &[], &["--data"]);
    refused(&["dev", "3"], &[], &["3"]);
    refused(&["start"], &[("QUORATE_DATADIR", "x")], &["QUORATE_DATADIR"]);
    refused(&["start", "--config", "/no/such/file"], &[], &["/no/such/file"]);
}

#[test]
fn what_contradicts_itself_is_named() {
    refused(&["start", "--etcd", "127.0.0.1:2380"], &[], &["etcd", "peer", "127.0.0.1:2380"]);
    refused(&["start", "--initial-cluster", "n1=127.0.0.1:2380"], &[], &["initial-cluster"]);
    refused(&["start", "--lease-ms", "1000"], &[], &["lease-ms", "election-ms"]);
    refused(&["start", "--test-no-sync"], &[], &["test-power-loss"]);
    refused(&["sim", "--seed", "1", "--seeds", "1..2"], &[], &["--seed"]);
    refused(&["sim", "--seed", "1", "--jobs", "0"], &[], &["--jobs"]);
    refused(&["sim", "--seeds", "2..2"], &[], &["2..2"]);
}

#[test]
fn chaos_that_cannot_be_is_named() {
    refused(&["chaos", "--faults", "kill,meteor"], &[], &["meteor", "rolling-restart"]);
    refused(&["chaos", "--for", "10"], &[], &["90s"]);
    refused(&["chaos", "--for", "9s", "--faults", "kill,pause"], &[], &["2 faults", "10s"]);
    refused(&["chaos", "--nodes", "2", "--faults", "corrupt"], &[], &["corrupt", "3 nodes"]);
    refused(&["chaos", "--nodes", "6"], &[], &["1 to 5"]);
    refused(&["chaos", "--workload", "x"], &[], &["mixed"]);
    refused(&["chaos", "--report", "/proc"], &[], &["/proc", "not empty"]);
    let attached = ["chaos", "--endpoints", "127.0.0.1:1"];
    refused(&[&attached[..], &["--faults", "kill"]].concat(), &[], &["kill", "--endpoints"]);
    refused(&[&attached[..], &["--faults", "clock"]].concat(), &[], &["--enable-faults"]);
    refused(&[&attached[..], &["--external", "etcd"]].concat(), &[], &["--external"]);
    refused(&["chaos", "--external", "consul"], &[], &["consul", "only etcd"]);
    refused(&["chaos", "--external", "etcd"], &[("PATH", "/no/such")], &["no etcd on PATH"]);
    let external = ["chaos", "--external", env!("CARGO_BIN_EXE_quorate")];
    refused(&external, &[], &["only etcd"]);
}

#[test]
fn faults_are_enabled_on_loopback_only() {
    let open = ["start", "--enable-faults", "--admin", "0.0.0.0:2381"];
    refused(&open, &[], &["enable-faults", "loopback", "0.0.0.0:2381"]);
}

#[test]
fn what_is_out_of_bounds_is_named() {
    refused(&["dev", "--nodes", "0"], &[], &["1 to 5"]);
    refused(&["dev", "--nodes", "6"], &[], &["1 to 5"]);
    refused(&["dev", "--offset", "50000"], &[], &["69092", "65535"]);
    refused(&["join", "--from", "127.0.0.1:2379", "--replace", ""], &[], &["--replace"]);
    refused(&["start", "--etcd", "localhost"], &[], &["etcd", "127.0.0.1:2379"]);
    refused(&["start", "--front-ends", "0"], &[], &["front-ends"]);
    refused(&["start", "--appliers", "0"], &[], &["appliers"]);
    refused(&["start", "--heartbeat-ms", "soon"], &[], &["heartbeat-ms", "soon"]);
}

#[test]
fn a_wrong_file_is_named_with_its_line() {
    let path = std::env::temp_dir().join(format!("quorate-{}.toml", std::process::id()));
    std::fs::write(&path, "name = \"n1\"\ndata_dir = \"x\"\n").expect("write");
    let text = path.display().to_string();
    refused(&["start", "--config", &text], &[], &[&text, "line 2", "data_dir"]);
    std::fs::remove_file(&path).expect("remove");
}

#[test]
fn help_and_version_are_answers() {
    for arguments in [["--help"].as_slice(), &["--version"], &["start", "--help"]] {
        let output = quorate(arguments, &[]);
        assert_eq!(output.status.code(), Some(0), "{arguments:?}");
        assert!(!output.stdout.is_empty(), "{arguments:?}");
    }
    let help = String::from_utf8_lossy(&quorate(&["--help"], &[]).stdout).into_owned();
    assert!(help.contains("failover") && help.contains("completions"), "{help}");
}

#[test]
fn the_packaged_settings_and_the_help_know_every_protocol() {
    let packaged = include_str!("../../../../packaging/quorate.toml");
    let lines = packaged.lines().map(|line| line.trim_start_matches("# "));
    let is_setting = |line: &&str| line.split(' ').nth(1) == Some("=");
    let settings: String = lines.filter(is_setting).map(|line| format!("{line}\n")).collect();
    let served = [
        kafka::PROTOCOLS,
        postgres::PROTOCOLS,
        redis::PROTOCOLS,
        temporal::PROTOCOLS,
        web::PROTOCOLS,
        s3::PROTOCOLS,
    ];
    node::Settings::from_file(&settings, "quorate.toml", &served.concat())
        .expect("every line is a setting");
    let help = String::from_utf8_lossy(&quorate(&["--help"], &[]).stdout).to_lowercase();
    let about = help.lines().next().expect("a first line");
    for ClientProtocol { name, .. } in CLIENT_PROTOCOLS {
        assert!(settings.contains(&format!("\nadvertise-{name} = ")), "{name}");
        assert!(
            about.contains(name) || ["redis-cluster", "sentinel", "web"].contains(&name),
            "{name}"
        );
    }
}

#[test]
fn shells_complete_what_there_is() {
    for shell in ["bash", "zsh", "fish"] {
        let output = quorate(&["completions", shell], &[]);
        assert_eq!(output.status.code(), Some(0), "{shell}");
        let words = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(words.contains("snapshot") && words.contains("data-dir"), "{shell}");
    }
    refused(&["completions", "tcl"], &[], &["tcl", "bash"]);
}

/// `quorate 0.6.0 (3ec8a33)`, or without the commit if there is no git. Tests run a binary with
/// planted bugs, which says so.
#[test]
fn the_version_names_the_commit() {
    let output = quorate(&["--version"], &[]);
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let plain = said.trim().trim_end_matches(", a test build: planted bugs are compiled in");
    let rest = plain.strip_prefix(concat!("quorate ", env!("CARGO_PKG_VERSION")));
    let rest = rest.expect("the version comes first");
    let commit = rest.strip_prefix(" (").and_then(|rest| rest.strip_suffix(')'));
    let is_commit =
        |commit: &str| commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    assert!(rest.is_empty() || commit.is_some_and(is_commit), "{said}");
}

#[test]
fn an_unreachable_cluster_is_a_failure_and_not_wrong_usage() {
    let output = quorate(&["status", "--endpoints", "127.0.0.1:1"], &[]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(said.contains("127.0.0.1:1"), "{said}");
}

#[test]
#[ignore = "processes"]
fn a_reader_that_goes_away_is_no_failure() {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command
        .args(["sim", "--seed", "3", "--nodes", "3", "--features", "Counters"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut sim = command.spawn().expect("the binary runs");
    drop(sim.stdout.take());
    let output = sim.wait_with_output().expect("it ends");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    assert_eq!(said.contains("--release"), !cfg!(optimised), "a slow build says so: {said}");
}
