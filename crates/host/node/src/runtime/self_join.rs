//! The first start with `--initial-cluster-state auto`: the node applies until it has an identity.
//!
//! Meanwhile its admin port and its client ports say what it waits for. Not here: the decisions
//! (`peer::Applicant`).

use super::NodeSeat;
use super::first_start::{Standing, record_joined};
use crate::clients::not_ready;
use crate::config::{INITIAL_MEMBERS_MAX, NodeConfig};
use crate::metrics::admin;
use crate::monotonic_now;
use crate::peers::application::Application;
use crate::service::Service;
use crate::storage::directory_identity::{DirectoryIdentity, KnownMember};
use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use peer::{Applicant, ApplicantSettings, JoinAction, Step};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Pause between two rounds.
const PAUSE: Duration = Duration::from_millis(400);
/// How often the log repeats why the node waits.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// Blocks until the node has its place, and records it in the directory.
pub(super) fn apply(
    config: &NodeConfig,
    seat: &mut NodeSeat,
    services: &[Service],
) -> Result<(DirectoryIdentity, Standing), String> {
    let (id, mut recorded) = seat.directory.applicant()?;
    let mut applicant = Applicant::new(id, settings(config), monotonic_now());
    applicant.remember(recorded.clone());
    let application = Application::new(applicant, seat.ports.members.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start a runtime: {error}"))?;
    let step = runtime.block_on(async {
        let (reason, told) = watch::channel("this node looks for its cluster".to_owned());
        let serving = serve(config, seat, services, &application, &told);
        let _serving = serving.map_err(|error| format!("cannot share a socket: {error}"))?;
        let record = |learned: BTreeSet<String>| {
            if learned != recorded {
                seat.directory.record_applicant(id, &learned)?;
                recorded = learned;
            }
            Ok(())
        };
        find_place(&application, &reason, record).await
    });
    // The node must not tell another one that it is empty once it has decided.
    runtime.shutdown_background();
    match step? {
        Step::Found { cluster, founders } => {
            tracing::info!("founding cluster {cluster:x} as node {id}");
            let founder = |(id, address)| KnownMember { id, address, is_founder: true };
            let founders = founders.into_iter().map(founder).collect();
            Ok((seat.directory.record(cluster, id, founders)?, Standing::Voter))
        }
        Step::Join { cluster, own, members } => {
            record_joined(&mut seat.directory, cluster, &own, &members)
        }
        Step::Send { .. } | Step::Wait(_) => unreachable!("these steps lead to another round"),
    }
}

fn settings(config: &NodeConfig) -> ApplicantSettings {
    let listed = config.cluster.members.iter().map(|it| (it.name.clone(), it.address.clone()));
    ApplicantSettings {
        name: config.name.clone(),
        address: config.own_peer_address().to_owned(),
        listed: listed.collect(),
        hash: config.cluster.id,
        feature_level: config.feature_level,
        founders_max: INITIAL_MEMBERS_MAX,
    }
}

/// Returns the step that gives the node an identity. `record` stores the members' addresses.
async fn find_place(
    application: &Application,
    reason: &watch::Sender<String>,
    mut record: impl FnMut(BTreeSet<String>) -> Result<(), String>,
) -> Result<Step, String> {
    let mut logged = Instant::now();
    loop {
        let step = application.round().await;
        record(application.learned())?;
        let why = match step {
            step @ (Step::Found { .. } | Step::Join { .. }) => return Ok(step),
            Step::Wait(why) => why,
            Step::Send { to, request } => {
                let change = match request.action {
                    JoinAction::Remove(former) => format!("remove its former self, node {former}"),
                    _ => "add it".to_owned(),
                };
                match application.send(&to, &request).await {
                    Ok(_) => {
                        tracing::info!("this node has had {to} {change}");
                        continue;
                    }
                    Err(why) => format!("it has asked {to} to {change}: {why}"),
                }
            }
        };
        let why = format!("this node has an empty directory, and waits: {why}");
        if *reason.borrow() != why || logged.elapsed() >= REMINDER_INTERVAL {
            tracing::warn!("{why}");
            logged = Instant::now();
        }
        reason.send_replace(why);
        sleep(PAUSE).await;
    }
}

/// Answers on all ports until the result is dropped.
fn serve(
    config: &NodeConfig,
    seat: &NodeSeat,
    services: &[Service],
    application: &Application,
    reason: &watch::Receiver<String>,
) -> io::Result<JoinSet<()>> {
    let shared = |it: &std::net::TcpListener| tokio::net::TcpListener::from_std(it.try_clone()?);
    let mut serving = JoinSet::new();
    for listener in &seat.listeners.peer {
        serving.spawn(application.clone().listen(shared(listener)?));
    }
    let told = reason.clone();
    let waits =
        move || std::future::ready((StatusCode::SERVICE_UNAVAILABLE, told.borrow().clone() + "\n"));
    let routes = Router::new().route("/livez", get(async || "ok\n")).fallback(waits);
    for listener in &seat.listeners.admin {
        serving.spawn(admin::accept(shared(listener)?, routes.clone()));
    }
    let limit = crate::ConnectionLimit::of_process();
    for face in services.iter().flat_map(|service| &service.faces) {
        let Some(bound) = seat.faces.get(face.name()) else { continue };
        for port in bound.ports(config, &seat.ports.clients, &limit)? {
            serving.spawn(not_ready::turn_away(Arc::clone(face), port, reason.clone()));
        }
    }
    Ok(serving)
}
