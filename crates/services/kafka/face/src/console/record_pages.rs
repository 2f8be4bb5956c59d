//! Pages of a topic's records, as a consumer of committed transactions would get them.

use crate::limits::{SHOWN_FETCH_BYTES, SHOWN_HEADER_BYTES, SHOWN_HEADERS};
use cluster::{PartitionPlace, Topic};
use node::data_page::{
    DataPage, PAGE_ROWS, check_read, contains, excerpt, excerpt_of, unavailable,
};
use node::{NodeHandle, Question, ReportError};
use serde_json::{Value, json};
use store::{Caller, StoreFailure};
use topics::{BatchContents, BatchHeader, Reader, RecordContents};

/// Answers `topics.names?contains=&from=`: the topics that the caller may read.
pub(super) fn names(
    node: &NodeHandle,
    question: &Question,
    caller: Option<&Caller>,
) -> Result<Value, ReportError> {
    let wanted: String = question.optional("contains")?.unwrap_or_default();
    let from: String = question.optional("from")?.unwrap_or_default();
    let mut topics = node.cluster().and_then(|core| core.topics()).map_err(unavailable)?;
    topics.retain(|topic| check_read(node, caller, &format!("topic:{}", topic.name)).is_ok());
    topics.sort_by(|one, other| one.name.cmp(&other.name));
    let mut page = DataPage::begin();
    for topic in topics.into_iter().filter(|topic| topic.name >= from) {
        if page.is_full() {
            return Ok(page.end(Some(topic.name)));
        }
        if topic.name.contains(&wanted) {
            page.push(json!({ "name": topic.name, "partitions": topic.partitions.len() }));
        } else {
            page.pass(1);
        }
    }
    Ok(page.end(None))
}

/// Answers `topics.records?topic=&partition=&offset=&contains=&from=`. With nothing but the topic,
/// these are the newest records of each partition. Otherwise partitions are read one after another,
/// from the offset on.
pub(super) fn records(
    node: &NodeHandle,
    question: &Question,
    caller: Option<&Caller>,
) -> Result<Value, ReportError> {
    let name: String = question.required("topic")?;
    check_read(node, caller, &format!("topic:{name}"))?;
    let topic = node.cluster().and_then(|core| core.topic_named(&name)).map_err(unavailable)?;
    let topic = topic.ok_or_else(|| ReportError::Invalid(format!("there is no topic {name}")))?;
    let (only, offset) = (question.optional("partition")?, question.optional::<u64>("offset")?);
    if let Some(index) = only.filter(|index| *index >= topic.partitions.len()) {
        return Err(ReportError::Invalid(format!("topic {name} has no partition {index}")));
    }
    let wanted: String = question.optional("contains")?.unwrap_or_default();
    let mut search = Search { node, wanted: &wanted, page: DataPage::begin() };
    if only.is_none() && offset.is_none() && wanted.is_empty() {
        return search.newest(&topic).map_err(unavailable);
    }
    let offset = offset.unwrap_or(0);
    let (first, resumed) = match question.optional::<String>("from")? {
        Some(from) => position(&from)?,
        None => (only.unwrap_or(0), offset),
    };
    let places = topic.partitions.iter().enumerate().skip(first);
    for (index, place) in places.filter(|(index, _)| only.is_none_or(|only| only == *index)) {
        let from = Start::Offset(if index == first { resumed } else { offset });
        if let Some(next) = search.read(index, *place, from).map_err(unavailable)? {
            return Ok(search.page.end(Some(format!("{index}:{next}"))));
        }
    }
    Ok(search.page.end(None))
}

fn position(text: &str) -> Result<(usize, u64), ReportError> {
    let read = |(index, offset): (&str, &str)| Some((index.parse().ok()?, offset.parse().ok()?));
    let position = text.split_once(':').and_then(read);
    position.ok_or_else(|| ReportError::Invalid(format!("{text:?} is not PARTITION:OFFSET")))
}

#[derive(Clone, Copy)]
enum Start {
    Offset(u64),
    /// So many offsets before the end.
    Last(u64),
}

