//! Authentication Gate: keeps the client ports from serving while the node would let in a client
//! that its cluster must refuse.
//!
//! A node without users takes authentication to be off. That is wrong for a node with an initial
//! root password, and may be wrong for one that has just joined. Their clients are turned away
//! meanwhile (`not_ready`). A node that has stored that authentication is on never waits.
//!
//! Invariant: the initial root is made by anonymous commands. These are refused at apply once
//! authentication is on, so a slow node never undoes a later change.

use super::open_ports::OpenPorts;
use crate::NodeHandle;
use crate::clients::access::Access;
use crate::clients::scram;
use crate::config::NodeConfig;
use crate::storage::data_directory::{DataDirectory, random_bytes};
use crate::storage::directory_identity::DirectoryIdentity;
use bytes::Bytes;
use clocks::{GroupId, NodeId};
use keyspace::command::{AuthCommand, Command, TokenSecret};
use keyspace::{Accounts, ROOT};
use replica::RequestError;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// bcrypt ignores further bytes.
const PASSWORD_BYTES_MAX: usize = 72;
/// Most bytes that are read from the password's file.
const FILE_BYTES_MAX: u64 = 4096;
/// As for the passwords that clients set.
const DEFAULT_COST: u32 = 10;
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How often the log says why the ports do not serve yet.
const COMPLAINT_INTERVAL: Duration = Duration::from_secs(10);

/// What the client ports wait for.
#[derive(Clone)]
pub(super) enum Gate {
    Nothing,
    /// The cluster's current users.
    Accounts(Arc<DataDirectory>),
    /// Authentication, which this node turns on unless another one does.
    Authentication(InitialRoot),
}

#[derive(Clone)]
pub(super) struct InitialRoot {
    password_file: PathBuf,
    bcrypt_cost: u32,
}

/// Opens the gate, and then warns of the ports that are open to all.
pub(super) async fn keep(node: NodeHandle, (gate, ports): (Gate, OpenPorts)) {
    gate.open(&node).await;
    if node.has_state(&[]).await && node.passes_gate().await {
        ports.warn(&node).await;
    }
}

impl Gate {
    /// Closes the gate if this node has to wait. Call it before the log is replayed.
    pub(super) fn set_up(
        config: &NodeConfig,
        identity: &DirectoryIdentity,
        directory: &Arc<DataDirectory>,
        node: &NodeHandle,
    ) -> Result<Gate, String> {
        let has_just_joined =
            identity.founders().is_empty() && node.applied(GroupId::KEYSPACE) == 0;
        let gate = match config.login.initial_root_password_file.clone() {
            _ if node.is_guarded() => {
                directory.end_joining();
                return Ok(Gate::Nothing);
            }
            Some(password_file) => {
                let cost = config.login.bcrypt_cost.filter(|cost| (4..=31).contains(cost));
                let bcrypt_cost = cost.unwrap_or(DEFAULT_COST);
                Gate::Authentication(InitialRoot { password_file, bcrypt_cost })
            }
            // A crash may leave a state from before authentication was turned on.
            None if has_just_joined || directory.is_joining() => {
                directory.begin_joining()?;
                Gate::Accounts(Arc::clone(directory))
            }
            None => return Ok(Gate::Nothing),
        };
        node.shared.is_gated.send_replace(true);
        node.shared.gate_reason.send_replace("this node reads the cluster's users".to_owned());
        Ok(gate)
    }

