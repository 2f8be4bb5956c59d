//! Redirects: one connection tracks keys, and another one hears of their changes, at any node.
//!
//! ```text
//! tracking connection ─▶ outbox ─▶ forward ─(peer call)─▶ inbox ─▶ target connection
//! ```
//! Invariant: a target that is still connected misses no change. What does not fit into a queue, or
//! may not have arrived, becomes the message that any key may have changed.

use crate::clients::Client;
use crate::connection::Connection;
use crate::front_end::Shared;
use crate::limits::{INVALIDATED_BYTES_MAX, REDIRECT_RETRY};
use crate::own_commands::text;
use crate::peer_calls::{Question, ask, ask_all};
use crate::subscriptions::trackers::Told;
use crate::wire::reply_writer::Protocol;
use bytes::Bytes;
use clocks::NodeId;
use node::NodeHandle;
use redis_commands::Answer;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};

/// The channel on which version 2 of the protocol hears of changes.
const CHANNEL: &str = "__redis__:invalidate";

/// Invalidations that wait for their turn.
#[derive(Default)]
pub(crate) struct Invalidations(watch::Sender<Queued>);

#[derive(Default)]
struct Queued {
    keys: Vec<Bytes>,
    bytes: usize,
    /// Any key may have changed.
    is_all: bool,
    /// In an inbox: the target of this client's own redirect is gone.
    lost_target: Option<u64>,
}

/// Forwards invalidations until it is dropped.
pub(crate) struct Redirect {
    pub(crate) target: u64,
    pub(crate) is_broken: bool,
    pub(crate) outbox: Arc<Invalidations>,
    _forwarding: oneshot::Sender<()>,
}

impl Invalidations {
    pub(crate) fn add(&self, keys: Told) {
        self.0.send_modify(|queued| {
            let weight = |key: &Bytes| key.len() + size_of::<Bytes>();
            queued.bytes += keys.iter().flatten().map(weight).sum::<usize>();
            queued.is_all |= keys.is_none() || queued.bytes > INVALIDATED_BYTES_MAX;
            match keys.filter(|_| !queued.is_all) {
                Some(keys) => queued.keys.extend(keys),
                None => (queued.keys, queued.bytes) = (Vec::new(), 0),
            }
        });
    }

    /// Returns once there is something to take.
    pub(crate) async fn filled(&self) {
        let has_some = |queued: &Queued| queued.has_changes() || queued.lost_target.is_some();
        // The sender is this one, so the wait cannot fail.
        let _ = self.0.subscribe().wait_for(has_some).await;
    }

    fn take(&self) -> Queued {
        self.0.send_replace(Queued::default())
    }
}

impl Queued {
    fn has_changes(&self) -> bool {
        self.is_all || !self.keys.is_empty()
    }
}

impl Connection {
    /// Finds the client with this id, and begins to forward to it.
    pub(super) async fn redirect_to(&self, target: u64) -> Result<Redirect, String> {
        let id = [Bytes::from(target.to_string())];
        let answers = ask_all(&self.node, &self.shared, Question::User, &id).await?;
        let found = answers.into_iter().find_map(|(member, answer)| match answer {
            Answer::Text(user) => Some((member, user)),
            _ => None,
        });
        let Some((member, user)) = found else {
            return Err("ERR The client ID you want redirect to does not exist".to_owned());
        };
        if user != self.session.login.user() {
            self.may_manage()?;
        }
        let (outbox, (_forwarding, ended)) = (Arc::<Invalidations>::default(), oneshot::channel());
        let forwarder = Forwarder {
            node: self.node.clone(),
            shared: Arc::clone(&self.shared),
            source: Arc::clone(&self.entry.client),
            outbox: Arc::clone(&outbox),
            member,
            target,
        };
        tokio::spawn(forwarder.run(ended));
        Ok(Redirect { target, is_broken: false, outbox, _forwarding })
    }

    /// Writes what is in this client's inbox.
    pub(crate) fn put_redirected(&mut self) {
        let queued = self.entry.client.inbox.take();
        let is_three = self.session.protocol == Protocol::Three;
        let own = self.session.tracking.as_mut().and_then(|tracking| tracking.redirect.as_mut());
        if let Some(own) = own.filter(|own| queued.lost_target == Some(own.target)) {
            own.is_broken = true;
            let target = Answer::Integer(own.target.cast_signed());
            if is_three {
                self.put_push(&[text("tracking-redir-broken"), target]);
            }
        }
        if !queued.has_changes() {
            return;
        }
        let keys = Answer::List(queued.keys.into_iter().map(Answer::Text).collect());
        let keys = if queued.is_all { Answer::Null } else { keys };
        if is_three {
            self.put_push(&[text("invalidate"), keys]);
        } else if self.only_listens() {
            self.put_push(&[text("message"), text(CHANNEL), keys]);
        }
    }
}

struct Forwarder {
    node: NodeHandle,
    shared: Arc<Shared>,
    source: Arc<Client>,
    outbox: Arc<Invalidations>,
    /// The node of the target.
    member: NodeId,
    target: u64,
}

impl Forwarder {
    async fn run(self, mut ended: oneshot::Receiver<()>) {
        let mut is_reached = true;
        loop {
            tokio::select! {
                biased;
                () = self.outbox.filled() => {}
                _ = &mut ended => return,
            }
            let id = Bytes::from(self.target.to_string());
            let words: Vec<Bytes> = std::iter::once(id).chain(self.outbox.take().keys).collect();
            let answer = ask(&self.node, &self.shared, self.member, Question::Invalidate, &words);
            let answer = answer.await;
            let was_reached = std::mem::replace(&mut is_reached, answer.is_some());
            if was_reached && answer != Some(Answer::Integer(1)) {
                self.source.inbox.0.send_modify(|queued| queued.lost_target = Some(self.target));
            }
            if !is_reached {
                self.outbox.add(None);
                tokio::select! {
                    () = tokio::time::sleep(REDIRECT_RETRY) => {}
                    _ = &mut ended => return,
                }
            }
        }
    }
}

/// Answers [`Question::Invalidate`]: 1 if the client is here.
pub(crate) fn invalidate_here(shared: &Shared, words: &[Bytes]) -> Option<Answer> {
    let (id, keys) = words.split_first()?;
    let Some(target) = shared.clients.named(id) else { return Some(Answer::Integer(0)) };
    target.inbox.add((!keys.is_empty()).then(|| keys.to_vec()));
    Some(Answer::Integer(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_queue_says_that_any_key_may_have_changed() {
        let queue = Invalidations::default();
        let key = Bytes::from(vec![0; INVALIDATED_BYTES_MAX / 2 - size_of::<Bytes>()]);
        let filled_with = |count| {
            (0..count).for_each(|_| queue.add(Some(vec![key.clone()])));
            let queued = queue.take();
            (queued.keys.len(), queued.is_all)
        };
        assert_eq!([2, 4, 1].map(filled_with), [(2, false), (0, true), (1, false)]);
    }
}
