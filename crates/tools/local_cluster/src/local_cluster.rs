//! A cluster of real processes on this machine.
//!
//! Not here: faults and load (`failover_run`), the output for users (`dev_cluster`).

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use clients::client_access::ClientAccess;
use clients::local_certificates::LocalCertificates;
use clients::member_client::{CallError, MemberClient};
use clients::redis_connection::{Answer, RedisConnection};
use load::link_proxy::{LinkProxies, LinkRule};
use rustix::process::Signal;

use crate::fault_endpoint::has_caught_up;
use crate::member_process::{MemberProcess, MemberSpec, Orphan, Output, Server};
use crate::port_plan::{self, MemberAddresses};
use crate::proxy_ports::start_proxies;

/// How often a member that is not ready is checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Time limit of one such check.
const LOOK_TIMEOUT: Duration = Duration::from_secs(1);

/// Lines of a member's log that are shown if it does not start.
const LOG_LINES_SHOWN: usize = 5;

/// The members, numbered from 0. A member that is down keeps its number.
#[derive(Debug)]
pub struct LocalCluster {
    /// The program of each member.
    servers: Vec<Server>,
    output: Output,
    orphan: Orphan,
    specs: Vec<MemberSpec>,
    processes: Vec<Option<MemberProcess>>,
    access: ClientAccess,
    /// The links between members, if they can be cut.
    links: Option<LinkProxies>,
}

impl LocalCluster {
    /// Lays out members `n1`, `n2`, … with their data under `directory`, and starts none. They
    /// serve only etcd's protocol, because older versions do not know the others.
    pub fn new(
        server: Server,
        mut addresses: Vec<MemberAddresses>,
        directory: &Path,
        output: Output,
    ) -> LocalCluster {
        assert!(!addresses.is_empty(), "a cluster has nodes");
        let names: Vec<String> = (1..=addresses.len()).map(|n| format!("n{n}")).collect();
        addresses.iter_mut().for_each(|member| member.clients.truncate(1));
        let peers = addresses.iter().map(|member| member.peer.clone());
        let initial_cluster: Vec<(String, String)> = names.iter().cloned().zip(peers).collect();
        let specs = names.into_iter().zip(addresses).map(|(name, addresses)| MemberSpec {
            data_dir: directory.join(&name),
            name,
            addresses,
            initial_cluster: initial_cluster.clone(),
            certificates: None,
        });
        LocalCluster::of(server, specs.collect(), output)
    }

    /// A cluster of these members. Starts none.
    pub fn of(server: Server, specs: Vec<MemberSpec>, output: Output) -> LocalCluster {
        assert!(!specs.is_empty(), "a cluster has nodes");
        let processes = specs.iter().map(|_| None).collect();
        let servers = vec![server; specs.len()];
        let (orphan, access) = (Orphan::StopsByItself, ClientAccess::default());
        LocalCluster { servers, output, orphan, specs, processes, access, links: None }
    }

    /// Makes the members reach each other at the addresses `peers`, where a proxy forwards to them.
    #[must_use]
    pub fn reached_at(mut self, peers: &[String]) -> LocalCluster {
        for spec in &mut self.specs {
            for ((_, address), peer) in spec.initial_cluster.iter_mut().zip(peers) {
                address.clone_from(peer);
            }
        }
        self
    }

    /// Puts proxies between the members, so that they can be cut off from each other. The proxies'
    /// ports follow from `offset`.
    ///
    /// # Errors
    /// One sentence about an address that cannot be used.
    pub fn severable(mut self, offset: u16) -> Result<LocalCluster, String> {
        let proxies = port_plan::links(self.len(), offset)?;
        let members: Vec<String> =
            self.specs.iter().map(|spec| spec.addresses.peer.clone()).collect();
        self.links = Some(start_proxies(&proxies, &members)?);
        Ok(self.reached_at(&proxies))
    }

    /// Cuts the links between this member and the others. Clients still reach it.
    ///
    /// # Panics
    /// If the cluster has no proxies.
    pub fn cut_off(&self, member: usize) {
        let others = (0..self.len()).filter(|other| *other != member);
        let directions = others.flat_map(|other| [(member, other), (other, member)]);
        self.links().set(directions.map(|direction| (direction, LinkRule::CUT)).collect());
    }

    /// Restores all links.
    ///
    /// # Panics
    /// If the cluster has no proxies.
    pub fn heal(&self) {
        self.links().heal();
    }

