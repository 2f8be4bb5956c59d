//! `quorate chaos`: runs `harness`'s chaos test against a new cluster of this binary, a new cluster
//! of stock etcd servers, or a running cluster.

use std::path::{Path, PathBuf};

use harness::chaos::chaos_plan::{Application, ChaosPlan, Fault, Target};
use harness::chaos::chaos_run;
use local_cluster::member_process::on_path;
use local_cluster::port_plan;
use local_cluster::regions::{Regions, WantedRegions};
use local_cluster::shell_word;

use crate::Binary;
use crate::arguments::ChaosOptions;
use crate::commands::Failure;

/// Default directory of the report; a number is added if it exists.
const REPORT: &str = "chaos-report";

/// Runs the test. A broken promise is a failure.
pub(in crate::commands) fn run(binary: &dyn Binary, options: &ChaosOptions) -> Result<(), Failure> {
    let target = target(options)?;
    let wanted = WantedRegions { count: options.regions, round_trip: options.region_delay };
    let regions = wanted.of_new(options.nodes).map_err(|why| Failure::Usage(why.to_string()))?;
    let commands = options.load.clone().zip(options.check.clone());
    let plan = ChaosPlan {
        faults: faults(options, &target, regions),
        regions,
        application: commands.map(|(load, check)| Application { load, check }),
        target,
        duration: options.duration,
        workload: options.workload,
        seed: options.seed,
        slowdown: if binary.is_optimised() { 1 } else { 5 },
        offset: options.offset,
        directory: options.report.clone().unwrap_or_else(free_directory),
        command: command(std::env::args().skip(1)),
    };
    plan.validate().map_err(Failure::Usage)?;
    chaos_run::refuse_directory(&plan.directory).map_err(Failure::Usage)?;
    let outcome = crate::commands::on_one_thread(chaos_run::run(&plan, &|line| {
        crate::commands::say(format_args!("{line}"))
    }))?;
    crate::commands::say(&outcome.summary);
    crate::commands::say(format_args!("the report is {}", outcome.report.display()));
    if let Some(conclusion) = &outcome.conclusion {
        crate::commands::say(conclusion);
    }
    match outcome.green {
        true => Ok(()),
        false => Err(Failure::Failed("guarantees were violated; the report names them".to_owned())),
    }
}

fn target(options: &ChaosOptions) -> Result<Target, Failure> {
    if !options.endpoints.is_empty() {
        let access = options.access.access()?;
        let (endpoints, admin) = (options.endpoints.clone(), options.admin.clone());
        return Ok(Target::Attached { endpoints, admin, access });
    }
    let nodes = options.nodes;
    port_plan::plan(nodes, options.offset).map_err(Failure::Usage)?;
    if let Some(name) = &options.lab {
        return lab(name, options);
    }
    if let Some(name) = &options.external {
        let binary = external(name).map_err(Failure::Usage)?;
        return Ok(Target::Etcd { binary, nodes });
    }
    let binary = std::env::current_exe();
    let binary = binary.map_err(|error| Failure::Failed(format!("where am I? {error}")))?;
    let lies = options.no_sync.then(|| "--test-no-sync".to_owned());
    Ok(Target::Quorate { binary, nodes, options: lies.into_iter().collect() })
}

/// Asks the lab first whether it can serve the protocol, so that a wrong name starts nothing.
fn lab(name: &str, options: &ChaosOptions) -> Result<Target, Failure> {
    let (binary, nodes) = (super::lab::find()?, options.nodes);
    let case = options.case.iter().map(|case| format!("--case={case}"));
    let protocol: Vec<String> = [name.to_owned()].into_iter().chain(case).collect();
    let mut check = std::process::Command::new(&binary);
    check.arg("serve").args(&protocol).args(["--check", "--nodes", &nodes.to_string()]);
    match check.output() {
        Ok(said) if said.status.success() => Ok(Target::Lab { binary, nodes, protocol }),
        Ok(said) => Err(Failure::Usage(String::from_utf8_lossy(&said.stderr).trim().to_owned())),
        Err(error) => Err(Failure::Usage(format!("cannot start {}: {error}", binary.display()))),
    }
}

/// The path of an etcd binary, the only other server that is supported.
fn external(name: &str) -> Result<PathBuf, String> {
    let path = Path::new(name);
    if path.file_name().is_none_or(|file| file != "etcd") {
        return Err(format!("--external {name}: only etcd can be run instead, by name or path"));
    }
    match path.components().count() {
        1 => on_path(name).ok_or_else(|| {
            "there is no etcd on PATH: give its path, as in --external \
                                          /usr/local/bin/etcd"
                .to_owned()
        }),
        _ if path.is_file() => Ok(path.to_path_buf()),
        _ => Err(format!("there is no file {name}")),
    }
}

/// The selected faults, or else all that are possible.
fn faults(options: &ChaosOptions, target: &Target, regions: Option<Regions>) -> Vec<Fault> {
    match (&options.faults, target) {
        (Some(faults), _) => {
            let mut once = Vec::new();
            faults.iter().for_each(|fault| {
                if !once.contains(fault) {
                    once.push(*fault);
                }
            });
            once
        }
        (None, Target::Quorate { .. } | Target::Etcd { .. }) => {
            let mut faults = target.possible_faults(options.workload);
            let is_ours = matches!(target, Target::Quorate { .. });
            if is_ours && regions.is_some_and(|regions| regions.survive_a_loss()) {
                faults.push(Fault::RegionLoss);
            }
            faults
        }
        (None, Target::Attached { .. }) => Vec::new(),
        // Not every protocol survives the loss of all nodes at once.
        (None, Target::Lab { .. }) => {
            let possible = target.possible_faults(options.workload).into_iter();
            possible.filter(|fault| *fault != Fault::PowerLoss).collect()
        }
    }
}

fn free_directory() -> PathBuf {
    let numbered = (2_u32..).map(|number| PathBuf::from(format!("{REPORT}-{number}")));
    let mut names = std::iter::once(PathBuf::from(REPORT)).chain(numbered);
    names.find(|path| !path.exists()).expect("numbers do not end before names do")
}

/// The command line for the report, without the password, because people share reports.
fn command(words: impl Iterator<Item = String>) -> String {
    const SECRET: [&str; 2] = ["--user", "--password"];
    let mut shown = vec!["quorate".to_owned()];
    let mut is_secret = false;
    for word in words {
        let option = word.split('=').next().unwrap_or_default().to_owned();
        shown.push(match () {
            () if is_secret => "…".to_owned(),
            () if SECRET.contains(&option.as_str()) && option != word => format!("{option}=…"),
            () => shell_word(&word),
        });
        is_secret = SECRET.contains(&word.as_str());
    }
    shown.join(" ")
}

#[cfg(test)]
mod tests {
    use super::command;

    #[test]
    fn the_command_of_a_load_stays_one_word() {
        let shown = command(["--load", "echo 'a'"].into_iter().map(str::to_owned));
        assert_eq!(shown, r"quorate --load 'echo '\''a'\'''");
    }

    #[test]
    fn a_report_holds_no_password() {
        let words = "chaos --user root:s3cret --password=s3cret --seed 7 --user=root:s3cret";
        let shown = command(words.split(' ').map(str::to_owned));
        assert_eq!(shown, "quorate chaos --user … --password=… --seed 7 --user=…");
    }
}
