//! Who the client is. An API key is `USER:PASSWORD`, since users and roles are those of the other
//! protocols.

use crate::limits::{LOGIN_TIME, LOGINS_MAX};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use keyspace::command::PermissionKind;
use keyspace::reply::AuthError;
use node::audit::Actor;
use node::{Access, Mechanism, NodeHandle, ScramVerifier};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;
use store::Caller;
use tonic::Status;
use tonic::codegen::http::HeaderMap;

/// The name of this port in the audit log.
pub(crate) const PROTOCOL: &str = "temporal";

const NOT_LOGGED_IN: &str =
    "authentication is on: set the client's API key to USER:PASSWORD, or use a certificate";

/// Logins that were right a short while ago, by a digest of what the client sends with each call.
#[derive(Default)]
pub(crate) struct Logins {
    known: Mutex<HashMap<[u8; 32], (Caller, Instant)>>,
}

fn digest(text: &str) -> [u8; 32] {
    let digest = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    digest.as_ref().try_into().unwrap_or_default()
}

/// The user and password of an `authorization` header.
fn credentials(header: &str) -> Option<(String, String)> {
    let (kind, value) = header.split_once(' ').unwrap_or(("bearer", header));
    let text = if kind.eq_ignore_ascii_case("basic") {
        String::from_utf8(BASE64_STANDARD.decode(value.trim()).ok()?).ok()?
    } else {
        value.trim().to_owned()
    };
    let (user, password) = text.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

impl Logins {
    /// The caller, if authentication is on.
    pub(crate) async fn caller(
        &self,
        node: &NodeHandle,
        certified: Option<&str>,
        from: Option<SocketAddr>,
        headers: &HeaderMap,
    ) -> Result<Option<Caller>, Status> {
        if !node.is_guarded() {
            return Ok(None);
        }
        let header = headers.get("authorization").and_then(|value| value.to_str().ok());
        let Some(header) = header else {
            let user = certified.ok_or_else(|| Status::unauthenticated(NOT_LOGGED_IN))?;
            return Ok(Some(node.proved(user, node.accounts().revision())));
        };
        let key = digest(header);
        if let Some(caller) = self.remembered(&key, node.accounts().revision()) {
            return Ok(Some(caller));
        }
        let Some((user, password)) = credentials(header) else {
            // The whole key may be a secret.
            Actor::new(PROTOCOL, "", from).wrong_password();
            return Err(Status::unauthenticated(NOT_LOGGED_IN));
        };
        let unknown = || (ScramVerifier::of_unknown_user(&user, Mechanism::Sha256), 0);
        let (verifier, revision) =
            node.verifier(&user, Mechanism::Sha256).unwrap_or_else(|_| unknown());
        // It takes some milliseconds, for unknown users too.
        let checked = tokio::task::spawn_blocking(move || verifier.is_password(&password)).await;
        if !checked.is_ok_and(|is_right| is_right) {
            Actor::new(PROTOCOL, &user, from).wrong_password();
            return Err(Status::unauthenticated("the API key names no user with this password"));
        }
        Actor::new(PROTOCOL, &user, from).logged_in("login");
        let caller = node.proved(&user, revision);
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if known.len() >= LOGINS_MAX {
            known.clear();
        }
        known.insert(key, (caller.clone(), Instant::now()));
        Ok(Some(caller))
    }

    /// A change of the accounts may have made a login void although its password is still right.
    fn remembered(&self, key: &[u8; 32], accounts_revision: u64) -> Option<Caller> {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let (caller, since) = known.get(key)?;
        let is_current =
            matches!(caller, Caller::User { revision, .. } if *revision == accounts_revision);
        (is_current && since.elapsed() < LOGIN_TIME).then(|| caller.clone())
    }
}

/// Checks a right on a namespace; an empty name stands for all of them.
pub(crate) fn check(
    node: &NodeHandle,
    caller: Option<&Caller>,
    namespace: &str,
    kind: PermissionKind,
) -> Result<(), Status> {
    if !node.is_guarded() {
        return Ok(());
    }
    match node.may_use(caller, &format!("namespace:{namespace}"), kind) {
        Ok(()) => Ok(()),
        Err(AuthError::PermissionDenied) => {
            let right = if kind == PermissionKind::Read { "read" } else { "write" };
            let name = if namespace.is_empty() { "*" } else { namespace };
            Err(Status::permission_denied(format!("this needs to {right} namespace:{name}")))
        }
        // The user is gone, or has another password since the login.
        Err(_) => Err(Status::unauthenticated(NOT_LOGGED_IN)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_is_checked_again_once_the_accounts_have_changed() {
        let (logins, key) = (Logins::default(), digest("ann:same"));
        let caller = Caller::User { name: "ann".to_owned(), revision: 7 };
        logins.known.lock().unwrap().insert(key, (caller.clone(), Instant::now()));
        assert_eq!(logins.remembered(&key, 7), Some(caller));
        assert_eq!(logins.remembered(&key, 8), None);
    }

    #[test]
    fn keys_are_read_as_sdks_and_people_send_them() {
        let expected = Some(("ann".to_owned(), "a:b".to_owned()));
        assert_eq!(credentials("Bearer ann:a:b"), expected);
        assert_eq!(credentials("Basic YW5uOmE6Yg=="), expected);
        assert_eq!(credentials("ann:a:b"), expected);
        assert_eq!(credentials("Bearer token"), None);
    }
}
