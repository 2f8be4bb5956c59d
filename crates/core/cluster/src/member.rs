//! A member of the cluster, and its encoding.

use crate::limits::MEMBER_ADDRESSES_MAX;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::NodeId;
use store::DecodeError;
use store::codec::{get_string, get_u32, get_u64, get_u128, put_bytes, put_count};

/// The record of a member in the consistent core.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    pub id: NodeId,
    /// The name from the settings. Empty until the member has started once.
    pub name: String,
    /// The addresses for other members (`host:port`).
    pub peer_addresses: Vec<String>,
    /// The URLs for etcd clients. Empty until the member has started once.
    pub client_urls: Vec<String>,
    /// Identity of the data directory. Zero until the member has started once. Later the member is
    /// refused if it has another directory.
    pub directory_id: u128,
    /// The highest feature level that the member accepts. Until an upgrade is finalized, that is
    /// less than its build supports.
    pub feature_level: u32,
}

/// The address of a member for the clients of one protocol.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FaceAddress {
    /// The protocol, named as in the settings, [`RACK`] or [`REGION`].
    pub face: String,
    /// `host:port`.
    pub address: String,
}

/// Stands for a protocol among a member's addresses. Its address is the rack, or whatever else
/// fails as a whole, in which the member is.
pub const RACK: &str = "rack";

/// The same for the region. Members in one region reach each other quickly.
pub const REGION: &str = "region";

/// Writes a member. Records and commands use the same encoding.
pub(crate) fn put_member(out: &mut BytesMut, member: &Member) {
    out.put_u64(member.id.0);
    put_bytes(out, member.name.as_bytes());
    put_addresses(out, &member.peer_addresses);
    put_addresses(out, &member.client_urls);
    out.put_u128(member.directory_id);
    out.put_u32(member.feature_level);
}

pub(crate) fn get_member(input: &mut Bytes) -> Result<Member, DecodeError> {
    Ok(Member {
        id: NodeId(get_u64(input)?),
        name: get_string(input)?,
        peer_addresses: get_addresses(input)?,
        client_urls: get_addresses(input)?,
        directory_id: get_u128(input)?,
        feature_level: get_u32(input)?,
    })
}

pub(crate) fn put_addresses(out: &mut BytesMut, addresses: &[String]) {
    put_count(out, addresses.len());
    for address in addresses {
        put_bytes(out, address.as_bytes());
    }
}

pub(crate) fn get_addresses(input: &mut Bytes) -> Result<Vec<String>, DecodeError> {
    let count = get_address_count(input)?;
    (0..count).map(|_| get_string(input)).collect()
}

fn get_address_count(input: &mut Bytes) -> Result<usize, DecodeError> {
    let count = get_u32(input)? as usize;
    if count > MEMBER_ADDRESSES_MAX {
        return Err(DecodeError("a member has too many addresses"));
    }
    Ok(count)
}

pub(crate) fn put_face_addresses(out: &mut BytesMut, addresses: &[FaceAddress]) {
    put_count(out, addresses.len());
    for FaceAddress { face, address } in addresses {
        put_bytes(out, face.as_bytes());
        put_bytes(out, address.as_bytes());
    }
}

pub(crate) fn get_face_addresses(input: &mut Bytes) -> Result<Vec<FaceAddress>, DecodeError> {
    let count = get_address_count(input)?;
    let one = |input: &mut Bytes| {
        Ok(FaceAddress { face: get_string(input)?, address: get_string(input)? })
    };
    (0..count).map(|_| one(input)).collect()
}

/// Approximate size of these addresses, in bytes.
pub(crate) fn weigh_addresses<'a>(addresses: impl Iterator<Item = &'a String>) -> usize {
    addresses.map(|address| 4 + address.len()).sum()
}
