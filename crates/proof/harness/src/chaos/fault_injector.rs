//! Fault injector: begins and ends faults on real processes. Jepsen (its nemesis) and
//! FoundationDB's tests do the same.
//!
//! Invariants: there is one fault at a time, so at most a minority is affected. Only a power loss
//! may hit all members, and loses nothing that was synced. Every fault that began can be ended.
//!
//! Not here: the schedule (`chaos_plan`), the effect of faults (`fault_effect`).

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use load::link_proxy::{LinkProxies, LinkRule};
use load::seeded_choice::SeededChoice;
use local_cluster::LocalCluster;
use local_cluster::fault_endpoint::{self, PretendedFaults};
use local_cluster::regions::Regions;
use rustix::process::Signal;

use crate::chaos::chaos_plan::{Fault, Slot};
use crate::chaos::log_corruption;
use crate::chaos::rot::Rot;

/// Duration of a power loss.
const POWER_BACK_AFTER: Duration = Duration::from_millis(500);

/// How long a member may take to return in a rolling restart.
const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

/// Random stream that chooses the members that faults hit, and the variants of faults.
const CHOICE_STREAM: u64 = 0x0c4a_0502;

/// Part of the line that a member logs about a damaged log file.
const SAID_OF_ROT: &str = "is corrupt";

/// The cluster under test.
#[derive(Debug)]
pub(crate) enum Subject {
    /// Own processes, with proxies between them.
    Own { cluster: Box<LocalCluster>, links: LinkProxies },
    /// A running cluster: its admin addresses, if given, and the ids of its members.
    Attached { admin: Vec<String>, ids: Vec<u64> },
}

#[derive(Debug, Clone)]
pub(crate) struct Injection {
    pub(crate) fault: Fault,
    /// The members that it hits. Their failed requests do not count against the others.
    pub(crate) hit: Vec<usize>,
    /// A short description.
    pub(crate) description: String,
    /// Its duration; `None`: as planned.
    pub(crate) lasts: Option<Duration>,
    /// Unexpected behaviour while it began.
    complaints: Vec<String>,
    /// Whether the wall clocks of a majority were set ahead. The date of workflows follows them.
    pub(crate) moves_date: bool,
}

/// Injects faults that are derived from a seed.
#[derive(Debug)]
pub(crate) struct FaultInjector {
    pub(crate) subject: Subject,
    names: Vec<String>,
    choice: SeededChoice,
    /// Where the members lie, if the cluster has regions.
    pub(crate) regions: Option<Regions>,
}

impl FaultInjector {
    pub(crate) fn new(subject: Subject, names: Vec<String>, seed: u64) -> FaultInjector {
        let choice = SeededChoice::new(seed, CHOICE_STREAM);
        FaultInjector { subject, names, choice, regions: None }
    }

    /// Begins a fault. `leader` is the current leader, if there is one.
    ///
    /// # Errors
    /// The fault could not be injected. That says nothing about the cluster.
    pub(crate) async fn begin(
        &mut self,
        slot: &Slot,
        leader: Option<usize>,
    ) -> Result<Injection, String> {
        let victim = self.victim(slot, leader);
        let mut injection = Injection {
            fault: slot.fault,
            hit: vec![victim],
            description: String::new(),
            lasts: None,
            complaints: Vec::new(),
            moves_date: false,
        };
        let name = self.name(victim, leader);
        injection.description = match slot.fault {
            Fault::Kill => {
                self.cluster()?.kill(&[victim]).await?;
                format!("{name} was killed")
            }
            Fault::PowerLoss => self.lose_power(slot, &name, &mut injection).await?,
            Fault::Pause => {
                self.cluster()?.signal(victim, Signal::STOP)?;
                format!("{name} was frozen")
            }
            Fault::Partition => self.partition(slot, victim, &name).await?,
            Fault::SlowNet => {
                injection.hit = Vec::new();
                self.slow_links()?
            }
            Fault::SlowDisk => {
                let disk_delay_ms = 50 + self.choice.below(100);
                let faults = PretendedFaults { disk_delay_ms, ..PretendedFaults::default() };
                injection.hit = Vec::new();
                self.pretend(victim, &faults).await?;
                format!("every fsync of {name} was delayed by {disk_delay_ms} ms")
            }
            Fault::FullDisk => {
                let faults = PretendedFaults { free_bytes: Some(0), ..PretendedFaults::default() };
                injection.hit = Vec::new();
                self.pretend(victim, &faults).await?;
                format!("{name} had no disk space left")
            }
            Fault::Corrupt => self.corrupt_log(victim, &name).await?,
            Fault::Rot => self.rot(slot, &name, &mut injection).await?,
            Fault::Clock => self.skew_clocks(&mut injection).await?,
            Fault::RollingRestart => {
                injection.hit = (0..self.names.len()).collect();
                injection.lasts = Some(Duration::ZERO);
                self.restart_all().await?
            }
            Fault::RegionLoss => self.lose_region(&name, &mut injection)?,
            Fault::Dependency => {
                // The application needs time to notice.
                (injection.hit, injection.lasts) = (Vec::new(), Some(slot.during * 2));
                "the load was told to make a dependency fail".to_owned()
            }
        };
        Ok(injection)
    }

