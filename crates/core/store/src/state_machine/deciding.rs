//! The state machine's part in kinds whose leader decides requests before they are logged.

use super::StateMachine;
use crate::envelope::{Envelope, FrameCommand, SessionId};
use crate::failure::StoreFailure;
use crate::limits::DECIDED_BYTES;
use bytes::Bytes;
use clocks::{Monotonic, Term};
use mutants::Threshold;

impl StateMachine {
    /// At the leader of `term`: decides requests, in order, until the decisions are large enough to
    /// be logged first; at least one. They are encoded envelopes, and so are the decisions, which
    /// can be logged in their place.
    ///
    /// # Errors
    /// If the engine fails. The machine must not be used afterwards.
    ///
    /// # Panics
    /// If the group's kind decides nothing.
    pub fn decide(
        &mut self,
        term: Term,
        requests: Vec<Bytes>,
        now: Monotonic,
    ) -> Result<Vec<Bytes>, StoreFailure> {
        let known = self.deciding.take().filter(|(of, _)| *of == term);
        let fresh = || {
            let mut decider = self.kind.decider().expect("only kinds that decide are asked");
            decider.begin(term);
            if let Some(legacy) = self.machine.legacy() {
                decider.inherit(legacy);
            }
            (term, decider)
        };
        let (_, mut decider) = known.unwrap_or_else(fresh);
        decider.allow(&self.allowance);
        let state = self.view();
        let (mut decisions, mut bytes) = (Vec::with_capacity(requests.len()), 0);
        for request in requests {
            if Threshold::DecidedBytes.is_reached(bytes, DECIDED_BYTES) {
                break;
            }
            let decision = match self.to_decide(&request) {
                Some(envelope) => {
                    let command = decider.decide(&state, envelope.command.clone(), now)?;
                    Envelope { command, ..envelope }.encode()
                }
                None => request,
            };
            bytes += decision.len();
            decisions.push(decision);
        }
        self.deciding = Some((term, decider));
        Ok(decisions)
    }

    /// `None` for what the common part does by itself: opening sessions, and ignoring requests that
    /// an earlier leader has logged. A decision on these would change nothing, and later decisions
    /// would rely on it.
    fn to_decide(&self, request: &Bytes) -> Option<Envelope> {
        let envelope = Envelope::decode(request.clone()).ok()?;
        let is_frames = !matches!(FrameCommand::decode(&envelope.command), Ok(None));
        let Envelope { session, sequence, .. } = envelope;
        let is_old = session != SessionId::LEADER
            && (self.receiver.was_applied(session, sequence) == Some(true)
                || self.receiver.has_ended(session));
        (!is_frames && !is_old).then_some(envelope)
    }
}
