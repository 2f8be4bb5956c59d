//! Lease holders: clients that grant leases with two keys each, renew them for a while, and then
//! let them expire or revoke them. They record every answer.
//!
//! Invariant: when a holder has finished, none of its keys is left and none can appear later, or it
//! reports that. Not here: checking the records (`lease_verdict`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use clients::client_access::ClientAccess;
use clients::member_client::{CallError, MemberClient};
use load::seeded_choice::SeededChoice;
use tokio::time::{Instant, sleep, timeout};

use crate::loads::client_load::Load;
use crate::loads::watch_recorder::WatchRecord;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause after a failed request, and between two reads of a key that should disappear.
const PAUSE: Duration = Duration::from_millis(100);

/// Shortest and longest time to live that holders request, in seconds. etcd grants no shorter one.
const TTL_S: (i64, i64) = (2, 4);

/// Each lease is renewed fewer times than this.
const RENEWALS_MAX: u64 = 6;

/// How long a holder may take after the load has ended, until its last lease is certainly gone.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Random stream of the first holder; the others follow.
const CHOICE_STREAM: u64 = 0x1ea5_e000;

/// An action of a holder or an answer to it. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LeaseEvent {
    /// The lease was granted or renewed.
    Promised { lease: i64, ttl_s: u64, asked: u64, told: u64 },
    /// A renewal was requested, and its outcome is unknown. It may still take effect.
    Unanswered { lease: i64, asked: u64 },
    /// A key was attached to the lease.
    Attached { lease: i64, key: Vec<u8>, asked: u64 },
    /// The lease's revocation was requested.
    Revoking { lease: i64, asked: u64 },
    /// A linearizable read found a key of the lease.
    Seen { lease: i64, asked: u64 },
    /// The lease, or one of its keys, does not exist any more.
    Gone { lease: i64, told: u64 },
}

/// The keys that the end of a lease deleted at one revision, according to the first watcher that
/// saw it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Deletion {
    pub(crate) at: u64,
    pub(crate) revision: u64,
    pub(crate) keys: Vec<Vec<u8>>,
}

/// All records about the leases of a run.
#[derive(Debug, Clone, Default)]
pub(crate) struct LeaseEvidence {
    pub(crate) events: Vec<LeaseEvent>,
    pub(crate) deletions: Vec<Deletion>,
    /// Leases whose end could not be confirmed.
    pub(crate) complaints: Vec<String>,
}

/// The settings of one holder.
#[derive(Debug, Clone)]
pub(crate) struct HolderPlan {
    /// Number of the holder, from 0.
    pub(crate) holder: u64,
    pub(crate) endpoint: String,
    pub(crate) access: ClientAccess,
    /// Prefix of all keys.
    pub(crate) prefix: String,
    pub(crate) seed: u64,
}

/// Prefix of the keys with leases.
fn leased(prefix: &str) -> String {
    format!("{prefix}l/")
}

/// The ends of leases that watchers saw. Nothing else deletes keys with this prefix.
pub(crate) fn deletions(
    watchers: &[(String, WatchRecord)],
    prefix: &str,
    load: &Load,
) -> Vec<Deletion> {
    let prefix = leased(prefix);
    let mut deletions: BTreeMap<u64, Deletion> = BTreeMap::new();
    for (_, record) in watchers {
        for (change, arrival) in record.changes.iter().zip(&record.arrivals) {
            if change.value.is_some() || !change.key.starts_with(prefix.as_bytes()) {
                continue;
            }
            let (at, revision) = (load.time_of(*arrival), change.revision);
            let fresh = Deletion { at, revision, keys: Vec::new() };
            let deletion = deletions.entry(revision).or_insert(fresh);
            deletion.at = deletion.at.min(at);
            if !deletion.keys.contains(&change.key) {
                deletion.keys.push(change.key.clone());
            }
        }
    }
    deletions.into_values().collect()
}

/// Holds one lease after the other until the load is finished.
pub(crate) async fn hold(load: Rc<Load>, noted: Rc<RefCell<LeaseEvidence>>, plan: HolderPlan) {
    let choice = SeededChoice::new(plan.seed, CHOICE_STREAM + plan.holder);
    let mut holder = Holder { load, noted, plan, choice, client: None, held: 0, give_up: None };
    while !holder.load.finished.get() {
        holder.hold_one().await;
    }
}

struct Holder {
    load: Rc<Load>,
    noted: Rc<RefCell<LeaseEvidence>>,
    plan: HolderPlan,
    choice: SeededChoice,
    /// `None` after a failed request.
    client: Option<MemberClient>,
    /// Number of leases until now.
    held: u64,
    /// Set when the load is finished.
    give_up: Option<Instant>,
}

