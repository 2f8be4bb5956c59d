//! Route: where a call runs in a cluster of slots.

use super::slot;
use crate::arguments::is_subcommand;
use crate::available::declarations::DATABASE;
use crate::command::Command;
use crate::key_places::{KeyPlaces, Keys, keys_in};
use bytes::Bytes;

pub const CROSS_SLOT: &str = "CROSSSLOT Keys in request don't hash to the same slot";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Its keys have this slot. Clients are redirected to its node.
    Keys(u16),
    /// Its channel has this slot. Clients send it to any node.
    Channel(u16),
    /// It names no key, or its arguments are wrong. Any group answers.
    Anywhere,
    /// It concerns all keys, and runs once for each range.
    Ranges,
    /// It concerns the scripts or settings, which each group has for itself.
    Groups,
}

impl Route {
    /// The number of arguments must be right.
    ///
    /// # Errors
    /// The text for the client.
    pub fn of(command: &Command, arguments: &[Bytes]) -> Result<Route, String> {
        let refused = |what: &str| Err(format!("ERR {what} is not allowed in cluster mode"));
        Ok(match command.name {
            "publish" | "spublish" => Route::Channel(slot(&arguments[1])),
            "dbsize" | "flushall" | "flushdb" | "keys" | "randomkey" | "scan" => Route::Ranges,
            "script" => Route::Groups,
            "move" => return refused("MOVE"),
            "swapdb" => return refused("SWAPDB"),
            "config" if is_subcommand(arguments, &["SET"]) => {
                let is_database =
                    |name: &Bytes| name.to_ascii_lowercase().starts_with(DATABASE.as_bytes());
                if arguments[2..].iter().step_by(2).any(is_database) {
                    return refused("CONFIG SET database-N");
                }
                Route::Groups
            }
            "function" | "fcall" | "fcall_ro" => {
                return Err("ERR functions are not supported in cluster mode: use EVAL".to_owned());
            }
            _ => match command.keys {
                Keys::At(KeyPlaces { first: 1, last: 1, .. }) => {
                    Route::of_keys(arguments.get(1..2).unwrap_or_default())?
                }
                _ => Route::of_keys(&keys_in(arguments).unwrap_or_default())?,
            },
        })
    }

    /// # Errors
    /// The text for the client: the keys have several slots.
    pub fn of_keys(keys: &[Bytes]) -> Result<Route, String> {
        let mut slots = keys.iter().map(|key| slot(key));
        let Some(first) = slots.next() else { return Ok(Route::Anywhere) };
        match slots.all(|other| other == first) {
            true => Ok(Route::Keys(first)),
            false => Err(CROSS_SLOT.to_owned()),
        }
    }

    /// The slot that the call runs in, if it has one.
    #[must_use]
    pub fn slot(self) -> Option<u16> {
        match self {
            Route::Keys(slot) | Route::Channel(slot) => Some(slot),
            Route::Anywhere | Route::Ranges | Route::Groups => None,
        }
    }
}
