//! Fetch sessions (KIP-227): a consumer names all of its partitions once, then only what changes,
//! and is told only of partitions with changes.
//!
//! A session belongs to a connection. A client that connects again names its partitions again, and
//! so does one with more partitions than are remembered.

use crate::error_code::ErrorCode;
use crate::limits::SESSION_PARTITIONS_MAX;
use crate::wire::messages::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, FetchedPartition, FetchedTopic,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Older versions name topics, later ones have ids.
type TopicKey = (u128, String);

/// What the client knows of a partition: its high-water mark, last stable and first offset.
type Known = (i64, i64, i64);

struct Remembered {
    /// Partitions whose turn was longer ago are read first.
    turn: u64,
    asked: FetchPartition,
    known: Option<Known>,
}

struct Session {
    id: i32,
    /// The number of the next request.
    epoch: i32,
    partitions: BTreeMap<(TopicKey, i32), Remembered>,
    turns: u64,
    /// The share of what all sessions of the node may remember.
    room: OwnedSemaphorePermit,
}

/// The session of a connection, if it has one.
#[derive(Default)]
pub(crate) struct FetchSessions {
    current: Option<Session>,
    sessions: i32,
}

/// What a response must say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extent {
    Everything,
    /// Only partitions with records, errors or other offsets than before.
    Changes,
}

impl FetchSessions {
    /// Returns the request with all partitions of its session.
    pub(crate) fn begin(
        &mut self,
        request: FetchRequest,
        room: &Arc<Semaphore>,
    ) -> Result<(FetchRequest, Extent), ErrorCode> {
        match request.session_epoch {
            // The request stands for itself, and ends the session.
            ..0 => self.current = None,
            0 => self.open(&request, room),
            epoch => {
                let session = self.current.as_mut().filter(|one| one.id == request.session_id);
                let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
                if session.epoch != epoch {
                    return Err(ErrorCode::InvalidFetchSessionEpoch);
                }
                session.epoch = epoch.checked_add(1).unwrap_or(1);
                if !session.update(&request, room) {
                    self.current = None;
                    return Err(ErrorCode::FetchSessionIdNotFound);
                }
                return Ok((session.whole(request), Extent::Changes));
            }
        }
        Ok((request, Extent::Everything))
    }

    fn open(&mut self, request: &FetchRequest, room: &Arc<Semaphore>) {
        self.current = None;
        let Ok(none) = Arc::clone(room).try_acquire_many_owned(0) else { return };
        self.sessions = self.sessions.checked_add(1).unwrap_or(1);
        let mut session = Session {
            id: self.sessions,
            epoch: 1,
            partitions: BTreeMap::new(),
            turns: 0,
            room: none,
        };
        if session.update(request, room) && !session.partitions.is_empty() {
            self.current = Some(session);
        }
    }

    /// Notes what the client is told, and leaves out what it knows.
    pub(crate) fn end(&mut self, response: &mut FetchResponse, extent: Extent) {
        let Some(session) = &mut self.current else { return };
        response.session_id = session.id;
        for FetchedTopic { name, topic_id, partitions } in &mut response.topics {
            let topic = (*topic_id, name.clone());
            partitions.retain(|partition| {
                session.tell(&topic, partition) || extent == Extent::Everything
            });
        }
        response.topics.retain(|topic| !topic.partitions.is_empty());
    }
}

impl Session {
    /// False if there are too many partitions to remember.
    fn update(&mut self, request: &FetchRequest, room: &Arc<Semaphore>) -> bool {
        for FetchTopic { name, topic_id, partitions } in &request.topics {
            for asked in partitions {
                let at = ((*topic_id, name.clone()), asked.index);
                self.turns += 1;
                let turn = self.turns;
                let new = || Remembered { turn, asked: asked.clone(), known: None };
                self.partitions.entry(at).or_insert_with(new).asked = asked.clone();
            }
        }
        for topic in &request.forgotten_topics {
            for index in &topic.partitions {
                self.partitions.remove(&((topic.topic_id, topic.name.clone()), *index));
            }
        }
        let (taken, needed) = (self.room.num_permits(), self.partitions.len());
        if needed > SESSION_PARTITIONS_MAX {
            return false;
        }
        if needed <= taken {
            drop(self.room.split(taken - needed));
            return true;
        }
        let more = Arc::clone(room).try_acquire_many_owned((needed - taken) as u32);
        more.map(|more| self.room.merge(more)).is_ok()
    }

    /// The request as if it named all partitions.
    fn whole(&self, request: FetchRequest) -> FetchRequest {
        let mut ordered: Vec<_> = self.partitions.iter().collect();
        ordered.sort_by_key(|(_, remembered)| remembered.turn);
        let mut topics: Vec<FetchTopic> = Vec::new();
        for (((topic_id, name), _), Remembered { asked, .. }) in ordered {
            match topics.last_mut() {
                Some(last) if (last.topic_id, &last.name) == (*topic_id, name) => {
                    last.partitions.push(asked.clone());
                }
                _ => topics.push(FetchTopic {
                    name: name.clone(),
                    topic_id: *topic_id,
                    partitions: vec![asked.clone()],
                }),
            }
        }
        FetchRequest { topics, ..request }
    }

