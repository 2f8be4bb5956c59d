//! The plan of a chaos run: the target, the faults, and a schedule derived from a seed.
//!
//! Impossible plans are refused here with one sentence, before anything starts. Not here: injecting
//! faults (`fault_injector`).

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clients::client_access::ClientAccess;
use load::seeded_choice::SeededChoice;
use local_cluster::fault_endpoint::LAPSE_AFTER;
use local_cluster::port_plan;
use local_cluster::regions::Regions;
use serde::Serialize;

use crate::loads::client_load::Mix;

/// Shortest time for one fault, including the pauses before and after it.
const SLOT_MIN: Duration = Duration::from_secs(5);

/// If there is more time than this for each fault, faults are repeated.
pub(crate) const SLOT_MAX: Duration = Duration::from_secs(10);
const _: () = assert!(LAPSE_AFTER.as_secs() > SLOT_MAX.as_secs(), "a fault ends when it is ended");

/// Parts of that time in percent. The rest is the pause after the fault.
const BEFORE_PERCENT: u32 = 25;
const DURING_PERCENT: u32 = 45;

/// Random stream for the order of the faults.
const ORDER_STREAM: u64 = 0x0c4a_0501;

/// The kinds of faults.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// One node is killed (SIGKILL).
    Kill,
    /// All nodes, or one, lose everything that was not synced.
    PowerLoss,
    /// A node is paused (SIGSTOP) and continued later (SIGCONT).
    Pause,
    /// Links between nodes are cut, in both directions or in one.
    Partition,
    /// Links between nodes delay and lose data, and reset connections.
    SlowNet,
    /// Each synced write of one node's log takes long.
    SlowDisk,
    /// One node's disk is full.
    FullDisk,
    /// Bits in one node's log flip while it is down.
    Corrupt,
    /// Bits flip in each kind of file of one node.
    Rot,
    /// Wall clocks jump by hours. Monotonic clocks drift apart within the tolerated bound.
    Clock,
    /// All nodes are stopped properly and started again, one after the other.
    RollingRestart,
    /// All nodes of a region fall silent, until the others have taken over.
    RegionLoss,
    /// The user's load makes something fail that its application depends on.
    Dependency,
}

/// The faults that need regions or a user's load.
const FURTHER_FAULTS: [Fault; 2] = [Fault::RegionLoss, Fault::Dependency];

/// The faults that need only a cluster, in the order of their documentation.
pub const FAULTS: [Fault; 11] = [
    Fault::Kill,
    Fault::PowerLoss,
    Fault::Pause,
    Fault::Partition,
    Fault::SlowNet,
    Fault::SlowDisk,
    Fault::FullDisk,
    Fault::Corrupt,
    Fault::Rot,
    Fault::Clock,
    Fault::RollingRestart,
];

