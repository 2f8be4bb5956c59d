//! What a stepped program and the lab tell each other, beyond Maelstrom's protocol.
//!
//! Each input carries the time, and a line `done` ends its step. Timers, the journal and reports
//! are messages to the services `timer`, `disk` and `lab`. Times are nanoseconds.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::{About, Clients, Crashes, Fault, Links, NodeId, Now, Parameter, ParameterValues};
use protocol::{Report, Setup, SyntaxError, Timing};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::process::Envelope;

/// A line of a stepped program's input.
#[derive(Serialize, Deserialize)]
pub(super) struct Input {
    #[serde(flatten)]
    pub(super) message: Envelope,
    pub(super) now: Clocks,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Clocks {
    monotonic: u64,
    wall: u64,
    error: u64,
}

/// The body of `init`, without its type and number.
#[derive(Serialize, Deserialize)]
pub(super) struct Init {
    node_id: NodeId,
    node_ids: Vec<NodeId>,
    first_start: bool,
    workload: String,
    parameters: BTreeMap<String, String>,
    heartbeat: u64,
    timeout: u64,
    batch: usize,
    /// Of the node's random numbers.
    pub(super) seed: u64,
    /// What the journal holds.
    pub(super) records: Vec<Value>,
    /// Whether the program is to end each step with a [`Call::Fingerprint`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) explores: bool,
}

/// What a program asks of a service.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Call {
    Set {
        name: String,
        after: u64,
    },
    Cancel {
        name: String,
    },
    Append {
        record: Value,
    },
    Rewrite {
        records: Vec<Value>,
    },
    Sync,
    Executed {
        #[serde(default)]
        log: String,
        position: u64,
        entry: String,
    },
    State {
        position: u64,
        digest: u64,
    },
    Leads {
        epoch: u64,
    },
    Recovered,
    Count {
        name: String,
    },
    Fact {
        name: String,
        value: Value,
    },
    View(ShownState),
    /// All that the node's further behaviour depends on. Only if `init` has `explores`.
    Fingerprint {
        state: Value,
    },
}

/// What a service tells a program.
#[derive(Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum Notice {
    Fire {
        name: String,
    },
    SyncOk,
    LinkReset {
        peer: NodeId,
    },
    /// Only for a program with [`Description::batches`].
    EndOfBatch,
    /// Only for a program with [`Description::views`]. It answers with [`Call::View`].
    Show,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ShownState {
    pub(super) role: String,
    /// Name and value.
    pub(super) fields: Vec<[String; 2]>,
    pub(super) log: Vec<ShownEntry>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct ShownEntry {
    pub(super) position: u64,
    pub(super) term: String,
    pub(super) text: String,
    pub(super) committed: bool,
}

/// The field `about` of `init_ok`: the parts of [`About`] that shape a run. All are optional.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Description {
    name: Option<String>,
    pub(super) workloads: Vec<String>,
    promises: Vec<String>,
    tolerates: Option<Vec<String>>,
    nodes: Option<u32>,
    fewest_nodes: Option<u32>,
    minority_crashes: bool,
    ordered_links: bool,
    detects_duplicates: bool,
    own_clients: bool,
    heartbeats: Vec<String>,
    parameters: Vec<Setting>,
    pub(super) batches: bool,
    pub(super) views: bool,
    /// A further `init` makes the process forget everything, so it can run another node.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) reusable: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Setting {
    Number { name: String, default: u64, least: u64, most: u64, stress: Option<u64> },
    Choice { name: String, choices: Vec<String> },
}

pub(super) fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

impl From<Now> for Clocks {
    fn from(now: Now) -> Clocks {
        let [monotonic, wall, error] = [now.monotonic, now.wall, now.error].map(nanoseconds);
        Clocks { monotonic, wall, error }
    }
}

impl From<Clocks> for Now {
    fn from(now: Clocks) -> Now {
        let [monotonic, wall, error] =
            [now.monotonic, now.wall, now.error].map(Duration::from_nanos);
        Now { monotonic, wall, error }
    }
}

impl Init {
    pub(super) fn new(setup: &Setup, seed: u64, records: Vec<Value>) -> Init {
        Init {
            node_id: setup.me,
            node_ids: setup.servers().collect(),
            first_start: setup.first_start,
            workload: setup.workload.clone(),
            parameters: setup.parameters.clone(),
            heartbeat: nanoseconds(setup.timing.heartbeat),
            timeout: nanoseconds(setup.timing.timeout),
            batch: setup.timing.batch,
            seed,
            records,
            explores: false,
        }
    }

    pub(super) fn into_message(self) -> Envelope {
        let (dest, mut body) = (self.node_id.to_string(), serde_json::json!(self));
        (body["type"], body["msg_id"]) = ("init".into(), 0.into());
        Envelope { src: "c0".to_owned(), dest, body }
    }

