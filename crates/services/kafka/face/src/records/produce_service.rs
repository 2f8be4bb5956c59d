//! Appends producers' batches. Each partition of a request succeeds or fails by itself.

use crate::directory::{Directory, place};
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::limits::{APPEND_BYTES, CALL_TIMEOUT, OVERLOAD_THROTTLE_MS};
use crate::records::record_check::{Finding, Findings};
use crate::settings::topic_settings::Settings;
use crate::wire::messages::{
    LeaderAndEpoch, ProducePartition, ProduceRequest, ProduceResponse, ProducedPartition,
    ProducedTopic,
};
use bytes::Bytes;
use clocks::GroupId;
use cluster::{PartitionPlace, Topic};
use keyspace::command::PermissionKind;
use replica::RequestError;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;
use topics::{Append, Appended, BatchHeader, Command, Outcome, Reader, RecordTimes};

/// A batch on its way: where its answer goes, in the response.
struct Sent {
    topic: usize,
    partition: usize,
    append: Append,
}

/// A command on its way to one group.
struct UnderWay<'a> {
    /// Of the answers: topic and partition in the response.
    places: Vec<(usize, usize)>,
    appending: Pin<Box<dyn Future<Output = Result<Outcome, RequestError>> + Send + 'a>>,
    outcome: Option<Result<Outcome, RequestError>>,
}

impl Dispatch {
    /// Appends all batches but the unreadable ones.
    pub(crate) async fn append(
        &self,
        request: ProduceRequest,
        mut findings: Findings,
        who: &Identity,
    ) -> ProduceResponse {
        let directory = self.directory();
        let now_ms = node::wall_now().0 as i64;
        let mut sent: Vec<(GroupId, Vec<Sent>, usize)> = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        let mut demanding = Vec::new();
        let may_ask = matches!(request.acks, -1..=1);
        for (at, asked) in request.topics.into_iter().enumerate() {
            let named = (asked.name.as_str(), asked.topic_id);
            let topic = match may_ask {
                true => self.usable_topic(&directory, named, (who, PermissionKind::Write)),
                false => Err(ErrorCode::InvalidRequiredAcks),
            };
            let settings = topic.map(|topic| self.settings_of(topic)).unwrap_or_default();
            let appended_ms = if settings.keeps_append_time { now_ms } else { -1 };
            let mut partitions = Vec::with_capacity(asked.partitions.len());
            for partition in asked.partitions {
                let index = partition.index;
                let finding = findings.remove(&(at, partitions.len())).unwrap_or(Ok(None));
                let checked = match topic {
                    Ok(topic) => {
                        self.check(&directory, topic, (partition, finding), (&settings, now_ms))
                    }
                    Err(refusal) => {
                        let unknown =
                            [ErrorCode::UnknownTopicOrPartition, ErrorCode::UnknownTopicId];
                        if unknown.contains(&refusal) {
                            self.note_unknown(named, &partition);
                        }
                        Err(failed(index, refusal))
                    }
                };
                let needed = if request.acks == -1 { settings.min_insync_replicas } else { 1 };
                let checked = checked.and_then(|(place, batch)| {
                    let answer = (at, partitions.len());
                    let more = self.check_replicas(&directory, (place.group, needed), answer);
                    demanding.extend(more.map_err(|error| failed(index, error))?);
                    Ok((place, batch))
                });
                match checked {
                    Err(failed) => partitions.push(failed),
                    Ok((place, batch)) => {
                        let append = Append { partition: place.id, batch };
                        let (topic, partition) = (at, partitions.len());
                        let item = Sent { topic, partition, append };
                        add(&mut sent, place.group, item);
                        partitions.push(ProducedPartition {
                            // Clients look at it only if the batch was appended.
                            log_append_time_ms: appended_ms,
                            ..failed(index, ErrorCode::UnknownServerError)
                        });
                    }
                }
            }
            topics.push(ProducedTopic { name: asked.name, topic_id: asked.topic_id, partitions });
        }
        // Only who waits for the replicas says how long.
        let timeout = match request.acks {
            -1 => Duration::from_millis(request.timeout_ms.max(0) as u64).min(CALL_TIMEOUT),
            _ => CALL_TIMEOUT,
        };
        let throttle_time_ms = self.send(sent, (now_ms, timeout), &mut topics).await;
        self.await_replicas(demanding, timeout, &mut topics).await;
        ProduceResponse { topics, throttle_time_ms, ..ProduceResponse::default() }
    }

