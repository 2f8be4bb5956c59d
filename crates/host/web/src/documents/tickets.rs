//! Tickets: the right to read or edit one document for a while. People who edit are no users of the
//! cluster; their application's server is one, and asks for their tickets.
//!
//! A ticket is sealed, so every member can check it without a table or a majority. It holds only as
//! long as its user keeps the password and the right to the database.

use crate::limits::{LOGIN_BYTES_MAX, REQUEST_TIMEOUT, TICKET_TIME, TICKET_TIME_MAX};
use crate::refusal::{Refusal, json};
use axum::body::{Body, to_bytes};
use axum::response::Response;
use crdt_documents::limits::NAME_BYTES_MAX;
use crdt_documents::{Admission, Closing, DocumentId, Gate, Reason, wire};
use keyspace::command::PermissionKind;
use node::audit::Actor;
use node::{Access, NodeHandle, Seal, wall_now};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::net::SocketAddr;
use std::time::Duration;
use store::Caller;
use tokio::time::timeout;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TicketRequest {
    database: u8,
    document: String,
    access: Right,
    seconds: Option<u64>,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Right {
    Read,
    Write,
}

/// The sealed content, as JSON. Members of different versions read it, so fields are only added.
#[derive(Serialize, Deserialize)]
struct Ticket {
    database: u8,
    document: String,
    access: Right,
    expires_ms: u64,
    user: String,
    /// Of the accounts at the user's login.
    revision: u64,
    /// Of the accounts that had the user's right.
    granted: u64,
}

/// Answers `POST /api/tickets`.
pub(crate) async fn issue(
    node: &NodeHandle,
    caller: Option<Caller>,
    body: Body,
) -> Result<Response, Refusal> {
    let TicketRequest { database, document, access, seconds } = request(body).await?;
    let Some(Caller::User { name: user, revision }) = caller else {
        return Err(Refusal::Invalid("authentication is off, so no ticket is needed".into()));
    };
    if !(1..=NAME_BYTES_MAX).contains(&document.len()) {
        let limit = format!("the name of a document has 1 to {NAME_BYTES_MAX} bytes");
        return Err(Refusal::Invalid(limit));
    }
    let (seconds, most) = (seconds.unwrap_or(TICKET_TIME.as_secs()), TICKET_TIME_MAX.as_secs());
    if !(1..=most).contains(&seconds) {
        return Err(Refusal::Invalid(format!("seconds is {seconds}; it should be 1 to {most}")));
    }
    let expires_ms = wall_now().0 + 1000 * seconds;
    let granted = node.accounts().revision();
    let ticket = Ticket { database, document, access, expires_ms, user, revision, granted };
    if !ticket.is_backed(node) {
        let user = ticket.user;
        return Err(Refusal::Forbidden(format!("{user} lacks this right on database:{database}")));
    }
    let content = serde_json::to_vec(&ticket).expect("it has plain fields");
    let sealed = Seal::DocumentTicket.close(node.accounts().secret(), &content);
    Ok(json(&json!({ "ticket": sealed, "expires_ms": expires_ms })))
}

async fn request(body: Body) -> Result<TicketRequest, Refusal> {
    let bytes = timeout(REQUEST_TIMEOUT, to_bytes(body, LOGIN_BYTES_MAX)).await;
    serde_json::from_slice(&bytes.ok().and_then(Result::ok).unwrap_or_default()).map_err(|error| {
        let shape = r#"{"database": 8, "document": "notes", "access": "read" or "write"}"#;
        Refusal::Invalid(format!("a request for a ticket is like {shape}: {error}"))
    })
}

impl Ticket {
    /// Whether its user has the right that it passes on.
    fn is_backed(&self, node: &NodeHandle) -> bool {
        let kind = match self.access {
            Right::Read => PermissionKind::Read,
            Right::Write => PermissionKind::ReadWrite,
        };
        let caller = node.proved(&self.user, self.revision);
        node.may_use(Some(&caller), &format!("database:{}", self.database), kind).is_ok()
    }
}

/// While authentication is off, it admits every client to write.
pub(super) struct TicketGate {
    pub(super) node: NodeHandle,
    pub(super) from: SocketAddr,
}

impl Gate for TicketGate {
    fn admit(&self, document: &DocumentId, sealed: &str) -> Result<Admission, Closing> {
        let (node, accounts) = (&self.node, self.node.accounts());
        let deny = |user: &str, reason: Reason, why: &str| {
            let action =
                format!("open document {} in database {}", document.name, document.database);
            Actor::new(crate::login::PROTOCOL, user, Some(self.from)).denied(&action, why);
            reason.because(why)
        };
        if !accounts.is_enabled() {
            return Ok(Admission { access: wire::Access::Write, time_left: Duration::MAX });
        }
        if node.has_old_rights() {
            return Err(
                Reason::TryAgain.because("this node has corrupt data and cannot check tickets")
            );
        }
        let opened = Seal::DocumentTicket.open(accounts.secret(), sealed);
        let ticket = opened.and_then(|opened| serde_json::from_slice(&opened.content).ok());
        let ticket: Ticket = ticket
            .ok_or_else(|| deny("", Reason::NoTicket, "a ticket of this cluster is needed"))?;
        let time_left = Duration::from_millis(ticket.expires_ms.saturating_sub(wall_now().0));
        if time_left.is_zero() {
            return Err(deny(&ticket.user, Reason::NoTicket, "the ticket has expired"));
        }
        if (ticket.database, &ticket.document) != (document.database, &document.name) {
            return Err(deny(
                &ticket.user,
                Reason::Forbidden,
                "the ticket is for another document",
            ));
        }
        if accounts.revision() < ticket.granted.max(ticket.revision) && !ticket.is_backed(node) {
            return Err(
                Reason::TryAgain.because("this node has not heard of the ticket's right yet")
            );
        }
        if !ticket.is_backed(node) {
            let why = "the ticket's user has lost the right to it";
            return Err(deny(&ticket.user, Reason::Forbidden, why));
        }
        let access = match ticket.access {
            Right::Read => wire::Access::Read,
            Right::Write => wire::Access::Write,
        };
        Ok(Admission { access, time_left })
    }
}
