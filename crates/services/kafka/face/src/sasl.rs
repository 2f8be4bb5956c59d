//! Authenticates users by SASL PLAIN (RFC 4616) and SCRAM (RFC 5802, RFC 7677).
//!
//! Users and passwords are those of etcd's calls. While authentication is off, every login
//! succeeds.

use crate::audit::PROTOCOL;
use crate::dispatch::Identity;
use crate::error_code::ErrorCode;
use crate::wire::group_messages::{
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
};
use bytes::Bytes;
use node::audit::Actor;
use node::{Access, Mechanism, NoVerifier, NodeHandle, ScramError, ScramExchange, ScramVerifier};
use std::net::SocketAddr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Method {
    Plain,
    Scram(Mechanism),
}

const METHODS: [(&str, Method); 3] = [
    ("PLAIN", Method::Plain),
    ("SCRAM-SHA-256", Method::Scram(Mechanism::Sha256)),
    ("SCRAM-SHA-512", Method::Scram(Mechanism::Sha512)),
];

/// The state of a connection's login.
#[derive(Default)]
pub(crate) struct Sasl {
    method: Option<Method>,
    exchange: Option<ScramExchange>,
    proved: Option<store::Caller>,
    /// The user of the last attempt, for the log.
    tried: String,
    /// The messages of this login have no headers.
    is_bare: bool,
}

/// What the client reads; the same whether the user exists or not.
const WRONG: &str = "Authentication failed: invalid credentials";

impl Sasl {
    pub(crate) fn handshake(
        &mut self,
        request: &SaslHandshakeRequest,
        version: i16,
    ) -> SaslHandshakeResponse {
        let found = METHODS.iter().find(|(name, _)| *name == request.mechanism);
        self.method = found.map(|(_, method)| *method);
        self.exchange = None;
        self.is_bare = version == 0 && found.is_some();
        let error = match found {
            Some(_) => ErrorCode::None,
            None => ErrorCode::UnsupportedSaslMechanism,
        };
        SaslHandshakeResponse {
            error_code: error.into(),
            mechanisms: METHODS.iter().map(|(name, _)| (*name).to_owned()).collect(),
        }
    }

    /// Whether the client's next message belongs to the login and has no header.
    pub(crate) fn speaks_bare(&self) -> bool {
        self.is_bare
    }

    /// The user whose login the last message completed.
    pub(crate) fn proved(&mut self) -> Identity {
        self.proved.take()
    }

    pub(crate) async fn authenticate(
        &mut self,
        node: &NodeHandle,
        request: SaslAuthenticateRequest,
        from: SocketAddr,
    ) -> SaslAuthenticateResponse {
        let answered = match self.method {
            None => Err((ErrorCode::IllegalSaslState, "SaslHandshake comes first".to_owned())),
            Some(Method::Plain) => self.plain(node, &request.auth_bytes).await,
            Some(Method::Scram(mechanism)) => match self.exchange.take() {
                None => self.begin(node, &request.auth_bytes, mechanism),
                Some(exchange) => self.finish(node, exchange, &request.auth_bytes),
            },
        };
        match answered {
            Ok(auth_bytes) => {
                if self.proved.is_some() {
                    Actor::of(PROTOCOL, self.proved.as_ref(), Some(from)).logged_in("login");
                }
                self.is_bare &= self.exchange.is_some();
                SaslAuthenticateResponse { auth_bytes, ..SaslAuthenticateResponse::default() }
            }
            Err((error, why)) => {
                let actor = Actor::new(PROTOCOL, &self.tried, Some(from));
                if why == WRONG {
                    actor.wrong_password()
                } else {
                    actor.login_denied(&why)
                }
                SaslAuthenticateResponse {
                    error_code: error.into(),
                    error_message: Some(why),
                    ..SaslAuthenticateResponse::default()
                }
            }
        }
    }

    async fn plain(&mut self, node: &NodeHandle, said: &[u8]) -> Result<Bytes, Failed> {
        let mut parts = said.split(|byte| *byte == 0).map(std::str::from_utf8);
        let (Some(Ok(_)), Some(Ok(user)), Some(Ok(password)), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(failed("a message of SASL PLAIN has the wrong form"));
        };
        user.clone_into(&mut self.tried);
        let found = node.verifier(user, Mechanism::Sha256);
        let hint = found.as_ref().err().copied();
        let unknown = || (ScramVerifier::of_unknown_user(user, Mechanism::Sha256), 0);
        let (verifier, revision) = found.unwrap_or_else(|_| unknown());
        let (password, user) = (password.to_owned(), user.to_owned());
        // It takes some milliseconds, for unknown users too.
        let checked = tokio::task::spawn_blocking(move || verifier.is_password(&password)).await;
        if node.is_guarded() && !checked.is_ok_and(|is_right| is_right) {
            return Err(wrong(hint));
        }
        self.prove(node, &user, revision);
        Ok(Bytes::new())
    }

    fn prove(&mut self, node: &NodeHandle, user: &str, revision: u64) {
        if node.is_guarded() {
            self.proved = Some(node.proved(user, revision));
        }
    }

    fn begin(
        &mut self,
        node: &NodeHandle,
        said: &[u8],
        mechanism: Mechanism,
    ) -> Result<Bytes, Failed> {
        let begun = ScramExchange::begin(node, None, mechanism, said);
        let (exchange, answer) = begun.map_err(|error| refusal(error, "first"))?;
        exchange.user().clone_into(&mut self.tried);
        self.exchange = Some(exchange);
        Ok(answer.into())
    }

    fn finish(
        &mut self,
        node: &NodeHandle,
        exchange: ScramExchange,
        said: &[u8],
    ) -> Result<Bytes, Failed> {
        let proof = exchange.finish(said).map_err(|error| refusal(error, "last"))?;
        self.prove(node, &proof.user, proof.revision);
        Ok(proof.answer.into())
    }
}

type Failed = (ErrorCode, String);

fn failed(why: &str) -> Failed {
    (ErrorCode::SaslAuthenticationFailed, why.to_owned())
}

/// The answer does not say why a login failed; the log does, where that helps the operator.
fn wrong(hint: Option<NoVerifier>) -> Failed {
    match hint {
        Some(hint @ NoVerifier::OlderPassword) => tracing::info!("a login failed: {hint}"),
        _ => tracing::debug!("a login failed"),
    }
    failed(WRONG)
}

/// `message` is the client's first or last one.
fn refusal(error: ScramError, message: &str) -> Failed {
    match error {
        ScramError::Malformed => {
            failed(&format!("the {message} message of SCRAM has the wrong form"))
        }
        ScramError::ChannelBinding => failed("SCRAM with channel binding is not supported"),
        ScramError::NoRandomNumbers => failed("no random numbers"),
        ScramError::Refused => failed(WRONG),
    }
}
