//! Audit Log: who logged in, who was denied, and who changed accounts, permissions, members or
//! settings, took a backup or destroyed data.
//!
//! The node that a client talks to writes the event, as one line of the log with the target
//! [`TARGET`]. Invariants: each text is a field of bounded length, which the log quotes; only
//! logins and denials are ever summarised. Faces pass no secret, and build no event for an ordinary
//! request that succeeds.

mod floods;

use crate::NodeHandle;
use clocks::WallTime;
use floods::{Floods, WINDOW};
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use store::Caller;
use tonic::{Code, Status};

/// The target of all events in the log.
pub const TARGET: &str = "audit";

/// Longer names are cut. A failed login may name anything.
const USER_BYTES_MAX: usize = 256;
const ACTION_BYTES_MAX: usize = 2048;
const REASON_BYTES_MAX: usize = 256;

/// A setting whose name contains one of these has its value hidden.
const SECRET_WORDS: [&str; 8] =
    ["pass", "secret", "auth", "token", "credential", "jaas", ".key", "private"];

/// The log belongs to the process, and so do its limits.
static FLOODS: Mutex<Floods> = Mutex::new(Floods::new());

/// The client that an event is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Actor {
    protocol: &'static str,
    /// Empty for an anonymous client.
    user: String,
    address: Option<SocketAddr>,
}

/// How a call ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    Ok,
    /// For lack of a login or a permission.
    Denied,
    /// For another reason, and without effect.
    Failed,
    /// It timed out, or its client left. It may have taken effect.
    Unknown,
}

