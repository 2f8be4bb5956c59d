//! Decider: the part of a machine that decides at the group's leader what a request does, before
//! anything is logged.
//!
//! The log then holds the results: changes and an answer. So the rules for requests can be
//! corrected in any release, although every member applies the same log.
//!
//! A decision may rely on earlier ones that are not applied yet, and these can get lost: a leader
//! is deposed, or a session has expired. The machine must recognise the decisions that relied on a
//! lost one, and must not apply them.

use crate::budget::Allowance;
use crate::failure::StoreFailure;
use crate::parcel::Parcel;
use crate::state_view::StateView;
use bytes::Bytes;
use clocks::{Monotonic, Term};

/// Decides the requests of one group during one leadership.
pub trait Decider: Send {
    /// The leadership begins, in this term.
    fn begin(&mut self, _term: Term) {}

    /// Takes over [`crate::Machine::legacy`], before the first request.
    fn inherit(&mut self, _legacy: Parcel) {}

    /// Tells how far the group may grow, before each batch of requests.
    fn allow(&mut self, _allowance: &Allowance) {}

    /// Decides a request, as a member encoded it. Returns the command to log in its place.
    ///
    /// `state` holds everything that was decided before this leadership, and a part of what was
    /// decided during it.
    ///
    /// # Errors
    /// The node must stop.
    fn decide(
        &mut self,
        state: &StateView,
        request: Bytes,
        now: Monotonic,
    ) -> Result<Bytes, StoreFailure>;
}
