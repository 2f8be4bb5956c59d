//! Who signed a request, and what that user may do. While authentication is off, any key passes.

use crate::operations::Right;
use crate::refusal::{Refusal, Result, refuse};
use crate::wire::signature::{ChunkSigner, Claim};
use keyspace::command::PermissionKind;
use node::{Access, NodeHandle};

/// The key of a request. Each check looks it up again, so a key that is removed stops long
/// transfers too.
#[derive(Clone, Default)]
pub(crate) struct Login {
    /// The access key that signed the request. `None` if it has none, or authentication was off.
    key_id: Option<String>,
}

/// A right that a call needs.
#[derive(Clone)]
pub(crate) struct Permission {
    pub(crate) bucket: String,
    pub(crate) scope: Scope,
    pub(crate) right: Right,
}

/// The part of a bucket that a call is about. A grant on the bucket covers every part, and one
/// such as `bucket:web/uploads/*` the files with that prefix.
#[derive(Clone)]
pub(crate) enum Scope {
    Bucket,
    /// The call reveals only that the bucket exists, or checks each of its files later.
    AnyFiles,
    File(String),
    Prefix(String),
}

impl Permission {
    pub(crate) fn on_file(bucket: &str, name: &str, right: Right) -> Permission {
        Permission { bucket: bucket.to_owned(), scope: Scope::File(name.to_owned()), right }
    }
}

impl Login {
    /// Checks the signature. A request without one has no permission.
    pub(crate) fn of(
        node: &NodeHandle,
        claim: Option<&Claim>,
    ) -> Result<(Login, Option<ChunkSigner>)> {
        let accounts = node.accounts();
        let Some(claim) = claim.filter(|_| accounts.is_enabled()) else {
            return Ok((Login::default(), None));
        };
        let key = accounts.access_key(&claim.key_id).ok_or_else(|| unknown_key(&claim.key_id))?;
        let signer = claim.verify(&key.secret_text())?;
        Ok((Login { key_id: Some(claim.key_id.clone()) }, signer))
    }

    pub(crate) fn key_id(&self) -> Option<&str> {
        self.key_id.as_deref()
    }

    /// The owner of the access key. Empty if there is none.
    pub(crate) fn user(&self, node: &NodeHandle) -> String {
        let accounts = node.accounts();
        let key = self.key_id.as_ref().and_then(|id| accounts.access_key(id));
        key.map(|key| key.user.clone()).unwrap_or_default()
    }

    pub(crate) fn check(&self, node: &NodeHandle, permission: &Permission) -> Result<()> {
        let Permission { bucket, scope, right } = permission;
        let accounts = node.accounts();
        if !accounts.is_enabled() {
            return Ok(());
        }
        let id = self.key_id.as_ref().ok_or_else(unsigned)?;
        let key = accounts.access_key(id).ok_or_else(|| unknown_key(id))?;
        let caller = node.proved(&key.user, accounts.revision());
        let whole = format!("bucket:{bucket}");
        let has = |resource: &str, kind| node.may_use(Some(&caller), resource, kind).is_ok();
        let may_use_part = |kind| match scope {
            Scope::Bucket => false,
            Scope::AnyFiles => {
                !node.has_old_rights()
                    && accounts.may_use_some(Some(&caller), &format!("{whole}/")).is_ok()
            }
            Scope::File(name) => has(&format!("{whole}/{name}"), kind),
            // With the star, the grant of a single file does not match.
            Scope::Prefix(prefix) => has(&format!("{whole}/{prefix}*"), kind),
        };
        let may = |kind| has(&whole, kind) || may_use_part(kind);
        let (is_allowed, verb) = match right {
            Right::Login => (true, ""),
            Right::Either => (may(PermissionKind::Read) || may(PermissionKind::Write), "use"),
            Right::Read => (may(PermissionKind::Read), "read"),
            Right::Write => (may(PermissionKind::Write), "write"),
            Right::Both => {
                (may(PermissionKind::Read) && may(PermissionKind::Write), "read and write")
            }
        };
        if is_allowed {
            return Ok(());
        }
        refuse("AccessDenied", format!("this needs to {verb} bucket:{bucket:.100}"))
    }
}

fn unsigned() -> Refusal {
    Refusal::new("AccessDenied", "this is not public: sign with a key of quorate access-key add")
}

fn unknown_key(id: &str) -> Refusal {
    Refusal::new("InvalidAccessKeyId", "there is no such access key").with("AWSAccessKeyId", id)
}
