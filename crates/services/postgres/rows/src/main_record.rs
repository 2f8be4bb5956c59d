//! The machine's main record: its clocks, and what readers have to look for.

use crate::command::{get_list, put_list};
use crate::commit::Timestamp;
use crate::fence::RepairState;
use crate::pledges::PledgeName;
use crate::stamps::Stamps;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use std::collections::BTreeMap;
use store::DecodeError;
use store::codec::{get_u32, get_u64, get_u128, put_count};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MainRecord {
    /// The last commit.
    pub(crate) clock: Timestamp,
    /// Versions that were replaced at or before this may be gone.
    pub(crate) horizon: Timestamp,
    /// The last commit that wrote shared rows.
    pub(crate) shared: Timestamp,
    /// For each group that has decided transactions of several groups: the last such commit here.
    pub(crate) decided: BTreeMap<GroupId, Timestamp>,
    /// How many transactions are prepared here and not resolved.
    pub(crate) held: u32,
    /// Grows whenever a shard changes its place.
    pub(crate) places: u32,
    /// The other groups with rows. Only the first group of the cluster lists them.
    pub(crate) groups: Vec<GroupId>,
    /// For each participant: the last commit whose decision was forgotten here, because all
    /// participants knew it.
    pub(crate) forgotten: BTreeMap<GroupId, Timestamp>,
    /// The transactions that have stages. An empty list is not stored, as before feature level 6.
    pub(crate) stages: Vec<u128>,
    /// Stored only if it is not empty.
    pub(crate) repair: RepairState,
    /// Stored only if one of them is set.
    pub(crate) stamps: Stamps,
    /// Only deletions at or before this may have been set aside. Stored only if it is not zero.
    pub(crate) aside_until: Timestamp,
    /// The wall time of the last mark, in milliseconds. Stored only if there is one.
    pub(crate) marked_ms: u64,
    /// The pledges that it has. `None` until it has had one.
    pub(crate) pledges: Option<Vec<PledgeName>>,
    /// How often it was restored or repaired. Stored only if it is not zero.
    pub(crate) restores: u32,
}

impl MainRecord {
    pub(crate) fn decode(mut record: Bytes) -> Result<MainRecord, DecodeError> {
        if record.is_empty() {
            return Ok(MainRecord::default());
        }
        let input = &mut record;
        let main = MainRecord {
            clock: Timestamp(get_u64(input)?),
            horizon: Timestamp(get_u64(input)?),
            shared: Timestamp(get_u64(input)?),
            decided: get_timestamps(input)?,
            held: get_u32(input)?,
            places: get_u32(input)?,
            groups: get_list(input, |input| get_u32(input).map(GroupId))?,
            forgotten: get_timestamps(input)?,
            stages: if input.is_empty() { Vec::new() } else { get_list(input, get_u128)? },
            repair: if input.is_empty() {
                RepairState::default()
            } else {
                RepairState::decode(input)?
            },
            stamps: if input.is_empty() {
                Stamps::default()
            } else {
                Stamps { known: Timestamp(get_u64(input)?), reserved: Timestamp(get_u64(input)?) }
            },
            aside_until: Timestamp(if input.is_empty() { 0 } else { get_u64(input)? }),
            marked_ms: if input.is_empty() { 0 } else { get_u64(input)? },
            pledges: (!input.is_empty())
                .then(|| get_list(input, PledgeName::decode))
                .transpose()?,
            restores: if input.is_empty() { 0 } else { get_u32(input)? },
        };
        if record.is_empty() { Ok(main) } else { Err(DecodeError("a main record is too long")) }
    }

    /// Acknowledged commits may be gone. Earlier releases cannot read the count.
    pub(crate) fn count_restore(&mut self, feature_level: u32) {
        if feature_level >= crate::limits::RESTORES_LEVEL {
            self.pledges.get_or_insert_default();
            self.restores += 1;
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let groups = self.decided.len() + self.forgotten.len() + self.groups.len();
        let mut out = BytesMut::with_capacity(44 + 12 * groups);
        out.put_u64(self.clock.0);
        out.put_u64(self.horizon.0);
        out.put_u64(self.shared.0);
        put_timestamps(&mut out, &self.decided);
        out.put_u32(self.held);
        out.put_u32(self.places);
        put_count(&mut out, self.groups.len());
        self.groups.iter().for_each(|group| out.put_u32(group.0));
        put_timestamps(&mut out, &self.forgotten);
        let has_marks = self.marked_ms > 0 || self.pledges.is_some();
        let has_aside = self.aside_until > Timestamp(0) || has_marks;
        let has_stamps = self.stamps != Stamps::default() || has_aside;
        if !self.stages.is_empty() || !self.repair.is_empty() || has_stamps {
            put_list(&mut out, &self.stages, |out, transaction| out.put_u128(*transaction));
        }
        if !self.repair.is_empty() || has_stamps {
            self.repair.encode(&mut out);
        }
        if has_stamps {
            out.put_u64(self.stamps.known.0);
            out.put_u64(self.stamps.reserved.0);
        }
        if has_aside {
            out.put_u64(self.aside_until.0);
        }
        if has_marks {
            out.put_u64(self.marked_ms);
        }
        if let Some(names) = &self.pledges {
            put_list(&mut out, names, |out, name| out.put_slice(&name.0));
        }
        if self.restores > 0 {
            out.put_u32(self.restores);
        }
        out.freeze()
    }
}

fn get_timestamps(input: &mut Bytes) -> Result<BTreeMap<GroupId, Timestamp>, DecodeError> {
    let one = |input: &mut Bytes| Ok((GroupId(get_u32(input)?), Timestamp(get_u64(input)?)));
    Ok(get_list(input, one)?.into_iter().collect())
}

fn put_timestamps(out: &mut BytesMut, timestamps: &BTreeMap<GroupId, Timestamp>) {
    put_count(out, timestamps.len());
    for (group, at) in timestamps {
        out.put_u32(group.0);
        out.put_u64(at.0);
    }
}
