//! Lines: one connection to each member that this node reads from or calls, for all readers.

use super::{ANSWERED_WITHIN, OPENED_WITHIN};
use crate::clients::tls::SecureStream;
use crate::peers::PeerNetwork;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use bytes::{Bytes, BytesMut};
use clocks::NodeId;
use peer::{Found, Read, ReadAnswer, ReadRequest, decode_frame};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, PoisonError};
use store::{EngineError, Pair};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

/// A request on its way. Its asker hears nothing more if this is dropped.
pub(crate) struct Asked {
    member: NodeId,
    request: ReadRequest,
    answer: Option<OnAnswer>,
}

/// Passes an answer to its asker.
type OnAnswer = Box<dyn FnOnce(Found) + Send>;

/// Asks other members; clones share the connections.
#[derive(Clone)]
pub(crate) struct DistantReads {
    asks: UnboundedSender<Asked>,
    next: Arc<AtomicU64>,
}

impl DistantReads {
    /// Also returns what `run` needs.
    pub(crate) fn new() -> (DistantReads, UnboundedReceiver<Asked>) {
        let (asks, asked) = unbounded_channel();
        (DistantReads { asks, next: Arc::default() }, asked)
    }

    /// A number that no other request or view of this node has.
    pub(super) fn new_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Waits for the answer. Returns the pairs, and whether there are more.
    pub(super) fn ask(
        &self,
        member: NodeId,
        snapshot: u64,
        read: Read,
    ) -> Result<(Vec<Pair>, bool), EngineError> {
        let patience = match read {
            Read::Open { .. } => OPENED_WITHIN,
            _ => ANSWERED_WITHIN,
        };
        let (answer, answered) = sync_channel(1);
        // The asker may have stopped waiting.
        let answer = Box::new(move |found| drop(answer.try_send(found)));
        self.send(member, snapshot, read, Some(answer));
        match answered.recv_timeout(patience) {
            Ok(Found::Pairs { pairs, has_more }) => {
                memory::adopt(pairs.iter().map(|(key, value)| key.len() + value.len()).sum());
                Ok((pairs, has_more))
            }
            Ok(Found::Refused(why)) => Err(EngineError(format!("member {member}: {why}"))),
            Ok(Found::Returned(_)) => Err(EngineError(format!("member {member} misunderstood"))),
            Err(_) => Err(EngineError(format!("member {member} does not answer"))),
        }
    }

    /// Calls a member. `None`: it was not reached, or knows no answer.
    pub(super) async fn call(&self, member: NodeId, call: Read) -> Option<Bytes> {
        let (answer, answered) = oneshot::channel();
        let answer = Box::new(move |found| drop(answer.send(found)));
        self.send(member, 0, call, Some(answer));
        match answered.await {
            Ok(Found::Returned(content)) => Some(content),
            _ => None,
        }
    }

    /// The view is not needed any more.
    pub(super) fn close(&self, member: NodeId, snapshot: u64) {
        self.send(member, snapshot, Read::Close, None);
    }

    fn send(&self, member: NodeId, snapshot: u64, read: Read, answer: Option<OnAnswer>) {
        let request = ReadRequest { id: self.new_number(), snapshot, read };
        // If the node is ending, the asker hears that nobody answers.
        let _ = self.asks.send(Asked { member, request, answer });
    }
}

/// Passes requests to their members, and connects to them when needed.
pub(super) async fn connect(mut asked: UnboundedReceiver<Asked>, network: PeerNetwork) {
    let mut lines: BTreeMap<NodeId, UnboundedSender<Asked>> = BTreeMap::new();
    let mut attempts: BTreeMap<NodeId, usize> = BTreeMap::new();
    while let Some(ask) = asked.recv().await {
        let member = ask.member;
        let refused = match lines.get(&member) {
            Some(line) => line.send(ask).err().map(|error| error.0),
            None => Some(ask),
        };
        // Views end with their connection, so there is no use in a new one just to close them.
        if let Some(ask) = refused.filter(|ask| ask.answer.is_some()) {
            let (line, waiting) = unbounded_channel();
            let _ = line.send(ask);
            lines.insert(member, line);
            let attempt = attempts.entry(member).or_default();
            *attempt += 1;
            tokio::spawn(run(network.clone(), member, *attempt, waiting));
        }
    }
}

type Waiting = Mutex<BTreeMap<u64, OnAnswer>>;

/// Runs one connection. When it ends, all its askers hear so.
async fn run(
    network: PeerNetwork,
    member: NodeId,
    attempt: usize,
    asked: UnboundedReceiver<Asked>,
) {
    let end = match network.read_from(member, attempt).await {
        Ok((stream, received)) => {
            let (reading, writing) = tokio::io::split(stream);
            let waiting = Waiting::default();
            tokio::select! {
                end = send(writing, asked, &waiting) => end,
                end = receive(member, reading, received, &waiting) => end,
            }
        }
        Err(why) => why,
    };
    tracing::debug!(peer = %member, "reading from its state ended: {end}");
}

async fn send(
    mut stream: WriteHalf<SecureStream>,
    mut asked: UnboundedReceiver<Asked>,
    waiting: &Waiting,
) -> String {
    let mut bytes = BytesMut::new();
    while let Some(Asked { member, request, answer }) = asked.recv().await {
        if injected().is_some_and(|faults| faults.drops_to(member, real_monotonic_now())) {
            continue;
        }
        if let Some(answer) = answer {
            let mut waiting = waiting.lock().unwrap_or_else(PoisonError::into_inner);
            waiting.insert(request.id, answer);
        }
        bytes.clear();
        request.encode(&mut bytes);
        let written = async {
            stream.write_all(&bytes).await?;
            stream.flush().await
        };
        if let Err(error) = written.await {
            return error.to_string();
        }
    }
    "the node ends".to_owned()
}

async fn receive(
    member: NodeId,
    mut stream: ReadHalf<SecureStream>,
    mut received: BytesMut,
    waiting: &Waiting,
) -> String {
    loop {
        loop {
            let answer = match decode_frame(&mut received) {
                Ok(Some(frame)) => ReadAnswer::decode(frame).map_err(|error| error.to_string()),
                Ok(None) => break,
                Err(error) => Err(error.to_string()),
            };
            let ReadAnswer { id, found } = match answer {
                Ok(answer) => answer,
                Err(error) => return error,
            };
            let asker = waiting.lock().unwrap_or_else(PoisonError::into_inner).remove(&id);
            let drops =
                injected().is_some_and(|faults| faults.drops_from(member, real_monotonic_now()));
            if let Some(asker) = asker.filter(|_| !drops) {
                asker(found);
            }
        }
        match stream.read_buf(&mut received).await {
            Ok(0) => return "it was closed at the other end".to_owned(),
            Ok(_) => {}
            Err(error) => return error.to_string(),
        }
    }
}
