//! `quorate slots`: which group has which slots of Redis Cluster, and moves of them.

use admin::slot_lists::{self, SlotContact};

use crate::arguments::{SlotTask, SlotsOptions};
use crate::commands::{Failure, on_one_thread, say};

pub(in crate::commands) fn run(options: &SlotsOptions) -> Result<(), Failure> {
    let access = options.contact.access.access()?;
    let open = SlotContact::open(&access, &options.contact.endpoints, &options.redis_cluster);
    say(on_one_thread(async {
        match &options.task {
            None if options.json => Ok(slot_lists::to_json(&open.await?.report().await?)),
            None => Ok(slot_lists::show(&open.await?.report().await?)),
            Some(SlotTask::Move { slots, to_group }) => {
                let wrong = || format!("slots are written FIRST-LAST, such as 0-63, not {slots}");
                let (first, last) = slot_lists::run(slots).ok_or_else(wrong)?;
                open.await?.move_slots(first, last, *to_group).await?;
                Ok(format!("slots {first}-{last} are in group {to_group}"))
            }
            Some(SlotTask::ForgetLosses) => {
                open.await?.forget_losses().await?;
                Ok::<_, String>("lost slots are no longer reported".to_owned())
            }
        }
    })?);
    Ok(())
}
