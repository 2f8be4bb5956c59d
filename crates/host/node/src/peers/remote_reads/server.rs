//! Serves a member that reads from this one's state, or calls it.

use super::OPENED_WITHIN;
use crate::clients::tls::SecureStream;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::runtime::injected_faults::injected;
use crate::{MemberStream, NodeHandle};
use bytes::BytesMut;
use clocks::{GroupId, LogIndex, NodeId};
use peer::{Found, Read, ReadAnswer, ReadRequest, answer_read, decode_frame};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use store::StateView;
use tokio::io::{AsyncReadExt, AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Answers that are being read or wait to be sent. With more, requests are not read.
const ANSWERS_WAITING: usize = 64;
/// Open views of one member. Each keeps deleted data on disk.
const VIEWS_MAX: usize = 4096;
/// Answers that are ready leave together, up to so many bytes.
const WRITE_BYTES: usize = 256 << 10;

/// `None`: the view is being opened.
type Views = Arc<Mutex<BTreeMap<u64, Option<StateView>>>>;

/// Runs until the connection ends. Its views end with it.
pub(super) async fn serve(
    node: NodeHandle,
    member: NodeId,
    mut stream: SecureStream,
    mut received: BytesMut,
) {
    // The first frame may ask for a face instead.
    loop {
        let mut rest = received.clone();
        match decode_frame(&mut rest) {
            Ok(Some(frame)) if peer::is_stream_request(&frame) => {
                return node.shared.streams.hand_over(MemberStream {
                    member,
                    stream,
                    received: rest,
                });
            }
            Ok(None) if received.len() < peer::FRAME_HEADER_BYTES => {}
            _ => break,
        }
        if !matches!(stream.read_buf(&mut received).await, Ok(1..)) {
            return;
        }
    }
    let (reading, writing) = tokio::io::split(stream);
    let (answers, answered) = channel(ANSWERS_WAITING);
    let end = tokio::select! {
        end = receive(&node, member, reading, received, answers) => end,
        end = send(member, writing, answered) => end,
    };
    tracing::debug!("a node has stopped reading from this one: {end}");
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
        while bytes.len() < WRITE_BYTES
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
    let opens = read.opens();
    let refusal = match (read, view) {
        (_, Some(_)) if opens.is_some() => "it is open already".to_owned(),
        _ if opens.is_some() && lock().len() >= VIEWS_MAX => format!("{VIEWS_MAX} views are open"),
        (read, _) if opens.is_some() => {
            let Some((group, index)) = opens else { return };
            lock().insert(snapshot, None);
            let (node, views, answers) = (node.clone(), Arc::clone(views), answers.clone());
            // It may have to wait, and the others need not.
            tokio::spawn(async move {
                let opened = keep(&views, snapshot, open(&node, group, index).await);
                let Ok(room) = answers.reserve().await else { return };
                let found = match opened {
                    Ok(view) => read_apart(view, read).await,
                    Err(why) => Found::Refused(why),
                };
                room.send(ReadAnswer { id, found });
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
                    None => Found::Refused("it does not answer such requests".to_owned()),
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
        (read, Some(Some(view))) => {
            // If the connection has ended, no reader waits.
            let Ok(room) = answers.clone().reserve_owned().await else { return };
            tokio::spawn(async move {
                room.send(ReadAnswer { id, found: read_apart(view, read).await });
            });
            return;
        }
        _ => "it has restarted or reconnected during the read".to_owned(),
    };
    let _ = answers.send(ReadAnswer { id, found: Found::Refused(refusal) }).await;
}

/// Keeps a view that was opened, unless its reader has closed it meanwhile.
fn keep(
    views: &Views,
    snapshot: u64,
    opened: Result<StateView, String>,
) -> Result<StateView, String> {
    let mut views = views.lock().unwrap_or_else(PoisonError::into_inner);
    let view = opened.inspect_err(|_| _ = views.remove(&snapshot))?;
    *views.get_mut(&snapshot).ok_or("this view was closed")? = Some(view.clone());
    Ok(view)
}

async fn open(node: &NodeHandle, group: GroupId, index: LogIndex) -> Result<StateView, String> {
    let has_copy = || node.engine().holds(group);
    let no_copy = || format!("it has no replica of group {group}");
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
    Ok(view)
}

/// Reads on another thread, so that many members and many of their readers are served at once.
async fn read_apart(view: StateView, read: Read) -> Found {
    match spawn_blocking(move || answer_read(&view, read)).await {
        Ok(Ok(found)) => found,
        Ok(Err(error)) => Found::Refused(error.0),
        Err(error) => Found::Refused(error.to_string()),
    }
}
