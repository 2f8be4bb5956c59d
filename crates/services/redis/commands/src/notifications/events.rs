//! Keyspace events: tell subscribers what has become of keys.
//!
//! An event is a message, written in the same decision as the change. The state notes which keys a
//! command has touched; the command's row gives the event its name.

use crate::command::{Condition, never};
use crate::failure::Result;
use crate::notifications::messages::{Kind, send};
use crate::state::State;
use bytes::Bytes;

/// Which events clients are told.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Notices(u16);

/// The letters of `notify-keyspace-events`, each with its own bit. `A` stands for the first ten.
const LETTERS: &[u8] = b"g$lshzxetdnKE";
const ALL: u16 = (1 << 10) - 1;
/// Only the node that leads a key's slot tells its subscribers, as in Redis Cluster.
const AT_ONE_NODE: u16 = 1 << 15;

impl Notices {
    pub(crate) fn parse(text: &[u8]) -> Option<Notices> {
        let bit = |letter: &u8| match letter {
            b'A' => Some(ALL),
            letter => LETTERS.iter().position(|known| known == letter).map(|place| 1 << place),
        };
        text.iter().map(bit).try_fold(0, |bits, bit| Some(bits | bit?)).map(Notices)
    }

    pub(crate) fn at_one_node(self) -> Notices {
        Notices(self.0 | AT_ONE_NODE)
    }

    fn has(self, letter: u8) -> bool {
        Notices::parse(&[letter]).is_some_and(|wanted| self.0 & wanted.0 != 0)
    }

    pub(crate) fn text(self) -> String {
        let has_all = self.0 & ALL == ALL;
        let single = LETTERS.iter().enumerate().filter(|(place, _)| !has_all || *place >= 10);
        let single = single.filter(|(place, _)| self.0 & 1 << place != 0);
        let all = has_all.then_some('A');
        all.into_iter().chain(single.map(|(_, letter)| char::from(*letter))).collect()
    }

    /// Whether any event reaches a channel.
    #[must_use]
    pub fn is_any(self) -> bool {
        (self.has(b'K') || self.has(b'E')) && self.0 & (ALL | 1 << 10) != 0
    }
}

/// What has become of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Created,
    Changed,
    Removed,
    Expired,
    /// An event that the command names itself.
    Named(&'static str),
}

#[derive(Clone, Debug)]
pub(crate) struct Touched {
    pub(crate) database: u8,
    pub(crate) key: Bytes,
    pub(crate) fate: Fate,
}

/// The class of an event, as a letter of `notify-keyspace-events`.
fn class(event: &str) -> u8 {
    match event {
        "expired" => b'x',
        "evicted" => b'e',
        "new" => b'n',
        "append" | "incrby" | "incrbyfloat" | "pfadd" | "set" | "setbit" | "setrange" => b'$',
        "linsert" | "lpop" | "lpush" | "lrem" | "lset" | "ltrim" | "rpop" | "rpush"
        | "sortstore" => b'l',
        "sadd" | "sdiffstore" | "sinterstore" | "spop" | "srem" | "sunionstore" => b's',
        _ => match event.as_bytes()[0] {
            b'h' => b'h',
            b'x' => b't',
            b'z' => b'z',
            _ if event.starts_with("geo") => b'z',
            _ => b'g',
        },
    }
}

/// The events of one command.
#[derive(Clone, Copy)]
pub(crate) struct Events {
    pub(crate) changed: EventName,
    pub(crate) removed: &'static str,
    /// A key that is removed with its last element gets the event `changed` first.
    pub(crate) takes_elements: bool,
    pub(crate) moves_elements: bool,
    pub(crate) sets_deadline: Condition,
}

#[derive(Clone, Copy)]
pub(crate) enum EventName {
    /// The command changes no key, or names its events itself.
    None,
    Fixed(&'static str),
    Chosen(ChooseEvent),
}

pub(crate) type ChooseEvent = fn(&[Bytes], End) -> &'static str;

/// What a key is to a command that moves something between two keys.
#[derive(Clone, Copy)]
pub(crate) enum End {
    Source,
    Target,
}

impl End {
    pub(crate) fn choose(self, source: &'static str, target: &'static str) -> &'static str {
        match self {
            End::Source => source,
            End::Target => target,
        }
    }
}

impl Events {
    pub(crate) const NONE: Events = Events {
        changed: EventName::None,
        removed: "del",
        takes_elements: false,
        moves_elements: false,
        sets_deadline: never,
    };

