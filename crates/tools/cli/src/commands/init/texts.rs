//! The texts that `init` writes: a node's settings, the operator's variables, and the next steps.

use std::path::Path;

use node::Protocol;

use super::inventory::{Host, Inventory, OPERATOR};
use super::{AUTHORITY, AWS_CONFIG, CERTIFICATE, KEY, PASSWORD, SETTINGS};
use crate::commands::config_directory::CONFIG_DIR;

const ETCD_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
const ADMIN_PORT: u16 = 2381;
const POSTGRES_PORT: u16 = 5432;
const S3_PORT: u16 = 9000;

const LISTS_CHANGED: &str = "Copy the initial-cluster line of each other folder's quorate.toml to \
                             its host. No node needs a restart: a node reads that line only \
                             after it has lost its disk.";

pub(super) fn settings(inventory: &Inventory, host: &Host, protocols: &[Protocol]) -> String {
    // Several hosts on loopback share one machine, so each keeps to its own address.
    let (everywhere, private) = match host.is_loopback() {
        true => (host.address.as_str(), host.address.as_str()),
        false => ("0.0.0.0", "127.0.0.1"),
    };
    let listen = |port| inventory.endpoint(everywhere, port);
    let state = match (inventory.accepts_joins, host.is_founder) {
        (true, _) => "auto",
        (false, true) => "new",
        (false, false) => "existing",
    };
    let data_dir = inventory.data_dir.clone().unwrap_or_else(|| format!("{CONFIG_DIR}/data"));
    let mut lines = vec![
        format!("# Settings of the node on {}; quorate start --help lists all.", host.address),
        format!("# {CONFIG_DIR} is the folder of this file.\n"),
        line("name", &host.name),
        line("data-dir", &data_dir),
        "\n# Read only at a start with an empty data directory.".to_owned(),
        list_of_hosts(inventory),
        line("initial-cluster-state", state),
        line("initial-cluster-token", &inventory.token),
        "\n# No client is served before authentication is on.".to_owned(),
        file("initial-root-password-file", PASSWORD),
        "\n# Clients, over TLS. To turn a protocol off, delete its two lines.".to_owned(),
        file("cert-file", CERTIFICATE),
        file("key-file", KEY),
        line("etcd", &format!("https://{}", listen(ETCD_PORT))),
        line("advertise-etcd", &etcd_url(inventory, host)),
    ];
    for Protocol { name, usual_port } in protocols {
        let advertised = inventory.endpoint(&host.address, *usual_port);
        lines.push(line(name, &listen(*usual_port)));
        lines.push(line(&format!("advertise-{name}"), &advertised));
    }
    lines.extend([
        "\n# The version that SQL clients are told. pg_dump 15 and 16 need 15.".to_owned(),
        "postgres-version = 17".to_owned(),
        "\n# Other nodes, over mutual TLS.".to_owned(),
        line("peer", &format!("https://{}", listen(PEER_PORT))),
        file("peer-cert-file", CERTIFICATE),
        file("peer-key-file", KEY),
        file("peer-trusted-ca-file", AUTHORITY),
    ]);
    if inventory.accepts_joins {
        lines
            .push("# A node with a certificate of this CA may join, or replace itself.".to_owned());
        lines.push("accept-joins = true".to_owned());
    }
    lines.extend([
        "\n# Status, metrics and health checks, without TLS or a login.".to_owned(),
        line("admin", &inventory.endpoint(private, ADMIN_PORT)),
    ]);
    lines.join("\n") + "\n"
}

fn list_of_hosts(inventory: &Inventory) -> String {
    let hosts = inventory.hosts.iter().map(|it| format!("{}={}", it.name, peer_url(inventory, it)));
    line("initial-cluster", &hosts.collect::<Vec<_>>().join(","))
}

/// These settings with all present hosts in `initial-cluster`. Only `auto` allows that change: with
/// `new`, the list determines the cluster's id.
pub(super) fn with_current_list(inventory: &Inventory, settings: &str) -> Option<String> {
    let is_auto = settings.lines().any(|it| it == line("initial-cluster-state", "auto"));
    let old = settings.lines().find(|line| is_auto && line.starts_with("initial-cluster = "))?;
    Some(settings.replacen(old, &list_of_hosts(inventory), 1))
}

fn line(setting: &str, value: &str) -> String {
    // A string of JSON is one of TOML too.
    format!("{setting} = {}", serde_json::Value::from(value))
}

fn file(setting: &str, name: &str) -> String {
    line(setting, &format!("{CONFIG_DIR}/{name}"))
}

fn peer_url(inventory: &Inventory, host: &Host) -> String {
    format!("https://{}", inventory.endpoint(&host.address, PEER_PORT))
}

fn etcd_url(inventory: &Inventory, host: &Host) -> String {
    format!("https://{}", inventory.endpoint(&host.address, ETCD_PORT))
}

