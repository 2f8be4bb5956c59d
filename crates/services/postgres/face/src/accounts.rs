//! Accounts: the cluster's users as SQL's roles see and change them.
//!
//! Changes follow the commit of their transaction. If the node dies in between, the client has no
//! answer, and the user is as before: a new role cannot log in until its password is set again.

use crate::limits::ACCOUNTS_TIMEOUT;
use bytes::{BufMut, Bytes};
use clocks::GroupId;
use keyspace::command::{AuthCommand, Command, PermissionKind};
use node::{Access, Mechanism, NodeHandle};
use sql::{Account, AccountChange, Error, Password, ScramSecret, state};
use store::Caller;
use tokio::sync::Semaphore;

pub(crate) struct NodeAccounts(pub(crate) NodeHandle);

impl sql::Accounts for NodeAccounts {
    fn revision(&self) -> Option<u64> {
        self.0.is_guarded().then(|| self.0.accounts().revision())
    }

    fn names(&self) -> Vec<String> {
        self.0.accounts().user_names().map(str::to_owned).collect()
    }

    fn find(&self, name: &str, database: &str) -> Option<Account> {
        let accounts = self.0.accounts();
        let has_cluster_roles = !accounts.user(name)?.roles.is_empty();
        let caller = self.0.proved(name, accounts.revision());
        let may = |database, kind| {
            accounts.may_use(Some(&caller), &format!("database:{database}"), kind).is_ok()
        };
        Some(Account {
            is_root: accounts.require_root(Some(&caller)).is_ok(),
            reads: may(database, PermissionKind::Read),
            writes: may(database, PermissionKind::Write),
            // Only a grant of `database:*` covers the empty name.
            manages_databases: may("", PermissionKind::Write),
            has_cluster_roles,
        })
    }

    fn verifier(&self, name: &str) -> Option<Password> {
        let (verifier, _) = self.0.verifier(name, Mechanism::Sha256).ok()?;
        Some(Password(verifier.secret_text()))
    }
}

/// Whether the caller's user still exists with the password that it has proved.
pub(crate) fn is_logged_in(node: &NodeHandle, caller: Option<&Caller>) -> bool {
    !node.is_guarded() || (!node.has_old_rights() && node.accounts().standing(caller).is_ok())
}

/// Applies the changes of accounts that SQL commits.
pub(crate) struct AccountWriter {
    pub(crate) bcrypt_cost: u32,
    /// One password is hashed at a time.
    hashing: Semaphore,
}

/// What is stored of a password.
#[derive(Default)]
struct Credentials {
    /// For etcd's login. Empty if the password is not known in clear, or too long for bcrypt.
    hash: Bytes,
    verifiers: Option<Bytes>,
}

impl AccountWriter {
    pub(crate) fn new() -> AccountWriter {
        AccountWriter { bcrypt_cost: crate::limits::BCRYPT_COST, hashing: Semaphore::new(1) }
    }

    pub(crate) async fn apply(
        &self,
        node: &NodeHandle,
        login: &str,
        change: &AccountChange,
    ) -> Result<(), Error> {
        let add = |name: &String| AuthCommand::UserAdd {
            name: name.clone(),
            password: Bytes::new(),
            no_password: false,
        };
        match change {
            AccountChange::Create { name } => write(node, add(name)).await,
            AccountChange::Drop { name } => {
                check_again(node, login, name).await?;
                write(node, AuthCommand::UserDelete { name: name.clone() }).await
            }
            AccountChange::SetPassword { name, password } => {
                let credentials = match password {
                    Some(password) => self.credentials(node, name, password.clone()).await?,
                    None => Some(Credentials::default()),
                };
                let Some(credentials) = credentials else { return Ok(()) };
                check_again(node, login, name).await?;
                store(node, name, credentials).await
            }
            AccountChange::Rename { name, to } => {
                check_again(node, login, name).await?;
                write(node, add(to)).await?;
                let accounts = node.accounts();
                let hash =
                    accounts.user(name).map(|user| user.password.clone()).unwrap_or_default();
                let verifiers = accounts.verifiers(name).cloned();
                store(node, to, Credentials { hash, verifiers }).await?;
                write(node, AuthCommand::UserDelete { name: name.clone() }).await
            }
        }
    }

