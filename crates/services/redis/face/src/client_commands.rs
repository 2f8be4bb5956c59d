//! CLIENT: what a client tells of itself. Not here: how it manages others (`management`).

pub(crate) mod management;

use crate::command_info::unknown_subcommand;
use crate::connection::Connection;
use crate::limits::CLIENT_NAME_BYTES_MAX;
use crate::own_commands::{error, text, wrong_number};
use bytes::Bytes;
use redis_commands::Answer;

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
    pub(crate) async fn client(&mut self, subcommand: &[u8], rest: &[Bytes]) -> Answer {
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
            (b"list", options) => self.list_clients(options).await.unwrap_or_else(error),
            (b"kill", [_, ..]) => self.kill_clients(rest).await.unwrap_or_else(error),
            (b"unblock", [_] | [_, _]) => self.unblock(rest).await.unwrap_or_else(error),
            // CLIENT PAUSE is refused, so nothing is paused.
            (b"unpause", []) => Answer::OK,
            (b"getredir", []) => Answer::Integer(self.redirect_id()),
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
        shown.redirect = u64::try_from(self.redirect_id()).ok();
        shown.command = command;
        shown.at = Some(now);
    }
}

fn is_switch(word: &Bytes) -> bool {
    word.eq_ignore_ascii_case(b"on") || word.eq_ignore_ascii_case(b"off")
}

pub(crate) const WRONG_NAME: &str =
    "ERR Client names cannot contain spaces, newlines or special characters, or be very long.";

/// Whether a text can stand in a description of a client.
pub(crate) fn is_name(text: &[u8]) -> bool {
    text.len() <= CLIENT_NAME_BYTES_MAX && text.iter().all(|byte| (b'!'..=b'~').contains(byte))
}
