//! What `init` remembers of a cluster, in order to add hosts and renew certificates. It holds no
//! secret.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// The operator's folder, beside those of the hosts.
pub(super) const OPERATOR: &str = "operator";
/// Every certificate has these, for clients on the host itself and behind a tunnel.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// Most bytes of a label in DNS, and of a node's name, which is its certificate's common name.
const LABEL_BYTES_MAX: usize = 63;
const HOST_BYTES_MAX: usize = 253;

/// Stored as JSON. Fields are only added.
#[derive(Serialize, Deserialize)]
pub(super) struct Inventory {
    /// Random. It makes the cluster's id and the CA's name unique.
    pub(super) token: String,
    offset: u16,
    pub(super) data_dir: Option<String>,
    /// Further names for all certificates.
    names: Vec<String>,
    pub(super) hosts: Vec<Host>,
    /// False for a cluster from version 0.7.0 or older, whose nodes may still run that version.
    #[serde(default)]
    pub(super) accepts_joins: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Host {
    /// Of its node and its folder.
    pub(super) name: String,
    /// A host name in lower case, or an IP address without brackets.
    pub(super) address: String,
    pub(super) is_founder: bool,
    /// In PEM.
    pub(super) public_key: String,
}

impl Inventory {
    pub(super) fn new(token: String, offset: u16) -> Inventory {
        let (names, hosts) = Default::default();
        Inventory { token, offset, data_dir: None, names, hosts, accepts_joins: true }
    }

    pub(super) fn parse(text: &str) -> Result<Inventory, String> {
        let inventory: Inventory = serde_json::from_str(text).map_err(|error| error.to_string())?;
        for host in &inventory.hosts {
            check_name(&host.name)?;
            address(&host.address)?;
        }
        Ok(inventory)
    }

    pub(super) fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).expect("it has plain fields") + "\n"
    }

    pub(super) fn authority_name(&self) -> String {
        format!("Quorate CA {}", self.token)
    }

    /// `given` is `HOST` or `NAME=HOST`.
    pub(super) fn add_host(
        &mut self,
        given: &str,
        public_key: String,
        is_founder: bool,
    ) -> Result<Host, String> {
        let is_free = |name: &String| self.hosts.iter().all(|host| host.name != *name);
        let mut numbered = (self.hosts.len() + 1..).map(|number| format!("n{number}"));
        let (name, address) = match given.split_once('=') {
            Some((name, host)) => (name.to_owned(), address(host)?),
            None => (numbered.find(is_free).expect("the numbers do not end"), address(given)?),
        };
        check_name(&name)?;
        if !is_free(&name) {
            return Err(format!("there is a node {name} already: choose another NAME=HOST"));
        }
        if let Some(other) = self.hosts.iter().find(|host| host.address == address) {
            return Err(format!(
                "{address} is already the host of {}: after a lost disk, copy its folder there \
                 again, or forget it with --remove first",
                other.name
            ));
        }
        let host = Host { name, address, is_founder, public_key };
        self.hosts.push(host.clone());
        Ok(host)
    }

    /// `given` is the name or the address of a host.
    pub(super) fn remove_host(&mut self, given: &str) -> Result<Host, String> {
        let address = address(given).unwrap_or_default();
        let by_address = || self.hosts.iter().position(|host| host.address == address);
        match self.hosts.iter().position(|host| host.name == given).or_else(by_address) {
            Some(_) if self.hosts.len() == 1 => Err(format!("{given} is the cluster's last host")),
            Some(place) => Ok(self.hosts.remove(place)),
            None => Err(format!("the cluster has no host {given}")),
        }
    }

    pub(super) fn add_names(&mut self, given: &[String]) -> Result<(), String> {
        for name in given {
            let name = match name.strip_prefix("*.") {
                Some(domain) if domain.contains('.') && domain.parse::<IpAddr>().is_err() => {
                    format!("*.{}", address(domain)?)
                }
                _ => address(name)?,
            };
            if !self.names.contains(&name) {
                self.names.push(name);
            }
        }
        Ok(())
    }

    /// The host's own address is the first.
    pub(super) fn certified_names(&self, host: &Host) -> Vec<String> {
        let mut names = vec![host.address.clone()];
        for name in self.names.iter().map(String::as_str).chain(LOOPBACK) {
            if names.iter().all(|known| known != name) {
                names.push(name.to_owned());
            }
        }
        names
    }

    pub(super) fn port(&self, usual: u16) -> u16 {
        usual.saturating_add(self.offset)
    }

    /// `host:port`.
    pub(super) fn endpoint(&self, address: &str, usual_port: u16) -> String {
        let port = self.port(usual_port);
        if address.contains(':') {
            format!("[{address}]:{port}")
        } else {
            format!("{address}:{port}")
        }
    }
}

impl Host {
    pub(super) fn is_loopback(&self) -> bool {
        self.address == "localhost" || self.address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }
}

fn is_label(label: &str) -> bool {
    (1..=LABEL_BYTES_MAX).contains(&label.len())
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        && !label.starts_with('-')
        && !label.ends_with('-')
}

fn check_name(name: &str) -> Result<(), String> {
    if name.len() <= LABEL_BYTES_MAX && name.split('.').all(is_label) && name != OPERATOR {
        return Ok(());
    }
    Err(format!(
        "{name:?} cannot name a node's folder: use up to {LABEL_BYTES_MAX} letters, digits and \
         dashes, and not {OPERATOR}"
    ))
}

fn address(given: &str) -> Result<String, String> {
    let bare = given.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(given);
    let ends_in_number = given.rsplit('.').take(1).any(|last| last.parse::<u64>().is_ok());
    match bare.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Err(format!("no machine can be reached at {given}")),
        Ok(ip) => Ok(ip.to_canonical().to_string()),
        _ if given.len() <= HOST_BYTES_MAX && given.split('.').all(is_label) && !ends_in_number => {
            Ok(given.to_ascii_lowercase())
        }
        _ => Err(format!(
            "{given:?} is no host name or IP address; give one for each argument, without a scheme \
             or port"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_get_distinct_names_and_addresses_that_certificates_can_hold() {
        let mut inventory = Inventory::new("t".to_owned(), 10);
        let mut add = |given: &str| {
            let host = inventory.add_host(given, String::new(), true)?;
            Ok::<_, String>(format!("{} {}", host.name, inventory.endpoint(&host.address, 80)))
        };
        assert_eq!(add("n2=DB.example").as_deref(), Ok("n2 db.example:90"));
        assert_eq!(add("[fd00:0::1]").as_deref(), Ok("n3 [fd00::1]:90"));
        let hosts =
            ["db.example", "fd00::1", "a:1", "https://a", "a,b", "10.0.0.256", "0.0.0.0", ""];
        let names = ["n2=b", "../x=b", "operator=b", "=b", "-x=b", "*.example.com"];
        for wrong in hosts.into_iter().chain(names) {
            assert!(add(wrong).is_err(), "{wrong}");
        }
        assert!(inventory.add_names(&["*.s3.example".to_owned()]).is_ok());
        for wrong in ["*", "*.example", "*.10.0.0.1", "a.*.example"] {
            assert!(inventory.add_names(&[wrong.to_owned()]).is_err(), "{wrong}");
        }
    }
}
