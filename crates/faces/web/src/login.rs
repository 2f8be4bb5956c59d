//! Login: a user gets a sealed token for a password, and sends it in `Authorization`.
//!
//! The token holds the user, the revision of the accounts at which the password was right, and the
//! time. So every member can check it without a table, and a new password ends it. Passwords are
//! checked against this member's accounts, which needs no majority. Cookies and client
//! certificates name no user: a browser would send them for foreign pages too.

use crate::limits::{LOGIN_BYTES_MAX, LOGIN_TIME, LOGINS_MAX, LOGINS_RUNNING_MAX, REQUEST_TIMEOUT};
use crate::refusal::{Refusal, json};
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, header};
use axum::response::Response;
use clocks::WallTime;
use keyspace::command::TokenSecret;
use node::{Access, Mechanism, NodeHandle, ScramVerifier, Seal, wall_now};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use store::Caller;
use tokio::sync::Semaphore;
use tokio::time::timeout;

const NO_TOKEN: Refusal = Refusal::NotLoggedIn("log in first");
const VOID_TOKEN: Refusal = Refusal::NotLoggedIn("the login has ended; log in again");
const WRONG: Refusal = Refusal::NotLoggedIn("there is no user with this name and password");

/// Bulkhead for passwords, whose check takes some milliseconds of a core.
pub(crate) struct Logins {
    places: Arc<Semaphore>,
    turns: Arc<Semaphore>,
}

#[derive(Deserialize)]
struct Credentials {
    name: String,
    password: String,
}

/// The sealed content, as JSON. Members of different versions read it, so fields are only added.
#[derive(Serialize, Deserialize)]
struct Token {
    user: String,
    revision: u64,
    issued_ms: u64,
}

impl Default for Logins {
    fn default() -> Logins {
        let [places, turns] = [LOGINS_MAX, LOGINS_RUNNING_MAX].map(Semaphore::new).map(Arc::new);
        Logins { places, turns }
    }
}

impl Logins {
    /// Answers `{"name": …, "password": …}` with `{"token": …}`.
    pub(crate) async fn log_in(
        &self,
        node: &NodeHandle,
        from: SocketAddr,
        body: Body,
    ) -> Result<Response, Refusal> {
        let Credentials { name, password } = credentials(body).await?;
        // First, so that the token is void if authentication is turned on anew meanwhile.
        let accounts = node.accounts();
        if !accounts.is_enabled() {
            return Err(Refusal::Invalid("authentication is off, so no login is needed".into()));
        }
        check_accounts_are_current(node)?;
        // The time of a login does not reveal whether the user exists.
        let unknown = |_| (ScramVerifier::of_unknown_user(&name, Mechanism::Sha256), 0);
        let (verifier, revision) = node.verifier(&name, Mechanism::Sha256).unwrap_or_else(unknown);
        if !self.check(move || verifier.is_password(&password)).await? {
            node::warn_of_wrong_password(&name, Some(from));
            return Err(WRONG);
        }
        let token = Token { user: name, revision, issued_ms: wall_now().0 };
        Ok(json(&json!({ "token": token.seal(accounts.secret()) })))
    }

    /// A check that has begun keeps its permits until it ends, even if the browser has gone.
    async fn check(&self, work: impl FnOnce() -> bool + Send + 'static) -> Result<bool, Refusal> {
        let busy = || Refusal::Unavailable(format!("{LOGINS_MAX} logins wait; try again"));
        let place = Arc::clone(&self.places).try_acquire_owned().map_err(|_| busy())?;
        let turn = Arc::clone(&self.turns).acquire_owned().await.map_err(|_| busy())?;
        let checked = tokio::task::spawn_blocking(move || {
            let _held = (place, turn);
            work()
        });
        Ok(checked.await.unwrap_or(false))
    }
}

/// The user of a request; `None` while authentication is off.
pub(crate) fn caller(node: &NodeHandle, headers: &HeaderMap) -> Result<Option<Caller>, Refusal> {
    let accounts = node.accounts();
    if !accounts.is_enabled() {
        return Ok(None);
    }
    check_accounts_are_current(node)?;
    let said = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let sealed = said.and_then(|said| said.strip_prefix("Bearer ")).ok_or(NO_TOKEN)?;
    let token = Token::open(accounts.secret(), sealed, wall_now()).ok_or(VOID_TOKEN)?;
    let caller = node.proved(&token.user, token.revision);
    accounts.standing(Some(&caller)).map_err(|_| VOID_TOKEN)?;
    Ok(Some(caller))
}

fn check_accounts_are_current(node: &NodeHandle) -> Result<(), Refusal> {
    if node.has_old_rights() {
        let sentence = "this node is damaged and cannot check logins; use another node's console";
        return Err(Refusal::Unavailable(sentence.to_owned()));
    }
    Ok(())
}

async fn credentials(body: Body) -> Result<Credentials, Refusal> {
    let bytes = timeout(REQUEST_TIMEOUT, to_bytes(body, LOGIN_BYTES_MAX)).await;
    let bytes = bytes.ok().and_then(Result::ok);
    bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()).ok_or_else(|| {
        let shape = r#"{"name": …, "password": …}"#;
        Refusal::Invalid(format!("a login is {shape}, in at most {LOGIN_BYTES_MAX} bytes"))
    })
}

impl Token {
    fn seal(&self, secret: &TokenSecret) -> String {
        Seal::ConsoleToken.close(secret, &serde_json::to_vec(self).expect("it has plain fields"))
    }

    /// The clocks of members may differ a little, so a token from the future counts as new.
    fn open(secret: &TokenSecret, sealed: &str, now: WallTime) -> Option<Token> {
        let opened = Seal::ConsoleToken.open(secret, sealed)?;
        let token: Token = serde_json::from_slice(&opened.content).ok()?;
        (Duration::from_millis(now.0.saturating_sub(token.issued_ms)) <= LOGIN_TIME)
            .then_some(token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_ends_after_twelve_hours() {
        let secret = TokenSecret([7; 32]);
        let sealed = Token { user: "ann".into(), revision: 4, issued_ms: 1000 }.seal(&secret);
        let user_at = |ms| Token::open(&secret, &sealed, WallTime(ms)).map(|token| token.user);
        assert_eq!(user_at(0).as_deref(), Some("ann"));
        assert_eq!(user_at(1000 + 12 * 3_600_000).as_deref(), Some("ann"));
        assert_eq!(user_at(1001 + 12 * 3_600_000), None);
    }

    #[tokio::test]
    async fn a_login_beyond_the_limit_is_refused_at_once() {
        let logins = Logins::default();
        let all = u32::try_from(LOGINS_MAX).expect("it is small");
        let waiting = logins.places.acquire_many(all).await.expect("they are free");
        assert!(matches!(logins.check(|| true).await, Err(Refusal::Unavailable(_))));
        drop(waiting);
        assert_eq!(logins.check(|| true).await, Ok(true));
    }
}
