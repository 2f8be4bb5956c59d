//! Development tasks, run as `cargo xtask <task>`.
//!
//! Not here: what `cargo test --workspace` already runs.

mod bench;
mod book;
mod code_samples;
mod package;
mod suites;
mod tidy;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use suites::{Context, DEEP, GATE, Outside, Suite};

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let mut words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let root = workspace_root();
    let mut path = |name| take_option(&mut words, name).map(PathBuf::from);
    let etcd_binary = path("--etcd-binary");
    let (sqllogictests, captures) = (path("--sqllogictests"), path("--captures"));
    let regression = path("--regression");
    let outside = |etcd_binary| Outside { etcd_binary, sqllogictests, captures, regression };
    match words.as_slice() {
        ["tidy"] => tidy::run(&root),
        ["ci", "--changed"] => GATE.run_changed(&root, outside(etcd_binary)),
        ["ci", steps @ ..] if GATE.knows(steps) => GATE.run(&root, outside(etcd_binary), steps),
        ["deep", "--changed"] => suites::deep::needed::list(&root),
        ["deep", "all"] => suites::deep::all::run(&root, &outside(etcd_binary)),
        ["deep", "--turn", turn] => match turn.parse::<usize>() {
            Ok(turn) => {
                let (name, suite) = &DEEP[turn % DEEP.len()];
                println!("cargo xtask deep {name}");
                suite.run(&root, outside(etcd_binary), &[])
            }
            Err(_) => usage(),
        },
        ["deep", name, steps @ ..] => match deep(name).filter(|suite| suite.knows(steps)) {
            Some(suite) => suite.run(&root, outside(etcd_binary), steps),
            None => usage(),
        },
        ["book"] => match book::build(&Context::new(&root, "debug", Outside::default())) {
            Ok(page) => {
                println!("{}", page.display());
                ExitCode::SUCCESS
            }
            Err(why) => {
                eprintln!("{why}");
                ExitCode::FAILURE
            }
        },
        ["package"] => package::run(&Context::new(&root, "dist", Outside::default())),
        ["bench", "bounds", words @ ..] => {
            bench::bounds::run(&Context::new(&root, "dist", Outside::default()), etcd_binary, words)
        }
        ["bench", words @ ..] => {
            bench::run(&Context::new(&root, "dist", Outside::default()), etcd_binary, words)
        }
        _ => usage(),
    }
}

fn usage() -> ExitCode {
    eprintln!("usage: cargo xtask tidy");
    eprintln!("       cargo xtask ci [step…] [--etcd-binary PATH]");
    eprintln!("       cargo xtask ci --changed");
    eprintln!("       cargo xtask deep NAME [step…] [--etcd-binary PATH] [--sqllogictests FOLDER]");
    eprintln!("                             [--captures FOLDER] [--regression FOLDER]");
    eprintln!("       cargo xtask deep all [option…]    goes on where it has stopped");
    eprintln!("       cargo xtask deep --changed        lists the suites that a change needs");
    eprintln!("       cargo xtask deep --turn N         runs the Nth suite, counted cyclically");
    eprintln!("       cargo xtask book                  builds the manual as a site with search");
    eprintln!("       cargo xtask package");
    eprintln!("       cargo xtask bench etcd|raft [option…]");
    eprintln!("       cargo xtask bench kafka [--quick] [--brief] [load…]");
    eprintln!("       cargo xtask bench postgres|redis [--quick] [--brief] [--long] [--rounds N]");
    eprintln!("       cargo xtask bench bulk|bullmq|recipes|sql [--quick] [--rounds N]");
    eprintln!("       cargo xtask bench instructions [--quorate-binary PATH]");
    eprintln!("       cargo xtask bench batch [--quick | --rounds N]");
    eprintln!("       cargo xtask bench files|scale|startup [--quick]");
    eprintln!("       cargo xtask bench chart");
    eprintln!("       cargo xtask bench bounds [--quick] [scenario…]");
    eprintln!("steps of ci: {}", GATE.step_names().join(", "));
    for (name, suite) in &DEEP {
        eprintln!("steps of deep {name}: {}", suite.step_names().join(", "));
    }
    ExitCode::from(2)
}

/// The deep suite of this name.
fn deep(name: &str) -> Option<&'static Suite> {
    DEEP.iter().find(|(known, _)| *known == name).map(|(_, suite)| suite)
}

/// Takes `name value` out of `words`.
fn take_option<'a>(words: &mut Vec<&'a str>, name: &str) -> Option<&'a str> {
    let at = words.iter().position(|word| *word == name)?;
    let value = *words.get(at + 1)?;
    words.drain(at..=at + 1);
    Some(value)
}

/// The workspace this binary was built from.
fn workspace_root() -> PathBuf {
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR"));
    manifest.parent().expect("xtask lies one level below the workspace").to_path_buf()
}
