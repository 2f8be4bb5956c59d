//! The lab's step of the gate, and its deep suite: sweeps, known bugs, the viewer in a browser, a
//! crate of one's own, the course, the installation from git, and served protocols under `quorate
//! chaos`.

use std::path::Path;
use std::process::Command;

use super::shell::{ensure_installed, listen, output, run_to_end};
use super::simulation_steps::some_pass;
use super::tally::Tally;
use super::{Context, Step, deep};

pub(super) const DEEP: &[Step] = &[
    ("sweep", sweep),
    ("cases", cases),
    ("viewer", viewer),
    ("stepped", stepped),
    ("course", course),
    ("new", new_crate),
    ("install", install),
    ("build", deep::build),
    ("chaos", chaos),
];

/// The protocols that are served.
const LOGS: [&str; 4] = ["raft", "multi-paxos", "vsr", "zab"];

/// Away from the other suites' clusters.
const OFFSET: &str = "3700";

/// The lines of the template that its README tells the reader to delete.
const EXERCISE: &str = "        if round.write.is_none() {
            return self.finish(id, out); // The exercise.
        }
";

/// The crates' own tests replay the known bugs. This adds the way through the server's command.
pub(super) fn quick(context: &Context, tally: &mut Tally) {
    tally.check("quorate lab: every protocol holds under two seeds", || {
        let mut command = Command::new(context.binary());
        command.args(["lab", "run", "--all", "--seeds", "0..2"]);
        output(command.current_dir(context.scratch("lab")?)).map(drop)
    });
    tally.check("the lab judges programs in Python", || {
        ensure_installed("python3", "python3")?;
        // With the features of the workspace, all that it imports is built already.
        some_pass(&mut context.cargo(&["test", "--workspace", "--test", "python"]))
    });
}

/// Puts the lab beside the server, where the manual's samples expect it.
pub(super) fn build(context: &Context, tally: &mut Tally) {
    tally.check("the lab builds", || build_release(context));
}

fn build_release(context: &Context) -> Result<(), String> {
    run_to_end(&mut context.cargo(&["build", "--release", "--locked", "--quiet", "-p", "lab"]))
}

/// The lab, built if need be, in an empty directory.
fn lab(context: &Context, arguments: &str) -> Result<Command, String> {
    build_release(context)?;
    let mut command = Command::new(context.lab());
    command.args(arguments.split(' ')).current_dir(context.scratch("lab")?);
    Ok(command)
}

/// Fails unless the command prints `words`, whatever its exit code.
fn says(command: &mut Command, words: &str) -> Result<(), String> {
    let said = listen(command, "")?;
    if said.stdout.contains(words) { Ok(()) } else { Err(said.stdout + &said.stderr) }
}

fn sweep(context: &Context, tally: &mut Tally) {
    tally.check("every protocol holds under 200 seeds", || {
        run_to_end(&mut lab(context, "run --all --seeds 0..200")?)
    });
    tally.check("Paxos holds in every state with two ballots", || {
        says(&mut lab(context, "explore paxos --ballots 2")?, "held in all")
    });
    tally.check("with three ballots, the search finds Brooker's bug", || {
        let search = "explore paxos --ballots 3 --case promise-not-raised";
        says(&mut lab(context, search)?, "broken: agreement")
    });
}

fn cases(context: &Context, tally: &mut Tally) {
    tally.check("each recorded run breaks its promise", || {
        let said = listen(&mut lab(context, "break --all --recorded")?, "")?.stdout;
        match said.lines().last().unwrap_or_default().split(' ').collect::<Vec<_>>()[..] {
            [broken, "of", cases, "cases", "broke", ..] if broken == cases => Ok(()),
            _ => Err(said),
        }
    });
    tally.check("each recorded run holds without its bug", || {
        output(&mut lab(context, "break --all --recorded --without-bug")?).map(drop)
    });
    tally.check("the papers' results are reproduced", || {
        run_to_end(&mut lab(context, "reproduce --all")?)
    });
}

