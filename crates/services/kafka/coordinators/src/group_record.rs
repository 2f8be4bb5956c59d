//! The record of a consumer group, from which the next coordinator continues.

use crate::consumer_group::{ConsumerGroup, Member, Phase};
use bytes::{BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use std::time::Duration;
use store::DecodeError;
use store::codec::{get_bytes, get_string, get_u8, get_u32, get_u64, put_bytes, put_count};

/// Largest record of a coordinator. Hosts must be able to log one.
pub const RECORD_BYTES_MAX: usize = 15 << 20;

const VERSION: u8 = 1;

/// Subscriptions that make the record too large are left out: members bring them along when they
/// join, so the next coordinator only needs them to save a rebalance. `None`: it is too large
/// without them, too.
pub(crate) fn encode(group: &ConsumerGroup) -> Option<Bytes> {
    let bare = encode_with(group, |_| &[]);
    let protocols = group.members.values().flat_map(|member| &member.protocols);
    let subscriptions: usize = protocols.map(|(_, data)| data.len()).sum();
    if subscriptions > 0 && bare.len() + subscriptions <= RECORD_BYTES_MAX {
        return Some(encode_with(group, |data| data));
    }
    Some(bare).filter(|bare| bare.len() <= RECORD_BYTES_MAX)
}

fn encode_with(group: &ConsumerGroup, subscription: impl Fn(&Bytes) -> &[u8]) -> Bytes {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    out.put_i32(group.generation);
    for text in [&group.protocol_type, &group.protocol, &group.leader] {
        put_bytes(&mut out, text.as_bytes());
    }
    put_count(&mut out, group.members.len());
    for (id, member) in &group.members {
        put_bytes(&mut out, id.as_bytes());
        out.put_u8(member.instance.is_some().into());
        for text in
            [member.instance.as_deref().unwrap_or_default(), &member.client_id, &member.host]
        {
            put_bytes(&mut out, text.as_bytes());
        }
        out.put_u64(member.session_timeout.as_millis() as u64);
        out.put_u64(member.rebalance_timeout.as_millis() as u64);
        put_count(&mut out, member.protocols.len());
        for (name, data) in &member.protocols {
            put_bytes(&mut out, name.as_bytes());
            put_bytes(&mut out, subscription(data));
        }
        put_bytes(&mut out, &member.assignment);
    }
    out.freeze()
}

/// A group that goes on: its members have a session timeout to be heard of.
pub(crate) fn decode(mut record: Bytes, now: Monotonic) -> Result<ConsumerGroup, DecodeError> {
    let input = &mut record;
    if get_u8(input)? != VERSION {
        return Err(DecodeError("a newer version wrote the consumer group"));
    }
    let mut group = ConsumerGroup::new();
    group.generation = get_u32(input)?.cast_signed();
    group.protocol_type = get_string(input)?;
    group.protocol = get_string(input)?;
    group.leader = get_string(input)?;
    for _ in 0..get_u32(input)? {
        let id = get_string(input)?;
        let member = get_member(input, now)?;
        group.members.insert(id, member);
    }
    group.phase = if group.members.is_empty() { Phase::Empty } else { Phase::Stable };
    group.weigh();
    Ok(group)
}

fn get_member(input: &mut Bytes, now: Monotonic) -> Result<Member, DecodeError> {
    let is_static = get_u8(input)? != 0;
    let instance = get_string(input)?;
    let instance = is_static.then_some(instance);
    let (client_id, host) = (get_string(input)?, get_string(input)?);
    let session_timeout = Duration::from_millis(get_u64(input)?);
    let rebalance_timeout = Duration::from_millis(get_u64(input)?);
    let count = get_u32(input)?;
    let protocols = (0..count).map(|_| Ok((get_string(input)?, get_bytes(input)?)));
    let protocols = protocols.collect::<Result<_, DecodeError>>()?;
    Ok(Member {
        instance,
        client_id,
        host,
        session_timeout,
        rebalance_timeout,
        protocols,
        assignment: get_bytes(input)?,
        joining: None,
        syncing: None,
        expires: now.after(session_timeout),
    })
}
