//! Encodes and decodes the messages between node cores. Forwarded commands are slices of the
//! received frame.

use super::consensus_codec::{
    get_body, get_membership, get_message, put_body, put_bytes, put_length, put_membership,
    put_message, put_position,
};
use super::cursor::{Cursor, DecodeError};
use super::frame::{Frame, encode_frame};
use super::kind;
use super::limits::{ANSWERS_MAX, BEATS_MAX, HASHES_MAX, MEMBERS_MAX, PROPOSED_COMMANDS_MAX};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, Monotonic, NodeId, Term};
use consensus::{Beat, Body, PeerHeartbeats};
use replica::{PeerMessage, RemoteAnswer, RemoteOutcome, ReplicaProgress};
use store::{Refusal, Shortage};

/// The shortages by their number in messages. Builds below feature level 3 know only the first two.
const SHORTAGES: [Shortage; 4] =
    [Shortage::None, Shortage::Keys, Shortage::Streams, Shortage::Tables];

/// Smallest encoded heartbeat: group, term, body and round.
const BEAT_BYTES_MIN: usize = 4 + 8 + 1 + 8;
/// Smallest encoded command: its length.
const COMMAND_BYTES_MIN: usize = 4;
/// Size of an index and a hash.
const HASH_BYTES: usize = 8 + 8;
const NODE_BYTES: usize = 8;
/// Smallest encoded answer: session, number, index and kind of outcome.
const ANSWER_BYTES_MIN: usize = 8 + 8 + 8 + 1;

const SESSION_OPENED: u8 = 1;
const REFUSED: u8 = 2;
const DONE: u8 = 3;

/// Appends a message as a frame.
///
/// # Panics
/// If the message exceeds one of the [`limits`](super::limits), which senders must respect.
pub fn encode_message(out: &mut BytesMut, message: &PeerMessage) {
    encode_frame(out, kind_of(message), |out| match message {
        PeerMessage::Consensus(message) => put_message(out, message),
        PeerMessage::Heartbeats(heartbeats) => put_heartbeats(out, heartbeats),
        PeerMessage::Propose { group, commands } => {
            assert!(commands.len() <= PROPOSED_COMMANDS_MAX, "too many commands in one message");
            out.put_u32(group.0);
            put_length(out, commands.len());
            commands.iter().for_each(|command| put_bytes(out, command));
        }
        PeerMessage::ProposeRefused { group, term } => {
            out.put_u32(group.0);
            out.put_u64(term.0);
        }
        PeerMessage::ReadIndex { group, round } => {
            out.put_u32(group.0);
            out.put_u64(*round);
        }
        PeerMessage::ReadIndexReply { group, round, index } => {
            out.put_u32(group.0);
            out.put_u64(*round);
            out.put_u8(u8::from(index.is_some()));
            index.iter().for_each(|index| out.put_u64(*index));
        }
        PeerMessage::StateHashes { group, hashes } => {
            assert!(hashes.len() <= HASHES_MAX, "too many hashes in one message");
            out.put_u32(group.0);
            put_length(out, hashes.len());
            for (index, hash) in hashes {
                out.put_u64(*index);
                out.put_u64(*hash);
            }
        }
        PeerMessage::MemberCondition { shortage } => {
            let place = SHORTAGES.iter().position(|known| known == shortage);
            out.put_u8(u8::try_from(place.expect("all are listed")).expect("four"));
        }
        PeerMessage::LearnersInSync { group, term, learners } => {
            assert!(learners.len() <= MEMBERS_MAX, "too many learners in one message");
            out.put_u32(group.0);
            out.put_u64(term.0);
            put_length(out, learners.len());
            learners.iter().for_each(|learner| out.put_u64(learner.0));
        }
        PeerMessage::GroupMembers { group, term, since, committed, membership } => {
            out.put_u32(group.0);
            out.put_u64(term.0);
            put_position(out, *since);
            out.put_u64(*committed);
            put_membership(out, membership);
        }
        PeerMessage::Answers { group, answers } => {
            assert!(answers.len() <= ANSWERS_MAX, "too many answers in one message");
            out.put_u32(group.0);
            put_length(out, answers.len());
            answers.iter().for_each(|answer| put_answer(out, answer));
        }
        PeerMessage::Removed => {}
        PeerMessage::LatestStart { number } => out.put_u64(*number),
        PeerMessage::WatchProgress { group, sent } => {
            out.put_u32(group.0);
            out.put_u64(sent.0);
        }
        PeerMessage::Progress { group, progress, echo } => {
            out.put_u32(group.0);
            put_progress(out, *progress, *echo);
        }
    });
}

