//! Members of a consumer group: they share out all partitions, read on from the committed offsets,
//! and commit theirs. They come and go, so that partitions change hands.

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::Mark;
use crate::workloads::topics::coordinator_calls::{Coordinate, Coordinated};
use crate::workloads::topics::metadata::{
    PARTITIONS, TopicMetadata, open_partition, topic_partition,
};
use crate::workloads::topics::records::committed;
use crate::workloads::topics::{TopicJudge, log_violation};
use bytes::Bytes;
use checkers::record_log::RecordLogs;
use clocks::GroupId;
use determinism::{Chance, Instant, MILLISECOND, Rng};
use kafka_coordinators::{GroupError, Join, Joined, MemberName};
use std::collections::BTreeMap;
use std::time::Duration;
use topics::BatchHeader;

const NAME: &str = "readers";
/// The group's number for the judges.
const GROUP: u64 = 1;
const SESSION_TIMEOUT: Duration = Duration::from_millis(1_500);
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(2);
const FETCH_BYTES: usize = 2_000;
/// How often a member leaves, and how often it stops without a word.
const LEAVES: Chance = Chance(5_000);
const STOPS: Chance = Chance(5_000);

#[derive(Clone, Debug)]
enum Stage {
    Join,
    /// It has joined; the leader has the shares of all.
    Sync(Vec<(String, Bytes)>),
    Member,
}

#[derive(Clone, Copy, Debug)]
enum Asking {
    Nothing,
    /// The committed offset of a partition; and what was known to be committed.
    Resume(u64, u64),
    Read(u64),
    /// To commit this offset of a partition.
    Commit(u64, u64),
}

/// One member.
pub(crate) struct GroupMember {
    number: u64,
    rng: Rng,
    metadata: TopicMetadata,
    stage: Stage,
    id: String,
    generation: i32,
    joins: u64,
    /// Its partitions, each with the next offset to read once that is known.
    positions: BTreeMap<u64, Option<u64>>,
    asking: Asking,
}

impl GroupMember {
    /// One that has not joined.
    pub(crate) fn new(number: u64, rng: Rng) -> GroupMember {
        GroupMember {
            number,
            rng,
            metadata: TopicMetadata::default(),
            stage: Stage::Join,
            id: String::new(),
            generation: -1,
            joins: 0,
            positions: BTreeMap::new(),
            asking: Asking::Nothing,
        }
    }

    fn name(&self) -> MemberName {
        MemberName { id: self.id.clone(), instance: None }
    }

    fn join(&mut self) -> Coordinate {
        self.joins += 1;
        let join = Join {
            member: self.name(),
            fresh_id: format!("{}.{}", self.number, self.joins),
            comes_again: self.rng.flip(),
            client_id: String::new(),
            host: String::new(),
            session_timeout: SESSION_TIMEOUT,
            rebalance_timeout: REBALANCE_TIMEOUT,
            protocol_type: "consumer".to_owned(),
            protocols: vec![("range".to_owned(), Bytes::new())],
        };
        Coordinate::Join { group: NAME.to_owned(), join }
    }

    fn restart(&mut self, keeps_id: bool) {
        self.stage = Stage::Join;
        self.positions.clear();
        if !keeps_id {
            self.id.clear();
        }
    }

    /// What a member does between two rebalances.
    fn work(&mut self, judges: &mut Judges) -> (GroupId, Action) {
        let (group, member, generation) = (NAME.to_owned(), self.name(), self.generation);
        let at = self.metadata.coordinating();
        if self.rng.chance(LEAVES) {
            let leave = Coordinate::Leave { group, member };
            self.restart(false);
            return (at, Action::call(leave));
        }
        let heartbeat =
            Coordinate::Heartbeat { group: group.clone(), member: member.clone(), generation };
        if self.positions.is_empty() || self.rng.chance(Chance::percent(20)) {
            return (at, Action::call(heartbeat));
        }
        let unknown = self.positions.iter().find(|(_, position)| position.is_none());
        let of = unknown.map_or_else(
            || *self.positions.keys().nth(self.rng.index(self.positions.len())).expect("below"),
            |(partition, _)| *partition,
        );
        match self.positions[&of] {
            None => {
                let known = judges.of::<TopicJudge>().record_logs.known(GROUP, of);
                self.asking = Asking::Resume(of, known);
                let place = topic_partition(of);
                (at, Action::call(Coordinate::Committed { group, place }))
            }
            Some(position) if position > 0 && self.rng.chance(Chance::percent(30)) => {
                self.asking = Asking::Commit(of, position);
                let offset = (topic_partition(of), position);
                (at, Action::call(Coordinate::Commit { group, member, generation, offset }))
            }
            Some(_) => {
                self.asking = Asking::Read(of);
                (self.metadata.place(of).group, Action::Look)
            }
        }
    }

