//! `cargo xtask bench recipes`: a lock, a near cache and a rate limiter with a native client, on
//! three nodes and on Redis. The program is `examples/recipes`, which checks each of them too.

use std::process::Command;

use super::{REDIS, Served, Server};
use crate::bench::quorate_cluster::{AT_FOLLOWER, AT_LEADER};
use crate::bench::turns::{self, Cells, Options, Turns};
use crate::suites::shell::output;

pub(in crate::bench) const TURNS: Turns = Turns {
    name: "recipes",
    servers: &[AT_LEADER, AT_FOLLOWER, REDIS],
    brief_servers: &[],
    has_long_run: false,
    measure,
};

/// By their names here and in the program.
const LOADS: [(&str, &str); 4] = [
    ("lock, acquired", "lock"),
    ("cached reads", "cache"),
    ("invalidations", "invalidation"),
    ("limiter, in blocks", LIMITER),
];
/// Redis lacks its command.
const LIMITER: &str = "limiter";

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    let program = turns::go_load("../../examples/recipes", ".")?;
    let server = Server::start(name, options)?;
    let time = if options.is_quick { "500ms" } else { "5s" };
    let mut cells = Cells::new();
    for (load, recipe) in LOADS.into_iter().filter(|load| name != REDIS || load.1 != LIMITER) {
        let run = |port: &str| {
            let address = format!("127.0.0.1:{port}");
            let said = output(Command::new(&program).args([address.as_str(), recipe, time]))?;
            let [count, seconds] = ["count", "seconds"].map(|name| turns::figure(&said, name));
            let p99_ms = turns::figure(&said, "p99_ms").ok();
            Ok(Served { p99_ms, ..Served::within(count? as u32, seconds?) })
        };
        cells.push((load, server.measure(run)?));
    }
    server.processes.stop()?;
    Ok(cells)
}
