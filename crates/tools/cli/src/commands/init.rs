//! `quorate init`: writes the files of a secure cluster, adds and removes hosts, and renews their
//! certificates. It contacts no machine.
//!
//! ```text
//! DIR/NAME/      quorate.toml  ca.pem  node.pem  node-key.pem  root-password
//! DIR/operator/  env  aws-config  cluster.json  ca.pem  ca-key.pem  root-password
//! ```
//! Invariants: a key or password is written only to a file that did not exist. Everything is
//! checked and signed before the first file is written.

mod inventory;
mod texts;

use std::fs::{DirBuilder, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use clients::certificate_authority::{CertificateAuthority, Keys, Subject};
use node::Settings;

use super::{Binary, Failure, say};
use crate::arguments::InitOptions;
use inventory::{Host, Inventory, OPERATOR};

const INVENTORY: &str = "cluster.json";
const AWS_CONFIG: &str = "aws-config";
const AUTHORITY: &str = "ca.pem";
const AUTHORITY_KEY: &str = "ca-key.pem";
const CERTIFICATE: &str = "node.pem";
const KEY: &str = "node-key.pem";
const PASSWORD: &str = "root-password";
const SETTINGS: &str = "quorate.toml";

/// A file that is about to be written.
struct Planned {
    path: PathBuf,
    text: String,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Only its owner may read it, and it is never replaced.
    Secret,
    Public,
}

struct Cluster {
    directory: PathBuf,
    inventory: Inventory,
    authority: CertificateAuthority,
    files: Vec<Planned>,
}

pub(super) fn run(binary: &dyn Binary, options: &InitOptions) -> Result<(), Failure> {
    let mut cluster = match options.add || options.renew || options.remove {
        true => Cluster::load(&options.dir),
        false => Cluster::create(options),
    }
    .map_err(Failure::Usage)?;
    let known = cluster.inventory.hosts.clone();
    cluster.plan(binary, options).map_err(Failure::Usage)?;
    cluster.files.iter().try_for_each(write).map_err(Failure::Failed)?;
    let (inventory, directory) = (&cluster.inventory, &options.dir);
    say(match options.renew {
        true => texts::after_renewal(inventory, directory, options.days),
        false if options.remove => texts::after_removal(inventory, directory, &known),
        false => texts::next_steps(inventory, directory, &inventory.hosts[known.len()..]),
    });
    Ok(())
}

impl Cluster {
    fn create(options: &InitOptions) -> Result<Cluster, String> {
        let operator = options.dir.join(OPERATOR);
        if operator.symlink_metadata().is_ok() {
            return Err(format!(
                "{} exists, and init never overwrites keys: use --add for a further host, --renew \
                 for new certificates, or --dir for another cluster",
                operator.display()
            ));
        }
        let inventory = Inventory::new(random_text::<8>()?, options.offset.unwrap_or(0));
        let authority = CertificateAuthority::create(&inventory.authority_name())?;
        let (key, certificate) = (authority.private_key(), authority.certificate().to_owned());
        let mut cluster =
            Cluster { directory: options.dir.clone(), inventory, authority, files: Vec::new() };
        cluster.add_file(OPERATOR, AUTHORITY_KEY, key, Kind::Secret);
        cluster.add_file(OPERATOR, AUTHORITY, certificate, Kind::Public);
        Ok(cluster)
    }

    fn load(directory: &Path) -> Result<Cluster, String> {
        let operator = directory.join(OPERATOR);
        let path = operator.join(INVENTORY);
        let text = read(&path).map_err(|why| format!("{why}; use --dir as for quorate init"))?;
        let inventory =
            Inventory::parse(&text).map_err(|why| format!("{}: {why}", path.display()))?;
        let (certificate, key) = (operator.join(AUTHORITY), operator.join(AUTHORITY_KEY));
        let name = inventory.authority_name();
        let authority = CertificateAuthority::load(&name, read(&certificate)?, &read(&key)?)?;
        Ok(Cluster { directory: directory.to_owned(), inventory, authority, files: Vec::new() })
    }

    fn plan(&mut self, binary: &dyn Binary, options: &InitOptions) -> Result<(), String> {
        self.inventory.add_names(&options.san)?;
        if options.renew {
            for host in self.inventory.hosts.clone() {
                self.plan_certificate(&host, options.days)?;
            }
        } else if options.remove {
            options.hosts.iter().try_for_each(|it| self.inventory.remove_host(it).map(drop))?;
            self.plan_lists();
        } else {
            self.plan_hosts(binary, options)?;
            self.plan_lists();
        }
        let operator = std::path::absolute(self.directory.join(OPERATOR));
        let operator =
            operator.map_err(|error| format!("{}: {error}", self.directory.display()))?;
        let variables = texts::client_variables(&self.inventory, &operator);
        self.add_file(OPERATOR, "env", variables, Kind::Public);
        let profile = texts::aws_config(&self.inventory, &operator);
        self.add_file(OPERATOR, AWS_CONFIG, profile, Kind::Public);
        self.add_file(OPERATOR, INVENTORY, self.inventory.to_json(), Kind::Public);
        Ok(())
    }

    fn plan_hosts(&mut self, binary: &dyn Binary, options: &InitOptions) -> Result<(), String> {
        if let Some(data_dir) = &options.data_dir {
            if !data_dir.starts_with('/') {
                return Err(format!("--data-dir is {data_dir:?}; it must be an absolute path"));
            }
            self.inventory.data_dir = Some(data_dir.clone());
        }
        let password = match options.add {
            true => read(&self.directory.join(OPERATOR).join(PASSWORD)),
            false => random_text::<16>().map(|password| password + "\n"),
        }?;
        if !options.add {
            self.add_file(OPERATOR, PASSWORD, password.clone(), Kind::Secret);
        }
        let mut added = Vec::new();
        for given in &options.hosts {
            let Keys { private, public } = Keys::generate()?;
            added.push((self.inventory.add_host(given, public, !options.add)?, private));
        }
        for (host, key) in added {
            let folder = self.directory.join(&host.name);
            if folder.symlink_metadata().is_ok() {
                return Err(format!(
                    "{} exists, and init never overwrites keys: delete it if its node was removed, \
                     or choose another NAME=HOST",
                    folder.display()
                ));
            }
            let protocols = binary.protocols();
            let settings = texts::settings(&self.inventory, &host, &protocols);
            Settings::from_file(&settings, SETTINGS, &protocols)?.resolve()?;
            self.add_file(&host.name, KEY, key, Kind::Secret);
            self.add_file(&host.name, PASSWORD, password.clone(), Kind::Secret);
            self.add_file(&host.name, SETTINGS, settings, Kind::Public);
            let authority = self.authority.certificate().to_owned();
            self.add_file(&host.name, AUTHORITY, authority, Kind::Public);
            self.plan_certificate(&host, options.days)?;
        }
        Ok(())
    }

    /// Updates `initial-cluster` in the folders that exist. A node that has lost its disk asks the
    /// listed hosts, and would found a new cluster if all of those were empty too.
    fn plan_lists(&mut self) {
        for host in self.inventory.hosts.clone() {
            let old = read(&self.directory.join(&host.name).join(SETTINGS)).unwrap_or_default();
            if let Some(new) = texts::with_current_list(&self.inventory, &old) {
                self.add_file(&host.name, SETTINGS, new, Kind::Public);
            }
        }
    }

    /// Needs only the public key, so the host's folder may have been moved away.
    fn plan_certificate(&mut self, host: &Host, days: u32) -> Result<(), String> {
        let hosts = &self.inventory.certified_names(host);
        let subject = Subject { name: &host.name, hosts, public_key: &host.public_key, days };
        self.add_file(&host.name, CERTIFICATE, self.authority.issue(&subject)?, Kind::Public);
        Ok(())
    }

    fn add_file(&mut self, folder: &str, name: &str, text: String, kind: Kind) {
        self.files.push(Planned { path: self.directory.join(folder).join(name), text, kind });
    }
}

/// A public file is replaced in one step, since a node may be reading it.
fn write(Planned { path, text, kind }: &Planned) -> Result<(), String> {
    let write = || {
        let folder = path.parent().expect("it was joined to one");
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        let mut options = OpenOptions::new();
        let written = match kind {
            Kind::Secret => {
                options.create_new(true).mode(0o600);
                path.clone()
            }
            Kind::Public => {
                options.create(true).truncate(true).mode(0o644);
                path.with_extension("new")
            }
        };
        let mut file = options.write(true).open(&written)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(written, path)
    };
    write().map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn read(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// So many random bytes, in hexadecimal: no URL or shell needs it quoted.
fn random_text<const BYTES: usize>() -> Result<String, String> {
    let bytes = node::random_bytes::<BYTES>();
    let bytes = bytes.map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
    Ok(bytes.map(|byte| format!("{byte:02x}")).concat())
}
