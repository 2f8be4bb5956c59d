//! `quorate compact`, `defrag` and `disarm`: give back the space of old versions of keys.

use admin::key_history::{self, Maintenance};

use crate::arguments::{CompactOptions, Contact};
use crate::commands::{Failure, at_cluster, say};

pub(in crate::commands) fn compact(options: &CompactOptions) -> Result<(), Failure> {
    let revision = at_cluster(&options.contact, async |cluster| {
        Ok(key_history::compact(cluster, options.revision).await?)
    })?;
    say(format!("the history before revision {revision} is compacted"));
    Ok(())
}

/// Goes on with the others if a member fails.
pub(in crate::commands) fn at_each_member(
    contact: &Contact,
    maintenance: Maintenance,
) -> Result<(), Failure> {
    let done = match maintenance {
        Maintenance::Defragment => "defragmented",
        Maintenance::Disarm => "disarmed",
    };
    let mut result = Ok(());
    at_cluster(contact, async |cluster| {
        let each =
            key_history::at_each_member(cluster, maintenance, |name, outcome| match outcome {
                Ok(()) => say(format!("{done} {name}")),
                Err(error) => {
                    eprintln!("quorate: {name}: {error}");
                    result = Err(Failure::Told);
                }
            });
        Ok(each.await?)
    })?;
    result
}
