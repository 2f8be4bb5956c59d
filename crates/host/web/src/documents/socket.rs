//! Socket: serves the WebSocket of y-websocket or Hocuspocus for a `Conversation`.
//!
//! Browsers hide the status of a refused upgrade from their pages. So only a foreign origin and a
//! wrong address are refused over HTTP; everything else gets a close code and a sentence.

use super::tickets::TicketGate;
use crate::front_end::Visit;
use crate::limits::{CLOSING_TIMEOUT, PINGS_MAX, REQUEST_TIMEOUT, SOCKET_BUFFER_BYTES};
use crate::query;
use crate::refusal::Refusal;
use axum::extract::FromRequestParts;
use axum::extract::ws::{CloseFrame, Message, WebSocket, WebSocketUpgrade};
use axum::http::request::Parts;
use axum::response::Response;
use crdt_documents::limits::MESSAGE_BYTES_MAX;
use crdt_documents::{Closing, Conversation, DocumentId, Outbox, Reason};
use node::{Access, monotonic_now};
use std::error::Error;
use std::io;
use std::sync::Arc;
use tokio::time::{sleep, timeout};

/// RFC 6455 leaves so much of a close frame to the reason.
const REASON_BYTES_MAX: usize = 123;

/// What the address of a connection says.
pub(crate) enum Address {
    YWebsocket { document: DocumentId, ticket: String },
    Hocuspocus { database: u8 },
}

impl Address {
    /// `path` is `DATABASE/NAME`.
    pub(crate) fn of_y_websocket(path: &str, query: Option<&str>) -> Result<Address, Refusal> {
        let wrong = || Refusal::NotFound("a document is at /yjs/DATABASE/NAME".to_owned());
        let (database, name) = path.split_once('/').ok_or_else(wrong)?;
        let (database, name) = database.parse().ok().zip(query::path(name)).ok_or_else(wrong)?;
        let ticket = query::parameters(query.unwrap_or_default())?.remove("ticket");
        let document = DocumentId { database, name };
        Ok(Address::YWebsocket { document, ticket: ticket.unwrap_or_default() })
    }

    /// `path` is `DATABASE`.
    pub(crate) fn of_hocuspocus(path: &str) -> Result<Address, Refusal> {
        let wrong = |_| Refusal::NotFound("Hocuspocus is at /hocuspocus/DATABASE".to_owned());
        Ok(Address::Hocuspocus { database: path.trim_end_matches('/').parse().map_err(wrong)? })
    }
}

pub(crate) async fn upgrade(
    visit: &Visit,
    mut head: Parts,
    address: Address,
) -> Result<Response, Refusal> {
    let upgrade = WebSocketUpgrade::from_request_parts(&mut head, &()).await;
    let upgrade = upgrade.map_err(|why| Refusal::Invalid(format!("this is a WebSocket: {why}")))?;
    let upgrade = upgrade.max_message_size(MESSAGE_BYTES_MAX).max_frame_size(MESSAGE_BYTES_MAX);
    let visit = visit.clone();
    let serve = async move |mut socket| {
        visit.intake.begin(visit.node.memory(), visit.node.is_guarded());
        let closing = tokio::select! {
            closing = converse(&visit, address, &mut socket) => closing,
            () = visit.node.stopping() => Some(Reason::TryAgain.because("the node is stopping")),
        };
        tokio::select! {
            biased;
            _ = timeout(CLOSING_TIMEOUT, close(socket, closing)) => {}
            () = visit.node.stopping() => {}
        }
    };
    Ok(upgrade.read_buffer_size(SOCKET_BUFFER_BYTES).write_buffer_size(0).on_upgrade(serve))
}

