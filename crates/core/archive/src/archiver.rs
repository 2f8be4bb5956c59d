//! `Archiver`: the archive at one member. It coordinates while the member leads group 0, uploads
//! what a coordinator orders, and knows how far the archive has come.

mod start_and_stop;

use crate::calls::{Answer, Call, ask, call, leader_of, unexpected};
use crate::coordinator::fence_of;
use crate::limits::{
    CALL_TIMEOUT, FEATURE_LEVEL, NOTE_CHARS_MAX, POLL_INTERVAL, WAITING_EVENTS_MAX,
};
use crate::uploads::BaseJob;
use crate::{Archive, CutName, Error, Leaderless, Limits, Note, coordinator, layout};
use clocks::{GroupId, LogIndex, Monotonic};
use cluster::WriteFence;
use replica::CutAsk;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use store::{Kind, StoreLimits};
use tasks::join::first_of;
use tasks::{Host, Pending, SharedHost};

const CORE: GroupId = GroupId::CONSISTENT_CORE;
/// Intervals of cuts without a report, after which a member says that it hears no coordinator.
const SILENT_INTERVALS: u32 = 10;
const REPLACED: &str = "a standby was promoted, so this cluster rejects all writes";

/// Brings what the reachable members have acknowledged in the leaderless state to this member.
/// Returns whether it has got all.
pub type Gather = Box<dyn Fn() -> Pending<bool> + Send + Sync>;

pub struct Settings {
    pub archive: Archive,
    /// The retention time; `None` keeps everything.
    pub keep: Option<Duration>,
    /// Those of all groups.
    pub kinds: Vec<Kind>,
    pub leaderless: Option<Arc<dyn Leaderless>>,
    pub limits: Limits,
    pub store_limits: StoreLimits,
}

pub struct Archiver {
    pub(crate) settings: Settings,
    started: Monotonic,
    /// This member has read a seal. The write fence may not be in force yet.
    is_sealed: AtomicBool,
    state: Mutex<State>,
}

/// How the archive is doing, as one member knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Health {
    /// The archive has all writes that are older. Without a cut, the time since the member's start.
    pub age: Duration,
    pub last_cut: Option<CutName>,
    /// One sentence each.
    pub problems: Vec<String>,
}

/// Identifies the coordinator's archive. A member uploads only what that coordinator can read.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) archive: u64,
    pub(crate) keys: Vec<u64>,
}

/// What the coordinator tells every member at each interval.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// `None` until the coordinator has read the archive. The next three fields are empty then.
    pub(crate) identity: Option<Identity>,
    pub(crate) archived: BTreeMap<u32, LogIndex>,
    pub(crate) leaderless_version: Vec<u8>,
    pub(crate) last_cut: Option<CutName>,
    pub(crate) age: Option<Duration>,
    /// What the receiver adds to its clock to get that of the cluster, once that is measured.
    pub(crate) clock_offset_ms: Option<i64>,
    pub(crate) problems: Vec<String>,
}

#[derive(Default)]
pub(crate) struct State {
    reported: Option<Monotonic>,
    problems: Vec<String>,
    last_cut: Option<CutName>,
    /// A moment, and the archive's age then.
    age: Option<(Monotonic, Duration)>,
    pub(crate) clock_offset_ms: i64,
    /// The id of the archive in this member's store, once it is read.
    archive_id: Option<u64>,
    events: Vec<Note>,
    /// Those that are being uploaded.
    sent_events: Vec<Note>,
    dropped_events: u64,
    /// By group.
    pub(crate) bases: BTreeMap<u32, BaseJob>,
    /// At the coordinator: a caller waits for a cut that begins after this.
    pub(crate) cut_wanted: Option<Monotonic>,
    /// At the coordinator: the last published cut, and when it began.
    pub(crate) published: Option<(Monotonic, CutName)>,
}

impl Archiver {
    #[must_use]
    pub fn new(settings: Settings, now: Monotonic) -> Arc<Archiver> {
        settings.leaderless.iter().for_each(|state| state.on_archived(&[]));
        let (is_sealed, state) = Default::default();
        Arc::new(Archiver { settings, started: now, is_sealed, state })
    }

