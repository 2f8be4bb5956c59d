//! The Grants service: permissions of roles on resources other than keys. Changing and reading them
//! needs the same rights as etcd's own permissions.

use crate::auth_service::AuthService;
use etcd::wire::errors::ROLE_NOT_FOUND;
use etcd::wire::limits::ACCOUNT_NAME_BYTES_MAX;
use etcd::{Admitted, refusal};
use etcd_api::quorate::grants_server::Grants;
use etcd_api::quorate::{
    GrantRequest, GrantResponse, ListRequest, ListResponse, RevokeRequest, RevokeResponse, Right,
    list_response,
};
use keyspace::command::{AuthCommand, PermissionKind};
use keyspace::limits::RESOURCE_NAME_BYTES_MAX;
use keyspace::{Accounts, RESOURCE_KINDS, is_resource_name};
use std::sync::Arc;
use tonic::{Request, Response, Status};

pub(crate) struct GrantService {
    auth: Arc<AuthService>,
}

impl GrantService {
    pub(crate) fn new(auth: Arc<AuthService>) -> GrantService {
        GrantService { auth }
    }
}

/// Checks the lengths of names here, because the state machine has no error text for them.
fn check(role: &str, resource: &str) -> Result<(), Status> {
    if role.len() > ACCOUNT_NAME_BYTES_MAX || resource.len() > RESOURCE_NAME_BYTES_MAX {
        return Err(Status::invalid_argument("quorate: a name is too long"));
    }
    if is_resource_name(resource) {
        return Ok(());
    }
    if RESOURCE_KINDS.iter().any(|kind| resource.starts_with(kind)) {
        let text = format!("quorate: {resource:?} cannot be: no spaces, and * only at the end");
        return Err(Status::invalid_argument(text));
    }
    let kinds = RESOURCE_KINDS.map(|kind| format!("{kind}NAME")).join(", ");
    let text = format!("quorate: {resource:?} is none of {kinds}, key:NAME");
    Err(Status::invalid_argument(text))
}

fn kind(right: i32) -> Result<PermissionKind, Status> {
    match Right::try_from(right) {
        Ok(Right::Read) => Ok(PermissionKind::Read),
        Ok(Right::Write) => Ok(PermissionKind::Write),
        Ok(Right::ReadWrite) => Ok(PermissionKind::ReadWrite),
        Err(_) => Err(Status::invalid_argument(format!("quorate: there is no right {right}"))),
    }
}

fn right(kind: PermissionKind) -> i32 {
    let right = match kind {
        PermissionKind::Read => Right::Read,
        PermissionKind::Write => Right::Write,
        PermissionKind::ReadWrite => Right::ReadWrite,
    };
    right.into()
}

#[tonic::async_trait]
impl Grants for GrantService {
    async fn grant(
        &self,
        request: Request<GrantRequest>,
    ) -> Result<Response<GrantResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, GrantRequest { role, resource, right }) = request.into_parts();
        check(&role, &resource)?;
        let kind = kind(right)?;
        let command = AuthCommand::RoleGrantResource { name: role, resource, kind };
        self.auth.change(&admitted, &metadata, command).await?;
        Ok(Response::new(GrantResponse {}))
    }

    async fn revoke(
        &self,
        request: Request<RevokeRequest>,
    ) -> Result<Response<RevokeResponse>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, RevokeRequest { role, resource, right }) = request.into_parts();
        check(&role, &resource)?;
        let kind = kind(right)?;
        let command = AuthCommand::RoleRevokeResource { name: role, resource, kind };
        self.auth.change(&admitted, &metadata, command).await?;
        Ok(Response::new(RevokeResponse {}))
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListResponse>, Status> {
        let role = request.get_ref().role.clone();
        let may = |accounts: &Accounts, admitted: &Admitted| {
            accounts.may_see_role(admitted.caller().as_ref(), &role)
        };
        let accounts = self.auth.seen(&request, may).await?;
        if accounts.role(&role).is_none() {
            return Err(refusal::status(ROLE_NOT_FOUND));
        }
        let grants = accounts.grants(&role).into_iter().flat_map(|grants| grants.iter());
        let entry = |(resource, kind): (&str, PermissionKind)| list_response::Entry {
            resource: resource.to_owned(),
            right: right(kind),
        };
        Ok(Response::new(ListResponse { grants: grants.map(entry).collect() }))
    }
}
