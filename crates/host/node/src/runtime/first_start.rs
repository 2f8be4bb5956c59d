//! First start: determines the identity of this member and records it in its data directory.
//!
//! The ids of a new cluster and its members are derived from the initial cluster. A member that
//! joins asks the others for its id, which was drawn when it was added. Later starts read the
//! record and ignore the initial cluster, as etcd does. Not here: the state `auto` (`self_join`).

use crate::clients::tls::CertificateRotation;
use crate::config::{ClusterState, InitialMember, NodeConfig};
use crate::peers::ask;
use crate::storage::data_directory::DataDirectory;
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use clocks::NodeId;
use peer::{Answer, DiscoveredMember, Question};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long to wait for the members to answer, and to learn that this one was added.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(200);

/// Whether this member assumes to have a vote until its own state says so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Voter,
    /// Refuses requests that need other members. A learner must not answer even one before its
    /// state tells that it is a learner.
    Learner,
}

impl Standing {
    /// Derived from the record alone. A member that joined, and stopped before its state listed it,
    /// counts as a learner.
    fn of(recorded: &DirectoryIdentity) -> Standing {
        let has_joined = !recorded.known.is_empty() && recorded.founders().is_empty();
        if has_joined { Standing::Learner } else { Standing::Voter }
    }
}

/// Reads the identity of this member, or determines and records it. Call it after everything else
/// that can refuse a first start.
pub(super) fn identify(
    config: &NodeConfig,
    tls: Option<&CertificateRotation>,
    directory: &mut DataDirectory,
) -> Result<(DirectoryIdentity, Standing), String> {
    if let Some(recorded) = directory.identity() {
        let recalled = recall(config, recorded.clone(), directory)?;
        let standing = Standing::of(&recalled);
        return Ok((recalled, standing));
    }
    match config.cluster_state {
        ClusterState::Unsaid | ClusterState::New => {
            let cluster = &config.cluster;
            let identity = directory.record(cluster.id, cluster.node, founders(config))?;
            Ok((identity, Standing::Voter))
        }
        ClusterState::Existing => join(config, tls, directory),
        ClusterState::Auto => unreachable!("`self_join` gives such a node its identity"),
    }
}

fn recall(
    config: &NodeConfig,
    mut recorded: DirectoryIdentity,
    directory: &DataDirectory,
) -> Result<DirectoryIdentity, String> {
    let settings = &config.cluster;
    let path = directory.path().display();
    // A member that joined may have replaced a founder at the same address.
    let has_joined = Standing::of(&recorded) == Standing::Learner;
    let has_taken_over = has_joined && recorded.own_address() == Some(config.own_peer_address());
    if recorded.cluster == settings.id && recorded.node != settings.node && !has_taken_over {
        return Err(format!(
            "the data directory {path} belongs to node {}, not to {}: nodes cannot share or \
             swap directories",
            recorded.node, settings.node
        ));
    }
    // With `auto`, the ids are random, so only the address tells whose directory this is.
    let is_owner = |it: &&InitialMember| Some(&*it.address) == recorded.own_address();
    if let Some(owner) = settings.members.iter().find(is_owner)
        && config.cluster_state == ClusterState::Auto
        && owner.name != config.name
    {
        return Err(format!(
            "the data directory {path} belongs to {}, not to {}: nodes cannot share or swap \
             directories",
            owner.name, config.name
        ));
    }
    if recorded.known.is_empty() {
        // Directories of format 1 do not record the founders.
        if recorded.cluster != settings.id {
            return Err(format!(
                "the data directory {path} belongs to cluster {:x} and was made by a version that \
                 left its founders to initial-cluster, which now tells of another cluster ({:x}): \
                 start it with the initial-cluster that it was founded with",
                recorded.cluster, settings.id
            ));
        }
        recorded.known = founders(config);
    }
    // A restored cluster has the listed members and an id of its own.
    let addresses = |founders: Vec<(NodeId, String)>| -> BTreeSet<String> {
        founders.into_iter().map(|(_, address)| address).collect()
    };
    let recorded_founders = addresses(recorded.founders());
    let founded_elsewhere = recorded.cluster != settings.id
        && !recorded_founders.is_empty()
        && recorded_founders != addresses(settings.founders());
    if founded_elsewhere && config.cluster_state == ClusterState::New {
        tracing::info!(
            "initial-cluster is not the one that cluster {:x} was founded with; it is ignored, \
             since {path} says who this node is",
            recorded.cluster
        );
    }
    Ok(recorded)
}

