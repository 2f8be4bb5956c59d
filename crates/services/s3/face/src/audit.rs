//! The audit events of S3's calls. They never show a query, which may have a signature.

use crate::front_end::Connection;
use crate::limits::LOGGED_KEY_BYTES_MAX;
use crate::login::Login;
use crate::refusal::Refusal;
use crate::wire::head::Head;
use crate::wire::signature::Claim;
use node::audit::{Actor, Attempt, Outcome};
use std::sync::PoisonError;

const PROTOCOL: &str = "s3";

/// The call and what it is about, as in `GetObject web/index.html`.
pub(crate) fn action(call: &str, head: &Head) -> String {
    let slash = if head.name.is_empty() { "" } else { "/" };
    format!("{call} {}{slash}{}", head.bucket, head.name)
}

pub(crate) fn is_denial(refusal: &Refusal) -> bool {
    refusal.status() == hyper::StatusCode::FORBIDDEN && refusal.code != "QuotaExceeded"
}

pub(crate) fn end(attempt: Attempt, refusal: Option<&Refusal>) {
    let outcome = match refusal {
        None => Outcome::Ok,
        Some(refusal) if is_denial(refusal) => Outcome::Denied,
        Some(refusal) if ["ServiceUnavailable", "InternalError"].contains(&refusal.code) => {
            Outcome::Unknown
        }
        Some(_) => Outcome::Failed,
    };
    attempt.end(outcome, refusal.map_or("", |refusal| refusal.code));
}

impl Connection {
    pub(crate) fn actor(&self, login: &Login) -> Actor {
        Actor::new(PROTOCOL, &login.user(&self.node), Some(self.from))
    }

    /// Each request is signed. The first one with a key counts as the connection's login.
    pub(crate) fn audit_login(&self, login: &Login) {
        let Some(key) = login.key_id() else { return };
        let mut last = self.last_key.lock().unwrap_or_else(PoisonError::into_inner);
        if *last != key {
            key.clone_into(&mut last);
            self.actor(login).logged_in(&format!("login with access key {key}"));
        }
    }

    /// The key of a request is unknown, or its signature is wrong.
    pub(crate) fn audit_failed_login(&self, Claim { key_id, .. }: &Claim, refusal: &Refusal) {
        // A long one may be the secret.
        let shown = if key_id.len() > LOGGED_KEY_BYTES_MAX { "(too long)" } else { key_id };
        let accounts = self.node.accounts();
        let user = accounts.access_key(key_id).map_or("", |key| &key.user);
        let reason = format!("{} for access key {shown}", refusal.code);
        Actor::new(PROTOCOL, user, Some(self.from)).login_denied(&reason);
    }

    pub(crate) fn audit_denial(&self, login: &Login, action: &str, refusal: &Refusal) {
        // Other texts may repeat parts of a signature.
        let reason = if refusal.code == "AccessDenied" { &refusal.text } else { refusal.code };
        self.actor(login).denied(action, reason);
    }
}
