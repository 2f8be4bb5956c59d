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
use std::collections::BTreeSet;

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
        encode_frame(out, kind::HEALTH_REPORT, |out| {
            out.put_u64(self.member.0);
            out.put_u8(u8::from(self.is_sound));
            put_length(out, self.groups.len());
            for GroupHealth { group, votes, voters } in &self.groups {
                out.put_u32(group.0);
                out.put_u8(u8::from(*votes));
                put_length(out, voters.len());
                voters.iter().for_each(|voter| out.put_u64(voter.0));
            }
        });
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
        let (member, is_sound) = (input.node("the node")?, input.flag("whether it is sound")?);
        let count = input.count("the report's groups", GROUP_BYTES_MIN, GROUPS_MAX)?;
        let groups = (0..count).map(|_| group(&mut input)).collect::<Result<_, _>>()?;
        input.finish()?;
        Ok(Ok(HealthReport { member, is_sound, groups }))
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
}
