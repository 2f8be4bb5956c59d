//! Commands in a quorum view: the keys of an available database, read and written by a quorum.
//!
//! Strings are linearizable there. What else only reads sees all that a quorum has. Other changes
//! are refused: two members could give the same answer to two increments.
//!
//! Deadlines merge as in the database itself, and each member measures them alone. So a call that
//! finds a key expired removes it, and gives the removal to a quorum before it answers.

use crate::answer::Answer;
use crate::available::declarations::Conditions;
use crate::available::records::key_of;
use crate::available::{AvailableProgram, check_available};
use crate::command::{Command, Merging};
use crate::command_table::find;
use crate::limits::NAME_BYTES_MAX;
use crate::program::Call;
use crate::value::key_name;
use bytes::Bytes;
use clocks::WallTime;
use crdt_leaderless::{Dot, Vector};
use crdt_merging::Merger;
use store::StoreFailure;

/// Whether a command works in the database `index`, which shows the keys of another one.
///
/// # Errors
/// The text for the client.
pub fn check_view(
    command: &Command,
    arguments: &[Bytes],
    (index, of): (u8, u8),
) -> std::result::Result<(), String> {
    check_available(command, arguments, index, Conditions::Local)?;
    let keeps_values = command.only_reads(arguments)
        || matches!(command.merging, Merging::Apart | Merging::Touches);
    let has_no_condition = (command.ordering_option)(arguments).is_none();
    if has_no_condition && (keeps_values || (command.is_linearizable)(arguments)) {
        return Ok(());
    }
    let name = command.name.to_ascii_uppercase();
    Err(format!(
        "ERR this {name} is not linearizable, so the quorum view {index} refuses it. SELECT {of} \
         has the same keys"
    ))
}

/// The keys that a call reads or writes, if these are all that it looks at.
fn keys(call: &Call) -> Option<impl Iterator<Item = &Bytes>> {
    let command = find(&call.arguments[0]).ok()?;
    let (step, most) = match command.name {
        "del" | "exists" | "mget" | "unlink" => (1, usize::MAX),
        "mset" => (2, usize::MAX),
        "get" | "psetex" | "pttl" | "set" | "setex" | "strlen" | "ttl" | "type" => (1, 1),
        _ if command.merging == Merging::Touches => (1, 1),
        _ => return None,
    };
    Some(call.arguments[1..].iter().step_by(step).take(most))
}

/// The keys of a call, by their names in `crdt_merging`.
fn stored_keys(call: &Call) -> Option<impl Iterator<Item = Bytes>> {
    let keys = keys(call)?.filter(|key| key.len() <= NAME_BYTES_MAX);
    Some(keys.map(|key| key_of(&key_name(u32::from(call.index()), key))))
}

/// Calls of one client that run together, once a quorum has told what it has.
pub struct ViewProgram(AvailableProgram);

/// What came of a program.
pub struct Viewed {
    pub answers: Vec<Answer>,
    /// A quorum must have these changes before the client gets the answers.
    pub result: Vector,
    /// The last change, if there is any.
    pub last: Option<Dot>,
}

impl ViewProgram {
    /// The calls are on the database that the view is of.
    #[must_use]
    pub fn new(calls: Vec<Call>) -> ViewProgram {
        ViewProgram(AvailableProgram::new(calls).with_marks())
    }

    /// Whether it reads or writes several keys, and so must not run while a comparison has changed
    /// some keys and not yet others.
    #[must_use]
    pub fn has_several_keys(&self) -> bool {
        let several = |call: &Call| keys(call).map_or(usize::MAX / 2, Iterator::count);
        self.0.calls().iter().map(several).fold(0, usize::saturating_add) > 1
    }

    /// Whether it only deletes and reads, so that it works without disk space.
    #[must_use]
    pub fn frees_space(&self) -> bool {
        self.0.frees_space()
    }

    #[must_use]
    pub fn calls(&self) -> &[Call] {
        self.0.calls()
    }

    /// # Errors
    /// The node must stop.
    pub fn run(
        &mut self,
        merger: &mut Merger,
        now: WallTime,
    ) -> std::result::Result<Viewed, StoreFailure> {
        merger.begin(now);
        for key in self.0.calls().iter().filter_map(stored_keys).flatten() {
            merger.remove_if_expired(&key)?;
        }
        let expiry = merger.end();
        let (answers, last) = loop {
            if let Some(done) = self.0.go_on(merger, now)? {
                break done;
            }
        };
        let last = last.or(expiry);
        let mut result: Vector = last.into_iter().collect();
        for call in self.0.calls() {
            let Some(keys) = stored_keys(call) else {
                result.join(merger.seen());
                break;
            };
            for key in keys {
                result.join(&merger.changes_of(&key)?);
            }
        }
        Ok(Viewed { answers, result, last })
    }
}
