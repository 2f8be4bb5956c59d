//! What members answer on schedules from their own state.

use crate::events::{duration, second_ms, timestamp};
use crate::failure::{Code, Refusal};
use crate::names;
use crate::reads::paging::Paging;
use crate::reads::reading::{ReadError, filter_of, namespace_number as number};
use crate::records::{ParentRecord, ScheduleRecord, Summary};
use crate::schedules::calendar::Calendar;
use crate::schedules::catch_up_ms;
use crate::schedules::cron::spelled_out;
use crate::search::attributes::payload;
use bytes::Bytes;
use prost::Message;
use store::after_prefix;
use structures::limits::READ_FUEL;
use structures::{Reader, frame};
use temporal_api::common::v1::Payload;
use temporal_api::enums::v1::IndexedValueType;
use temporal_api::schedule::v1::schedule_action::Action;
use temporal_api::schedule::v1::{Schedule, ScheduleInfo, ScheduleListEntry, ScheduleListInfo};
use temporal_api::workflowservice::v1::{
    DescribeScheduleResponse, ListScheduleMatchingTimesRequest, ListScheduleMatchingTimesResponse,
};

/// Times that a description shows.
const FUTURE: usize = 10;
/// Times that a caller gets at once.
const MATCHING_MAX: usize = 1000;

type Result<T> = std::result::Result<T, ReadError>;

fn decode(reader: &Reader, record: Bytes) -> Result<ScheduleRecord> {
    ScheduleRecord::decode(record).map_err(|_| reader.corrupt("a schedule").into())
}

fn find(reader: &Reader, namespace: &str, id: &str) -> Result<ScheduleRecord> {
    let name = names::schedule(number(reader, namespace)?, id);
    let Some(record) = reader.get(&name)? else {
        return Err(ReadError::Refused(Refusal::new(Code::NotFound, "schedule not found")));
    };
    decode(reader, record)
}

fn future(record: &ScheduleRecord, schedule: &Schedule) -> Vec<prost_types::Timestamp> {
    let Some(Ok(calendar)) = schedule.spec.as_ref().map(Calendar::new) else { return Vec::new() };
    let times = calendar.times(record.fired_until_ms).take(FUTURE);
    times.filter_map(timestamp).collect()
}

/// A schedule, and what it has done.
///
/// # Errors
/// If there is no such schedule.
pub fn describe(reader: &Reader, namespace: &str, id: &str) -> Result<DescribeScheduleResponse> {
    let record = find(reader, namespace, id)?;
    let mut schedule = record.schedule.clone().unwrap_or_default();
    schedule.spec = schedule.spec.map(spelled_out);
    let policies = schedule.policies.get_or_insert_default();
    policies.catchup_window = duration(catch_up_ms(policies));
    let info = ScheduleInfo {
        action_count: record.actions as i64,
        missed_catchup_window: record.missed as i64,
        overlap_skipped: record.skipped as i64,
        buffer_dropped: record.dropped as i64,
        buffer_size: record.waiting.len() as i64,
        running_workflows: record.running.iter().map(ParentRecord::execution).collect(),
        recent_actions: record.recent.clone(),
        future_action_times: future(&record, &schedule),
        create_time: timestamp(record.created_ms),
        update_time: timestamp(record.updated_ms),
        ..ScheduleInfo::default()
    };
    Ok(DescribeScheduleResponse {
        schedule: Some(schedule),
        info: Some(info),
        memo: Some(record.memo.unwrap_or_default()),
        search_attributes: record.search_attributes.filter(|all| !all.indexed_fields.is_empty()),
        conflict_token: record.version.to_be_bytes().to_vec().into(),
    })
}

/// A schedule as filters see it: with its own attributes, its id, and whether it is paused.
fn filtered(id: &str, record: &ScheduleRecord) -> Summary {
    let state = record.schedule.as_ref().and_then(|schedule| schedule.state.as_ref());
    let is_paused = state.is_some_and(|state| state.paused);
    let mut attributes = record.search_attributes.clone().unwrap_or_default();
    let paused = Payload { data: is_paused.to_string().into(), ..Payload::default() };
    attributes.indexed_fields.insert("TemporalSchedulePaused".to_owned(), paused);
    attributes
        .indexed_fields
        .insert("ScheduleId".to_owned(), payload(id, IndexedValueType::Keyword));
    Summary { search_attributes: Some(attributes), ..Summary::default() }
}

