//! The coordinator: runs at the leader of group 0, and keeps nothing durable.
//!
//! Its loops run side by side. `cutting` queues a cut each second, also while the store is away.
//! `publishing` has the logs uploaded and writes manifests. `bases` orders snapshots, `inspection`
//! looks for damage, and `reporting` tells the members how far the archive has come. A deposed
//! coordinator does no harm, since its manifest either continues the archive or is not created.

mod bases;
mod cutting;
mod draft;
mod handover;
mod inspection;
mod lineage;
mod publishing;
mod reporting;

pub(crate) use handover::fence_of;

use crate::archiver::Identity;
use crate::{Archiver, Damage, Error, Gather, Limits, Manifest};
use bases::WrittenBase;
use bytes::Bytes;
use clocks::{Monotonic, NodeId, Term};
use cutting::QueuedCut;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tasks::Host;
use tasks::join::first_of;
use tokio::sync::Notify;

/// Intervals of cuts for which a loop has to fail before operators hear of it.
const TOLERATED_INTERVALS: u32 = 3;
const RETENTION_INTERVAL: Duration = Duration::from_hours(1);

struct Coordinator<'a> {
    host: &'a dyn Host,
    archiver: &'a Archiver,
    term: Term,
    limits: Limits,
    state: Mutex<State>,
    has_cuts: Notify,
    /// Notified at each interval while there is a temporary write fence.
    has_fence: Notify,
}

#[derive(Default)]
struct State {
    /// `None` until the archive is read.
    head: Option<Arc<Head>>,
    /// Whether this coordinator may have created a manifest.
    has_written: bool,
    queue: VecDeque<QueuedCut>,
    /// The archive has all writes before this moment.
    complete_until: Option<Monotonic>,
    /// Bases that no manifest names yet, by group. `None` while one is being written.
    bases: BTreeMap<u32, Option<WrittenBase>>,
    /// Whether all members write with the same key.
    is_key_agreed: bool,
    /// Of the members that do not answer.
    missed_reports: BTreeMap<NodeId, u32>,
    failures: BTreeMap<Activity, Failure>,
    /// The latest that is known, repaired or not.
    damage: Option<Damage>,
}

/// The newest manifest.
struct Head {
    identity: Identity,
    manifest: Manifest,
    /// See `Archive::header`.
    header: Option<Bytes>,
    /// When this coordinator read or drafted it.
    since: Monotonic,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Activity {
    Cutting,
    Uploading,
    Publishing,
    Base { group: u32 },
    Reporting,
    Retention,
}

struct Failure {
    since: Monotonic,
    sentence: String,
    is_logged: bool,
}

/// Never ends.
pub(crate) async fn run(host: &dyn Host, archiver: &Archiver, term: Term, gather: &Gather) {
    let (limits, state, has_cuts) = (archiver.settings.limits, Mutex::default(), Notify::new());
    let own =
        Coordinator { host, archiver, term, limits, state, has_cuts, has_fence: Notify::new() };
    let archiving = first_of(own.take_cuts(gather), first_of(own.publish(), own.order_bases()));
    let maintenance = first_of(own.expire(), own.inspect());
    Box::pin(first_of(archiving, first_of(own.report(), maintenance))).await;
}

impl Coordinator<'_> {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn head(&self) -> Option<Arc<Head>> {
        self.state().head.clone()
    }

    /// Records how an attempt has ended, and returns its value.
    fn outcome<T>(&self, activity: Activity, result: Result<T, Error>) -> Option<T> {
        let (mut state, since) = (self.state(), self.host.now());
        let before = state.failures.remove(&activity);
        match (&result, before) {
            (Ok(_), Some(Failure { sentence, is_logged: true, .. })) => {
                tracing::info!("archive: resolved: {sentence}");
            }
            (Ok(_), _) => {}
            (Err(error), before) => {
                let sentence = match activity {
                    Activity::Cutting => format!("no consistent cut: {error}"),
                    Activity::Uploading => format!("cannot upload a log: {error}"),
                    Activity::Base { group } => format!("cannot upload group {group}: {error}"),
                    Activity::Retention => format!("cannot delete expired objects: {error}"),
                    Activity::Publishing | Activity::Reporting => error.to_string(),
                };
                let (since, is_logged) =
                    before.map_or((since, false), |it| (it.since, it.is_logged));
                state.failures.insert(activity, Failure { since, sentence, is_logged });
            }
        }
        result.ok()
    }

    /// The failures that have lasted. Each is logged once.
    fn problems(&self) -> Vec<String> {
        let (mut state, mut problems) = (self.state(), Vec::new());
        for failure in state.failures.values_mut().filter(|failure| self.has_lasted(failure)) {
            if !std::mem::replace(&mut failure.is_logged, true) {
                tracing::warn!("archive: {}", failure.sentence);
            }
            problems.push(failure.sentence.clone());
        }
        problems.extend(state.unrepaired().and_then(Damage::problem));
        problems
    }

    fn has_lasted(&self, failure: &Failure) -> bool {
        self.host.now().since(failure.since) >= self.limits.cut_interval * TOLERATED_INTERVALS
    }

    async fn expire(&self) {
        let Some(keep) = self.archiver.settings.keep else { return std::future::pending().await };
        let interval = RETENTION_INTERVAL.min(keep / 4).max(self.limits.cut_interval);
        let soon = interval.min(self.limits.idle_interval);
        let mut pause = soon;
        loop {
            self.host.pause(pause).await;
            // Until then, the archive may be that of another cluster.
            if self.head().is_none() {
                continue;
            }
            let expired =
                self.archiver.archive().expire(keep, self.limits.grace, self.host.random());
            pause = self.outcome(Activity::Retention, expired.await).map_or(soon, |_| interval);
        }
    }
}