    /// `None` if the user has this password already. Setting it again would end the user's sessions
    /// at each deployment.
    async fn credentials(
        &self,
        node: &NodeHandle,
        name: &str,
        password: Password,
    ) -> Result<Option<Credentials>, Error> {
        node.read_barrier(GroupId::KEYSPACE, ACCOUNTS_TIMEOUT).await.map_err(not_applied)?;
        if sql::Accounts::verifier(&NodeAccounts(node.clone()), name).as_ref() == Some(&password) {
            return Ok(None);
        }
        if let Some(secret) = password.scram_secret() {
            return Ok(Some(Credentials {
                hash: Bytes::new(),
                verifiers: Some(verifiers(&secret)),
            }));
        }
        let known = node.verifier(name, Mechanism::Sha512).ok();
        let (Password(text), cost) = (password, self.bcrypt_cost);
        let salt = node::random_bytes().map_err(not_applied)?;
        let _turn = self.hashing.acquire().await;
        let hashed = tokio::task::spawn_blocking(move || {
            known.is_none_or(|(known, _)| !known.is_password(&text)).then(|| Credentials {
                hash: bcrypt::non_truncating_hash(&text, cost).unwrap_or_default().into(),
                verifiers: Some(node::scram_verifiers(&text, salt)),
            })
        });
        hashed.await.map_err(not_applied)
    }
}

/// The user may have got a role of the cluster while the transaction was open.
async fn check_again(node: &NodeHandle, login: &str, user: &str) -> Result<(), Error> {
    node.read_barrier(GroupId::KEYSPACE, ACCOUNTS_TIMEOUT).await.map_err(not_applied)?;
    let find =
        |name| sql::Accounts::find(&NodeAccounts(node.clone()), name, "").unwrap_or_default();
    if !node.is_guarded() || login == user || find(login).is_root || !find(user).has_cluster_roles {
        return Ok(());
    }
    Err(not_applied(format!("only root may change \"{user}\", which has roles of the cluster")))
}

/// The stored form of [`node::scram_verifiers`], without the keys for SHA-512.
fn verifiers(secret: &ScramSecret) -> Bytes {
    const VERSION: u8 = 1;
    let mut stored = vec![VERSION];
    stored.put_u32(secret.iterations);
    stored.extend(secret.salt.iter().chain(&secret.stored_key).chain(&secret.server_key));
    stored.into()
}

async fn store(node: &NodeHandle, name: &str, credentials: Credentials) -> Result<(), Error> {
    let (name, password) = (name.to_owned(), credentials.hash);
    let change = AuthCommand::UserChangePassword { name: name.clone(), password: password.clone() };
    write(node, change).await?;
    let Some(verifiers) = credentials.verifiers else { return Ok(()) };
    write(node, AuthCommand::UserSetVerifiers { name, password, verifiers }).await
}

/// The statement has checked the permission.
async fn write(node: &NodeHandle, command: AuthCommand) -> Result<(), Error> {
    let (caller, command) = (Some(Caller::Cluster), Command::Auth(command));
    let written = node.write_as(caller, GroupId::KEYSPACE, command, ACCOUNTS_TIMEOUT).await;
    written.map(drop).map_err(not_applied)
}

fn not_applied(cause: impl std::fmt::Display) -> Error {
    let message = format!("the transaction is committed, but a user may not have changed: {cause}");
    Error::new(state::COMPLETION_UNKNOWN, message)
        .hint("Repeat ALTER ROLE … PASSWORD or DROP ROLE.")
}
