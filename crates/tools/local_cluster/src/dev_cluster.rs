//! `quorate dev`: runs a cluster of real processes on this machine, for trying things out.
//!
//! Invariant: the members that it started end when it ends, for whatever reason. Members that the
//! user started by hand are watched but never stopped. Not here: the options of the members, the
//! texts of its hints (`dev_guide`).

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{ErrorKind, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use admin::accounts::Accounts;
use admin::status_report::{self, MemberStatus, StatusReport};
use admin::target_cluster::TargetCluster;
use clients::local_certificates::{DEV_DIRECTORY, LocalCertificates};
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
use tokio::signal::unix::{SignalKind, signal};

use crate::address_table::address_table;
use crate::break_it::{BreakIt, Cast, ForeignPageCheck, Order};
use crate::client_environment::ClientEnvironment;
use crate::cluster_users;
use crate::dev_directory::{self, Layout};
use crate::dev_guide::Guide;
use crate::dev_regions::DevRegions;
use crate::init_script;
use crate::local_cluster::LocalCluster;
use crate::local_member::LocalMember;
use crate::member_process::{MemberSpec, Output, Server};
use crate::outside_listeners::OutsideListeners;
use crate::port_plan::{self, MemberAddresses};
use crate::regions::{self, Regions};
use crate::running_process::{RunningProcess, port_is_taken, runs_on};

/// Time limit for the first election.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// After this time without a leader, check whether enough members run for a majority.
const MAJORITY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the members of a killed `quorate dev` may take to end.
const ORPHANS_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for the names of members that are ready. They are only needed for the hints.
const NAMES_TIMEOUT: Duration = Duration::from_secs(5);

/// How often the members are checked.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Pause before a member that ended is started again.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Options of `quorate dev`.
#[derive(Debug, Clone)]
pub struct DevPlan {
    /// The members in `data_dir`.
    pub layout: Layout,
    /// Has one directory and one log file for each member.
    pub data_dir: PathBuf,
    /// Whether to print lines of JSON.
    pub json: bool,
    /// Whether to start a member again when it ends.
    pub restart: bool,
    /// Whether to use TLS and authentication. A cluster that used them before does so in any case.
    pub secure: bool,
    /// The program, and options for all members.
    pub server: Server,
    /// Where the founders lie, if the cluster has regions.
    pub regions: Option<Regions>,
    /// If set, the page that breaks the cluster is served behind this check. The members must
    /// have `--enable-faults`.
    pub break_it: Option<ForeignPageCheck>,
    /// Where clients are served besides the loopback interface.
    pub outside: Option<OutsideListeners>,
    /// Seeds a new cluster.
    pub init: Vec<OsString>,
    /// Whether the cluster was restored just now.
    pub is_restored: bool,
}

/// One line of the output with `--json`.
#[derive(Serialize)]
struct ReadyLine<'a> {
    name: &'a str,
    pid: u32,
    #[serde(flatten, serialize_with = "by_name")]
    addresses: &'a MemberAddresses,
    data_dir: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    region: Option<String>,
    /// The URL of the page that breaks the cluster; the same in all lines.
    #[serde(skip_serializing_if = "Option::is_none")]
    break_it: Option<&'a str>,
}

fn by_name<S: Serializer>(addresses: &&MemberAddresses, to: S) -> Result<S::Ok, S::Error> {
    let mut map = to.serialize_map(None)?;
    addresses.by_name().try_for_each(|(name, address)| map.serialize_entry(name, address))?;
    map.end()
}

