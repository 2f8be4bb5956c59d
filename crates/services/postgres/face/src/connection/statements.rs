//! What others are shown of a session's statements, and what these cost.

use super::Connection;
use crate::connection::turns::now_micros;
use node::{CallSummary, CallTrace, SecureStream, TraceParent};
use sql::{Activity, Encryption, Request, Session, SqlState, TlsDetails, TransactionStatus};
use std::sync::Arc;
use std::time::Instant;

/// No verb with metrics of its own is so long.
const VERB_BYTES: usize = 16;

fn encryption(stream: &SecureStream) -> Encryption {
    let Some(cipher) = stream.cipher() else { return Encryption::Plain };
    let certificate = stream.certificate_description();
    let (client_dn, client_serial, issuer_dn) =
        certificate.map(|it| (it.subject, it.serial, it.issuer)).unwrap_or_default();
    let (version, bits, cipher) = (cipher.version.to_owned(), cipher.key_bits, cipher.suite);
    let details = TlsDetails { version, cipher, bits, client_dn, client_serial, issuer_dn };
    Encryption::Tls(Arc::new(details))
}

impl Connection {
    /// From now on the session is listed.
    pub(super) fn show_login(&self) {
        let now = now_micros();
        let activity = Activity {
            process_id: self.registration.process_id,
            number: self.registration.number,
            user: self.user.clone(),
            database: self.database.clone(),
            application: String::new(),
            client: self.from,
            encryption: encryption(&self.stream),
            connected_at: now,
            transaction_since: None,
            statement_since: None,
            changed_at: now,
            state: "idle",
            waits: false,
            text: Arc::from(""),
            progress: None,
        };
        self.registration.show(|shown| *shown = Some(activity));
    }

    pub(super) fn begin_statement(&self, text: Arc<str>, session: &Session, now: i64) -> Instant {
        let application = session.setting("application_name").unwrap_or_default();
        self.registration.show(|shown| {
            let Some(shown) = shown else { return };
            (shown.state, shown.text) = ("active", text);
            (shown.changed_at, shown.statement_since) = (now, Some(now));
            shown.transaction_since.get_or_insert(now);
            if shown.application != application {
                application.clone_into(&mut shown.application);
            }
        });
        Instant::now()
    }

    /// A statement may name its caller's trace in a comment. That holds for its first execution.
    pub(super) fn note_trace_parent(&mut self, request: &Request) {
        if let [Request::Query { text } | Request::Parse { text, .. }, ..] = request.parts()
            && self.node.exports_traces()
        {
            self.trace_parent = TraceParent::of_statement(text);
        }
    }

    pub(super) fn end_statement(
        &self,
        begun: Instant,
        trace: CallTrace,
        session: &mut Session,
        failure: Option<SqlState>,
    ) {
        let (took, text) = (begun.elapsed(), session.last_statement());
        let has_failed = failure.is_some();
        session.count_request(took, failure);
        let mut letters = [0; VERB_BYTES];
        let verb = verb_of(&text, &mut letters);
        self.shared.calls.add(verb, took, has_failed);
        trace.end(|| {
            let operation = self.shared.calls.name_of(verb).to_ascii_uppercase();
            CallSummary::new(format!("postgresql/{operation}"))
                .text("db.system.name", "postgresql")
                .text("db.namespace", &self.database)
                .text("db.operation.name", operation)
                .text("db.query.text", &*text)
                .failure(failure.map(|code| code.0.to_owned()))
        });
        self.node.tell_if_slow(took, || format!("SQL {:?} in database {}", &*text, self.database));
    }

    /// The client's turn has come.
    pub(super) fn show_rest(&self, status: TransactionStatus) {
        let now = now_micros();
        self.registration.show(|shown| {
            let Some(shown) = shown else { return };
            shown.changed_at = now;
            shown.state = match status {
                TransactionStatus::Idle => {
                    shown.transaction_since = None;
                    "idle"
                }
                TransactionStatus::Open => "idle in transaction",
                TransactionStatus::Failed => "idle in transaction (aborted)",
            };
        });
    }
}

/// The first word of a statement in lower case, as far as there is room for it.
fn verb_of<'a>(text: &str, room: &'a mut [u8]) -> &'a str {
    let mut length = 0;
    for (place, letter) in room.iter_mut().zip(text.bytes().take_while(u8::is_ascii_alphabetic)) {
        *place = letter.to_ascii_lowercase();
        length += 1;
    }
    std::str::from_utf8(&room[..length]).unwrap_or_default()
}
