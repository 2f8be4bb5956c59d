//! Client Environment: the variables by which stock clients and frameworks find a local cluster.
//!
//! Invariant: no inherited variable that these clients read names another server or its secrets.
//! docs/use/tests.md lists them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

use clients::client_protocols::CLIENT_PROTOCOLS;
use tokio::process::Command;

use crate::cluster_users::ROOT;
use crate::port_plan::MemberAddresses;

/// Inherited variables that begin so are removed.
const REMOVED_PREFIXES: [&str; 24] = [
    "AWS_",
    "ETCDCTL_",
    "KAFKA_SASL_",
    "KAFKA_SECURITY_",
    "KAFKA_SSL_",
    "KCAT_CONFIG",
    "PGCHANNELBINDING",
    "PGGSS",
    "PGHOSTADDR",
    "PGPASS",
    "PGREQUIRE",
    "PGSERVICE",
    "PGSSL",
    "PGTARGETSESSIONATTRS",
    "REDISCLI_AUTH",
    "REDIS_PASSWORD",
    "REDIS_TLS",
    "REDIS_USERNAME",
    "SPRING_DATASOURCE_PASSWORD",
    "TEMPORAL_API_KEY",
    "TEMPORAL_CODEC_",
    "TEMPORAL_GRPC_META_",
    "TEMPORAL_PROFILE",
    "TEMPORAL_TLS",
];
/// The login of our own commands.
const OWN_LOGIN: [&str; 5] =
    ["QUORATE_CACERT", "QUORATE_CERT", "QUORATE_KEY", "QUORATE_USER", "QUORATE_PASSWORD"];

/// Set whatever the addresses are. Files of profiles could name other endpoints and keys.
const FIXED: [(&str, &str); 14] = [
    ("AWS_ACCESS_KEY_ID", "quorate"),
    ("AWS_ALLOW_HTTP", "true"),
    ("AWS_CONFIG_FILE", "/dev/null"),
    ("AWS_DEFAULT_REGION", "us-east-1"),
    ("AWS_EC2_METADATA_DISABLED", "true"),
    ("AWS_REGION", "us-east-1"),
    ("AWS_SECRET_ACCESS_KEY", "quorate"),
    ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
    ("PGDATABASE", "postgres"),
    ("PGSSLMODE", "disable"),
    ("PGUSER", "postgres"),
    ("SPRING_DATASOURCE_USERNAME", "postgres"),
    ("TEMPORAL_CONFIG_FILE", "/dev/null"),
    ("TEMPORAL_NAMESPACE", "default"),
];

pub(crate) struct ClientEnvironment(BTreeMap<String, OsString>);

impl ClientEnvironment {
    /// Clients that take one host get those of `first`; the others get all `members`.
    pub(crate) fn new(first: &MemberAddresses, members: &[MemberAddresses]) -> ClientEnvironment {
        // A protocol that is not served gets a port at which nothing listens.
        let one = |name| first.of(name).unwrap_or("127.0.0.1:0");
        let all = |name| listeners(members, name).join(",");
        let port = |name| one(name).rsplit_once(':').map_or("", |(_, port)| port).to_owned();
        let (postgres, redis) = (one("postgres"), format!("redis://{}", one("redis")));
        let variables = [
            ("AWS_ENDPOINT_URL", format!("http://{}", one("s3"))),
            ("DATABASE_URL", format!("postgresql://postgres@{postgres}/postgres")),
            ("ETCDCTL_ENDPOINTS", all("etcd")),
            ("ETCD_ENDPOINTS", all("etcd")),
            ("KAFKA_BOOTSTRAP_SERVERS", all("kafka")),
            ("KAFKA_BROKERS", all("kafka")),
            ("PGHOST", "127.0.0.1".to_owned()),
            ("PGPORT", port("postgres")),
            ("QUORATE_ENDPOINTS", all("etcd")),
            ("REDIS_HOST", "127.0.0.1".to_owned()),
            ("REDIS_PORT", port("redis")),
            ("REDIS_URL", redis.clone()),
            ("SPRING_DATASOURCE_URL", format!("jdbc:postgresql://{postgres}/postgres")),
            ("SPRING_DATA_REDIS_URL", redis),
            ("SPRING_KAFKA_BOOTSTRAP_SERVERS", all("kafka")),
            ("TEMPORAL_ADDRESS", one("temporal").to_owned()),
        ];
        let mut environment = ClientEnvironment(chaos_variables(members).collect());
        environment.set(variables.into_iter().chain(FIXED.map(|(name, it)| (name, it.to_owned()))));
        environment.bypass_proxies();
        environment.find_own_program();
        environment
    }

