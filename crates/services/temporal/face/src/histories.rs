//! Histories: for workers, for people, and for callers who wait for a result.

use crate::limits::{HISTORY_TIME, PAGE_EVENTS};
use crate::refusals;
use crate::shared::Shared;
use bytes::Bytes;
use node::NodeHandle;
use prost::Message;
use std::pin::pin;
use std::sync::Arc;
use structures::Reader;
use temporal_api::enums::v1::HistoryEventFilterType;
use temporal_api::history::v1::{History, HistoryEvent};
use temporal_api::workflowservice::v1::{
    GetWorkflowExecutionHistoryRequest, GetWorkflowExecutionHistoryResponse,
    GetWorkflowExecutionHistoryReverseRequest, GetWorkflowExecutionHistoryReverseResponse,
};
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use workflows::reading::{self, Place};

/// Serves a page of a run's history. With `wait_new_event`, it waits until there is one.
pub(crate) async fn get(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    request: GetWorkflowExecutionHistoryRequest,
    (is_worker, deadline): (bool, Option<Instant>),
) -> Result<Bytes, Status> {
    let until = Instant::now() + HISTORY_TIME;
    let until = deadline.map_or(until, |deadline| deadline.min(until));
    let (count, waits) = (page_events(request.maximum_page_size), request.wait_new_event);
    let only_last = request.history_event_filter_type == HistoryEventFilterType::CloseEvent as i32;
    let find = move |reader: &Reader, place: &Place| {
        let (events, next) = if only_last {
            last(reader, place, waits)?
        } else {
            page(reader, place, count, waits)?
        };
        Ok(Looked {
            has_events: !events.is_empty() || next.is_none(),
            answer: answer(events, next),
        })
    };
    let first = shared.read(node, move |reader: &Reader| {
        let place = if request.next_page_token.is_empty() {
            let execution = request.execution.clone().unwrap_or_default();
            reading::place(reader, &request.namespace, &execution, is_worker)
        } else {
            reading::place_again(reader, &request.namespace, &request.next_page_token)
        };
        let place = place.map_err(refusals::of_read)?;
        Ok((if waits { None } else { Some(find(reader, &place)?) }, place))
    });
    let place = match first.await? {
        (Some(looked), _) => return Ok(looked.answer),
        (None, place) => place,
    };
    let follower = shared.follow(place.run);
    loop {
        // Nothing that happens from here on is missed.
        let mut changed = pin!(follower.changed.notified());
        changed.as_mut().enable();
        let place = place.clone();
        let looked = shared.read_heard(node, move |reader: &Reader| find(reader, &place)).await?;
        if looked.has_events || Instant::now() >= until {
            return Ok(looked.answer);
        }
        let _ = timeout_at(until, changed).await;
    }
}

/// A look at a history.
struct Looked {
    answer: Bytes,
    /// Whether it is of use to a caller that waits.
    has_events: bool,
}

/// Serves a page of a run's history from its end.
pub(crate) fn get_back(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request = GetWorkflowExecutionHistoryReverseRequest::decode(request);
    let request = request.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let place = if request.next_page_token.is_empty() {
        let execution = request.execution.clone().unwrap_or_default();
        let place = reading::place(reader, &request.namespace, &execution, false);
        Place { next_event_id: 0, ..place.map_err(refusals::of_read)? }
    } else {
        reading::place_again(reader, &request.namespace, &request.next_page_token)
            .map_err(refusals::of_read)?
    };
    let count = page_events(request.maximum_page_size);
    let page = reading::events_back(reader, &place, count).map_err(refusals::of_read)?;
    let next = page.has_more.then(|| page.place.encode_to_vec().into());
    let response = GetWorkflowExecutionHistoryReverseResponse {
        history: Some(History { events: page.events }),
        next_page_token: next.unwrap_or_default(),
    };
    Ok(response.encode_to_vec().into())
}

/// How many events a page has, which the client may say.
fn page_events(said: i32) -> usize {
    usize::try_from(said).ok().filter(|count| *count > 0).unwrap_or(PAGE_EVENTS)
}

type Found = (Vec<HistoryEvent>, Option<Place>);

/// The last event, once the run has closed.
fn last(reader: &Reader, place: &Place, waits: bool) -> Result<Found, Status> {
    match reading::last_event(reader, place).map_err(refusals::of_read)? {
        Some(event) => Ok((vec![event], None)),
        None if waits => Ok((Vec::new(), Some(place.clone()))),
        // Whoever does not wait gets the last event so far.
        None => {
            let page = reading::events(reader, place, usize::MAX).map_err(refusals::of_read)?;
            Ok((page.events.into_iter().next_back().into_iter().collect(), None))
        }
    }
}

fn page(reader: &Reader, place: &Place, count: usize, waits: bool) -> Result<Found, Status> {
    let page = reading::events(reader, place, count).map_err(refusals::of_read)?;
    let goes_on = page.has_more || waits && page.is_open;
    Ok((page.events, goes_on.then_some(page.place)))
}

fn answer(events: Vec<HistoryEvent>, next: Option<Place>) -> Bytes {
    let response = GetWorkflowExecutionHistoryResponse {
        history: Some(History { events }),
        next_page_token: next.map(|place| place.encode_to_vec().into()).unwrap_or_default(),
        ..GetWorkflowExecutionHistoryResponse::default()
    };
    response.encode_to_vec().into()
}
