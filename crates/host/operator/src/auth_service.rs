//! The Auth service: users and roles. Not here: the login (`etcd::Login`).
//!
//! Changes go through the log, which contains only hashes of passwords. Reads wait for a barrier,
//! so that their answer includes every acknowledged change.

use crate::auth_requests as request;
use clocks::GroupId;
use etcd::wire::errors::{ROLE_NOT_FOUND, USER_NOT_FOUND};
use etcd::wire::{ProtocolError, pb};
use etcd::{Admitted, Deadline, Login, Secret, refusal};
use etcd_api::etcdserverpb::auth_server::Auth;
use keyspace::Accounts;
use keyspace::command::{AuthCommand, Command, TokenSecret};
use keyspace::reply::AuthError;
use node::NodeHandle;
use node::random_bytes;
use std::sync::Arc;
use tonic::metadata::MetadataMap;
use tonic::{Request, Response, Status};

pub(crate) struct AuthService {
    handle: NodeHandle,
    login: Login,
}

impl AuthService {
    pub(crate) fn new(handle: NodeHandle, login: Login) -> AuthService {
        AuthService { handle, login }
    }

    /// Applies a change. Returns the header of its reply.
    pub(crate) async fn change(
        &self,
        admitted: &Admitted,
        metadata: &MetadataMap,
        command: AuthCommand,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        let deadline = Deadline::of(metadata, &self.handle);
        let (caller, group) = (admitted.caller(), GroupId::KEYSPACE);
        let command = Command::Auth(command);
        let outcome = self.handle.write_as(caller, group, command, deadline.timeout).await;
        let outcome = outcome.map_err(|error| refusal::status(deadline.explain(error)))?;
        let header = self.login.answerer().auth_changed(self.handle.term(group), outcome);
        header.map_err(refusal::status)
    }

    /// Translates a request into a change and applies it.
    async fn translated<T>(
        &self,
        request: Request<T>,
        translate: fn(T) -> Result<AuthCommand, ProtocolError>,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        let admitted = Admitted::of(&request);
        let (metadata, _, message) = request.into_parts();
        let command = translate(message).map_err(refusal::status)?;
        self.change(&admitted, &metadata, command).await
    }

    /// The current users and roles, if the caller may see them.
    pub(crate) async fn seen<T>(
        &self,
        request: &Request<T>,
        may: impl FnOnce(&Accounts, &Admitted) -> Result<(), AuthError>,
    ) -> Result<Arc<Accounts>, Status> {
        let deadline = Deadline::of(request.metadata(), &self.handle);
        let accounts = self.login.current(deadline).await?;
        let answer = may(&accounts, &Admitted::of(request));
        answer.map_err(|error| refusal::status(error.into()))?;
        Ok(accounts)
    }

    /// Hashing a password costs much processor time. So the permission is checked before, and again
    /// when the change is applied.
    async fn may_have_hashed<T>(&self, request: &Request<T>) -> Result<(), Status> {
        self.seen(request, require_root).await.map(drop)
    }
}

