//! Runs `quorate failover` with every kind of fault, and shows that it fails for a broken build.

use std::process::Command;

use crate::suites::Context;
use crate::suites::shell::{Said, listen};
use crate::suites::tally::Tally;

/// Away from a cluster that a developer keeps, and below the ports that the system hands out.
const OFFSET: &str = "7000";

/// How the failover run without syncs must end.
const LOST: &str = "acknowledged write lost";

/// Name, options, and the longest median from a strike to the first write in milliseconds: about
/// 300 are promised for a kill, twice the election timeout and 300 for a leader that lives on; a
/// busy machine gets some more.
type Form = (&'static str, &'static [&'static str], &'static str);

const FORMS: [Form; 6] = [
    ("two minutes of killed leaders", &["--seconds", "120"], "600"),
    (
        "two minutes of killed leaders under power loss",
        &["--seconds", "120", "--power-loss"],
        "600",
    ),
    ("killed leaders under TLS, with authentication on", &["--seconds", "60", "--secure"], "600"),
    ("paused leaders", &["--seconds", "60", "--pause"], "2500"),
    ("leaders that are cut off", &["--seconds", "60", "--cut-off"], "2500"),
    ("a rolling upgrade, then killed leaders", &["--seconds", "60", "--upgrade"], "600"),
];

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally) {
    FORMS.iter().for_each(|form| check(context, tally, form));
    tally.check("failover: without syncs, acknowledged writes are lost and found missing", || {
        let said = failover(context, &["--seconds", "30", "--power-loss", "--no-sync"])?;
        // What is broken here is meant to be.
        let broken = said.stdout.lines().filter(|line| line.contains(LOST)).take(1);
        broken.for_each(|line| println!("found, as it should be: {line}"));
        match (said.success, said.stdout.contains(LOST)) {
            (false, true) => Ok(()),
            (true, _) => Err("the run is green: it would miss a lost sync".to_owned()),
            (false, false) => Err(format!("no lost write is named: {}", said.stderr)),
        }
    });
}

/// The one form of the gate, which may run on a busy machine and so limits no time.
pub(in crate::suites) fn smoke(context: &Context, tally: &mut Tally) {
    tally.check("failover: killed leaders under power loss", || {
        let said = failover(context, &["--seconds", "20", "--power-loss"])?;
        print!("{}", said.stdout);
        if said.success { Ok(()) } else { Err(said.stderr) }
    });
}

fn check(context: &Context, tally: &mut Tally, (name, options, median_max): &Form) {
    tally.check(&format!("failover: {name}"), || {
        let options = [*options, &["--median-max-ms", *median_max]].concat();
        let mut said = failover(context, &options)?;
        print!("{}", said.stdout);
        if is_only_slow(&said.stdout) {
            println!("again: the machine may have been busy");
            said = failover(context, &options)?;
            print!("{}", said.stdout);
        }
        if said.success { Ok(()) } else { Err(said.stderr) }
    });
}

/// Whether nothing is broken but the median of the failovers: few of them make it, and others may
/// have had the processors meanwhile. What is slow by itself is slow again.
fn is_only_slow(said: &str) -> bool {
    let broken = said.lines().filter(|line| line.starts_with("BROKEN: "));
    let broken: Vec<&str> = broken.collect();
    !broken.is_empty() && broken.iter().all(|line| line.starts_with("BROKEN: the median failover"))
}

fn failover(context: &Context, options: &[&str]) -> Result<Said, String> {
    // The run itself creates its directory.
    let directory = context.scratch("failover")?.join("data");
    let mut command = Command::new(context.binary());
    command.args(["failover", "--offset", OFFSET]).arg("--data-dir").arg(directory).args(options);
    listen(&mut command, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_repeated_for_its_median_alone() {
        let median = "BROKEN: the median failover took 700ms, not at most 600ms\n";
        assert!(is_only_slow(&format!("9 operations completed\n{median}")));
        assert!(!is_only_slow(&format!("{median}BROKEN: acknowledged write lost\n")));
        assert!(!is_only_slow("9 operations completed\n"));
    }
}
