//! The record of a consumer group whose partitions the coordinator shares out. The next coordinator
//! continues from it, so that the members keep their partitions.

use crate::assigned_group::{AssignedMember, Group, Member};
use crate::classic_member::Classic;
use crate::partition_assignor::{Assignor, Partitions};
use crate::topic_pattern::TopicPattern;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::Monotonic;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use store::DecodeError;
use store::codec::{
    get_flags, get_string, get_u8, get_u32, get_u64, get_u128, put_bytes, put_count,
};

/// Largest record. It is written for each member whose share changes, so a large group would fill
/// the log with it.
const RECORD_BYTES_MAX: usize = 128 << 10;

const VERSION: u8 = 1;

const IS_AWAY: u8 = 1;
const HAS_INSTANCE: u8 = 2;
const HAS_RACK: u8 = 4;
const HAS_PATTERN: u8 = 8;
/// Only if a member of the group wants ranges: older releases read neither.
const WANTS_RANGE: u8 = 16;
const WANTS_UNIFORM: u8 = 32;
/// From feature level 8 on.
const IS_CLASSIC: u8 = 64;
const FLAGS: u8 = 127;

/// `None`: it is too large. Then the members of the group join the next coordinator again.
pub(crate) fn encode(group: &Group) -> Option<Bytes> {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    out.put_i32(group.epoch);
    put_count(&mut out, group.topics.len());
    for (name, (id, count)) in &group.topics {
        put_bytes(&mut out, name.as_bytes());
        out.put_u128(*id);
        out.put_i32(*count);
    }
    put_count(&mut out, group.members.len());
    let wants_ranges = |member: &Member| member.assignor == Some(Assignor::Range);
    let has_choice = group.members.values().any(wants_ranges);
    for member in group.members.values() {
        put_member(&mut out, member, member.assignor.filter(|_| has_choice));
    }
    (out.len() <= RECORD_BYTES_MAX).then(|| out.freeze())
}

fn put_member(out: &mut BytesMut, member: &Member, assignor: Option<Assignor>) {
    let shown = &member.shown;
    let flag = |is_set: bool, flag| if is_set { flag } else { 0 };
    let flags = flag(member.is_away, IS_AWAY)
        | flag(shown.instance.is_some(), HAS_INSTANCE)
        | flag(shown.rack.is_some(), HAS_RACK)
        | flag(shown.pattern.is_some(), HAS_PATTERN)
        | flag(assignor == Some(Assignor::Range), WANTS_RANGE)
        | flag(assignor == Some(Assignor::Uniform), WANTS_UNIFORM)
        | flag(member.classic.is_some(), IS_CLASSIC);
    out.put_u8(flags);
    for text in [&shown.id, &shown.client_id, &shown.host] {
        put_bytes(out, text.as_bytes());
    }
    let pattern = shown.pattern.as_ref().map(|pattern| pattern.text());
    for text in [shown.instance.as_deref(), shown.rack.as_deref(), pattern].into_iter().flatten() {
        put_bytes(out, text.as_bytes());
    }
    out.put_i32(shown.epoch);
    out.put_i32(member.previous_epoch);
    out.put_u64(member.rebalance_timeout.as_millis() as u64);
    for texts in [&shown.names, &member.found] {
        put_count(out, texts.len());
        texts.iter().for_each(|text| put_bytes(out, text.as_bytes()));
    }
    for partitions in [&shown.has, &shown.target, &member.revoking] {
        put_count(out, partitions.len());
        for (topic, index) in partitions {
            out.put_u128(*topic);
            out.put_i32(*index);
        }
    }
    if let Some(classic) = &member.classic {
        out.put_u64(classic.session_timeout.as_millis() as u64);
        out.put_i16(classic.version);
        put_count(out, classic.protocols.len());
        classic.protocols.iter().for_each(|name| put_bytes(out, name.as_bytes()));
    }
}

/// A group that goes on: its members have a session timeout to be heard of.
pub(crate) fn decode(mut record: Bytes, now: Monotonic) -> Result<Group, DecodeError> {
    let input = &mut record;
    if get_u8(input)? != VERSION {
        return Err(DecodeError("a newer version wrote the consumer group"));
    }
    let mut group = Group { epoch: get_i32(input)?, is_kept: true, ..Group::default() };
    for _ in 0..get_u32(input)? {
        group.topics.insert(get_string(input)?, (get_u128(input)?, get_i32(input)?));
    }
    for _ in 0..get_u32(input)? {
        let member = get_member(input, now)?;
        let id = &member.shown.id;
        let own = member.shown.has.iter().chain(&member.revoking);
        group.owners.extend(own.map(|partition| (*partition, id.clone())));
        group.members.insert(id.clone(), member);
    }
    Ok(group)
}

fn get_member(input: &mut Bytes, now: Monotonic) -> Result<Member, DecodeError> {
    let flags = get_flags(input, FLAGS)?;
    let (id, client_id, host) = (get_string(input)?, get_string(input)?, get_string(input)?);
    let mut text = |flag| (flags & flag != 0).then(|| get_string(input)).transpose();
    let (instance, rack, pattern) = (text(HAS_INSTANCE)?, text(HAS_RACK)?, text(HAS_PATTERN)?);
    let pattern = pattern.map(|text| TopicPattern::new(&text).map(Arc::new).map_err(DecodeError));
    let (epoch, previous_epoch) = (get_i32(input)?, get_i32(input)?);
    let rebalance_timeout = Duration::from_millis(get_u64(input)?);
    let (names, found) = (get_texts(input)?, get_texts(input)?);
    let topics = names.union(&found).cloned().collect();
    let (has, target) = (get_partitions(input)?, get_partitions(input)?);
    let revoking = get_partitions(input)?;
    let classic = (flags & IS_CLASSIC != 0).then(|| get_classic(input)).transpose()?;
    let pattern = pattern.transpose()?;
    let assignor = match flags & (WANTS_RANGE | WANTS_UNIFORM) {
        WANTS_RANGE => Some(Assignor::Range),
        WANTS_UNIFORM => Some(Assignor::Uniform),
        _ => None,
    };
    let shown = AssignedMember {
        id,
        instance,
        rack,
        client_id,
        host,
        epoch,
        names,
        pattern,
        topics,
        has,
        target,
    };
    Ok(Member {
        previous_epoch,
        found,
        assignor,
        rebalance_timeout,
        revoke_by: (!revoking.is_empty()).then(|| now.after(rebalance_timeout)),
        revoking,
        is_away: flags & IS_AWAY != 0,
        ..Member::new(shown, classic, now)
    })
}

fn get_classic(input: &mut Bytes) -> Result<Classic, DecodeError> {
    let session_timeout = Duration::from_millis(get_u64(input)?);
    let version = i16::from_be_bytes([get_u8(input)?, get_u8(input)?]);
    let protocols = (0..get_u32(input)?).map(|_| get_string(input)).collect::<Result<_, _>>()?;
    Ok(Classic { session_timeout, version, protocols, due: None, has_synced: true })
}

fn get_i32(input: &mut Bytes) -> Result<i32, DecodeError> {
    get_u32(input).map(u32::cast_signed)
}

fn get_texts(input: &mut Bytes) -> Result<BTreeSet<String>, DecodeError> {
    (0..get_u32(input)?).map(|_| get_string(input)).collect()
}

fn get_partitions(input: &mut Bytes) -> Result<Partitions, DecodeError> {
    (0..get_u32(input)?).map(|_| Ok((get_u128(input)?, get_i32(input)?))).collect()
}
