//! CLIENT TRACKING: tells clients which keys have changed of those that they keep copies of.
//!
//! The group's leader names changed keys only while a member asks for it, so a member with such
//! clients asks again and again. After a pause it tells them that any key may have changed.

pub(crate) mod redirects;

use crate::administration::number;
use crate::available;
use crate::change_watch;
use crate::connection::{Connection, Ended};
use crate::front_end::Shared;
use crate::limits::{PATTERNS_MAX, TRACKING_INTERVAL};
use crate::own_commands::{error, wrong_number};
use crate::slots::watching;
use crate::structure_group::wall_ms;
use bytes::Bytes;
use node::NodeHandle;
use redirects::Redirect;
use redis_commands::limits::{TRACKED_TIME, WAITERS_FEATURE_LEVEL};
use redis_commands::{Answer, Call, Ending, Program, TRACK, keys_in};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause before the leader is asked for a client that did not wait for it.
const FIRST_ASKED_AFTER: Duration = Duration::from_millis(100);

/// Which reads count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Counted {
    All,
    /// Those behind CLIENT CACHING YES.
    Chosen,
    /// All but those behind CLIENT CACHING NO.
    Others,
}

pub(crate) struct Tracking {
    counted: Counted,
    /// Changes are told by prefixes, whatever was read.
    has_prefixes: bool,
    /// What CLIENT CACHING has said of the next command.
    next: Option<bool>,
    /// The client is not told of its own changes.
    skips_own: bool,
    pub(crate) redirect: Option<Redirect>,
}

struct Wanted {
    counted: Counted,
    prefixes: Option<Vec<Bytes>>,
    skips_own: bool,
    target: Option<u64>,
}

impl Wanted {
    fn parse(options: &[Bytes]) -> Result<Wanted, &'static str> {
        let (mut counted, mut prefixes, mut broadcasts) = (Counted::All, Vec::new(), false);
        let (mut options, mut skips_own, mut target) = (options.iter(), false, None);
        while let Some(option) = options.next() {
            match &*option.to_ascii_lowercase() {
                b"bcast" => broadcasts = true,
                b"prefix" => match options.next() {
                    Some(prefix) => prefixes.push(Bytes::copy_from_slice(prefix)),
                    None => return Err("ERR syntax error"),
                },
                b"optin" if counted != Counted::Others => counted = Counted::Chosen,
                b"optout" if counted != Counted::Chosen => counted = Counted::Others,
                b"optin" | b"optout" => {
                    return Err("ERR You can't specify both OPTIN mode and OPTOUT mode");
                }
                b"noloop" => skips_own = true,
                b"redirect" if target.is_some() => {
                    return Err("ERR A client can only redirect to a single other client");
                }
                b"redirect" => {
                    let id = number(options.next().ok_or("ERR syntax error")?);
                    let id = id.ok_or("ERR value is not an integer or out of range")?;
                    target = Some(id.cast_unsigned());
                }
                _ => return Err("ERR syntax error"),
            }
        }
        if !broadcasts && !prefixes.is_empty() {
            return Err("ERR PREFIX option requires BCAST mode to be enabled");
        }
        if broadcasts && counted != Counted::All {
            return Err("ERR OPTIN and OPTOUT are not compatible with BCAST");
        }
        if broadcasts && prefixes.is_empty() {
            prefixes.push(Bytes::new());
        }
        Ok(Wanted { counted, prefixes: broadcasts.then_some(prefixes), skips_own, target })
    }
}

impl Connection {
    pub(crate) async fn track(&mut self, arguments: &[Bytes]) -> Answer {
        let Some((switch, options)) = arguments.split_first() else {
            return error(wrong_number("client|tracking"));
        };
        match &*switch.to_ascii_lowercase() {
            b"on" => {}
            b"off" => {
                self.end_tracking();
                return Answer::OK;
            }
            _ => return error("ERR syntax error"),
        }
        if self.shared.sentinel.is_some() {
            return error("ERR a Sentinel has no keys to track");
        }
        let wanted = match Wanted::parse(options).and_then(|wanted| self.add_tracked(wanted)) {
            Ok(wanted) => wanted,
            Err(why) => return error(why),
        };
        if wanted.prefixes.as_ref().is_some_and(|prefixes| prefixes.len() > PATTERNS_MAX) {
            return error(format!("ERR a client tracks at most {PATTERNS_MAX} prefixes"));
        }
        let may_read =
            self.session.login.check(&self.node, Some(self.session.database), (true, false));
        if let Err(why) = may_read {
            return error(why);
        }
        let redirect = match wanted.target {
            Some(target) => self.redirect_to(target).await.map(Some),
            None => Ok(None),
        };
        match redirect {
            Ok(redirect) => self.begin_tracking(wanted, redirect).await,
            Err(why) => error(why),
        }
    }

