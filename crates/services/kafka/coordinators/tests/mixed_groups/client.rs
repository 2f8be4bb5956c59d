//! Consumers that follow their protocols, one request or answer at a time.

use crate::server::{self, GROUP, Indexes, Server, full_beat, join_request};
use bytes::Bytes;
use kafka_coordinators::{AssignedError, Effect, GroupError, Heard, Joined, MemberName, Ticket};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// Classic, and gives up all partitions before it joins.
    Eager,
    /// Classic, and gives up only what its next assignment lacks.
    Cooperative,
    Consumer,
}

#[derive(Debug)]
enum State {
    Joins,
    Syncs(Vec<(String, Bytes)>),
    Waits(Ticket),
    /// The answer to a heartbeat waits until the record with this number is written.
    Hears(u64, Result<Heard, AssignedError>),
    /// It reads on for a moment, and then only these partitions.
    Revokes(Indexes),
    Reads,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) protocol: Protocol,
    pub(crate) name: MemberName,
    pub(crate) generation: i32,
    /// The partitions that it reads.
    pub(crate) owned: Indexes,
    /// How often it has lost partitions without a commit.
    pub(crate) losses: usize,
    state: State,
}

impl Client {
    /// Consumers of the new protocol choose their own ids.
    pub(crate) fn new(protocol: Protocol, number: usize, instance: Option<String>) -> Client {
        let is_new = protocol == Protocol::Consumer;
        let id = if is_new { format!("c{number}") } else { String::new() };
        let state = if is_new { State::Reads } else { State::Joins };
        let name = MemberName { id, instance };
        Client { protocol, name, generation: 0, owned: Indexes::new(), losses: 0, state }
    }

    pub(crate) fn step(&mut self, server: &mut Server) {
        self.state = match std::mem::replace(&mut self.state, State::Reads) {
            State::Joins => {
                if self.protocol == Protocol::Eager {
                    self.keep_only(&Indexes::new(), server);
                }
                State::Waits(server.join(join_request(&self.name, &self.owned)))
            }
            State::Syncs(shares) => {
                State::Waits(server.sync((&self.name, self.generation), shares))
            }
            State::Waits(ticket) => match server.answer(ticket) {
                Some(Effect::Joined(_, Ok(joined))) => self.on_joined(joined, server.partitions),
                Some(Effect::Synced(_, Ok(share))) => self.on_assigned(server::assigned(&share)),
                Some(Effect::Joined(_, Err(error)) | Effect::Synced(_, Err(error))) => {
                    self.on_refused(error)
                }
                _ => State::Waits(ticket),
            },
            State::Hears(record, heard) if server.written < record => State::Hears(record, heard),
            State::Hears(_, heard) => self.on_heard(heard),
            State::Revokes(share) => {
                self.keep_only(&share, server);
                self.owned = share;
                if self.protocol == Protocol::Consumer { State::Reads } else { State::Joins }
            }
            State::Reads if self.protocol == Protocol::Consumer => {
                let heard = server.hear(full_beat(&self.name, self.generation, &self.owned));
                State::Hears(server.taken + 1, heard)
            }
            State::Reads => {
                let now = server.now;
                let heard = server.loaded().heartbeat(GROUP, &self.name, self.generation, now);
                heard.map_or_else(|error| self.on_refused(error), |()| State::Reads)
            }
        };
    }

    /// Its connection breaks, and the answer that it waits for is lost.
    pub(crate) fn disconnect(&mut self) {
        match self.state {
            State::Waits(_) => self.state = State::Joins,
            State::Hears(..) => self.state = State::Reads,
            _ => {}
        }
    }

    /// A member that does not know its id yet cannot leave.
    pub(crate) fn leave(mut self, server: &mut Server) {
        self.owned.clear();
        let (now, is_static) = (server.now, self.name.instance.is_some());
        if self.protocol == Protocol::Consumer {
            _ = server.loaded().let_go(GROUP, &self.name.id, is_static, now);
        } else if !is_static {
            _ = server.loaded().leave(GROUP, &self.name, now);
        }
    }

    /// Commits before it gives partitions up.
    fn keep_only(&mut self, kept: &Indexes, server: &mut Server) {
        if !self.owned.is_subset(kept) {
            let now = server.now;
            let may = server.loaded().may_commit(GROUP, &self.name, self.generation, now);
            self.losses += usize::from(may.is_err());
            self.owned.retain(|index| kept.contains(index));
        }
    }

    fn lose_all(&mut self) {
        self.losses += usize::from(!self.owned.is_empty());
        self.owned.clear();
    }

    /// As the leader, it deals the partitions out in turn. One that another member still reads is
    /// withheld until the next rebalance.
    fn on_joined(&mut self, joined: Joined, partitions: i32) -> State {
        (self.name.id, self.generation) = (joined.member_id, joined.generation);
        let members = if joined.skips_assignment { Vec::new() } else { joined.members };
        let all_owned: Indexes = members.iter().flat_map(|(_, said)| server::owned(said)).collect();
        let share = |(place, (name, said)): (usize, &(MemberName, Bytes))| {
            let own = server::owned(said);
            let dealt = (0..partitions).skip(place).step_by(members.len());
            let free = dealt.filter(|index| own.contains(index) || !all_owned.contains(index));
            (name.id.clone(), server::assignment(&free.collect(), b""))
        };
        State::Syncs(members.iter().enumerate().map(share).collect())
    }

    fn on_assigned(&mut self, share: Indexes) -> State {
        let revokes = !self.owned.is_subset(&share);
        self.owned.extend(&share);
        if revokes { State::Revokes(share) } else { State::Reads }
    }

    fn on_refused(&mut self, error: GroupError) -> State {
        match error {
            GroupError::MemberIdRequired(id) => self.name.id = id,
            GroupError::RebalanceInProgress | GroupError::NotCoordinator => {}
            GroupError::IllegalGeneration => self.lose_all(),
            // The second: the last coordinator had not recorded that it replaced its predecessor.
            GroupError::UnknownMember | GroupError::FencedInstance => {
                self.lose_all();
                self.name.id.clear();
            }
            fatal => panic!("{self:?} gets {fatal:?}"),
        }
        State::Joins
    }

    fn on_heard(&mut self, heard: Result<Heard, AssignedError>) -> State {
        match heard {
            Ok(heard) => {
                self.generation = heard.epoch;
                let share = heard.partitions.expect("the heartbeat has said everything");
                self.on_assigned(share.into_iter().map(|(_, index)| index).collect())
            }
            Err(
                AssignedError::Fenced
                | AssignedError::UnknownMember
                | AssignedError::UnreleasedInstance,
            ) => {
                self.lose_all();
                self.generation = 0;
                State::Reads
            }
            Err(fatal) => panic!("{self:?} gets {fatal:?}"),
        }
    }
}
