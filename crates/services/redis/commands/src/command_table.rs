//! The commands that work on keys. A face answers those itself that concern its connection.
//!
//! Each command has its row beside its function. A module with commands is listed here.

use crate::command::Command;
use crate::data_types::{
    first_pops, geo, hashes, lists, random_elements, sets, sorted_sets, streams, strings,
};
use crate::notifications::changed_keys::TRACK;
use crate::program::pipeline::{END_OF_TRANSACTION, START_OF_PIPELINE, START_OF_TRANSACTION};
use crate::{keys, notifications, scripts, settings};
use std::sync::LazyLock;

const MODULES: &[&[Command]] = &[
    first_pops::COMMANDS,
    geo::COMMANDS,
    hashes::COMMANDS,
    hashes::field_deadlines::COMMANDS,
    keys::COMMANDS,
    keys::dumps::COMMANDS,
    keys::expiry::COMMANDS,
    keys::object::COMMANDS,
    keys::sort::COMMANDS,
    lists::COMMANDS,
    notifications::messages::COMMANDS,
    random_elements::COMMANDS,
    scripts::COMMANDS,
    sets::COMMANDS,
    settings::COMMANDS,
    sorted_sets::COMMANDS,
    sorted_sets::algebra::COMMANDS,
    sorted_sets::ranges::COMMANDS,
    streams::COMMANDS,
    streams::pending_entries::COMMANDS,
    streams::reads::COMMANDS,
    streams::references::COMMANDS,
    streams::xgroup::COMMANDS,
    streams::xinfo::COMMANDS,
    strings::COMMANDS,
    strings::bit_fields::COMMANDS,
    strings::bitmaps::COMMANDS,
    strings::common_text::COMMANDS,
    strings::conditional_writes::COMMANDS,
    strings::hyperloglog::COMMANDS,
    strings::throttle::COMMANDS,
];

/// Slots of the hash table of names. Most are empty, so a search ends after one or two.
const SLOTS: usize = 1024;

/// Sorted by name.
static COMMANDS: LazyLock<Vec<Command>> = LazyLock::new(|| {
    let mut commands = MODULES.concat();
    commands.sort_by_key(|command| command.name);
    commands.iter_mut().zip(0..).for_each(|(command, number)| command.number = number);
    commands
});

/// A command lies in the first free slot from that of its name on (linear probing).
static BY_NAME: LazyLock<[Option<&Command>; SLOTS]> = LazyLock::new(|| {
    assert!(COMMANDS.len() < SLOTS / 2, "every search meets a free slot");
    let mut slots = [None; SLOTS];
    let unlisted = [&TRACK, &START_OF_PIPELINE, &START_OF_TRANSACTION, &END_OF_TRANSACTION];
    for command in COMMANDS.iter().chain(unlisted) {
        let mut slot = slot_of(command.name.as_bytes());
        while slots[slot].is_some() {
            slot = (slot + 1) % SLOTS;
        }
        slots[slot] = Some(command);
    }
    slots
});

/// The same for both cases of a letter.
fn slot_of(name: &[u8]) -> usize {
    const HASHED_BYTES: usize = 24;
    let step = |hash: usize, byte: &u8| hash.wrapping_mul(31) ^ usize::from(byte | 0x20);
    name.iter().take(HASHED_BYTES).fold(0, step) % SLOTS
}

/// The command of this name, in any case.
#[must_use]
pub fn named(name: &[u8]) -> Option<&'static Command> {
    let (slots, mut slot) = (&*BY_NAME, slot_of(name));
    loop {
        let command = slots[slot]?;
        if command.name.as_bytes().eq_ignore_ascii_case(name) {
            return Some(command);
        }
        slot = (slot + 1) % SLOTS;
    }
}

/// As [`named`].
///
/// # Errors
/// The text for the client.
pub fn find(name: &[u8]) -> Result<&'static Command, String> {
    named(name).ok_or_else(|| {
        let name = String::from_utf8_lossy(&name[..name.len().min(128)]).replace(['\r', '\n'], " ");
        format!("ERR unknown command '{name}'")
    })
}

/// All commands, in the order of their names.
#[must_use]
pub fn all() -> &'static [Command] {
    &COMMANDS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_found_by_its_name() {
        assert!(all().is_sorted_by(|one, next| one.name < next.name));
        for command in all() {
            let found = find(command.name.to_uppercase().as_bytes()).expect("it is there");
            assert_eq!([found.name, all()[found.number].name], [command.name; 2]);
            assert!(!(command.is_plain() && command.is_scripting()), "{}", command.name);
            assert!(!command.docs.summary.is_empty(), "{}", command.name);
        }
        assert!(find(b"").is_err() && find(&[b'x'; 9999]).is_err());
        assert_eq!(find(b"no\r\npe").err().as_deref(), Some("ERR unknown command 'no  pe'"));
    }
}
