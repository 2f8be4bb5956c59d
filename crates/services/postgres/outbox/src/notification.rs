//! Notifications: what NOTIFY tells those who LISTEN. Each one is a row of the transaction that
//! sends it, so all nodes get them in the order of the commits.

use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_string, get_u32, put_bytes};

/// The storage of notifications. Its rows stay in the first group, until they are old.
pub const NOTIFICATION_STORAGE: u32 = 11;

/// The row that says which notifications were removed: those that were committed at this timestamp
/// or before.
pub const REMOVED_NOTIFICATIONS: Bytes = Bytes::from_static(&[0, 0, 0, 12]);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    pub database: u32,
    /// The process id of the session that has sent it.
    pub process_id: i32,
    pub channel: String,
    pub payload: String,
}

impl Notification {
    /// The row that a transaction writes. As for effects, no two may have the same numbers, and
    /// those of a transaction are delivered in this order.
    #[must_use]
    pub fn row(&self, session: u64, number: u64) -> (Bytes, Bytes) {
        let mut key = BytesMut::with_capacity(20);
        key.put_u32(NOTIFICATION_STORAGE);
        key.put_u64(session);
        key.put_u64(number);
        let mut value = BytesMut::new();
        value.put_u32(self.database);
        value.put_u32(self.process_id.cast_unsigned());
        put_bytes(&mut value, self.channel.as_bytes());
        put_bytes(&mut value, self.payload.as_bytes());
        (key.freeze(), value.freeze())
    }

    /// Reads the value of such a row.
    ///
    /// # Errors
    /// If it is none.
    pub fn decode(mut value: Bytes) -> Result<Notification, DecodeError> {
        let input = &mut value;
        let notification = Notification {
            database: get_u32(input)?,
            process_id: get_u32(input)?.cast_signed(),
            channel: get_string(input)?,
            payload: get_string(input)?,
        };
        if value.is_empty() {
            Ok(notification)
        } else {
            Err(DecodeError("bytes follow a notification"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notifications_are_read_as_written() {
        let (channel, payload) = ("jobs".to_owned(), "ä".to_owned());
        let notification = Notification { database: 5, process_id: 1 << 30, channel, payload };
        let (key, value) = notification.row(3, 4);
        assert_eq!(key.len(), 20);
        assert_eq!(Notification::decode(value.clone()), Ok(notification));
        for cut in 0..value.len() {
            assert!(Notification::decode(value.slice(..cut)).is_err());
        }
    }
}