/// An administrative call that is under way. A client cannot avoid the event by leaving: if this is
/// dropped, the outcome is [`Outcome::Unknown`].
pub struct Attempt(Option<Box<Event>>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Login,
    Access,
    Admin,
    Destructive,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Event {
    kind: Kind,
    actor: Actor,
    action: String,
    outcome: Outcome,
    reason: String,
}

impl Actor {
    /// `user` is empty for an anonymous client.
    #[must_use]
    pub fn new(protocol: &'static str, user: &str, address: Option<SocketAddr>) -> Actor {
        let address = address.map(|it| SocketAddr::new(it.ip().to_canonical(), it.port()));
        Actor { protocol, user: bounded(user, USER_BYTES_MAX), address }
    }

    #[must_use]
    pub fn of(protocol: &'static str, caller: Option<&Caller>, from: Option<SocketAddr>) -> Actor {
        Actor::new(protocol, crate::user_name(caller), from)
    }

    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The client has proved that it is the user.
    pub fn logged_in(&self, action: &str) {
        self.event(Kind::Login, action).end(Outcome::Ok, "");
    }

    /// The client has claimed to be the user, and could not prove it.
    pub fn login_denied(&self, reason: &str) {
        self.event(Kind::Login, "login").end(Outcome::Denied, reason);
    }

    /// As [`Actor::login_denied`], for the usual reason.
    pub fn wrong_password(&self) {
        self.login_denied("a wrong password, or none of our users");
    }

    /// An ordinary call lacked a login or a permission.
    pub fn denied(&self, action: &str, reason: &str) {
        self.event(Kind::Access, action).end(Outcome::Denied, reason);
    }

    /// An administrative call has ended.
    pub fn administered(&self, action: &str, outcome: Outcome, reason: &str) {
        self.event(Kind::Admin, action).end(outcome, reason);
    }

    /// An administrative call begins.
    #[must_use]
    pub fn attempts(&self, action: &str) -> Attempt {
        Attempt(Some(Box::new(self.event(Kind::Admin, action))))
    }

    /// A call begins that may destroy data.
    #[must_use]
    pub fn attempts_to_destroy(&self, action: &str) -> Attempt {
        Attempt(Some(Box::new(self.event(Kind::Destructive, action))))
    }

    fn event(&self, kind: Kind, action: &str) -> Event {
        let (actor, action) = (self.clone(), bounded(action, ACTION_BYTES_MAX));
        Event { kind, actor, action, outcome: Outcome::Unknown, reason: String::new() }
    }
}

impl Attempt {
    pub fn end(mut self, outcome: Outcome, reason: &str) {
        self.0.take().into_iter().for_each(|event| event.end(outcome, reason));
    }

    /// Ends with the result of a gRPC call; `None` stands for success.
    pub fn end_with_status(self, status: Option<&Status>) {
        let outcome = Outcome::of_grpc(status.map_or(Code::Ok, Status::code));
        self.end(outcome, status.map_or("", Status::message));
    }

    /// Writes no event: the call turned out to be an ordinary one, or has an event of its own.
    pub fn withdraw(mut self) {
        self.0 = None;
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let reason = "the client left, or the node stopped, before the answer";
        self.0.take().into_iter().for_each(|event| event.end(Outcome::Unknown, reason));
    }
}

impl Outcome {
    #[must_use]
    pub fn of_grpc(code: Code) -> Outcome {
        match code {
            Code::Ok => Outcome::Ok,
            Code::PermissionDenied | Code::Unauthenticated => Outcome::Denied,
            Code::Cancelled
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::Unavailable
            | Code::Internal => Outcome::Unknown,
            _ => Outcome::Failed,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Outcome::Ok => "ok",
            Outcome::Denied => "denied",
            Outcome::Failed => "failed",
            Outcome::Unknown => "unknown",
        }
    }
}

impl NodeHandle {
    /// Logs and archives an operation that has destroyed data, or may have. `began` is from before
    /// it could take effect, since operators restore the last cut before that.
    pub fn report_destructive(&self, began: WallTime, actor: &Actor, what: &str, outcome: Outcome) {
        actor.event(Kind::Destructive, what).end(outcome, "");
        let Some(archiver) = self.archiver() else { return };
        let doubt = if outcome == Outcome::Unknown { " (outcome unknown)" } else { "" };
        archiver.note_event(began.0, &actor.user, &format!("{what}{doubt}"));
    }
}

/// `name=value` for an action, without the value if the name suggests a secret.
#[must_use]
pub fn setting(name: &str, value: &str) -> String {
    let lower_case = name.to_ascii_lowercase();
    let is_secret = SECRET_WORDS.iter().any(|word| lower_case.contains(word));
    format!("{name}={}", if is_secret { "(hidden)" } else { value })
}

/// Writes the summaries of the events that were only counted. A process calls it before it ends.
pub fn flush() {
    let summaries = floods().end_window();
    summaries.iter().for_each(|(last, count)| last.write(Some(*count)));
}

impl Event {
    fn end(mut self, outcome: Outcome, reason: &str) {
        (self.outcome, self.reason) = (outcome, bounded(reason, REASON_BYTES_MAX));
        let is_permitted_change =
            matches!(self.kind, Kind::Admin | Kind::Destructive) && outcome != Outcome::Denied;
        if is_permitted_change || is_within_limits(&self) {
            self.write(None);
        }
    }

    fn write(&self, count: Option<u64>) {
        let Actor { protocol, user, address } = &self.actor;
        let kind = match self.kind {
            Kind::Login => "login",
            Kind::Access => "access",
            Kind::Admin => "admin",
            Kind::Destructive => "destructive",
        };
        tracing::info!(
            target: TARGET,
            kind,
            protocol = *protocol,
            user = user.as_str(),
            address = address.map(|address| address.to_string()).unwrap_or_default().as_str(),
            action = self.action.as_str(),
            outcome = self.outcome.name(),
            reason = Some(self.reason.as_str()).filter(|reason| !reason.is_empty()),
            count,
        );
    }
}

/// Whether the event gets a line of its own. Otherwise it is counted.
fn is_within_limits(event: &Event) -> bool {
    let mut floods = floods();
    if !floods.has_timer {
        // Without a thread, the next event tries again.
        let timer = std::thread::Builder::new().name("audit".to_owned()).spawn(|| {
            std::thread::sleep(WINDOW);
            flush();
        });
        floods.has_timer = timer.is_ok();
    }
    floods.admit(event)
}

fn floods() -> MutexGuard<'static, Floods> {
    FLOODS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn bounded(text: &str, bytes_max: usize) -> String {
    match text.len() <= bytes_max {
        true => text.to_owned(),
        false => format!("{}…", &text[..text.floor_char_boundary(bytes_max)]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_bounded_and_addresses_are_plain() {
        let mapped = "[::ffff:10.0.0.7]:5".parse().ok();
        let actor = Actor::new("etcd", &"é".repeat(USER_BYTES_MAX), mapped);
        assert_eq!(actor.user, format!("{}…", "é".repeat(USER_BYTES_MAX / 2)));
        assert_eq!(actor.address, "10.0.0.7:5".parse().ok());
    }

    #[test]
    fn settings_that_may_be_secrets_have_no_value() {
        assert_eq!(setting("notify-keyspace-events", "KEA"), "notify-keyspace-events=KEA");
        for name in ["REQUIREPASS", "masterauth", "sasl.jaas.config", "ssl.keystore.key"] {
            assert_eq!(setting(name, "x"), format!("{name}=(hidden)"));
        }
    }
}
