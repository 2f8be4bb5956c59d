//! Options of commands that connect to a cluster: endpoints, TLS and login, under etcdctl's
//! names.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use clients::client_access::ClientAccess;

use crate::{UsageError, password_input};

/// The members of `quorate dev`.
const DEFAULT_ENDPOINTS: &str = "127.0.0.1:2379,127.0.0.1:12379,127.0.0.1:22379";

/// The cluster to ask.
#[derive(Debug, Args)]
pub struct Contact {
    /// host:port of any node. If there are several, the first that responds is used.
    #[arg(long, global = true, value_delimiter = ',', default_value = DEFAULT_ENDPOINTS)]
    pub endpoints: Vec<String>,
    #[command(flatten)]
    pub access: AccessOptions,
}

impl Contact {
    /// Whether the endpoints are the default ones.
    pub fn is_default(&self) -> bool {
        self.endpoints.iter().eq(DEFAULT_ENDPOINTS.split(','))
    }
}

/// Flatten it into the options of each command that connects to a cluster.
#[derive(Debug, Args)]
#[command(next_help_heading = "Access")]
pub struct AccessOptions {
    /// CA certificate (PEM) that signed the nodes' certificates. Turns TLS on.
    #[arg(long, global = true)]
    cacert: Option<PathBuf>,
    /// Client certificate (PEM).
    #[arg(long, global = true)]
    cert: Option<PathBuf>,
    /// The certificate's private key (PEM).
    #[arg(long, global = true)]
    key: Option<PathBuf>,
    /// User to log in as: USER or USER:PASSWORD. Prompts for a missing password on a terminal.
    #[arg(long, global = true)]
    user: Option<String>,
    /// The user's password. QUORATE_PASSWORD keeps it off the command line; so do QUORATE_USER,
    /// QUORATE_CACERT, QUORATE_CERT, QUORATE_KEY and QUORATE_ENDPOINTS for their options.
    #[arg(long, global = true)]
    password: Option<String>,
}

impl AccessOptions {
    /// The options for TLS, as another process takes them.
    pub fn tls_arguments(&self) -> Vec<OsString> {
        let options = [("--cacert", &self.cacert), ("--cert", &self.cert), ("--key", &self.key)];
        let given = options.into_iter().filter_map(|(name, file)| Some((name, file.as_ref()?)));
        given.flat_map(|(name, file)| [name.into(), file.into()]).collect()
    }

    /// Reads the files, and asks for a password that is missing.
    pub fn access(&self) -> Result<ClientAccess, UsageError> {
        let files = [&self.cacert, &self.cert, &self.key];
        let [cacert, cert, key] = files.map(|file| file.as_deref());
        let access = ClientAccess::read(cacert, cert, key).map_err(UsageError)?;
        let Some(user) = &self.user else {
            let alone = UsageError("a password needs --user".to_owned());
            return if self.password.is_some() { Err(alone) } else { Ok(access) };
        };
        match (user.split_once(':'), &self.password) {
            (_, Some(password)) => Ok(access.as_user(user, password)),
            (Some((name, password)), None) => Ok(access.as_user(name, password)),
            (None, None) => Ok(access.as_user(user, &password_input::for_login(user)?)),
        }
    }
}