    /// Whether the group has all records of a partition that has moved there. A cluster that began
    /// with the data of a single member may still have to bring them.
    fn has_whole(&self, place: PartitionPlace) -> bool {
        let is_whole = || Reader::open(self.node.engine(), place.group)?.is_whole(place.id);
        place.epochs_before == 0 || is_whole().unwrap_or(false)
    }

    /// Whether the partition is led here and takes the batch.
    fn check(
        &self,
        directory: &Directory,
        topic: &Topic,
        (partition, finding): (ProducePartition, Finding),
        (settings, now_ms): (&Settings, i64),
    ) -> Result<(PartitionPlace, Bytes), ProducedPartition> {
        let index = partition.index;
        let Some(place) = place(topic, index) else {
            self.note_unknown((&topic.name, 0), &partition);
            return Err(failed(index, ErrorCode::UnknownTopicOrPartition));
        };
        let batch = partition.records.unwrap_or_default();
        self.note_batch(topic, (index, place), &batch);
        if !self.leads(place.group) || !self.has_whole(place) {
            let (leader_id, leader_epoch) = self.leader_of(directory, place);
            let mut failed = failed(index, ErrorCode::NotLeaderOrFollower);
            failed.current_leader = LeaderAndEpoch { leader_id, leader_epoch };
            return Err(failed);
        }
        let refuse = |error: ErrorCode, why: &str| {
            let error_message = Some(why.to_owned());
            ProducedPartition { error_message, ..failed(index, error) }
        };
        if batch.len() > settings.max_message_bytes {
            let (bytes, most) = (batch.len(), settings.max_message_bytes);
            let why = format!("the batch has {bytes} bytes, and the limit is {most}");
            return Err(refuse(ErrorCode::MessageTooLarge, &why));
        }
        let header = topics::check_batch(&batch).map_err(|bad| match bad {
            topics::BadBatch::Invalid(why) => refuse(bad.into(), why),
            bad => failed(index, bad.into()),
        })?;
        let times = finding.map_err(|(error, why)| refuse(error, why))?;
        let batch = timed(batch, (&header, times), (settings, now_ms));
        let batch = batch.map_err(|why| refuse(ErrorCode::InvalidTimestamp, why))?;
        // Producers would retry a storage error until they time out, and never show its text.
        let fits = self.node.check_budgets(crate::service::NAME, Some(&topic.name));
        fits.map_err(|exceeded| refuse(ErrorCode::PolicyViolation, &exceeded.to_string()))?;
        Ok((place, batch))
    }

