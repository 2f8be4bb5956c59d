//! etcd's configuration file (`--config-file`): YAML with the names of etcd's flags, and TLS
//! settings in sections of their own.
//!
//! A name has the meaning of the flag (`etcd_flags`). An unknown name is refused, while etcd
//! ignores it: it is either a typing error or a setting that the user relies on.

use super::Settings;
use super::environment::{go_bool, typed};
use super::etcd_flags::{Meaning, meaning, without_meaning};
use super::setting_errors::sentence;
use super::yaml::{self, Value};
use std::time::Duration;
use toml::Table;

/// Settings with several values. The file may give them as lists.
const LISTS: [&str; 5] = [
    "cipher-suites",
    "client-cert-allowed-hostname",
    "log-outputs",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
];

/// Durations. The file gives them in nanoseconds, flags with a unit.
const DURATIONS: [&str; 2] = ["warning-unary-request-duration", "watch-progress-notify-interval"];

impl Settings {
    /// Parses etcd's configuration file; `origin` names it in errors.
    ///
    /// # Errors
    /// One sentence about an entry that is malformed or not supported, with its line.
    pub fn from_etcd_file(text: &str, origin: &str) -> Result<Settings, String> {
        let place = |line: usize| format!("{origin}, line {line}");
        let entries = yaml::entries(text)
            .map_err(|fault| format!("{}: {}", place(fault.line), fault.sentence))?;
        let mut file = EtcdFile::default();
        for entry in entries {
            let Value::Section(inner) = entry.value else {
                file.take(&place(entry.line), &entry.name, &entry.name, entry.value)?;
                continue;
            };
            for one in inner {
                let name = format!("{}: {}", entry.name, one.name);
                let flag = flag_in(&entry.name, &one.name);
                let flag = flag.ok_or_else(|| unknown(&place(one.line), &name))?;
                file.take(&place(one.line), &name, &flag, one.value)?;
            }
        }
        let settings: Settings = file.table.try_into().map_err(|error| sentence(&error))?;
        Ok(Settings { notes: file.notes, ..settings })
    }
}

/// The flag with the same meaning as a name in a section.
fn flag_in(section: &str, name: &str) -> Option<String> {
    let flag = match (section, name) {
        ("client-transport-security", "allowed-cn") => "client-cert-allowed-cn".to_owned(),
        ("client-transport-security", "allowed-hostname") => {
            "client-cert-allowed-hostname".to_owned()
        }
        ("client-transport-security", name) => name.to_owned(),
        ("peer-transport-security", "allowed-cn") => "peer-cert-allowed-cn".to_owned(),
        ("peer-transport-security", "allowed-hostname") => "peer-cert-allowed-hostname".to_owned(),
        ("peer-transport-security", name) => format!("peer-{name}"),
        ("socket-options", name) => format!("socket-{name}"),
        ("discovery-config", name) => format!("discovery-{name}"),
        _ => return None,
    };
    Some(flag)
}

fn unknown(place: &str, name: &str) -> String {
    format!("{place}: unknown setting {name:?}; etcd's file has the names of etcd's flags")
}

#[derive(Default)]
struct EtcdFile {
    /// Settings under the names of this program.
    table: Table,
    notes: Vec<String>,
}

impl EtcdFile {
    /// Adds one entry. `name` is its name in the file, `flag` the one on etcd's command line.
    fn take(&mut self, place: &str, name: &str, flag: &str, value: Value) -> Result<(), String> {
        let meaning = meaning(flag).ok_or_else(|| unknown(place, name))?;
        let flag = flag.strip_prefix("experimental-").unwrap_or(flag);
        let text = match value {
            // An empty value means the default, as in etcd.
            Value::Empty => return Ok(()),
            Value::Text(text) if text.is_empty() => return Ok(()),
            Value::Text(text) => text,
            Value::List(items) if LISTS.contains(&flag) => items.join(","),
            Value::List(_) | Value::Section(_) => {
                return Err(format!("{place}: {name} should have one value"));
            }
        };
        let own = match meaning {
            Meaning::Same => flag,
            Meaning::Named(own) => own,
            Meaning::ConfigFile => return Err(format!("{place}: {name} names another such file")),
            Meaning::Ignored(_) | Meaning::Refused(..) => {
                let origin = format!("{place}: {name}");
                self.notes.extend(without_meaning(&origin, meaning, &text)?);
                return Ok(());
            }
        };
        let text = match text.parse::<u64>() {
            Ok(nanoseconds) if DURATIONS.contains(&flag) => {
                format!("{}s", Duration::from_nanos(nanoseconds).as_secs_f64())
            }
            _ => text,
        };
        let value = typed(own, &text).or_else(|error| match yes_or_no(&text) {
            Some(switch) => typed(own, switch),
            None => Err(error),
        });
        let value = value.map_err(|error| format!("{place}: {name} is {text:?}: {error}"))?;
        self.table.insert(own.to_owned(), value);
        Ok(())
    }
}

