//! `compare`: protocols side by side under one load, as a table, as JSON and as a plot.

mod contention;
mod row;

use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, value_parser};
use protocol::{About, Chance, SyntaxError};
use runner::{Experiment, Plan, PlanError, Regions, Subject, parse_duration};

use crate::failure::{Failure, Status};
use crate::findings;
use crate::maelstrom::ProgramOptions;
use crate::options::{PlanOptions, Seeds, Setting};
use crate::plot;
use crate::protocols::{Protocols, read_text};
use row::Row;

/// The most operations in one measured run.
const OPERATIONS_MAX: f64 = 200_000.0;

#[derive(Args)]
pub(crate) struct Compare {
    /// Protocols, each with its own settings if needed: multi-paxos:NAME=VALUE,NAME=VALUE [default:
    /// all that offer the workload]
    protocols: Vec<String>,
    /// The number of servers [default: each protocol's]
    #[arg(long)]
    nodes: Option<u32>,
    /// What clients do [default: lin-kv, or the transactions that the first protocol runs]
    #[arg(long)]
    workload: Option<String>,
    /// local, world, or a JSON file: {"regions": ["a", "b"], "round_trips_ms": [[1, 70], [70, 1]]}
    #[arg(long, default_value = "local")]
    regions: String,
    /// The share of writes that go to one common key; for transactions, several with commas
    #[arg(long, default_value = "0%", value_delimiter = ',')]
    conflicts: Vec<Percent>,
    /// Operations per second; several, separated by commas, show where a protocol saturates
    #[arg(long, default_value = "100", value_delimiter = ',')]
    #[arg(value_parser = value_parser!(u64).range(1..=1_000_000))]
    rate: Vec<u64>,
    /// The simulated time of each run [default: as long as 500 operations take, 0.2s to 60s]
    #[arg(long = "for", value_name = "TIME", value_parser = positive)]
    length: Option<Duration>,
    /// The CPU time to handle one input or to send one message
    #[arg(long, value_name = "TIME", default_value = "20us", value_parser = positive)]
    processor: Duration,
    /// The duration of one fsync
    #[arg(long, value_name = "TIME", default_value = "1ms", value_parser = positive)]
    sync: Duration,
    /// Seeds of the runs whose operations are pooled; elections put the leader in different places
    #[arg(long, value_name = "FROM..TO", default_value = "0..5")]
    seeds: Seeds,
    /// Print JSON in place of the table
    #[arg(long)]
    json: bool,
    /// Draw latencies and the outage, or the effect of contention
    #[arg(long, value_name = "FILE.svg")]
    plot: Option<PathBuf>,
    #[command(flatten)]
    program: ProgramOptions,
}

#[derive(Clone, Copy)]
struct Percent(Chance);

/// A protocol with its settings.
struct Contender {
    label: String,
    subject: Subject,
    plan: Plan,
}

