//! The login: `Auth.Authenticate`, which exchanges a password for a token, and the hashing of new
//! passwords. Not here: the other calls of the Auth service (`operator`).

use crate::deadline::Deadline;
use crate::limits::LOGIN_PASSWORD_BYTES_MAX;
use crate::refusal;
use crate::users::authentication::Authentication;
use crate::users::client_common_name::ClientAddress;
use crate::users::passwords::foreign_hash;
use crate::wire::errors::{AUTH_FAILED, AUTH_NOT_ENABLED};
use crate::wire::keyspace_reply::Answerer;
use crate::wire::limits::ACCOUNT_NAME_BYTES_MAX;
use crate::wire::{Code, ProtocolError, pb};
use bytes::Bytes;
use clocks::GroupId;
use keyspace::Accounts;
use node::NodeHandle;
use node::audit::Actor;
use replica::RequestError;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::codegen::BoxFuture;
use tonic::metadata::MetadataMap;
use tonic::server::UnaryService;
use tonic::{Request, Response, Status};

/// How long a login that can do without a majority waits for one.
const OWN_COPY_TIMEOUT: Duration = Duration::from_millis(400);

/// How a user logs in.
#[derive(Clone, PartialEq, Eq)]
pub enum Secret {
    Password(String),
    /// The hash of a password, in base64.
    Hashed(String),
    /// No password: the user is named by a client certificate.
    Nothing,
}

/// Which accounts a password may be checked against.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    /// Only those that a majority confirms, as in etcd.
    Majority,
    /// Without a majority, this member's own, as on the other ports. `quorate status` asks for it.
    /// The password may be revoked, so the token is then good only for the status.
    OwnCopy,
}

impl Source {
    fn of(metadata: &MetadataMap) -> Source {
        let is_asked = metadata.get("quorate-login").is_some_and(|value| value == "own-copy");
        if is_asked { Source::OwnCopy } else { Source::Majority }
    }

    /// How long to wait for a majority.
    fn deadline(self, mut deadline: Deadline) -> Deadline {
        if self == Source::OwnCopy {
            deadline.timeout = deadline.timeout.min(OWN_COPY_TIMEOUT);
        }
        deadline
    }
}

/// Checks and hashes passwords for the calls of one runtime.
#[derive(Clone)]
pub struct Login {
    handle: NodeHandle,
    authentication: Arc<Authentication>,
}

impl UnaryService<pb::AuthenticateRequest> for Login {
    type Response = pb::AuthenticateResponse;
    type Future = BoxFuture<Response<pb::AuthenticateResponse>, Status>;

    fn call(&mut self, request: Request<pb::AuthenticateRequest>) -> Self::Future {
        let login = self.clone();
        Box::pin(async move { login.authenticate(request).await })
    }
}

impl Login {
    pub(crate) fn new(handle: NodeHandle, authentication: Arc<Authentication>) -> Login {
        Login { handle, authentication }
    }

