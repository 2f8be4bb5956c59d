//! Healer: the task that decides when a running node starts again to get rid of damage, and that
//! follows the copy afterwards.

use super::Others;
use crate::NodeHandle;
use crate::storage::damage::{Damage, DamageLog, FileKind, Stall, without_damage};
use crate::storage::data_directory::{DataDirectory, random_bytes};
use crate::storage::directory_identity::KnownMember;
use crate::storage::lsm_engine::LsmEngine;
use clocks::GroupId;
use peer::HealthQuestion;
use replica::GroupStatus;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use store::Engine;
use tokio::time::sleep;

/// How often the others are asked while there is damage, at least. A random part as long is added,
/// so that two damaged members do not go down together again and again.
const ASK_INTERVAL: Duration = Duration::from_secs(1);
/// How long the others must have been well before a value that none has sent costs the state.
const VALUES_TIMEOUT: Duration = Duration::from_secs(10);
/// How often leadership is handed over, at most. It may come back from a damaged member.
const HAND_OVER_INTERVAL: Duration = Duration::from_secs(5);
/// A thread that stalls so soon after the start would do so after the next one too.
const STALLED_AT_START: Duration = Duration::from_secs(5);
/// How often a member that copies looks how far it has come, and how long its core may take.
const COPY_INTERVAL: Duration = Duration::from_millis(100);
const COPY_TIMEOUT: Duration = Duration::from_secs(2);

/// Why the healer has ended.
pub(crate) enum Outcome {
    /// The node is to start again.
    Restart,
    /// The node must stop, for this reason.
    Failure(String),
}

pub(crate) struct Healer {
    pub(crate) node: NodeHandle,
    pub(crate) engine: Arc<LsmEngine>,
    pub(crate) directory: Arc<DataDirectory>,
    pub(crate) others: Others,
}

/// What the healer remembers while there is damage.
#[derive(Default)]
struct Attempts {
    spared_since: Option<Instant>,
    handed_over: Option<Instant>,
    /// How many repairs there had been at the last look.
    repairs: u64,
    /// The objection that was logged last.
    told: String,
}

impl Healer {
    /// Runs until the node is to end.
    pub(crate) async fn run(self) -> Outcome {
        let follow = async {
            self.follow_copy().await;
            self.remember_members().await;
            std::future::pending().await
        };
        tokio::select! {
            outcome = self.heal() => outcome,
            outcome = follow => outcome,
        }
    }

    fn damage(&self) -> &DamageLog {
        &self.node.meters().damage
    }

    async fn heal(&self) -> Outcome {
        let (started, mut attempts) = (Instant::now(), Attempts::default());
        loop {
            let kinds = [FileKind::Table, FileKind::Log, FileKind::Values];
            let worst = kinds.into_iter().find_map(|kind| self.damage().first(kind));
            let stall = self.damage().stall();
            let may_resume = |stall: &Stall| {
                stall.since > started + STALLED_AT_START
                    && !self.damage().is_stalled_for_good.load(Ordering::Acquire)
            };
            match (worst, stall) {
                (None, None) => {
                    attempts = Attempts::default();
                    self.damage().is_lasting.store(false, Ordering::Release);
                    self.damage().changes.notified().await;
                    continue;
                }
                (None, Some(_)) if self.engine.has_suspicion() => {}
                (None, Some(_)) if self.damage().repairs() > 0 => return self.restart().await,
                // A check has found all files sound, so this is a failure like any other.
                (None, Some(stall)) => return Outcome::Failure(without_damage(&stall.sentence)),
                (Some(worst), stall) => {
                    // Values that are fetched one after the other cost no new copy.
                    let repairs = self.damage().repairs();
                    if std::mem::replace(&mut attempts.repairs, repairs) != repairs {
                        attempts.spared_since = None;
                    }
                    if self.may_discard(&worst, &mut attempts).await {
                        return self.discard(&worst).await;
                    }
                    // The request that has met the damage may not come again.
                    // But a start cuts a damaged log, which the others cannot spare now.
                    let may_restart = self.damage().first(FileKind::Log).is_none()
                        && attempts.spared_since.is_none();
                    if may_restart && stall.as_ref().is_some_and(may_resume) {
                        return self.restart().await;
                    }
                }
            }
            let random = random_bytes().map_or(0, u8::from_be_bytes);
            sleep(ASK_INTERVAL + ASK_INTERVAL * u32::from(random) / 256).await;
        }
    }