    async fn begin_tracking(&mut self, wanted: Wanted, redirect: Option<Redirect>) -> Answer {
        // A client of an available database needs no majority here. Until the leader is reached,
        // this node does not hear of changes in strong databases. Then it distrusts all copies.
        let is_alone = self.shared.available.is_available(self.session.database);
        if is_alone {
            self.listen();
            available::change_events::begin(&self.node, &self.shared);
        } else if let Err(why) = self.begin_listening().await {
            return error(why);
        }
        let has_prefixes = wanted.prefixes.is_some();
        if let Some(listener) = &mut self.listener {
            listener.track(wanted.prefixes);
        }
        if !is_alone && let Err(why) = ask(&self.node, &self.shared).await {
            self.end_tracking();
            return error(why);
        }
        if !self.shared.is_tracking.swap(true, Ordering::Relaxed) {
            let last = (!is_alone).then(Instant::now);
            tokio::spawn(
                self.shared
                    .supervised(&self.node, move |node, shared| keep_asking(node, shared, last)),
            );
        }
        let Wanted { counted, skips_own, .. } = wanted;
        self.session.tracking =
            Some(Tracking { counted, has_prefixes, next: None, skips_own, redirect });
        Answer::OK
    }

    /// The client that hears of this one's keys: 0 for itself, and -1 if it tracks none.
    pub(crate) fn redirect_id(&self) -> i64 {
        let Some(tracking) = &self.session.tracking else { return -1 };
        tracking.redirect.as_ref().map_or(0, |redirect| redirect.target.cast_signed())
    }

    /// Whether the client's programs name it, so that it is not told of their changes.
    pub(crate) fn has_origin(&self) -> bool {
        self.session.tracking.as_ref().is_some_and(|tracking| tracking.skips_own)
            && self.node.members().borrow().feature_level >= WAITERS_FEATURE_LEVEL
    }

    pub(crate) fn with_origin(&self, program: Bytes) -> Bytes {
        if self.has_origin() { Program::with_origin(self.session.id, &program) } else { program }
    }

    /// Has the clients of this node told of all changes that it has applied. A client that writes
    /// and then reads through its cache expects that before the reply to its write.
    pub(crate) async fn invalidate_copies(&mut self) -> Result<(), Ended> {
        if self.shared.subscriptions.deliver_now(&self.node) {
            // The other connections of this thread send theirs first.
            tokio::task::yield_now().await;
        }
        while self.session.tracking.is_some()
            && let Some(heard) = self.listener.as_mut().and_then(|listener| listener.ready())
        {
            self.put_heard(heard);
            self.send_if_much().await?;
        }
        Ok(())
    }

