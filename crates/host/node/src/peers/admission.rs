//! Admission: a member answers a node with an empty directory, and adds it or removes its former
//! self on request.
//!
//! Invariant: a caller changes only the member at an address for which its certificate is valid,
//! and only if this node has `accept-joins`. Not here: what the caller asks for
//! (`peer::Applicant`).

use super::Network;
use super::handshake::{HandshakeError, Talk, failed};
use crate::audit::{Actor, Outcome};
use crate::clients::tls::is_valid_for;
use crate::config::listen_url;
use bytes::BytesMut;
use clocks::NodeId;
use cluster::MembershipCommand;
use peer::{Answer, Frame, JoinAction, JoinReply, JoinRequest, MemberView, Refusal, RefusalReason};
use std::sync::Arc;
use std::time::Duration;

/// How long a caller waits for its change; shorter than a handshake. The change goes on afterwards.
const CHANGE_WAIT: Duration = Duration::from_secs(2);

/// Answers a request. `words` has the preamble, unless that was sent already.
pub(super) async fn answer(
    network: &Arc<Network>,
    frame: Frame,
    talk: &mut Talk,
    mut words: BytesMut,
) -> Result<(), HandshakeError> {
    let request = JoinRequest::decode(frame).map_err(failed)?;
    let reply = match request.action {
        JoinAction::Probe => view(network, network.directory.settle()).await,
        JoinAction::Remove(_) | JoinAction::Add { .. } => {
            match change(network, &request, talk).await {
                Ok(()) => view(network, async { Ok(()) }).await,
                Err(why) => Err(why),
            }
        }
    };
    match reply {
        Ok(view) => JoinReply::Member(view).encode(&mut words),
        Err(text) => Refusal { reason: RefusalReason::NotAMember, text }.encode(&mut words),
    }
    talk.say(words).await
}

async fn view(
    network: &Network,
    settle: impl Future<Output = Result<(), String>>,
) -> Result<MemberView, String> {
    let directory = &network.directory;
    let (settled, health) = tokio::join!(settle, directory.health());
    let cluster = Answer {
        cluster_id: network.local.cluster,
        cluster_feature_level: directory.feature_level(),
        members: directory.members(),
    };
    Ok(MemberView {
        cluster,
        is_current: settled.is_ok(),
        accepts_joins: network.local.accepts_joins,
        founders: directory.founders(),
        connected: connected(network).collect(),
        health: health?,
    })
}

async fn change(network: &Arc<Network>, request: &JoinRequest, talk: &Talk) -> Result<(), String> {
    let JoinRequest { id, name, address, action } = request.clone();
    let (command, action) = match action {
        JoinAction::Remove(former) => {
            (MembershipCommand::Remove { id: former }, format!("remove node {former} at {address}"))
        }
        _ => {
            let learner = action == JoinAction::Add { learner: true };
            let action = format!("add node {id} at {address}");
            (MembershipCommand::Add { id, peer_addresses: vec![address], learner }, action)
        }
    };
    let actor = Actor::new("peer", &name, talk.stream().peer());
    check(network, request, talk).inspect_err(|why| actor.denied(&action, why))?;
    let Ok(turn) = Arc::clone(&network.admissions).try_lock_owned() else {
        return Err("another node is being added or removed".to_owned());
    };
    let network = Arc::clone(network);
    let changing = tokio::spawn(async move {
        let (_turn, attempt) = (turn, actor.attempts(&action));
        let changed = network.directory.change(command).await;
        match &changed {
            Ok(()) => attempt.end(Outcome::Ok, ""),
            Err(why) => attempt.end(Outcome::Failed, why),
        }
        changed
    });
    let changed = tokio::time::timeout(CHANGE_WAIT, changing).await;
    changed.ok().and_then(Result::ok).unwrap_or_else(|| Err("the change is under way".to_owned()))
}

fn check(network: &Network, request: &JoinRequest, talk: &Talk) -> Result<(), String> {
    let address = &request.address;
    if !network.local.accepts_joins {
        return Err("this node does not have accept-joins".to_owned());
    }
    listen_url::check_bare(address)?;
    let certificate = talk.stream().certificate().ok_or("joining needs a peer certificate")?;
    if !is_valid_for(certificate, listen_url::host(address)) {
        return Err(format!("the certificate shown is not valid for {address}"));
    }
    let JoinAction::Remove(former) = request.action else { return Ok(()) };
    if !network.directory.addresses(former).contains(address) {
        return Err(format!("node {former} is not at {address}"));
    }
    if former == network.local.id || connected(network).any(|member| member == former) {
        return Err(format!("node {former} still runs"));
    }
    Ok(())
}

fn connected(network: &Network) -> impl Iterator<Item = NodeId> {
    let peers = network.peers().clone().into_values();
    peers.filter(|peer| peer.meters.connected_for().is_some()).map(|peer| peer.id)
}