    /// Ends a fault. Returns sentences about unexpected behaviour.
    ///
    /// # Errors
    /// The fault could not be ended.
    pub(crate) async fn end(&mut self, injection: &Injection) -> Result<Vec<String>, String> {
        match injection.fault {
            Fault::Kill | Fault::PowerLoss => self.start(&injection.hit)?,
            Fault::Corrupt => {
                let victim = injection.hit[0];
                let before = self.said_of_rot(victim)?;
                self.start(&injection.hit)?;
                let ready = self.cluster()?.await_ready(victim, RESTART_TIMEOUT).await;
                let mut complaints: Vec<String> = ready.err().into_iter().collect();
                if self.said_of_rot(victim)? == before {
                    let name = &self.names[victim];
                    complaints.push(format!("{name} did not log the corruption"));
                }
                return Ok(complaints);
            }
            Fault::Pause => {
                for member in &injection.hit {
                    self.cluster()?.signal(*member, Signal::CONT)?;
                }
            }
            Fault::Partition => match &self.subject {
                Subject::Own { links, .. } => links.heal(),
                Subject::Attached { .. } => self.pretend_nothing().await?,
            },
            Fault::SlowNet => self.links()?.heal(),
            Fault::SlowDisk | Fault::FullDisk | Fault::Clock => self.pretend_nothing().await?,
            Fault::Rot => return Ok(injection.complaints.clone()),
            Fault::RegionLoss => {
                self.cluster()?.kill(&injection.hit).await?;
                self.links()?.heal();
                self.start(&injection.hit)?;
            }
            Fault::RollingRestart | Fault::Dependency => {}
        }
        Ok(Vec::new())
    }

    /// The member to hit: first the leader, later others too. A log is damaged only where other
    /// members have its content.
    fn victim(&mut self, slot: &Slot, leader: Option<usize>) -> usize {
        let members = self.names.len();
        let any = usize::try_from(self.choice.below(members as u64)).expect("an index");
        let Some(leader) = leader else { return any };
        let follower = if any == leader { (any + 1) % members } else { any };
        match slot.fault {
            Fault::Corrupt => follower,
            _ if slot.repetition == 0 || self.choice.below(3) > 0 => leader,
            _ => follower,
        }
    }

    fn name(&self, member: usize, leader: Option<usize>) -> String {
        let role = match leader {
            None => "while no node led",
            Some(leader) if leader == member => "leader",
            Some(_) => "follower",
        };
        format!("{} ({role})", self.names[member])
    }

    fn cluster(&mut self) -> Result<&mut LocalCluster, String> {
        match &mut self.subject {
            Subject::Own { cluster, .. } => Ok(cluster),
            Subject::Attached { .. } => Err("these processes are not ours".to_owned()),
        }
    }

    fn links(&self) -> Result<&LinkProxies, String> {
        match &self.subject {
            Subject::Own { links, .. } => Ok(links),
            Subject::Attached { .. } => Err("these links are not ours".to_owned()),
        }
    }

    fn start(&mut self, members: &[usize]) -> Result<(), String> {
        for member in members {
            self.cluster()?.start(*member)?;
        }
        let processes = self.cluster()?.process_ids();
        self.links()?.set_processes(processes);
        Ok(())
    }

