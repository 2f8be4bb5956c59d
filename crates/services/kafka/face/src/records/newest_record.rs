//! Finds the newest record of a partition, wherever it is: producers choose the times.

use cluster::PartitionPlace;
use store::StoreFailure;
use topics::{BatchHeader, Partition, Reader};

/// Segments that are listed at once, and bytes of batches that are looked at together.
const SEGMENTS_AT_ONCE: usize = 1024;
const BYTES_AT_ONCE: usize = 1 << 20;

/// The newest timestamp of all records. `None` if there are none.
pub(crate) fn newest_time(
    reader: &Reader,
    place: PartitionPlace,
    partition: &Partition,
) -> Result<Option<i64>, StoreFailure> {
    let mut segments = Vec::new();
    let mut from = partition.start;
    loop {
        let closed = reader.segments(place.id, from, SEGMENTS_AT_ONCE)?;
        if closed.is_empty() {
            break;
        }
        for segment in closed {
            segments.push((segment.max_timestamp, from, segment.end));
            from = segment.end;
        }
    }
    segments.push((partition.newest_timestamp(), from, partition.end));
    segments.sort_unstable_by(|one, other| other.cmp(one));
    let mut newest = None;
    for (at_most, from, end) in segments {
        // The times of markers and of deleted records count in the index.
        if newest.is_some_and(|newest| newest >= at_most) {
            break;
        }
        newest = newest.max(newest_between(reader, place.id, (from, end))?);
    }
    Ok(newest)
}

fn newest_between(
    reader: &Reader,
    partition: u64,
    (mut from, end): (u64, u64),
) -> Result<Option<i64>, StoreFailure> {
    let mut newest = None;
    while from < end {
        let batches = reader.fetch(partition, from, end, BYTES_AT_ONCE)?.batches;
        let last = batches.last().and_then(|batch| BatchHeader::read(batch).ok());
        let Some(last) = last else { break };
        from = last.last_offset() + 1;
        newest = newest.max(batches.iter().filter_map(|batch| newest_of(batch)).max());
    }
    Ok(newest)
}

/// The newest time of a batch's records. Older releases stored batches that do not say it.
fn newest_of(batch: &[u8]) -> Option<i64> {
    let header = BatchHeader::read(batch).ok().filter(|header| !header.is_control())?;
    match header.max_timestamp {
        ..0 => topics::check_records(batch).ok()?.map(|times| times.newest),
        newest => Some(newest),
    }
}
