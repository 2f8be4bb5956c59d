//! Consumers of one partition without a group: each reads committed records in order, and now and
//! then starts over or has old records deleted.

use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::topics::metadata::{PARTITIONS, TopicMetadata, open_partition};
use crate::workloads::topics::records::committed;
use crate::workloads::topics::{TopicJudge, log_violation};
use determinism::{Chance, Instant, MILLISECOND, Rng};
use topics::Command;

/// How often a consumer starts over, with another partition.
const RESTART: Chance = Chance::percent(3);
/// How often old records are deleted.
const TRIM: Chance = Chance::percent(1);
/// Bytes that a consumer takes at once, at most.
const FETCH_BYTES_MAX: u64 = 6_000;

/// One consumer.
pub(crate) struct Consumer {
    number: u64,
    rng: Rng,
    metadata: TopicMetadata,
    /// Which partition, of all.
    partition: u64,
    /// Consumers that start over have another session.
    sessions: u64,
    position: u64,
}

impl Consumer {
    /// A consumer that has read nothing.
    pub(crate) fn new(number: u64, rng: Rng) -> Consumer {
        let metadata = TopicMetadata::default();
        Consumer { number, rng, metadata, partition: number % PARTITIONS, sessions: 0, position: 0 }
    }

    fn restart(&mut self) {
        self.sessions += 1;
        self.position = 0;
    }
}

impl Client for Consumer {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        if let Some(request) = self.metadata.request() {
            return request;
        }
        if self.rng.chance(RESTART) {
            self.partition = self.rng.below(PARTITIONS);
            self.restart();
        }
        let place = self.metadata.place(self.partition);
        let action = if self.position > 0 && self.rng.chance(TRIM) {
            let start = self.rng.below(self.position);
            judges.of::<TopicJudge>().record_logs.deleted(self.partition, start);
            Action::Propose(Command::Trim(vec![(place.id, start)]).into())
        } else {
            Action::Look
        };
        Request { group: place.group, caller: None, action }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        if self.metadata.on_response(&response) {
            return Ok(());
        }
        let Response::Looked(_, state) = response else { return Ok(()) };
        let Some((reader, id)) = open_partition(&state, self.partition) else { return Ok(()) };
        let partition = reader.partition(id).expect("memory does not fail");
        let (from, until) = (self.position.max(partition.start), partition.last_stable_offset());
        if from >= until {
            // This member may be behind the last one.
            return Ok(());
        }
        let bytes = self.rng.between(1, FETCH_BYTES_MAX) as usize;
        let fetched = reader.fetch(id, from, until, bytes);
        let batches = fetched.expect("memory does not fail").batches;
        let aborted = reader.aborted(id, from, until).expect("memory does not fail");
        let session = self.number << 32 | self.sessions;
        for (offset, record) in committed(&batches, aborted, from) {
            judges.marks.reach(Mark::RecordsPolled);
            log_violation(judges.of::<TopicJudge>().record_logs.polled(
                session,
                self.partition,
                offset,
                record,
            ))?;
        }
        let last = batches.last().and_then(|batch| topics::BatchHeader::read(batch).ok());
        self.position = last.map_or(from, |last| last.last_offset() + 1);
        Ok(())
    }

    /// The partition may end before its position now.
    fn on_restored(&mut self) {
        self.restart();
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(200 * MILLISECOND)
    }
}
