//! `quorate shards`, `drain` and `revive`: which members keep what.

use std::io::IsTerminal;

use admin::revival::{Revival, TornCommits};
use admin::shard_lists;

use super::{Failure, on_one_thread, say};
use crate::arguments::{DrainOptions, ReviveOptions, ShardsOptions};

pub(super) fn list(options: &ShardsOptions) -> Result<(), Failure> {
    let (access, endpoints) = (options.contact.access.access()?, &options.contact.endpoints);
    let groups = on_one_thread(shard_lists::groups(&access, endpoints))?;
    let text = match options.json {
        true => shard_lists::to_json(&groups),
        false => shard_lists::show(&groups),
    };
    say(text.trim_end());
    // Scripts read the table, so only a person at a terminal gets this line.
    if !options.json && std::io::stdout().is_terminal() {
        shard_lists::legend(&groups).into_iter().for_each(say);
    }
    Ok(())
}

/// Returns once the member leads nothing and votes nowhere without need.
pub(super) fn drain(options: &DrainOptions) -> Result<(), Failure> {
    let (access, endpoints) = (options.contact.access.access()?, &options.contact.endpoints);
    let member = &options.member;
    if options.end {
        on_one_thread(shard_lists::end_draining(&access, endpoints, member))?;
        say(format!("{member} takes its share again"));
        return Ok(());
    }
    let left = on_one_thread(shard_lists::drain(&access, endpoints, member))?;
    say(match left {
        0 => format!("{member} is drained: it leads nothing, and can stop or be removed"),
        left => format!(
            "{member} leads nothing; it still votes in {left} groups of topics and tables, since \
             there are too few other nodes"
        ),
    });
    Ok(())
}

/// Returns once the groups have leaders and are repaired.
pub(super) fn revive(options: &ReviveOptions) -> Result<(), Failure> {
    let (access, endpoints) = (options.contact.access.access()?, &options.contact.endpoints);
    let torn = match (options.keep_commits, options.roll_back) {
        (true, _) => TornCommits::Keep,
        (_, true) => TornCommits::RollBack,
        _ => TornCommits::Ask,
    };
    let (group, is_dry_run) = (options.group, options.dry_run);
    let revival =
        Revival { access: &access, endpoints, group, torn, is_dry_run, say: &|line| say(line) };
    on_one_thread(revival.run())
}