/// Reads a message from a frame after the handshake.
///
/// # Errors
/// If the payload is invalid. Close the connection.
pub fn decode_message(frame: Frame) -> Result<PeerMessage, DecodeError> {
    let mut payload = Cursor::new(frame.payload);
    let input = &mut payload;
    let message = match frame.kind {
        kind::CONSENSUS => PeerMessage::Consensus(get_message(input)?),
        kind::HEARTBEATS => PeerMessage::Heartbeats(get_heartbeats(input)?),
        kind::PROPOSE => {
            PeerMessage::Propose { group: get_group(input)?, commands: get_commands(input)? }
        }
        kind::PROPOSE_REFUSED => PeerMessage::ProposeRefused {
            group: get_group(input)?,
            term: Term(input.u64("the term")?),
        },
        kind::READ_INDEX => {
            PeerMessage::ReadIndex { group: get_group(input)?, round: input.u64("the round")? }
        }
        kind::READ_INDEX_REPLY => PeerMessage::ReadIndexReply {
            group: get_group(input)?,
            round: input.u64("the round")?,
            index: match input.flag("whether there is an index")? {
                true => Some(input.u64("the index")?),
                false => None,
            },
        },
        kind::STATE_HASHES => {
            PeerMessage::StateHashes { group: get_group(input)?, hashes: get_hashes(input)? }
        }
        kind::MEMBER_CONDITION => {
            let field = "the shortage of space";
            let tag = input.u8(field)?;
            let shortage = SHORTAGES.get(usize::from(tag)).copied();
            let shortage = shortage.ok_or(DecodeError::UnknownTag { field, tag })?;
            PeerMessage::MemberCondition { shortage }
        }
        kind::LEARNERS_IN_SYNC => PeerMessage::LearnersInSync {
            group: get_group(input)?,
            term: Term(input.u64("the term")?),
            learners: get_learners(input)?,
        },
        kind::GROUP_MEMBERS => PeerMessage::GroupMembers {
            group: get_group(input)?,
            term: Term(input.u64("the term")?),
            since: input.position("the membership's entry")?,
            committed: input.u64("the high-water mark")?,
            membership: get_membership(input)?,
        },
        kind::ANSWERS => {
            let group = get_group(input)?;
            let count = input.count("the answers", ANSWER_BYTES_MIN, ANSWERS_MAX)?;
            let answers = (0..count).map(|_| get_answer(input)).collect::<Result<_, _>>()?;
            PeerMessage::Answers { group, answers }
        }
        kind::REMOVED => PeerMessage::Removed,
        kind::LATEST_START => PeerMessage::LatestStart { number: input.u64("the start")? },
        kind::WATCH_PROGRESS => PeerMessage::WatchProgress {
            group: get_group(input)?,
            sent: Monotonic(input.u64("the time")?),
        },
        kind::PROGRESS => get_progress(input)?,
        tag => return Err(DecodeError::UnknownTag { field: "the frame's kind", tag }),
    };
    payload.finish()?;
    Ok(message)
}

fn kind_of(message: &PeerMessage) -> u8 {
    match message {
        PeerMessage::Consensus(_) => kind::CONSENSUS,
        PeerMessage::Heartbeats(_) => kind::HEARTBEATS,
        PeerMessage::Propose { .. } => kind::PROPOSE,
        PeerMessage::ProposeRefused { .. } => kind::PROPOSE_REFUSED,
        PeerMessage::ReadIndex { .. } => kind::READ_INDEX,
        PeerMessage::ReadIndexReply { .. } => kind::READ_INDEX_REPLY,
        PeerMessage::StateHashes { .. } => kind::STATE_HASHES,
        PeerMessage::MemberCondition { .. } => kind::MEMBER_CONDITION,
        PeerMessage::LearnersInSync { .. } => kind::LEARNERS_IN_SYNC,
        PeerMessage::GroupMembers { .. } => kind::GROUP_MEMBERS,
        PeerMessage::Answers { .. } => kind::ANSWERS,
        PeerMessage::Removed => kind::REMOVED,
        PeerMessage::LatestStart { .. } => kind::LATEST_START,
        PeerMessage::WatchProgress { .. } => kind::WATCH_PROGRESS,
        PeerMessage::Progress { .. } => kind::PROGRESS,
    }
}

