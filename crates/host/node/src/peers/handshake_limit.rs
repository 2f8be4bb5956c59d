//! Handshake Limit: limits the callers that have not completed the handshake.
//!
//! Invariant: there are at most `PENDING_MAX` of them. When the limit is reached, a new caller
//! replaces the oldest one, so that silent callers cannot keep members out.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::oneshot;

const PENDING_MAX: usize = 64;

#[derive(Clone, Default)]
pub(super) struct HandshakeLimit {
    pending: Arc<Mutex<PendingHandshakes>>,
}

#[derive(Default)]
struct PendingHandshakes {
    came: u64,
    /// Callers by order of arrival. Sending to one ends its connection.
    there: BTreeMap<u64, oneshot::Sender<()>>,
}

/// The place of one caller; dropping it frees the place.
pub(super) struct PendingHandshake {
    number: u64,
    sent_off: oneshot::Receiver<()>,
    handshake_limit: HandshakeLimit,
}

impl HandshakeLimit {
    /// Takes a place for a new caller. If all are taken, the oldest caller loses its place.
    pub(super) fn enter(&self) -> PendingHandshake {
        let (send_off, sent_off) = oneshot::channel();
        let mut pending = self.lock();
        if pending.there.len() >= PENDING_MAX
            && let Some((_, oldest)) = pending.there.pop_first()
        {
            // The oldest caller may have left just now.
            let _ = oldest.send(());
        }
        pending.came += 1;
        let number = pending.came;
        pending.there.insert(number, send_off);
        assert!(pending.there.len() <= PENDING_MAX, "pending handshakes are limited");
        PendingHandshake { number, sent_off, handshake_limit: self.clone() }
    }

    fn lock(&self) -> MutexGuard<'_, PendingHandshakes> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl PendingHandshake {
    /// Waits until a newer caller takes this place.
    pub(super) async fn sent_off(&mut self) {
        // The sender lives as long as the place.
        let _ = (&mut self.sent_off).await;
    }
}

impl Drop for PendingHandshake {
    fn drop(&mut self) {
        self.handshake_limit.lock().there.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_the_limit_a_new_caller_replaces_the_oldest() {
        let handshake_limit = HandshakeLimit::default();
        let mut pending: Vec<_> = (0..PENDING_MAX).map(|_| handshake_limit.enter()).collect();
        drop(pending.remove(3));
        pending.push(handshake_limit.enter());
        for handshake in &mut pending {
            assert!(handshake.sent_off.try_recv().is_err(), "there was room");
        }
        let _last = handshake_limit.enter();
        assert!(pending[0].sent_off.try_recv().is_ok());
        assert!(pending[1].sent_off.try_recv().is_err());
        assert_eq!(handshake_limit.lock().there.len(), PENDING_MAX);
        pending.clear();
        assert_eq!(handshake_limit.lock().there.len(), 1);
    }
}
