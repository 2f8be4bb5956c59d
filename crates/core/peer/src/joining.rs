//! Joining: the messages by which a node with an empty directory finds its place.
//!
//! As in discovery, a request takes the place of a hello, and one reply ends the connection. Not
//! here: what the node does with the replies (`applicant`).

use super::consensus_codec::put_length;
use super::cursor::{Cursor, DecodeError};
use super::discovery::{Answer, put_text, text};
use super::frame::{Frame, encode_frame};
use super::handshake::Refusal;
use super::health::HealthReport;
use super::kind;
use super::limits::{ADDRESS_BYTES_MAX, MEMBERS_MAX, NAME_BYTES_MAX};
use bytes::{BufMut, BytesMut};
use clocks::NodeId;
use std::collections::BTreeSet;

/// Smallest encoded founder: its id and the length of its address.
const FOUNDER_BYTES_MIN: usize = 8 + 4;

/// What a node with an empty directory asks of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// Random, and stored in that directory. A new disk therefore has a new id.
    pub id: NodeId,
    pub name: String,
    /// Its peer address (`host:port`).
    pub address: String,
    pub action: JoinAction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinAction {
    /// Changes nothing, and only asks for the reply.
    Probe,
    /// Removes this member, which has the sender's address.
    Remove(NodeId),
    /// Adds the sender.
    Add { learner: bool },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinReply {
    /// The replying node has an empty directory too.
    Empty(EmptyNode),
    Member(MemberView),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmptyNode {
    pub id: NodeId,
    /// A hash of its list of founders and its token.
    pub settings: u64,
    /// Whether it has heard of a member that is not in that list.
    pub knows_member: bool,
}

/// The cluster as one member knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberView {
    pub cluster: Answer,
    /// Whether a majority has confirmed these members since the request arrived.
    pub is_current: bool,
    /// Whether it adds and removes members at their own request.
    pub accepts_joins: bool,
    /// Ids and peer addresses. Empty unless this member is a founder.
    pub founders: Vec<(NodeId, String)>,
    /// The members that it has a connection with.
    pub connected: BTreeSet<NodeId>,
    pub health: HealthReport,
}

impl JoinRequest {
    /// Appends the request as a frame.
    pub fn encode(&self, out: &mut BytesMut) {
        encode_frame(out, kind::JOIN_REQUEST, |out| {
            out.put_u64(self.id.0);
            put_text(out, &self.name, NAME_BYTES_MAX);
            put_text(out, &self.address, ADDRESS_BYTES_MAX);
            match self.action {
                JoinAction::Probe => out.put_u8(0),
                JoinAction::Remove(member) => {
                    out.put_u8(1);
                    out.put_u64(member.0);
                }
                JoinAction::Add { learner } => out.put_slice(&[2, u8::from(learner)]),
            }
        });
    }

    /// Whether this frame is such a request, and not a hello.
    #[must_use]
    pub fn is_asked_by(frame: &Frame) -> bool {
        frame.kind == kind::JOIN_REQUEST
    }

    /// Reads a request.
    ///
    /// # Errors
    /// If the frame is not exactly one. Close the connection.
    pub fn decode(frame: Frame) -> Result<JoinRequest, DecodeError> {
        let mut input = Cursor::new(frame.payload);
        let id = input.node("the sender's id")?;
        let name = super::discovery::name(&mut input)?;
        let address = text(input.bytes("an address")?, ADDRESS_BYTES_MAX, "an address")?;
        let field = "the requested action";
        let action = match input.u8(field)? {
            0 => JoinAction::Probe,
            1 => JoinAction::Remove(input.node("the member to remove")?),
            2 => JoinAction::Add { learner: input.flag("whether it is a learner")? },
            tag => return Err(DecodeError::UnknownTag { field, tag }),
        };
        input.finish()?;
        Ok(JoinRequest { id, name, address, action })
    }
}

impl JoinReply {
    /// Appends the reply as a frame.
    pub fn encode(&self, out: &mut BytesMut) {
        match self {
            JoinReply::Empty(node) => encode_frame(out, kind::EMPTY_NODE, |out| {
                out.put_u64(node.id.0);
                out.put_u64(node.settings);
                out.put_u8(u8::from(node.knows_member));
            }),
            JoinReply::Member(view) => encode_frame(out, kind::MEMBER_VIEW, |out| view.put(out)),
        }
    }

    /// Reads the reply to a request. The inner error is the refusal that was received.
    ///
    /// # Errors
    /// If the frame is neither. Close the connection.
    pub fn decode(frame: Frame) -> Result<Result<JoinReply, Refusal>, DecodeError> {
        if frame.kind == kind::REFUSAL {
            return Refusal::decode(frame.payload).map(Err);
        }
        let mut input = Cursor::new(frame.payload);
        let reply = match frame.kind {
            kind::EMPTY_NODE => JoinReply::Empty(EmptyNode {
                id: input.node("the node's id")?,
                settings: input.u64("the hash of its settings")?,
                knows_member: input.flag("whether it knows a member")?,
            }),
            kind::MEMBER_VIEW => JoinReply::Member(MemberView::get(&mut input)?),
            tag => return Err(DecodeError::UnknownTag { field: "the frame's kind", tag }),
        };
        input.finish()?;
        Ok(Ok(reply))
    }
}

impl MemberView {
    fn put(&self, out: &mut BytesMut) {
        self.cluster.put(out);
        out.put_slice(&[u8::from(self.is_current), u8::from(self.accepts_joins)]);
        put_length(out, self.founders.len());
        for (id, address) in &self.founders {
            out.put_u64(id.0);
            put_text(out, address, ADDRESS_BYTES_MAX);
        }
        put_length(out, self.connected.len());
        self.connected.iter().for_each(|member| out.put_u64(member.0));
        self.health.put(out);
    }

    fn get(input: &mut Cursor) -> Result<MemberView, DecodeError> {
        let cluster = Answer::get(input)?;
        let is_current = input.flag("whether the view is current")?;
        let accepts_joins = input.flag("whether it accepts joins")?;
        let count = input.count("the founders", FOUNDER_BYTES_MIN, MEMBERS_MAX)?;
        let mut founder = |_| {
            let (id, field) = (input.node("a founder")?, "a founder's address");
            Ok((id, text(input.bytes(field)?, ADDRESS_BYTES_MAX, field)?))
        };
        let founders = (0..count).map(&mut founder).collect::<Result<_, DecodeError>>()?;
        let count = input.count("the connected members", size_of::<u64>(), MEMBERS_MAX)?;
        let connected = (0..count).map(|_| input.node("a member")).collect::<Result<_, _>>()?;
        let health = HealthReport::get(input)?;
        Ok(MemberView { cluster, is_current, accepts_joins, founders, connected, health })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DiscoveredMember, GroupHealth, decode_frame};
    use clocks::GroupId;

    fn framed(encode: impl FnOnce(&mut BytesMut)) -> Frame {
        let mut wire = BytesMut::new();
        encode(&mut wire);
        decode_frame(&mut wire).unwrap().unwrap()
    }

    fn cuts(frame: &Frame) -> impl Iterator<Item = Frame> {
        let cut = |length| Frame { payload: frame.payload.slice(..length), ..frame.clone() };
        (0..frame.payload.len()).map(cut)
    }

    #[test]
    fn requests_survive_the_round_trip_only_whole() {
        let add = JoinAction::Add { learner: true };
        for action in [JoinAction::Probe, JoinAction::Remove(NodeId(3)), add] {
            let (name, address) = ("node 1".to_owned(), "[::2]:2380".to_owned());
            let request = JoinRequest { id: NodeId(9), name, address, action };
            let frame = framed(|out| request.encode(out));
            assert!(JoinRequest::is_asked_by(&frame));
            assert!(cuts(&frame).all(|cut| JoinRequest::decode(cut).is_err()));
            assert_eq!(JoinRequest::decode(frame), Ok(request));
        }
    }

    #[test]
    fn replies_survive_the_round_trip_only_whole() {
        let member = DiscoveredMember { id: NodeId(2), ..DiscoveredMember::default() };
        let group = GroupHealth { group: GroupId(1), votes: true, voters: [NodeId(2)].into() };
        let view = MemberView {
            cluster: Answer { cluster_id: 7, cluster_feature_level: 8, members: vec![member] },
            is_current: true,
            accepts_joins: false,
            founders: vec![(NodeId(2), "b:1".to_owned())],
            connected: [NodeId(4)].into(),
            health: HealthReport { member: NodeId(2), is_sound: true, groups: vec![group] },
        };
        let empty = EmptyNode { id: NodeId(5), settings: 6, knows_member: true };
        for reply in [JoinReply::Empty(empty), JoinReply::Member(view)] {
            let frame = framed(|out| reply.encode(out));
            assert!(cuts(&frame).all(|cut| JoinReply::decode(cut).is_err()));
            assert_eq!(JoinReply::decode(frame), Ok(Ok(reply)));
        }
    }
}