/// Starts the cluster, and runs it until SIGINT or SIGTERM.
pub async fn run(plan: &DevPlan) -> Result<(), String> {
    let directory = std::path::absolute(&plan.data_dir).map_err(|error| error.to_string())?;
    let mut specs = specs(&plan.layout, &directory);
    let by_hand = running_already(&specs).await?;
    let layout = avoid_taken_ports(&plan.layout, &mut specs, &by_hand);
    let idle = specs.iter().zip(&by_hand).filter(|(_, process)| process.is_none());
    refuse_taken_ports(idle.map(|(spec, _)| spec))?;
    if layout.is_new(&directory) && specs.iter().any(|spec| spec.addresses.may_be_taken()) {
        complain(
            "some ports are above 32767, where the system may take them for outgoing connections: \
             a smaller --offset avoids that",
        );
    }
    if layout.is_new(&directory) || plan.is_restored {
        init_script::set_pending(&directory, !plan.init.is_empty())?;
    }
    layout.record(&directory)?;
    regions::record(&directory, plan.regions).map_err(|error| error.to_string())?;
    layout.left_out.iter().for_each(|sentence| complain(sentence));
    let members = specs.len();
    let mut cluster = LocalCluster::of(plan.server.clone(), specs, Output::LogFile);
    for member in 0..members {
        cluster.run_as(member, server_for(plan, &cluster.spec(member).addresses));
    }
    let tls = directory.join(DEV_DIRECTORY);
    if matches!(plan.server, Server::Etcd { .. }) {
        // Otherwise the member would keep its ports if this process were killed.
        cluster = cluster.killed_with_us();
    }
    let mut root_password = None;
    if plan.secure || tls.exists() {
        let hosts: Vec<String> = plan.outside.iter().flat_map(|outside| outside.hosts()).collect();
        cluster = cluster.secured(&LocalCertificates::make_for(&tls, &hosts)?)?;
        let password = cluster_users::root_password(&directory)?;
        cluster.be_user(cluster_users::ROOT, &password);
        root_password = Some(password);
    }
    let regions = plan.regions.map(|of| DevRegions::start(of, layout.offset, &mut cluster));
    let (regions, restart_at) = (regions.transpose()?, vec![None; members]);
    let mut dev =
        DevCluster { plan, cluster, regions, root_password, restart_at, by_hand, break_it: None };
    let cannot = |error| format!("cannot listen for signals: {error}");
    let mut interrupt = signal(SignalKind::interrupt()).map_err(cannot)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(cannot)?;
    let result = tokio::select! {
        result = dev.serve() => result,
        _ = interrupt.recv() => Ok(()),
        _ = terminate.recv() => Ok(()),
    };
    let stopped = dev.cluster.stop().await;
    if result.is_ok() {
        dev.say_goodbye(&directory);
    }
    result.and(stopped)
}

/// A cluster for trying things out uses all features of its build, also on older data.
fn server_for(plan: &DevPlan, member: &MemberAddresses) -> Server {
    let mut server = plan.server.clone();
    if let Server::Quorate { options, .. } = &mut server {
        options.push("--auto-finalize=true".to_owned());
        options.extend(plan.outside.iter().flat_map(|outside| outside.options(member)));
        if plan.secure && plan.outside.is_some() {
            // Otherwise the network would be served before authentication is on.
            let file = plan.data_dir.join(cluster_users::ROOT_PASSWORD_FILE);
            options.push(format!("--initial-root-password-file={}", file.display()));
        }
    }
    server
}

/// Moves protocols other than etcd to free ports, or leaves them out, if other processes use
/// theirs. Otherwise, a client that the user starts next would write to another server. Returns the
/// layout with the new ports.
fn avoid_taken_ports(
    layout: &Layout,
    specs: &mut [MemberSpec],
    by_hand: &[Option<RunningProcess>],
) -> Layout {
    let mut layout = layout.clone();
    let places = layout.members.iter_mut().map(|(_, place)| &mut place.addresses).zip(by_hand);
    let idle = places.filter(|(_, process)| process.is_none());
    let mut idle: Vec<&mut MemberAddresses> = idle.map(|(addresses, _)| addresses).collect();
    for (protocol, taken) in port_plan::move_from_taken(&mut idle) {
        let now = idle.iter().flat_map(|addresses| addresses.by_name());
        let now = now.filter(|(name, _)| *name == protocol).map(|(_, address)| address);
        complain(&format!(
            "another process uses {taken}, so {protocol} is served at {}",
            now.collect::<Vec<_>>().join(", ")
        ));
    }
    for ((spec, (_, place)), process) in specs.iter_mut().zip(&layout.members).zip(by_hand) {
        spec.addresses = place.addresses.clone();
        let left_out = if process.is_none() { spec.addresses.leave_out_taken() } else { vec![] };
        for (protocol, address) in left_out {
            let name = &spec.name;
            complain(&format!("{name} does not serve {protocol}: another process uses {address}"));
        }
    }
    layout
}

fn specs(layout: &Layout, directory: &Path) -> Vec<MemberSpec> {
    let places = layout.members.iter().map(|(_, place)| place);
    let initial_cluster: Vec<(String, String)> =
        places.map(|place| (place.name.clone(), place.addresses.peer.clone())).collect();
    let spec = |(name, place): &(String, LocalMember)| MemberSpec {
        name: place.name.clone(),
        addresses: place.addresses.clone(),
        data_dir: directory.join(name),
        initial_cluster: initial_cluster.clone(),
        certificates: None,
    };
    layout.members.iter().map(spec).collect()
}