    /// A client that tracks keys already still has their copies, so it goes on hearing of them.
    fn add_tracked(&self, mut wanted: Wanted) -> Result<Wanted, &'static str> {
        let Some(tracking) = &self.session.tracking else { return Ok(wanted) };
        if tracking.has_prefixes != wanted.prefixes.is_some() {
            return Err("ERR You can't switch BCAST mode on/off before disabling tracking for \
                 this client, and then re-enabling it with a different mode.");
        }
        if let (Some(prefixes), Some(listener)) = (&mut wanted.prefixes, &self.listener) {
            prefixes.extend(listener.prefixes());
            prefixes.sort_unstable();
            prefixes.dedup();
        }
        Ok(wanted)
    }

    pub(crate) fn end_tracking(&mut self) {
        self.session.tracking = None;
        if let Some(listener) = &mut self.listener {
            listener.end_tracking();
        }
        self.listener.take_if(|listener| listener.is_idle());
    }

    /// CLIENT CACHING: whether the next command counts.
    pub(crate) fn choose_tracked(&mut self, choice: &Bytes) -> Answer {
        if self.session.tracking.is_none() {
            return error(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with \
                 OPTIN or OPTOUT mode enabled",
            );
        }
        let is_chosen = match &*choice.to_ascii_lowercase() {
            b"yes" => true,
            b"no" => false,
            _ => return error("ERR syntax error"),
        };
        match &mut self.session.tracking {
            Some(Tracking { counted: Counted::Chosen, next, .. }) if is_chosen => {
                *next = Some(true)
            }
            Some(Tracking { counted: Counted::Others, next, .. }) if !is_chosen => {
                *next = Some(false);
            }
            _ => {
                let (word, mode) = if is_chosen { ("YES", "OPTIN") } else { ("NO", "OPTOUT") };
                return error(format!(
                    "ERR CLIENT CACHING {word} is only valid when tracking is enabled in {mode} \
                     mode."
                ));
            }
        }
        Answer::OK
    }

    /// CLIENT TRACKINGINFO.
    pub(crate) fn tracking_information(&self) -> Answer {
        let tracking = self.session.tracking.as_ref();
        let counted = match tracking.map(|tracking| tracking.counted) {
            Some(Counted::Chosen) => Some("optin"),
            Some(Counted::Others) => Some("optout"),
            _ => None,
        };
        let broadcasts = tracking.filter(|tracking| tracking.has_prefixes).map(|_| "bcast");
        let switch = if tracking.is_some() { "on" } else { "off" };
        let next = tracking.and_then(|tracking| tracking.next);
        let next = next.map(|is_chosen| if is_chosen { "caching-yes" } else { "caching-no" });
        let skips_own = tracking.filter(|tracking| tracking.skips_own).map(|_| "noloop");
        let redirect = tracking.and_then(|tracking| tracking.redirect.as_ref());
        let broken = redirect.filter(|redirect| redirect.is_broken).map(|_| "broken_redirect");
        let flags =
            [Some(switch), broadcasts, counted, next, skips_own, broken].into_iter().flatten();
        let text = |text: &'static str| Answer::Text(Bytes::from_static(text.as_bytes()));
        let prefixes = self.listener.as_ref().map(|listener| listener.prefixes());
        let prefixes = prefixes.unwrap_or_default().into_iter().map(Answer::Text);
        Answer::Map(vec![
            text("flags"),
            Answer::Set(flags.map(text).collect()),
            text("redirect"),
            Answer::Integer(self.redirect_id()),
            text("prefixes"),
            Answer::List(prefixes.collect()),
        ])
    }

    /// Notes what is about to be read. So no later change is missed.
    pub(crate) fn note_reads(&mut self, calls: &[Call], together: Together) {
        let Some(tracking) = &mut self.session.tracking else { return };
        let chosen = (together == Together::Yes).then(|| tracking.next.take());
        let Some(listener) = &self.listener else { return };
        for call in calls.iter().filter(|call| call.only_reads()) {
            let is_counted =
                match (tracking.counted, chosen.unwrap_or_else(|| tracking.next.take())) {
                    (Counted::Chosen, next) => next == Some(true),
                    (Counted::Others, next) => next != Some(false),
                    (Counted::All, _) => true,
                };
            if is_counted && !tracking.has_prefixes {
                listener.note_reads(keys_in(&call.arguments).unwrap_or_default());
            }
        }
    }
}

/// Whether CLIENT CACHING is about all of the calls, or only the first one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Together {
    /// They are a transaction.
    Yes,
    No,
}

/// Has the leader name changed keys for some time.
async fn ask(node: &NodeHandle, shared: &Shared) -> Result<(), String> {
    if shared.slots.is_some() {
        return watching::track(node, shared).await;
    }
    let call = Call { database: 0, arguments: vec![TRACK.name.into()] };
    let program = Program::encode(wall_ms(), &[], &[call]);
    match shared.group.run(node, false, program).await? {
        Ending::Done(answers) => match answers.into_iter().next() {
            Some(Answer::Error(why)) => Err(why),
            _ => Ok(()),
        },
        _ => Err("ERR keys cannot be tracked now".to_owned()),
    }
}

/// `last` is when the leader was asked; `None` if it was not.
async fn keep_asking(node: NodeHandle, shared: Arc<Shared>, mut last: Option<Instant>) {
    while !node.is_stopping() {
        sleep(if last.is_some() { TRACKING_INTERVAL } else { FIRST_ASKED_AFTER }).await;
        if !shared.subscriptions.has_trackers() {
            shared.is_tracking.store(false, Ordering::Relaxed);
            // A client that began to track since that look relies on this task.
            if !shared.subscriptions.has_trackers()
                || shared.is_tracking.swap(true, Ordering::Relaxed)
            {
                return;
            }
        }
        let begun = Instant::now();
        if ask(&node, &shared).await.is_ok()
            && let Ok(heard) = change_watch::listen(&node, &shared).await
        {
            if !heard || last.is_none_or(|last| last.elapsed() >= TRACKED_TIME) {
                shared.subscriptions.distrust_copies();
            }
            last = Some(begun);
        }
    }
}
