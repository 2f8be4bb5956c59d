//! `quorate dev --from` and `quorate thaw`: restores a frozen clone, and ends the freeze.

use std::collections::BTreeSet;
use std::path::Path;

use local_cluster::clone_directory::{NewClone, member_directory};
use node::{NodeConfig, Refounding, Settings, random_bytes};

use super::restore::restore_into;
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
        let config = config_of(&clone, data_dir).map_err(Failure::Failed)?;
        let restored = restore_into(binary, from, source, &config, Refounding::default(), only)?;
        if !clone.uses_any(&restored.former_ports) {
            warn_of_flaws(restored.label.as_ref());
            return clone.finish().map_err(Failure::Failed);
        }
        eprintln!("the chosen ports belong to the source cluster: restoring again with others");
        avoided.extend(restored.former_ports);
    }
}

fn config_of(clone: &NewClone, data_dir: &Path) -> Result<NodeConfig, String> {
    let (name, peer) = (&clone.member.name, &clone.member.addresses.peer);
    // Clones of one cut get different cluster ids.
    let token = random_bytes().map_err(|error| format!("cannot read /dev/urandom: {error}"))?;
    let settings = Settings {
        name: Some(name.clone()),
        data_dir: Some(member_directory(data_dir)),
        initial_cluster: Some(format!("{name}={peer}")),
        initial_cluster_token: Some(format!("clone-{:x}", u64::from_be_bytes(token))),
        ..Settings::default()
    };
    let mut config = settings.resolve()?;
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
