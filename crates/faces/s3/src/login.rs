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
    /// The access key that signed the request. `None` if authentication was off.
    key_id: Option<String>,
}

impl Login {
    /// Checks the signature.
    pub(crate) fn of(
        node: &NodeHandle,
        claim: Option<&Claim>,
    ) -> Result<(Login, Option<ChunkSigner>)> {
        let accounts = node.accounts();
        if !accounts.is_enabled() {
            return Ok((Login::default(), None));
        }
        let claim = claim.ok_or_else(unsigned)?;
        let key = accounts.access_key(&claim.key_id).ok_or_else(unknown_key)?;
        let signer = claim.verify(&key.secret_text())?;
        Ok((Login { key_id: Some(claim.key_id.clone()) }, signer))
    }

    pub(crate) fn check(&self, node: &NodeHandle, bucket: &str, right: Right) -> Result<()> {
        let accounts = node.accounts();
        if !accounts.is_enabled() {
            return Ok(());
        }
        let key = accounts.access_key(self.key_id.as_ref().ok_or_else(unsigned)?);
        let caller = node.proved(&key.ok_or_else(unknown_key)?.user, accounts.revision());
        let may = |kind| node.may_use(Some(&caller), &format!("bucket:{bucket}"), kind).is_ok();
        let (is_allowed, verb) = match right {
            Right::Login => (true, ""),
            Right::Either => (may(PermissionKind::Read) || may(PermissionKind::Write), "use"),
            Right::Read => (may(PermissionKind::Read), "read"),
            Right::Write => (may(PermissionKind::Write), "write"),
        };
        if is_allowed {
            return Ok(());
        }
        refuse("AccessDenied", format!("this needs to {verb} bucket:{bucket:.100}"))
    }
}

fn unsigned() -> Refusal {
    Refusal::new("AccessDenied", "authentication is on: sign with a key of quorate access-key add")
}

fn unknown_key() -> Refusal {
    Refusal::new("InvalidAccessKeyId", "there is no such access key")
}
