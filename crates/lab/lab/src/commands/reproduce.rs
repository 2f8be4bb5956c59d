//! `reproduce`: checks what papers say about their protocols.

use clap::Args;
use runner::PlanError;

use crate::failure::{Failure, Status};
use crate::protocols::Protocols;
use crate::results::{self, Reproduction};

#[derive(Args)]
pub(crate) struct Reproduce {
    /// Protocols, or flp, sequential-consistency or two-generals
    #[arg(required_unless_present = "all")]
    results: Vec<String>,
    /// Check every result
    #[arg(long, conflicts_with = "results")]
    all: bool,
}

impl Reproduce {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let has_protocol = |result: &&Reproduction| protocols.find(result.protocol).is_ok();
        let known: Vec<_> = results::all().filter(has_protocol).collect();
        let unknown = |name: &str| PlanError::Unknown {
            kind: "result",
            name: name.to_owned(),
            known: known.iter().map(|result| result.name).collect(),
        };
        let find = |name: &String| {
            known.iter().find(|it| it.name == name).copied().ok_or_else(|| unknown(name))
        };
        let chosen = if self.all {
            known.clone()
        } else {
            self.results.iter().map(find).collect::<Result<_, _>>()?
        };
        if chosen.is_empty() {
            return Err(unknown("--all").into());
        }
        let mut status = Status::Held;
        for result in chosen {
            say!("{}", result.name);
            for claim in (result.reproduce)(protocols)? {
                let verdict = if claim.holds { "reproduced" } else { "NOT reproduced" };
                say!("  {verdict}: {}\n    here: {}", claim.expected, claim.here);
                status = status.max(if claim.holds { Status::Held } else { Status::Failed });
            }
        }
        Ok(status)
    }
}
