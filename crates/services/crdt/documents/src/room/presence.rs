//! Presence: carries awareness between members. Each writes the states of its own clients into a
//! string that expires, and reads those of the others. So it works on each side of a cut.
//!
//! A failure is passed over: clients renew their states.

use super::{Room, State};
use crate::awareness::{self, ClientState};
use crate::closing::Closing;
use crate::limits::{AWARENESS_LIFE, PRESENCE_PAUSE};
use crate::outbox::Seat;
use crate::wire::Message;
use bytes::Bytes;

impl Room {
    /// Takes the awareness message of a client.
    pub(crate) fn share_states(&self, seat: &Seat, states: Bytes) -> Result<(), Closing> {
        let states = awareness::decode(states)?;
        let mut state = self.state();
        let merged = state.awareness.merge(states, Some(seat.number), self.host().now());
        self.announce(&state, &merged.changed);
        if !merged.ended.is_empty() {
            seat.send(Message::Awareness(awareness::encode(&merged.ended)));
        }
        Ok(())
    }

    /// Tells a client of all that are present.
    pub(crate) fn tell_presence(&self, seat: &Seat) {
        let present = self.state().awareness.present(self.host().now());
        seat.send(Message::Awareness(awareness::encode(&present)));
    }

    /// Another member has written its states.
    pub(crate) fn on_presence(&self) {
        self.wake.others_presence.notify_one();
    }

    /// Tells all clients and members of changed states of this member's clients.
    pub(super) fn announce(&self, state: &State, changed: &[ClientState]) {
        if !changed.is_empty() {
            tell_all(state, changed);
            self.wake.own_presence.notify_one();
        }
    }

    pub(super) async fn write_presence(&self) {
        let key = self.document.presence_key(self.host().member());
        let life = Bytes::from(AWARENESS_LIFE.as_secs().to_string());
        loop {
            self.wake.own_presence.notified().await;
            let states = awareness::encode(&self.state().awareness.own(self.host().now()));
            let set = vec!["set".into(), key.clone(), states, "ex".into(), life.clone()];
            let _ = self.change(vec![set]).await;
            self.host().sleep(PRESENCE_PAUSE).await;
        }
    }

    pub(super) async fn read_presence(&self) {
        loop {
            let keys = self.host().others().into_iter().map(|one| self.document.presence_key(one));
            let command: Vec<Bytes> = std::iter::once("mget".into()).chain(keys).collect();
            let values = if command.len() > 1 { self.read(command).await.ok() } else { None };
            for value in values.into_iter().flatten().flatten() {
                let states = awareness::decode(value).unwrap_or_default();
                let mut state = self.state();
                let changed = state.awareness.merge(states, None, self.host().now()).changed;
                if !changed.is_empty() {
                    tell_all(&state, &changed);
                }
            }
            self.wake.others_presence.notified().await;
        }
    }
}

/// The sender is among them, since y-websocket takes the echo for a sign of life.
fn tell_all(state: &State, changed: &[ClientState]) {
    let message = Message::Awareness(awareness::encode(changed));
    state.seats.values().for_each(|seat| seat.send(message.clone()));
}
