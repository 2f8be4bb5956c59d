//! Awareness: the cursors and names of a document's clients, by the rules of y-protocols.
//!
//! Each client numbers its states, and the highest number wins. At the same number, the end of a
//! state wins. y-websocket sends back every state that it hears of, so a state belongs to the seat
//! that has brought it first.

use crate::closing::{Closing, Reason};
use crate::encoding::{get_bytes, get_list, get_number, put_bytes, put_count, put_number};
use crate::limits::{
    AWARENESS_BYTES_MAX, AWARENESS_LIFE, MEMBER_STATES_MAX, ROOM_STATES_MAX, SEAT_STATES_MAX,
};
use crate::wire::Malformed;
use bytes::Bytes;
use clocks::Monotonic;
use std::collections::BTreeMap;

const ENDED: &[u8] = b"null";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientState {
    client: u64,
    clock: u64,
    /// `None`: the client has left.
    json: Option<Bytes>,
}

#[derive(Default)]
pub(crate) struct Awareness(BTreeMap<u64, Known>);

struct Known {
    state: ClientState,
    /// `None`: it is at another member.
    seat: Option<u64>,
    heard: Monotonic,
}

/// What came of some states.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Merged {
    /// For all clients.
    pub(crate) changed: Vec<ClientState>,
    /// For the sender: these have ended at the number that it has sent. A client that has
    /// reconnected then sends its state with a higher one.
    pub(crate) ended: Vec<ClientState>,
}

pub(crate) fn decode(mut bytes: Bytes) -> Result<Vec<ClientState>, Closing> {
    let state = |input: &mut Bytes| {
        let (client, clock) = (get_number(input)?, get_number(input)?);
        Ok(ClientState { client, clock, json: Some(get_bytes(input)?).filter(|it| it != ENDED) })
    };
    if get_number(&mut bytes.clone())? > ROOM_STATES_MAX as u64 {
        return Err(Reason::TooLarge.because("a message has too many awareness states"));
    }
    let states: Vec<ClientState> = get_list(&mut bytes, state)?;
    for json in states.iter().filter_map(|state| state.json.as_ref()) {
        if json.len() > AWARENESS_BYTES_MAX {
            let limit = format!("an awareness state has at most {AWARENESS_BYTES_MAX} bytes");
            return Err(Reason::TooLarge.because(limit));
        }
        // Other clients would throw.
        let text = std::str::from_utf8(json).unwrap_or_default();
        serde_json::from_str::<serde::de::IgnoredAny>(text)
            .map_err(|_| Malformed("an awareness state is not JSON"))?;
    }
    Ok(states)
}

pub(crate) fn encode(states: &[ClientState]) -> Bytes {
    let mut out = Vec::new();
    put_count(&mut out, states.len());
    for ClientState { client, clock, json } in states {
        put_number(&mut out, *client);
        put_number(&mut out, *clock);
        put_bytes(&mut out, json.as_deref().unwrap_or(ENDED));
    }
    out.into()
}

impl Awareness {
    /// Takes states from a seat, or from another member. Those beyond a limit are left out.
    pub(crate) fn merge(
        &mut self,
        states: Vec<ClientState>,
        seat: Option<u64>,
        now: Monotonic,
    ) -> Merged {
        self.expire(now);
        let mut merged = Merged::default();
        for mut state in states {
            let known = self.0.get(&state.client);
            let rank = |state: &ClientState| (state.clock, state.json.is_none());
            if let Some(known) = known.filter(|known| rank(&state) <= rank(&known.state)) {
                if known.state.json.is_none() && state.json.is_some() {
                    merged.ended.push(known.state.clone());
                }
                continue;
            }
            if self.may_take(&state, seat) {
                // The message may be much longer.
                state.json = state.json.as_deref().map(Bytes::copy_from_slice);
                merged.changed.push(state.clone());
                self.0.insert(state.client, Known { state, seat, heard: now });
            }
        }
        merged
    }