    /// Does what the ports wait for, and lets them serve.
    async fn open(&self, node: &NodeHandle) {
        let mut complaint_due = Instant::now() + COMPLAINT_INTERVAL;
        while node.is_gated() && !node.is_stopping() {
            let Err(why) = self.pass(node).await else {
                if let Gate::Accounts(directory) = self {
                    directory.end_joining();
                }
                node.shared.is_gated.send_replace(false);
                return;
            };
            let why = format!("no client is served yet: {why}{}", absent_founders(node));
            if Instant::now() >= complaint_due {
                complaint_due = Instant::now() + COMPLAINT_INTERVAL;
                tracing::warn!("{why}");
            }
            node.shared.gate_reason.send_replace(why);
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn pass(&self, node: &NodeHandle) -> Result<(), String> {
        loop {
            // An older part of the log may have had authentication on, and a later part off.
            let barrier = node.read_barrier(GroupId::KEYSPACE, STEP_TIMEOUT).await;
            barrier
                .map_err(|error| format!("the users cannot be read from a majority: {error}"))?;
            let accounts = node.accounts();
            let root = match self {
                Gate::Authentication(root) if !accounts.is_enabled() => root.clone(),
                _ => return Ok(()),
            };
            let next = tokio::task::spawn_blocking(move || root.next_command(&accounts)).await;
            let command = next.map_err(|error| error.to_string())??;
            let is_last = matches!(command, AuthCommand::Enable { .. });
            let command = Command::Auth(command);
            let written = node.write_as(None, GroupId::KEYSPACE, command, STEP_TIMEOUT).await;
            written.map_err(|error| match error {
                // The feature level rises once all founders have registered theirs.
                RequestError::NotCapable => {
                    "authentication is turned on once all nodes have started".to_owned()
                }
                error => format!("authentication cannot be turned on: {error}"),
            })?;
            if is_last {
                tracing::info!("initial-root-password-file has turned authentication on");
            }
        }
    }
}

/// The end of a sentence, which names the founders that this node is not connected to.
fn absent_founders(node: &NodeHandle) -> String {
    let is_absent = |id: NodeId| id != node.member_id() && node.connected_for(id).is_none();
    let absent = node.identity().founders.iter().filter(|(id, _)| is_absent(*id));
    let absent: Vec<&str> = absent.map(|(_, address)| address.as_str()).collect();
    match absent.is_empty() {
        true => String::new(),
        false => format!("; there is no connection to the node at {}", absent.join(", ")),
    }
}

impl InitialRoot {
    /// The next step from these accounts towards authentication. It may hash for a while.
    fn next_command(&self, accounts: &Accounts) -> Result<AuthCommand, String> {
        let no_randomness = |error| format!("cannot read /dev/urandom: {error}");
        let name = ROOT.to_owned();
        let Some(root) = accounts.user(ROOT) else {
            let hash = bcrypt::hash(read_password(&self.password_file)?, self.bcrypt_cost);
            let password = Bytes::from(hash.map_err(|error| error.to_string())?);
            return Ok(AuthCommand::UserAdd { name, password, no_password: false });
        };
        if accounts.verifiers(ROOT).is_none()
            && let Some(password) = self.password_with(&root.password)
        {
            let verifiers = scram::verifiers(&password, random_bytes().map_err(no_randomness)?);
            let password = root.password.clone();
            return Ok(AuthCommand::UserSetVerifiers { name, password, verifiers });
        }
        if accounts.role(ROOT).is_none() {
            return Ok(AuthCommand::RoleAdd { name });
        }
        if !root.roles.contains(&name) {
            return Ok(AuthCommand::UserGrantRole { role: name.clone(), name });
        }
        if self.password_with(&root.password).is_none() {
            tracing::warn!("root exists and keeps its password, which is not the initial one");
        }
        Ok(AuthCommand::Enable { secret: TokenSecret(random_bytes().map_err(no_randomness)?) })
    }

    /// The initial password, if this is a hash of it.
    fn password_with(&self, hash: &[u8]) -> Option<String> {
        let password = read_password(&self.password_file).ok()?;
        bcrypt::verify(&password, str::from_utf8(hash).ok()?).ok()?.then_some(password)
    }
}

/// Refuses a first start whose initial root password cannot be used. The file may be deleted
/// afterwards.
pub(super) fn check_password(config: &NodeConfig) -> Result<(), String> {
    config.login.initial_root_password_file.iter().try_for_each(|it| read_password(it).map(drop))
}

fn read_password(file: &Path) -> Result<String, String> {
    let setting = format!("initial-root-password-file {}", file.display());
    let mut text = String::new();
    let read = |file: std::fs::File| file.take(FILE_BYTES_MAX).read_to_string(&mut text);
    std::fs::File::open(file)
        .and_then(read)
        .map_err(|error| format!("cannot read {setting}: {error}"))?;
    let password = text.trim_end_matches(['\n', '\r']);
    let fits = (1..=PASSWORD_BYTES_MAX).contains(&password.len());
    if !fits || password.contains(char::is_control) {
        return Err(format!("{setting} must hold one line of 1 to {PASSWORD_BYTES_MAX} bytes"));
    }
    Ok(password.to_owned())
}

impl NodeHandle {
    /// Whether the client ports still wait for the users, or for authentication.
    #[must_use]
    pub fn is_gated(&self) -> bool {
        *self.shared.is_gated.borrow()
    }

    /// Waits until the client ports may serve. Returns false if the node stops first.
    pub(crate) async fn passes_gate(&self) -> bool {
        let mut is_gated = self.shared.is_gated.subscribe();
        tokio::select! {
            biased;
            opened = is_gated.wait_for(|is_gated| !is_gated) => opened.is_ok(),
            () = self.stopping() => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_one_line_that_bcrypt_reads_whole() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("password");
        assert!(read_password(&file).is_err_and(|why| why.starts_with("cannot read")));
        let read = |text: &str| {
            std::fs::write(&file, text).expect("it is writable");
            read_password(&file)
        };
        assert_eq!(read(" a b \r\n").as_deref(), Ok(" a b "));
        assert!(read(&"x".repeat(72)).is_ok());
        for wrong in ["", "\n", "one\ntwo\n", "a\0b", &"x".repeat(73)] {
            assert!(read(wrong).is_err_and(|why| why.contains("one line")), "{wrong:?}");
        }
    }
}
