//! The beginning of a backup file, which says what the file holds.

use super::label::{BackupLabel, LABEL_NAME};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use clocks::{GroupId, LogPosition, NodeId, Term};

pub(super) const MAGIC: &[u8; 8] = b"QUOR-BAK";
/// A file with a keyspace alone.
const KEYSPACE_ALONE: u16 = 1;
/// A file with the consistent core and the groups that were founded while the cluster ran.
const ALL_GROUPS: u16 = 2;
/// A file that also has the entries between the snapshots and a consistent cut.
const WITH_LOGS: u16 = 3;
/// Stands in place of a kind for those entries.
pub(super) const LOG: u8 = u8::MAX;
/// The newest version of the file format.
pub(super) const VERSION: u16 = WITH_LOGS;
/// Length of magic, version and the description's length.
pub(super) const PREAMBLE: usize = 14;

/// Origin and size of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupDescription {
    /// Id of the cluster.
    pub cluster: u64,
    /// The member that made the backup.
    pub member: NodeId,
    /// Lowest feature level of a version that can restore it.
    pub feature_level: u32,
    /// The last entry of the keyspace's log that it includes.
    pub position: LogPosition,
    /// Number of chunks of the keyspace.
    pub(super) chunks: u64,
    /// Length of the whole file, digest included.
    pub bytes: u64,
    /// Names and peer addresses of the cluster's members, for people.
    pub members: Vec<(String, String)>,
    /// The snapshots behind that of the keyspace. Empty if no group was founded while the cluster
    /// ran: any version can then restore the file.
    pub groups: Vec<GroupSnapshot>,
    /// `None` if a release up to feature level 5 made the backup.
    pub label: Option<BackupLabel>,
}

/// The snapshot of one group in a backup, or the entries that follow it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSnapshot {
    pub group: GroupId,
    /// See `store::MachineKind::code`.
    pub kind: u8,
    /// The last entry that it includes.
    pub position: LogPosition,
    pub(super) chunks: u64,
}

impl GroupSnapshot {
    pub(crate) fn is_log(&self) -> bool {
        self.kind == LOG
    }
}

impl BackupDescription {
    /// The snapshots in the order of the file.
    pub(crate) fn snapshots(&self) -> impl Iterator<Item = GroupSnapshot> {
        let (group, kind) = (GroupId::KEYSPACE, keyspace::kind().code());
        let keyspace = GroupSnapshot { group, kind, position: self.position, chunks: self.chunks };
        std::iter::once(keyspace).chain(self.groups.iter().copied())
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut body = BytesMut::new();
        body.put_u64(self.cluster);
        body.put_u64(self.member.0);
        body.put_u32(self.feature_level);
        put_position(&mut body, self.position);
        body.put_u64(self.chunks);
        body.put_u64(self.bytes);
        let label = self.label.as_ref().map(|label| {
            let json = serde_json::to_string(label).expect("numbers and strings are always JSON");
            (LABEL_NAME.to_owned(), json)
        });
        let entries = self.members.iter().chain(&label);
        body.put_u32(u32::try_from(entries.clone().count()).expect("far fewer members"));
        for text in entries.flat_map(|(name, address)| [name, address]) {
            body.put_u32(u32::try_from(text.len()).expect("far shorter names"));
            body.put_slice(text.as_bytes());
        }
        if !self.groups.is_empty() {
            body.put_u32(u32::try_from(self.groups.len()).expect("far fewer groups"));
        }
        for snapshot in &self.groups {
            body.put_u32(snapshot.group.0);
            body.put_u8(snapshot.kind);
            put_position(&mut body, snapshot.position);
            body.put_u64(snapshot.chunks);
        }
        let mut out = BytesMut::with_capacity(PREAMBLE + body.len() + 4);
        out.put_slice(MAGIC);
        out.put_u16(match self.groups.last() {
            None => KEYSPACE_ALONE,
            Some(last) if last.is_log() => WITH_LOGS,
            Some(_) => ALL_GROUPS,
        });
        out.put_u32(u32::try_from(body.len()).expect("far fewer members"));
        out.put_slice(&body);
        let checksum = crc32c::crc32c(&out);
        out.put_u32(checksum);
        out.freeze()
    }

    /// Reads the description after the preamble of a file with this version.
    pub(super) fn decode(version: u16, mut body: &[u8]) -> Option<BackupDescription> {
        let input = &mut body;
        let cluster = input.try_get_u64().ok()?;
        let member = NodeId(input.try_get_u64().ok()?);
        let feature_level = input.try_get_u32().ok()?;
        let position = get_position(input)?;
        let (chunks, bytes) = (input.try_get_u64().ok()?, input.try_get_u64().ok()?);
        let count = input.try_get_u32().ok()?;
        let mut members = Vec::new();
        for _ in 0..count {
            members.push((text(input)?, text(input)?));
        }
        let label = members.pop_if(|(name, _)| name == LABEL_NAME);
        let label = label.map(|(_, json)| serde_json::from_str(&json)).transpose().ok()?;
        let mut groups = Vec::new();
        let count = if version >= ALL_GROUPS { input.try_get_u32().ok()? } else { 0 };
        for _ in 0..count {
            groups.push(GroupSnapshot {
                group: GroupId(input.try_get_u32().ok()?),
                kind: input.try_get_u8().ok()?,
                position: get_position(input)?,
                chunks: input.try_get_u64().ok()?,
            });
        }
        let description = BackupDescription {
            cluster,
            member,
            feature_level,
            position,
            chunks,
            bytes,
            members,
            groups,
            label,
        };
        // Every state has at least one chunk.
        let is_whole = description.snapshots().all(|snapshot| snapshot.chunks > 0);
        (input.is_empty() && is_whole).then_some(description)
    }
}

fn put_position(out: &mut BytesMut, position: LogPosition) {
    out.put_u64(position.term.0);
    out.put_u64(position.index);
}

fn get_position(input: &mut &[u8]) -> Option<LogPosition> {
    let term = Term(input.try_get_u64().ok()?);
    Some(LogPosition::new(term, input.try_get_u64().ok()?))
}

fn text(input: &mut &[u8]) -> Option<String> {
    let length = input.try_get_u32().ok()? as usize;
    let (text, rest) = input.split_at_checked(length)?;
    *input = rest;
    String::from_utf8(text.to_vec()).ok()
}
