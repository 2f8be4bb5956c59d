//! Reply Memory: a large reply counts as clients' memory until its last byte is sent.
//!
//! Invariant: browsers that do not read hold at most [`REPLIES_BYTES_MAX`] of that memory, so they
//! cannot take it from other clients. Small replies are not counted, and are never refused.

use crate::limits::{LARGE_REPLY_BYTES, REPLIES_BYTES_MAX};
use crate::refusal::Refusal;
use axum::body::Bytes;
use memory::{Pool, Share};
use std::sync::Arc;

/// Counts the large replies of one port.
pub(crate) struct ReplyMemory(Arc<Pool>);

/// A body, with its shares of the port's pool and of the clients' pool.
struct Held {
    text: Box<[u8]>,
    _shares: [Share; 2],
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

impl Default for ReplyMemory {
    fn default() -> ReplyMemory {
        ReplyMemory(Arc::new(Pool::new(REPLIES_BYTES_MAX)))
    }
}

impl ReplyMemory {
    /// The body of a reply, if there is memory for it.
    pub(crate) fn hold(&self, clients: &Arc<Pool>, text: Vec<u8>) -> Result<Bytes, Refusal> {
        if text.len() < LARGE_REPLY_BYTES {
            return Ok(text.into());
        }
        let reserve = |pool: &Arc<Pool>| {
            pool.reserve(text.len()).map_err(|shortage| {
                Refusal::Unavailable(format!("the answer is large, and {shortage}; ask again"))
            })
        };
        let shares = [reserve(&self.0)?, reserve(clients)?];
        Ok(Bytes::from_owner(Held { text: text.into(), _shares: shares }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsent_reply_holds_memory_of_the_clients() {
        let (replies, clients) = (ReplyMemory::default(), Arc::new(Pool::new(LARGE_REPLY_BYTES)));
        let hold = |bytes| replies.hold(&clients, vec![0; bytes]);
        let last_byte = hold(LARGE_REPLY_BYTES).expect("it fits").slice(LARGE_REPLY_BYTES - 1..);
        assert!(matches!(hold(LARGE_REPLY_BYTES), Err(Refusal::Unavailable(_))));
        assert!(hold(LARGE_REPLY_BYTES - 1).is_ok(), "small replies go on");
        drop(last_byte);
        assert_eq!((clients.taken(), replies.0.taken()), (0, 0));
    }

    #[test]
    fn unsent_replies_leave_memory_to_other_clients() {
        let (replies, clients) = (ReplyMemory::default(), Arc::new(Pool::new(usize::MAX)));
        let _unsent = replies.hold(&clients, vec![0; REPLIES_BYTES_MAX]).expect("it fits");
        assert!(replies.hold(&clients, vec![0; LARGE_REPLY_BYTES]).is_err());
        assert_eq!(clients.taken(), REPLIES_BYTES_MAX);
    }
}
