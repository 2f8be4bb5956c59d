//! Retention: finds the records that are too old, or too many, for the settings of their topic.
//!
//! Whole segments are judged by their index. In the first one that stays, the batches are read: a
//! quiet partition may take years to fill it. Not here: the deletion (`maintenance`).

use crate::directory::Directory;
use crate::settings::topic_settings::Settings;
use clocks::GroupId;
use node::NodeHandle;
use std::collections::BTreeMap;
use store::StoreFailure;
use topics::{BatchHeader, Partition, Reader};

/// Segments of one partition that are deleted in one round.
const SEGMENTS_AT_ONCE: usize = 4096;
/// Bytes of one partition's batches that are read in one round.
const BATCH_BYTES_AT_ONCE: usize = 1 << 20;

/// The first batches that were kept in the last round, by partition. They are not read again until
/// they are old.
#[derive(Default)]
pub(crate) struct Retention(BTreeMap<u64, FirstBatch>);

#[derive(Clone, Copy)]
struct FirstBatch {
    offset: u64,
    /// Of its newest record.
    timestamp_ms: i64,
}

impl Retention {
    /// Where partitions led here are to begin. `defaults` are settings of topics.
    pub(crate) fn expired(
        &mut self,
        node: &NodeHandle,
        directory: &Directory,
        defaults: &BTreeMap<String, String>,
        led: impl Fn(GroupId) -> bool,
        now_ms: i64,
    ) -> Result<BTreeMap<GroupId, Vec<(u64, u64)>>, StoreFailure> {
        let mut starts: BTreeMap<GroupId, Vec<(u64, u64)>> = BTreeMap::new();
        let mut readers: BTreeMap<GroupId, Reader> = BTreeMap::new();
        let known = std::mem::take(&mut self.0);
        for topic in directory.topics() {
            let settings = Settings::of(topic, defaults);
            if !settings.deletes {
                continue;
            }
            let kept_since_ms = settings.retention_ms.map(|kept| now_ms.saturating_sub(kept));
            for place in topic.partitions.iter().filter(|place| led(place.group)) {
                let reader = match readers.remove(&place.group) {
                    Some(reader) => reader,
                    None => Reader::open(node.engine(), place.group)?,
                };
                let (id, partition) = (place.id, reader.partition(place.id)?);
                let limits = Limits { kept_since_ms, bytes: settings.retention_bytes };
                let mut start = after_segments(&reader, id, &partition, limits)?;
                if let Some(since_ms) = kept_since_ms.filter(|_| start < partition.end) {
                    let stays = |first: &&FirstBatch| {
                        first.offset == start && first.timestamp_ms >= since_ms
                    };
                    let first = match known.get(&id).filter(stays) {
                        Some(first) => *first,
                        None => first_kept(&reader, id, start, since_ms)?,
                    };
                    start = first.offset;
                    self.0.insert(id, first);
                }
                if start > partition.start {
                    starts.entry(place.group).or_default().push((id, start));
                }
                readers.insert(place.group, reader);
            }
        }
        Ok(starts)
    }
}

/// What a partition keeps. `None` stands for no limit.
#[derive(Clone, Copy)]
struct Limits {
    kept_since_ms: Option<i64>,
    bytes: Option<u64>,
}

/// The offset behind the last segment that is too old, or too much; or else the partition's start.
fn after_segments(
    reader: &Reader,
    id: u64,
    partition: &Partition,
    limits: Limits,
) -> Result<u64, StoreFailure> {
    if partition.start == partition.end {
        return Ok(partition.start);
    }
    let is_old = |newest: i64| limits.kept_since_ms.is_some_and(|since_ms| newest < since_ms);
    // Compaction may have removed a part of the partition and of its segments.
    let held = reader.held_bytes(id, partition)?;
    let segments = reader.segments(id, partition.start, SEGMENTS_AT_ONCE)?;
    let before = segments.first().map_or(0, |first| first.bytes_until - first.bytes);
    let is_too_much = |bytes_until: u64| {
        let left = held.saturating_sub(bytes_until - before);
        limits.bytes.is_some_and(|kept| left >= kept)
    };
    let kept = segments
        .iter()
        .position(|segment| !is_old(segment.max_timestamp) && !is_too_much(segment.bytes_until));
    let gone = &segments[..kept.unwrap_or(segments.len())];
    // The segment under way goes with the others once all of it is too old.
    if kept.is_none() && segments.len() < SEGMENTS_AT_ONCE && is_old(partition.newest_timestamp()) {
        return Ok(partition.end);
    }
    Ok(gone.last().map_or(partition.start, |segment| segment.end))
}

/// Passes the batches from `offset` on whose records are all older than `since_ms`. One without a
/// timestamp goes only with its segment, which knows when it has arrived.
fn first_kept(
    reader: &Reader,
    id: u64,
    mut offset: u64,
    since_ms: i64,
) -> Result<FirstBatch, StoreFailure> {
    for batch in reader.fetch(id, offset, u64::MAX, BATCH_BYTES_AT_ONCE)?.batches {
        let header = BatchHeader::read(&batch).ok().filter(|header| header.max_timestamp >= 0);
        match header {
            Some(header) if header.max_timestamp < since_ms => offset = header.last_offset() + 1,
            Some(header) => return Ok(FirstBatch { offset, timestamp_ms: header.max_timestamp }),
            None => return Ok(FirstBatch { offset, timestamp_ms: i64::MAX }),
        }
    }
    // The next round reads on.
    Ok(FirstBatch { offset, timestamp_ms: i64::MIN })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_node::TestNode;
    use bytes::{BufMut, Bytes};
    use topics::{Append, Command, HEADER_BYTES};

    const DAY_MS: i64 = 24 * 60 * 60 * 1000;

    /// The header of one record without a producer, and padding.
    fn batch(timestamp_ms: i64, bytes: usize) -> Bytes {
        let mut batch = vec![0; 8];
        batch.put_u32((HEADER_BYTES - 12 + bytes) as u32);
        batch.put_slice(&[0, 0, 0, 0, 2]);
        batch.put_bytes(0, 10);
        batch.put_slice(&[timestamp_ms.to_be_bytes(); 2].concat());
        batch.put_bytes(0xff, 14);
        batch.put_u32(1);
        batch.put_bytes(7, bytes);
        batch.into()
    }

    #[tokio::test]
    async fn a_partition_keeps_a_week_however_its_segments_are_filled() {
        // One open segment; then segments of about ten days.
        for bytes in [10, 100_000] {
            let test = TestNode::start().await;
            let place = test.topic.partitions[0];
            let append =
                |day: i64| Append { partition: place.id, batch: batch(day * DAY_MS, bytes) };
            test.write(Command::Append { appends: (0..30).map(append).collect(), at_ms: 0 }).await;
            let directory = test.shared.directories.get(test.handle());
            let mut retention = Retention::default();
            for (day, start) in [
                (7, None),
                (10, Some(3)),
                (10, None),
                (11, Some(4)),
                (32, Some(25)),
                (37, Some(30)),
            ] {
                let expired = retention.expired(
                    test.handle(),
                    &directory,
                    &BTreeMap::new(),
                    |_| true,
                    day * DAY_MS,
                );
                let starts = expired.expect("it is readable").remove(&place.group);
                assert_eq!(starts, start.map(|start| vec![(place.id, start)]), "day {day}");
                test.write(Command::Trim(starts.unwrap_or_default())).await;
            }
        }
    }
}
