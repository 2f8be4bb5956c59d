//! Where a Redis server is, and how to log in. The URL has the parameters of redis-py.

use clients::client_access::ClientAccess;

use super::connection::Connection;
use crate::failure::{Failure, Result};
use crate::limits::DATABASES;
use crate::transport::{self, Trust, variable};
use crate::url::{Url, address};

const DEFAULT_PORT: u16 = 6379;
const PARAMETERS: [&str; 4] = ["ssl_ca_certs", "ssl_cert_reqs", "ssl_certfile", "ssl_keyfile"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Old,
    New,
}

pub(super) struct Server {
    /// Any of them will do.
    addresses: Vec<String>,
    pub(super) access: ClientAccess,
    /// The arguments of AUTH.
    pub(super) login: Vec<String>,
    /// The only one that is read, or the one that gets all keys.
    pub(super) database: Option<u64>,
}

impl Server {
    /// `None` if the text is no URL.
    pub(super) fn parse(text: &str, side: Side) -> Option<std::result::Result<Server, String>> {
        Some(Url::parse(text)?.and_then(|url| Server::of(url, side)))
    }

    fn of(url: Url, side: Side) -> std::result::Result<Server, String> {
        let database = (!url.path.is_empty()).then(|| url.path.parse()).transpose();
        let database = database.map_err(|_| "a database is a number, as in redis://HOST/1")?;
        if side == Side::New && database >= Some(DATABASES) {
            return Err(format!("Quorate has the databases 0 to {}", DATABASES - 1));
        }
        if url.hosts.iter().any(|host| host.name.is_empty()) {
            return Err("the URL has no host".to_owned());
        }
        let access = match url.scheme.as_str() {
            "redis" | "valkey" if url.parameters.is_empty() => ClientAccess::default(),
            "redis" | "valkey" => return Err("parameters need rediss://".to_owned()),
            "rediss" | "valkeys" => tls(&url.parameters)?,
            other => return Err(format!("{other}:// is unknown: use redis:// or rediss://")),
        };
        let password = url.password.or_else(|| match side {
            Side::Old => variable("REDISCLI_AUTH"),
            Side::New => variable("QUORATE_PASSWORD").filter(|_| url.user.is_some()),
        });
        let login = match url.user {
            Some(user) => vec![user, password.unwrap_or_default()],
            None => Vec::from_iter(password),
        };
        let hosts = url.hosts.iter();
        let addresses = hosts.map(|host| address(&host.name, host.port.unwrap_or(DEFAULT_PORT)));
        Ok(Server { addresses: addresses.collect(), access, login, database })
    }

    /// Connects to the first address that answers.
    pub(super) fn connect(&self) -> Result<Connection> {
        let mut failures = Vec::new();
        for address in &self.addresses {
            match Connection::open(self, address) {
                Err(Failure::Transient(why)) => failures.push(why),
                opened => return opened,
            }
        }
        Err(Failure::Transient(failures.join("; ")))
    }
}

fn tls(parameters: &[(String, String)]) -> std::result::Result<ClientAccess, String> {
    if let Some((name, _)) = parameters.iter().find(|(name, _)| !PARAMETERS.contains(&&**name)) {
        return Err(format!("the parameter {name} is unknown: use {}", PARAMETERS.join(", ")));
    }
    let [authority, check, cert, key] = PARAMETERS.map(|wanted| {
        parameters.iter().rfind(|(name, _)| name == wanted).map(|(_, value)| value.as_str())
    });
    let trust = match check {
        Some("none") => Trust::Anyone,
        None | Some("required") => authority.map_or(Trust::System, Trust::File),
        Some(other) => return Err(format!("ssl_cert_reqs is none or required, not {other}")),
    };
    transport::tls(&trust, cert, key)
}