impl Fault {
    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Kill => "kill",
            Fault::PowerLoss => "power-loss",
            Fault::Pause => "pause",
            Fault::Partition => "partition",
            Fault::SlowNet => "slow-net",
            Fault::SlowDisk => "slow-disk",
            Fault::FullDisk => "full-disk",
            Fault::Corrupt => "corrupt",
            Fault::Rot => "rot",
            Fault::Clock => "clock",
            Fault::RollingRestart => "rolling-restart",
            Fault::RegionLoss => "region-loss",
            Fault::Dependency => "dependency",
        }
    }

    /// A short description.
    pub(crate) fn explanation(self) -> &'static str {
        match self {
            Fault::Kill => "a node is killed (SIGKILL) and started again",
            Fault::PowerLoss => {
                "power is lost: log writes that were not fsynced are gone; every second time, \
                 on all nodes at once"
            }
            Fault::Pause => "a node is frozen (SIGSTOP) and later resumed",
            Fault::Partition => "connections between nodes are cut, both ways or one way",
            Fault::SlowNet => "connections between nodes are reset, then delay and lose data",
            Fault::SlowDisk => "every fsync of one node's log is delayed",
            Fault::FullDisk => "one node has no disk space left: writes are rejected meanwhile",
            Fault::Corrupt => "bits flip in a node's log while it is down; it must report it",
            Fault::Rot => {
                "bits flip in a node's log, journal, values and tables; it must report each file \
                 and repair itself"
            }
            Fault::Clock => {
                "wall clocks step by hours; monotonic clocks drift within the stated bound"
            }
            Fault::RollingRestart => "every node is stopped gracefully and restarted, in turn",
            Fault::RegionLoss => {
                "all nodes of a region become unreachable; they return once the others have taken \
                 over and any missing writes are counted"
            }
            Fault::Dependency => "the application's load makes one of its dependencies fail",
        }
    }

    /// Whether the fault needs Quorate's route for injected faults.
    pub(crate) fn needs_endpoint(self) -> bool {
        matches!(self, Fault::SlowDisk | Fault::FullDisk | Fault::Clock)
    }

    /// Fewest nodes with which the others can continue, or can repair the damage.
    fn nodes_min(self) -> usize {
        match self {
            Fault::Corrupt | Fault::Rot => 3,
            Fault::Partition | Fault::SlowNet => 2,
            _ => 1,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Fault {
    type Err = String;

    fn from_str(text: &str) -> Result<Fault, String> {
        let all = FAULTS.into_iter().chain(FURTHER_FAULTS);
        all.clone().find(|fault| fault.name() == text).ok_or_else(|| {
            let names: Vec<&str> = all.map(Fault::name).collect();
            format!("{text:?} is no fault; the faults are {}", names.join(", "))
        })
    }
}

/// The mix of the clients' requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// Half writes, a third reads, the rest compare-and-set.
    Mixed,
    /// Mostly reads.
    Reads,
    /// Mostly blind writes.
    Writes,
    /// Mostly compare-and-set.
    Transactions,
    /// As mixed, and producers and consumers of topics.
    Topics,
    /// As mixed, and clients of Redis' structures.
    Structures,
    /// As mixed, and the same clients on the slots of Redis Cluster, which keep moving.
    Slots,
    /// As mixed, and clients of an available database.
    Available,
    /// As mixed, and transactions of SQL over two groups.
    Tables,
    /// As mixed, and callers and workers of workflows.
    Workflows,
    /// As mixed, and writers and readers of files.
    Files,
}

/// All workloads with their names.
const WORKLOADS: [(&str, Workload); 11] = [
    ("mixed", Workload::Mixed),
    ("reads", Workload::Reads),
    ("writes", Workload::Writes),
    ("transactions", Workload::Transactions),
    ("topics", Workload::Topics),
    ("structures", Workload::Structures),
    ("slots", Workload::Slots),
    ("available", Workload::Available),
    ("tables", Workload::Tables),
    ("workflows", Workload::Workflows),
    ("files", Workload::Files),
];

impl Workload {
    /// Whether clients of other protocols than etcd's take part.
    pub(crate) fn has_other_clients(self) -> bool {
        !matches!(
            self,
            Workload::Mixed | Workload::Reads | Workload::Writes | Workload::Transactions
        )
    }

    fn refuse(self, fault: Fault) -> Result<(), String> {
        if (self, fault) == (Workload::Available, Fault::Corrupt) {
            return Err(format!(
                "{fault} may damage the only copy of a change to an active-active database: leave \
                 it or --workload {} out",
                self.name()
            ));
        }
        Ok(())
    }

    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        let of = WORKLOADS.iter().find(|(_, workload)| *workload == self);
        of.expect("every workload has a name").0
    }

    pub(crate) fn mix(self) -> Mix {
        let (put_percent, get_percent) = match self {
            Workload::Reads => (5, 90),
            Workload::Writes => (90, 5),
            Workload::Transactions => (10, 10),
            _ => return Mix::BALANCED,
        };
        Mix { put_percent, get_percent }
    }
}

impl FromStr for Workload {
    type Err = String;