fn founders(config: &NodeConfig) -> Vec<KnownMember> {
    let founders = config.cluster.founders().into_iter();
    founders.map(|(id, address)| KnownMember { id, address, is_founder: true }).collect()
}

fn join(
    config: &NodeConfig,
    tls: Option<&CertificateRotation>,
    directory: &mut DataDirectory,
) -> Result<(DirectoryIdentity, Standing), String> {
    let own = vec![config.own_peer_address().to_owned()];
    let others: Vec<&str> = config
        .cluster
        .members
        .iter()
        .filter(|member| member.name != config.name)
        .map(|member| member.address.as_str())
        .collect();
    if others.is_empty() {
        return Err("initial-cluster must list nodes of the cluster to join".to_owned());
    }
    let question = Question { feature_level: config.feature_level, addresses: own };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start a runtime: {error}"))?;
    let answer = runtime.block_on(discover(tls, &question, &others))?;
    let member = answer.member_at(&question.addresses).expect("discovered");
    if member.has_started {
        return Err(already_started(member));
    }
    record_joined(directory, answer.cluster_id, member, &answer.members)
}

/// Records the identity of a member that was added to a cluster with these members.
pub(super) fn record_joined(
    directory: &mut DataDirectory,
    cluster: u64,
    member: &DiscoveredMember,
    members: &[DiscoveredMember],
) -> Result<(DirectoryIdentity, Standing), String> {
    let contact = |member: &DiscoveredMember| {
        let address = member.addresses.first()?.clone();
        Some(KnownMember { id: member.id, address, is_founder: false })
    };
    let known = members.iter().filter_map(contact).collect();
    let (standing, role) = match member.is_learner {
        true => (Standing::Learner, "a learner"),
        false => (Standing::Voter, "a voter"),
    };
    tracing::info!("joining cluster {cluster:x} as {role}, node {}", member.id);
    Ok((directory.record(cluster, member.id, known)?, standing))
}

/// Asks the listed members in turn until one of them knows this member.
async fn discover(
    tls: Option<&CertificateRotation>,
    question: &Question,
    others: &[&str],
) -> Result<Answer, String> {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let (mut strangers, mut complaints) = (Vec::new(), Vec::new());
        for address in others {
            match ask(tls, address, question).await {
                Ok(answer) if answer.member_at(&question.addresses).is_some() => return Ok(answer),
                Ok(_) => strangers.push(*address),
                Err(complaint) => complaints.push(format!("{address}: {complaint}")),
            }
        }
        if Instant::now() < give_up {
            tokio::time::sleep(PAUSE).await;
            continue;
        }
        if strangers.is_empty() {
            return Err(format!(
                "no node of the cluster to join answers: {}",
                complaints.join("; ")
            ));
        }
        let own = question.addresses.join(",");
        return Err(format!(
            "{} knows no node with the peer address {own}: add it first (quorate member add, or \
             quorate join, which does both)",
            strangers.join(", ")
        ));
    }
}

