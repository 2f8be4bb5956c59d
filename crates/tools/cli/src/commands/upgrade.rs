//! `quorate upgrade`: ends the time in which an upgrade can be rolled back.

use admin::upgrades;

use super::{Failure, on_one_thread, say};
use crate::arguments::{UpgradeOptions, UpgradeTask};

pub(super) fn run(options: &UpgradeOptions) -> Result<(), Failure> {
    let UpgradeTask::Finalize(contact) = &options.task;
    let access = contact.access.access()?;
    let levels = on_one_thread(upgrades::finalize(&access, &contact.endpoints))?;
    let (before, after) = (levels.previous_level, levels.level);
    say(match before == after {
        true => format!("feature level {after} is in force already"),
        false => format!("finalized: the feature level rose from {before} to {after}"),
    });
    Ok(())
}