    /// Whether there is something to tell the client.
    fn tell(&mut self, topic: &TopicKey, partition: &FetchedPartition) -> bool {
        let at = (topic.clone(), partition.index);
        let Some(remembered) = self.partitions.get_mut(&at) else { return true };
        let now =
            (partition.high_watermark, partition.last_stable_offset, partition.log_start_offset);
        let has_failed = partition.error_code != 0;
        // Else the client would ask again at once, and never go there.
        let is_referred = partition.preferred_read_replica >= 0;
        let is_new = has_failed || is_referred || remembered.known != Some(now);
        // Once the error is gone, the client must hear of it.
        remembered.known = (!has_failed).then_some(now);
        if !partition.records.0.is_empty() {
            // The others come first next time.
            self.turns += 1;
            remembered.turn = self.turns;
            return true;
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::fields::Records;
    use bytes::Bytes;

    fn request(session: (i32, i32), partitions: &[(i32, i64)]) -> FetchRequest {
        let asked = |(index, from): &(i32, i64)| FetchPartition {
            index: *index,
            fetch_offset: *from,
            ..FetchPartition::default()
        };
        let partitions = partitions.iter().map(asked).collect();
        let topic = FetchTopic { name: "t".to_owned(), partitions, ..FetchTopic::default() };
        let (session_id, session_epoch) = session;
        FetchRequest { session_id, session_epoch, topics: vec![topic], ..FetchRequest::default() }
    }

    /// A response with these partitions: their ends, and whether there are records.
    fn response(partitions: &[(i32, i64, bool)]) -> FetchResponse {
        let read = |(index, end, has_records): &(i32, i64, bool)| FetchedPartition {
            index: *index,
            high_watermark: *end,
            preferred_read_replica: -1,
            records: Records(if *has_records { vec![Bytes::from_static(b"r")] } else { vec![] }),
            ..FetchedPartition::default()
        };
        let partitions = partitions.iter().map(read).collect();
        let topic = FetchedTopic { name: "t".to_owned(), partitions, ..FetchedTopic::default() };
        FetchResponse { topics: vec![topic], ..FetchResponse::default() }
    }

    fn asked(request: &FetchRequest) -> Vec<(i32, i64)> {
        let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|one| (one.index, one.fetch_offset)).collect()
    }

    fn told(sessions: &mut FetchSessions, extent: Extent, mut answer: FetchResponse) -> Vec<i32> {
        sessions.end(&mut answer, extent);
        let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.map(|one| one.index).collect()
    }

    #[test]
    fn later_requests_name_only_what_changes() {
        let (mut sessions, room) = (FetchSessions::default(), Arc::new(Semaphore::new(10)));
        let first = sessions.begin(request((0, 0), &[(0, 5), (1, 5), (2, 5)]), &room);
        let (first, extent) = first.expect("a new session");
        assert_eq!(
            (asked(&first).len(), extent, room.available_permits()),
            (3, Extent::Everything, 7)
        );
        let all = response(&[(0, 6, true), (1, 5, false), (2, 5, false)]);
        assert_eq!(told(&mut sessions, extent, all), [0, 1, 2]);

        let second = sessions.begin(request((1, 1), &[(0, 6)]), &room).expect("it goes on");
        assert_eq!(asked(&second.0), [(1, 5), (2, 5), (0, 6)], "each has its turn");
        let same = response(&[(1, 5, false), (2, 5, false), (0, 6, false)]);
        assert_eq!(told(&mut sessions, second.1, same), [0; 0]);
        let changes = response(&[(1, 5, false), (2, 7, false), (0, 7, true)]);
        assert_eq!(told(&mut sessions, second.1, changes), [2, 0]);

        let repeated = sessions.begin(request((1, 1), &[]), &room);
        assert_eq!(repeated.err(), Some(ErrorCode::InvalidFetchSessionEpoch));
        let other = sessions.begin(request((9, 2), &[]), &room);
        assert_eq!(other.err(), Some(ErrorCode::FetchSessionIdNotFound));
        let alone = sessions.begin(request((1, -1), &[(1, 5)]), &room).expect("without a session");
        assert_eq!((asked(&alone.0), room.available_permits()), (vec![(1, 5)], 10));
    }

    #[test]
    fn a_client_hears_each_time_where_to_read() {
        let (mut sessions, room) = (FetchSessions::default(), Arc::new(Semaphore::new(10)));
        sessions.begin(request((0, 0), &[(0, 5), (1, 5)]), &room).expect("a new session");
        let referred = || {
            let mut answer = response(&[(0, 5, false), (1, 5, false)]);
            answer.topics[0].partitions[1].preferred_read_replica = 2;
            answer
        };
        assert_eq!(told(&mut sessions, Extent::Everything, referred()), [0, 1]);
        for epoch in 1..3 {
            let next = sessions.begin(request((1, epoch), &[]), &room).expect("it goes on");
            assert_eq!(told(&mut sessions, next.1, referred()), [1]);
        }
    }

    #[test]
    fn sessions_remember_a_limited_number_of_partitions() {
        let room = Arc::new(Semaphore::new(5));
        let open = |partitions: &[(i32, i64)]| {
            let mut sessions = FetchSessions::default();
            let begun = sessions.begin(request((0, 0), partitions), &room).expect("it is served");
            let mut answer = response(&[]);
            sessions.end(&mut answer, begun.1);
            (sessions, answer.session_id)
        };
        let (first, id) = open(&[(0, 0), (1, 0), (2, 0)]);
        assert_eq!((id, open(&[(0, 0), (1, 0), (2, 0)]).1), (1, 0), "the client asks in full");
        drop(first);
        assert_eq!(room.available_permits(), 5);
        let (mut sessions, _) = open(&[(0, 0)]);
        let grown: Vec<(i32, i64)> = (0..6).map(|index| (index, 0)).collect();
        let grown = sessions.begin(request((1, 1), &grown), &room);
        assert_eq!(grown.err(), Some(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(room.available_permits(), 5);
    }
}
