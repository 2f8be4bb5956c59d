//! Turns the keyspace of an old cluster into the first state of a new one: after a restore, or when
//! a single surviving member continues alone.
//!
//! Keys, leases, users and roles stay. All logins and tokens become invalid. `store` removes the
//! data of the old cluster's members.

use crate::command::TokenSecret;
use crate::key_layout::KeyspaceRecord;
use crate::range::Revision;
use store::{Parcel, StateMachine, StoreFailure};

/// How the new keyspace differs from the old one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Refounding {
    /// Added to the revision. Clients may have seen later revisions of the old cluster than this
    /// state contains, and must never see the same revision twice.
    pub bump_revision: u64,
    /// Whether all revisions up to the new one count as compacted, so that old watches end.
    pub mark_compacted: bool,
}

/// Largest revision after a conversion, far below an overflow.
const REVISION_MAX: Revision = Revision::MAX / 2;

impl Refounding {
    /// The first revision of the new cluster. `None` if it would be too large.
    #[must_use]
    pub fn revision_after(&self, revision: Revision) -> Option<Revision> {
        let bump = Revision::try_from(self.bump_revision).ok()?;
        revision.checked_add(bump).filter(|revision| *revision <= REVISION_MAX)
    }
}

/// The parameter of `Machine::refound` for a keyspace.
#[derive(Clone, Debug)]
pub(crate) struct NewBeginning {
    pub(crate) refounding: Refounding,
    /// The new secret for tokens. Only used if authentication is on.
    pub(crate) token_secret: TokenSecret,
}

/// Durably turns the state into the first state of a new cluster. If authentication is on, its
/// members protect tokens with `token_secret`.
///
/// # Errors
/// If the engine fails. The machine must not be used afterwards.
///
/// # Panics
/// If the revision would be too large (see [`Refounding::revision_after`]).
pub fn refound(
    machine: &mut StateMachine,
    refounding: Refounding,
    token_secret: TokenSecret,
) -> Result<(), StoreFailure> {
    machine.refound(&Parcel::new(NewBeginning { refounding, token_secret }))
}

impl KeyspaceRecord {
    pub(crate) fn refound(&mut self, refounding: Refounding) {
        self.revision = refounding.revision_after(self.revision).expect("checked by the caller");
        if refounding.mark_compacted && self.compacted < self.revision {
            self.compact(self.revision).expect("later than what is compacted");
        }
    }
}
