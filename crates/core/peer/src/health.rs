//! Health: a member with a damaged state asks the others whether they can do without its copy.
//!
//! As in discovery, the question takes the place of a hello, since the caller may be unable to
//! start. The answer is a report or a refusal. From feature level 5 on.

use super::consensus_codec::put_length;
use super::cursor::{Cursor, DecodeError};
use super::frame::{Frame, encode_frame};
use super::handshake::Refusal;
use super::kind;
use super::limits::{GROUPS_MAX, MEMBERS_MAX};
use bytes::{BufMut, BytesMut};
use clocks::{GroupId, NodeId};
use replica::GroupStatus;
use std::collections::{BTreeMap, BTreeSet};

/// Smallest encoded group of a report: id, flag, number of voters.
const GROUP_BYTES_MIN: usize = 4 + 1 + 4;

/// Asks a member of this cluster for its [`HealthReport`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthQuestion {
    pub cluster_id: u64,
}

/// What a member can contribute while another one gets new copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthReport {
    pub member: NodeId,
    /// Whether it knows of no damage in its state, and has a copy of the available databases.
    pub is_sound: bool,
    pub groups: Vec<GroupHealth>,
}

/// One group, as the reporting member knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupHealth {
    pub group: GroupId,
    /// Whether the member votes, and has everything that it has acknowledged.
    pub votes: bool,
    /// Empty if the member does not know them, or while they change.
    pub voters: BTreeSet<NodeId>,
}

impl HealthQuestion {
    /// The first feature level whose members answer it.
    pub const FEATURE_LEVEL: u32 = 5;

    /// Appends the question as a frame.
    pub fn encode(self, out: &mut BytesMut) {
        encode_frame(out, kind::HEALTH_QUESTION, |out| out.put_u64(self.cluster_id));
    }

    /// Whether the first frame of a connection is this question.
    #[must_use]
    pub fn is_asked_by(frame: &Frame) -> bool {
        frame.kind == kind::HEALTH_QUESTION
    }

    /// Reads a question.
    ///
    /// # Errors
    /// If the frame is not exactly one. Close the connection.
    pub fn decode(frame: Frame) -> Result<HealthQuestion, DecodeError> {
        let mut input = Cursor::new(frame.payload);
        let cluster_id = input.u64("the question's cluster id")?;
        input.finish()?;
        Ok(HealthQuestion { cluster_id })
    }
}

impl HealthReport {
    /// Appends the report as a frame.
    pub fn encode(&self, out: &mut BytesMut) {
        encode_frame(out, kind::HEALTH_REPORT, |out| self.put(out));
    }

    pub(super) fn put(&self, out: &mut BytesMut) {
        out.put_u64(self.member.0);
        out.put_u8(u8::from(self.is_sound));
        put_length(out, self.groups.len());
        for GroupHealth { group, votes, voters } in &self.groups {
            out.put_u32(group.0);
            out.put_u8(u8::from(*votes));
            put_length(out, voters.len());
            voters.iter().for_each(|voter| out.put_u64(voter.0));
        }
    }

    /// Reads the answer to a question. The inner error is the refusal that was received.
    ///
    /// # Errors
    /// If the frame is neither. Close the connection.
    pub fn decode(frame: Frame) -> Result<Result<HealthReport, Refusal>, DecodeError> {
        match frame.kind {
            kind::HEALTH_REPORT => {}
            kind::REFUSAL => return Refusal::decode(frame.payload).map(Err),
            tag => return Err(DecodeError::UnknownTag { field: "the frame's kind", tag }),
        }
        let mut input = Cursor::new(frame.payload);
        let report = HealthReport::get(&mut input)?;
        input.finish()?;
        Ok(Ok(report))
    }

    pub(super) fn get(input: &mut Cursor) -> Result<HealthReport, DecodeError> {
        let (member, is_sound) = (input.node("the node")?, input.flag("whether it is sound")?);
        let count = input.count("the report's groups", GROUP_BYTES_MIN, GROUPS_MAX)?;
        let groups = (0..count).map(|_| group(input)).collect::<Result<_, _>>()?;
        Ok(HealthReport { member, is_sound, groups })
    }
}

impl GroupHealth {
    /// A group as this member's log machine has it.
    #[must_use]
    pub fn of(member: NodeId, group: GroupStatus) -> GroupHealth {
        let voters = group.membership_settled.then_some(group.membership.voters);
        let voters = voters.unwrap_or_default();
        let votes = voters.contains(&member) && !group.is_recovering;
        GroupHealth { group: group.group, votes, voters }
    }
}

/// Tells whether the cluster can spare a member: without it, each of its groups must have a
/// majority that votes, and a voter whose state is sound. Then every committed entry has a copy
/// elsewhere.
pub struct HealthReports {
    own: NodeId,
    of: BTreeMap<NodeId, HealthReport>,
}