    async fn lose_power(
        &mut self,
        slot: &Slot,
        name: &str,
        injection: &mut Injection,
    ) -> Result<String, String> {
        if slot.repetition.is_multiple_of(2) {
            injection.hit = (0..self.names.len()).collect();
        }
        injection.lasts = Some(POWER_BACK_AFTER);
        self.cluster()?.kill(&injection.hit).await?;
        Ok(format!("{} lost power", if injection.hit.len() > 1 { "all nodes" } else { name }))
    }

    async fn corrupt_log(&mut self, victim: usize, name: &str) -> Result<String, String> {
        self.cluster()?.kill(&[victim]).await?;
        let log = self.cluster()?.spec(victim).data_dir.join("log");
        // On another thread, because the load runs on this one.
        let flipped = tokio::task::spawn_blocking(move || log_corruption::flip(&log)).await;
        let rot = flipped.map_err(|error| error.to_string())??;
        let file = rot.file.file_name().unwrap_or_default().display().to_string();
        Ok(format!("{name} was down while a bit of {file} flipped at offset {}", rot.offset))
    }

    /// It lasts until the member has repaired itself.
    async fn rot(
        &mut self,
        slot: &Slot,
        name: &str,
        injection: &mut Injection,
    ) -> Result<String, String> {
        let Subject::Own { cluster, links } = &mut self.subject else {
            return Err("these files are not ours".to_owned());
        };
        let rot = Rot { cluster, links, victim: injection.hit[0], round: slot.repetition };
        let rotted = rot.strike().await?;
        (injection.lasts, injection.complaints) = (Some(Duration::ZERO), rotted.complaints);
        Ok(format!("bits flipped at {name}, in {}", rotted.files.join(", ")))
    }

    /// Freezes the members and cuts their links, so that no closed connection tells the others, and
    /// what was under way does not arrive.
    fn lose_region(&mut self, name: &str, injection: &mut Injection) -> Result<String, String> {
        let regions = self.regions.ok_or("the cluster has no regions")?;
        let region = regions.name_of(injection.hit[0]);
        injection.hit = regions.beside(injection.hit[0]);
        let mut cut = BTreeMap::new();
        for member in injection.hit.iter().copied() {
            self.cluster()?.signal(member, Signal::STOP)?;
            let both = (0..self.names.len()).flat_map(|other| [(member, other), (other, member)]);
            cut.extend(both.map(|direction| (direction, LinkRule::CUT)));
        }
        self.links()?.set(cut);
        Ok(format!("region {region} was lost, with {name}"))
    }

    async fn restart_all(&mut self) -> Result<String, String> {
        for member in 0..self.names.len() {
            self.cluster()?.stop_one(member).await?;
            self.start(&[member])?;
            self.cluster()?.await_ready(member, RESTART_TIMEOUT).await?;
        }
        Ok("every node was restarted, one after the other".to_owned())
    }

    /// Isolates a member in both directions or in one, or cuts its link to one other member.
    async fn partition(
        &mut self,
        slot: &Slot,
        victim: usize,
        name: &str,
    ) -> Result<String, String> {
        let others: Vec<usize> = (0..self.names.len()).filter(|other| *other != victim).collect();
        let shape = if slot.repetition == 0 { 0 } else { self.choice.below(4) };
        let one = others[usize::try_from(self.choice.below(others.len() as u64)).expect("index")];
        let from = |others: &[usize]| others.iter().map(|other| (victim, *other)).collect();
        let to = |others: &[usize]| others.iter().map(|other| (*other, victim)).collect::<Vec<_>>();
        let both = |others: &[usize]| [from(others), to(others)].concat();
        let (cut, description): (Vec<(usize, usize)>, String) = match shape {
            0 => (both(&others), format!("{name} was partitioned from all others")),
            1 => (from(&others), format!("nothing that {name} sent arrived")),
            2 => (to(&others), format!("nothing arrived at {name}")),
            _ => {
                let other = &self.names[one];
                (both(&[one]), format!("{name} and {other} were partitioned from each other"))
            }
        };
        match &self.subject {
            Subject::Own { links, .. } => {
                links.set(cut.into_iter().map(|direction| (direction, LinkRule::CUT)).collect());
            }
            Subject::Attached { admin, ids } => {
                for (member, address) in admin.iter().enumerate() {
                    let id = |other: &usize| format!("{:x}", ids[*other]);
                    let to = cut.iter().filter(|(from, _)| *from == member).map(|(_, to)| id(to));
                    let from = cut.iter().filter(|(_, to)| *to == member).map(|(from, _)| id(from));
                    let faults = PretendedFaults {
                        drop_to: to.collect(),
                        drop_from: from.collect(),
                        ..PretendedFaults::default()
                    };
                    fault_endpoint::pretend(address, &faults).await?;
                }
            }
        }
        Ok(description)
    }