/// Converts the additional boolean words of YAML.
fn yes_or_no(text: &str) -> Option<&'static str> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "y" | "on" => Some("true"),
        "no" | "n" | "off" => Some("false"),
        other => go_bool(other).map(|switch| if switch { "true" } else { "false" }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Transport, tls_settings::TlsConfig};

    fn read(text: &str) -> Result<Settings, String> {
        Settings::from_etcd_file(text, "etcd.yml")
    }

    /// Such a file as a package or an installer writes.
    const FILE: &str = "\
# A member of three.
name: infra1
data-dir: /var/lib/etcd
wal-dir:
snapshot-count: 10000
heartbeat-interval: 250
election-timeout: 2500
quota-backend-bytes: 0
listen-peer-urls: https://10.0.0.1:2380
listen-client-urls: https://10.0.0.1:2379,http://127.0.0.1:2379
initial-advertise-peer-urls: https://10.0.0.1:2380
advertise-client-urls: https://10.0.0.1:2379
initial-cluster: infra0=https://10.0.0.2:2380,infra1=https://10.0.0.1:2380
initial-cluster-token: 'prod'
initial-cluster-state: new
max-request-bytes: 10485760
watch-progress-notify-interval: 5000000000
strict-reconfig-check: false
proxy: 'off'
proxy-failure-wait: 5000
client-transport-security:
  cert-file: /pki/server.crt
  key-file: /pki/server.key
  client-cert-auth: yes
  trusted-ca-file: /pki/ca.crt
  auto-tls: false
peer-transport-security:
  cert-file: /pki/peer.crt
  key-file: /pki/peer.key
  client-cert-auth: true
  trusted-ca-file: /pki/ca.crt
  allowed-cn: [infra0, infra1]
log-level: warn
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-retention: \"1\"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
";

    #[test]
    fn a_whole_file_has_its_effect() {
        let config = read(FILE).expect("understood").resolve().expect("sound");
        assert_eq!((config.name.as_str(), config.cluster.members.len()), ("infra1", 2));
        assert_eq!(config.election_timeout, Duration::from_millis(2500));
        assert_eq!(config.requests.request_bytes, 10 << 20);
        assert_eq!(config.progress_interval, Duration::from_secs(5));
        let transports: Vec<_> = config.etcd.iter().map(|listen| listen.transport).collect();
        assert_eq!(transports, [Transport::Tls, Transport::Plain]);
        let TlsConfig { clients: Some(clients), members: Some(members) } = config.tls else {
            panic!("both ports have certificates")
        };
        assert!(clients.names_users);
        assert_eq!(clients.cipher_suites.len(), 2);
        assert_eq!(members.allowed_common_names, ["infra0", "infra1"]);
        let told = |word: &str| config.notes.iter().any(|note| note.contains(word));
        assert!(told("etcd.yml, line 5: snapshot-count is ignored: "), "{:?}", config.notes);
        assert_eq!(config.requests.strict_reconfigurations, Some(false));
        assert!(!told("wal-dir") && !told("proxy is"), "{:?}", config.notes);
    }

    #[test]
    fn what_cannot_be_is_refused_with_its_line_and_name() {
        for (file, expected) in [
            ("name: a\nnmae: b\n", "etcd.yml, line 2: unknown setting \"nmae\""),
            (
                "client-transport-security:\n  cert: a\n",
                "etcd.yml, line 2: unknown setting \"client-transport-security: cert\"",
            ),
            ("security:\n  cert-file: a\n", "unknown setting \"security: cert-file\""),
            ("\nheartbeat-interval: soon\n", "etcd.yml, line 2: heartbeat-interval is \"soon\": "),
            ("name: [a, b]\n", "etcd.yml, line 1: name should have one value"),
            ("unsafe-no-fsync: true\n", "line 1: unsafe-no-fsync is not possible: "),
            (
                "discovery-config:\n  endpoints: a:1\n",
                "discovery-config: endpoints is not possible",
            ),
            ("name: a\n  b: c\n", "etcd.yml, line 2: "),
        ] {
            let sentence = read(file).expect_err(file);
            assert!(sentence.contains(expected), "{file:?}: {sentence}");
            assert!(!sentence.contains('\n'), "{sentence}");
        }
    }
}