impl Holder {
    async fn hold_one(&mut self) {
        let span = u64::try_from(TTL_S.1 - TTL_S.0 + 1).expect("a span");
        let ttl = TTL_S.0 + i64::try_from(self.choice.below(span)).expect("a few seconds");
        let asked = self.load.now();
        let Some(Ok((lease, granted))) =
            self.ask(async |client| client.grant_lease(ttl).await).await
        else {
            return sleep(PAUSE).await;
        };
        self.promised(lease, granted, asked);
        let keys = ["a", "b"].map(|name| {
            let (holder, held) = (self.plan.holder, self.held);
            format!("{}{holder}/{held}/{name}", leased(&self.plan.prefix)).into_bytes()
        });
        self.held += 1;
        for key in &keys {
            let asked = self.load.now();
            match self.ask(async |client| client.put_leased(key, b"held", lease).await).await {
                Some(Ok(_)) => self.note(LeaseEvent::Attached { lease, key: key.clone(), asked }),
                Some(Err(error)) if is_not_found(&error) => return self.gone(lease),
                // Whether the key exists, or may still appear, is certain only once the lease is
                // gone.
                Some(Err(_)) | None => return self.revoke(lease).await,
            }
        }
        for _ in 0..self.choice.below(RENEWALS_MAX) {
            sleep(Duration::from_secs(ttl.unsigned_abs()) / 3).await;
            if self.load.finished.get() {
                break;
            }
            self.renew(lease).await;
        }
        if self.choice.below(4) == 0 {
            self.revoke(lease).await;
        }
        self.see_its_end(lease, &keys[0]).await;
    }

    async fn renew(&mut self, lease: i64) {
        let asked = self.load.now();
        match self.ask(async |client| client.renew_lease(lease).await).await {
            Some(Ok(ttl)) if ttl > 0 => self.promised(lease, ttl, asked),
            Some(Ok(_)) => self.gone(lease),
            Some(Err(CallError::Unknown(_))) => self.note(LeaseEvent::Unanswered { lease, asked }),
            Some(Err(CallError::Refused(_))) | None => {}
        }
    }

    /// Revokes the lease, and repeats that until it is certainly gone.
    async fn revoke(&mut self, lease: i64) {
        self.note(LeaseEvent::Revoking { lease, asked: self.load.now() });
        while !self.is_over(lease) {
            match self.ask(async |client| client.revoke_lease(lease).await).await {
                Some(Ok(())) => return self.gone(lease),
                Some(Err(error)) if is_not_found(&error) => return self.gone(lease),
                Some(Err(_)) | None => sleep(PAUSE).await,
            }
        }
    }

    /// Reads a key of the lease until it is gone.
    async fn see_its_end(&mut self, lease: i64, key: &[u8]) {
        let mut is_revoked = false;
        while !self.is_over(lease) {
            let asked = self.load.now();
            match self.ask(async |client| client.get(key).await).await {
                Some(Ok((_, Some(_)))) => self.note(LeaseEvent::Seen { lease, asked }),
                Some(Ok((_, None))) => return self.gone(lease),
                Some(Err(_)) | None => {}
            }
            if self.load.finished.get() && !std::mem::replace(&mut is_revoked, true) {
                self.revoke(lease).await;
            } else {
                sleep(PAUSE).await;
            }
        }
    }

    /// Whether the holder's time is over. If so, records a complaint.
    fn is_over(&mut self, lease: i64) -> bool {
        if !self.load.finished.get() {
            return false;
        }
        let give_up = *self.give_up.get_or_insert_with(|| Instant::now() + TIMEOUT);
        let is_over = Instant::now() > give_up;
        if is_over {
            let endpoint = &self.plan.endpoint;
            let complaint = format!("the end of lease {lease:x} could not be learnt at {endpoint}");
            let complaints = &mut self.noted.borrow_mut().complaints;
            if complaints.last() != Some(&complaint) {
                complaints.push(complaint);
            }
        }
        is_over
    }

    /// `None` if no request was sent.
    async fn ask<T>(
        &mut self,
        request: impl AsyncFnOnce(MemberClient) -> Result<T, CallError>,
    ) -> Option<Result<T, CallError>> {
        let client = match self.client.take() {
            Some(client) => client,
            None => {
                let HolderPlan { access, endpoint, .. } = &self.plan;
                MemberClient::connect_by(access, endpoint, REQUEST_TIMEOUT).await.ok()?
            }
        };
        let answer = timeout(REQUEST_TIMEOUT, request(client.clone())).await;
        let answer = answer.unwrap_or_else(|_| Err(CallError::Unknown("no answer".to_owned())));
        match &answer {
            Ok(_) => self.client = Some(client),
            // A lease that does not exist is an expected answer here.
            Err(error) if is_not_found(error) => {}
            Err(CallError::Refused(why)) => self.load.note_refusal(why),
            Err(CallError::Unknown(_)) => {}
        }
        Some(answer)
    }

    fn promised(&self, lease: i64, ttl: i64, asked: u64) {
        let (ttl_s, told) = (ttl.unsigned_abs(), self.load.now());
        self.note(LeaseEvent::Promised { lease, ttl_s, asked, told });
    }

    fn gone(&self, lease: i64) {
        self.note(LeaseEvent::Gone { lease, told: self.load.now() });
    }

    fn note(&self, event: LeaseEvent) {
        self.noted.borrow_mut().events.push(event);
    }
}

/// Whether the error means that the lease does not exist.
fn is_not_found(error: &CallError) -> bool {
    matches!(error, CallError::Refused(why) if why.starts_with("NotFound"))
}
