//! `quorate join`: adds this node to a running cluster and runs it.
//!
//! Once the data directory has an identity, this is the same as `quorate start`.

use std::sync::Arc;

use admin::cluster_admission::{Admission, admit};
use local_cluster::local_member::{self, LocalMember};
use local_cluster::port_plan::MemberAddresses;
use node::{Addresses, Node, NodeConfig, NodeSeat, Settings};

use super::{Binary, Failure, start};
use crate::arguments::JoinOptions;

/// Joins the cluster, unless an earlier call did, and runs the node.
pub(super) fn run(binary: &dyn Binary, options: JoinOptions) -> Result<(), Failure> {
    let JoinOptions { from, learner, replace, access, start } = options;
    let access = access.access()?;
    let stop_with_stdin = start.stop_with_stdin;
    let settings = start::settings(binary, start, Vec::new()).map_err(Failure::Usage)?;
    let alone = alone(&settings).map_err(Failure::Usage)?;
    let logging = binary.start_logging(&alone.observation.log, alone.log_level.as_deref());
    logging.map_err(Failure::Usage)?;
    let services = binary.services(&alone).map_err(Failure::Usage)?;
    let seat =
        NodeSeat::take(&alone, &services).map_err(|sentence| start::failure(&alone, sentence))?;
    let config = if seat.is_new() {
        let scheme = if alone.tls.members.is_some() { "https" } else { "http" };
        let wanted = Admission {
            access,
            from,
            name: alone.name.clone(),
            peer_url: format!("{scheme}://{}", alone.own_peer_address()),
            learner,
            replace,
        };
        let tell = |sentence: &str| eprintln!("quorate: {sentence}");
        let admitted = match super::on_one_thread(admit(&wanted, tell)) {
            Ok(admitted) => admitted,
            Err(refusal) => {
                seat.give_up();
                return Err(refusal);
            }
        };
        if let Some(note) = &admitted.note {
            eprintln!("quorate: {note}");
        }
        if admitted.learner {
            eprintln!(
                "{} joins as a learner: it receives everything and does not vote; to let it vote, \
                 once it is in sync: quorate member promote {:x}",
                alone.name, admitted.id
            );
        }
        let joining = Settings {
            initial_cluster: Some(admitted.initial_cluster),
            initial_cluster_state: Some("existing".to_owned()),
            ..settings
        };
        joining.resolve().map_err(Failure::Failed)?
    } else {
        alone
    };
    let node =
        seat.start(&config, services).map_err(|sentence| start::failure(&config, sentence))?;
    remember_addresses(&node, &config);
    node.leave_merges_unfinished();
    start::stop_or_exit_when_told(Arc::new(node.stopper().into()), stop_with_stdin)?;
    start::serve(node, &config)
}

/// Records the addresses, so that a `quorate dev` in the parent directory finds this member.
fn remember_addresses(node: &Node, config: &NodeConfig) {
    let Addresses { etcd, peer, admin } = node.addresses();
    let (clients, peer, admin) = (vec![etcd.to_string()], peer.to_string(), admin.to_string());
    let addresses = MemberAddresses { clients, peer, admin };
    let place = LocalMember { name: config.name.clone(), addresses };
    if let Err(sentence) = local_member::record(&config.data_dir, &place) {
        eprintln!("quorate: {sentence}");
    }
}

/// The node's own settings. The cluster tells the other members, so `initial-cluster` gives only
/// this node's address.
fn alone(settings: &Settings) -> Result<NodeConfig, String> {
    let config = settings.clone().resolve()?;
    let address = config.own_peer_address();
    let (host, _) = address.rsplit_once(':').unwrap_or((address, ""));
    if matches!(host, "0.0.0.0" | "[::]") {
        return Err(format!(
            "peer is {address}, at which no other machine can reach this node: give it the \
             address that the others shall use"
        ));
    }
    Ok(config)
}
