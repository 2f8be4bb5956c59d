//! `quorate replicas`: shows or changes the replication factor.

use admin::replication;

use super::{Failure, at_cluster, say};
use crate::arguments::ReplicasOptions;

pub(super) fn run(options: &ReplicasOptions) -> Result<(), Failure> {
    at_cluster(&options.contact, async |cluster| {
        if let Some(factor) = options.factor {
            replication::set(cluster, factor).await?;
            if !options.no_wait {
                return Ok(replication::wait(cluster, factor, say).await?);
            }
        }
        say(replication::progress(cluster).await?);
        Ok(())
    })
}