    /// Answers `Auth.Authenticate`.
    ///
    /// # Errors
    /// Authentication is off, the password is wrong, or the call's time is over.
    pub async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        let (metadata, extensions, message) = request.into_parts();
        let from = extensions.get::<ClientAddress>().map(|from| from.0);
        let deadline = Deadline::of(&metadata, &self.handle);
        let source = Source::of(&metadata);
        let token = self.exchange(deadline, source, from, &message.name, message.password).await?;
        Ok(Response::new(pb::AuthenticateResponse { header: self.header()?, token }))
    }

    /// This member, as the headers of replies name it.
    #[must_use]
    pub fn answerer(&self) -> Answerer {
        Answerer { cluster_id: self.handle.cluster_id(), member: self.handle.member_id() }
    }

    /// The header of a reply that changed nothing.
    ///
    /// # Errors
    /// The engine failed.
    pub fn header(&self) -> Result<Option<pb::ResponseHeader>, Status> {
        let reader = self.handle.keyspace();
        let revision = reader.map_err(|failure| refusal::failed_read(&failure))?.revision();
        Ok(Some(self.answerer().header(revision, self.handle.term(GroupId::KEYSPACE))))
    }

    /// Current users and roles, with every change that any member acknowledged before the call.
    ///
    /// # Errors
    /// No leader confirms them in time.
    pub async fn current(&self, deadline: Deadline) -> Result<Arc<Accounts>, Status> {
        let barrier = self.handle.read_barrier(GroupId::KEYSPACE, deadline.timeout).await;
        barrier.map_err(|error| refusal::status(deadline.explain(error)))?;
        Ok(self.handle.accounts())
    }

    /// The password hash to store.
    ///
    /// # Errors
    /// The password or hash is invalid, or the call's time is over.
    pub async fn hash(&self, metadata: &MetadataMap, secret: Secret) -> Result<Bytes, Status> {
        let hash = match secret {
            Secret::Nothing => return Ok(Bytes::new()),
            Secret::Hashed(base64) => foreign_hash(&base64),
            Secret::Password(password) => {
                let hash = self.authentication.passwords.hash(password);
                in_time(Deadline::of(metadata, &self.handle), hash).await
            }
        };
        hash.map_err(refusal::status)
    }

    /// Exchanges a password for a token. The token contains the revision of the accounts that the
    /// password was checked against. If the accounts' entry changes meanwhile, the token is invalid
    /// from the start.
    async fn exchange(
        &self,
        deadline: Deadline,
        source: Source,
        from: Option<SocketAddr>,
        name: &str,
        password: String,
    ) -> Result<String, Status> {
        let actor = Actor::new(crate::audit::PROTOCOL, name, from);
        let wrong = || {
            actor.wrong_password();
            refusal::status(AUTH_FAILED)
        };
        // No such name or password can exist, so save the work.
        if name.len() > ACCOUNT_NAME_BYTES_MAX || password.len() > LOGIN_PASSWORD_BYTES_MAX {
            return Err(wrong());
        }
        let deadline_of_log = source.deadline(deadline);
        let (accounts, is_confirmed) = match self.current(deadline_of_log).await {
            Err(_) if source == Source::OwnCopy && !self.handle.has_old_rights() => {
                (self.handle.accounts(), false)
            }
            current => (current?, true),
        };
        if !accounts.is_enabled() {
            return Err(refusal::status(AUTH_NOT_ENABLED));
        }
        let user = accounts.user(name);
        if user.is_some_and(|user| user.no_password) {
            actor.login_denied("the user has no password");
            // etcd's text.
            let text = "auth: authentication failed, password was given for no password user";
            return Err(refusal::status(ProtocolError::of(Code::Unknown, text)));
        }
        let hash = user.map(|user| user.password.clone());
        let right = self.authentication.passwords.verify(name, hash.clone(), password.clone());
        if !in_time(deadline, right).await.map_err(refusal::status)? {
            return Err(wrong());
        }
        self.keep_proofs(
            deadline_of_log,
            name,
            hash.unwrap_or_default(),
            Secret::Password(password),
        )
        .await;
        let tokens = &self.authentication.tokens;
        let (token, action) = match is_confirmed {
            true => (tokens.issue(&accounts, name), "login"),
            false => (tokens.issue_for_status(&accounts, name), "login without a majority"),
        };
        token.inspect(|_| actor.logged_in(action)).map_err(refusal::status)
    }

    /// Stores the verifiers that other protocols (SCRAM) need, while the password is known.
    pub async fn keep_proofs(&self, deadline: Deadline, name: &str, hash: Bytes, secret: Secret) {
        let Secret::Password(password) = secret else { return };
        if !self.handle.lacks_verifiers(name) {
            return;
        }
        let verifiers = self.authentication.passwords.verifiers(password);
        if let Ok(verifiers) = in_time(deadline, verifiers).await {
            self.handle.keep_verifiers(name, hash, verifiers, deadline.timeout).await;
        }
    }
}

async fn in_time<T>(
    deadline: Deadline,
    work: impl Future<Output = Result<T, ProtocolError>>,
) -> Result<T, ProtocolError> {
    let done = tokio::time::timeout(deadline.timeout, work).await;
    done.unwrap_or_else(|_| Err(deadline.explain(RequestError::TimedOut)))
}
