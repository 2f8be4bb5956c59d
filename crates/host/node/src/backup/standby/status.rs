//! The admin port of a standby: its report, its metrics and health checks. No request changes
//! anything. It has a thread of its own, since replay blocks the other.

use crate::backup::archiving::without_addresses;
use crate::clients::tls::CertificateRotation;
use crate::metrics::admin::accept;
use crate::peers::tls_client;
use crate::{MetricFamily, NodeConfig, monotonic_now, wall_now};
use archive::{CutName, Keys, Standby, Step};
use archive_store::Location;
use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use clocks::{Monotonic, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A primary without writes stores a cut each minute.
const CUT_AGE_SECONDS_MAX: f64 = 120.0;

/// What a node of a standby says at `/status`. Fields are only added.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StandbyReport {
    pub name: String,
    /// The names of all nodes of the standby.
    pub nodes: Vec<String>,
    pub state: StandbyState,
    /// The location of the followed archive, and the URL of its store if the settings give one.
    /// The report needs no login, so these are empty until [`StandbyReport::reveal`].
    pub standby_of: String,
    pub endpoint: Option<String>,
    /// Both, encrypted with the archive's key. 0.7.0 reports them in clear instead.
    #[serde(default)]
    pub hidden_address: String,
    /// The ids of the standby and of the followed cluster, hexadecimal. Empty until that is found.
    pub standby: String,
    pub cluster: String,
    /// The last cut that the node has applied.
    pub cut: Option<CutName>,
    /// The last cut that the node has on its disk, so that it outlasts a crash.
    #[serde(default)]
    pub durable_cut: Option<CutName>,
    /// The node has all that the archive had this long ago. At first, the time since its start.
    pub lag_seconds: f64,
    pub problem: Option<String>,
    /// The age of `cut`. 0.6.0 does not report it.
    #[serde(default)]
    pub cut_age_seconds: Option<f64>,
    /// If the Raft groups are spread: the sets of nodes that hold a group at `cut`.
    #[serde(default)]
    pub holders: BTreeSet<BTreeSet<String>>,
}

impl StandbyReport {
    /// Fills in the archive's address, if these keys can read it.
    pub fn reveal(&mut self, keys: &Keys) {
        let address = keys.reveal(&self.hidden_address);
        if let Some(address) = address.and_then(|json| serde_json::from_str(&json).ok()) {
            (self.standby_of, self.endpoint) = address;
        }
    }

    /// A failover would lose the writes of this many seconds, if there were any.
    #[must_use]
    pub fn cut_age(&self) -> Option<f64> {
        let by_date = |cut: CutName| wall_now().0.saturating_sub(cut.time_ms) as f64 / 1000.0;
        self.cut_age_seconds.or(self.cut.map(by_date))
    }

