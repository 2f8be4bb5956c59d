//! Peer Calls: what a node asks the others, so that the plain port behaves as one server.
//!
//! Connections and subscriptions stay in the memory of their node, and each question is answered
//! from there. A node whose messages do not arrive is left out. One that does not answer delays the
//! questions under way once, and is then left out until it answers a probe.
//!
//! The port of the cluster and the Sentinels ask no other node, as in Redis.

use crate::client_commands::management;
use crate::front_end::Shared;
use crate::limits::{
    PEER_ANSWER_TIME, PEER_CALL_BYTES_MAX, PEER_CALLS_FEATURE_LEVEL, PEER_PROBE_TIME,
    QUICK_PEER_CALL_BYTES,
};
use crate::own_commands::{error, text};
use crate::service::SERVICE;
use crate::subscriptions::census;
use crate::tracking::redirects;
use bytes::{Bytes, BytesMut};
use clocks::NodeId;
use node::NodeHandle;
use redis_commands::Answer;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::codec::{get_bytes, put_bytes};
use tasks::join;
use tokio::time::timeout;

/// The numbers are part of the peer protocol. Each question has a list of words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Question {
    /// The owner of the node's tickets.
    Owner = 1,
    /// For each pair of a topic and a name: its subscribers.
    Subscribers = 2,
    /// The same with those of matching patterns.
    Receivers = 3,
    /// The names with subscribers in a topic, if they match a pattern.
    Subscribed = 4,
    /// The options of CLIENT LIST.
    ListClients = 5,
    /// The id of the client that asks, and the options of CLIENT KILL.
    KillClients = 6,
    /// The arguments of CLIENT UNBLOCK.
    Unblock = 7,
    /// The user of the client with an id.
    User = 8,
    /// The id of a client, and the keys that it is told of. Without keys, any may have changed.
    Invalidate = 9,
}

const QUESTIONS: [Question; 9] = [
    Question::Owner,
    Question::Subscribers,
    Question::Receivers,
    Question::Subscribed,
    Question::ListClients,
    Question::KillClients,
    Question::Unblock,
    Question::User,
    Question::Invalidate,
];

/// The nodes that have not answered in time.
#[derive(Default)]
pub(crate) struct SilentNodes(Mutex<BTreeSet<NodeId>>);

impl SilentNodes {
    fn all(&self) -> MutexGuard<'_, BTreeSet<NodeId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answers of all nodes that are up, this one included. The error is for the client.
pub(crate) async fn ask_all(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    question: Question,
    words: &[Bytes],
) -> Result<Vec<(NodeId, Answer)>, String> {
    let mut members = vec![node.member_id()];
    if is_one_server(node, shared) {
        members.extend(node.other_member_ids());
    }
    let ask_one =
        |member| async move { Some((member, ask(node, shared, member, question, words).await?)) };
    let answers = join::all(members.into_iter().map(ask_one).collect::<Vec<_>>()).await;
    let checked = answers.into_iter().flatten().map(|answered| match answered {
        (_, Answer::Error(why)) => Err(why),
        answered => Ok(answered),
    });
    checked.collect()
}

fn is_one_server(node: &NodeHandle, shared: &Shared) -> bool {
    shared.is_plain() && node.members().borrow().feature_level >= PEER_CALLS_FEATURE_LEVEL
}

/// The answer of one node. `None`: it is down.
pub(crate) async fn ask(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    member: NodeId,
    question: Question,
    words: &[Bytes],
) -> Option<Answer> {
    if member == node.member_id() {
        return answer(Arc::clone(shared), question, words.to_vec()).await;
    }
    if !node.hears(member) || shared.silent_nodes.all().contains(&member) {
        return None;
    }
    let call = encode(question, words);
    if call.len() > PEER_CALL_BYTES_MAX {
        return Some(too_large());
    }
    match timeout(PEER_ANSWER_TIME, node.call_service(SERVICE, member, &call)).await {
        Ok(answered) => Answer::decode(&mut answered?).ok(),
        Err(_) => {
            if shared.silent_nodes.all().insert(member) {
                tokio::spawn(probe(node.clone(), Arc::clone(shared), member));
            }
            None
        }
    }
}

async fn probe(node: NodeHandle, shared: Arc<Shared>, member: NodeId) {
    let call = encode(Question::Owner, &[]);
    while !node.is_stopping()
        && node.hears(member)
        && timeout(PEER_PROBE_TIME, node.call_service(SERVICE, member, &call)).await.is_err()
    {}
    shared.silent_nodes.all().remove(&member);
}

fn encode(question: Question, words: &[Bytes]) -> BytesMut {
    let mut call = BytesMut::from(&[question as u8][..]);
    words.iter().for_each(|word| put_bytes(&mut call, word));
    call
}

fn too_large() -> Answer {
    error(format!("ERR nodes exchange at most {PEER_CALL_BYTES_MAX} bytes for one command"))
}

/// Answers another node.
pub(crate) async fn on_call(shared: Arc<Shared>, call: Bytes) -> Option<Bytes> {
    let question = QUESTIONS.into_iter().find(|known| call.first() == Some(&(*known as u8)))?;
    let (mut input, mut words) = (call.slice(1..), Vec::new());
    while !input.is_empty() {
        words.push(get_bytes(&mut input).ok()?);
    }
    let mut out = BytesMut::new();
    answer(shared, question, words).await?.encode(&mut out);
    if out.len() > PEER_CALL_BYTES_MAX {
        out.clear();
        too_large().encode(&mut out);
    }
    Some(out.freeze())
}

/// What takes long runs on another thread.
async fn answer(shared: Arc<Shared>, question: Question, words: Vec<Bytes>) -> Option<Answer> {
    let is_long = match question {
        Question::Subscribed | Question::ListClients | Question::KillClients => true,
        Question::Receivers if shared.subscriptions.has_patterns() => true,
        _ => words.iter().map(|word| word.len() + 1).sum::<usize>() > QUICK_PEER_CALL_BYTES,
    };
    let work = move || match question {
        Question::Owner => Some(Answer::Integer(shared.tickets.owner().cast_signed())),
        Question::Subscribers | Question::Receivers => {
            census::count_here(&shared, question, &words)
        }
        Question::Subscribed => census::names_here(&shared, &words),
        Question::ListClients => Some(management::list_here(&shared, &words)),
        Question::KillClients => management::kill_here(&shared, &words),
        Question::Unblock => Some(management::unblock_here(&shared, &words)),
        Question::User => {
            let client = shared.clients.named(words.first()?);
            Some(client.map_or(Answer::Null, |client| text(client.shown().user.clone())))
        }
        Question::Invalidate => redirects::invalidate_here(&shared, &words),
    };
    if is_long { tokio::task::spawn_blocking(work).await.ok()? } else { work() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AvailableDatabases;
    use crate::front_end::Port;

    #[tokio::test]
    async fn no_call_of_a_peer_is_a_panic() {
        let shared = Arc::new(Shared::new(AvailableDatabases::default().0, Port::Plain));
        let words = ["", "1", "id", "channel"].map(Bytes::from);
        for question in QUESTIONS {
            for given in (0..words.len()).flat_map(|cut| [&words[cut..], &words[..cut]]) {
                let call = encode(question, given).freeze();
                for length in 0..=call.len() {
                    let answered = on_call(Arc::clone(&shared), call.slice(..length)).await;
                    assert!(answered.is_none_or(|mut answer| Answer::decode(&mut answer).is_ok()));
                }
            }
        }
        assert_eq!(on_call(shared, Bytes::from_static(&[200])).await, None);
    }
}