    fn may_take(&self, state: &ClientState, seat: Option<u64>) -> bool {
        let known = self.0.get(&state.client);
        let has_place = known.is_some() || self.0.len() < ROOM_STATES_MAX;
        if seat.is_none() || known.is_some_and(|known| known.seat == seat) {
            return has_place;
        }
        let here = self.0.values().filter(|known| known.seat.is_some());
        // Clients also report the end of others from which they have not heard.
        state.json.is_some()
            && has_place
            && here.clone().count() < MEMBER_STATES_MAX
            && here.filter(|known| known.seat == seat).count() < SEAT_STATES_MAX
    }

    /// Ends the states of a seat, and returns them.
    pub(crate) fn leave(&mut self, seat: u64, now: Monotonic) -> Vec<ClientState> {
        let is_own = |known: &&mut Known| known.seat == Some(seat) && known.state.json.is_some();
        let end = |known: &mut Known| {
            (known.state.json, known.heard) = (None, now);
            known.state.clone()
        };
        self.0.values_mut().filter(is_own).map(end).collect()
    }

    /// The clients at all members.
    pub(crate) fn present(&mut self, now: Monotonic) -> Vec<ClientState> {
        self.list(now, |known| known.state.json.is_some())
    }

    /// The clients of this member, with those that have just left.
    pub(crate) fn own(&mut self, now: Monotonic) -> Vec<ClientState> {
        self.list(now, |known| known.seat.is_some())
    }

    fn list(&mut self, now: Monotonic, is_wanted: fn(&&Known) -> bool) -> Vec<ClientState> {
        self.expire(now);
        self.0.values().filter(is_wanted).map(|known| known.state.clone()).collect()
    }

    /// Clients forget a silent state by themselves.
    fn expire(&mut self, now: Monotonic) {
        self.0.retain(|_, known| now.since(known.heard) < AWARENESS_LIFE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Monotonic = Monotonic(0);

    fn state(client: u64, clock: u64, json: Option<&'static str>) -> Vec<ClientState> {
        vec![ClientState { client, clock, json: json.map(Bytes::from) }]
    }

    #[test]
    fn a_state_belongs_to_the_seat_that_brought_it() {
        let (mut awareness, ann) = (Awareness::default(), state(7, 1, Some("{}")));
        assert_eq!(awareness.merge(ann.clone(), Some(1), NOW).changed, ann);
        assert_eq!(awareness.merge(ann.clone(), Some(2), NOW), Merged::default());
        assert_eq!(awareness.merge(state(7, 1, None), Some(2), NOW), Merged::default());
        assert_eq!(awareness.leave(2, NOW), []);
        assert_eq!(awareness.leave(1, NOW), state(7, 1, None));
        assert_eq!(awareness.merge(ann, Some(3), NOW).ended, state(7, 1, None));
        awareness.merge(state(7, 2, Some("{}")), None, NOW);
        assert_eq!((awareness.present(NOW).len(), awareness.own(NOW).len()), (1, 0));
        assert_eq!(awareness.present(NOW.after(AWARENESS_LIFE)), []);
    }

    #[test]
    fn states_are_limited_in_number_size_and_form() {
        let mut awareness = Awareness::default();
        let mut add = |seats: std::ops::Range<u64>, seat: fn(u64) -> Option<u64>| {
            seats.for_each(|one| _ = awareness.merge(state(one, 1, Some("1")), seat(one), NOW));
            awareness.0.len()
        };
        assert_eq!(add(0..20, |_| Some(0)), SEAT_STATES_MAX);
        assert_eq!(add(20..500, Some), MEMBER_STATES_MAX);
        let remote = (500..5000).flat_map(|client| state(client, 1, Some("1")));
        awareness.merge(remote.collect(), None, NOW);
        assert_eq!(awareness.0.len(), ROOM_STATES_MAX);
        let reason = |json: String| {
            let states = [ClientState { client: 1, clock: 1, json: Some(json.into()) }];
            decode(encode(&states)).err().map(|closing| closing.reason)
        };
        assert_eq!(reason("1".repeat(AWARENESS_BYTES_MAX)), None);
        assert_eq!(reason("1".repeat(AWARENESS_BYTES_MAX + 1)), Some(Reason::TooLarge));
        assert_eq!(reason("{".into()), Some(Reason::Malformed));
    }
}