struct Search<'a> {
    node: &'a NodeHandle,
    wanted: &'a str,
    page: DataPage,
}

impl Search<'_> {
    fn newest(mut self, topic: &Topic) -> Result<Value, StoreFailure> {
        let each = (PAGE_ROWS / topic.partitions.len().max(1)).max(1) as u64;
        let mut whole = 0;
        for (index, place) in topic.partitions.iter().enumerate() {
            if self.read(index, *place, Start::Last(each))?.is_some() {
                break;
            }
            whole += 1;
        }
        let mut page = self.page.end(None);
        page["newest"] = json!({ "read": whole, "partitions": topic.partitions.len() });
        Ok(page)
    }

    /// Adds records of a partition. Returns the offset that is left to the next page.
    fn read(
        &mut self,
        index: usize,
        place: PartitionPlace,
        start: Start,
    ) -> Result<Option<u64>, StoreFailure> {
        let reader = Reader::open(self.node.engine(), place.group)?;
        let state = reader.partition(place.id)?;
        let end = state.last_stable_offset();
        let mut next = state.start.max(match start {
            Start::Offset(offset) => offset,
            Start::Last(count) => end.saturating_sub(count),
        });
        while next < end {
            let batches = reader.fetch(place.id, next, end, SHOWN_FETCH_BYTES)?.batches;
            if batches.is_empty() {
                break;
            }
            for batch in &batches {
                if self.page.is_full() {
                    return Ok(Some(next));
                }
                let Ok(header) = BatchHeader::read(batch) else { return Ok(None) };
                let after = header.last_offset() + 1;
                if !is_committed(&reader, place.id, &header)? {
                    self.page.pass(header.records.into());
                } else if let Some(left) = self.add(index, batch, header, next) {
                    return Ok(Some(left));
                }
                next = after;
            }
        }
        Ok(None)
    }

    /// Adds the records of a batch from an offset on. Returns the first one that does not fit.
    fn add(&mut self, index: usize, batch: &[u8], header: BatchHeader, from: u64) -> Option<u64> {
        let (offset, time_ms) = (header.base_offset, header.max_timestamp);
        let contents = match BatchContents::of(batch, header) {
            Ok(contents) => contents,
            Err(why) => {
                let unreadable = format!("This batch cannot be shown: {why}");
                let mut row = json!({ "partition": index, "offset": offset, "time_ms": time_ms });
                row["unreadable"] = unreadable.into();
                self.page.push(row);
                return None;
            }
        };
        for record in contents.records().filter(|record| record.offset >= from) {
            if self.page.is_full() {
                return Some(record.offset);
            }
            let fields = [record.key, record.value].map(Option::unwrap_or_default);
            if fields.iter().any(|field| contains(field, self.wanted)) {
                self.page.push(row(index, &record));
            } else {
                self.page.pass(1);
            }
        }
        None
    }
}

/// Whether consumers get a batch below the last stable offset.
fn is_committed(
    reader: &Reader,
    partition: u64,
    header: &BatchHeader,
) -> Result<bool, StoreFailure> {
    if header.is_control() || !header.is_transactional() {
        return Ok(!header.is_control());
    }
    let aborted = reader.aborted(partition, header.base_offset, header.last_offset() + 1)?;
    Ok(aborted.iter().all(|(producer, _)| *producer != header.producer_id))
}

fn row(partition: usize, record: &RecordContents<'_>) -> Value {
    let short = |text: &[u8]| excerpt_of(&text[..text.len().min(SHOWN_HEADER_BYTES)], text.len());
    let headers = record.headers().take(SHOWN_HEADERS);
    let headers = headers.map(|(name, value)| json!([short(name), value.map(short)]));
    json!({
        "partition": partition,
        "offset": record.offset,
        "time_ms": record.timestamp_ms,
        "key": record.key.map(excerpt),
        "value": record.value.map(excerpt),
        "headers": headers.collect::<Vec<_>>(),
    })
}