    /// Announces producers to partitions that do not know them, before their batches.
    fn admit(&self, sent: &[(GroupId, Vec<Sent>, usize)], timeout: Duration) -> Vec<UnderWay<'_>> {
        let mut admitting = Vec::new();
        for (group, sent, _) in sent {
            for Sent { append, .. } in sent {
                let Append { partition, batch } = append;
                let header = BatchHeader::read(batch).expect("it was checked");
                let Some(introduction) = self.introduction((*group, *partition), &header) else {
                    continue;
                };
                let appending = Box::pin(self.node.write(*group, introduction, timeout));
                admitting.push(UnderWay { places: Vec::new(), appending, outcome: None });
            }
        }
        admitting
    }

    /// Hands everything to the log at once, and waits for all of it. Returns the throttle time.
    async fn send(
        &self,
        sent: Vec<(GroupId, Vec<Sent>, usize)>,
        (at_ms, timeout): (i64, Duration),
        topics: &mut [ProducedTopic],
    ) -> i32 {
        let mut under_way: Vec<UnderWay<'_>> = self.admit(&sent, timeout);
        for (group, sent, _) in sent {
            let places = sent.iter().map(|sent| (sent.topic, sent.partition)).collect();
            let appends = sent.into_iter().map(|sent| sent.append).collect();
            let command = Command::Append { appends, at_ms };
            let appending = Box::pin(self.node.write(group, command, timeout));
            under_way.push(UnderWay { places, appending, outcome: None });
        }
        poll_fn(|context| {
            for item in under_way.iter_mut().filter(|item| item.outcome.is_none()) {
                if let Poll::Ready(outcome) = item.appending.as_mut().poll(context) {
                    item.outcome = Some(outcome);
                }
            }
            let is_done = under_way.iter().all(|item| item.outcome.is_some());
            if is_done { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
        let is_overloaded = under_way
            .iter()
            .any(|item| matches!(item.outcome, Some(Err(RequestError::Overloaded))));
        for UnderWay { places, outcome, .. } in under_way {
            let appended = match outcome {
                Some(Ok(Outcome::Appended(appended))) => appended,
                Some(Err(error)) => {
                    for (topic, partition) in places {
                        let answer = &mut topics[topic].partitions[partition];
                        answer.error_code = ErrorCode::from(&error).into();
                        answer.error_message = Some(error.to_string());
                    }
                    continue;
                }
                _ => continue,
            };
            for ((topic, partition), appended) in places.into_iter().zip(appended) {
                let answer = &mut topics[topic].partitions[partition];
                match appended {
                    Ok(Appended { offset, start }) => {
                        answer.error_code = ErrorCode::None.into();
                        answer.base_offset = offset as i64;
                        answer.log_start_offset = start as i64;
                    }
                    Err(refusal) => answer.error_code = ErrorCode::from(refusal).into(),
                }
            }
        }
        if is_overloaded { OVERLOAD_THROTTLE_MS } else { 0 }
    }
}

/// The batch as it is stored, or why its times are refused. Its header says the newest time of the
/// records: consumers find records by it. Sarama before 1.45.1 leaves it out.
fn timed(
    batch: Bytes,
    (header, times): (&BatchHeader, Option<RecordTimes>),
    (settings, now_ms): (&Settings, i64),
) -> Result<Bytes, &'static str> {
    if settings.keeps_append_time {
        return Ok(topics::stamp_append_time(&batch, now_ms));
    }
    let said = RecordTimes { oldest: header.base_timestamp, newest: header.max_timestamp };
    let RecordTimes { oldest, newest } = times.unwrap_or(said);
    // Retention would keep it, and all before it, until then.
    if newest > now_ms.saturating_add(settings.most_ahead_ms) {
        return Err("a record's time is too far in the future");
    }
    if (0..now_ms.saturating_sub(settings.most_behind_ms)).contains(&oldest) {
        return Err("a record's time is too far in the past");
    }
    let is_right = newest == header.max_timestamp && !header.has_append_time();
    Ok(if is_right { batch } else { topics::correct_newest_time(&batch, newest) })
}

/// Batches for one group travel together, up to a size.
fn add(sent: &mut Vec<(GroupId, Vec<Sent>, usize)>, group: GroupId, item: Sent) {
    let bytes = item.append.batch.len();
    let last = sent.iter_mut().rev().find(|(known, _, _)| *known == group);
    match last {
        Some((_, items, taken)) if *taken + bytes <= APPEND_BYTES => {
            items.push(item);
            *taken += bytes;
        }
        _ => sent.push((group, vec![item], bytes)),
    }
}

fn failed(index: i32, error: ErrorCode) -> ProducedPartition {
    ProducedPartition {
        index,
        error_code: error.into(),
        base_offset: -1,
        log_append_time_ms: -1,
        log_start_offset: -1,
        ..ProducedPartition::default()
    }
}
