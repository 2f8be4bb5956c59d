//! Plan: what a repair has decided. The first group stores it, since the first steps change the
//! evidence that it was made from.

use super::cuts::Cut;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::GroupId;
use sql_rows::{Span, Timestamp};
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use store::DecodeError;
use store::codec::{get_bytes, get_flags, get_u32, get_u64, get_u128, put_bytes, put_count};

/// What the comparison of the groups has found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Transactions may have stayed half applied.
    pub is_torn: bool,
    /// Also within one group, since a log has lost a move of rows.
    pub has_lost_moves: bool,
    /// Sequences advance in commits of their own, which may be gone while rows have their numbers.
    pub has_old_sequences: bool,
    /// Rows of which no group has a copy.
    pub lost_rows: Vec<Span>,
    /// A lower bound of the commits that were rolled back: groups can share a timestamp.
    pub discarded_commits: u64,
    /// How many writes these had in each storage.
    pub discarded_writes: BTreeMap<u32, u64>,
}

/// Rows that get one owner, because they were moving or the groups disagree about them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assignment {
    pub(super) span: Span,
    pub(super) owner: GroupId,
    /// They begin empty.
    pub(super) is_lost: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Later than all timestamps from before, also than the lost ones.
    pub(super) at: Timestamp,
    pub(super) fences: BTreeMap<GroupId, u128>,
    /// The groups in use, the first one first.
    pub(super) groups: Vec<GroupId>,
    /// Later commits are rolled back.
    pub(super) until: Option<Timestamp>,
    /// The first group lacks later definitions, so the others must not obey later drops.
    pub(super) definitions_until: Option<Timestamp>,
    /// The exceptions to `until`. Stored only if there are any, from feature level 8.
    pub(super) cuts: Vec<Cut>,
    pub(super) assignments: Vec<Assignment>,
    /// Only the fences are left to be lifted.
    pub(super) is_applied: bool,
    pub(super) findings: Findings,
}

type Decoded<T> = Result<T, DecodeError>;

fn get_all<T, C: FromIterator<T>>(
    input: &mut Bytes,
    get: fn(&mut Bytes) -> Decoded<T>,
) -> Decoded<C> {
    (0..get_u32(input)?).map(|_| get(input)).collect()
}

fn get_bool(input: &mut Bytes) -> Decoded<bool> {
    Ok(get_flags(input, 1)? == 1)
}

fn get_group(input: &mut Bytes) -> Decoded<GroupId> {
    get_u32(input).map(GroupId)
}

fn get_limit(input: &mut Bytes) -> Decoded<Option<Timestamp>> {
    Ok(get_u64(input)?.checked_sub(1).map(Timestamp))
}

fn get_span(input: &mut Bytes) -> Decoded<Span> {
    Ok(Span { start: get_bytes(input)?, end: get_bytes(input)? })
}

fn put_span(out: &mut BytesMut, span: &Span) {
    put_bytes(out, &span.start);
    put_bytes(out, &span.end);
}

impl Plan {
    /// Whether some rows may be rolled back already, and others not yet.
    pub(super) fn is_begun(&self) -> bool {
        self.until.is_some() && !self.is_applied
    }

    /// The timestamp that a row is taken back to, if any.
    pub(super) fn until_of(&self, key: &[u8]) -> Option<Timestamp> {
        // A pledge goes back as far as the record of its transaction.
        let database = sql_rows::PledgeName::of_key(key).map(sql_rows::PledgeName::database);
        let records = database.map(sql_transactions::PreparedRecord::all_of);
        let key = records.as_ref().map_or(key, |records| &records.start);
        self.cuts.iter().find(|cut| cut.span.contains(key)).map_or(self.until, |cut| cut.until)
    }

    /// All timestamps that rows are taken back to.
    pub(super) fn untils(&self) -> BTreeSet<Timestamp> {
        self.cuts.iter().filter_map(|cut| cut.until).chain(self.until).collect()
    }

    pub(super) fn decode(mut record: Bytes) -> Decoded<Plan> {
        let input = &mut record;
        Ok(Plan {
            at: Timestamp(get_u64(input)?),
            fences: get_all(input, |input| Ok((get_group(input)?, get_u128(input)?)))?,
            groups: get_all(input, get_group)?,
            until: get_limit(input)?,
            definitions_until: get_limit(input)?,
            assignments: get_all(input, |input| {
                let (span, owner) = (get_span(input)?, get_group(input)?);
                Ok(Assignment { span, owner, is_lost: get_bool(input)? })
            })?,
            is_applied: get_bool(input)?,
            findings: Findings {
                is_torn: get_bool(input)?,
                has_lost_moves: get_bool(input)?,
                has_old_sequences: get_bool(input)?,
                lost_rows: get_all(input, get_span)?,
                discarded_commits: get_u64(input)?,
                discarded_writes: get_all(input, |input| Ok((get_u32(input)?, get_u64(input)?)))?,
            },
            cuts: match input.is_empty() {
                true => Vec::new(),
                false => get_all(input, |input| {
                    Ok(Cut { span: get_span(input)?, until: get_limit(input)? })
                })?,
            },
        })
    }

    pub(super) fn encode(&self) -> Bytes {
        let (mut out, findings) = (BytesMut::new(), &self.findings);
        out.put_u64(self.at.0);
        put_count(&mut out, self.fences.len());
        for (group, fence) in &self.fences {
            out.put_u32(group.0);
            out.put_u128(*fence);
        }
        put_count(&mut out, self.groups.len());
        self.groups.iter().for_each(|group| out.put_u32(group.0));
        for limit in [self.until, self.definitions_until] {
            out.put_u64(limit.map_or(0, |limit| limit.0 + 1));
        }
        put_count(&mut out, self.assignments.len());
        for Assignment { span, owner, is_lost } in &self.assignments {
            put_span(&mut out, span);
            out.put_u32(owner.0);
            out.put_u8((*is_lost).into());
        }
        out.put_slice(&[self.is_applied, findings.is_torn, findings.has_lost_moves].map(u8::from));
        out.put_u8(findings.has_old_sequences.into());
        put_count(&mut out, findings.lost_rows.len());
        findings.lost_rows.iter().for_each(|span| put_span(&mut out, span));
        out.put_u64(findings.discarded_commits);
        put_count(&mut out, findings.discarded_writes.len());
        for (storage, writes) in &findings.discarded_writes {
            out.put_u32(*storage);
            out.put_u64(*writes);
        }
        if !self.cuts.is_empty() {
            put_count(&mut out, self.cuts.len());
            for Cut { span, until } in &self.cuts {
                put_span(&mut out, span);
                out.put_u64(until.map_or(0, |until| until.0 + 1));
            }
        }
        out.freeze()
    }
}
