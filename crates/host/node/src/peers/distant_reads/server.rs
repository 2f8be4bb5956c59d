//! Serves a member that reads from this one's state, or calls it.

use super::OPENED_WITHIN;
use crate::NodeHandle;
use crate::clients::tls::SecureStream;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use bytes::{Bytes, BytesMut};
use clocks::{GroupId, LogIndex, NodeId};
use peer::limits::PAIRS_MAX;
use peer::{Found, Read, ReadAnswer, ReadRequest, decode_frame};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};
use store::{EngineError, Pair, StateView};
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::timeout;

/// Answers that wait to be sent. With more, requests are not read.
const ANSWERS_WAITING: usize = 64;
/// Open views of one member. Each keeps deleted data on disk.
const VIEWS_MAX: usize = 4096;
/// An answer ends after the pair that exceeds this.
const ANSWER_BYTES: usize = 256 << 10;

/// `None`: the view is being opened.
type Views = Arc<Mutex<BTreeMap<u64, Option<StateView>>>>;

/// Runs until the connection ends. Its views end with it.
pub(super) async fn serve(
    node: NodeHandle,
    member: NodeId,
    stream: SecureStream,
    received: BytesMut,
) {
    let (reading, writing) = tokio::io::split(stream);
    let (answers, answered) = channel(ANSWERS_WAITING);
    let end = tokio::select! {
        end = receive(&node, member, reading, received, answers) => end,
        end = send(member, writing, answered) => end,
    };
    tracing::debug!("a member has stopped reading from this one: {end}");
}

/// What an injected cut leaves of an answer: the asker need not wait for it.
fn cut_off(id: u64) -> ReadAnswer {
    ReadAnswer { id, found: Found::Refused("an injected fault drops the message".to_owned()) }
}

async fn send(
    member: NodeId,
    mut stream: WriteHalf<SecureStream>,
    mut answers: Receiver<ReadAnswer>,
) -> String {
    while let Some(answer) = answers.recv().await {
        let drops = injected().is_some_and(|faults| faults.drops_to(member, real_monotonic_now()));
        let passed = |answer: ReadAnswer| if drops { cut_off(answer.id) } else { answer };
        let mut bytes = BytesMut::new();
        passed(answer).encode(&mut bytes);
        // Small answers that are ready leave together.
        while bytes.len() < ANSWER_BYTES
            && let Ok(answer) = answers.try_recv()
        {
            passed(answer).encode(&mut bytes);
        }
        let written = async {
            stream.write_all(&bytes).await?;
            stream.flush().await
        };
        if let Err(error) = written.await {
            return error.to_string();
        }
    }
    "all is said".to_owned()
}

async fn receive(
    node: &NodeHandle,
    member: NodeId,
    mut stream: ReadHalf<SecureStream>,
    mut received: BytesMut,
    answers: Sender<ReadAnswer>,
) -> String {
    let views = Views::default();
    loop {
        loop {
            let request = match decode_frame(&mut received) {
                Ok(Some(frame)) => ReadRequest::decode(frame).map_err(|error| error.to_string()),
                Ok(None) => break,
                Err(error) => Err(error.to_string()),
            };
            let drops =
                injected().is_some_and(|faults| faults.drops_from(member, real_monotonic_now()));
            match request {
                Ok(request) if drops && !matches!(request.read, Read::Close) => {
                    // If the connection has ended, the next read tells.
                    let _ = answers.send(cut_off(request.id)).await;
                }
                Ok(request) => answer(node, &views, request, &answers).await,
                Err(error) => return error,
            }
        }
        match stream.read_buf(&mut received).await {
            Ok(0) => return "it was closed at the other end".to_owned(),
            Ok(_) => {}
            Err(error) => return error.to_string(),
        }
    }
}

async fn answer(
    node: &NodeHandle,
    views: &Views,
    ReadRequest { id, snapshot, read }: ReadRequest,
    answers: &Sender<ReadAnswer>,
) {
    let lock = || views.lock().unwrap_or_else(PoisonError::into_inner);
    let view = lock().get(&snapshot).cloned();
    let found = match (read, view) {
        (Read::Open { .. }, None) if lock().len() >= VIEWS_MAX => {
            Err(EngineError(format!("{VIEWS_MAX} views are open")))
        }
        (Read::Open { group, index }, None) => {
            lock().insert(snapshot, None);
            let (node, views, answers) = (node.clone(), Arc::clone(views), answers.clone());
            // It may have to wait, and the others need not.
            tokio::spawn(async move {
                let opened = open(&node, group, index).await;
                let found = keep(&views, snapshot, opened).unwrap_or_else(Found::Refused);
                let _ = answers.send(ReadAnswer { id, found }).await;
            });
            return;
        }
        (Read::Close, _) => return drop(lock().remove(&snapshot)),
        (Read::Call { content }, _) => {
            // Calls begin in the order in which they were made.
            let (called, answers) = (node.called(content), answers.clone());
            tokio::spawn(async move {
                let found = match called.await {
                    Some(content) => Found::Returned(content),
                    None => Found::Refused("it does not answer such calls".to_owned()),
                };
                let _ = answers.send(ReadAnswer { id, found }).await;
            });
            return;
        }
        (Read::Ask { question }, _) => {
            let answering = node.leaderless().map(|state| state.answer(node.clone(), question));
            let answers = answers.clone();
            tokio::spawn(async move {
                let found = match async { answering?.await }.await {
                    Some(answer) => Found::Returned(answer),
                    None => Found::Refused("it has no answer".to_owned()),
                };
                let _ = answers.send(ReadAnswer { id, found }).await;
            });
            return;
        }
        (Read::Get { key }, Some(Some(view))) => get(&view, key),
        (Read::Scan { from, to, is_back, pairs_max }, Some(Some(view))) => {
            scan(&view, (&from, &to), is_back, pairs_max as usize)
        }
        (Read::Open { .. }, Some(_)) => Err(EngineError("it is open already".to_owned())),
        _ => Err(EngineError("it has restarted or reconnected during the read".to_owned())),
    };
    let found = found.unwrap_or_else(|error| Found::Refused(error.0));
    // If the connection has ended, nobody waits.
    let _ = answers.send(ReadAnswer { id, found }).await;
}

