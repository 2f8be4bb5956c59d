//! The messages of logical replication, in version 1 ("Streaming Replication Protocol" and
//! "Logical Replication Message Formats" in PostgreSQL's manual).

use std::fmt;
use std::str::FromStr;

use bytes::{Buf, Bytes};

/// A position in the old server's WAL.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Lsn(pub(super) u64);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// Between transactions, all that committed before this position were sent.
    Keepalive(Lsn),
    /// With the position of its commit record.
    Begin(Lsn),
    /// With the position behind that record, and microseconds since 2000 at the old server.
    Commit {
        end: Lsn,
        time_us: i64,
    },
    /// Comes before a table's first change, and after its definition may have changed.
    Relation(Relation),
    Change {
        oid: u32,
        change: Change,
    },
    Truncate(Vec<u32>),
    /// Names a type, or the origin of a transaction. Types need no names here: a table whose types
    /// change is copied again.
    Other,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Relation {
    pub(super) oid: u32,
    pub(super) has_full_identity: bool,
    pub(super) attributes: Vec<Attribute>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Attribute {
    pub(super) name: String,
    pub(super) is_identity: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    Insert(Vec<Value>),
    /// `old` has the replica identity, unless that is a key and has not changed.
    Update {
        old: Option<Vec<Value>>,
        new: Vec<Value>,
    },
    Delete(Vec<Value>),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    Null,
    /// A long value that the update has left alone, and that is not sent.
    Unchanged,
    Text(Bytes),
}

/// Reads the content of a CopyData message. `None` if it is malformed.
pub(super) fn event(mut data: Bytes) -> Option<Event> {
    let data = &mut data;
    match data.try_get_u8().ok()? {
        b'k' => return Some(Event::Keepalive(lsn(data)?)),
        b'w' => take(data, 24)?,
        _ => return None,
    };
    let event = match data.try_get_u8().ok()? {
        b'B' => Event::Begin((lsn(data)?, take(data, 12)?).0),
        b'C' => {
            take(data, 9)?;
            Event::Commit { end: lsn(data)?, time_us: data.try_get_i64().ok()? }
        }
        b'R' => Event::Relation(relation(data)?),
        kind @ (b'I' | b'U' | b'D') => {
            Event::Change { oid: data.try_get_u32().ok()?, change: change(kind, data)? }
        }
        b'T' => {
            let (count, _options) = (data.try_get_u32().ok()?, data.try_get_u8().ok()?);
            Event::Truncate((0..count).map(|_| data.try_get_u32().ok()).collect::<Option<_>>()?)
        }
        b'Y' | b'O' => return Some(Event::Other),
        _ => return None,
    };
    data.is_empty().then_some(event)
}

/// A standby status update: all before `position` is durable. It asks for a keepalive.
pub(super) fn status(Lsn(position): Lsn) -> Vec<u8> {
    [&b"r"[..], &[position; 3].map(u64::to_be_bytes).concat(), &[0; 8], &[1]].concat()
}

fn relation(data: &mut Bytes) -> Option<Relation> {
    let (oid, _schema, _name) = (data.try_get_u32().ok()?, text(data)?, text(data)?);
    let (has_full_identity, count) = (data.try_get_u8().ok()? == b'f', data.try_get_u16().ok()?);
    let attribute = |_| {
        let (is_identity, name) = (data.try_get_u8().ok()? & 1 == 1, text(data)?);
        let _type_and_modifier = take(data, 8)?;
        Some(Attribute { name, is_identity })
    };
    let attributes = (0..count).map(attribute).collect::<Option<_>>()?;
    Some(Relation { oid, has_full_identity, attributes })
}

fn change(kind: u8, data: &mut Bytes) -> Option<Change> {
    Some(match (kind, tuple(data)?) {
        (b'I', (b'N', new)) => Change::Insert(new),
        (b'U', (b'N', new)) => Change::Update { old: None, new },
        (b'U', (b'K' | b'O', old)) => Change::Update { old: Some(old), new: tuple(data)?.1 },
        (b'D', (b'K' | b'O', old)) => Change::Delete(old),
        _ => return None,
    })
}

/// Values with the letter in front of them.
fn tuple(data: &mut Bytes) -> Option<(u8, Vec<Value>)> {
    let (role, count) = (data.try_get_u8().ok()?, data.try_get_u16().ok()?);
    let value = |_| match data.try_get_u8().ok()? {
        b'n' => Some(Value::Null),
        b'u' => Some(Value::Unchanged),
        b't' => {
            let length = data.try_get_u32().ok()?;
            take(data, length as usize).map(Value::Text)
        }
        _ => None,
    };
    Some((role, (0..count).map(value).collect::<Option<_>>()?))
}

fn take(data: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= data.len()).then(|| data.split_to(length))
}

fn lsn(data: &mut Bytes) -> Option<Lsn> {
    data.try_get_u64().ok().map(Lsn)
}

fn text(data: &mut Bytes) -> Option<String> {
    let length = data.iter().position(|byte| *byte == 0)?;
    String::from_utf8(data.split_to(length + 1)[..length].to_vec()).ok()
}

impl fmt::Display for Lsn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0 >> 32, self.0 as u32)
    }
}

impl FromStr for Lsn {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Lsn, Self::Err> {
        let (high, low) = text.split_once('/').unwrap_or_default();
        let [high, low] = [high, low].map(|half| u32::from_str_radix(half, 16).map(u64::from));
        Ok(Lsn(high? << 32 | low?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_read_only_if_it_is_whole() {
        let update = Change::Update {
            old: Some(vec![Value::Text("1".into()), Value::Null]),
            new: vec![Value::Text("".into()), Value::Unchanged],
        };
        let attributes = vec![Attribute { name: "id".into(), is_identity: true }];
        let cases: [(&[u8], Event); 3] = [
            (
                b"U\0\0\0\x07K\0\x02t\0\0\0\x011nN\0\x02t\0\0\0\0u",
                Event::Change { oid: 7, change: update },
            ),
            (
                b"R\0\0\0\x07s\0t\0d\0\x01\x01id\0\0\0\0\x17\xff\xff\xff\xff",
                Event::Relation(Relation { oid: 7, has_full_identity: false, attributes }),
            ),
            (b"T\0\0\0\x02\x01\0\0\0\x07\0\0\0\x08", Event::Truncate(vec![7, 8])),
        ];
        for (content, expected) in cases {
            let whole = Bytes::from([b"w", &[0; 24][..], content].concat());
            assert_eq!(event(whole.clone()), Some(expected));
            assert!((0..whole.len()).all(|length| event(whole.slice(..length)).is_none()));
        }
    }

    #[test]
    fn a_position_is_written_as_postgresql_does() {
        assert_eq!("1A/B0".parse(), Ok(Lsn(0x1a_0000_00b0)));
        assert_eq!(Lsn(0x1a_0000_00b0).to_string(), "1A/B0");
        assert!("7".parse::<Lsn>().is_err());
    }
}
