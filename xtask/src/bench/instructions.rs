//! `cargo xtask deep instructions`: what common requests cost in instructions, compared with a
//! committed table. `cargo xtask bench instructions` only prints the counts of a binary.
//!
//! One node runs under Valgrind's Callgrind, with its data in the engine's tables. One client sends
//! the same requests in each run, so counts repeat where times do not. Only the
//! functions that serve requests are counted: idle timers would swamp a total.
//!
//! Not counted: the kernel, the threads of the log, and the engine's merges.

mod callgrind;
mod table;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use super::etcd::contestant;
use super::other_server::{OtherServer, wait_until};
use super::postgres;
use super::redis_client::RedisClient;
use super::turns::fresh_directory;
use crate::suites::Context;
use crate::suites::shell::{ensure_installed, listen, output};
use table::Counts;

/// Below the repository's root.
const TABLE: &str = "xtask/instructions.txt";
/// Has the table written instead of compared, as for golden scripts.
const REWRITE: &str = "UPDATE_GOLDENFILES";

const KEYS: u32 = 50_000;
/// Each load has so many of them for itself.
const LOAD_KEYS: u32 = KEYS / REDIS_LOADS.len() as u32;
/// Round trips of a load of Redis' commands, and transactions of one of pgbench's scripts. As many
/// warm it up before.
const ROUND_TRIPS: u32 = 128;
const TRANSACTIONS: u32 = 100;

/// The first one brings the blocks of the tables into memory.
const REDIS_LOADS: [RedisLoad; 6] = [
    RedisLoad { name: "get-pipelined", at_once: 16, ..GET },
    GET,
    RedisLoad { name: "cached-get-pipelined", at_once: 16, repeats_keys: true, ..GET },
    RedisLoad { name: "cached-get", repeats_keys: true, ..GET },
    RedisLoad { name: "set-pipelined", at_once: 16, queue: RedisClient::queue_set, ..GET },
    RedisLoad { name: "set", queue: RedisClient::queue_set, ..GET },
];
const GET: RedisLoad =
    RedisLoad { name: "get", queue: RedisClient::queue_get, at_once: 1, repeats_keys: false };
const SQL_LOADS: [&str; 2] = ["select-only", "simple-update"];

struct RedisLoad {
    name: &'static str,
    /// Queues the request for a key.
    queue: fn(&mut RedisClient, u32),
    at_once: u32,
    /// Whether it uses the keys of its warm-up, which are in the engine's cache of records then.
    repeats_keys: bool,
}

/// Compares the counts of the release build with the table, or rewrites that.
pub(crate) fn check(context: &Context) -> Result<(), String> {
    let measured = measure(&context.binary(), contestant::OFFSET)?;
    let (path, text) = (context.root.join(TABLE), table::render(&measured));
    print!("{text}");
    if std::env::var_os(REWRITE).is_some() {
        return std::fs::write(&path, text).map_err(|error| format!("{TABLE}: {error}"));
    }
    match &table::differences(&super::read(&path)?, &measured)[..] {
        [] => Ok(()),
        found => Err(format!("{}. If intended, run this with {REWRITE}=1", found.join("; "))),
    }
}