    fn links(&self) -> &LinkProxies {
        self.links.as_ref().expect("only the members of a severable cluster are cut off")
    }

    /// Makes the members end together with this process, even if they are paused when it is killed.
    #[must_use]
    pub fn killed_with_us(mut self) -> LocalCluster {
        self.orphan = Orphan::IsKilled;
        self
    }

    /// The process id of each running member.
    pub fn process_ids(&self) -> Vec<Option<u32>> {
        self.processes.iter().map(|process| process.as_ref().map(MemberProcess::id)).collect()
    }

    /// Makes the members use TLS.
    ///
    /// # Errors
    /// The certificates cannot be read.
    pub fn secured(mut self, certificates: &LocalCertificates) -> Result<LocalCluster, String> {
        for spec in &mut self.specs {
            spec.certificates = Some(certificates.clone());
        }
        self.access = ClientAccess::read(Some(&certificates.authority), None, None)?;
        Ok(self)
    }

    /// Makes clients log in as this user, once authentication is on.
    pub fn be_user(&mut self, name: &str, password: &str) {
        self.access = self.access.as_user(name, password);
    }

    /// How clients connect and log in.
    pub fn access(&self) -> &ClientAccess {
        &self.access
    }

    /// Number of members, running or not.
    pub fn len(&self) -> usize {
        self.specs.len()
    }

    /// Always false: a cluster has members.
    pub fn is_empty(&self) -> bool {
        self.specs.is_empty()
    }

    pub fn specs(&self) -> &[MemberSpec] {
        &self.specs
    }

    pub fn spec(&self, member: usize) -> &MemberSpec {
        &self.specs[member]
    }

    /// Changes take effect at the member's next start.
    pub fn spec_mut(&mut self, member: usize) -> &mut MemberSpec {
        &mut self.specs[member]
    }

    /// The program of a member, now or at its next start.
    pub fn server(&self, member: usize) -> &Server {
        &self.servers[member]
    }

    /// Sets the program for the member's next start.
    pub fn run_as(&mut self, member: usize, server: Server) {
        self.servers[member] = server;
    }

    /// The client address of each member.
    pub fn endpoints(&self) -> Vec<String> {
        self.specs.iter().map(|spec| spec.addresses.etcd().to_owned()).collect()
    }

    /// The process of a member; `None` if it is down.
    pub fn process(&mut self, member: usize) -> Option<&mut MemberProcess> {
        self.processes[member].as_mut()
    }

    /// Whether a member runs, as of the last check.
    pub fn is_running(&self, member: usize) -> bool {
        self.processes[member].is_some()
    }

    /// Number of running members, as of the last check.
    pub fn running(&self) -> usize {
        self.processes.iter().flatten().count()
    }

    pub fn start(&mut self, member: usize) -> Result<(), String> {
        assert!(self.processes[member].is_none(), "a node is started once");
        let spec = &self.specs[member];
        let process = MemberProcess::start(spec, &self.servers[member], self.output, self.orphan)
            .map_err(|error| format!("cannot start {}: {error}", spec.name))?;
        self.processes[member] = Some(process);
        if let Some(links) = &self.links {
            links.set_processes(self.process_ids());
        }
        Ok(())
    }

    pub fn start_all(&mut self) -> Result<(), String> {
        for member in 0..self.len() {
            if self.processes[member].is_none() {
                self.start(member)?;
            }
        }
        Ok(())
    }

    /// Kills these members at the same time (SIGKILL), and waits until they have ended.
    pub async fn kill(&mut self, members: &[usize]) -> Result<(), String> {
        let failed = |error| format!("cannot kill: {error}");
        for member in members {
            if let Some(process) = &mut self.processes[*member] {
                process.kill_at_once().map_err(failed)?;
            }
        }
        for member in members {
            if let Some(mut process) = self.processes[*member].take() {
                process.wait().await.map_err(failed)?;
            }
        }
        Ok(())
    }

    pub fn signal(&self, member: usize, signal: Signal) -> Result<(), String> {
        let Some(process) = &self.processes[member] else { return Ok(()) };
        process.signal(signal).map_err(|error| format!("cannot signal: {error}"))
    }

    /// Stops one member and waits for its end. Fails if it did not end properly.
    pub async fn stop_one(&mut self, member: usize) -> Result<(), String> {
        let Some(mut process) = self.processes[member].take() else { return Ok(()) };
        let ended = process.stop().await;
        how_it_ended(&self.specs[member], &self.servers[member], ended)
    }

