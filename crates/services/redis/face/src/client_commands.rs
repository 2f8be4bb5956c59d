//! CLIENT: what a client tells of itself, and how it manages others of this node.

use crate::clients::Client;
use crate::command_info::unknown_subcommand;
use crate::connection::Connection;
use crate::limits::CLIENT_NAME_BYTES_MAX;
use crate::own_commands::{error, text, wrong_number};
use bytes::Bytes;
use redis_commands::Answer;
use std::sync::Arc;

/// Which answers a client wants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Replies {
    #[default]
    All,
    None,
    /// None to this command, and none to the next one.
    SkipNext,
    /// None to this command.
    Skip,
}

/// Subcommands with a fixed number of arguments.
const KNOWN: [&[u8]; 15] = [
    b"caching",
    b"getname",
    b"getredir",
    b"id",
    b"info",
    b"kill",
    b"list",
    b"no-evict",
    b"no-touch",
    b"reply",
    b"setinfo",
    b"setname",
    b"trackinginfo",
    b"unblock",
    b"unpause",
];

impl Connection {
    pub(crate) fn client(&mut self, subcommand: &[u8], rest: &[Bytes]) -> Answer {
        let session = &mut self.session;
        match (&*subcommand.to_ascii_lowercase(), rest) {
            (b"id", []) => Answer::Integer(session.id.cast_signed()),
            (b"getname", []) if session.name.is_empty() => Answer::Null,
            (b"getname", []) => text(session.name.clone()),
            (b"setname", [name]) if !is_name(name) => error(WRONG_NAME),
            (b"setname", [name]) => {
                session.name = Bytes::copy_from_slice(name);
                Answer::OK
            }
            (b"setinfo", [what, value]) => self.set_info(what, value),
            (b"no-evict" | b"no-touch", [switch]) if is_switch(switch) => Answer::OK,
            (b"no-evict" | b"no-touch", [_]) => error("ERR syntax error"),
            (b"reply", [wanted]) => {
                session.replies = match &*wanted.to_ascii_lowercase() {
                    b"on" => Replies::All,
                    b"off" => Replies::None,
                    b"skip" if session.replies == Replies::None => Replies::None,
                    b"skip" => Replies::SkipNext,
                    _ => return error("ERR syntax error"),
                };
                Answer::OK
            }
            (b"info", []) => {
                self.show("client|info");
                text(self.entry.client.describe() + "\n")
            }
            (b"list", options) => self.list_clients(options),
            (b"kill", [_, ..]) => self.kill_clients(rest),
            (b"unblock", [id, how @ ..]) if how.len() <= 1 => self.unblock(id, how.first()),
            // CLIENT PAUSE is refused, so nothing is paused.
            (b"unpause", []) => Answer::OK,
            (b"getredir", []) => Answer::Integer(-1),
            (b"caching", [choice]) => self.choose_tracked(choice),
            (b"trackinginfo", []) => self.tracking_information(),
            (known, _) if KNOWN.contains(&known) => {
                error(wrong_number(&format!("client|{}", String::from_utf8_lossy(known))))
            }
            _ => error(unknown_subcommand("CLIENT", subcommand)),
        }
    }

    fn set_info(&mut self, what: &[u8], value: &Bytes) -> Answer {
        let place = match &*what.to_ascii_lowercase() {
            b"lib-name" => 0,
            b"lib-ver" => 1,
            _ => return error("ERR Unrecognized option"),
        };
        if !is_name(value) {
            return error("ERR lib-name cannot contain spaces, newlines or special characters.");
        }
        self.session.library[place] = Bytes::copy_from_slice(value);
        Answer::OK
    }

    /// Lets others see what the client does now.
    pub(crate) fn show(&self, command: &'static str) {
        self.show_at(command, std::time::Instant::now());
    }

    pub(crate) fn show_at(&self, command: &'static str, now: std::time::Instant) {
        let session = &self.session;
        let subscribed = self.listener.as_ref().map_or([0; 3], |listener| listener.counts());
        let mut shown = self.entry.client.shown();
        if shown.name != session.name {
            shown.name = session.name.clone();
        }
        if shown.library != session.library {
            shown.library = session.library.clone();
        }
        if shown.user != session.login.user() {
            shown.user = session.login.user().to_owned();
        }
        shown.database = session.database;
        shown.protocol = session.protocol;
        shown.queued = session.transaction.length();
        shown.watched = session.transaction.watched.len();
        shown.subscribed = subscribed;
        shown.command = command;
        shown.at = Some(now);
    }

    /// Other clients' names and addresses are for those who may use everything.
    fn may_manage(&self) -> Result<(), Answer> {
        self.session.login.check(&self.node, None, (true, true)).map_err(Answer::Error)
    }

    fn list_clients(&self, options: &[Bytes]) -> Answer {
        if let Err(refused) = self.may_manage() {
            return refused;
        }
        self.show("client|list");
        let chosen = match options {
            [] => Filter::default(),
            [option, kind] if option.eq_ignore_ascii_case(b"type") => match Kind::parse(kind) {
                Some(kind) => Filter { kind: Some(kind), ..Filter::default() },
                None => {
                    let kind = String::from_utf8_lossy(kind);
                    return error(format!("ERR Unknown client type '{kind}'"));
                }
            },
            [option, ids @ ..] if option.eq_ignore_ascii_case(b"id") && !ids.is_empty() => {
                match ids.iter().map(number).collect::<Option<Vec<_>>>() {
                    Some(ids) => Filter { ids, ..Filter::default() },
                    None => return error("ERR Invalid client ID"),
                }
            }
            _ => return error("ERR syntax error"),
        };
        let all = self.shared.clients.list();
        let lines = all.iter().filter(|client| chosen.fits(client));
        text(lines.map(|client| client.describe() + "\n").collect::<String>())
    }

