//! Login: a user gets a sealed token for a password, and sends it in `Authorization`.
//!
//! The token holds the user, the revision of the accounts at which the password was right, and the
//! time. So every member can check it without a table, and a new password ends it. Passwords are
//! checked against this member's accounts, which needs no majority. Cookies and client
//! certificates name no user: a browser would send them for foreign pages too.

use crate::limits::{
    ADDRESS_LOGINS_MAX, LOGIN_BYTES_MAX, LOGIN_TIME, LOGINS_MAX, LOGINS_RUNNING_MAX,
    REQUEST_TIMEOUT,
};
use crate::refusal::{Refusal, json};
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, header};
use axum::response::Response;
use clocks::WallTime;
use keyspace::command::TokenSecret;
use node::audit::Actor;
use node::{Access, Mechanism, NodeHandle, ScramVerifier, Seal, wall_now};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use store::Caller;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The name of this port in the audit log.
pub(crate) const PROTOCOL: &str = "web";

pub(crate) const NO_TOKEN: Refusal = Refusal::NotLoggedIn("log in first");
const VOID_TOKEN: Refusal = Refusal::NotLoggedIn("the login has ended; log in again");
pub(crate) const WRONG: Refusal =
    Refusal::NotLoggedIn("there is no user with this name and password");

/// Bulkhead for passwords, whose check takes some milliseconds of a core.
pub(crate) struct Logins {
    /// Who sent the logins that are checked or wait. A login holds its place as long as it lasts.
    places: Mutex<Vec<Weak<IpAddr>>>,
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
        Logins { places: Mutex::default(), turns: Arc::new(Semaphore::new(LOGINS_RUNNING_MAX)) }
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
        // First, so that the token is void if authentication is turned on again meanwhile.
        let accounts = node.accounts();
        if !accounts.is_enabled() {
            return Err(Refusal::Invalid("authentication is off, so no login is needed".into()));
        }
        check_accounts_are_current(node)?;
        // The time of a login does not reveal whether the user exists.
        let unknown = |_| (ScramVerifier::of_unknown_user(&name, Mechanism::Sha256), 0);
        let (verifier, revision) = node.verifier(&name, Mechanism::Sha256).unwrap_or_else(unknown);
        let actor = Actor::new(PROTOCOL, &name, Some(from));
        if !self.check(from.ip(), move || verifier.is_password(&password)).await? {
            actor.wrong_password();
            return Err(WRONG);
        }
        actor.logged_in("login");
        let token = Token { user: name, revision, issued_ms: wall_now().0 };
        Ok(json(&json!({ "token": token.seal(accounts.secret()) })))
    }

    /// A check that has begun keeps its permits until it ends, even if the browser has gone.
    async fn check(
        &self,
        from: IpAddr,
        work: impl FnOnce() -> bool + Send + 'static,
    ) -> Result<bool, Refusal> {
        let busy = || Refusal::Unavailable("too many logins wait; try again".to_owned());
        let place = self.take_place(from).ok_or_else(busy)?;
        let turn = Arc::clone(&self.turns).acquire_owned().await.map_err(|_| busy())?;
        let checked = tokio::task::spawn_blocking(move || {
            let _held = (place, turn);
            work()
        });
        Ok(checked.await.unwrap_or(false))
    }

    fn take_place(&self, from: IpAddr) -> Option<Arc<IpAddr>> {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        places.retain(|place| place.strong_count() > 0);
        let own = places.iter().filter_map(Weak::upgrade).filter(|other| **other == from).count();
        if own >= ADDRESS_LOGINS_MAX || places.len() >= LOGINS_MAX {
            return None;
        }
        let place = Arc::new(from);
        places.push(Arc::downgrade(&place));
        Some(place)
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
        let sentence =
            "this node has corrupt data and cannot check logins; use another node's console";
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
        let [one, other, third] = [1, 2, 3].map(|last| IpAddr::from([10, 0, 0, last]));
        let all_of = |from| Vec::from_iter(std::iter::from_fn(|| logins.take_place(from)));
        let waiting = all_of(one);
        assert!(matches!(logins.check(one, || true).await, Err(Refusal::Unavailable(_))));
        assert_eq!(logins.check(other, || true).await, Ok(true));
        let more = all_of(other);
        assert_eq!(waiting.len() + more.len(), LOGINS_MAX);
        assert!(logins.take_place(third).is_none());
        drop(waiting);
        assert_eq!(logins.check(one, || true).await, Ok(true));
    }
}