    fn from_str(text: &str) -> Result<Workload, String> {
        let found = WORKLOADS.iter().find(|(name, _)| *name == text);
        let names = WORKLOADS.map(|(name, _)| name).join(", ");
        let unknown = || format!("{text:?} is no workload; the workloads are {names}");
        found.map(|(_, workload)| *workload).ok_or_else(unknown)
    }
}

/// The cluster under test.
#[derive(Debug, Clone)]
pub enum Target {
    /// A new cluster of Quorate nodes.
    Quorate {
        /// Path of the binary.
        binary: PathBuf,
        /// Number of nodes.
        nodes: usize,
        /// For tests: options that every node gets besides.
        options: Vec<String>,
    },
    /// A new cluster of stock etcd servers.
    Etcd {
        /// Path of the binary.
        binary: PathBuf,
        /// Number of nodes.
        nodes: usize,
    },
    /// A new cluster of a protocol of the lab.
    Lab {
        /// Path of the lab's binary.
        binary: PathBuf,
        /// Number of nodes.
        nodes: usize,
        /// The protocol's name, then further arguments of `serve`.
        protocol: Vec<String>,
    },
    /// A running cluster.
    Attached {
        /// Where clients reach its nodes (`host:port`).
        endpoints: Vec<String>,
        /// Their fault endpoints (`host:port`), in the same order; may be empty.
        admin: Vec<String>,
        /// How clients are let in.
        access: ClientAccess,
    },
}

impl Target {
    /// Number of nodes.
    pub(crate) fn nodes(&self) -> usize {
        match self {
            Target::Quorate { nodes, .. } | Target::Etcd { nodes, .. } => *nodes,
            Target::Lab { nodes, .. } => *nodes,
            Target::Attached { endpoints, .. } => endpoints.len(),
        }
    }

    /// The faults that this target supports under this load.
    #[must_use]
    pub fn possible_faults(&self, workload: Workload) -> Vec<Fault> {
        let is_possible = |fault: &Fault| self.refuse(*fault).and(workload.refuse(*fault)).is_ok();
        FAULTS.into_iter().filter(is_possible).collect()
    }

    fn refuse(&self, fault: Fault) -> Result<(), String> {
        let nodes = self.nodes();
        if nodes < fault.nodes_min() {
            let least = fault.nodes_min();
            return Err(format!("{fault} needs at least {least} nodes, not {nodes}"));
        }
        match self {
            Target::Quorate { .. } => Ok(()),
            Target::Lab { .. } => match fault {
                Fault::Kill | Fault::PowerLoss | Fault::Pause | Fault::Partition => Ok(()),
                Fault::SlowNet | Fault::RollingRestart => Ok(()),
                _ => Err(format!(
                    "{fault} cannot be injected into the lab's processes: use --faults \
                     kill,power-loss,pause,partition,slow-net,rolling-restart"
                )),
            },
            Target::Etcd { .. } => match fault {
                Fault::Kill
                | Fault::Pause
                | Fault::Partition
                | Fault::SlowNet
                | Fault::RollingRestart => Ok(()),
                _ => Err(format!(
                    "{fault} cannot be injected into etcd, which has no switch for it: use \
                     --faults kill,pause,partition,slow-net,rolling-restart"
                )),
            },
            Target::Attached { admin, .. } => match fault {
                _ if !fault.needs_endpoint() && fault != Fault::Partition => Err(format!(
                    "{fault} cannot be injected into a cluster that was not started here: leave \
                     --endpoints out"
                )),
                _ if admin.is_empty() => Err(format!(
                    "{fault} needs --admin, the operators' addresses of nodes that were started \
                     with --enable-faults"
                )),
                _ => Ok(()),
            },
        }
    }
}

/// A user's application: two shell commands.
#[derive(Debug, Clone)]
pub struct Application {
    /// Runs while the faults are injected.
    pub load: String,
    /// Runs afterwards.
    pub check: String,
}