/// Prints the counts; words are those after `instructions`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
    let (Some(offset), []) = (contestant::take_offset(&mut words), &words[..]) else {
        eprintln!("usage: cargo xtask bench instructions [--offset N] [--quorate-binary PATH]");
        return ExitCode::from(2);
    };
    match super::given_or_built(context, binary).and_then(|binary| measure(&binary, offset)) {
        Ok(measured) => {
            print!("{}", table::render(&measured));
            ExitCode::SUCCESS
        }
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

fn measure(binary: &Path, offset: u16) -> Result<Vec<(&'static str, Counts)>, String> {
    ensure_installed("valgrind", "valgrind")?;
    ensure_installed("pgbench", "postgresql-contrib")?;
    let node = Node { binary, offset, directory: fresh_directory("instructions")? };
    node.fill()?;
    let server = node.start(callgrind::command(&node.directory).arg(binary))?;
    let mut measured = Vec::new();
    let mut count = |name, requests: u32, send: &mut dyn FnMut(u32) -> Result<(), String>| {
        send(0)?;
        let counts = callgrind::count(&server.id(), &node.directory.join(name), || send(1))?;
        measured.push((name, counts.map(|count| count / u64::from(requests))));
        Ok::<(), String>(())
    };
    let mut client = RedisClient::connect(&node.port(REDIS))?;
    for (load, number) in REDIS_LOADS.iter().zip(0..) {
        let requests = ROUND_TRIPS * load.at_once;
        count(load.name, requests, &mut |pass| {
            let first = number * LOAD_KEYS + if load.repeats_keys { 0 } else { pass * requests };
            (first..first + requests).step_by(load.at_once as usize).try_for_each(|first| {
                (first..first + load.at_once).for_each(|key| (load.queue)(&mut client, key));
                client.send()
            })
        })?;
    }
    for script in SQL_LOADS {
        // For a built-in script, pgbench first asks the catalog, which costs more than all the
        // transactions. So it gets the script as a file.
        let text = listen(Command::new("pgbench").args(["--show-script", script]), "")?.stderr;
        let file = node.directory.join(script).with_extension("sql");
        std::fs::write(&file, text).map_err(|error| format!("{}: {error}", file.display()))?;
        count(script, TRANSACTIONS, &mut |pass| {
            let mut run = postgres::client("pgbench", &node.port(POSTGRES));
            run.args(["-n", "-M", "prepared", "-t", &TRANSACTIONS.to_string(), "-f"]).arg(&file);
            output(run.arg(format!("--random-seed={}", pass + 1))).map(drop)
        })?;
    }
    println!("callgrind_annotate reads the profiles in {}", node.directory.display());
    Ok(measured)
}

/// Flags with their ports, without the offset.
type Listener = (&'static str, u16);
const ETCD: Listener = ("--etcd", 2_379);
const POSTGRES: Listener = ("--postgres", 5_433);
const REDIS: Listener = ("--redis", 6_379);
const LISTENERS: [Listener; 5] = [ETCD, ("--peer", 2_380), ("--admin", 2_381), POSTGRES, REDIS];

struct Node<'a> {
    binary: &'a Path,
    offset: u16,
    directory: PathBuf,
}

impl Node<'_> {
    /// Writes keys and rows without Valgrind, and moves them into tables.
    fn fill(&self) -> Result<(), String> {
        let _server = self.start(&mut super::bound_to_us("TERM", self.binary))?;
        RedisClient::connect(&self.port(REDIS))?.fill(0..KEYS)?;
        output(postgres::client("pgbench", &self.port(POSTGRES)).args(["-q", "-i"]))?;
        let endpoint = format!("127.0.0.1:{}", self.port(ETCD));
        output(Command::new(self.binary).args(["defrag", "--endpoints", &endpoint])).map(drop)
    }

    /// `command` runs the binary.
    fn start(&self, command: &mut Command) -> Result<OtherServer, String> {
        command.args(["start", "--front-ends", "1", "--spread-tables=false", "--data-dir"]);
        command.arg(self.directory.join("data"));
        for listener in LISTENERS {
            command.arg(listener.0).arg(format!("127.0.0.1:{}", self.port(listener)));
        }
        let log = std::fs::File::create(self.directory.join("log"));
        command.stdout(Stdio::null()).stderr(log.map_err(|error| error.to_string())?);
        let server = OtherServer::start(command, "-TERM")?;
        let serves = || {
            let mut client = RedisClient::connect(&self.port(REDIS))?;
            client.queue(&["dbsize"]);
            client.send()
        };
        let what = format!("the node serves; its log is in {}", self.directory.display());
        wait_until(&what, || serves().is_ok())?;
        Ok(server)
    }

    fn port(&self, (_, port): Listener) -> String {
        (port + self.offset).to_string()
    }
}