    /// Parameters that it does not name have their defaults.
    pub(super) fn setup(&self, about: &About, now: Now) -> Setup {
        let nodes = u32::try_from(self.node_ids.len()).unwrap_or(u32::MAX);
        let [heartbeat, timeout] = [self.heartbeat, self.timeout].map(Duration::from_nanos);
        let mut setup = Setup::new(about, self.node_id, nodes);
        setup.parameters.extend(self.parameters.clone());
        let timing = Timing { heartbeat, timeout, batch: self.batch };
        Setup {
            first_start: self.first_start,
            now,
            timing,
            workload: self.workload.clone(),
            ..setup
        }
    }
}

impl Call {
    pub(super) fn service(&self) -> &'static str {
        match self {
            Call::Set { .. } | Call::Cancel { .. } => "timer",
            Call::Append { .. } | Call::Rewrite { .. } | Call::Sync => "disk",
            _ => "lab",
        }
    }
}

impl From<Report> for Call {
    fn from(report: Report) -> Call {
        match report {
            Report::Executed { log, position, entry } => Call::Executed { log, position, entry },
            Report::State { position, digest } => Call::State { position, digest },
            Report::Leads { epoch } => Call::Leads { epoch },
            Report::Recovered => Call::Recovered,
            Report::Count(name) => Call::Count { name: name.to_owned() },
            Report::Fact { name, value } => Call::Fact { name: name.to_owned(), value },
        }
    }
}

impl Notice {
    pub(super) fn service(&self) -> &'static str {
        match self {
            Notice::Fire { .. } => "timer",
            Notice::SyncOk => "disk",
            _ => "lab",
        }
    }
}

impl Description {
    pub(super) fn of(about: &About) -> Description {
        let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        let setting = |parameter: &Parameter| {
            let name = parameter.name.to_owned();
            match parameter.values {
                ParameterValues::Choice(words) => Setting::Choice { name, choices: owned(words) },
                ParameterValues::Number { default, least, most, stress } => {
                    Setting::Number { name, default, least, most, stress }
                }
            }
        };
        Description {
            name: Some(about.name.to_owned()),
            workloads: owned(about.workloads),
            promises: owned(about.promises),
            tolerates: Some(about.tolerates.iter().map(Fault::to_string).collect()),
            nodes: Some(about.nodes),
            fewest_nodes: Some(about.fewest_nodes),
            minority_crashes: about.crashes == Crashes::Minority,
            ordered_links: about.links == Links::Ordered,
            detects_duplicates: about.clients == Clients::Retrying,
            own_clients: about.clients == Clients::Own,
            heartbeats: owned(about.heartbeats),
            parameters: about.parameters.iter().map(setting).collect(),
            batches: true,
            views: true,
            reusable: false,
        }
    }

    /// What it leaves out comes from `usual`. The result lives as long as the process.
    pub(super) fn about(&self, usual: About) -> Result<&'static About, SyntaxError> {
        let or_usual = |words: &[String], usual| if words.is_empty() { usual } else { leak(words) };
        let faults = |names: &Vec<String>| names.iter().map(|name| name.parse()).collect();
        let faults: Option<Result<Vec<Fault>, _>> = self.tolerates.as_ref().map(faults);
        let parameters = self.parameters.iter().map(Setting::parameter);
        Ok(Box::leak(Box::new(About {
            name: self.name.clone().map_or(usual.name, |name| name.leak()),
            workloads: or_usual(&self.workloads, usual.workloads),
            promises: or_usual(&self.promises, usual.promises),
            tolerates: faults.transpose()?.map_or(usual.tolerates, |faults| faults.leak()),
            nodes: self.nodes.unwrap_or(usual.nodes),
            fewest_nodes: self.fewest_nodes.unwrap_or(usual.fewest_nodes),
            crashes: if self.minority_crashes { Crashes::Minority } else { Crashes::Any },
            links: if self.ordered_links { Links::Ordered } else { Links::Unordered },
            clients: match (self.own_clients, self.detects_duplicates) {
                (true, _) => Clients::Own,
                (false, true) => Clients::Retrying,
                (false, false) => Clients::AtMostOnce,
            },
            heartbeats: leak(&self.heartbeats),
            parameters: parameters.collect::<Result<Vec<_>, _>>()?.leak(),
            ..usual
        })))
    }
}

impl Setting {
    fn parameter(&self) -> Result<Parameter, SyntaxError> {
        let (name, values) = match *self {
            Setting::Choice { ref choices, .. } if choices.is_empty() => {
                return Err(SyntaxError::new("a parameter's choices", ""));
            }
            Setting::Choice { ref name, ref choices } => {
                (name, ParameterValues::Choice(leak(choices)))
            }
            Setting::Number { ref name, default, least, most, stress } => {
                (name, ParameterValues::Number { default, least, most, stress })
            }
        };
        Ok(Parameter { name: name.clone().leak(), meaning: "", values })
    }
}

fn leak(words: &[String]) -> &'static [&'static str] {
    words.iter().map(|word| &*word.clone().leak()).collect::<Vec<_>>().leak()
}
