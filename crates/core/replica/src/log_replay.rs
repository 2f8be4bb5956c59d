//! Log Replay: turns the recovered log into the initial consensus state of each group.
//!
//! `wal` has already read the whole log once. It passes on the newest entries, and only the terms
//! and kinds of older ones. Of the older entries, this module reads back those with a membership.

use crate::CoreConfig;
use crate::applier::to_apply;
use crate::group_log::raft_config;
use crate::hosted_groups::HostedGroup;
use crate::log_record_codec::{self, Undecodable};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId};
use consensus::{Applied, Entry, HardState, Membership, Payload, Recovered, Recovery};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use store::{Caller, DecodeError, Envelope, FrameCommand, Kind, StateMachine};
use wal::{
    Disk, DiskCompletion, DiskError, DiskOp, DiskToken, EntryRecord, FileInfo, ReadToken, Record,
    RecoveredGroup, Wal, WalError, WalEvent,
};

/// Bytes of entries read back at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Joins the log of each group with the position of its state machine.
///
/// # Errors
/// A message for the operator: the log cannot be read, or does not fit the state.
pub(crate) fn replay(
    config: &CoreConfig,
    hosted: &[HostedGroup],
    wal: &mut Wal,
    disk: &mut dyn Disk,
    found: wal::Recovered,
    applied: &BTreeMap<GroupId, Applied>,
) -> Result<Vec<(GroupId, Recovered)>, String> {
    let damaged = found.damage.is_some();
    let mut logs = found.groups;
    let mut disk = WaitingDisk { disk, completions: VecDeque::new() };
    let mut groups = Vec::new();
    for &HostedGroup { id: group, ref initial, .. } in hosted {
        let applied = applied.get(&group).cloned().unwrap_or_default();
        let log = logs.remove(&group);
        let mut initial = HardState { damaged: initial.damaged || damaged, ..initial.clone() };
        if !initial.damaged && log.as_ref().is_none_or(|log| log.state.is_none()) {
            initial.term = config.first_term_after(applied.position);
        }
        let mut recovery = Recovery::new(initial, raft_config(config, group).cache_bytes);
        if let Some(log) = log {
            replay_group(&mut recovery, wal, &mut disk, group, &log, damaged)
                .map_err(|why| format!("the log of group {group} cannot be read: {why}"))?;
        }
        let recovered = recovery.finish(applied).map_err(|error| {
            format!("the log of group {group} and its state do not fit together: {error}")
        })?;
        groups.push((group, recovered));
    }
    match logs.keys().next() {
        Some(unknown) => {
            Err(format!("the log holds group {unknown}, which this build does not know"))
        }
        None => Ok(groups),
    }
}

/// Removes the groups from `found` whose copy was discarded, and that the state does not list yet.
/// Returns what the member keeps of them.
pub(crate) fn take_discarded(
    hosted: &[HostedGroup],
    found: &mut wal::Recovered,
) -> BTreeMap<GroupId, HardState> {
    let mut discarded = BTreeMap::new();
    found.groups.retain(|group, log| {
        let is_empty = log.start == 0 && log.last.is_none();
        if !is_empty || hosted.iter().any(|hosted| hosted.id == *group) {
            return true;
        }
        let state = log.state.as_ref().and_then(|state| log_record_codec::decode_state(state).ok());
        let Some(state) = state.filter(|state| state.damaged) else { return true };
        discarded.insert(*group, state);
        false
    });
    discarded
}

/// Drops the entries of all groups, for a member whose state is lost. It keeps its terms and votes,
/// and votes again only once it has copied a group (`consensus`, returning member). The call can be
/// repeated after a crash.
///
/// The other voters of each group must be a majority without this member.
///
/// # Errors
/// A message for the operator: a vote is lost too, or the disk failed.
pub fn discard_whole_log(config: &wal::WalConfig, disk: &mut dyn Disk) -> Result<(), String> {
    let plain = |error: WalError| error.to_string();
    let (mut wal, found) = Wal::recover_damaged(config.clone(), disk).map_err(plain)?;
    for (group, log) in found.groups {
        let Some(state) = &log.state else { continue };
        let old = log_record_codec::decode_state(state).map_err(|error| error.to_string())?;
        // The members stay, since no entry names the first ones. Later ones come with the copy.
        let state = HardState { damaged: true, log_start: LogPosition::default(), ..old };
        let state = log_record_codec::encode_state(&state);
        wal.append(vec![Record::State { group, state }, Record::Reset { group, start: 0 }]);
    }
    if found.damage.is_some() {
        // Each group has a mark of its own now.
        wal.clear_damage();
    }
    let mut disk = WaitingDisk { disk, completions: VecDeque::new() };
    wal.flush(&mut disk);
    while let Some(completion) = disk.completions.pop_front() {
        wal.handle_completion(completion, &mut disk).map_err(plain)?;
    }
    if wal.is_idle() { Ok(()) } else { Err(plain(WalError::Disk(DiskError::Full))) }
}

