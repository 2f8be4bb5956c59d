//! `quorate dev --from` and `quorate thaw`: restores a frozen clone, and ends the freeze.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use local_cluster::clone_directory::{NewClone, member_directory};
use local_cluster::member_process::MemberSpec;
use node::{DataDirectory, NodeConfig, Refounding, Settings, random_bytes};

use super::restore::{archive_at, restore_into};
use super::snapshot::warn_of_flaws;
use super::{Binary, Failure, on_one_thread, say};
use crate::arguments::{Contact, DevOptions};

/// Fills the directory of `dev` with a clone.
pub(super) fn restore(
    binary: &dyn Binary,
    from: &Path,
    options: &DevOptions,
) -> Result<(), Failure> {
    let DevOptions { data_dir, source, only, .. } = options;
    // The source's ports are known only after a restore. They seldom lie among those of clones.
    let mut avoided = BTreeSet::new();
    loop {
        let clone = NewClone::begin(data_dir, &avoided).map_err(Failure::Usage)?;
        let (name, peer) = (&clone.member.name, &clone.member.addresses.peer);
        let founders = [(name.clone(), peer.clone())];
        let config = config_of(name, member_directory(data_dir), &founders, &new_token()?)?;
        let restored = restore_into(binary, from, source, &config, Refounding::default(), only)?;
        if !clone.uses_any(&restored.former_ports) {
            warn_of_flaws(restored.label.as_ref());
            return clone.finish().map_err(Failure::Failed);
        }
        eprintln!("the chosen ports belong to the source cluster: restoring again with others");
        avoided.extend(restored.former_ports);
    }
}

/// Fills the directories of a command's nodes. Their clocks run on from the time of the backup.
pub(super) fn restore_thawed(
    binary: &dyn Binary,
    from: &Path,
    options: &DevOptions,
    members: &[MemberSpec],
) -> Result<(), Failure> {
    if members.len() > 1 && archive_at(from).is_some() {
        let why = "several nodes need a backup file in --from: quorate snapshot save writes one";
        return Err(Failure::Usage(why.to_owned()));
    }
    let (DevOptions { source, only, .. }, token) = (options, new_token()?);
    let mut label = None;
    for MemberSpec { name, data_dir, initial_cluster, .. } in members {
        let config = config_of(name, data_dir.clone(), initial_cluster, &token)?;
        label = restore_into(binary, from, source, &config, Refounding::default(), only)?.label;
        DataDirectory::thaw(data_dir).map_err(Failure::Failed)?;
    }
    warn_of_flaws(label.as_ref());
    Ok(())
}

/// Clones of one cut get different cluster ids.
fn new_token() -> Result<String, Failure> {
    let unreadable = |error| Failure::Failed(format!("cannot read /dev/urandom: {error}"));
    Ok(format!("clone-{:x}", u64::from_be_bytes(random_bytes().map_err(unreadable)?)))
}

/// `founders` are names with their peer addresses.
fn config_of(
    name: &str,
    data_dir: PathBuf,
    founders: &[(String, String)],
    token: &str,
) -> Result<NodeConfig, Failure> {
    let founders = founders.iter().map(|(name, peer)| format!("{name}={peer}"));
    let settings = Settings {
        name: Some(name.to_owned()),
        data_dir: Some(data_dir),
        initial_cluster: Some(founders.collect::<Vec<_>>().join(",")),
        initial_cluster_token: Some(token.to_owned()),
        ..Settings::default()
    };
    let mut config = settings.resolve().map_err(Failure::Failed)?;
    config.is_clone = true;
    Ok(config)
}

pub(super) fn thaw(contact: &Contact) -> Result<(), Failure> {
    let access = contact.access.access()?;
    say(match on_one_thread(admin::clones::thaw(&access, &contact.endpoints))? {
        true => "thawed: retention, expiry and timers run",
        false => "this cluster is not frozen",
    });
    Ok(())
}