impl Compare {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let workload = self.workload(protocols)?;
        let has_transactions = contention::has_transactions(workload);
        if self.conflicts.len() > 1 && !has_transactions {
            let expected = "a workload of transactions for several shares of conflicts";
            return Err(SyntaxError::new(expected, workload).into());
        }
        let contenders = self.contenders(protocols, workload)?;
        let experiments = self.experiments()?;
        let mut rows = Vec::new();
        for contender in &contenders {
            rows.extend(Row::measure(contender, &experiments, &self.seeds.0)?);
        }
        if self.json {
            say!("{:#}", rows.iter().map(Row::to_json).collect::<serde_json::Value>());
        } else if has_transactions {
            say!("{}", contention::table(&rows));
        } else {
            say!("{}", row::table(&rows, experiments.len()));
        }
        if let Some(path) = &self.plot {
            let legend: Vec<_> = contenders.into_iter().map(|contender| contender.label).collect();
            let charts = if has_transactions { contention::charts } else { row::charts };
            findings::write(path, &plot::svg(&legend, &charts(&rows, experiments.len())))?;
        }
        let mut status = Status::Held;
        for row in &rows {
            if let Some(trouble) = row.trouble() {
                eprintln!("{trouble}");
                status = Status::Failed;
            }
        }
        Ok(status)
    }

    fn workload(&self, protocols: &Protocols) -> Result<&str, PlanError> {
        let first = self.protocols.first().and_then(|label| label.split(':').next());
        let first = first.map(|name| protocols.find(name)).transpose()?;
        let own = first.and_then(|implementation| implementation.about.workloads.first().copied());
        let own = own.filter(|workload| contention::has_transactions(workload));
        Ok(self.workload.as_deref().or(own).unwrap_or("lin-kv"))
    }

    fn contenders(&self, protocols: &Protocols, workload: &str) -> Result<Vec<Contender>, Failure> {
        runner::workloads::find(workload)?;
        let offers = |about: &&About| about.workloads.contains(&workload);
        let mut labels = self.protocols.clone();
        if labels.is_empty() && self.program.bin.is_none() {
            let all = protocols.all().iter().map(|implementation| implementation.about);
            let fits = |about: &&About| self.nodes.is_none_or(|nodes| nodes >= about.fewest_nodes);
            labels.extend(all.filter(offers).filter(fits).map(|about| about.name.to_owned()));
        }
        if labels.is_empty() && self.program.bin.is_none() {
            return Err(SyntaxError::new("a workload that a protocol offers", workload).into());
        }
        let mut contenders = Vec::new();
        for label in labels {
            let name = label.split(':').next().unwrap_or_default();
            let subject = protocols.find(name)?.into();
            contenders.push(self.contender(subject, label, workload)?);
        }
        if self.program.bin.is_some() {
            let subject = self.program.subject(protocols, None, Some(workload))?;
            contenders.push(self.contender(subject, "yours".to_owned(), workload)?);
        }
        Ok(contenders)
    }

    fn contender(
        &self,
        subject: Subject,
        label: String,
        workload: &str,
    ) -> Result<Contender, PlanError> {
        let (name, settings) = label.split_once(':').unwrap_or((&label, ""));
        if !subject.about.workloads.contains(&workload) {
            let expected = format!("a protocol that offers the workload {workload}");
            return Err(SyntaxError::new(expected, name).into());
        }
        let set =
            settings.split_terminator(',').map(Setting::from_str).collect::<Result<_, _>>()?;
        let workload = Some(workload.to_owned());
        let plan =
            PlanOptions { nodes: self.nodes, set, workload, case: None }.plan(subject.about)?;
        Ok(Contender { label, subject, plan })
    }

    fn experiments(&self) -> Result<Vec<Experiment>, Failure> {
        let regions = match self.regions.as_str() {
            "local" => Regions::local(),
            "world" => Regions::world(),
            path => {
                let path = Path::new(path);
                Regions::from_json(&read_text(path)?)
                    .map_err(|error| Failure::input(path, error))?
            }
        };
        let experiment = |(rate, Percent(conflicts)): (&u64, Percent)| {
            let usual = Duration::from_secs_f64((500.0 / *rate as f64).clamp(0.2, 60.0));
            let length = self.length.unwrap_or(usual);
            let operations = (*rate as f64 * length.as_secs_f64()).round();
            if operations > OPERATIONS_MAX {
                let expected = format!("--rate times --for to be at most {OPERATIONS_MAX}");
                return Err(SyntaxError::new(expected, &operations.to_string()).into());
            }
            let (processor, sync) = (self.processor, self.sync);
            let (rate, regions) = (*rate, regions.clone());
            Ok(Experiment {
                regions,
                rate,
                conflicts,
                length,
                processor,
                sync,
                ..Experiment::default()
            })
        };
        let shares = |rate| self.conflicts.iter().map(move |share| (rate, *share));
        self.rate.iter().flat_map(shares).map(experiment).collect()
    }
}

fn positive(text: &str) -> Result<Duration, SyntaxError> {
    let time = Some(parse_duration(text)?).filter(|it| !it.is_zero() && it.as_secs() <= 3600);
    time.ok_or_else(|| SyntaxError::new("a time above zero and up to an hour", text))
}

impl FromStr for Percent {
    type Err = SyntaxError;

    fn from_str(text: &str) -> Result<Percent, SyntaxError> {
        let percent = text.strip_suffix('%').unwrap_or(text).parse::<f64>().ok();
        let percent = percent.filter(|percent| (0.0..=100.0).contains(percent));
        let percent = percent.ok_or_else(|| SyntaxError::new("a share from 0% to 100%", text))?;
        Ok(Percent(Chance((percent * 10_000.0) as u32)))
    }
}