    /// Stops all members and waits for their end. Names those that did not end properly.
    pub async fn stop(&mut self) -> Result<(), String> {
        let mut complaints = Vec::new();
        // All at the same time, so that the last one does not try to transfer its leadership.
        for process in self.processes.iter().flatten() {
            if let Err(error) = process.signal(Signal::TERM) {
                complaints.push(error.to_string());
            }
        }
        let members = self.specs.iter().zip(&self.servers);
        for ((spec, server), process) in members.zip(&mut self.processes) {
            let Some(mut process) = process.take() else { continue };
            match process.stop().await {
                // It was still starting, and did not listen for the signal yet.
                Ok(status) if status.signal() == Some(Signal::TERM.as_raw()) => {}
                ended => complaints.extend(how_it_ended(spec, server, ended).err()),
            }
        }
        if complaints.is_empty() { Ok(()) } else { Err(complaints.join("; ")) }
    }

    /// Finds members that ended by themselves. Returns their numbers and how they ended.
    pub fn reap(&mut self) -> Vec<(usize, String)> {
        let mut ended = Vec::new();
        for (member, slot) in self.processes.iter_mut().enumerate() {
            let Some(process) = slot else { continue };
            let how = match process.ended() {
                Ok(None) => continue,
                Ok(Some(status)) => status.to_string(),
                Err(error) => error.to_string(),
            };
            *slot = None;
            ended.push((member, how));
        }
        ended
    }

