//! The consumer groups that a member coordinates in one term, and the requests that wait for them.

use crate::coordinator::Leadership;
use bytes::Bytes;
use clocks::{GroupId, Monotonic, Term};
use kafka_coordinators::{
    AssignedGroups, Effect, FindTopic, GroupCoordinator, GroupError, Join, Joined, MemberName,
    Ticket,
};
use std::collections::BTreeMap;
use tokio::sync::oneshot;

/// A member that waits for the others to join. The coordinator does not say yet what it subscribes
/// to.
struct Joining {
    group: String,
    member_id: String,
    subscription: Bytes,
    answer: oneshot::Sender<Result<Joined, GroupError>>,
}

type Syncing = oneshot::Sender<Result<Bytes, GroupError>>;

/// The coordinator of one term, and the requests that wait for it.
pub struct Led {
    pub group: GroupId,
    pub term: Term,
    pub coordinator: GroupCoordinator,
    joining: BTreeMap<Ticket, Joining>,
    syncing: BTreeMap<Ticket, Syncing>,
    tickets: Ticket,
    /// Users who may use a large group, by its name and theirs, and until when that is believed.
    admitted: BTreeMap<(String, String), Monotonic>,
}

impl Led {
    /// `kept` are the records of the groups whose partitions are shared out here.
    pub(crate) fn new(
        Leadership { group, term }: Leadership,
        kept: Vec<(Bytes, Bytes)>,
        now: Monotonic,
    ) -> Led {
        // Above the epochs of earlier terms, with room for a thousand in each.
        let mut assigned = AssignedGroups::new(((term.0 & 0xf_ffff) << 10) as i32);
        for (name, record) in kept {
            let name = String::from_utf8_lossy(&name[AssignedGroups::RECORDS.len()..]).into_owned();
            assigned.load(&name, record, now);
        }
        Led {
            group,
            term,
            coordinator: GroupCoordinator::new(assigned),
            joining: BTreeMap::new(),
            syncing: BTreeMap::new(),
            tickets: 0,
            admitted: BTreeMap::new(),
        }
    }

    pub(crate) fn leadership(&self) -> Leadership {
        Leadership { group: self.group, term: self.term }
    }

    /// A member joins; the answer comes when the others have joined.
    pub fn join(
        &mut self,
        group: &str,
        join: Join,
        find: FindTopic<'_>,
        now: Monotonic,
    ) -> impl Future<Output = Result<Joined, GroupError>> + use<> {
        let (answer, receiver) = oneshot::channel();
        self.tickets += 1;
        // A member without an id gets the fresh one. It says the same topics with each protocol.
        let id = if join.member.id.is_empty() { &join.fresh_id } else { &join.member.id };
        let subscription = join.protocols.first().map(|(_, data)| data.clone());
        let joining = Joining {
            group: group.to_owned(),
            member_id: id.clone(),
            subscription: subscription.unwrap_or_default(),
            answer,
        };
        self.joining.insert(self.tickets, joining);
        self.coordinator.join(group, join, self.tickets, find, now);
        answer_of(receiver)
    }

    /// A member wants its partitions; the answer comes when the leader has shared them out.
    pub fn sync(
        &mut self,
        group: &str,
        member: (&MemberName, i32),
        shares: Vec<(String, Bytes)>,
        now: Monotonic,
    ) -> impl Future<Output = Result<Bytes, GroupError>> + use<> {
        let (sender, receiver) = oneshot::channel();
        self.tickets += 1;
        self.syncing.insert(self.tickets, sender);
        self.coordinator.sync(group, member, shares, self.tickets, now);
        answer_of(receiver)
    }

    /// The protocol type of a classic group, and its members' ids with what they said at joining.
    #[must_use]
    pub fn classic_members(&self, group: &str) -> (String, Vec<(String, Bytes)>) {
        let Some(known) = self.coordinator.describe(group) else { return Default::default() };
        let waiting = self.joining.values().filter(|joining| joining.group == group);
        let waiting: BTreeMap<&str, &Bytes> =
            waiting.map(|joining| (&*joining.member_id, &joining.subscription)).collect();
        let members = known.members.into_iter().map(|member| {
            let newest = waiting.get(&*member.name.id).copied().cloned();
            (member.name.id, newest.unwrap_or(member.metadata))
        });
        (known.protocol_type, members.collect())
    }

    /// Whether the user was admitted to the group a short while ago.
    #[must_use]
    pub fn is_admitted(&self, group: &str, user: &str, now: Monotonic) -> bool {
        let until = self.admitted.get(&(group.to_owned(), user.to_owned()));
        until.is_some_and(|until| now < *until)
    }

    /// Remembers that the user may use the group.
    pub fn admit(&mut self, group: &str, user: &str, (now, until): (Monotonic, Monotonic)) {
        self.admitted.retain(|_, until| now < *until);
        self.admitted.insert((group.to_owned(), user.to_owned()), until);
    }

    pub(crate) fn drain(&mut self) {
        while let Some(effect) = self.coordinator.poll() {
            match effect {
                // A client that is gone hears nothing.
                Effect::Joined(ticket, joined) => {
                    if let Some(joining) = self.joining.remove(&ticket) {
                        drop(joining.answer.send(joined));
                    }
                }
                Effect::Synced(ticket, synced) => {
                    if let Some(sender) = self.syncing.remove(&ticket) {
                        drop(sender.send(synced));
                    }
                }
                Effect::Changed => {}
            }
        }
    }

    pub(crate) fn give_up(&mut self) {
        self.coordinator.give_up();
        self.drain();
    }
}

/// A coordinator that has ended drops its senders.
async fn answer_of<T>(receiver: oneshot::Receiver<Result<T, GroupError>>) -> Result<T, GroupError> {
    receiver.await.unwrap_or(Err(GroupError::NotCoordinator))
}