    fn kill_clients(&mut self, options: &[Bytes]) -> Answer {
        if let Err(refused) = self.may_manage() {
            return refused;
        }
        if let [address] = options {
            let all = self.shared.clients.list();
            let found = all.iter().find(|client| is_address(client.peer, address));
            return match found.cloned() {
                Some(client) => {
                    self.kill(&client);
                    Answer::OK
                }
                None => error("ERR No such client"),
            };
        }
        let filter = match Filter::parse(options) {
            Ok(filter) => filter,
            Err(why) => return error(why),
        };
        let mut killed = 0;
        for client in self.shared.clients.list() {
            let is_own = client.id == self.session.id;
            if filter.fits(&client) && !(is_own && filter.skips_own) {
                self.kill(&client);
                killed += 1;
            }
        }
        Answer::Integer(killed)
    }

    /// This client still gets its answer.
    fn kill(&mut self, client: &Arc<Client>) {
        self.audit_change(&format!("CLIENT KILL id={}", client.id), &Answer::OK);
        match client.id == self.session.id {
            true => self.session.is_leaving = true,
            false => client.killed.notify_one(),
        }
    }

    fn unblock(&self, id: &Bytes, how: Option<&Bytes>) -> Answer {
        if let Err(refused) = self.may_manage() {
            return refused;
        }
        let ends_with_error = match how.map(|how| how.to_ascii_lowercase()).as_deref() {
            None | Some(b"timeout") => false,
            Some(b"error") => true,
            _ => return error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"),
        };
        let Some(id) = number(id) else {
            return error("ERR value is not an integer or out of range");
        };
        let Some(client) = self.shared.clients.find(id) else { return Answer::Integer(0) };
        let mut shown = client.shown();
        let is_waiting = std::mem::take(&mut shown.is_waiting);
        if is_waiting {
            shown.unblocked_with_error = Some(ends_with_error);
            client.unblocked.notify_one();
        }
        Answer::Integer(is_waiting.into())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Normal,
    Subscriber,
    /// Of replication, which has no clients here.
    Member,
}

impl Kind {
    fn parse(text: &[u8]) -> Option<Kind> {
        match &*text.to_ascii_lowercase() {
            b"normal" => Some(Kind::Normal),
            b"pubsub" => Some(Kind::Subscriber),
            b"master" | b"replica" | b"slave" => Some(Kind::Member),
            _ => None,
        }
    }
}

/// Which clients are meant: those that fit all of these.
#[derive(Default)]
struct Filter {
    ids: Vec<u64>,
    peer: Option<Bytes>,
    local: Option<Bytes>,
    kind: Option<Kind>,
    user: Option<Bytes>,
    least_age: Option<u64>,
    skips_own: bool,
}

impl Filter {
    fn parse(options: &[Bytes]) -> Result<Filter, String> {
        let mut filter = Filter { skips_own: true, ..Filter::default() };
        if !options.len().is_multiple_of(2) {
            return Err("ERR syntax error".to_owned());
        }
        for pair in options.chunks_exact(2) {
            let value = &pair[1];
            match &*pair[0].to_ascii_lowercase() {
                b"id" => match number(value).filter(|id| *id > 0) {
                    Some(id) => filter.ids = vec![id],
                    None => return Err("ERR client-id should be greater than 0".to_owned()),
                },
                b"addr" => filter.peer = Some(value.clone()),
                b"laddr" => filter.local = Some(value.clone()),
                b"user" => filter.user = Some(value.clone()),
                b"maxage" => match number(value) {
                    Some(age) => filter.least_age = Some(age),
                    None => return Err("ERR syntax error".to_owned()),
                },
                b"type" => match Kind::parse(value) {
                    Some(kind) => filter.kind = Some(kind),
                    None => {
                        let kind = String::from_utf8_lossy(value);
                        return Err(format!("ERR Unknown client type '{kind}'"));
                    }
                },
                b"skipme" => match &*value.to_ascii_lowercase() {
                    b"yes" => filter.skips_own = true,
                    b"no" => filter.skips_own = false,
                    _ => return Err("ERR syntax error".to_owned()),
                },
                _ => return Err("ERR syntax error".to_owned()),
            }
        }
        Ok(filter)
    }

    fn fits(&self, client: &Client) -> bool {
        let shown = client.shown();
        let kind = if shown.is_subscribed() { Kind::Subscriber } else { Kind::Normal };
        let is = |wanted: &Option<Bytes>, address| {
            wanted.as_ref().is_none_or(|wanted| is_address(address, wanted))
        };
        (self.ids.is_empty() || self.ids.contains(&client.id))
            && is(&self.peer, client.peer)
            && is(&self.local, client.local)
            && self.kind.is_none_or(|wanted| wanted == kind)
            && self.user.as_ref().is_none_or(|user| **user == *shown.user.as_bytes())
            && self.least_age.is_none_or(|least| client.since.elapsed().as_secs() >= least)
    }
}

fn is_address(address: Option<std::net::SocketAddr>, wanted: &[u8]) -> bool {
    address.is_some_and(|address| address.to_string().as_bytes() == wanted)
}

fn is_switch(word: &Bytes) -> bool {
    word.eq_ignore_ascii_case(b"on") || word.eq_ignore_ascii_case(b"off")
}

fn number(text: &Bytes) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

pub(crate) const WRONG_NAME: &str =
    "ERR Client names cannot contain spaces, newlines or special characters, or be very long.";

/// Whether a text can stand in a description of a client.
pub(crate) fn is_name(text: &[u8]) -> bool {
    text.len() <= CLIENT_NAME_BYTES_MAX && text.iter().all(|byte| (b'!'..=b'~').contains(byte))
}
