//! Produce Burst: requests of one producer that have arrived together are appended as one.
//!
//! librdkafka sends a request for each partition. So a burst takes one entry of each group's log,
//! however many partitions it has. Each request keeps its answer, its quota and its count.

use crate::api;
use crate::audit;
use crate::connection::Answer;
use crate::dispatch::{Dispatch, Identity, Request, summary};
use crate::records::record_check::Findings;
use crate::settings::quotas::PRODUCED;
use crate::wire::messages::{ProduceRequest, ProduceResponse, ProducedTopic};
use bytes::BytesMut;
use keyspace::command::PermissionKind;
use std::io;
use std::pin::pin;
use std::time::{Duration, Instant};

pub(crate) struct ProduceBurst {
    /// The topics of all requests, in their order.
    pub(crate) joined: ProduceRequest,
    members: Vec<Member>,
}

struct Member {
    request: Request,
    topics: usize,
    record_bytes: usize,
}

impl Member {
    fn new(request: Request, produce: &ProduceRequest) -> Member {
        Member { request, topics: produce.topics.len(), record_bytes: produce.record_bytes() }
    }
}

impl ProduceBurst {
    pub(crate) fn new(request: Request) -> io::Result<ProduceBurst> {
        let joined = request.parse()?;
        Ok(ProduceBurst { members: vec![Member::new(request, &joined)], joined })
    }

    /// Returns false if the request is unreadable, or waits for something else than the others.
    pub(crate) fn add(&mut self, request: Request) -> bool {
        let Ok(produce) = request.parse::<ProduceRequest>() else { return false };
        if (produce.acks, produce.timeout_ms) != (self.joined.acks, self.joined.timeout_ms) {
            return false;
        }
        self.members.push(Member::new(request, &produce));
        self.joined.topics.extend(produce.topics);
        true
    }
}

impl Dispatch {
    /// Appends a burst whose records were checked. The answer holds those of all its requests.
    pub(crate) async fn produce(
        &self,
        ProduceBurst { joined, members }: ProduceBurst,
        findings: Findings,
        who: Identity,
    ) -> io::Result<Answer> {
        let (wants_answer, begun) = (joined.acks != 0, Instant::now());
        let mut pause = Duration::ZERO;
        for Member { request, record_bytes, .. } in &members {
            pause = pause.max(self.throttle((&who, &request.client_id), (PRODUCED, *record_bytes)));
        }
        let trace = self.node.begin_trace(|| None);
        let response = trace.follow(pin!(self.append(joined, findings, &who))).await;
        let throttle_time_ms = response.throttle_time_ms.max(pause.as_millis() as i32);
        let (mut topics, mut bytes, mut failed) =
            (response.topics.into_iter(), BytesMut::new(), None);
        for member in members {
            let topics: Vec<ProducedTopic> = topics.by_ref().take(member.topics).collect();
            let failure = self.note_failure(&topics, &who);
            self.shared.calls.add("Produce", begun.elapsed(), failure.is_some());
            failed = failed.or(failure);
            if wants_answer {
                let own =
                    ProduceResponse { topics, throttle_time_ms, ..ProduceResponse::default() };
                bytes.unsplit(member.request.write(&own).bytes);
            }
        }
        trace.end(|| summary("Produce", failed.map(|code| code.to_string())));
        match failed {
            _ if wants_answer => {
                Ok(Answer { pause, bytes: Some(bytes.freeze()), ..Answer::default() })
            }
            None => Ok(Answer { pause, ..Answer::default() }),
            // So the producer notices, and looks for the leader.
            Some(code) => {
                let why = format!("a batch that wants no answer has failed with error {code}");
                Err(io::Error::other(why))
            }
        }
    }

    /// The first error code in the answer to one request. Audits the first denial.
    fn note_failure(&self, topics: &[ProducedTopic], who: &Identity) -> Option<i16> {
        let mut codes = topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(move |partition| (topic, partition.error_code))
        });
        let (_, failed) = codes.clone().find(|(_, code)| *code != 0)?;
        if let Some((topic, code)) = codes.find(|(_, code)| audit::denial(*code).is_some()) {
            // The event names the topic that was denied last, which may be another request's.
            let named = (topic.name.as_str(), topic.topic_id);
            let _ = self.usable_topic(&self.directory(), named, (who, PermissionKind::Write));
            self.audit_failure(who, api::PRODUCE, code);
        }
        Some(failed)
    }
}