/// A script for a shell's `.` command. `operator` is an absolute path.
pub(super) fn client_variables(inventory: &Inventory, operator: &Path) -> String {
    let all = |of: &dyn Fn(&Host) -> String| {
        quoted(&inventory.hosts.iter().map(of).collect::<Vec<_>>().join(","))
    };
    let path = |name: &str| quoted(&operator.join(name).display().to_string());
    format!(
        "# Makes quorate, etcdctl and psql connect as root. Also gives redis-cli its\n\
         # password and S3 clients their endpoint. quorate init rewrites this file.\n\
         QUORATE_PASSWORD=$(cat {password})\n\
         export QUORATE_USER=root QUORATE_PASSWORD\n\
         export QUORATE_ENDPOINTS={endpoints}\n\
         export QUORATE_CACERT={authority}\n\
         export ETCDCTL_ENDPOINTS=\"$QUORATE_ENDPOINTS\" ETCDCTL_CACERT=\"$QUORATE_CACERT\"\n\
         export ETCDCTL_USER=\"root:$QUORATE_PASSWORD\"\n\
         export PGHOST={hosts} PGPORT={port} PGDATABASE=postgres\n\
         export PGUSER=root PGPASSWORD=\"$QUORATE_PASSWORD\"\n\
         export PGSSLMODE=verify-full PGSSLROOTCERT=\"$QUORATE_CACERT\"\n\
         export REDISCLI_AUTH=\"$QUORATE_PASSWORD\"\n\
         export AWS_CONFIG_FILE={aws_config}\n",
        password = path(PASSWORD),
        authority = path(AUTHORITY),
        endpoints = all(&|host| etcd_url(inventory, host)),
        hosts = all(&|host| host.address.clone()),
        port = inventory.port(POSTGRES_PORT),
        aws_config = path(AWS_CONFIG),
    )
}

/// The endpoint for AWS's command line and SDKs. The archive does not read this file, whereas a
/// variable would send backups and restores to the cluster itself.
pub(super) fn aws_config(inventory: &Inventory, operator: &Path) -> String {
    let s3 = inventory.hosts.first().map(|host| inventory.endpoint(&host.address, S3_PORT));
    format!(
        "# quorate init rewrites this file.\n\
         [default]\nregion = us-east-1\nca_bundle = {}\nservices = quorate\n\n\
         [services quorate]\ns3 =\n  endpoint_url = https://{}\n",
        operator.join(AUTHORITY).display(),
        s3.unwrap_or_default()
    )
}

/// As one word of a shell.
fn quoted(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:,".contains(&byte);
    if text.bytes().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

pub(super) fn next_steps(inventory: &Inventory, directory: &Path, new: &[Host]) -> String {
    let path = |name: &str| quoted(&directory.join(name).display().to_string());
    let variables = format!("  . {}", path(&format!("{OPERATOR}/env")));
    let is_new_cluster = new.iter().all(|host| host.is_founder);
    let mut lines = vec![match is_new_cluster {
        true => "Copy each folder to its host, and start the node there:".to_owned(),
        false if inventory.accepts_joins => {
            "Copy each folder to its host, and start the node there. It joins by itself:".to_owned()
        }
        false => {
            format!("Add each host, copy its folder, and start it, one at a time:\n{variables}")
        }
    }];
    for host @ Host { name, address, .. } in new {
        if !is_new_cluster && !inventory.accepts_joins {
            let peer = quoted(&peer_url(inventory, host));
            lines.push(format!("  quorate member add {name} --peer {peer}"));
        }
        let target = if address.contains(':') { format!("[{address}]") } else { address.clone() };
        lines.push(format!("  scp -rp {} {}", path(name), quoted(&format!("{target}:"))));
        lines.push(format!("  ssh {address} quorate start --config {name}/{SETTINGS}"));
    }
    if is_new_cluster {
        lines.push(format!("Once all have started:\n{variables}\n  quorate status"));
        lines.push(format!(
            "Keep {} safe: it has the CA's key and root's password.",
            path(OPERATOR)
        ));
    } else if inventory.accepts_joins {
        lines.push(LISTS_CHANGED.to_owned());
    }
    lines.join("\n")
}

/// `known` are the hosts before the removal.
pub(super) fn after_removal(inventory: &Inventory, directory: &Path, known: &[Host]) -> String {
    let is_gone = |host: &&Host| inventory.hosts.iter().all(|left| left.name != host.name);
    let mut lines = vec![
        "These hosts are forgotten. Remove each node if that is still due, and delete its folder \
         here and on its host, since its certificate stays valid until it expires:"
            .to_owned(),
    ];
    for Host { name, .. } in known.iter().filter(is_gone) {
        let folder = quoted(&directory.join(name).display().to_string());
        lines.push(format!("  quorate member remove {name}; rm -r {folder}"));
    }
    lines.extend(inventory.accepts_joins.then(|| LISTS_CHANGED.to_owned()));
    lines.join("\n")
}

pub(super) fn after_renewal(inventory: &Inventory, directory: &Path, days: u32) -> String {
    let mut lines = vec![format!(
        "These certificates are valid for {days} days. Copy each over the one on its host; no node \
         needs a restart:"
    )];
    for Host { name, address, .. } in &inventory.hosts {
        lines.push(format!("  {} to {address}", directory.join(name).join(CERTIFICATE).display()));
    }
    lines.join("\n")
}
