//! Command: all that is known of one command, as one row beside its function.
//!
//! A row must say whether the command writes, and what it does in an available database. All other
//! properties have the cautious default: its answer shows what a key held, it may take long, it
//! shares no program with other clients, and a quorum view refuses it.

use crate::answer::Answer;
use crate::awaited::Waiting;
use crate::failure::Result;
use crate::key_places::Keys;
use crate::notifications::events::{ChooseEvent, EventName, Events};
use crate::state::State;
use bytes::Bytes;

/// Where a command runs, and what it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// It reads, on any member.
    Read,
    /// It reads, and tells how long keys still live. A member without a copy of the group has the
    /// leader do it.
    Ask,
    /// It changes keys, and adds at most bookkeeping. No budget and no short disk rejects it.
    Free,
    /// It changes keys. Without room, it is rejected if it turns out to add data.
    Write,
}

/// What a command does in an available database, whose members merge their writes later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Merging {
    /// It needs one order of all writes.
    Refused,
    /// It writes under a condition, which a database may have the client's member judge.
    WritesIf,
    Reads,
    /// Gives elements new values, adds to their numbers, or removes them.
    Writes,
    /// Changes only how long a key lives.
    Touches,
    /// It concerns no keys.
    Apart,
}

type Run = fn(&mut State<'_>, &[Bytes]) -> Result<Answer>;

/// Looks at a call, whose first argument is the command's name.
pub(crate) type Condition = fn(&[Bytes]) -> bool;
pub(crate) type FindArgument = fn(&[Bytes]) -> Option<&Bytes>;

/// What COMMAND DOCS tells.
#[derive(Clone, Copy, Debug)]
pub struct Docs {
    /// The chapter of Redis' manual, such as `sorted_set`.
    pub group: &'static str,
    /// The first version of Redis that has the command.
    pub since: &'static str,
    pub summary: &'static str,
}

#[derive(Clone, Copy)]
pub struct Command {
    /// In lower case.
    pub name: &'static str,
    /// Number of arguments with the name. Negative: at least as many.
    pub arity: i8,
    pub access: Access,
    pub merging: Merging,
    pub docs: Docs,
    /// Its place in [`crate::all`]; `usize::MAX` if it is not listed there.
    pub number: usize,
    pub(crate) run: Run,
    pub(crate) keys: Keys,
    pub(crate) waiting: Option<Waiting>,
    pub(crate) events: Events,
    pub(crate) ordering_option: FindArgument,
    pub(crate) is_linearizable: Condition,
    pub(crate) is_divisible: bool,
    is_quick: bool,
    is_plain: bool,
    is_scripting: bool,
    tells: Condition,
    reads_only: Condition,
    spans_databases: Condition,
}

impl Command {
    /// Whether it only looks at the keys or elements that it names.
    #[must_use]
    pub fn is_quick(&self) -> bool {
        self.is_quick
    }

    /// Whether it may share a program with the writes of other clients.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.is_plain
    }

    /// Whether the answer to a call can show what its keys hold.
    #[must_use]
    pub fn tells_contents(&self, arguments: &[Bytes]) -> bool {
        self.only_reads(arguments) || (self.tells)(arguments)
    }

    /// Whether a call with these arguments changes nothing.
    #[must_use]
    pub fn only_reads(&self, arguments: &[Bytes]) -> bool {
        matches!(self.access, Access::Read | Access::Ask) || (self.reads_only)(arguments)
    }

    /// Whether it can add to a database by itself. A script does so through other commands.
    pub(crate) fn may_grow(&self) -> bool {
        self.access == Access::Write && self.merging != Merging::Apart && !self.is_scripting
    }

    /// Whether it runs scripts, or changes which there are.
    #[must_use]
    pub fn is_scripting(&self) -> bool {
        self.is_scripting
    }

    /// Whether a call with these arguments may reach other databases than the chosen one.
    #[must_use]
    pub fn spans_databases(&self, arguments: &[Bytes]) -> bool {
        (self.spans_databases)(arguments)
    }

    /// Checks the number of arguments.
    ///
    /// # Errors
    /// The text for the client.
    pub fn check(&self, arguments: &[Bytes]) -> std::result::Result<(), String> {
        let least = usize::from(self.arity.unsigned_abs());
        let is_right = match self.arity {
            ..0 => arguments.len() >= least,
            _ => arguments.len() == least,
        };
        let name = self.name;
        let text = || format!("ERR wrong number of arguments for '{name}' command");
        if is_right { Ok(()) } else { Err(text()) }
    }
}

