//! Admission: identifies the caller of every gRPC call and decides whether it may make the call.
//! The dispatch runs this once for each call, and attaches the result as [`Admitted`].
//!
//! How services use it:
//!
//! - To propose a command, pass `Admitted::of(&request).caller()` to [`NodeHandle::write_as`]. The
//!   permission is checked when the command is applied.
//! - To read, call `Admitted::check` with the same reader that the data comes from.
//! - In a stream, call `Admitted::again` for each message, because tokens expire and users
//!   change.
//! - Before a change of the cluster that does not go through the keyspace's log, call
//!   [`Admitted::require_root_now`].
//!
//! A service that omits this acts without a user, and so without any permission.

use crate::deadline::Deadline;
use crate::refusal;
use crate::users::access_guard::Guard;
use crate::users::authentication::Authentication;
use crate::users::client_common_name::{ClientAddress, ClientCommonName};
use crate::wire::ProtocolError;
use crate::wire::errors::{INVALID_AUTH_TOKEN, USER_EMPTY};
use clocks::GroupId;
use keyspace::reply::{AuthError, KeyspaceError};
use keyspace::{Accounts, Reader, Standing};
use node::NodeHandle;
use node::audit::Actor;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use store::Caller;
use store::StoreFailure;
use tonic::codegen::http::{Extensions, HeaderMap};
use tonic::{Request, Status};

/// The calls that take a token from a login without a majority.
const STATUS_CALLS: [&str; 2] =
    ["/etcdserverpb.Cluster/MemberList", "/etcdserverpb.Maintenance/Status"];

pub(super) struct Admission {
    handle: NodeHandle,
    authentication: Arc<Authentication>,
}

/// An admitted call and its caller.
#[derive(Clone)]
pub struct Admitted {
    caller: Option<Caller>,
    from: Option<SocketAddr>,
    /// Needed to check the caller again during a stream.
    asked: Option<Arc<Asked>>,
}

struct Asked {
    admission: Arc<Admission>,
    credentials: Credentials,
}

/// How a call identifies its caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Credentials {
    /// The outer `None`: no token; the inner `None`: it is not text.
    token: Option<Option<String>>,
    common_name: Option<String>,
}

impl Credentials {
    fn of(headers: &HeaderMap, extensions: &Extensions) -> Credentials {
        let shown = headers.get("token").or_else(|| headers.get("authorization"));
        let token = shown.map(|token| {
            let text = token.to_str().ok()?;
            Some(text.strip_prefix("Bearer ").unwrap_or(text).to_owned())
        });
        // etcd's JSON gateway presents its own certificate, which names no user.
        let is_gateway = headers.contains_key("grpcgateway-accept");
        let name = extensions.get::<ClientCommonName>().filter(|_| !is_gateway);
        Credentials { token, common_name: name.map(|name| name.0.clone()) }
    }
}

impl Admission {
    pub(super) fn new(handle: NodeHandle, authentication: Arc<Authentication>) -> Admission {
        Admission { handle, authentication }
    }

    /// Admits a call or refuses it.
    pub(super) fn admit(
        self: &Arc<Self>,
        path: &str,
        headers: &HeaderMap,
        extensions: &Extensions,
    ) -> Result<Admitted, Status> {
        let (guard, from) = (Guard::of(path), extensions.get::<ClientAddress>().map(|it| it.0));
        let accounts = self.handle.accounts();
        let asks_again = matches!(guard, Guard::EachMessage | Guard::UserOrRoot | Guard::Root);
        if guard == Guard::Open || !(asks_again || accounts.is_enabled()) {
            return Ok(Admitted { caller: None, from, asked: None });
        }
        let credentials = Credentials::of(headers, extensions);
        let asked = asks_again.then(|| {
            let credentials = credentials.clone();
            Arc::new(Asked { admission: Arc::clone(self), credentials })
        });
        if guard == Guard::EachMessage || !accounts.is_enabled() {
            return Ok(Admitted { caller: None, from, asked });
        }
        if STATUS_CALLS.contains(&path)
            && let Some(Some(token)) = &credentials.token
            && self.authentication.tokens.is_for_status(&accounts, token)
        {
            return Ok(Admitted { caller: None, from, asked });
        }
        let caller = self.caller(&accounts, &credentials).map_err(refusal::status)?;
        match guard {
            Guard::User | Guard::UserOrRoot if caller.is_none() => {
                return Err(refusal::status(USER_EMPTY));
            }
            Guard::Root => accounts.require_root(caller.as_ref()).map_err(refused)?,
            _ => {}
        }
        Ok(Admitted { caller, from, asked })
    }

    /// The user of a call that was refused, if it has proved one.
    pub(super) fn identify(&self, headers: &HeaderMap, extensions: &Extensions) -> Option<Caller> {
        self.caller(&self.handle.accounts(), &Credentials::of(headers, extensions)).ok().flatten()
    }

