//! Proposal: a command of any state machine, before it is encoded into a log entry.
//!
//! Not here: the meaning of commands (the state machines), and the rest of the entry (`envelope`).

use bytes::{Bytes, BytesMut};
use std::any::Any;
use std::fmt::Debug;
use std::ops::Deref;
use std::sync::Arc;

/// The requirements of a command. They are all that the core knows of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Needs {
    /// The lowest feature level that supports the command. It must not be proposed while the
    /// cluster is below, since members with older builds could not apply it.
    pub feature_level: u32,
    /// Whether the command may make the state grow. Such commands are refused while disk space is
    /// short. Commands that free space are not.
    pub takes_space: bool,
    /// Whether only the group's leader may propose the command. The leader refuses it from other
    /// members.
    pub is_leaders: bool,
}

impl Needs {
    /// A command that every build supports and that needs no space.
    pub const NOTHING: Needs = Needs { feature_level: 1, takes_space: false, is_leaders: false };
}

/// A command of some state machine.
pub trait Proposable: Any + Debug + Send + Sync {
    /// Appends the encoded command. Its first byte is the kind of the command.
    fn encode(&self, out: &mut BytesMut);

    /// The encoded command, as in [`crate::Envelope::command`].
    fn to_bytes(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(self.weight());
        self.encode(&mut out);
        out.freeze()
    }

    /// Approximate size in memory and when encoded, in bytes.
    fn weight(&self) -> usize;

    /// The requirements of the command.
    fn needs(&self) -> Needs;

    /// Whether a client could miss the command's effect in a copy that lacks it. A cluster that a
    /// standby replaces takes only other commands.
    fn changes_data(&self) -> bool {
        true
    }
}

/// A command whose answers all have one type, so that callers need not unpack a [`crate::Parcel`].
pub trait TypedCommand: Proposable {
    /// The answer if the command succeeds.
    type Answer: Any + Clone + Send + Sync;
}

/// A command of any type. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Proposal(Arc<dyn Proposable>);

impl<C: Proposable> From<C> for Proposal {
    fn from(command: C) -> Proposal {
        Proposal(Arc::new(command))
    }
}

impl Deref for Proposal {
    type Target = dyn Proposable;

    fn deref(&self) -> &dyn Proposable {
        &*self.0
    }
}

impl Proposal {
    /// The command, if it has type `C`.
    #[must_use]
    pub fn of<C: Proposable>(&self) -> Option<&C> {
        let command: &dyn Any = &*self.0;
        command.downcast_ref()
    }
}