fn replay_group(
    recovery: &mut Recovery,
    wal: &mut Wal,
    disk: &mut WaitingDisk<'_>,
    group: GroupId,
    log: &RecoveredGroup,
    damaged: bool,
) -> Result<(), String> {
    let plain = |undecodable: Undecodable| undecodable.to_string();
    if let Some(state) = &log.state {
        let mut state = log_record_codec::decode_state(state).map_err(plain)?;
        state.damaged |= damaged;
        recovery.replay_hard_state(state);
    }
    if log.start > 0 {
        recovery.replay_reset(log.start);
    }
    let last = log.last.map_or(log.start, |position| position.index);
    let kept_from = log.tail.first().map_or(last + 1, |entry| entry.position.index);
    let ends = log.runs.iter().skip(1).map(|run| run.first).chain([last + 1]);
    for (run, end) in log.runs.iter().zip(ends) {
        for index in run.first..end.min(kept_from) {
            let position = LogPosition::new(run.term, index);
            let membership = match log_record_codec::names_members(run.kind) {
                true => Some(read_membership(wal, disk, group, position)?),
                false => None,
            };
            recovery.skip_entry(position, membership).map_err(|error| error.to_string())?;
        }
    }
    for record in log.tail.iter().cloned() {
        let entry = log_record_codec::decode_entry(record).map_err(plain)?;
        recovery.replay_entry(entry).map_err(|error| error.to_string())?;
    }
    Ok(())
}

fn read_membership(
    wal: &mut Wal,
    disk: &mut WaitingDisk<'_>,
    group: GroupId,
    position: LogPosition,
) -> Result<Membership, String> {
    let read = disk.read(wal, group, position.index).map_err(|error| error.to_string())?;
    let found = read.into_iter().find(|record| record.position == position);
    let record = found.ok_or_else(|| format!("entry {position} is missing"))?;
    match log_record_codec::decode_entry(record).map_err(|error| error.to_string())?.payload {
        Payload::Membership(membership) => Ok(*membership),
        _ => Err(format!("entry {position} names no nodes")),
    }
}

/// The result of [`check_whole_log`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogContents {
    /// Whether acknowledged entries were lost to corruption and not recovered since.
    pub was_damaged: bool,
    /// The feature level that a build needs to apply all commands.
    pub feature_level: u32,
    /// All members in any membership of the log.
    pub members: BTreeSet<NodeId>,
    /// The member has left the group, was never in it, or has not copied all of it yet.
    pub lacks_copy: bool,
}

/// Reads all entries of the group after `applied`, without changing anything. If this succeeds,
/// [`apply_whole_log`] can apply them.
///
/// # Errors
/// A message for the operator: the log cannot be read, or does not fit the state.
pub fn check_whole_log(
    (group, kind): (GroupId, &Kind),
    disk: &mut dyn Disk,
    applied: LogPosition,
) -> Result<LogContents, String> {
    let mut found = LogContents { feature_level: 1, ..LogContents::default() };
    (found.was_damaged, found.lacks_copy) = walk_log(group, disk, applied, |entries| {
        for entry in entries {
            match entry.payload {
                Payload::Barrier => {}
                Payload::Command(command) => {
                    let level = needed_level(kind, command).map_err(|error| {
                        format!("entry {} cannot be understood: {error}", entry.position)
                    })?;
                    found.feature_level = found.feature_level.max(level);
                }
                Payload::Membership(membership) => found.members.extend(membership.members()),
            }
        }
        Ok(())
    })?;
    Ok(found)
}

/// The lowest feature level that supports an entry's command.
fn needed_level(kind: &Kind, command: Bytes) -> Result<u32, DecodeError> {
    let Envelope { caller, command, .. } = Envelope::decode(command)?;
    let of_caller = if caller.is_some() { Caller::FEATURE_LEVEL } else { 1 };
    let of_command = match FrameCommand::decode(&command)? {
        Some(command) => command.needs(),
        None => kind.needs(&command)?,
    };
    Ok(of_caller.max(of_command.feature_level))
}