/// The options of a chaos run.
#[derive(Debug, Clone)]
pub struct ChaosPlan {
    /// The cluster under test.
    pub target: Target,
    /// Duration, without the recovery from the last fault.
    pub duration: Duration,
    /// The faults. Each one occurs at least once.
    pub faults: Vec<Fault>,
    /// The mix of the clients' requests.
    pub workload: Workload,
    /// Where the nodes lie, if the cluster has regions.
    pub regions: Option<Regions>,
    /// Takes the place of the workload.
    pub application: Option<Application>,
    /// Determines the schedule, the targets of faults, and the load's requests.
    pub seed: u64,
    /// Divides the rate of the etcd load. That load does not wait for answers, so slow nodes would
    /// never recover from its full rate.
    pub slowdown: u32,
    /// Added to every port.
    pub offset: u16,
    /// Directory for report, logs and data. It must be missing or empty.
    pub directory: PathBuf,
    /// The command that repeats this run, for the report.
    pub command: String,
}

/// One fault, with the pauses before and after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Slot {
    pub(crate) fault: Fault,
    /// How often the same fault occurred before.
    pub(crate) repetition: usize,
    pub(crate) before: Duration,
    pub(crate) during: Duration,
    pub(crate) after: Duration,
}

impl ChaosPlan {
    /// Refuses an impossible plan.
    ///
    /// # Errors
    /// One sentence.
    pub fn validate(&self) -> Result<(), String> {
        let nodes = self.target.nodes();
        match &self.target {
            Target::Attached { endpoints, admin, .. } => {
                if !admin.is_empty() && admin.len() != endpoints.len() {
                    return Err(format!(
                        "--admin names {} fault endpoints for {nodes} --endpoints: one each, in \
                         the same order",
                        admin.len()
                    ));
                }
            }
            Target::Quorate { .. } | Target::Etcd { .. } | Target::Lab { .. } => {
                port_plan::plan(nodes, self.offset)?;
                port_plan::links(nodes, self.offset)?;
            }
        }
        let (name, needs_more) = (self.workload.name(), self.workload.has_other_clients());
        match &self.target {
            _ if !needs_more => {}
            Target::Quorate { .. } => {}
            Target::Lab { .. } => {
                return Err(format!("the lab has no {name}: leave --lab or --workload {name} out"));
            }
            Target::Etcd { .. } => {
                return Err(format!(
                    "etcd has no {name}: leave --external or --workload {name} out"
                ));
            }
            Target::Attached { .. } => {
                return Err(format!(
                    "--workload {name} needs a new cluster, which it knows all of: leave \
                     --endpoints out"
                ));
            }
        }
        for fault in &self.faults {
            self.refuse(*fault)?;
            self.target.refuse(*fault)?;
            self.workload.refuse(*fault)?;
        }
        let count = u32::try_from(self.faults.len()).unwrap_or(u32::MAX);
        let needed = SLOT_MIN.saturating_mul(count.max(1));
        if self.duration < needed {
            return Err(format!(
                "{count} faults need --for {}s at least, not {}s: {} seconds each",
                needed.as_secs(),
                self.duration.as_secs(),
                SLOT_MIN.as_secs()
            ));
        }
        Ok(())
    }

    fn refuse(&self, fault: Fault) -> Result<(), String> {
        let survives = self.regions.is_some_and(|regions| regions.survive_a_loss());
        match fault {
            Fault::RegionLoss if !survives => Err(format!(
                "{fault} needs regions that each have less than half of the nodes: use --regions 3 \
                 with 3 or 5 nodes"
            )),
            Fault::Dependency if self.application.is_none() => {
                Err(format!("{fault} is injected by a load of your own: use --load"))
            }
            _ => Ok(()),
        }
    }

    /// Whether the nodes have to serve other protocols than etcd's.
    pub(crate) fn needs_all_protocols(&self) -> bool {
        let needs_them = |fault: &Fault| matches!(fault, Fault::Rot | Fault::RegionLoss);
        self.workload.has_other_clients()
            || self.application.is_some()
            || self.faults.iter().any(needs_them)
    }

