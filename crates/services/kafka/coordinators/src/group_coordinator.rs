//! The consumer groups whose records one replication group keeps, while its leader is here.

use crate::consumer_group::{ConsumerGroup, Description, GroupError, Join, Joined, MemberName};
use crate::group_record;
use bytes::Bytes;
use clocks::{Monotonic, Term};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use topics::{Command, Outcome};

/// Memory that the members of all groups may take. Beyond it, no member joins.
const MEMBERS_BYTES_MAX: usize = 256 << 20;
/// What one group may take of it, so that members of others can still join.
const GROUP_BYTES_MAX: usize = 192 << 20;

const _: () = assert!(GROUP_BYTES_MAX < MEMBERS_BYTES_MAX);

/// Names a waiting request to the host.
pub type Ticket = u64;

/// What the host has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Answers a request to join.
    Joined(Ticket, Result<Joined, GroupError>),
    /// Answers a request for partitions.
    Synced(Ticket, Result<Bytes, GroupError>),
    /// The group is not what was written down last. The host never sees it.
    #[doc(hidden)]
    Changed,
}

/// A group as the next coordinator is to find it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRecord {
    pub group: String,
    generation: i32,
    edition: u64,
    pub record: Bytes,
}

impl GroupRecord {
    /// The name of a consumer group's record.
    #[must_use]
    pub fn name(group: &str) -> Bytes {
        Bytes::from(format!("group/{group}"))
    }

    /// Writes the record, if the coordinator still leads in this term.
    #[must_use]
    pub fn command(&self, term: Term) -> Command {
        let record = Some(self.record.clone());
        Command::Keep { term, name: GroupRecord::name(&self.group), record }
    }
}

/// Coordinates consumer groups. After every call, drain [`GroupCoordinator::poll`] and write what
/// [`GroupCoordinator::next_record`] returns.
#[derive(Debug, Default)]
pub struct GroupCoordinator {
    groups: BTreeMap<String, ConsumerGroup>,
    effects: VecDeque<Effect>,
    /// What is to be written down: of each consumer group the newest record.
    unkept: BTreeMap<String, GroupRecord>,
    /// The group whose record was handed out last.
    last_written: String,
}

impl GroupCoordinator {
    /// The next thing to do.
    pub fn poll(&mut self) -> Option<Effect> {
        self.effects.pop_front()
    }