/// Keeps a view that was opened, unless its reader has closed it meanwhile.
fn keep(
    views: &Views,
    snapshot: u64,
    opened: Result<(StateView, Vec<Pair>), String>,
) -> Result<Found, String> {
    let mut views = views.lock().unwrap_or_else(PoisonError::into_inner);
    let (view, pairs) = match opened {
        Ok(opened) => opened,
        Err(why) => {
            views.remove(&snapshot);
            return Err(why);
        }
    };
    let slot = views.get_mut(&snapshot).ok_or("this view was closed")?;
    *slot = Some(view);
    Ok(Found::Pairs { pairs, has_more: false })
}

async fn open(
    node: &NodeHandle,
    group: GroupId,
    index: LogIndex,
) -> Result<(StateView, Vec<Pair>), String> {
    let has_copy = || node.engine().holds(group);
    let no_copy = || format!("it has no copy of group {group}");
    if !has_copy() {
        return Err(no_copy());
    }
    // A group of which nothing is applied has no copy here, or not yet.
    let index = index.max(1);
    let applied = node.applied_beyond(group, index - 1);
    if timeout(OPENED_WITHIN, applied).await.is_err() {
        return Err(format!("it has not come to entry {index} of group {group}"));
    }
    let view = StateView::open(&node.shared.state, group).map_err(|error| error.to_string())?;
    // The state may have been given up meanwhile. A view from before that is whole.
    if !has_copy() || view.applied().index < index {
        return Err(no_copy());
    }
    let pairs = view.first_records().map_err(|error| error.to_string())?;
    Ok((view, pairs))
}

/// Whether a key belongs to the group of the view.
fn is_of_group(view: &StateView, key: &[u8]) -> bool {
    key.starts_with(&view.layout().group.0.to_be_bytes())
}

fn foreign() -> EngineError {
    EngineError("the key belongs to another group".to_owned())
}

fn get(view: &StateView, key: Bytes) -> Result<Found, EngineError> {
    if !is_of_group(view, &key) {
        return Err(foreign());
    }
    let value = view.snapshot().get(&key)?;
    let pairs = value.map(|value| (key, value)).into_iter().collect();
    Ok(Found::Pairs { pairs, has_more: false })
}

fn scan(
    view: &StateView,
    (from, to): (&Bound<Bytes>, &Bound<Bytes>),
    is_back: bool,
    pairs_max: usize,
) -> Result<Found, EngineError> {
    let is_sound = |bound: &Bound<Bytes>| match bound {
        Bound::Included(key) | Bound::Excluded(key) => is_of_group(view, key),
        Bound::Unbounded => false,
    };
    // A scan may go on to the first key after the group, but not begin there.
    if !is_sound(from) || is_back && !is_sound(to) {
        return Err(foreign());
    }
    let (from, to) = (from.as_ref().map(|key| &key[..]), to.as_ref().map(|key| &key[..]));
    let snapshot = view.snapshot();
    let found = if is_back { snapshot.scan_back(from, to) } else { snapshot.scan(from, to) };
    let (mut pairs, mut bytes): (Vec<Pair>, usize) = (Vec::new(), 0);
    for pair in found {
        let (key, value) = pair?;
        if !is_of_group(view, &key) {
            break;
        }
        let more = key.len() + value.len() + 8;
        // A long value may fill an answer alone.
        if !pairs.is_empty() && bytes + more > ANSWER_BYTES {
            return Ok(Found::Pairs { pairs, has_more: true });
        }
        bytes += more;
        pairs.push((key, value));
        if pairs.len() >= pairs_max.clamp(1, PAIRS_MAX) {
            return Ok(Found::Pairs { pairs, has_more: true });
        }
    }
    Ok(Found::Pairs { pairs, has_more: false })
}