    /// The order of the faults. Each one is repeated as often as there is time.
    pub(crate) fn schedule(&self) -> Vec<Slot> {
        let count = u32::try_from(self.faults.len()).expect("there are few faults");
        if count == 0 {
            return Vec::new();
        }
        let millis = |duration: Duration| u32::try_from(duration.as_millis()).unwrap_or(u32::MAX);
        let round = millis(SLOT_MAX).saturating_mul(count);
        let passes = (millis(self.duration) / round).max(1);
        let slot = (self.duration / (count * passes)).clamp(SLOT_MIN, SLOT_MAX);
        let (before, during) = (slot * BEFORE_PERCENT / 100, slot * DURING_PERCENT / 100);
        let mut choice = SeededChoice::new(self.seed, ORDER_STREAM);
        let mut slots = Vec::new();
        for repetition in 0..passes as usize {
            let mut faults = self.faults.clone();
            while !faults.is_empty() {
                let next = usize::try_from(choice.below(faults.len() as u64));
                let fault = faults.remove(next.expect("an index"));
                let after = slot - before - during;
                slots.push(Slot { fault, repetition, before, during, after });
            }
        }
        slots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(target: Target, faults: &[Fault], seconds: u64) -> ChaosPlan {
        ChaosPlan {
            slowdown: 1,
            target,
            duration: Duration::from_secs(seconds),
            faults: faults.to_vec(),
            workload: Workload::Mixed,
            regions: None,
            application: None,
            seed: 1,
            offset: 0,
            directory: PathBuf::from("x"),
            command: String::new(),
        }
    }

    fn ours(nodes: usize) -> Target {
        Target::Quorate { binary: PathBuf::from("quorate"), nodes, options: Vec::new() }
    }

    fn attached(admin: &[&str]) -> Target {
        Target::Attached {
            endpoints: vec!["a:1".to_owned(), "b:1".to_owned()],
            admin: admin.iter().map(|address| (*address).to_owned()).collect(),
            access: ClientAccess::default(),
        }
    }

    fn refusal(plan: &ChaosPlan) -> String {
        plan.validate().expect_err("it cannot be done")
    }

    #[test]
    fn names_are_read_back_and_unknown_ones_refused() {
        for fault in FAULTS.into_iter().chain(FURTHER_FAULTS) {
            assert_eq!(fault.name().parse(), Ok(fault));
            let json = serde_json::to_string(&fault).expect("a word");
            assert_eq!(json, format!("\"{fault}\""), "the journal speaks the same words");
        }
        let unknown = "meteor".parse::<Fault>().expect_err("no such fault");
        assert!(unknown.contains("\"meteor\"") && unknown.contains("rolling-restart"), "{unknown}");
        assert_eq!("reads".parse(), Ok(Workload::Reads));
        assert!("x".parse::<Workload>().expect_err("no such workload").contains("transactions"));
    }

    #[test]
    fn every_fault_fits_a_cluster_of_our_own() {
        assert_eq!(plan(ours(3), &FAULTS, 60).validate(), Ok(()));
        assert!(refusal(&plan(ours(3), &FAULTS, 54)).contains("--for 55s at least"));
        assert!(refusal(&plan(ours(6), &[], 60)).contains("1 to 5 nodes"));
        assert!(refusal(&plan(ours(2), &[Fault::Corrupt], 60)).contains("at least 3 nodes"));
        assert!(refusal(&plan(ours(1), &[Fault::Partition], 60)).contains("at least 2 nodes"));
        assert_eq!(ours(3).possible_faults(Workload::Mixed), FAULTS);
        for nodes in 1..3 {
            assert_eq!(
                plan(ours(nodes), &ours(nodes).possible_faults(Workload::Mixed), 60).validate(),
                Ok(())
            );
        }
    }

    #[test]
    fn what_etcd_has_no_switch_for_is_refused() {
        let etcd = || Target::Etcd { binary: PathBuf::from("etcd"), nodes: 3 };
        let possible = [Fault::Kill, Fault::Pause, Fault::Partition, Fault::SlowNet];
        assert_eq!(plan(etcd(), &possible, 60).validate(), Ok(()));
        assert!(refusal(&plan(etcd(), &[Fault::PowerLoss], 60)).contains("etcd"));
    }

    #[test]
    fn further_faults_need_regions_or_a_load() {
        let in_regions = |count| ChaosPlan {
            regions: Regions::new(3, count, Duration::ZERO).ok(),
            ..plan(ours(3), &[Fault::RegionLoss], 60)
        };
        assert_eq!(in_regions(3).validate(), Ok(()));
        assert!([0, 2].iter().all(|count| refusal(&in_regions(*count)).contains("--regions 3")));
        assert!(refusal(&plan(ours(3), &[Fault::Dependency], 60)).contains("--load"));
    }

    #[test]
    fn topics_need_a_new_cluster_of_ours() {
        let topics = |target| ChaosPlan { workload: Workload::Topics, ..plan(target, &[], 60) };
        assert_eq!(topics(ours(3)).validate(), Ok(()));
        let etcd = Target::Etcd { binary: PathBuf::from("etcd"), nodes: 3 };
        assert!(refusal(&topics(etcd)).contains("etcd has no topics"));
        assert!(refusal(&topics(attached(&[]))).contains("leave --endpoints out"));
    }

    #[test]
    fn no_log_is_damaged_that_may_have_the_only_copy() {
        let faults = ours(3).possible_faults(Workload::Available);
        let of = |faults: &[Fault]| ChaosPlan {
            workload: Workload::Available,
            ..plan(ours(3), faults, 60)
        };
        assert_eq!((faults.len(), of(&faults).validate()), (FAULTS.len() - 1, Ok(())));
        assert!(refusal(&of(&[Fault::Corrupt])).contains("the only copy"));
    }

    #[test]
    fn a_running_cluster_gets_only_what_its_nodes_agreed_to() {
        assert_eq!(plan(attached(&[]), &[], 60).validate(), Ok(()));
        assert!(refusal(&plan(attached(&[]), &[Fault::Kill], 60)).contains("--endpoints"));
        assert!(refusal(&plan(attached(&[]), &[Fault::Clock], 60)).contains("--enable-faults"));
        let admin = ["a:3", "b:3"];
        assert_eq!(
            plan(attached(&admin), &[Fault::Clock, Fault::Partition], 60).validate(),
            Ok(())
        );
        assert!(refusal(&plan(attached(&admin), &[Fault::Corrupt], 60)).contains("3 nodes"));
        assert!(refusal(&plan(attached(&admin[..1]), &[], 60)).contains("one each"));
    }

    #[test]
    fn a_schedule_has_every_fault_and_follows_from_its_seed() {
        let plan_of = |seed| ChaosPlan { seed, ..plan(ours(3), &FAULTS, 66) };
        let schedule = plan_of(1).schedule();
        let mut faults: Vec<Fault> = schedule.iter().map(|slot| slot.fault).collect();
        assert_eq!(schedule, plan_of(1).schedule());
        assert_ne!(schedule, plan_of(2).schedule());
        faults.sort();
        assert_eq!(faults, FAULTS);
        let whole: Duration =
            schedule.iter().map(|slot| slot.before + slot.during + slot.after).sum();
        assert_eq!(whole, Duration::from_secs(66));
    }

    #[test]
    fn with_more_time_faults_are_repeated() {
        let six = &FAULTS[..6];
        let schedule = plan(ours(3), six, 120).schedule();
        assert_eq!(schedule.len(), 12);
        assert_eq!(schedule.iter().filter(|slot| slot.repetition == 1).count(), 6);
        let slot = schedule[0];
        assert_eq!(slot.before + slot.during + slot.after, Duration::from_secs(10));
        assert!(plan(ours(3), &[], 60).schedule().is_empty());
    }
}