#[tonic::async_trait]
impl Auth for AuthService {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Result<Response<pb::AuthEnableResponse>, Status> {
        let secret = random_bytes().map_err(|error| {
            Status::unavailable(format!("quorate: no randomness for a secret: {error}"))
        })?;
        let command = AuthCommand::Enable { secret: TokenSecret(secret) };
        let header = self.change(&Admitted::of(&request), request.metadata(), command).await?;
        Ok(Response::new(pb::AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Result<Response<pb::AuthDisableResponse>, Status> {
        let command = AuthCommand::Disable;
        let header = self.change(&Admitted::of(&request), request.metadata(), command).await?;
        Ok(Response::new(pb::AuthDisableResponse { header }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Result<Response<pb::AuthStatusResponse>, Status> {
        let accounts = self.seen(&request, require_root).await?;
        Ok(Response::new(pb::AuthStatusResponse {
            header: self.login.header()?,
            enabled: accounts.is_enabled(),
            auth_revision: accounts.revision(),
        }))
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        // The etcd face takes this call itself, because applications make it.
        self.login.authenticate(request).await
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Result<Response<pb::AuthUserAddResponse>, Status> {
        let admitted = Admitted::of(&request);
        self.may_have_hashed(&request).await?;
        let (metadata, _, message) = request.into_parts();
        let (name, secret) = request::user_add(message).map_err(refusal::status)?;
        let no_password = secret == Secret::Nothing;
        let password = self.login.hash(&metadata, secret.clone()).await?;
        let (hash, user) = (password.clone(), name.clone());
        let command = AuthCommand::UserAdd { name, password, no_password };
        let header = self.change(&admitted, &metadata, command).await?;
        self.login.keep_proofs(Deadline::of(&metadata, &self.handle), &user, hash, secret).await;
        Ok(Response::new(pb::AuthUserAddResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
        let admitted = Admitted::of(&request);
        self.may_have_hashed(&request).await?;
        let (metadata, _, message) = request.into_parts();
        let (name, secret) = request::user_change_password(message).map_err(refusal::status)?;
        let password = self.login.hash(&metadata, secret.clone()).await?;
        let (hash, user) = (password.clone(), name.clone());
        let command = AuthCommand::UserChangePassword { name, password };
        let header = self.change(&admitted, &metadata, command).await?;
        self.login.keep_proofs(Deadline::of(&metadata, &self.handle), &user, hash, secret).await;
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Result<Response<pb::AuthUserGetResponse>, Status> {
        let name = request.get_ref().name.clone();
        let may = |accounts: &Accounts, admitted: &Admitted| {
            accounts.may_see_user(admitted.caller().as_ref(), &name)
        };
        let accounts = self.seen(&request, may).await?;
        let user = accounts.user(&name).ok_or_else(|| refusal::status(USER_NOT_FOUND))?;
        let roles = user.roles.clone();
        Ok(Response::new(pb::AuthUserGetResponse { header: self.login.header()?, roles }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Result<Response<pb::AuthUserListResponse>, Status> {
        let accounts = self.seen(&request, require_root).await?;
        let users = accounts.user_names().map(str::to_owned).collect();
        Ok(Response::new(pb::AuthUserListResponse { header: self.login.header()?, users }))
    }

    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Result<Response<pb::AuthRoleGetResponse>, Status> {
        let name = request.get_ref().role.clone();
        let may = |accounts: &Accounts, admitted: &Admitted| {
            accounts.may_see_role(admitted.caller().as_ref(), &name)
        };
        let accounts = self.seen(&request, may).await?;
        let role = accounts.role(&name).ok_or_else(|| refusal::status(ROLE_NOT_FOUND))?;
        let perm = request::permissions(&name, role);
        Ok(Response::new(pb::AuthRoleGetResponse { header: self.login.header()?, perm }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Result<Response<pb::AuthRoleListResponse>, Status> {
        let accounts = self.seen(&request, require_root).await?;
        let roles = accounts.role_names().map(str::to_owned).collect();
        Ok(Response::new(pb::AuthRoleListResponse { header: self.login.header()?, roles }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Result<Response<pb::AuthUserDeleteResponse>, Status> {
        let header = self.translated(request, request::user_delete).await?;
        Ok(Response::new(pb::AuthUserDeleteResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Result<Response<pb::AuthUserGrantRoleResponse>, Status> {
        let header = self.translated(request, request::user_grant_role).await?;
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Result<Response<pb::AuthUserRevokeRoleResponse>, Status> {
        let header = self.translated(request, request::user_revoke_role).await?;
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Result<Response<pb::AuthRoleAddResponse>, Status> {
        let header = self.translated(request, request::role_add).await?;
        Ok(Response::new(pb::AuthRoleAddResponse { header }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Result<Response<pb::AuthRoleDeleteResponse>, Status> {
        let header = self.translated(request, request::role_delete).await?;
        Ok(Response::new(pb::AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Result<Response<pb::AuthRoleGrantPermissionResponse>, Status> {
        let header = self.translated(request, request::role_grant_permission).await?;
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Result<Response<pb::AuthRoleRevokePermissionResponse>, Status> {
        let header = self.translated(request, request::role_revoke_permission).await?;
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header }))
    }
}

fn require_root(accounts: &Accounts, admitted: &Admitted) -> Result<(), AuthError> {
    accounts.require_root(admitted.caller().as_ref())
}