    /// Logs the clients in as root, over TLS. S3 needs an access key, which root can add.
    pub(crate) fn secured(mut self, authority: &Path, password: &str) -> ClientEnvironment {
        let authority = authority.display().to_string();
        let with = |name: &'static str, old: &str, new: &str| {
            (name, self.0[name].to_string_lossy().replacen(old, new, 1))
        };
        let variables = [
            with("AWS_ENDPOINT_URL", "http:", "https:"),
            with("DATABASE_URL", "postgres@", &format!("{ROOT}:{password}@")),
            with("REDIS_URL", "redis://", &format!("rediss://{ROOT}:{password}@")),
            ("AWS_CA_BUNDLE", authority.clone()),
            ("ETCDCTL_CACERT", authority.clone()),
            ("ETCDCTL_USER", format!("{ROOT}:{password}")),
            ("PGPASSWORD", password.to_owned()),
            ("PGSSLMODE", "verify-ca".to_owned()),
            ("PGSSLROOTCERT", authority.clone()),
            ("PGUSER", ROOT.to_owned()),
            ("QUORATE_CACERT", authority),
            ("QUORATE_USER", format!("{ROOT}:{password}")),
        ];
        self.set(variables);
        self
    }

    pub(crate) fn apply(&self, command: &mut Command) {
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            let has_prefix = REMOVED_PREFIXES.iter().any(|prefix| text.starts_with(prefix));
            if has_prefix || OWN_LOGIN.contains(&&*text) {
                command.env_remove(&name);
            }
        }
        command.envs(&self.0);
    }

    fn set(&mut self, variables: impl IntoIterator<Item = (&'static str, String)>) {
        self.0.extend(variables.into_iter().map(|(name, value)| (name.to_owned(), value.into())));
    }

    /// Clients of S3 and gRPC would send their requests to a company's proxy.
    fn bypass_proxies(&mut self) {
        let inherited = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
        let either = |name: &str| inherited(name).or_else(|| inherited(&name.to_uppercase()));
        let proxies = ["http_proxy", "https_proxy", "all_proxy", "grpc_proxy"];
        let hosts = either("no_proxy");
        if proxies.into_iter().any(|name| either(name).is_some()) && hosts.as_deref() != Some("*") {
            let hosts = hosts.map_or("127.0.0.1".to_owned(), |hosts| format!("{hosts},127.0.0.1"));
            self.set([("no_proxy", hosts.clone()), ("NO_PROXY", hosts)]);
        }
    }

    /// Scripts can call `quorate` although it is not installed.
    fn find_own_program(&mut self) {
        let (Some(mut path), Ok(own)) = (std::env::var_os("PATH"), std::env::current_exe()) else {
            return;
        };
        path.push(":");
        path.push(own.parent().unwrap_or(&own));
        self.0.insert("PATH".to_owned(), path);
    }
}

/// `CHAOS_ETCD` and so on: each listener of all members, with commas between them.
pub fn chaos_variables(members: &[MemberAddresses]) -> impl Iterator<Item = (String, OsString)> {
    let names = CLIENT_PROTOCOLS.iter().map(|protocol| protocol.name).chain(["admin"]);
    // Variables that begin with QUORATE_ are settings.
    names.map(|name| {
        let variable = format!("CHAOS_{}", name.to_uppercase().replace('-', "_"));
        (variable, listeners(members, name).join(",").into())
    })
}

fn listeners<'a>(members: &'a [MemberAddresses], name: &str) -> Vec<&'a str> {
    members.iter().filter_map(|member| member.of(name)).collect()
}
