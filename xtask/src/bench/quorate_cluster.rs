//! Quorate in a benchmark beside Redis or PostgreSQL: one node or three, and which of them the
//! clients talk to.
//!
//! A follower asks the leader for each read barrier and forwards each write. So clients of "the
//! first node" would get either figure by chance.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use super::bulk_data::{BulkData, create_bucket};
use super::load_balancer::LoadBalancer;
use super::turns::{self, Options};
use crate::suites::client_cluster::{AnnouncedMember, ClientCluster};
use crate::suites::shell::output;

pub(super) const ONE_NODE: &str = "Quorate, one node";
/// It already holds rows, objects and records, which share the engine with the measured data.
pub(super) const USED_NODE: &str = "Quorate, one node with other data";
pub(super) const AT_LEADER: &str = "Quorate, three nodes, at the leader";
pub(super) const AT_FOLLOWER: &str = "Quorate, three nodes, at a follower";
/// Behind a load balancer, whose CPU time does not count: it runs on the application's machine.
pub(super) const ROUND_ROBIN: &str = "Quorate, three nodes, round robin";

/// The protocol that is measured.
#[derive(Clone, Copy)]
pub(super) enum Protocol {
    Postgres,
    Redis,
}

impl Protocol {
    /// What its group holds, as `quorate shards` says it.
    fn group(self) -> &'static str {
        match self {
            Protocol::Postgres => "tables",
            Protocol::Redis => "structures",
        }
    }

    fn address(self, member: &AnnouncedMember) -> Option<&str> {
        match self {
            Protocol::Postgres => member.postgres.as_deref(),
            Protocol::Redis => member.redis.as_deref(),
        }
    }
}

pub(super) struct QuorateCluster {
    pub(super) cluster: ClientCluster,
    balancer: Option<LoadBalancer>,
    binary: PathBuf,
    /// One of the names above.
    name: &'static str,
    protocol: Protocol,
}

impl QuorateCluster {
    pub(super) fn is_called(name: &str) -> bool {
        [ONE_NODE, USED_NODE, AT_LEADER, AT_FOLLOWER, ROUND_ROBIN].contains(&name)
    }

    /// Starts it without data.
    pub(super) fn start(
        name: &'static str,
        protocol: Protocol,
        options: &Options,
        directory: &Path,
    ) -> Result<QuorateCluster, String> {
        let nodes = if [ONE_NODE, USED_NODE].contains(&name) { "1" } else { "3" };
        let cluster = turns::start_quorate(options, nodes, directory)?;
        let nodes = Vec::from_iter(cluster.members.iter().filter_map(|one| protocol.address(one)));
        let balance = || LoadBalancer::start(&nodes, options.offset, directory);
        let balancer = (name == ROUND_ROBIN).then(balance).transpose()?;
        let binary = options.binary.clone();
        let quorate = QuorateCluster { cluster, balancer, binary, name, protocol };
        if name == USED_NODE {
            quorate.add_other_data(&BulkData::write(options)?)?;
        }
        Ok(quorate)
    }

    fn add_other_data(&self, data: &BulkData) -> Result<(), String> {
        let (node, name) = (&self.cluster.members[0], "other");
        self.create_bucket_and_topic(name)?;
        data.copy(turns::port_of(node.postgres.as_deref()), name)?;
        data.upload(turns::port_of(node.s3.as_deref()), name)?;
        data.produce(turns::port_of(node.kafka.as_deref()), name)?;
        self.move_into_tables()
    }

    pub(super) fn create_bucket_and_topic(&self, name: &str) -> Result<(), String> {
        create_bucket(turns::port_of(self.cluster.members[0].s3.as_deref()), name)?;
        self.ask(&["topics", "create", name]).map(drop)
    }

    /// The port that clients have to talk to now. The group must have been founded.
    pub(super) fn port(&self) -> Result<String, String> {
        match &self.balancer {
            Some(balancer) => Ok(balancer.port.clone()),
            None => Ok(turns::port_of(self.protocol.address(self.member()?)).to_owned()),
        }
    }

    fn member(&self) -> Result<&AnnouncedMember, String> {
        let (groups, holds) = (self.ask(&["shards", "--json"])?, self.protocol.group());
        let leader = leader_of(&groups, holds);
        let leader = leader.ok_or_else(|| format!("no node leads {holds}: {groups}"))?;
        let fits =
            |member: &&AnnouncedMember| (member.name == leader) != (self.name == AT_FOLLOWER);
        self.cluster.members.iter().find(fits).ok_or_else(|| format!("no node is named {leader}"))
    }

    /// Has every node write its buffers into tables, where most data of a running cluster lies.
    pub(super) fn move_into_tables(&self) -> Result<(), String> {
        self.ask(&["defrag"]).map(drop)
    }

    fn ask(&self, words: &[&str]) -> Result<String, String> {
        let endpoints = self.cluster.endpoints().join(",");
        output(Command::new(&self.binary).args(words).args(["--endpoints", &endpoints]))
    }
}

/// Runs a load at the port that `port` finds. A figure is void if that is another one afterwards.
pub(super) fn at_one_port<T>(
    port: impl Fn() -> Result<String, String>,
    load: impl FnOnce(&str) -> Result<T, String>,
) -> Result<T, String> {
    let before = port()?;
    let figure = load(&before)?;
    if port()? == before { Ok(figure) } else { Err("the leader changed under a load".to_owned()) }
}

/// The leader of the first group that holds this, from the output of `quorate shards --json`.
fn leader_of(groups: &str, holds: &str) -> Option<String> {
    let groups: Vec<Value> = serde_json::from_str(groups).ok()?;
    let group = groups.iter().find(|group| group["holds"] == holds)?;
    group["leader"].as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_that_of_the_measured_group() {
        let groups = r#"[{"holds":"keys","leader":"n1"},{"holds":"structures","leader":"n3"},
                         {"holds":"tables","leader":null}]"#;
        let leaders = ["structures", "tables", "topics"].map(|holds| leader_of(groups, holds));
        assert_eq!(leaders, [Some("n3".to_owned()), None, None]);
    }
}