/// Applies all entries of the group that `machine` has not applied, committed or not.
///
/// For a member that continues alone after the quorum is lost. Its last entries may have been
/// acknowledged to clients, although this member does not know that they are committed.
///
/// # Errors
/// A message for the operator: as [`check_whole_log`], or the engine failed.
pub fn apply_whole_log(
    group: GroupId,
    disk: &mut dyn Disk,
    machine: &mut StateMachine,
) -> Result<(), String> {
    walk_log(group, disk, machine.applied(), |entries| {
        let mut left: Vec<_> = entries.into_iter().map(to_apply).collect();
        while !left.is_empty() {
            left = machine.apply(left).map_err(|failure| failure.to_string())?.rest;
        }
        Ok(())
    })
    .map(drop)
}

/// Passes the entries after `applied` to `take`, in order. Returns whether the log is marked as
/// damaged, and whether the member lacks a copy of the group.
fn walk_log(
    group: GroupId,
    disk: &mut dyn Disk,
    applied: LogPosition,
    mut take: impl FnMut(Vec<Entry>) -> Result<(), String>,
) -> Result<(bool, bool), String> {
    let (mut wal, mut found) =
        Wal::recover(wal::WalConfig::default(), disk).map_err(|error| error.to_string())?;
    let was_damaged = found.damage.is_some();
    let log = found.groups.remove(&group);
    let result = (was_damaged, lacks_copy(log.as_ref(), applied, was_damaged)?);
    // Without a copy there is nothing to go on from.
    let Some(log) = log.filter(|_| !result.1) else { return Ok(result) };
    if log.start > applied.index {
        return Err(format!(
            "the log of group {group} begins behind entry {}, and its state ends with {}",
            log.start, applied.index
        ));
    }
    let last = log.last.map_or(log.start, |position| position.index);
    let mut disk = WaitingDisk { disk, completions: VecDeque::new() };
    // The read starts at the last applied entry if the log has it, to check that both belong
    // together.
    let mut next = applied.index.max(log.start + 1);
    let mut before = applied;
    while next <= last {
        let records = disk.read(&mut wal, group, next).map_err(|error| error.to_string())?;
        if records.is_empty() {
            return Err(format!("entry {next} of group {group} is missing"));
        }
        let mut batch = Vec::new();
        for record in records {
            let entry =
                log_record_codec::decode_entry(record).map_err(|error| error.to_string())?;
            let position = entry.position;
            next = position.index + 1;
            if position.index > applied.index {
                if position.index != before.index + 1 || position.term < before.term {
                    return Err(format!("entry {position} of group {group} follows {before}"));
                }
                before = position;
                batch.push(entry);
            } else if position != applied {
                // A snapshot replaced this log, so none of its entries count.
                return Ok(result);
            }
        }
        take(batch)?;
    }
    Ok(result)
}

fn lacks_copy(
    log: Option<&RecoveredGroup>,
    applied: LogPosition,
    was_damaged: bool,
) -> Result<bool, String> {
    if applied.index == 0 && log.is_none_or(|log| log.last.is_none()) {
        return Ok(true);
    }
    // A damaged log marks all groups, and most of them is there.
    let Some(state) = log.and_then(|log| log.state.as_ref()).filter(|_| !was_damaged) else {
        return Ok(false);
    };
    let state = log_record_codec::decode_state(state).map_err(|error| error.to_string())?;
    Ok(state.damaged)
}

/// Waits for each disk operation, which is fine during recovery.
struct WaitingDisk<'a> {
    disk: &'a mut dyn Disk,
    completions: VecDeque<DiskCompletion>,
}

impl WaitingDisk<'_> {
    fn read(
        &mut self,
        wal: &mut Wal,
        group: GroupId,
        from: u64,
    ) -> Result<Vec<EntryRecord>, WalError> {
        if let Some(entries) = wal.read(ReadToken(0), group, from, CHUNK_BYTES, self) {
            return Ok(entries);
        }
        let mut read = Vec::new();
        while let Some(completion) = self.completions.pop_front() {
            for event in wal.handle_completion(completion, self)? {
                if let WalEvent::Read { entries, .. } = event {
                    read.extend(entries);
                }
            }
        }
        Ok(read)
    }
}

impl Disk for WaitingDisk<'_> {
    fn submit(&mut self, token: DiskToken, op: DiskOp) {
        let result = self.disk.run(op);
        self.completions.push_back(DiskCompletion { token, result });
    }

    fn list(&mut self) -> Result<Vec<FileInfo>, DiskError> {
        self.disk.list()
    }

    fn run(&mut self, op: DiskOp) -> Result<Bytes, DiskError> {
        self.disk.run(op)
    }
}
