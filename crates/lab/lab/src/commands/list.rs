//! `list` and `show`: what the protocols say about themselves.

use clap::Args;
use protocol::{About, Crashes, Links, Parameter, ParameterValues};

use crate::failure::{Failure, Status};
use crate::protocols::Protocols;
use crate::table::Table;

#[derive(Args)]
pub(crate) struct Show {
    /// A protocol from `list`
    protocol: String,
}

pub(super) fn list(protocols: &Protocols) -> Status {
    let mut table = Table::default();
    for family in protocols.all().chunk_by(|one, other| one.about.family == other.about.family) {
        table.row([family[0].about.family]);
        for about in family.iter().map(|implementation| implementation.about) {
            table.row(["", about.name, about.summary]);
            let cases: Vec<_> = about.cases.iter().map(|case| case.name).collect();
            if !cases.is_empty() {
                table.row(["", "", &format!("cases: {}", cases.join(", "))]);
            }
        }
    }
    say!("{table}");
    Status::Held
}

impl Show {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let implementation = protocols.find(&self.protocol)?;
        let about = implementation.about;
        say!(
            "{}: {}\n\n{}",
            about.name,
            about.summary,
            facts(about, (implementation.message_kinds)())
        );
        if !about.parameters.is_empty() {
            let mut table = Table::default();
            for parameter in about.parameters {
                let default = format!("{}={}", parameter.name, parameter.default_value());
                table.row(["", &default, &values(parameter), parameter.meaning]);
            }
            say!("\nParameters, for --set:\n{table}");
        }
        for case in about.cases {
            say!("\nCase {}, which breaks {}:\n  {}", case.name, case.breaks, case.summary);
            say!("  Source: {}\n  quorate lab break {} {}", case.source, about.name, case.name);
        }
        Ok(Status::Held)
    }
}

fn facts(about: &About, message_kinds: &[&str]) -> Table {
    let faults: Vec<_> = about.tolerates.iter().map(|fault| fault.name()).collect();
    let down = match about.crashes {
        Crashes::Any => "all may crash at once",
        Crashes::Minority => "fewer than half may be down or recovering at once",
    };
    let links = match about.links {
        Links::Unordered => "may lose, repeat and reorder messages",
        Links::Ordered => "keep the order of messages, as TCP does",
    };
    let mut table = Table::default();
    for (name, value) in [
        ("Source", about.source),
        ("Left out", about.left_out),
        ("Promises", &about.promises.join(", ")),
        ("Tolerates", &faults.join(", ")),
        ("Nodes", &format!("{}, at least {}; {down}", about.nodes, about.fewest_nodes)),
        ("Links", links),
        ("Workloads", &about.workloads.join(", ")),
        ("Messages", &message_kinds.join(", ")),
    ] {
        if !value.is_empty() {
            table.row([name, value]);
        }
    }
    table
}

fn values(parameter: &Parameter) -> String {
    match parameter.values {
        ParameterValues::Number { least, most, .. } => format!("{least} to {most}"),
        ParameterValues::Choice(words) => words.join(", "),
    }
}