/// Prints a line. The cluster goes on even if the reader has gone.
fn say(line: &str) {
    drop(writeln!(std::io::stdout(), "{line}"));
}

/// Prints a problem to standard error, with the same rule.
pub(crate) fn complain(line: &str) {
    drop(writeln!(std::io::stderr(), "{line}"));
}

/// Finds members that the user started by hand, with their processes.
async fn running_already(specs: &[MemberSpec]) -> Result<Vec<Option<RunningProcess>>, String> {
    let give_up = Instant::now() + ORPHANS_TIMEOUT;
    loop {
        let running: Vec<Option<RunningProcess>> =
            specs.iter().map(|spec| runs_on(&spec.data_dir)).collect();
        let supervised = running.iter().flatten().find(|process| process.ends_with_its_parent());
        if let Some(process) = supervised {
            if let Some(supervisor) = process.supervisor() {
                return Err(format!(
                    "another quorate dev runs this cluster already (pid {}): stop it first",
                    supervisor.id
                ));
            }
            // Its parent was killed just now, so it will end soon.
            if Instant::now() < give_up {
                tokio::time::sleep(LOOK_INTERVAL).await;
                continue;
            }
        }
        return match running.iter().flatten().next() {
            Some(process) if running.iter().all(Option::is_some) => {
                Err(format!("all nodes run already, the first as {process}: stop them first"))
            }
            _ => Ok(running),
        };
    }
}

/// Refuses ports that other processes use. They would answer in place of the members, and the
/// cluster would seem ready.
pub fn refuse_taken_ports<'a>(members: impl Iterator<Item = &'a MemberSpec>) -> Result<(), String> {
    let members: Vec<&MemberSpec> = members.collect();
    let is_new = !members.iter().any(|member| dev_directory::has_run(&member.data_dir));
    for MemberSpec { name, addresses, .. } in &members {
        for (_, address) in addresses.by_name() {
            match TcpListener::bind(address) {
                Err(error) if error.kind() == ErrorKind::AddrInUse => {
                    let has_run = (!is_new).then_some(name.as_str());
                    let offset = is_new.then(|| port_plan::free_offset(members.len())).flatten();
                    return Err(port_is_taken(address, has_run, offset));
                }
                Err(error) => return Err(format!("cannot listen on {address}: {error}")),
                Ok(_) => {}
            }
        }
    }
    Ok(())
}

struct DevCluster<'a> {
    plan: &'a DevPlan,
    cluster: LocalCluster,
    regions: Option<DevRegions>,
    /// Set if authentication is on.
    root_password: Option<String>,
    /// When to start each member again that ended.
    restart_at: Vec<Option<Instant>>,
    /// The process of each member that the user started by hand.
    by_hand: Vec<Option<RunningProcess>>,
    break_it: Option<BreakIt>,
}