/// Begins a row.
pub(crate) const fn command(
    name: &'static str,
    arity: i8,
    access: Access,
    merging: Merging,
    run: Run,
) -> Command {
    Command {
        name,
        arity,
        access,
        merging,
        run,
        docs: Docs { group: "", since: "", summary: "" },
        number: usize::MAX,
        keys: Keys::FIRST,
        waiting: None,
        events: Events::NONE,
        ordering_option: |_| None,
        is_linearizable: never,
        is_divisible: false,
        is_quick: false,
        is_plain: false,
        is_scripting: false,
        tells: |_| true,
        reads_only: never,
        spans_databases: never,
    }
}

pub(crate) fn never(_: &[Bytes]) -> bool {
    false
}

/// The further parts of a row.
impl Command {
    /// Where its keys are, if not in the first argument.
    pub(crate) const fn keys(mut self, keys: Keys) -> Command {
        self.keys = keys;
        self
    }

    /// It only looks at the keys or elements that it names.
    pub(crate) const fn quick(mut self) -> Command {
        self.is_quick = true;
        self
    }

    /// It may share a program with the writes of other clients: its work is as small as its
    /// arguments, and its result does not depend on the fuel that the others leave.
    pub(crate) const fn plain(mut self) -> Command {
        self.is_plain = true;
        self
    }

    /// It changes keys, and its answer does not show what they held.
    pub(crate) const fn tells_nothing(mut self) -> Command {
        self.tells = never;
        self
    }

    /// It changes keys, and only such calls show what they held.
    pub(crate) const fn tells_only_if(mut self, condition: Condition) -> Command {
        self.tells = condition;
        self
    }

    /// It runs scripts, or changes which there are.
    pub(crate) const fn scripting(mut self) -> Command {
        self.is_scripting = true;
        self
    }

    /// Such calls change nothing, although others do.
    pub(crate) const fn reads_only_if(mut self, condition: Condition) -> Command {
        self.reads_only = condition;
        self
    }

    /// Finds the option that needs one order of all writes, which available databases lack.
    pub(crate) const fn ordered_by(mut self, option: FindArgument) -> Command {
        self.ordering_option = option;
        self
    }

    /// Such writes need no old value, so a quorum view takes them.
    pub(crate) const fn linearizable_if(mut self, condition: Condition) -> Command {
        self.is_linearizable = condition;
        self
    }

    /// It takes keys only, and counts them. So it can run for some keys after the other.
    pub(crate) const fn divisible(mut self) -> Command {
        self.is_divisible = true;
        self
    }

    /// Such calls may reach other databases than the chosen one.
    pub(crate) const fn spans_databases_if(mut self, condition: Condition) -> Command {
        self.spans_databases = condition;
        self
    }

    /// Its client waits until a key has something.
    pub(crate) const fn waits(mut self, waiting: Waiting) -> Command {
        self.waiting = Some(waiting);
        self
    }

    /// The event of a key that it changes. Without one, the command names its events itself.
    pub(crate) const fn event(mut self, name: &'static str) -> Command {
        self.events.changed = EventName::Fixed(name);
        self
    }

    /// As `event`, if the name depends on the call.
    pub(crate) const fn event_by(mut self, choose: ChooseEvent) -> Command {
        self.events.changed = EventName::Chosen(choose);
        self
    }

    /// It takes elements out of a key, which is gone with the last one.
    pub(crate) const fn takes_elements(mut self) -> Command {
        self.events.takes_elements = true;
        self
    }

    /// It takes an element out of its first key, and adds it to the second one.
    pub(crate) const fn moves_elements(mut self) -> Command {
        self.events.takes_elements = true;
        self.events.moves_elements = true;
        self
    }

    /// The event of a key that it removes, instead of `del`.
    pub(crate) const fn removal_event(mut self, name: &'static str) -> Command {
        self.events.removed = name;
        self
    }

    /// Such calls also give their key a deadline.
    pub(crate) const fn sets_deadline_if(mut self, condition: Condition) -> Command {
        self.events.sets_deadline = condition;
        self
    }

    /// What COMMAND DOCS tells.
    pub(crate) const fn docs(
        mut self,
        group: &'static str,
        since: &'static str,
        summary: &'static str,
    ) -> Command {
        self.docs = Docs { group, since, summary };
        self
    }
}