    fn of_change(&self, call: &[Bytes], end: End) -> Option<&'static str> {
        match self.changed {
            EventName::None => None,
            EventName::Fixed(name) => Some(name),
            EventName::Chosen(choose) => Some(choose(call, end)),
        }
    }
}

/// Publishes what a command has done, and clears the list.
pub(crate) fn tell_all(state: &mut State<'_>, events: &Events, call: &[Bytes]) -> Result<()> {
    let touched = std::mem::take(&mut state.touched);
    if let Some(changed) = &mut state.changed {
        touched.iter().for_each(|one| changed.add(one.database, &one.key));
        changed.origin.take_if(|_| touched.iter().any(|one| one.fate == Fate::Expired));
    }
    if !state.notices.is_any() {
        return Ok(());
    }
    let mut last: Vec<Touched> = Vec::new();
    for one in touched {
        // A key may be removed and written again by one command.
        let same = last.iter().position(|known| {
            let is_named = |fate| matches!(fate, Fate::Named(_) | Fate::Expired);
            known.key == one.key
                && known.database == one.database
                && !is_named(known.fate)
                && !is_named(one.fate)
        });
        if last.len() < SEARCHED
            && let Some(same) = same
        {
            let was_new = last[same].fate == Fate::Created && one.fate == Fate::Changed;
            last[same].fate = if was_new { Fate::Created } else { one.fate };
        } else {
            last.push(one);
        }
    }
    if events.moves_elements {
        // The key that gets the element comes first.
        last.sort_by_key(|one| call.get(1) == Some(&one.key));
    }
    for touched in last {
        for event in events_of(&touched, events, call) {
            publish(state, touched.database, &touched.key, event)?;
        }
    }
    Ok(())
}

/// Commands that touch more keys than this touch each of them once.
const SEARCHED: usize = 100;

fn events_of(touched: &Touched, events: &Events, call: &[Bytes]) -> Vec<&'static str> {
    // The key that gives is named first.
    let is_source = call.get(1) == Some(&touched.key) && call.get(2) != Some(&touched.key);
    let changed = events.of_change(call, if is_source { End::Source } else { End::Target });
    let names = match touched.fate {
        Fate::Expired => vec![Some("expired")],
        Fate::Named(event) => vec![Some(event)],
        Fate::Removed => vec![changed.filter(|_| events.takes_elements), Some(events.removed)],
        Fate::Created | Fate::Changed => {
            let is_rotation = events.moves_elements && call.get(1) == call.get(2);
            vec![
                (touched.fate == Fate::Created).then_some("new"),
                changed,
                events.of_change(call, End::Source).filter(|_| is_rotation),
                (events.sets_deadline)(call).then_some("expire"),
            ]
        }
    };
    names.into_iter().flatten().collect()
}

fn publish(state: &mut State<'_>, database: u8, key: &Bytes, event: &'static str) -> Result<()> {
    let index = std::mem::replace(&mut state.index, database);
    let mut messages = messages(state.notices, database, key, event).into_iter();
    let server = state.server.filter(|_| state.notices.0 & AT_ONE_NODE != 0);
    let kind = server.map_or(Kind::Plain, Kind::AtNode);
    let told =
        messages.try_for_each(|(channel, text)| send(state, kind, &channel, &text).map(drop));
    state.index = index;
    told
}

/// The channels that hear of an event, with what they hear.
pub(crate) fn messages(
    notices: Notices,
    database: u8,
    key: &Bytes,
    event: &'static str,
) -> Vec<(Bytes, Bytes)> {
    if !notices.has(class(event)) {
        return Vec::new();
    }
    let event = Bytes::from_static(event.as_bytes());
    let channel = |kind: &str, name: &Bytes| {
        [format!("__{kind}@{database}__:").as_bytes(), name].concat().into()
    };
    let of_key = notices.has(b'K').then(|| (channel("keyspace", key), event.clone()));
    let of_event = notices.has(b'E').then(|| (channel("keyevent", &event), key.clone()));
    of_key.into_iter().chain(of_event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_are_read_and_written() {
        let text = |text: &str| Notices::parse(text.as_bytes()).map(Notices::text);
        assert_eq!(text("KEg$lshzxetd").as_deref(), Some("AKE"));
        assert_eq!(text("Kx").as_deref(), Some("xK"));
        assert_eq!((text("").as_deref(), text("Kq")), (Some(""), None));
        let is_any = |text: &str| Notices::parse(text.as_bytes()).unwrap().is_any();
        assert!(is_any("Kx") && !is_any("K") && !is_any("A"));
    }
}