    /// Whether the group's record was loaded.
    #[must_use]
    pub fn knows(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    /// Goes on with a group as it was written down last; without a record it is new. One that
    /// cannot be read is as good as new: its members join again.
    pub fn load(&mut self, group: &str, record: Option<Bytes>, now: Monotonic) {
        let known = record.and_then(|record| group_record::decode(record, now).ok());
        self.groups.insert(group.to_owned(), known.unwrap_or_else(ConsumerGroup::new));
    }

    /// Runs a change of one group, and has the group written down if need be.
    fn change<T>(
        &mut self,
        name: &str,
        now: Monotonic,
        change: impl FnOnce(&mut ConsumerGroup, &mut VecDeque<Effect>) -> T,
    ) -> T {
        let group = self.groups.entry(name.to_owned()).or_insert_with(ConsumerGroup::new);
        let mut effects = VecDeque::new();
        let result = change(group, &mut effects);
        let before = effects.len();
        effects.retain(|effect| *effect != Effect::Changed);
        if effects.len() < before {
            group.edition += 1;
            if let Some(record) = group_record::encode(group) {
                let (generation, edition) = (group.generation, group.edition);
                let record = GroupRecord { group: name.to_owned(), generation, edition, record };
                self.unkept.insert(name.to_owned(), record);
            } else {
                group.on_too_large(now, &mut effects);
            }
        }
        self.effects.extend(effects);
        result
    }

    /// A member wants to join; it is answered when the others have joined, too.
    pub fn join(&mut self, group: &str, join: Join, ticket: Ticket, now: Monotonic) {
        let data: usize = join.protocols.iter().map(|(name, data)| name.len() + data.len()).sum();
        // A member that says no more than before may stay, however little memory is left.
        let known = self.groups.get(group);
        let more = data.saturating_sub(known.map_or(0, |known| known.bytes_of(&join.member)));
        let of_group = known.map_or(0, |known| known.bytes) + more;
        let of_all = self.groups.values().map(|group| group.bytes).sum::<usize>() + more;
        let has_room = of_all <= MEMBERS_BYTES_MAX && of_group <= GROUP_BYTES_MAX;
        let joined = match more == 0 || has_room {
            true => self.change(group, now, |group, out| {
                let joined = group.join(join, ticket, now, out);
                group.weigh();
                joined
            }),
            false => Err(GroupError::GroupFull),
        };
        if let Err(error) = joined {
            self.effects.push_back(Effect::Joined(ticket, Err(error)));
        }
    }

    /// A member wants to know its partitions; the leader of the generation brings all `shares`.
    pub fn sync(
        &mut self,
        group: &str,
        (member, generation): (&MemberName, i32),
        shares: Vec<(String, Bytes)>,
        ticket: Ticket,
        now: Monotonic,
    ) {
        let synced = self.change(group, now, |group, out| {
            group.sync(member, generation, shares, ticket, now, out)
        });
        if let Err(error) = synced {
            self.effects.push_back(Effect::Synced(ticket, Err(error)));
        }
    }

    /// The next record to write. Call [`GroupCoordinator::on_written`] before the next one. The
    /// groups take turns, so that a record that is not written keeps no other one waiting.
    pub fn next_record(&mut self) -> Option<GroupRecord> {
        let later = self.unkept.range::<str, _>((Excluded(&*self.last_written), Unbounded)).next();
        let (name, _) = later.or_else(|| self.unkept.first_key_value())?;
        self.last_written = name.clone();
        self.unkept.remove(&self.last_written)
    }

    /// Whether a record is to be written.
    #[must_use]
    pub fn has_records(&self) -> bool {
        !self.unkept.is_empty()
    }

    /// How the write of a record ended; `None`: that is not known, and it is written again unless
    /// there is a newer one. Members hear of a change only once it is written. False: another
    /// coordinator leads, and all members are sent to it.
    #[must_use]
    pub fn on_written(
        &mut self,
        record: GroupRecord,
        outcome: Option<&Outcome>,
        now: Monotonic,
    ) -> bool {
        match outcome {
            Some(Outcome::Done) => {
                // A group that was deleted meanwhile does not come back.
                if self.knows(&record.group) {
                    let kept = (record.generation, record.edition);
                    self.change(&record.group, now, |group, out| group.on_kept(kept, now, out));
                    self.forget_deserted(&record.group);
                }
            }
            Some(_) => {
                self.give_up();
                return false;
            }
            None => {
                if self.knows(&record.group) {
                    self.unkept.entry(record.group.clone()).or_insert(record);
                }
            }
        }
        true
    }

    /// A member is alive.
    ///
    /// # Errors
    /// What it has to do instead of going on.
    pub fn heartbeat(
        &mut self,
        group: &str,
        member: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        self.change(group, now, |group, _| group.heartbeat(member, generation, now))
    }

    /// Whether offsets may be committed on behalf of this member.
    ///
    /// # Errors
    /// Why not.
    pub fn may_commit(
        &mut self,
        group: &str,
        member: &MemberName,
        generation: i32,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        self.change(group, now, |group, _| group.may_commit(member, generation, now))
    }

    /// A member leaves, or is removed by an operator.
    ///
    /// # Errors
    /// It is none.
    pub fn leave(
        &mut self,
        group: &str,
        member: &MemberName,
        now: Monotonic,
    ) -> Result<(), GroupError> {
        self.change(group, now, |group, out| {
            let left = group.leave(member, now, out);
            group.weigh();
            left
        })
    }

    /// Forgets a group.
    ///
    /// # Errors
    /// If it has members.
    pub fn delete(&mut self, group: &str) -> Result<(), GroupError> {
        match self.groups.get(group) {
            Some(known) if !known.members.is_empty() => Err(GroupError::NotEmpty),
            _ => {
                self.groups.remove(group);
                self.unkept.remove(group);
                Ok(())
            }
        }
    }

    /// Forgets a group without members and records.
    pub fn forget_untouched(&mut self, group: &str) {
        if self.groups.get(group).is_some_and(ConsumerGroup::is_untouched) {
            self.groups.remove(group);
        }
    }

    /// Frees the memory of a group without members. It is loaded again when it is needed.
    fn forget_deserted(&mut self, group: &str) {
        let is_deserted = self.groups.get(group).is_some_and(ConsumerGroup::is_deserted);
        if is_deserted && !self.unkept.contains_key(group) {
            self.groups.remove(group);
        }
    }

    /// A group as an operator sees it.
    #[must_use]
    pub fn describe(&self, group: &str) -> Option<Description> {
        self.groups.get(group).map(ConsumerGroup::describe)
    }

    /// The groups that are known here.
    pub fn groups(&self) -> impl Iterator<Item = (&str, Description)> {
        self.groups.iter().map(|(name, group)| (&**name, group.describe()))
    }

    /// When [`GroupCoordinator::on_time`] has something to do.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        self.groups.values().filter_map(ConsumerGroup::deadline).min()
    }

    /// Time has passed.
    pub fn on_time(&mut self, now: Monotonic) {
        let is_due = |group: &ConsumerGroup| group.deadline().is_some_and(|at| at <= now);
        let due = self.groups.iter().filter(|(_, group)| is_due(group));
        let due: Vec<String> = due.map(|(name, _)| name.clone()).collect();
        for name in due {
            self.change(&name, now, |group, out| {
                group.on_time(now, out);
                group.weigh();
            });
            self.forget_untouched(&name);
        }
    }

    /// Another node leads the records now: waiting members are sent away.
    pub fn give_up(&mut self) {
        for group in self.groups.values_mut() {
            group.give_up(&mut self.effects);
        }
        self.groups.clear();
        self.unkept.clear();
    }
}
