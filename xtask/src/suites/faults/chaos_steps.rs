//! Runs `quorate chaos` with every fault, once more with load on each other service, in
//! regions, and with `--etcd-binary` against etcd.
//!
//! `crates/quorate/tests/processes/faults/chaos.rs` shows that it fails for a broken build.

use std::path::Path;
use std::process::Command;

use crate::suites::Context;
use crate::suites::shell::{Said, listen};
use crate::suites::tally::Tally;

/// Away from a cluster that a developer keeps, and below the ports of outgoing connections.
const OFFSET: &str = "3600";

/// What the page of a run in which every promise held says.
const GREEN: &str = "every guarantee held";

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally) {
    tally.check("chaos: every fault, and every promise held", || {
        keeps_promises(context, "green", &["--for", "60s"])
    });
    tally.check("chaos: every fault, and topics kept their records", || {
        keeps_promises(context, "topics", &["--for", "60s", "--workload", "topics"])
    });
    tally.check("chaos: bits flip in every kind of file, and the member repairs itself", || {
        let options = ["--for", "30s", "--faults", "rot", "--workload", "topics"];
        keeps_promises(context, "rot", &options)
    });
    let Some(etcd) = &context.etcd_binary else { return };
    tally.check("chaos: stock etcd keeps the same promises", || {
        let etcd = etcd.display().to_string();
        let said = chaos(context, "etcd", &["--for", "30s", "--external", &etcd])?;
        print!("{}", said.stdout);
        if said.success { Ok(()) } else { Err(said.stderr) }
    });
}

/// With clients of Redis besides.
pub(in crate::suites) fn structures(context: &Context, tally: &mut Tally) {
    tally.check("chaos: every fault, and counters and queues are right", || {
        keeps_promises(context, "structures", &["--for", "60s", "--workload", "structures"])
    });
}

/// With clients of Redis Cluster besides, whose slots keep moving.
pub(in crate::suites) fn slots(context: &Context, tally: &mut Tally) {
    tally.check("chaos: every fault, and counters and queues in moving slots are right", || {
        keeps_promises(context, "slots", &["--for", "90s", "--workload", "slots"])
    });
}

/// With clients of an available database besides.
pub(in crate::suites) fn available(context: &Context, tally: &mut Tally) {
    tally.check("chaos: nearly every fault, and what nodes took alone is everywhere", || {
        keeps_promises(context, "available", &["--for", "90s", "--workload", "available"])
    });
}

/// With transactions of SQL besides.
pub(in crate::suites) fn tables(context: &Context, tally: &mut Tally) {
    tally.check("chaos: every fault, and each transfer counts once and whole", || {
        keeps_promises(context, "tables", &["--for", "60s", "--workload", "tables"])
    });
}

/// With callers and workers of workflows besides.
pub(in crate::suites) fn workflows(context: &Context, tally: &mut Tally) {
    tally.check("chaos: every fault, and each workflow runs once", || {
        keeps_promises(context, "workflows", &["--for", "60s", "--workload", "workflows"])
    });
}

/// Loses regions that are 80 ms apart.
pub(in crate::suites) fn regions(context: &Context, tally: &mut Tally) {
    for (nodes, name) in [("3", "regions-of-3"), ("5", "regions-of-5")] {
        tally.check(&format!("chaos: {nodes} nodes lose a region within its RPO and RTO"), || {
            let loss = ["--regions", "3", "--faults", "region-loss", "--for", "30s"];
            keeps_promises(context, name, &[&loss[..], &["--nodes", nodes]].concat())
        });
    }
}

fn keeps_promises(context: &Context, name: &str, options: &[&str]) -> Result<(), String> {
    let said = chaos(context, name, options)?;
    print!("{}", said.stdout);
    if !said.success {
        return Err(said.stderr);
    }
    page_says(context, name, GREEN)
}

fn report(context: &Context, name: &str) -> std::path::PathBuf {
    context.target.join("ci").join("chaos").join(name)
}

fn chaos(context: &Context, name: &str, options: &[&str]) -> Result<Said, String> {
    let report = report(context, name);
    if report.exists() {
        let removed = std::fs::remove_dir_all(&report);
        removed.map_err(|error| format!("{}: {error}", report.display()))?;
    }
    let mut command = Command::new(context.binary());
    command.args(["chaos", "--offset", OFFSET]).arg("--report").arg(report).args(options);
    listen(&mut command, "")
}

fn page_says(context: &Context, name: &str, words: &str) -> Result<(), String> {
    let path: &Path = &report(context, name).join("report.html");
    let page = std::fs::read_to_string(path);
    let page = page.map_err(|error| format!("{}: {error}", path.display()))?;
    if page.contains(words) { Ok(()) } else { Err(format!("{} is not so", path.display())) }
}

/// With writers and readers of files besides.
pub(in crate::suites) fn files(context: &Context, tally: &mut Tally) {
    tally.check("chaos: every fault, and files stay whole", || {
        keeps_promises(context, "files", &["--for", "60s", "--workload", "files"])
    });
}
