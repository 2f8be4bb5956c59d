//! Decides when the partitions of compacted topics are compacted, by the settings that Kafka has
//! for that. Each node does it for the groups that it leads.
//!
//! Not here: the compaction itself, which every member does (`topics`).

use crate::directory::Directory;
use crate::limits::CALL_TIMEOUT;
use crate::settings::topic_settings::Settings;
use clocks::GroupId;
use node::NodeHandle;
use replica::RequestError;
use std::collections::BTreeMap;
use store::StoreFailure;
use topics::{BatchHeader, Command, Compaction, Reader};

/// Partitions in one command.
const PARTITIONS_AT_ONCE: usize = 1000;

/// Orders the compactions that are due.
pub(crate) async fn compact(
    node: &NodeHandle,
    (directory, defaults): (&Directory, &BTreeMap<String, String>),
    led: impl Fn(GroupId) -> bool,
    at_ms: i64,
) -> Result<(), RequestError> {
    // A state that cannot be read stops the node by itself.
    for (group, compactions) in due(node, (directory, defaults), led, at_ms).unwrap_or_default() {
        for compactions in compactions.chunks(PARTITIONS_AT_ONCE) {
            let command = Command::Compact { compactions: compactions.to_vec(), at_ms };
            node.write(group, command, CALL_TIMEOUT).await?;
        }
    }
    Ok(())
}

fn due(
    node: &NodeHandle,
    (directory, defaults): (&Directory, &BTreeMap<String, String>),
    led: impl Fn(GroupId) -> bool,
    now_ms: i64,
) -> Result<BTreeMap<GroupId, Vec<Compaction>>, StoreFailure> {
    let mut due: BTreeMap<GroupId, Vec<Compaction>> = BTreeMap::new();
    for topic in directory.topics() {
        let settings = Settings::of(topic, defaults);
        if !settings.compacts {
            continue;
        }
        for place in topic.partitions.iter().filter(|place| led(place.group)) {
            let reader = Reader::open(node.engine(), place.group)?;
            if let Some(until) = end(&reader, place.id, &settings, now_ms)? {
                let delete_retention_ms = settings.delete_retention_ms;
                let compaction = Compaction { partition: place.id, until, delete_retention_ms };
                due.entry(place.group).or_default().push(compaction);
            }
        }
    }
    Ok(due)
}

/// The offset up to which a partition should be compacted now.
fn end(
    reader: &Reader,
    id: u64,
    settings: &Settings,
    now_ms: i64,
) -> Result<Option<u64>, StoreFailure> {
    let partition = reader.partition(id)?;
    // The last batch stays, so that a reader always reaches the end.
    let Some(last) = reader.last_batch(id)? else { return Ok(None) };
    let mut until = last.min(partition.last_stable_offset());
    if settings.min_compaction_lag_ms > 0 {
        let youngest = now_ms.saturating_sub(settings.min_compaction_lag_ms);
        let young = reader.batch_since(id, &partition, youngest)?;
        let young = young.and_then(|batch| BatchHeader::read(&batch).ok());
        until = young.map_or(until, |young| until.min(young.base_offset));
    }
    let done = partition.compacted_until.max(partition.start);
    if until <= done || reader.is_compacting(id)? {
        return Ok(None);
    }
    let oldest = reader.fetch(id, done, until, 1)?.batches.into_iter().next();
    let oldest = oldest.and_then(|batch| BatchHeader::read(&batch).ok());
    let latest = now_ms.saturating_sub(settings.max_compaction_lag_ms);
    let is_late = oldest.is_some_and(|oldest| oldest.max_timestamp < latest);
    let (new, all) =
        (reader.bytes_since(id, &partition, done)?, reader.held_bytes(id, &partition)?);
    let is_dirty = new as f64 >= settings.min_dirty_ratio * all as f64;
    Ok((is_late || is_dirty).then_some(until))
}