    /// The age of its cut, if the node follows an archive that gets no cuts any more.
    #[must_use]
    pub fn stale_age(&self) -> Option<f64> {
        let follows = self.state == StandbyState::Following && self.problem.is_none();
        self.cut_age().filter(|age| follows && *age > CUT_AGE_SECONDS_MAX)
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StandbyState {
    /// It has not reached the newest cut since its start.
    #[default]
    Copying,
    Following,
    Promoting,
    /// Another standby was promoted.
    Superseded,
}

#[derive(Clone)]
pub(super) struct Status(Arc<Mutex<Known>>);

struct Known {
    report: StandbyReport,
    /// The archive's location, and its store's URL.
    address: (String, Option<String>),
    names: BTreeMap<NodeId, String>,
    caught_up: Monotonic,
    /// When the node has reached its cut, or has started with it.
    cut_since: Monotonic,
    /// With the node's peer address. No peer tries the certificate before the promotion.
    peer_tls: Option<(Arc<CertificateRotation>, String)>,
}

impl Known {
    /// The next step reports an engine that cannot be read.
    fn note_holders(&mut self, standby: &Standby<'_>) {
        let names = |ids: Vec<NodeId>| ids.iter().map(|id| self.names[id].clone()).collect();
        self.report.holders =
            standby.holders().unwrap_or_default().into_values().map(names).collect();
    }
}

impl Status {
    pub(super) fn new(
        config: &NodeConfig,
        location: &Location,
        peer_tls: Option<Arc<CertificateRotation>>,
    ) -> Status {
        let endpoint = match location {
            Location::Bucket { endpoint, .. } => endpoint.clone(),
            Location::Directory(_) => None,
        };
        let (name, address) = (config.name.clone(), (location.to_string(), endpoint));
        let members = &config.cluster.members;
        let own = members.iter().find(|member| member.name == name && members.len() > 1);
        let peer_tls = peer_tls.zip(own.map(|own| own.address.clone()));
        let nodes: Vec<_> = members.iter().map(|member| member.name.clone()).collect();
        let names = config.cluster.ids.iter().copied().zip(nodes.clone()).collect();
        let report = StandbyReport { name, nodes, ..StandbyReport::default() };
        let now = monotonic_now();
        Status(Arc::new(Mutex::new(Known {
            report,
            address,
            names,
            caught_up: now,
            cut_since: now,
            peer_tls,
        })))
    }

    /// Serves until the process ends.
    pub(super) fn serve(&self, listeners: Vec<TcpListener>) -> std::io::Result<()> {
        let routes = Router::new()
            .route("/status", get(report))
            .route("/metrics", get(metrics))
            .route("/livez", get(async || "ok\n"))
            .fallback(async || (StatusCode::SERVICE_UNAVAILABLE, "this node is a standby\n"))
            .with_state(self.clone());
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        for listener in listeners {
            let _context = runtime.enter();
            runtime.spawn(accept(tokio::net::TcpListener::from_std(listener)?, routes.clone()));
        }
        let serve = move || runtime.block_on(std::future::pending::<()>());
        std::thread::Builder::new().name("admin".to_owned()).spawn(serve).map(drop)
    }

    /// From now on, holders of these keys can read the archive's address in the report.
    pub(super) fn hide_address(&self, keys: &Keys, nonce: [u8; 12]) {
        let mut known = self.known();
        let address = serde_json::to_string(&known.address).expect("strings are JSON");
        known.report.hidden_address = keys.hide(&address, nonce);
    }

    pub(super) fn on_opened(&self, standby: &Standby<'_>, cluster: u64) {
        let mut known = self.known();
        known.note_holders(standby);
        let report = &mut known.report;
        [report.standby, report.cluster] = [standby.id(), cluster].map(|id| format!("{id:016x}"));
        (report.cut, report.durable_cut) = (standby.reached(), standby.reached());
        let from = report.cut.map_or("its bases".to_owned(), |cut| cut.to_string());
        tracing::info!("standby {} follows cluster {} from {from}", report.standby, report.cluster);
    }

    pub(super) fn on_step(&self, step: &Step, standby: &Standby<'_>, begun: Monotonic) {
        let state = match step {
            Step::Following => StandbyState::Following,
            Step::Chosen { .. } => StandbyState::Promoting,
            Step::Superseded(other) => {
                self.set_problem(Some(format!(
                    "another standby, {other:016x}, was promoted: follow the new primary's \
                     archive, with an empty data directory"
                )));
                StandbyState::Superseded
            }
        };
        let (mut known, cut) = (self.known(), standby.reached());
        if known.report.cut != cut {
            known.note_holders(standby);
            known.cut_since = monotonic_now();
        }
        (known.report.state, known.report.cut, known.caught_up) = (state, cut, begun);
    }

    pub(super) fn cut_since(&self) -> (Option<CutName>, Monotonic) {
        let known = self.known();
        (known.report.cut, known.cut_since)
    }

    pub(super) fn on_flushed(&self, cut: Option<CutName>) {
        self.known().report.durable_cut = cut;
    }

    /// Logs each change.
    pub(super) fn set_problem(&self, problem: Option<String>) {
        let before = std::mem::replace(&mut self.known().report.problem, problem.clone());
        match (before, problem) {
            (Some(before), None) => tracing::info!("standby: resolved: {before}"),
            (before, Some(now)) if before.as_ref() != Some(&now) => {
                tracing::warn!("standby: {now}")
            }
            _ => {}
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn report(&self) -> StandbyReport {
        let (mut report, peer_tls) = {
            let (known, now) = (self.known(), monotonic_now());
            // A clock that is behind must not make an old cut look new.
            let unchanged = now.since(known.cut_since).as_secs_f64();
            let cut_age_seconds = known.report.cut_age().map(|age| age.max(unchanged));
            let lag_seconds = now.since(known.caught_up).as_secs_f64();
            let hidden = |problem: &String| {
                without_addresses(&problem.replace(&known.address.0, "the archive"))
            };
            let problem = known.report.problem.as_ref().map(hidden);
            let report =
                StandbyReport { lag_seconds, cut_age_seconds, problem, ..known.report.clone() };
            (report, known.peer_tls.clone())
        };
        if let Some((tls, address)) = peer_tls.filter(|_| report.problem.is_none()) {
            report.problem = tls_client::check_own(&tls, &address).await.err();
        }
        report
    }
}

async fn report(State(status): State<Status>) -> impl IntoResponse {
    let report = status.report().await;
    let json = serde_json::to_string_pretty(&report);
    ([(header::CONTENT_TYPE, "application/json")], json.expect("numbers and strings are JSON"))
}

async fn metrics(State(status): State<Status>) -> String {
    let mut text = String::new();
    render_metrics(Some(&status.report().await), &mut text);
    text
}

/// Nodes that are no standby have no samples.
pub(crate) fn render_metrics(report: Option<&StandbyReport>, text: &mut String) {
    let mut gauge = |name, help, value: Option<f64>| {
        let mut gauge = MetricFamily::gauge(text, name, help);
        value.into_iter().for_each(|value| gauge.sample(&[], value));
    };
    let help = "This standby has all that the archive had this long ago.";
    gauge("quorate_standby_lag_seconds", help, report.map(|it| it.lag_seconds));
    let help = "Age of the last cut that this standby has applied.";
    gauge("quorate_standby_cut_age_seconds", help, report.and_then(StandbyReport::cut_age));
    let help = "1 while this standby has a problem that quorate standby status names.";
    gauge("quorate_standby_problems", help, report.map(|it| u8::from(it.problem.is_some()).into()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_is_stale_after_two_minutes_by_either_clock() {
        let stale_age = |dated_ms: u64, cut_age_seconds| {
            let cut = Some(CutName { number: 1, time_ms: wall_now().0 - dated_ms, manifest: 1 });
            let state = StandbyState::Following;
            StandbyReport { state, cut, cut_age_seconds, ..StandbyReport::default() }.stale_age()
        };
        assert_eq!([stale_age(0, None), stale_age(0, Some(61.0))], [None, None]);
        assert_eq!(stale_age(0, Some(121.0)), Some(121.0));
        assert!(stale_age(121_000, None).is_some());
    }
}