    fn slow_links(&mut self) -> Result<String, String> {
        let delay_ms = 20 + self.choice.below(40);
        let rule = LinkRule {
            delay: Duration::from_millis(delay_ms),
            jitter: Duration::from_millis(20),
            lost_one_in: 50,
            bytes_per_second: 4 << 20,
            ..LinkRule::default()
        };
        let members = 0..self.names.len();
        let pairs = members.clone().flat_map(|from| members.clone().map(move |to| (from, to)));
        let links = self.links()?;
        links.set(pairs.map(|pair| (pair, rule)).collect::<BTreeMap<_, _>>());
        links.reset();
        Ok(format!(
            "all connections between nodes were reset, then took {delay_ms} to {} ms each way and \
             lost one segment in 50",
            delay_ms + 20
        ))
    }

    /// The rates differ by at most 400 parts per million; Quorate tolerates 500.
    async fn skew_clocks(&mut self, injection: &mut Injection) -> Result<String, String> {
        let (mut words, mut clocks_ahead) = (Vec::new(), 0);
        for member in 0..self.names.len() {
            let minutes = 60 + i64::try_from(self.choice.below(11 * 60)).expect("half a day");
            let ahead = self.choice.below(2) == 0;
            clocks_ahead += usize::from(ahead);
            let wall_offset_ms = if ahead { minutes } else { -minutes } * 60_000;
            let monotonic_rate_ppm = [200, -200, 0][member % 3];
            let faults = PretendedFaults {
                wall_offset_ms,
                monotonic_rate_ppm,
                ..PretendedFaults::default()
            };
            self.pretend(member, &faults).await?;
            let name = &self.names[member];
            let sign = if ahead { "ahead" } else { "back" };
            let rate = match monotonic_rate_ppm {
                0 => "right".to_owned(),
                200 => "200 ppm fast".to_owned(),
                _ => "200 ppm slow".to_owned(),
            };
            words.push(format!(
                "{name}'s wall clock {} h {} min {sign}, its monotonic clock {rate}",
                minutes / 60,
                minutes % 60
            ));
        }
        injection.hit = Vec::new();
        // A group has three members at most.
        injection.moves_date = 2 * clocks_ahead > self.names.len().min(3);
        Ok(words.join("; "))
    }

    fn fault_endpoint(&self, member: usize) -> String {
        match &self.subject {
            Subject::Own { cluster, .. } => cluster.spec(member).addresses.admin.clone(),
            Subject::Attached { admin, .. } => admin[member].clone(),
        }
    }

    async fn pretend(&self, member: usize, faults: &PretendedFaults) -> Result<(), String> {
        fault_endpoint::pretend(&self.fault_endpoint(member), faults).await
    }

    async fn pretend_nothing(&self) -> Result<(), String> {
        for member in 0..self.names.len() {
            self.pretend(member, &PretendedFaults::default()).await?;
        }
        Ok(())
    }

    /// How many lines of the member's log report damage.
    fn said_of_rot(&mut self, member: usize) -> Result<usize, String> {
        let path = self.cluster()?.spec(member).data_dir.with_extension("log");
        Ok(mentions(&path, SAID_OF_ROT))
    }
}

fn mentions(path: &Path, words: &str) -> usize {
    std::fs::read(path).map_or(0, |log| String::from_utf8_lossy(&log).matches(words).count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_leader_no_member_is_called_a_follower() {
        let subject = Subject::Attached { admin: Vec::new(), ids: Vec::new() };
        let injector = FaultInjector::new(subject, vec!["n1".to_owned(), "n2".to_owned()], 1);
        let names = [Some(0), Some(1), None].map(|leader| injector.name(0, leader));
        assert_eq!(names, ["n1 (leader)", "n1 (follower)", "n1 (while no node led)"]);
    }
}
