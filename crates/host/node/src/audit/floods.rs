//! Floods: limits the lines of events that any client can repeat, and counts the others.
//!
//! Each source has its own limit, so a flood hides no other client. Invariant: every event is
//! written, or counted in one summary at the end of its window.

use super::{Event, Kind, Outcome};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

pub(super) const WINDOW: Duration = Duration::from_secs(10);
/// Lines of one source in a window.
const SOURCE_LINES_MAX: u32 = 20;
/// After so many lines in a window, only the first event of a source is written.
const WINDOW_LINES_MAX: u32 = 1000;
/// Further sources of a window are counted together.
const SOURCES_MAX: usize = 1024;

/// Stands for the several users of a summary.
const SEVERAL: &str = "*";

pub(super) struct Floods {
    /// Apart, so that denials cannot take their room.
    logins: Window,
    refusals: Window,
    /// Whether a thread will end this window.
    pub(super) has_timer: bool,
}

struct Window {
    sources: BTreeMap<Source, Tally>,
    lines: u32,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Source {
    kind: Kind,
    outcome: Outcome,
    protocol: &'static str,
    /// `None` beyond [`SOURCES_MAX`].
    client: Option<Client>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Client {
    host: Option<IpAddr>,
    /// Empty for failed logins, whose names the client chooses.
    user: String,
}

#[derive(Default)]
struct Tally {
    lines: u32,
    /// The last event that was not written, and their number.
    held: Option<(Event, u64)>,
}

impl Floods {
    pub(super) const fn new() -> Floods {
        Floods { logins: Window::new(), refusals: Window::new(), has_timer: false }
    }

    /// Whether the event is to be written. If not, it is counted.
    pub(super) fn admit(&mut self, event: &Event) -> bool {
        match event.outcome {
            Outcome::Ok => self.logins.admit(event),
            _ => self.refusals.admit(event),
        }
    }

    /// Returns the summaries, and resets them.
    pub(super) fn end_window(&mut self) -> Vec<(Event, u64)> {
        let Floods { logins, refusals, .. } = std::mem::replace(self, Floods::new());
        let tallies = logins.sources.into_values().chain(refusals.sources.into_values());
        tallies.filter_map(|tally| tally.held).collect()
    }
}

impl Window {
    const fn new() -> Window {
        Window { sources: BTreeMap::new(), lines: 0 }
    }

    fn admit(&mut self, event: &Event) -> bool {
        let Event { kind, outcome, ref actor, .. } = *event;
        let is_claimed = kind == Kind::Login && outcome != Outcome::Ok;
        let user = if is_claimed { String::new() } else { actor.user.clone() };
        let client = Some(Client { host: actor.address.map(|address| address.ip()), user });
        let mut source = Source { kind, outcome, protocol: actor.protocol, client };
        if self.sources.len() >= SOURCES_MAX && !self.sources.contains_key(&source) {
            source.client = None;
        }
        let is_known = source.client.is_some();
        let tally = self.sources.entry(source).or_default();
        let lines_max = if self.lines < WINDOW_LINES_MAX { SOURCE_LINES_MAX } else { 1 };
        if is_known && tally.lines < lines_max {
            (tally.lines, self.lines) = (tally.lines + 1, self.lines + 1);
            return true;
        }
        let mut last = event.clone();
        if tally.held.as_ref().is_some_and(|(before, _)| before.actor.user != actor.user) {
            SEVERAL.clone_into(&mut last.actor.user);
        }
        last.actor.address = actor.address.filter(|_| is_known);
        tally.held = Some((last, tally.held.as_ref().map_or(0, |(_, count)| *count) + 1));
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::Actor;
    use super::*;
    use std::net::{Ipv4Addr, SocketAddr};

    fn login(user: &str, host: u32, outcome: Outcome) -> Event {
        let address = SocketAddr::from((Ipv4Addr::from(host), 7));
        Event { outcome, ..Actor::new("redis", user, Some(address)).event(Kind::Login, "login") }
    }

    #[test]
    fn a_flood_is_counted_and_hides_no_other_client() {
        let mut floods = Floods::new();
        let guesses = (0..500).map(|number| login(&format!("u{number}"), 1, Outcome::Denied));
        assert_eq!(guesses.filter(|guess| floods.admit(guess)).count(), 20);
        assert!(floods.admit(&login("ann", 2, Outcome::Denied)));
        assert!(floods.admit(&login("ann", 1, Outcome::Ok)));
        assert_eq!(floods.end_window(), [(login("*", 1, Outcome::Denied), 480)]);
        assert!(floods.admit(&login("u0", 1, Outcome::Denied)));
        assert_eq!(floods.end_window(), []);
    }

    #[test]
    fn many_hosts_cause_a_bounded_number_of_lines() {
        let mut floods = Floods::new();
        let guesses = (0..60_000).map(|number| login("ann", number / 30, Outcome::Denied));
        let written = guesses.filter(|guess| floods.admit(guess)).count();
        assert!(written <= WINDOW_LINES_MAX as usize + SOURCES_MAX, "{written}");
        assert!(floods.admit(&login("ann", 9999, Outcome::Ok)));
        let summaries = floods.end_window();
        assert_eq!(summaries.len(), SOURCES_MAX + 1);
        assert_eq!(written as u64 + summaries.iter().map(|(_, count)| count).sum::<u64>(), 60_000);
    }
}