impl DevCluster<'_> {
    async fn serve(&mut self) -> Result<(), String> {
        if let Some(check) = self.plan.break_it {
            self.break_it = Some(BreakIt::open(self.cast(), check).await?);
        }
        for member in 0..self.cluster.len() {
            match &self.by_hand[member] {
                None => self.start(member)?,
                Some(process) => complain(&self.is_left_alone(member, process)),
            }
        }
        for member in 0..self.cluster.len() {
            if self.by_hand[member].is_none() {
                self.await_member(member).await?;
            }
        }
        if self.cluster.spec(0).is_clone() {
            self.finish_start().await?;
            self.announce_clone().await;
            return self.watch_over().await;
        }
        // If this fails, the cluster still serves everything else: a member that joined may run an
        // older version.
        let capable = self.cluster.await_all_capable(READY_TIMEOUT).await;
        capable.unwrap_or_else(|why| complain(&why));
        if let (Some(password), [address, ..]) = (&self.root_password, &*self.endpoints()) {
            cluster_users::enable(self.cluster.access(), address, password).await?;
        }
        self.finish_start().await?;
        if self.plan.json {
            say("{\"ready\":true}");
        } else {
            let report = self.status().await?;
            let running = (0..self.cluster.len()).filter(|member| self.runs(*member));
            let running: Vec<_> = running.map(|member| self.cluster.spec(member)).collect();
            say(&format!("\n{}", address_table(&running)));
            say(&self.hints(&report));
        }
        self.watch_over().await
    }

    /// Runs the init script if it is due, and says who can reach the cluster.
    async fn finish_start(&self) -> Result<(), String> {
        let directory = &self.plan.data_dir;
        if !self.plan.init.is_empty() && init_script::is_pending(directory) {
            let running = (0..self.cluster.len()).filter(|member| self.runs(*member));
            let members: Vec<_> =
                running.map(|it| self.cluster.spec(it).addresses.clone()).collect();
            let first = members.first().ok_or("no node runs")?;
            let mut environment = ClientEnvironment::new(first, &members);
            let certificates = self.cluster.spec(0).certificates.as_ref();
            if let Some((files, password)) = certificates.zip(self.root_password.as_ref()) {
                environment = environment.secured(&files.authority, password);
            }
            init_script::run(&self.plan.init, &environment).await?;
            init_script::set_pending(directory, false)?;
        }
        if let Some(outside) = &self.plan.outside {
            let cluster =
                TargetCluster { access: self.cluster.access(), endpoints: &self.endpoints() };
            complain(&outside.announcement(Accounts::is_enabled(cluster).await == Ok(true)));
        }
        Ok(())
    }

    /// A clone has the users of its source, so this process cannot log in.
    async fn announce_clone(&self) {
        if self.plan.json {
            return say("{\"ready\":true}");
        }
        let spec = self.cluster.spec(0);
        let status = status_report::collect(self.cluster.access(), &self.endpoints()).await;
        let user = status.is_err().then_some(cluster_users::ROOT);
        say(&format!("\n{}", address_table(&[spec])));
        say(&self.guide().clone_hints(spec, user));
    }

    /// The status once every running member has told the cluster its name and its addresses, which
    /// it does as soon as there is a leader.
    async fn status(&self) -> Result<StatusReport, String> {
        let (endpoints, begun) = (self.endpoints(), Instant::now());
        loop {
            match status_report::collect(self.cluster.access(), &endpoints).await {
                Ok(report) => {
                    let known = report.members.iter().filter(|member| member.runs()).count();
                    if known >= endpoints.len() || begun.elapsed() > NAMES_TIMEOUT {
                        return Ok(report);
                    }
                }
                // On a busy machine, a login can take longer than a status may.
                Err(_) if begun.elapsed() < READY_TIMEOUT => {}
                Err(why) => return Err(why),
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    }

    fn start(&mut self, member: usize) -> Result<(), String> {
        self.cluster.spec_mut(member).forget_founders_if_known();
        self.cluster.start(member)?;
        self.tell_proxies();
        Ok(())
    }

    /// The proxies between regions recognize a member by its process.
    fn tell_proxies(&self) {
        let Some(regions) = &self.regions else { return };
        let by_hand = self.by_hand.iter().map(|process| process.as_ref().map(|it| it.id));
        let processes = self.cluster.process_ids().into_iter().zip(by_hand);
        let processes: Vec<Option<u32>> = processes.map(|(own, other)| own.or(other)).collect();
        regions.set_processes(self.cluster.specs(), &processes);
    }

    /// Waits until a member serves. If one cannot start, the others still do.
    async fn await_member(&mut self, member: usize) -> Result<(), String> {
        let mut ready = self.cluster.await_ready(member, MAJORITY_TIMEOUT).await;
        if ready.is_err() && self.cluster.is_running(member) {
            if let Some(why) = self.lacks_majority().await {
                return Err(why);
            }
            ready = self.cluster.await_ready(member, READY_TIMEOUT).await;
        }
        match ready {
            Ok(()) => self.announce(member),
            // The member was removed while it was down, and learned that from the others.
            Err(_) if self.cluster.spec(member).is_removed() => self.note_removal(member)?,
            Err(error) => {
                let error = self.cluster.with_log(member, error);
                if self.cluster.is_running(member) || !self.any_runs() {
                    return Err(error);
                }
                complain(&error);
            }
        }
        Ok(())
    }

    /// One sentence if too few members run to ever elect a leader.
    async fn lacks_majority(&self) -> Option<String> {
        let endpoints = self.endpoints();
        let report = status_report::collect(self.cluster.access(), &endpoints).await.ok()?;
        let voters = report.members.iter().filter(|member| member.voter);
        let (all, run) = (voters.clone().count(), voters.filter(|member| member.runs()).count());
        // The members that run may need more time until they listen.
        if run.max(endpoints.len()) > all / 2 {
            return None;
        }
        let member = (0..self.cluster.len()).find(|member| self.cluster.is_running(*member))?;
        let (spec, verdict) = (self.cluster.spec(member), report.verdict());
        Some(format!(
            "{verdict}. If their data is permanently lost, this makes a cluster of {} alone, with \
             all that it has:\n  {} --force-new-cluster",
            spec.name,
            self.guide().start(spec)
        ))
    }

    /// Watches the members until all have ended.
    async fn watch_over(&mut self) -> Result<(), String> {
        loop {
            tokio::time::sleep(LOOK_INTERVAL).await;
            for (member, how) in self.cluster.reap() {
                self.note_end(member, &how)?;
            }
            self.look_for_others();
            if let Some(order) = self.break_it.as_mut().and_then(BreakIt::order) {
                self.obey(order).await;
            }
            self.tell_proxies();
            self.restart_due();
            if !self.any_runs() && self.restart_at.iter().all(Option::is_none) {
                let again = self.again();
                return Err(format!("all nodes have ended; this starts them again:\n  {again}"));
            }
        }
    }

    fn cast(&self) -> Cast {
        let (members, guide) = (self.cluster.specs().to_vec(), self.guide());
        let declaration = members.iter().find_map(|spec| guide.declaration(&spec.addresses));
        Cast {
            members,
            access: self.cluster.access().clone(),
            declaration,
            console: self.consoles().into_iter().next(),
        }
    }

    /// The URLs of all consoles. Members that were removed are not among the specs.
    fn consoles(&self) -> Vec<String> {
        let Server::Quorate { .. } = self.plan.server else { return Vec::new() };
        let specs = self.cluster.specs().iter();
        specs.filter_map(|spec| self.guide().console(&spec.addresses)).collect()
    }

    /// Carries out an order of the page that breaks the cluster.
    async fn obey(&mut self, order: Order) {
        match order {
            Order::Kill { member, until, done } => drop(done.send(self.kill(member, until).await)),
            Order::Revive { member } => {
                self.restart_at[member] = self.restart_at[member].map(|_| Instant::now());
            }
        }
    }

    /// Kills only a child of this process, since it could start no other one again.
    async fn kill(&mut self, member: usize, until: Instant) -> Result<(), String> {
        let name = self.cluster.spec(member).name.clone();
        if !self.cluster.is_running(member) {
            return Err(format!("{name} was not started by this quorate dev, so it is not killed"));
        }
        self.cluster.kill(&[member]).await?;
        self.restart_at[member] = Some(until);
        complain(&format!("{name} was killed from the page, and is started again soon"));
        Ok(())
    }

    /// Finds members that the user started or stopped by hand.
    fn look_for_others(&mut self) {
        for member in 0..self.cluster.len() {
            let spec = self.cluster.spec(member);
            let is_ours = self.cluster.is_running(member);
            let process = if is_ours { None } else { runs_on(&spec.data_dir) };
            match (&self.by_hand[member], &process) {
                (None, Some(process)) => complain(&self.is_left_alone(member, process)),
                (Some(_), None) if !is_ours => {
                    let (name, command) = (&spec.name, self.guide().start(spec));
                    complain(&format!("{name} has ended; to start it again:\n  {command}"));
                }
                _ => {}
            }
            self.by_hand[member] = process;
        }
    }

    fn is_left_alone(&self, member: usize, process: &RunningProcess) -> String {
        let name = &self.cluster.spec(member).name;
        format!("{name} was started by hand, as {process}: Ctrl-C here does not stop it")
    }

    fn any_runs(&self) -> bool {
        self.cluster.running() > 0 || self.by_hand.iter().any(Option::is_some)
    }

    fn runs(&self, member: usize) -> bool {
        self.cluster.is_running(member) || self.by_hand[member].is_some()
    }

    /// The client addresses of the running members.
    fn endpoints(&self) -> Vec<String> {
        let members = self.cluster.endpoints().into_iter().enumerate();
        members.filter(|(member, _)| self.runs(*member)).map(|(_, endpoint)| endpoint).collect()
    }

    fn note_removal(&self, member: usize) -> Result<(), String> {
        let name = &self.cluster.spec(member).name;
        complain(&format!("{name} was removed from the cluster and is not started again"));
        if self.any_runs() { Ok(()) } else { Err("no node is left".to_owned()) }
    }

    fn note_end(&mut self, member: usize, how: &str) -> Result<(), String> {
        if self.cluster.spec(member).is_removed() {
            return self.note_removal(member);
        }
        let mut end = format!("{} ended with {how}", self.cluster.describe(member));
        // A member that ended by itself has logged the reason.
        if !how.starts_with("signal") {
            end = self.cluster.with_log(member, end);
        }
        if self.plan.restart {
            complain(&format!("{end}; it is started again"));
            self.restart_at[member] = Some(Instant::now() + RESTART_DELAY);
            return Ok(());
        }
        let command = self.guide().start(self.cluster.spec(member));
        complain(&format!("{end}; to start it again:\n  {command}"));
        Ok(())
    }

    fn restart_due(&mut self) {
        for member in 0..self.cluster.len() {
            if self.restart_at[member].is_none_or(|due| due > Instant::now()) {
                continue;
            }
            self.restart_at[member] = None;
            if self.by_hand[member].is_some() {
                continue;
            }
            match self.start(member) {
                // Announce it as soon as it runs. `status` shows when it is ready.
                Ok(()) => self.announce(member),
                Err(error) => {
                    complain(&error);
                    self.restart_at[member] = Some(Instant::now() + RESTART_DELAY);
                }
            }
        }
    }

    fn announce(&self, member: usize) {
        let Some(pid) = self.cluster.process_ids()[member] else { return };
        let spec @ MemberSpec { name, addresses, data_dir, .. } = self.cluster.spec(member);
        let region = self.regions.as_ref().and_then(|regions| regions.name_of(spec));
        if self.plan.json {
            let data_dir = data_dir.display().to_string();
            let break_it = self.break_it.as_ref().map(BreakIt::url);
            let line = ReadyLine { name, pid, addresses, data_dir, region, break_it };
            say(&serde_json::to_string(&line).expect("strings are always JSON"));
        } else {
            let region = region.map(|region| format!("  region {region}")).unwrap_or_default();
            say(&format!("{name}  pid {pid}{region}"));
        }
    }

    fn guide(&self) -> Guide<'_> {
        Guide {
            server: &self.plan.server,
            data_dir: &self.plan.data_dir,
            certificates: self.cluster.spec(0).certificates.as_ref(),
            root_password: self.root_password.as_deref(),
        }
    }

    /// The command that starts this cluster again.
    fn again(&self) -> String {
        let outside = self.plan.outside.as_ref().map(OutsideListeners::dev_options);
        self.guide().again() + &outside.unwrap_or_default()
    }

    /// Suggestions for the next commands.
    fn hints(&self, report: &StatusReport) -> String {
        let guide = self.guide();
        let data_dir = self.plan.data_dir.display();
        let mut text = format!("\nReady. Data is in {data_dir}. Now, for example:\n\n");
        let mut examples = guide.examples(report, self.leader(report));
        examples.splice(2..2, self.serving(report).map_or_else(Vec::new, |it| guide.clients(it)));
        let taken: BTreeSet<String> = { report.members.iter() }
            .flat_map(|member| [member.name.clone(), member.endpoint.clone()])
            .collect();
        let next = self.plan.layout.next(&taken);
        let missing = report.members.iter().filter(|member| !member.runs());
        let is_whole = missing.clone().next().is_none();
        if let (true, Server::Quorate { .. }, Some(next)) = (is_whole, &self.plan.server, &next) {
            examples.push(guide.join(report, next, None));
        }
        examples.iter().for_each(|line| text.push_str(&format!("  {line}\n")));
        for missing in missing {
            let name = &missing.name;
            text.push_str(&format!("\n{name} is in the cluster and does not run. "));
            if let Some(place) = self.place_of(missing).or_else(|| next.clone()) {
                let join = guide.join(report, &place, Some(name));
                text.push_str(&format!("If its data is lost, replace it:\n  {join}\n"));
            }
        }
        let consoles = self.consoles().join("  ");
        let console = (!consoles.is_empty()).then(|| format!("\nconsole: {consoles}"));
        let break_it = self.break_it.as_ref().map(|page| format!("\nbreak it: {}", page.url()));
        let pages: String = console.into_iter().chain(break_it).collect();
        let end = if pages.is_empty() { "" } else { "\n" };
        format!("{text}{pages}{end}\nCtrl-C stops the cluster.")
    }

    /// The addresses of a member that runs and, if there is a choice, does not lead: the examples
    /// end with a command that kills the leader.
    fn serving(&self, report: &StatusReport) -> Option<&MemberAddresses> {
        if matches!(self.plan.server, Server::Etcd { .. }) {
            return None;
        }
        let leads = |name: &str| {
            report.members.iter().any(|member| member.name == name && member.role == "leader")
        };
        let running = (0..self.cluster.len()).filter(|member| self.cluster.is_running(*member));
        let running = running.map(|member| self.cluster.spec(member));
        running.min_by_key(|spec| leads(&spec.name)).map(|spec| &spec.addresses)
    }

    /// The place of a member whose directory is gone, so that a new one can use it.
    fn place_of(&self, missing: &MemberStatus) -> Option<LocalMember> {
        let place = self.plan.layout.first_place_of(&missing.name)?;
        let is_its_own = place.addresses.etcd() == missing.endpoint;
        (is_its_own && !dev_directory::has_run(&self.plan.data_dir.join(&place.name)))
            .then_some(place)
    }

    /// The process id of the leader.
    fn leader(&self, report: &StatusReport) -> Option<u32> {
        let leader = report.members.iter().find(|member| member.role == "leader")?;
        let mut members = 0..self.cluster.len();
        let member = members.find(|member| self.cluster.spec(*member).name == leader.name)?;
        let by_hand = self.by_hand[member].as_ref().map(|process| process.id);
        self.cluster.process_ids()[member].or(by_hand)
    }

    /// Prints how to start the cluster again.
    fn say_goodbye(&self, directory: &Path) {
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        for entry in entries {
            if let Some(process) = runs_on(&entry.path()) {
                let (name, id) = (entry.file_name(), process.id);
                let name = name.display();
                complain(&format!("{name} was started by hand and still runs: kill {id} stops it"));
            }
        }
        if !self.plan.json {
            let again = self.again();
            say(&format!(
                "\nStopped. This starts the cluster again, with all its data:\n  {again}"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_is_taken_is_refused() {
        let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = taken.local_addr().expect("its address").to_string();
        let free = || "127.0.0.1:0".to_owned();
        let addresses =
            MemberAddresses { clients: vec![free()], peer: address.clone(), admin: free() };
        let root = std::env::temp_dir().join(format!("quorate-ports-{}", std::process::id()));
        let spec = MemberSpec {
            name: "n1".to_owned(),
            addresses,
            data_dir: root.join("n1"),
            initial_cluster: Vec::new(),
            certificates: None,
        };
        let refused = || refuse_taken_ports([&spec].into_iter());
        let refusal = refused().expect_err("this test listens");
        assert!(refusal.starts_with(&format!("{address} is in use by ")), "{refusal}");
        assert!(refusal.contains("or use --offset "), "{refusal}");
        // Once it has run, it stays where it is.
        std::fs::create_dir_all(root.join("n1")).expect("made");
        std::fs::write(root.join("n1/identity"), "").expect("written");
        let refusal = refused().expect_err("this test listens");
        std::fs::remove_dir_all(&root).expect("the test's own directory");
        assert!(
            refusal.starts_with(&format!("{address}, where n1 listens, is in use")),
            "{refusal}"
        );
        drop(taken);
        assert_eq!(refused(), Ok(()));
    }

    #[test]
    fn a_line_of_json_has_an_address_for_every_protocol() {
        let LocalMember { name, addresses } = LocalMember::planned(1, 0).expect("a place");
        let (data_dir, region, break_it) = ("d".to_owned(), None, None);
        let line =
            ReadyLine { name: &name, pid: 7, addresses: &addresses, data_dir, region, break_it };
        let listeners = [
            r#""etcd":"127.0.0.1:2379","kafka":"127.0.0.1:9092","postgres":"127.0.0.1:5433""#,
            r#""redis":"127.0.0.1:6379","sentinel":"127.0.0.1:7379""#,
            r#""temporal":"127.0.0.1:7233","web":"127.0.0.1:2385""#,
            r#""redis-cluster":"127.0.0.1:7000","s3":"127.0.0.1:9000""#,
            r#""peer":"127.0.0.1:2380","admin":"127.0.0.1:2381""#,
        ]
        .join(",");
        let expected = format!(r#"{{"name":"n1","pid":7,{listeners},"data_dir":"d"}}"#);
        assert_eq!(serde_json::to_string(&line).expect("JSON"), expected);
    }
}