fn viewer(context: &Context, tally: &mut Tally) {
    tally.check("Chromium steps to a violation by keyboard, and requests nothing", || {
        ensure_installed("chromium", "chromium")?;
        ensure_installed("node", "nodejs")?;
        says(&mut lab(context, "break vsr state-transfer --recorded")?, "state-transfer.html")?;
        let mut node = Command::new("node");
        node.arg(context.root.join("xtask/lab/viewer_check.mjs"));
        node.args(["state-transfer.html", "state-transfer.png"]);
        run_to_end(node.current_dir(context.target.join("ci/lab")))
    });
}

fn stepped(context: &Context, tally: &mut Tally) {
    for protocol in LOGS {
        tally.check(&format!("{protocol} holds as a stepped program"), || {
            let mut run = lab(context, "run --seeds 0..3 --bin")?;
            run_to_end(run.arg(context.lab()).args(["--", "node", protocol]))
        });
    }
}

fn course(context: &Context, tally: &mut Tally) {
    tally.check("each solution passes its stages, and each planted mistake fails", || {
        build_release(context)?;
        let mistakes = context.root.join("crates/lab/lab/course/python/mistakes.py");
        run_to_end(Command::new("python3").arg(mistakes).arg(context.lab()))
    });
    tally.check("a skeleton in Go builds, and is asked for its first handler", || {
        ensure_installed("go", "golang-go")?;
        output(&mut lab(context, "course new counter --language go")?)?;
        let mut check = Command::new(context.lab());
        check.args(["course", "check", "counter", "--no-shrink"]);
        says(check.current_dir(context.target.join("ci/lab")), "is not written yet")
    });
}

fn new_crate(context: &Context, tally: &mut Tally) {
    let outside = std::env::temp_dir().join(format!("quorate-lab-new-{}", std::process::id()));
    let mine = outside.join("mine");
    let run = |arguments: &[&str]| {
        let mut cargo = context.cargo(&["run", "--release", "--quiet", "--"]);
        cargo.args(arguments).current_dir(&mine);
        cargo.env("CARGO_TARGET_DIR", context.target.join("ci/lab-builds"));
        cargo
    };
    tally.check("a new crate builds outside the checkout, and is not linearizable", || {
        output(lab(context, "new")?.arg(&mine))?;
        says(&mut run(&["hunt", "mine"]), "broken: linearizability")
    });
    tally.check("it holds after the documented fix", || {
        solve_exercise(&mine.join("src/main.rs")).map_err(|error| error.to_string())?;
        output(&mut run(&["run", "mine", "--seeds", "0..200"]))?;
        output(&mut run(&["hunt", "mine"])).map(drop)
    });
    // Nothing is there if the first check failed early.
    let _ = std::fs::remove_dir_all(&outside);
}

fn solve_exercise(main: &Path) -> std::io::Result<()> {
    std::fs::write(main, std::fs::read_to_string(main)?.replace(EXERCISE, ""))
}

/// It installs what is committed.
fn install(context: &Context, tally: &mut Tally) {
    tally.check("cargo install from a git URL gives the lab", || {
        let (root, url) = (context.scratch("lab-install")?, context.root.display());
        let mut cargo = context.cargo(&["install", "--locked", "--quiet", "lab"]);
        cargo.args(["--git", &format!("file://{url}"), "--root"]).arg(&root);
        run_to_end(cargo.arg("--target-dir").arg(context.target.join("ci/lab-builds")))?;
        says(Command::new(root.join("bin/quorate-lab")).arg("list"), "multi-paxos")
    });
}

fn chaos(context: &Context, tally: &mut Tally) {
    let chaos = |options: &[&str]| {
        lab(context, "list")?;
        let mut command = Command::new(context.binary());
        command.args(["chaos", "--offset", OFFSET, "--report"]);
        command.arg(context.scratch(&format!("lab-chaos/{}", options[1]))?).args(options);
        Ok::<_, String>(command)
    };
    for protocol in LOGS {
        tally.check(&format!("{protocol} keeps its promises as real processes"), || {
            run_to_end(&mut chaos(&["--lab", protocol, "--for", "50s"])?)
        });
    }
    tally.check("a reply before replication is caught", || {
        let options = "--lab vsr --case early-reply --faults partition --for 10s";
        says(&mut chaos(&options.split(' ').collect::<Vec<_>>())?, "BROKEN     linearizability")
    });
}
