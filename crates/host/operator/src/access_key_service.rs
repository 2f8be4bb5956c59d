//! The AccessKeys service: the keys with which users sign S3's requests. Only root changes them.

use crate::auth_service::AuthService;
use etcd::Admitted;
use etcd_api::quorate::access_keys_server::AccessKeys;
use etcd_api::quorate::list_keys_response::Key;
use etcd_api::quorate::{
    AddKeyRequest, AddKeyResponse, ImportKeyRequest, ImportKeyResponse, ListKeysRequest,
    ListKeysResponse, RemoveKeyRequest, RemoveKeyResponse,
};
use keyspace::command::{AuthCommand, TokenSecret};
use keyspace::limits::USER_ACCESS_KEYS_MAX;
use keyspace::{AccessKey, Accounts, KeySecret};
use std::ops::RangeInclusive;
use std::sync::Arc;
use tonic::{Request, Response, Status};

/// Ids have 20 of these letters, as Amazon's do.
const ID_LETTERS: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// The lengths of imported ids and secrets. The least ones are MinIO's.
const ID_BYTES: RangeInclusive<usize> = 3..=128;
const SECRET_BYTES: RangeInclusive<usize> = 8..=256;

pub(crate) struct AccessKeyService {
    auth: Arc<AuthService>,
}

impl AccessKeyService {
    pub(crate) fn new(auth: Arc<AuthService>) -> AccessKeyService {
        AccessKeyService { auth }
    }

    /// The current accounts, if the caller is root. Refusals of the state machine have no texts of
    /// their own, so the calls look first.
    async fn for_root<T>(&self, request: &Request<T>) -> Result<Arc<Accounts>, Status> {
        let may =
            |all: &Accounts, admitted: &Admitted| all.require_root(admitted.caller().as_ref());
        self.auth.seen(request, may).await
    }
}

#[tonic::async_trait]
impl AccessKeys for AccessKeyService {
    async fn add_key(
        &self,
        request: Request<AddKeyRequest>,
    ) -> Result<Response<AddKeyResponse>, Status> {
        let (accounts, admitted) = (self.for_root(&request).await?, Admitted::of(&request));
        let (metadata, _, AddKeyRequest { user }) = request.into_parts();
        check_room(&accounts, &user)?;
        let letters = random::<18>()?.map(|byte| char::from(ID_LETTERS[usize::from(byte % 32)]));
        let id: String = "QK".chars().chain(letters).collect();
        let secret = KeySecret::Generated(TokenSecret(random()?));
        let key = AccessKey { user, secret, created_ms: node::wall_now().0 };
        let response = AddKeyResponse { id: id.clone(), secret: key.secret_text() };
        self.auth.change(&admitted, &metadata, AuthCommand::AccessKeyAdd { id, key }).await?;
        Ok(Response::new(response))
    }

    /// Importing the same key again changes nothing, so a migration can be repeated.
    async fn import_key(
        &self,
        request: Request<ImportKeyRequest>,
    ) -> Result<Response<ImportKeyResponse>, Status> {
        let (accounts, admitted) = (self.for_root(&request).await?, Admitted::of(&request));
        let (metadata, _, ImportKeyRequest { user, id, secret }) = request.into_parts();
        check_imported(&id, &secret)?;
        match accounts.access_key(&id) {
            Some(key) if key.user == user && key.secret_text() == secret => {}
            Some(_) => {
                let text =
                    format!("quorate: the access key {id} exists with another user or secret");
                return Err(Status::already_exists(text));
            }
            None => {
                check_room(&accounts, &user)?;
                let (secret, created_ms) = (KeySecret::Imported(secret), node::wall_now().0);
                let add =
                    AuthCommand::AccessKeyAdd { id, key: AccessKey { user, secret, created_ms } };
                self.auth.change(&admitted, &metadata, add).await?;
            }
        }
        Ok(Response::new(ImportKeyResponse {}))
    }

    async fn remove_key(
        &self,
        request: Request<RemoveKeyRequest>,
    ) -> Result<Response<RemoveKeyResponse>, Status> {
        let (accounts, admitted) = (self.for_root(&request).await?, Admitted::of(&request));
        let (metadata, _, RemoveKeyRequest { id }) = request.into_parts();
        if accounts.access_key(&id).is_none() {
            return Err(Status::not_found(format!("quorate: there is no access key {id:.100}")));
        }
        self.auth.change(&admitted, &metadata, AuthCommand::AccessKeyRemove { id }).await?;
        Ok(Response::new(RemoveKeyResponse {}))
    }

    async fn list_keys(
        &self,
        request: Request<ListKeysRequest>,
    ) -> Result<Response<ListKeysResponse>, Status> {
        let caller = Admitted::of(&request).caller();
        let may = |accounts: &Accounts, _: &Admitted| accounts.standing(caller.as_ref()).map(drop);
        let accounts = self.auth.seen(&request, may).await?;
        let keys = accounts.access_keys();
        let seen =
            keys.filter(|(_, key)| accounts.may_see_user(caller.as_ref(), &key.user).is_ok());
        let listed = |(id, key): (&str, &AccessKey)| Key {
            id: id.to_owned(),
            user: key.user.clone(),
            created: key.created_ms,
        };
        Ok(Response::new(ListKeysResponse { keys: seen.map(listed).collect() }))
    }
}

/// Whether the user exists, and may have another key.
fn check_room(accounts: &Accounts, user: &str) -> Result<(), Status> {
    if accounts.user(user).is_none() {
        return Err(Status::not_found(format!("quorate: there is no user {user:.100}")));
    }
    if accounts.access_keys().filter(|(_, key)| key.user == user).count() >= USER_ACCESS_KEYS_MAX {
        let text = format!("quorate: {user} has {USER_ACCESS_KEYS_MAX} keys; remove one first");
        return Err(Status::failed_precondition(text));
    }
    Ok(())
}

/// In a signature, a slash or a comma would end the id.
fn check_imported(id: &str, secret: &str) -> Result<(), Status> {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"/,".contains(&byte);
    let text = if !ID_BYTES.contains(&id.len()) || !id.bytes().all(is_plain) {
        let (least, most) = ID_BYTES.into_inner();
        format!("a key's id has {least} to {most} ASCII characters, without space, slash or comma")
    } else if !SECRET_BYTES.contains(&secret.len()) {
        let (least, most) = SECRET_BYTES.into_inner();
        format!("a key's secret has {least} to {most} bytes, not {}", secret.len())
    } else {
        return Ok(());
    };
    Err(Status::invalid_argument(format!("quorate: {text}")))
}

fn random<const N: usize>() -> Result<[u8; N], Status> {
    node::random_bytes().map_err(|error| Status::internal(format!("no random numbers: {error}")))
}