/// Returns why the node closes the connection. `None`: the client has gone.
async fn converse(visit: &Visit, address: Address, socket: &mut WebSocket) -> Option<Closing> {
    let mut conversation = match begin(visit, address).await {
        Ok(conversation) => conversation,
        Err(closing) => return Some(closing),
    };
    let (outbox, mut pings) = (Arc::clone(conversation.outbox()), 0);
    let malformed = |why| Some(Reason::Malformed.because(why));
    loop {
        if conversation.has_documents() {
            visit.intake.on_admitted();
        }
        let until_tick = conversation.next_tick().since(monotonic_now());
        // A busy connection never reaches its timer.
        if until_tick.is_zero() {
            conversation.tick();
            pings = 0;
            continue;
        }
        tokio::select! {
            next = outbox.next() => {
                let counted = next.and_then(|message| {
                    visit.intake.make_room(message.len())?;
                    Ok(Message::Binary(message))
                });
                match counted {
                    Ok(message) => timeout(REQUEST_TIMEOUT, socket.send(message)).await.ok()?.ok()?,
                    Err(closing) => return Some(closing),
                }
            }
            received = async { outbox.has_room().await; socket.recv().await } => {
                match received? {
                    Ok(Message::Binary(message)) => {
                        visit.intake.on_message();
                        conversation.receive(message);
                    }
                    Ok(Message::Ping(_) | Message::Pong(_)) if pings < PINGS_MAX => pings += 1,
                    Ok(Message::Ping(_) | Message::Pong(_)) => return malformed("too many pings"),
                    Ok(Message::Text(_)) => return malformed("messages are binary"),
                    Ok(Message::Close(_)) => return None,
                    Err(error) => {
                        let closing = closing_for(&error)?;
                        if closing.reason != Reason::TooLarge {
                            return Some(closing);
                        }
                        conversation.refuse_oversized(closing);
                        return send_rest(&outbox, socket).await;
                    }
                }
            }
            () = sleep(until_tick) => {}
        }
    }
}

/// Sends what is queued in a closed outbox, and returns why it is closed.
async fn send_rest(outbox: &Outbox, socket: &mut WebSocket) -> Option<Closing> {
    loop {
        match outbox.next().await {
            Ok(message) => {
                timeout(REQUEST_TIMEOUT, socket.send(Message::Binary(message))).await.ok()?.ok()?
            }
            Err(closing) => return Some(closing),
        }
    }
}

async fn begin(
    Visit { node, port, from, .. }: &Visit,
    address: Address,
) -> Result<Conversation, Closing> {
    let database = match &address {
        Address::YWebsocket { document, .. } => document.database,
        Address::Hocuspocus { database } => *database,
    };
    if !port.documents.databases(node).is_declared(database).await {
        return Err(Reason::NoDocument.because(format!(
            "documents need an active-active database: \
             CONFIG SET database-{database} \"available w=1\""
        )));
    }
    let (rooms, gate) =
        (port.documents.rooms(node), Box::new(TicketGate { node: node.clone(), from: *from }));
    Ok(match address {
        Address::YWebsocket { document, ticket } => {
            Conversation::y_websocket(rooms, gate, document, ticket)
        }
        Address::Hocuspocus { .. } => Conversation::hocuspocus(rooms, gate, database),
    })
}

/// axum hides the type of its library's errors, so a message that is too long shows in the text.
fn closing_for(error: &axum::Error) -> Option<Closing> {
    let mut causes = std::iter::successors(error.source(), |cause| (*cause).source());
    match causes.find_map(|cause| cause.downcast_ref::<io::Error>()) {
        Some(cause) if cause.kind() == io::ErrorKind::OutOfMemory => {
            Some(Reason::TryAgain.because(cause.to_string()))
        }
        Some(_) => None,
        None if error.to_string().contains("too long") => Some(Reason::TooLarge.because(format!(
            "edits are no longer saved: a message has at most {MESSAGE_BYTES_MAX} bytes"
        ))),
        None => Some(Reason::Malformed.because(error.to_string())),
    }
}

/// Reads on until the client has answered: a reset could overtake the close frame.
async fn close(mut socket: WebSocket, closing: Option<Closing>) {
    let Some(Closing { reason, sentence }) = closing else {
        // This sends the answer to a client's close frame.
        socket.recv().await;
        return;
    };
    let text = &sentence[..sentence.floor_char_boundary(REASON_BYTES_MAX)];
    let frame = CloseFrame { code: reason as u16, reason: text.into() };
    if socket.send(Message::Close(Some(frame))).await.is_ok() {
        while let Some(Ok(_)) = socket.recv().await {}
    }
}