    /// The user that these credentials name; `None` without credentials.
    fn caller(
        &self,
        accounts: &Accounts,
        credentials: &Credentials,
    ) -> Result<Option<Caller>, ProtocolError> {
        if !accounts.is_enabled() {
            return Ok(None);
        }
        match (&credentials.token, &credentials.common_name) {
            (Some(Some(token)), _) => self.authentication.tokens.verify(accounts, token).map(Some),
            (Some(None), _) => Err(INVALID_AUTH_TOKEN),
            (None, Some(name)) => {
                Ok(Some(Caller::User { name: name.clone(), revision: accounts.revision() }))
            }
            (None, None) => Ok(None),
        }
    }
}

impl Admitted {
    /// The admission of this request. A request that did not pass the dispatch has no caller.
    pub fn of<T>(request: &Request<T>) -> Admitted {
        let admitted = request.extensions().get::<Admitted>().cloned();
        admitted.unwrap_or(Admitted { caller: None, from: None, asked: None })
    }

    /// The user on whose behalf the call acts.
    #[must_use]
    pub fn caller(&self) -> Option<Caller> {
        self.caller.clone()
    }

    /// Empty for an anonymous caller.
    pub(super) fn user(&self) -> &str {
        node::user_name(self.caller.as_ref())
    }

    pub(super) fn actor(&self) -> Actor {
        Actor::new(crate::audit::PROTOCOL, self.user(), self.from)
    }

    /// Writes an audit event if this answer to a message of a stream is a denial.
    pub(super) fn note_refusal(&self, call: &str, status: &Status) {
        let actor = self.again().map_or_else(|_| self.actor(), |now| now.actor());
        crate::audit::note_status(&actor, call, status);
    }

    /// Identifies the caller again. Tokens expire and users change while a stream is open.
    ///
    /// # Errors
    /// The credentials are no longer valid.
    pub(super) fn again(&self) -> Result<Admitted, ProtocolError> {
        let Some(asked) = &self.asked else { return Ok(self.clone()) };
        let accounts = asked.admission.handle.accounts();
        let caller = asked.admission.caller(&accounts, &asked.credentials)?;
        Ok(Admitted { caller, from: self.from, asked: self.asked.clone() })
    }

    /// Requires the role root, according to this member's accounts.
    ///
    /// # Errors
    /// The caller lacks the role.
    pub(super) fn require_root(&self, handle: &NodeHandle) -> Result<(), Status> {
        handle.accounts().require_root(self.caller.as_ref()).map_err(refused)
    }

    /// Requires the role root according to the current accounts of the cluster. This member's own
    /// accounts may be outdated: they may miss that the caller lost the role, or that
    /// authentication was turned on. Returns what is left of the call's time.
    ///
    /// # Errors
    /// The caller lacks the role, or no leader confirms the accounts.
    pub async fn require_root_now(
        &self,
        handle: &NodeHandle,
        deadline: Deadline,
    ) -> Result<Deadline, Status> {
        let begun = Instant::now();
        let barrier = handle.read_barrier(GroupId::KEYSPACE, deadline.timeout).await;
        barrier.map_err(|error| refusal::status(deadline.explain(error)))?;
        self.again().map_err(refusal::status)?.require_root(handle)?;
        Ok(deadline.after(begun.elapsed()))
    }

    /// Checks a permission of the caller against the accounts of `reader`. They have exactly the
    /// age of the data that is read from it.
    ///
    /// # Errors
    /// The engine failed.
    pub(super) fn check(
        &self,
        handle: &NodeHandle,
        reader: &Reader,
        question: impl FnOnce(Standing<'_>) -> Result<(), AuthError>,
    ) -> Result<Result<(), KeyspaceError>, StoreFailure> {
        let accounts = reader.accounts(&handle.accounts())?;
        let answer = accounts.standing(self.caller.as_ref()).and_then(question);
        Ok(answer.map_err(KeyspaceError::Auth))
    }
}

fn refused(error: AuthError) -> Status {
    refusal::status(error.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(headers: &[(&'static str, &[u8])], name: Option<&str>) -> Credentials {
        let mut map = HeaderMap::new();
        for (header, value) in headers {
            map.insert(*header, value.to_vec().try_into().expect("a header's value"));
        }
        let mut extensions = Extensions::new();
        if let Some(name) = name {
            extensions.insert(ClientCommonName(name.to_owned()));
        }
        Credentials::of(&map, &extensions)
    }

    #[test]
    fn tokens_are_found_where_clients_of_etcd_put_them() {
        let token = Some(Some("t.k".to_owned()));
        assert_eq!(of(&[("token", b"t.k")], None).token, token);
        assert_eq!(of(&[("authorization", b"Bearer t.k")], None).token, token);
        assert_eq!(of(&[("token", b"t.k"), ("authorization", b"x")], None).token, token);
        assert_eq!(of(&[("token", b"\xff")], None).token, Some(None), "no text, but shown");
        assert_eq!(of(&[], None), Credentials::default());
    }

    #[test]
    fn a_certificate_names_its_user_except_the_gateways() {
        assert_eq!(of(&[], Some("ann")).common_name.as_deref(), Some("ann"));
        assert_eq!(of(&[("grpcgateway-accept", b"*/*")], Some("gateway")).common_name, None);
    }
}
