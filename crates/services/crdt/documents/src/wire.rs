//! The messages of y-protocols (`PROTOCOL.md` there), and those that Hocuspocus adds to them.
//!
//! Hocuspocus begins each message with a *route*: the name of its document, and perhaps a zero byte
//! and a session. Updates are not looked into here.

pub use crate::encoding::Malformed;
use crate::encoding::{get_bytes, get_number, get_text, put_bytes, put_number};
use bytes::Bytes;

/// An update without insertions and deletions.
pub const EMPTY_UPDATE: Bytes = Bytes::from_static(&[0, 0]);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Sync step 1: what the sender has.
    StateVector(Bytes),
    /// Sync step 2: the update that answers a state vector.
    MissingPart(Bytes),
    Update(Bytes),
    Awareness(Bytes),
    AwarenessQuery,
    /// This one and the next four are Hocuspocus' own. y-websocket knows a denial too.
    Ticket(String),
    Denied(String),
    Admitted(Access),
    Close(String),
    /// Whether an update or a missing part was saved.
    Saved(bool),
    /// Stateless messages, pings and unknown types.
    Ignored,
}

const SYNC: u64 = 0;
const AWARENESS: u64 = 1;
const AUTH: u64 = 2;
const AWARENESS_QUERY: u64 = 3;
const STATELESS: u64 = 5;
const CLOSE: u64 = 7;
const SYNC_STATUS: u64 = 8;

const READ_ONLY: &str = "readonly";

impl Message {
    /// Reads a message of y-websocket, or the rest of one of Hocuspocus.
    ///
    /// # Errors
    /// If it is cut, or a part of it is unknown.
    pub fn decode(mut bytes: Bytes) -> Result<Message, Malformed> {
        let input = &mut bytes;
        Ok(match get_number(input)? {
            SYNC => match get_number(input)? {
                0 => Message::StateVector(get_bytes(input)?),
                1 => Message::MissingPart(get_bytes(input)?),
                2 => Message::Update(get_bytes(input)?),
                _ => return Err(Malformed("its step of the sync is unknown")),
            },
            AWARENESS => Message::Awareness(get_bytes(input)?),
            AWARENESS_QUERY => Message::AwarenessQuery,
            AUTH => match (get_number(input)?, get_text(input)?) {
                (0, ticket) => Message::Ticket(ticket),
                (1, why) => Message::Denied(why),
                (2, scope) if scope == READ_ONLY => Message::Admitted(Access::Read),
                (2, _) => Message::Admitted(Access::Write),
                _ => return Err(Malformed("its step of the login is unknown")),
            },
            // Clients give no reason.
            CLOSE => Message::Close(get_text(input).unwrap_or_default()),
            SYNC_STATUS => Message::Saved(get_number(input)? == 1),
            _ => Message::Ignored,
        })
    }

    /// Reads a message of Hocuspocus, and returns its route too.
    ///
    /// # Errors
    /// See [`Message::decode`].
    pub fn decode_routed(mut bytes: Bytes) -> Result<(String, Message), Malformed> {
        // A ping or a pong is one byte, without a route.
        if bytes.len() == 1 {
            return Ok((String::new(), Message::Ignored));
        }
        Ok((get_text(&mut bytes)?, Message::decode(bytes)?))
    }

    /// With a route for Hocuspocus, and without one for y-websocket.
    #[must_use]
    pub fn encode(&self, route: Option<&str>) -> Bytes {
        let (numbers, content) = match (self, route) {
            // y-protocols has only this step of a login, under the number of Hocuspocus' ticket.
            (Message::Denied(why), None) => (&[AUTH, 0][..], Some(why.as_bytes())),
            _ => self.parts(),
        };
        let mut out = Vec::with_capacity(16 + route.map_or(0, str::len) + self.weight());
        route.into_iter().for_each(|route| put_bytes(&mut out, route.as_bytes()));
        numbers.iter().for_each(|number| put_number(&mut out, *number));
        content.into_iter().for_each(|content| put_bytes(&mut out, content));
        out.into()
    }

    /// Bytes of its content.
    pub(crate) fn weight(&self) -> usize {
        self.parts().1.map_or(0, <[u8]>::len)
    }

    fn parts(&self) -> (&'static [u64], Option<&[u8]>) {
        match self {
            Message::StateVector(vector) => (&[SYNC, 0], Some(vector)),
            Message::MissingPart(update) => (&[SYNC, 1], Some(update)),
            Message::Update(update) => (&[SYNC, 2], Some(update)),
            Message::Awareness(states) => (&[AWARENESS], Some(states)),
            Message::AwarenessQuery => (&[AWARENESS_QUERY], None),
            Message::Ticket(ticket) => (&[AUTH, 0], Some(ticket.as_bytes())),
            Message::Denied(why) => (&[AUTH, 1], Some(why.as_bytes())),
            Message::Admitted(Access::Read) => (&[AUTH, 2], Some(READ_ONLY.as_bytes())),
            Message::Admitted(Access::Write) => (&[AUTH, 2], Some(b"read-write")),
            Message::Close(why) => (&[CLOSE], Some(why.as_bytes())),
            Message::Saved(true) => (&[SYNC_STATUS, 1], None),
            Message::Saved(false) => (&[SYNC_STATUS, 0], None),
            Message::Ignored => (&[STATELESS], Some(&[])),
        }
    }
}

/// Whether an update inserts nothing. It begins with the number of clients that insert.
pub(crate) fn only_deletes(update: &[u8]) -> bool {
    update.first() == Some(&0)
}

/// Sorts the updates of each client as it has made them, and deletions last.
pub(crate) fn place_in_order(update: &Bytes) -> u64 {
    // The numbers of clients and of the first one's blocks, that client, and its first clock.
    let input = &mut update.clone();
    let clock = (0..4).try_fold(0, |_, _| get_number(input));
    clock.ok().filter(|_| !only_deletes(update)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_read_as_written_and_never_when_cut() {
        let content = Bytes::from_static(b"content");
        let messages = [
            Message::StateVector(content.clone()),
            Message::MissingPart(content.clone()),
            Message::Update(content.clone()),
            Message::Awareness(content),
            Message::AwarenessQuery,
            Message::Ticket("ticket".into()),
            Message::Admitted(Access::Read),
            Message::Admitted(Access::Write),
            Message::Saved(true),
            Message::Saved(false),
        ];
        for message in messages {
            let bytes = message.encode(None);
            assert!((0..bytes.len()).all(|end| Message::decode(bytes.slice(..end)).is_err()));
            assert_eq!(Message::decode(bytes).as_ref(), Ok(&message));
            let routed = Message::decode_routed(message.encode(Some("notes\0one")));
            assert_eq!(routed, Ok(("notes\0one".to_owned(), message)));
        }
    }

    #[test]
    fn each_protocol_has_its_own_number_for_a_denial() {
        let denied = Message::Denied("no".into());
        assert_eq!(denied.encode(None), b"\x02\x00\x02no"[..]);
        assert_eq!(Message::decode_routed(denied.encode(Some("a"))), Ok(("a".into(), denied)));
    }

    #[test]
    fn hocuspocus_pongs_and_closes_without_content() {
        let read = |bytes: &'static [u8]| Message::decode_routed(bytes.into()).map(|read| read.1);
        assert_eq!(read(&[10]), Ok(Message::Ignored));
        assert_eq!(read(b"\x01a\x07"), Ok(Message::Close(String::new())));
        assert_eq!(read(b"\x01a\x05\x02hi"), Ok(Message::Ignored));
    }
}