impl HealthReports {
    /// The reports of all members but this one.
    pub fn without(own: NodeId, reports: impl IntoIterator<Item = HealthReport>) -> HealthReports {
        let reports = reports.into_iter().filter(|report| report.member != own);
        HealthReports { own, of: reports.map(|report| (report.member, report)).collect() }
    }

    /// Whether another member has a sound state.
    #[must_use]
    pub fn has_sound_member(&self) -> bool {
        self.of.values().any(|report| report.is_sound)
    }

    /// Why the others cannot spare this member, if they cannot.
    #[must_use]
    pub fn objection(&self) -> Option<String> {
        if !self.has_sound_member() {
            return Some("no other node reports a sound replica".to_owned());
        }
        let all = || self.of.values().flat_map(|report| &report.groups);
        let groups: BTreeSet<GroupId> = all().map(|health| health.group).collect();
        let needy = groups.into_iter().find(|group| {
            let known = all().filter(|health| health.group == *group && !health.voters.is_empty());
            let mut known = known.peekable();
            known.peek().is_none() || known.any(|health| self.is_needed(health))
        });
        needy.map(|group| format!("group {group} lacks a majority or a sound replica without it"))
    }

    fn is_needed(&self, known: &GroupHealth) -> bool {
        let votes = |report: &&HealthReport| {
            report.groups.iter().any(|health| health.group == known.group && health.votes)
        };
        let voting = known.voters.iter().filter_map(|voter| self.of.get(voter)).filter(votes);
        let is_served = voting.clone().count() > known.voters.len() / 2
            && voting.clone().any(|report| report.is_sound);
        known.voters.contains(&self.own) && !is_served
    }
}

fn group(input: &mut Cursor) -> Result<GroupHealth, DecodeError> {
    let (group, votes) = (GroupId(input.u32("a group")?), input.flag("whether it votes")?);
    let count = input.count("a group's voters", size_of::<u64>(), MEMBERS_MAX)?;
    let voters = (0..count).map(|_| input.node("a voter")).collect::<Result<_, _>>()?;
    Ok(GroupHealth { group, votes, voters })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode_frame;

    fn frame(encode: impl Fn(&mut BytesMut)) -> Frame {
        let mut bytes = BytesMut::new();
        encode(&mut bytes);
        decode_frame(&mut bytes).expect("it is sound").expect("it is whole")
    }

    #[test]
    fn question_and_report_survive_the_round_trip() {
        let question = HealthQuestion { cluster_id: 7 };
        let asked = frame(|out| question.encode(out));
        assert!(HealthQuestion::is_asked_by(&asked));
        assert_eq!(HealthQuestion::decode(asked), Ok(question));
        let voters = [NodeId(1), NodeId(2)].into();
        let groups = vec![GroupHealth { group: GroupId(16), votes: true, voters }];
        let report = HealthReport { member: NodeId(2), is_sound: true, groups };
        let sent = frame(|out| report.encode(out));
        assert_eq!(HealthReport::decode(sent.clone()), Ok(Ok(report)));
        for cut in 0..sent.payload.len() {
            let payload = sent.payload.slice(..cut);
            assert!(HealthReport::decode(Frame { payload, ..sent.clone() }).is_err());
        }
    }

    /// A member that votes in a group with these voters, if it is one.
    fn report(member: u64, voters: &[u64]) -> HealthReport {
        let (votes, group) = (voters.contains(&member), GroupId(16));
        let voters = voters.iter().copied().map(NodeId).collect();
        let groups = vec![GroupHealth { group, votes, voters }];
        HealthReport { member: NodeId(member), is_sound: true, groups }
    }

    fn spares_first(reports: impl IntoIterator<Item = HealthReport>) -> bool {
        HealthReports::without(NodeId(1), reports).objection().is_none()
    }

    #[test]
    fn a_member_is_spared_only_beside_a_majority_that_votes() {
        let three = [1, 2, 3];
        assert!(spares_first([report(2, &three), report(3, &three)]));
        assert!(!spares_first([]), "a single node");
        assert!(!spares_first([report(2, &[1, 2])]), "one of two");
        assert!(!spares_first([report(2, &three)]), "another one is down");
        assert!(!spares_first([report(2, &three), report(4, &three)]), "4 has no copy");
        let mut copying = report(3, &three);
        copying.groups[0].votes = false;
        assert!(!spares_first([report(2, &three), copying]));
        assert!(!spares_first([report(2, &[]), report(3, &[])]), "its voters are unknown");
        assert!(spares_first([report(2, &[2, 3, 4])]), "it is not in that group");
    }

    #[test]
    fn one_of_the_voters_must_be_sound() {
        let three = [1, 2, 3];
        let damaged = |member| HealthReport { is_sound: false, ..report(member, &three) };
        assert!(spares_first([damaged(2), report(3, &three)]));
        assert!(!spares_first([damaged(2), damaged(3), report(4, &three)]));
    }
}