/// Schedules that a filter takes, in the order of their ids. `from` is empty or what the last call
/// returned; so is the end. A page can be shorter although there are more.
///
/// # Errors
/// If there is no such namespace, or the filter is wrong.
pub fn list(
    reader: &Reader,
    namespace: &str,
    filter: &str,
    (from, count): (&Bytes, usize),
) -> Result<(Vec<ScheduleListEntry>, Bytes)> {
    let filter = filter_of(filter)?.0;
    let prefix = names::schedules(number(reader, namespace)?);
    let from = if from.starts_with(&prefix) { from.clone() } else { prefix.clone() };
    let mut page = Paging::new(count);
    for pair in reader.scan(&from, &after_prefix(&prefix)) {
        let (name, record) = pair?;
        if !page.goes_on() {
            return Ok((page.entries, name));
        }
        let record = decode(reader, record)?;
        let id = String::from_utf8_lossy(&name[prefix.len()..]).into_owned();
        if !filter.takes(0, &filtered(&id, &record)) {
            continue;
        }
        let schedule = record.schedule.clone().unwrap_or_default();
        let state = schedule.state.clone().unwrap_or_default();
        let workflow_type = match schedule.action.clone().unwrap_or_default().action {
            Some(Action::StartWorkflow(info)) => info.workflow_type,
            None => None,
        };
        let info = ScheduleListInfo {
            future_action_times: future(&record, &schedule),
            spec: schedule.spec.map(spelled_out),
            workflow_type,
            notes: state.notes,
            paused: state.paused,
            recent_actions: record.recent,
            ..ScheduleListInfo::default()
        };
        let entry = ScheduleListEntry {
            schedule_id: id,
            memo: record.memo,
            search_attributes: record.search_attributes,
            info: Some(info),
        };
        if !page.takes(entry) {
            return Ok((page.entries, name));
        }
    }
    Ok((page.entries, Bytes::new()))
}

/// How many schedules a filter takes.
///
/// # Errors
/// As [`list`].
pub fn count(reader: &Reader, namespace: &str, filter: &str) -> Result<u64> {
    let (filter, group) = filter_of(filter)?;
    if group.is_some() {
        let text = "'GROUP BY' clause is not supported for schedules";
        return Err(ReadError::Refused(Refusal::new(Code::InvalidArgument, text)));
    }
    let prefix = names::schedules(number(reader, namespace)?);
    let mut count = 0;
    for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
        let (name, record) = pair?;
        // Only time limits a count.
        frame::grant(READ_FUEL);
        let id = String::from_utf8_lossy(&name[prefix.len()..]);
        count += u64::from(filter.takes(0, &filtered(&id, &decode(reader, record)?)));
    }
    Ok(count)
}

/// When a schedule would fire within a time.
///
/// # Errors
/// If there is no such schedule.
pub fn matching_times(
    reader: &Reader,
    request: &ListScheduleMatchingTimesRequest,
) -> Result<ListScheduleMatchingTimesResponse> {
    let record = find(reader, &request.namespace, &request.schedule_id)?;
    let spec = record.schedule.unwrap_or_default().spec.unwrap_or_default();
    let refused = |why: String| ReadError::Refused(Refusal::new(Code::InvalidArgument, why));
    let calendar = Calendar::new(&spec).map_err(refused)?;
    let from = second_ms(request.start_time.as_ref());
    let to = second_ms(request.end_time.as_ref());
    let (mut after_ms, mut times) = (from.saturating_sub(1), Vec::new());
    while times.len() < MATCHING_MAX
        && let Some(next_ms) = calendar.next_until(after_ms, to).map_err(refused)?
    {
        times.extend(timestamp(next_ms));
        after_ms = next_ms;
    }
    Ok(ListScheduleMatchingTimesResponse { start_time: times })
}