fn put_progress(out: &mut BytesMut, progress: ReplicaProgress, echo: Option<Monotonic>) {
    let ReplicaProgress { received, synced, applied } = progress;
    [received, synced, applied].into_iter().for_each(|index| out.put_u64(index));
    out.put_u8(u8::from(echo.is_some()));
    echo.iter().for_each(|sent| out.put_u64(sent.0));
}

fn get_progress(input: &mut Cursor) -> Result<PeerMessage, DecodeError> {
    Ok(PeerMessage::Progress {
        group: get_group(input)?,
        progress: ReplicaProgress {
            received: input.u64("the received index")?,
            synced: input.u64("the synced index")?,
            applied: input.u64("the applied index")?,
        },
        echo: match input.flag("whether there is a time")? {
            true => Some(Monotonic(input.u64("the time")?)),
            false => None,
        },
    })
}

fn put_answer(out: &mut BytesMut, answer: &RemoteAnswer) {
    let RemoteAnswer { incarnation, sequence, index, outcome } = answer;
    [incarnation, sequence, index].into_iter().for_each(|number| out.put_u64(*number));
    match outcome {
        RemoteOutcome::SessionOpened => out.put_u8(SESSION_OPENED),
        RemoteOutcome::Refused(Refusal { code, detail }) => {
            out.put_u8(REFUSED);
            out.put_u64(*code);
            out.put_i64(*detail);
        }
        RemoteOutcome::Done(answer) => {
            out.put_u8(DONE);
            put_bytes(out, answer);
        }
    }
}

fn get_answer(input: &mut Cursor) -> Result<RemoteAnswer, DecodeError> {
    let (field, refusal) = ("an answer's outcome", "a refusal");
    Ok(RemoteAnswer {
        incarnation: input.u64("an answer's session")?,
        sequence: input.u64("an answer's number")?,
        index: input.u64("an answer's entry")?,
        outcome: match input.u8(field)? {
            SESSION_OPENED => RemoteOutcome::SessionOpened,
            REFUSED => RemoteOutcome::Refused(Refusal {
                code: input.u64(refusal)?,
                detail: input.u64(refusal)?.cast_signed(),
            }),
            DONE => RemoteOutcome::Done(input.bytes("an answer")?),
            tag => return Err(DecodeError::UnknownTag { field, tag }),
        },
    })
}

fn get_group(input: &mut Cursor) -> Result<GroupId, DecodeError> {
    Ok(GroupId(input.u32("the group")?))
}

fn put_heartbeats(out: &mut BytesMut, heartbeats: &PeerHeartbeats) {
    assert!(heartbeats.beats.len() <= BEATS_MAX, "too many heartbeats in one message");
    out.put_u64(heartbeats.from.0);
    out.put_u64(heartbeats.to.0);
    put_length(out, heartbeats.beats.len());
    for beat in &heartbeats.beats {
        out.put_u32(beat.group.0);
        out.put_u64(beat.term.0);
        put_body(out, &beat.body);
    }
}

fn get_heartbeats(input: &mut Cursor) -> Result<PeerHeartbeats, DecodeError> {
    let from = input.node("the sender")?;
    let to = input.node("the receiver")?;
    let count = input.count("the heartbeats", BEAT_BYTES_MIN, BEATS_MAX)?;
    let mut beats = Vec::with_capacity(count);
    for _ in 0..count {
        let group = get_group(input)?;
        let term = Term(input.u64("the term")?);
        let body = get_body(input)?;
        let (Body::Heartbeat { .. } | Body::HeartbeatReply { .. }) = body else {
            return Err(DecodeError::Invalid { field: "a heartbeat's body" });
        };
        beats.push(Beat { group, term, body });
    }
    Ok(PeerHeartbeats { from, to, beats })
}

fn get_commands(input: &mut Cursor) -> Result<Vec<Bytes>, DecodeError> {
    let count = input.count("the commands", COMMAND_BYTES_MIN, PROPOSED_COMMANDS_MAX)?;
    (0..count).map(|_| input.bytes("a command")).collect()
}

fn get_learners(input: &mut Cursor) -> Result<Vec<NodeId>, DecodeError> {
    let count = input.count("the learners", NODE_BYTES, MEMBERS_MAX)?;
    (0..count).map(|_| input.node("a learner")).collect()
}

fn get_hashes(input: &mut Cursor) -> Result<Vec<(u64, u64)>, DecodeError> {
    let count = input.count("the hashes", HASH_BYTES, HASHES_MAX)?;
    (0..count).map(|_| Ok((input.u64("an index")?, input.u64("a hash")?))).collect()
}