    /// Waits until a member knows a leader and serves linearizable reads.
    pub async fn await_ready(&mut self, member: usize, within: Duration) -> Result<(), String> {
        let give_up = Instant::now() + within;
        let mut last = "it never answered".to_owned();
        while Instant::now() < give_up {
            let address = self.specs[member].addresses.etcd();
            let readiness = match self.servers[member] {
                Server::Lab { .. } => is_lab_ready(address).await,
                // Its passwords are not known here, and the admin port needs none.
                _ if self.specs[member].is_isolated() => {
                    has_caught_up(&self.specs[member].addresses.admin).await
                }
                _ => is_ready(&self.access, address, self.running()).await,
            };
            match readiness {
                Ok(()) => return Ok(()),
                Err(why) => last = why,
            }
            let reaped = self.reap();
            if let Some((_, how)) = reaped.iter().find(|(ended, _)| *ended == member) {
                return Err(format!("{} ended with {how}", self.describe(member)));
            }
            // It may have ended while another member was waited for.
            if self.processes[member].is_none() {
                return Err(format!("{} has ended", self.describe(member)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(format!("{} is not ready after {within:?}: {last}", self.describe(member)))
    }

    /// Waits until every member is ready.
    pub async fn await_all_ready(&mut self, within: Duration) -> Result<(), String> {
        for member in 0..self.len() {
            self.await_ready(member, within).await?;
        }
        Ok(())
    }

    /// Waits until every running member accepts leases, users and changes of members. The cluster
    /// accepts them once it knows that all members support them. That needs one more command after
    /// the members are ready, and each member applies it in its own time.
    ///
    /// # Errors
    /// One sentence: a member does not accept them, or has ended.
    pub async fn await_all_capable(&mut self, within: Duration) -> Result<(), String> {
        let give_up = Instant::now() + within;
        for member in 0..self.len() {
            while let Some(process) = &mut self.processes[member] {
                if let Ok(Some(status)) = process.ended() {
                    return Err(format!("{} ended with {status}", self.describe(member)));
                }
                let address = self.specs[member].addresses.etcd();
                match is_capable(&self.access, address).await {
                    Ok(()) => break,
                    Err(why) if Instant::now() >= give_up => {
                        let who = self.describe(member);
                        return Err(format!("{who} takes no leases after {within:?}: {why}"));
                    }
                    Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        }
        Ok(())
    }

    /// The member that reports to be the leader, if there is one.
    pub async fn leader(&self) -> Option<usize> {
        let mut newest = None;
        for (member, spec) in self.specs.iter().enumerate() {
            if self.processes[member].is_none() {
                continue;
            }
            let address = spec.addresses.etcd();
            let client = MemberClient::connect_by(&self.access, address, LOOK_TIMEOUT).await;
            let Ok(client) = client else { continue };
            let Ok(status) = client.status().await else { continue };
            let own = status.header.as_ref().map_or(0, |header| header.member_id);
            // A deposed leader may not know that yet, so the newest term counts.
            if status.leader == own && own != 0 {
                newest = newest.max(Some((status.raft_term, member)));
            }
        }
        newest.map(|(_, member)| member)
    }

    /// Adds the last lines of the member's log, which may have the reason.
    pub(crate) fn with_log(&self, member: usize, error: String) -> String {
        let path = self.spec(member).data_dir.with_extension("log");
        let log = std::fs::read_to_string(path).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let knew = lines.last().is_some_and(|line| line.starts_with("quorate: "));
        let shown = if knew { 1 } else { LOG_LINES_SHOWN };
        let last = &lines[lines.len().saturating_sub(shown)..];
        last.iter().fold(error, |text, line| format!("{text}\n  {line}"))
    }

    /// The member's name, and the path of its log if it has one.
    pub fn describe(&self, member: usize) -> String {
        let spec = &self.specs[member];
        match self.output {
            Output::Inherited => spec.name.clone(),
            Output::LogFile => {
                format!("{} (log: {})", spec.name, spec.data_dir.with_extension("log").display())
            }
        }
    }
}

/// Fails if a member that was asked to stop did not end properly.
fn how_it_ended(
    spec: &MemberSpec,
    server: &Server,
    ended: std::io::Result<ExitStatus>,
) -> Result<(), String> {
    match ended {
        Ok(status) if status.success() => Ok(()),
        // It ended by itself, just when it was asked to.
        Ok(_) if spec.is_removed() => Ok(()),
        // Stock etcd ends by the signal itself.
        Ok(status) if server.ends_by_signal() && status.signal().is_some() => Ok(()),
        Ok(status) => Err(format!("{} ended with {status}", spec.name)),
        Err(error) => Err(format!("{}: {error}", spec.name)),
    }
}

/// Whether the member at `address` accepts what the oldest version does not support. The check uses
/// a lease id that does not exist.
async fn is_capable(access: &ClientAccess, address: &str) -> Result<(), String> {
    let client = MemberClient::connect_by(access, address, LOOK_TIMEOUT).await?;
    match client.revoke_lease(i64::MAX).await {
        Err(CallError::Refused(why)) if !why.contains("not capable") => Ok(()),
        Ok(()) => Ok(()),
        Err(error) => {
            // A learner leaves this to the voters.
            let status = client.status().await.map_err(|error| error.to_string())?;
            if status.is_learner { Ok(()) } else { Err(error.to_string()) }
        }
    }
}

/// Whether the lab's node at `address` has recovered, and gets a read answered.
async fn is_lab_ready(address: &str) -> Result<(), String> {
    let mut connection = RedisConnection::open(address).await?;
    for command in [&["PING"][..], &["GET", "ready"]] {
        if let Answer::Refused(why) = connection.ask(command).await? {
            return Err(why);
        }
    }
    Ok(())
}

/// Whether the member at `address` can serve clients. It need not know members that never started
/// or run elsewhere.
async fn is_ready(access: &ClientAccess, address: &str, running: usize) -> Result<(), String> {
    let client = MemberClient::connect_by(access, address, LOOK_TIMEOUT).await?;
    let status = client.status().await.map_err(|error| error.to_string())?;
    if status.leader == 0 {
        return Err("it knows no leader".to_owned());
    }
    // A learner serves no linearizable reads.
    if !status.is_learner {
        client.get(b"\0ready").await.map_err(|error| error.to_string())?;
    }
    let members = client.members().await.map_err(|error| error.to_string())?;
    let heard_of = members.iter().filter(|member| !member.client_ur_ls.is_empty());
    if heard_of.count() < running {
        return Err("it has not heard of every node yet".to_owned());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[tokio::test]
    async fn a_cluster_stops_without_complaint_while_a_member_starts() {
        let root = std::env::temp_dir().join(format!("quorate-starting-{}", std::process::id()));
        let binary = root.join("slow-start");
        std::fs::create_dir_all(&root).expect("made");
        std::fs::write(&binary, "#!/bin/sh\nexec sleep 60\n").expect("written");
        std::fs::set_permissions(&binary, PermissionsExt::from_mode(0o700)).expect("executable");
        let free = || "127.0.0.1:0".to_owned();
        let addresses = MemberAddresses { clients: vec![free()], peer: free(), admin: free() };
        let server = Server::Quorate { binary, options: Vec::new() };
        let mut cluster = LocalCluster::new(server, vec![addresses], &root, Output::Inherited);
        cluster.start_all().expect("started");
        let stopped = cluster.stop().await;
        std::fs::remove_dir_all(&root).expect("the test's own directory");
        assert_eq!(stopped, Ok(()));
    }
}