    #[must_use]
    pub fn archive(&self) -> &Archive {
        &self.settings.archive
    }

    /// The member's task. It never ends.
    pub fn run(self: Arc<Self>, host: SharedHost, gather: Gather) -> Pending<()> {
        Box::pin(async move {
            first_of(self.coordinate(&*host, &gather), self.upload_events(&*host)).await;
        })
    }

    #[must_use]
    pub fn health(&self, host: &dyn Host) -> Health {
        let (is_spoken, state, now) = (is_spoken(host), self.state(), host.now());
        let (then, age) = state.age.unwrap_or((self.started, Duration::ZERO));
        let silence = now.since(state.reported.unwrap_or(self.started));
        let mut problems = if silence < self.settings.limits.cut_interval * SILENT_INTERVALS {
            state.problems.clone()
        } else if is_spoken {
            vec!["the leader of group 0 is unreachable, or runs without --archive".to_owned()]
        } else {
            vec!["it begins after quorate upgrade finalize".to_owned()]
        };
        match fence_of(host) {
            WriteFence::Open => {}
            WriteFence::Temporary => {
                problems.push("writes are stopped for a planned promotion".into())
            }
            WriteFence::Permanent => problems = vec![REPLACED.to_owned()],
        }
        Health { age: age.saturating_add(now.since(then)), last_cut: state.last_cut, problems }
    }

    /// Records a destructive operation that began at `began_ms`, by this member's clock.
    pub fn note_event(&self, began_ms: u64, user: &str, text: &str) {
        let mut state = self.state();
        if state.events.len() >= WAITING_EVENTS_MAX {
            state.dropped_events += 1;
            return;
        }
        let time_ms = began_ms.saturating_add_signed(state.clock_offset_ms);
        let [user, text] = [user, text].map(|text| text.chars().take(NOTE_CHARS_MAX).collect());
        state.events.push(Note { time_ms, user, text, cut: None });
    }