fn already_started(member: &DiscoveredMember) -> String {
    format!(
        "node {} ({:?}) has started before, with another data directory: what it promised is \
         lost with that; replace it (--initial-cluster-state auto, or quorate join --replace {})",
        member.id, member.name, member.id
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;
    use clocks::NodeId;
    use std::path::Path;

    fn config(directory: &Path, lines: &str) -> NodeConfig {
        let text = format!("data-dir = '{}'\n{lines}", directory.display());
        Settings::from_toml(&text, "test").expect("sound").resolve().expect("consistent")
    }

    fn identified(config: &NodeConfig) -> Result<DirectoryIdentity, String> {
        let directory = &mut DataDirectory::open(&config.data_dir)?;
        identify(config, None, directory).map(|(identity, _)| identity)
    }

    #[test]
    fn a_joined_member_is_a_learner_until_its_state_says_otherwise() {
        let known = |is_founder| KnownMember {
            id: NodeId(1),
            address: "10.0.0.1:2380".to_owned(),
            is_founder,
        };
        let standing = |known| {
            Standing::of(&DirectoryIdentity { cluster: 1, node: NodeId(1), directory: 1, known })
        };
        assert_eq!(standing(vec![known(false)]), Standing::Learner);
        assert_eq!(standing(vec![known(true)]), Standing::Voter);
        assert_eq!(standing(Vec::new()), Standing::Voter, "format 1 knew founders only");
    }

    const LIST: &str = "initial-cluster = 'n1=10.0.0.1:2380,n2=10.0.0.2:2380'\n";

    #[test]
    fn a_founder_stays_who_it_is_whatever_the_list_becomes() {
        let root = tempfile::tempdir().expect("a directory");
        let founding = config(root.path(), &format!("name = 'n1'\n{LIST}"));
        let first = identified(&founding).expect("new");
        assert_eq!((first.cluster, first.node), (founding.cluster.id, founding.cluster.node));
        assert_eq!(first.founders(), founding.cluster.founders());
        let grown = config(
            root.path(),
            "name = 'n1'\ninitial-cluster = 'n1=10.0.0.1:2380,n4=10.0.0.4:2380'\n\
             initial-cluster-state = 'existing'",
        );
        assert_eq!(identified(&grown), Ok(first.clone()));
        let unsaid = config(root.path(), "name = 'n1'\npeer = '10.0.0.1:2380'");
        assert_eq!(identified(&unsaid), Ok(first));
    }

    #[test]
    fn members_do_not_swap_directories() {
        let root = tempfile::tempdir().expect("a directory");
        let first = config(root.path(), &format!("name = 'n1'\n{LIST}"));
        let first = identified(&first).expect("new");
        let second = config(root.path(), &format!("name = 'n2'\n{LIST}"));
        let sentence = identified(&second).expect_err("another's directory");
        assert!(sentence.contains(&format!("belongs to node {}", first.node)), "{sentence}");
    }

    /// The settings of a replaced member still contain the cluster's first list of members.
    #[test]
    fn a_replacement_at_the_old_address_starts_with_the_old_list() {
        let root = tempfile::tempdir().expect("a directory");
        let founding = config(root.path(), &format!("name = 'n2'\n{LIST}"));
        let id = NodeId(0xa4);
        let own = KnownMember { id, address: "10.0.0.2:2380".to_owned(), is_founder: false };
        let mut directory = DataDirectory::open(root.path()).expect("new");
        let joined = directory.record(founding.cluster.id, id, vec![own]).expect("recorded");
        drop(directory);
        assert_eq!(identified(&founding), Ok(joined));
        let other = config(root.path(), &format!("name = 'n1'\n{LIST}"));
        identified(&other).expect_err("members do not swap directories");
    }

    #[test]
    fn a_directory_that_left_its_founders_to_the_list_needs_that_list() {
        let root = tempfile::tempdir().expect("a directory");
        let founding = config(root.path(), &format!("name = 'n1'\n{LIST}"));
        let (cluster, node) = (founding.cluster.id, founding.cluster.node);
        let mut directory = DataDirectory::open(root.path()).expect("new");
        directory.record(cluster, node, Vec::new()).expect("recorded");
        drop(directory);
        let found = identified(&founding).expect("the list that it was founded with");
        assert_eq!(found.founders(), founding.cluster.founders());
        let grown = "initial-cluster = 'n1=10.0.0.1:2380,n4=10.0.0.4:2380'";
        for state in ["new", "existing"] {
            let lines = format!("name = 'n1'\n{grown}\ninitial-cluster-state = '{state}'");
            let sentence = identified(&config(root.path(), &lines)).expect_err("another list");
            assert!(sentence.contains("that it was founded with"), "{sentence}");
        }
    }

    #[test]
    fn without_an_answer_a_member_gets_no_identity() {
        let root = tempfile::tempdir().expect("a directory");
        let lines = "name = 'n4'\ninitial-cluster-state = 'existing'\n\
                     initial-cluster = 'n4=127.0.0.1:1'";
        let alone = config(root.path(), lines);
        let sentence = identified(&alone).expect_err("no member answers");
        assert!(sentence.contains("must list nodes of the cluster to join"), "{sentence}");
        let directory = DataDirectory::open(root.path()).expect("it can be tried again");
        assert_eq!(directory.identity(), None);
    }
}
