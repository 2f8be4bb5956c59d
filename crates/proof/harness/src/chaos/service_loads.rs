//! The loads of a chaos run that have an RTO and an RPO of their own: tables, workflows, a user's
//! application, and the probe for lost regions.
//!
//! Not here: the load on etcd's keys, topics and structures (`chaos_load`).

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use local_cluster::port_plan::MemberAddresses;

use crate::chaos::chaos_plan::{Application, ChaosPlan, Fault, Target, Workload};
use crate::chaos::journal::ApplicationRecord;
use crate::loads::application_load::{ApplicationLoad, Surroundings};
use crate::loads::client_load::Load;
use crate::loads::file_load::FileLoad;
use crate::loads::region_probe::RegionProbe;
use crate::loads::service_log::ServiceLog;
use crate::loads::table_load::TableLoad;
use crate::loads::workflow_load::WorkflowLoad;
use crate::verdicts::verdict::Verdict;

/// How long a service may take to succeed again. An open circuit breaker takes a minute.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Folder for the files of an application, in that of the report.
const APPLICATION_DIRECTORY: &str = "application";

pub(crate) struct ServiceLoads {
    pub(crate) log: Rc<ServiceLog>,
    tables: Option<TableLoad>,
    workflows: Option<WorkflowLoad>,
    files: Option<FileLoad>,
    application: Option<ApplicationLoad>,
    probe: Option<RegionProbe>,
}

/// What these loads have found.
#[derive(Default)]
pub(crate) struct ServiceFindings {
    pub(crate) verdicts: Vec<Verdict>,
    pub(crate) application: Option<ApplicationRecord>,
}

impl ServiceLoads {
    /// Starts those that the plan asks for, and waits for a first success. Fails with one
    /// sentence.
    pub(crate) async fn start(
        plan: &ChaosPlan,
        load: &Rc<Load>,
        members: &[MemberAddresses],
    ) -> Result<ServiceLoads, String> {
        let log: Rc<ServiceLog> = Rc::default();
        let (mut tables, mut workflows, mut application, mut probe) = (None, None, None, None);
        if plan.workload == Workload::Tables {
            let started = TableLoad::start(load, &log, addresses(members, "postgres"), plan.seed);
            tables = Some(started.await.map_err(|why| format!("cannot create tables: {why}"))?);
        }
        if plan.workload == Workload::Workflows {
            let temporal = addresses(members, "temporal");
            workflows = Some(WorkflowLoad::start(load, &log, &temporal).await?);
        }
        let mut files = None;
        if plan.workload == Workload::Files {
            files = Some(FileLoad::start(load, &log, addresses(members, "s3")).await?);
        }
        if let Some(commands) = &plan.application {
            application = Some(start_application(plan, commands, load, &log, members).await?);
        }
        if plan.faults.contains(&Fault::RegionLoss) {
            probe = Some(RegionProbe::start(load, &log, addresses(members, "redis")).await?);
        }
        Ok(ServiceLoads { log, tables, workflows, files, application, probe })
    }

    /// Tells the application that a fault begins or ends.
    pub(crate) async fn announce(&mut self, verb: &str, fault: Fault) {
        if let Some(application) = &mut self.application {
            application.tell(&format!("{verb} {fault}")).await;
        }
    }

    /// Timers that ran during this time may have fired early.
    pub(crate) fn excuse_timers(&self, time: Range<u64>) {
        if let Some(workflows) = &self.workflows {
            workflows.excuse_timers(time);
        }
    }

    /// What the application has done to a dependency since the last call.
    pub(crate) fn take_injected(&self) -> Option<String> {
        self.application.as_ref()?.take_injected()
    }

    /// Waits until every service has had a success since this time. Fails with one sentence.
    pub(crate) async fn await_successes(&mut self, since: u64) -> Result<(), String> {
        let give_up = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            if let Some(application) = &mut self.application {
                application.still_runs().map_err(|why| format!("the load {why}"))?;
            }
            let Some(service) = self.log.silent_since(since) else { return Ok(()) };
            if Instant::now() > give_up {
                let seconds = RECOVERY_TIMEOUT.as_secs();
                return Err(format!("no operation of {service} succeeded for {seconds} s"));
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    /// Notes what available data lacks while these members are gone. Fails with one sentence.
    pub(crate) async fn count_losses(&self, gone: &[usize]) -> Result<(), String> {
        let Some(probe) = &self.probe else { return Ok(()) };
        probe.count_losses(gone).await
    }

    /// Ends the loads and judges. The whole load must be finished.
    pub(crate) async fn end(self) -> ServiceFindings {
        drop(self.probe);
        let mut findings = ServiceFindings::default();
        if let Some(tables) = self.tables {
            findings.verdicts.extend(tables.end().await);
        }
        if let Some(workflows) = self.workflows {
            findings.verdicts.extend(workflows.end().await);
        }
        if let Some(files) = self.files {
            findings.verdicts.extend(files.end().await);
        }
        if let Some(application) = self.application {
            let end = application.end().await;
            findings.verdicts.extend(end.verdicts);
            let (observations, check_said) = (end.observations, end.words);
            findings.application = Some(ApplicationRecord { observations, check_said });
        }
        findings
    }
}

async fn start_application(
    plan: &ChaosPlan,
    commands: &Application,
    load: &Rc<Load>,
    log: &Rc<ServiceLog>,
    members: &[MemberAddresses],
) -> Result<ApplicationLoad, String> {
    let directory = plan.directory.join(APPLICATION_DIRECTORY);
    let absolute = std::path::absolute(&directory).map_err(|error| error.to_string())?;
    let mut variables: BTreeMap<&str, OsString> = BTreeMap::new();
    variables
        .extend([("CHAOS_DIR", absolute.into()), ("CHAOS_SEED", plan.seed.to_string().into())]);
    if let Target::Quorate { binary, .. } = &plan.target {
        variables.insert("CHAOS_QUORATE", binary.into());
    }
    let own = variables.into_iter().map(|(name, value)| (name.to_owned(), value));
    let variables = own.chain(local_cluster::chaos_variables(members)).collect();
    let errors = directory.join("load.err");
    let around = Surroundings { load: Rc::clone(load), log: Rc::clone(log), directory, variables };
    let started = ApplicationLoad::start(commands, around).await;
    started.map_err(|why| format!("the load {why}; see {}", errors.display()))
}

/// The address of this listener at each member that has it.
fn addresses(members: &[MemberAddresses], listener: &str) -> Vec<String> {
    let all = members.iter().flat_map(MemberAddresses::by_name);
    all.filter(|(name, _)| *name == listener).map(|(_, address)| address.to_owned()).collect()
}