    /// Names a cut that has all that was acknowledged before the call. Returns once it is archived.
    pub async fn mark(
        &self,
        host: &dyn Host,
        name: &str,
        user: &str,
        timeout: Duration,
    ) -> Result<Note, Error> {
        if !(1..=NOTE_CHARS_MAX).contains(&name.chars().count()) || name.contains(char::is_control)
        {
            let why = format!("the name of a mark has 1 to {NOTE_CHARS_MAX} printable characters");
            return Err(Error::Failed(why));
        }
        if !is_spoken(host) {
            return Err(Error::Failed("the archive begins after quorate upgrade finalize".into()));
        }
        if fence_of(host) == WriteFence::Permanent {
            return Err(Error::Failed(REPLACED.to_owned()));
        }
        self.require_sound(host, timeout).await?;
        let (leader, publish) = (leader_of(host, CORE.0)?, Call::Publish { timeout });
        let (answer, _) = call(host, leader, &publish, timeout + CALL_TIMEOUT).await?;
        let Answer::Published(cut) = answer else { return Err(unexpected()) };
        // Fails if this member has another store or key than the coordinator.
        self.archive().manifest(cut.manifest).await?;
        let (user, text) = (user.to_owned(), name.to_owned());
        let mark = Note { time_ms: cut.time_ms, user, text, cut: Some(cut.number) };
        let notes = std::slice::from_ref(&mark);
        self.archive().write_notes(layout::MARKS, notes, host.random(), host.random()).await?;
        Ok(mark)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The time by the cluster's clock.
    pub(crate) fn time_ms(&self, host: &dyn Host) -> u64 {
        host.wall_ms().saturating_add(self.state().clock_offset_ms).try_into().unwrap_or(0)
    }

    /// The leaderless state, if this is its number.
    pub(crate) fn leaderless(&self, group: u32) -> Option<Arc<dyn Leaderless>> {
        self.settings.leaderless.clone().filter(|state| state.group().0 == group)
    }

    async fn coordinate(&self, host: &dyn Host, gather: &Gather) {
        let interval = self.settings.limits.cut_interval / 4;
        let leads = || host.leads(CORE).filter(|_| fence_of(host) != WriteFence::Permanent);
        loop {
            if let Some(term) = leads().filter(|_| is_spoken(host)) {
                let deposed = async {
                    while leads() == Some(term) {
                        host.pause(interval).await;
                    }
                };
                first_of(deposed, coordinator::run(host, self, term, gather)).await;
            }
            host.pause(interval).await;
        }
    }

    async fn upload_events(&self, host: &dyn Host) {
        let interval = self.settings.limits.cut_interval;
        loop {
            host.pause(interval / 4).await;
            let events = self.take_events();
            if events.is_empty() {
                continue;
            }
            let (archive, name) = (self.archive(), host.random());
            while archive.write_notes(layout::EVENTS, &events, name, host.random()).await.is_err() {
                host.pause(interval).await;
            }
            self.state().sent_events.clear();
            host.pause(interval).await;
        }
    }

    fn take_events(&self) -> Vec<Note> {
        let mut state = self.state();
        // Until then, the coordinator may not be able to read what this member writes.
        if state.archive_id.is_none() {
            return Vec::new();
        }
        let mut events = std::mem::take(&mut state.events);
        if let (Some(last), more @ 1..) = (events.last(), std::mem::take(&mut state.dropped_events))
        {
            let text = format!("{more} further events, which are only in the node's log");
            events.push(Note { text, user: String::new(), ..last.clone() });
        }
        state.sent_events.clone_from(&events);
        events
    }

    pub(crate) async fn on_report(&self, host: &dyn Host, report: Report) -> Result<Answer, Error> {
        let (now, wall_ms) = (host.now(), host.wall_ms());
        {
            let mut state = self.state();
            (state.reported, state.problems) = (Some(now), report.problems);
            state.clock_offset_ms = report.clock_offset_ms.unwrap_or(state.clock_offset_ms);
            state.last_cut = report.last_cut.or(state.last_cut);
            state.age = report.age.map(|age| (now, age)).or(state.age);
        }
        if let Some(identity) = &report.identity {
            let archived = report.archived.iter().map(|(group, index)| (GroupId(*group), *index));
            let archived = CutAsk::Archived(archived.collect());
            // The next report repeats it.
            drop(ask(host, CORE.0, archived, CALL_TIMEOUT).await);
            let version = &report.leaderless_version;
            self.settings.leaderless.iter().for_each(|state| state.on_archived(version));
            // A store that hangs must not make this member look unreachable.
            host.within(CALL_TIMEOUT / 2, self.check_identity(identity)).await.transpose()?;
        }
        Ok(Answer::Reported { wall_ms, key: self.archive().keys.writing().id })
    }

    pub(crate) async fn check_identity(&self, identity: &Identity) -> Result<(), Error> {
        let keys = &self.archive().keys;
        let reads = identity.keys.first().is_some_and(|key| keys.find(*key).is_some());
        if !reads || !identity.keys.contains(&keys.writing().id) {
            return Err(Error::Failed(
                "its archive key differs from that of the leader".to_owned(),
            ));
        }
        let wanted = Some(identity.archive);
        if self.state().archive_id != wanted && self.archive().id().await? != wanted {
            let why = "it does not see the leader's archive; all nodes must share one location";
            return Err(Error::Failed(why.to_owned()));
        }
        self.state().archive_id = wanted;
        Ok(())
    }

    /// At the coordinator: waits until a cut is published that began after the call.
    pub(crate) async fn next_cut(
        &self,
        host: &dyn Host,
        timeout: Duration,
    ) -> Result<CutName, Error> {
        let asked = host.now();
        self.state().cut_wanted = Some(asked);
        while host.now().since(asked) < timeout && host.leads(CORE).is_some() {
            host.pause(POLL_INTERVAL).await;
            if let Some((_, cut)) = self.state().published.filter(|(begun, _)| *begun > asked) {
                return Ok(cut);
            }
        }
        let why = std::iter::once("no cut was archived in time".to_owned());
        Err(Error::Unavailable(
            why.chain(self.health(host).problems).collect::<Vec<_>>().join("; "),
        ))
    }
}

fn is_spoken(host: &dyn Host) -> bool {
    host.cluster().is_ok_and(|core| core.feature_level() >= FEATURE_LEVEL)
}