    /// Whether the time has come to give up what is damaged. If not, others take over what this
    /// member leads.
    async fn may_discard(&self, worst: &Damage, attempts: &mut Attempts) -> bool {
        let level = self.node.shared.member_list.borrow().feature_level;
        let members = self.directory.known_members();
        let has_others = members.len() > 1;
        let (objection, has_successor) = if level < HealthQuestion::FEATURE_LEVEL {
            let is_first = attempts.handed_over.is_none() && has_others;
            (Some("a node runs an older version".to_owned()), is_first)
        } else {
            let reports = self.others.reports(members).await;
            (reports.objection(), reports.has_sound_member())
        };
        let is_lasting = objection.is_some() && !has_successor;
        self.damage().is_lasting.store(is_lasting, Ordering::Release);
        if let Some(why) = objection {
            attempts.spared_since = None;
            if attempts.told != why {
                tracing::warn!(
                    "this node serves what is sound, and waits with the repair of {}: {why}",
                    worst.file.display()
                );
                attempts.told = why;
            }
        } else {
            let since = attempts.spared_since.get_or_insert_with(Instant::now);
            let is_first_look = since.elapsed() < ASK_INTERVAL;
            if worst.kind != FileKind::Values || since.elapsed() >= VALUES_TIMEOUT {
                return true;
            } else if is_first_look {
                // The value is probably being fetched just now.
                return false;
            }
        }
        let is_due = attempts.handed_over.is_none_or(|at| at.elapsed() >= HAND_OVER_INTERVAL);
        // Groups come back to a member whose log is current, although it applies nothing.
        let must_yield = has_others && self.damage().stall().is_some();
        if (has_successor || must_yield) && is_due && !self.damage().is_state_sound() {
            attempts.handed_over = Some(Instant::now());
            self.node.hand_over(self.node.timings().election_timeout).await;
        }
        false
    }

    async fn discard(&self, worst: &Damage) -> Outcome {
        if worst.kind != FileKind::Log
            && let Err(sentence) = self.directory.mark_damage(worst)
        {
            return Outcome::Failure(sentence);
        }
        self.restart().await
    }

    async fn restart(&self) -> Outcome {
        tracing::warn!("this node starts again, because of corruption");
        self.node.hand_over(self.node.timings().election_timeout).await;
        Outcome::Restart
    }

    /// After the state was discarded: lets clients in once it is current, and removes the damaged
    /// one once the member has all its copies.
    async fn follow_copy(&self) {
        let (node, damage) = (&self.node, self.damage());
        if !damage.is_copying.load(Ordering::Acquire) {
            return;
        }
        // Other groups are read at other members until they are here.
        for group in [GroupId::CONSISTENT_CORE, GroupId::KEYSPACE] {
            while node.read_barrier(group, COPY_TIMEOUT).await.is_err() {
                sleep(COPY_INTERVAL).await;
            }
        }
        damage.is_behind.store(false, Ordering::Release);
        tracing::info!("this node has the keys again, and serves clients");
        while !self.has_all_copies().await {
            sleep(COPY_INTERVAL).await;
        }
        let (directory, engine) = (Arc::clone(&self.directory), Arc::clone(&self.engine));
        let removed = tokio::task::spawn_blocking(move || {
            // After a crash, the next start must not take an early part of the copy for all of it.
            engine.flush().map_err(|error| error.to_string())?;
            directory.remove_damaged_state()
        });
        let removed = removed.await;
        if let Ok(Err(sentence)) = removed {
            tracing::warn!("{sentence}");
        }
        damage.is_copying.store(false, Ordering::Release);
        damage.count_repair();
        tracing::info!("the corruption is repaired: this node has all its replicas again");
    }

    async fn has_all_copies(&self) -> bool {
        let node = &self.node;
        let Ok(status) = node.status(COPY_TIMEOUT).await else { return false };
        let Ok(founded) = node.cluster().and_then(|core| core.groups()) else { return false };
        let us = node.member_id();
        let is_done = |group: &GroupStatus| {
            let is_left_out = founded.get(&group.group).is_some_and(|it| it.is_placed_without(us));
            let is_needed = group.membership.is_voter(us)
                || group.membership.learners.contains(&us) && !is_left_out;
            group.membership_settled && (!is_needed || !group.is_recovering && group.has_copy)
        };
        // A group is opened only once the consistent core has flushed its founding.
        let is_open = |id: &GroupId| status.groups.iter().any(|group| group.group == *id);
        founded.keys().all(is_open)
            && status.groups.iter().all(is_done)
            && node.has_leaderless_copy()
    }

    /// Keeps the addresses of the members in the data directory.
    async fn remember_members(&self) {
        let mut changes = self.node.shared.member_list.subscribe();
        let places = |known: &[KnownMember]| {
            let mut places: Vec<_> =
                known.iter().map(|one| (one.id, one.address.clone())).collect();
            places.sort();
            places
        };
        let mut remembered = places(&self.directory.known_members());
        loop {
            let mut known = Vec::new();
            for listed in &changes.borrow_and_update().members {
                let address = listed.member.peer_addresses.first().map(|url| bare(url).to_owned());
                let id = listed.member.id;
                known.extend(address.map(|address| KnownMember { id, address, is_founder: false }));
            }
            // Before the first entries are applied, the list has only those that have started.
            let has_table = changes.borrow().changed_at > 0;
            if has_table && !known.is_empty() && places(&known) != remembered {
                remembered = places(&known);
                if let Err(sentence) = self.directory.remember_members(known) {
                    tracing::warn!("{sentence}");
                }
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}

/// An address without its scheme.
fn bare(url: &str) -> &str {
    url.split_once("://").map_or(url, |(_, address)| address)
}