    fn on_joined(&mut self, joined: Joined) {
        (self.id, self.generation) = (joined.member_id, joined.generation);
        let members: Vec<String> = joined.members.into_iter().map(|(name, _)| name.id).collect();
        let share = |(at, id): (usize, String)| {
            let all = 0..PARTITIONS as u8;
            let own: Vec<u8> = all.skip(at).step_by(members.len()).collect();
            (id, Bytes::from(own))
        };
        self.stage = Stage::Sync(members.clone().into_iter().enumerate().map(share).collect());
    }

    fn on_looked(&mut self, of: u64, state: &State, judges: &mut Judges) -> Result<(), Violation> {
        let Some(&Some(position)) = self.positions.get(&of) else { return Ok(()) };
        let Some((reader, id)) = open_partition(state, of) else { return Ok(()) };
        let partition = reader.partition(id).expect("memory does not fail");
        let (from, until) = (position.max(partition.start), partition.last_stable_offset());
        if from >= until {
            return Ok(());
        }
        let batches = reader.fetch(id, from, until, FETCH_BYTES);
        let batches = batches.expect("memory does not fail").batches;
        let aborted = reader.aborted(id, from, until).expect("memory does not fail");
        for (offset, record) in committed(&batches, aborted, from) {
            let session = self.session();
            log_violation(
                judges.of::<TopicJudge>().record_logs.polled(session, of, offset, record),
            )?;
        }
        let last = batches.last().and_then(|batch| BatchHeader::read(batch).ok());
        self.positions.insert(of, last.map(|last| last.last_offset() + 1));
        Ok(())
    }

    /// Each assignment is a session of its own.
    fn session(&self) -> u64 {
        self.number << 32 | self.joins
    }

    fn on_refused(&mut self, error: &GroupError) {
        match error {
            GroupError::RebalanceInProgress => self.restart(true),
            GroupError::MemberIdRequired(id) => self.id.clone_from(id),
            GroupError::NotCoordinator => {}
            _ => self.restart(false),
        }
    }
}

impl Client for GroupMember {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        if let Some(request) = self.metadata.request() {
            return request;
        }
        self.asking = Asking::Nothing;
        if self.rng.chance(STOPS) {
            self.restart(false);
        }
        let at = self.metadata.coordinating();
        let (group, action) = match self.stage.clone() {
            Stage::Join => (at, Action::call(self.join())),
            Stage::Sync(shares) => {
                let (member, generation) = (self.name(), self.generation);
                let group = NAME.to_owned();
                (at, Action::call(Coordinate::Sync { group, member, generation, shares }))
            }
            Stage::Member => self.work(judges),
        };
        Request { group, caller: None, action }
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
        match (response.returned::<Coordinated>(), self.asking) {
            (Some(Coordinated::Joined(Ok(joined))), _) => self.on_joined(joined),
            (Some(Coordinated::Synced(Ok(share))), _) => {
                judges.marks.reach(Mark::PartitionsShared);
                judges.of::<TopicJudge>().record_logs.is_of_group(self.session(), GROUP);
                self.positions =
                    share.iter().map(|partition| ((*partition).into(), None)).collect();
                self.stage = Stage::Member;
            }
            (Some(Coordinated::Offset(Some(found))), Asking::Resume(of, known)) => {
                log_violation(RecordLogs::resumed(of, known, found))?;
                self.positions.insert(of, Some(found));
            }
            (Some(Coordinated::Member(Ok(()))), Asking::Commit(of, position)) => {
                judges.marks.reach(Mark::OffsetCommitted);

                judges.of::<TopicJudge>().record_logs.committed(GROUP, of, position);
            }
            (
                Some(
                    Coordinated::Joined(Err(error))
                    | Coordinated::Synced(Err(error))
                    | Coordinated::Member(Err(error)),
                ),
                _,
            ) => self.on_refused(&error),
            _ => {}
        }
        if let (Response::Looked(_, state), Asking::Read(of)) = (response, self.asking) {
            self.on_looked(of, &state, judges)?;
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(120 * MILLISECOND)
    }
}
