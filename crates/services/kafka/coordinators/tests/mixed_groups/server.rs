//! A coordinator of one group, its stored records, and the bytes that classic consumers exchange.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::{Monotonic, Term};
use kafka_coordinators::{
    AssignedError, AssignedGroups, Beat, Effect, GroupCoordinator, GroupRecord, Heard, Join,
    MemberName, Ticket,
};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use topics::{Command, Outcome};

pub(crate) const GROUP: &str = "g";
pub(crate) const TOPIC: u128 = 7;
pub(crate) const SESSION: Duration = Duration::from_secs(30);
pub(crate) const REBALANCE: Duration = Duration::from_secs(60);

/// Partitions of the one topic.
pub(crate) type Indexes = BTreeSet<i32>;

#[derive(Default)]
pub(crate) struct Server {
    pub(crate) coordinator: GroupCoordinator,
    pub(crate) now: Monotonic,
    pub(crate) partitions: i32,
    pub(crate) stored: BTreeMap<Bytes, Bytes>,
    /// The record that is being written, and its commands that are left.
    writing: Option<(GroupRecord, Vec<Command>)>,
    /// How many records were taken, and the number of the last one that was written whole.
    pub(crate) taken: u64,
    pub(crate) written: u64,
    answers: BTreeMap<Ticket, Effect>,
    tickets: Ticket,
    term: i32,
}

impl Server {
    pub(crate) fn new(partitions: i32) -> Server {
        Server { partitions, ..Server::default() }
    }

    /// The coordinator with the group loaded, as each request finds it.
    pub(crate) fn loaded(&mut self) -> &mut GroupCoordinator {
        if !self.coordinator.knows(GROUP) {
            let record = self.stored.get(&GroupRecord::name(GROUP)).cloned();
            self.coordinator.load(GROUP, record, self.now);
        }
        &mut self.coordinator
    }

    pub(crate) fn is_upgraded(&self) -> bool {
        self.coordinator.assigned().has(GROUP)
    }

    fn finder(&self) -> impl Fn(&str) -> Option<(u128, i32)> + use<> {
        let partitions = self.partitions;
        move |name| (name == "orders").then_some((TOPIC, partitions))
    }

    pub(crate) fn hear(&mut self, beat: Beat) -> Result<Heard, AssignedError> {
        let (find, now) = (self.finder(), self.now);
        self.loaded().hear(GROUP, beat, &find, now)
    }

    pub(crate) fn join(&mut self, mut join: Join) -> Ticket {
        self.tickets += 1;
        join.fresh_id = format!("m{}", self.tickets);
        let (find, ticket, now) = (self.finder(), self.tickets, self.now);
        self.loaded().join(GROUP, join, ticket, &find, now);
        ticket
    }

    pub(crate) fn sync(&mut self, who: (&MemberName, i32), shares: Vec<(String, Bytes)>) -> Ticket {
        self.tickets += 1;
        let (ticket, now) = (self.tickets, self.now);
        self.loaded().sync(GROUP, who, shares, ticket, now);
        ticket
    }

    pub(crate) fn answer(&mut self, ticket: Ticket) -> Option<Effect> {
        while let Some(effect) = self.coordinator.poll() {
            let (Effect::Joined(to, _) | Effect::Synced(to, _)) = effect else {
                panic!("the host sees only answers");
            };
            assert!(self.answers.insert(to, effect).is_none(), "a request has one answer");
        }
        self.answers.remove(&ticket)
    }

    /// Takes the next step of writing the group down. False: nothing is left to write.
    pub(crate) fn write_step(&mut self) -> bool {
        let Some((record, mut commands)) = self.writing.take() else {
            self.taken += 1;
            let record = self.coordinator.take_record(GROUP);
            self.writing = record.map(|record| (record.clone(), record.commands(Term(1))));
            if self.writing.is_none() {
                self.written = self.taken;
            }
            return self.writing.is_some();
        };
        if commands.is_empty() {
            assert!(self.coordinator.on_written(record, Some(&Outcome::Done), self.now));
            self.written = self.taken;
            return true;
        }
        let Command::Keep { name, record: kept, .. } = commands.remove(0) else {
            panic!("coordinators write records");
        };
        self.stored.remove(&name);
        self.stored.extend(kept.map(|kept| (name, kept)));
        self.writing = Some((record, commands));
        true
    }

    pub(crate) fn write_all(&mut self) {
        while self.write_step() {}
    }

    /// The write under way times out. Its commands so far have taken effect.
    pub(crate) fn fail_write(&mut self) {
        if let Some((record, _)) = self.writing.take() {
            assert!(self.coordinator.on_written(record, None, self.now));
        }
    }

    /// Another coordinator goes on from the records.
    pub(crate) fn fail_over(&mut self) {
        self.term += 1;
        let mut assigned = AssignedGroups::new(self.term << 10);
        if let Some(record) = self.stored.get(&AssignedGroups::record_name(GROUP)) {
            assigned.load(GROUP, record.clone(), self.now);
        }
        (self.coordinator, self.writing) = (GroupCoordinator::new(assigned), None);
        self.answers.clear();
    }

    pub(crate) fn wait(&mut self, time: Duration) {
        self.now = self.now.after(time);
        self.coordinator.on_time(self.now);
    }
}

/// The request of a classic consumer that keeps reading `owned`.
pub(crate) fn join_request(member: &MemberName, owned: &Indexes) -> Join {
    let mut said = BytesMut::from(&b"\0\x01\0\0\0\x01\0\x06orders\xff\xff\xff\xff"[..]);
    put_partitions(&mut said, owned);
    Join {
        member: member.clone(),
        fresh_id: String::new(),
        comes_again: true,
        client_id: "client".to_owned(),
        host: "/127.0.0.1".to_owned(),
        session_timeout: SESSION,
        rebalance_timeout: REBALANCE,
        protocol_type: "consumer".to_owned(),
        protocols: vec![("stock".to_owned(), said.freeze())],
    }
}

/// The heartbeat of the consumer protocol that says everything.
pub(crate) fn full_beat(member: &MemberName, epoch: i32, owned: &Indexes) -> Beat {
    Beat {
        member: member.id.clone(),
        instance: member.instance.clone(),
        epoch,
        rebalance_timeout: Some(REBALANCE),
        topics: Some(["orders".to_owned()].into()),
        owned: Some(owned.iter().map(|index| (TOPIC, *index)).collect()),
        ..Beat::default()
    }
}

pub(crate) fn assignment(indexes: &Indexes, user_data: &[u8]) -> Bytes {
    let mut said = BytesMut::from(&b"\0\x01"[..]);
    put_partitions(&mut said, indexes);
    said.put_u32(user_data.len() as u32);
    said.put_slice(user_data);
    said.freeze()
}

pub(crate) fn assigned(said: &[u8]) -> Indexes {
    get_partitions(said.get(2..).unwrap_or_default())
}

pub(crate) fn owned(subscription: &[u8]) -> Indexes {
    get_partitions(&subscription[18..])
}

fn put_partitions(out: &mut BytesMut, indexes: &Indexes) {
    out.put_slice(b"\0\0\0\x01\0\x06orders");
    out.put_u32(indexes.len() as u32);
    indexes.iter().for_each(|index| out.put_i32(*index));
}

fn get_partitions(mut said: &[u8]) -> Indexes {
    if said.is_empty() || said.get_u32() == 0 {
        return Indexes::new();
    }
    let mut said = said.strip_prefix(b"\0\x06orders").expect("there is one topic");
    (0..said.get_u32()).map(|_| said.get_i32()).collect()
}
