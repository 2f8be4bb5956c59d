//! Lines: one connection to each member that this node reads from or calls, for all readers.

use super::{ANSWERED_WITHIN, OPENED_WITHIN};
use crate::clients::tls::SecureStream;
use crate::metrics::metric_family::MetricFamily;
use crate::peers::PeerNetwork;
use crate::runtime::FRONT_END;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use bytes::{Bytes, BytesMut};
use clocks::NodeId;
use peer::{Awaited, Found, Read, ReadAnswer, ReadRequest, decode_frame};
use std::backtrace::Backtrace;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex, PoisonError};
use store::EngineError;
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
pub(crate) struct RemoteReads {
    asks: UnboundedSender<Asked>,
    next: Arc<AtomicU64>,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    reads: AtomicU64,
    bytes: AtomicU64,
    on_front_ends: AtomicU64,
}

impl RemoteReads {
    /// Also returns what `run` needs.
    pub(crate) fn new() -> (RemoteReads, UnboundedReceiver<Asked>) {
        let (asks, asked) = unbounded_channel();
        (RemoteReads { asks, next: Arc::default(), counts: Arc::default() }, asked)
    }

    /// A number that no other request or view of this node has.
    pub(super) fn new_number(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// Sends a request for a view. The result waits for the answer.
    pub(super) fn ask(&self, member: NodeId, snapshot: u64, read: Read) -> Awaited {
        let timeout = if read.opens().is_some() { OPENED_WITHIN } else { ANSWERED_WITHIN };
        let (answer, answered) = sync_channel(1);
        let (counts, received) = (Arc::clone(&self.counts), Arc::clone(&self.counts));
        counts.reads.fetch_add(1, Ordering::Relaxed);
        let answer = Box::new(move |found: Found| {
            received.bytes.fetch_add(found.bytes() as u64, Ordering::Relaxed);
            // The asker may have stopped waiting.
            drop(answer.try_send(found));
        });
        self.send(member, snapshot, read, Some(answer));
        Box::new(move || {
            if std::thread::current().name() == Some(FRONT_END) {
                // A group can lose its copy here just after the reader has chosen its thread.
                counts.on_front_ends.fetch_add(1, Ordering::Relaxed);
                tracing::debug!("a front end waits for a node: {}", Backtrace::force_capture());
            }
            match answered.recv_timeout(timeout) {
                Ok(Found::Refused(why)) => Err(EngineError(format!("node {member}: {why}"))),
                Ok(found) => {
                    memory::adopt(found.bytes());
                    Ok(found)
                }
                Err(_) => Err(EngineError(format!("node {member} does not answer"))),
            }
        })
    }

    /// Appends the counters as Prometheus text.
    pub(super) fn render(&self, text: &mut String) {
        let Counts { reads, bytes, on_front_ends } = &*self.counts;
        for (name, help, count) in [
            ("quorate_distant_reads_total", "Requests to read another node's state.", reads),
            ("quorate_distant_read_bytes_total", "Keys and values in their answers.", bytes),
            (
                "quorate_distant_reads_blocking_total",
                "Those that have kept a front end from its other clients.",
                on_front_ends,
            ),
        ] {
            MetricFamily::counter(text, name, help).sample(&[], count.load(Ordering::Relaxed));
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
