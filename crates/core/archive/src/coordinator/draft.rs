//! Draft: the next manifest, while uploads, bases and cuts are added to it.
//!
//! Invariant: it takes a cut only if each group has a base and an unbroken log up to the cut.

use super::bases::WrittenBase;
use super::cutting::QueuedCut;
use crate::limits::{CLOCK_RESET_MS, GAPS_KEPT, UNCUT_WRITE_MAX, milliseconds};
use crate::{Base, Cut, Gap, GroupAtCut, Limits, Manifest, Position, Span, Stream, entries};
use bytes::{Bytes, BytesMut};
use clocks::GroupId;
use std::time::Duration;
use store::{Content, Envelope, FrameCommand, Proposable, SessionId, ToApply};

pub(super) struct Draft {
    pub(super) manifest: Manifest,
    /// The entries of the spans without a piece.
    pub(super) inline: BytesMut,
}

impl Draft {
    pub(super) fn after(head: &Manifest, elapsed: Duration) -> Draft {
        let manifest = Manifest {
            number: head.number + 1,
            uptime_ms: head.uptime_ms + milliseconds(elapsed),
            spans: Vec::new(),
            cuts: Vec::new(),
            ..head.clone()
        };
        Draft { manifest, inline: BytesMut::new() }
    }

    /// Begins a stream with the group's first entry, so that a new group causes no gap. Groups that
    /// are older than the archive need a base: after a restore, their first state is in no log.
    pub(super) fn add_group(&mut self, group: u32, at: &GroupAtCut, key: u64, time_ms: u64) {
        let Manifest { number, streams, .. } = &mut self.manifest;
        let stream = Stream { kind: at.kind, epoch: *number, ..Stream::default() };
        let empty = Base { ordered: *number - 1, key, time_ms, ..Base::default() };
        streams.entry(group).or_insert(match number {
            1 => Stream { end: at.position, ..stream },
            _ => Stream { base: Some(empty), ..stream },
        });
    }

    pub(super) fn stream(&mut self, group: u32) -> &mut Stream {
        self.manifest.streams.get_mut(&group).expect("the group was added")
    }

    pub(super) fn add_spans(&mut self, spans: Vec<Span>, inline: &[u8]) {
        let (number, uptime_ms) = (self.manifest.number, self.manifest.uptime_ms);
        for span in spans {
            let stream = self.stream(span.group);
            assert_eq!(span.after, stream.end, "spans follow each other");
            if stream.log_since.is_none() {
                (stream.log_since, stream.log_since_ms) = (Some(number), uptime_ms);
            }
            stream.end = span.through;
            stream.log_bytes += span.bytes as u64;
            stream.log_spans += 1;
            self.manifest.spans.push(span);
        }
        self.inline.extend_from_slice(inline);
    }

    /// The log up to `end` is lost. The stream goes on there, and waits for a new base.
    pub(super) fn restart(&mut self, group: u32, end: Position) {
        let (epoch, stream) = (self.manifest.number, self.stream(group));
        if stream.base.is_some() {
            tracing::warn!("archive: group {group} needs a new base, since its log has moved on");
        }
        *stream = Stream { kind: stream.kind, epoch, end, ..Stream::default() };
        self.manifest.is_in_gap = true;
    }

    /// Ignores a base that does not belong to the stream's log.
    pub(super) fn add_base(&mut self, group: u32, written: WrittenBase) {
        let stream = self.manifest.streams.get_mut(&group).filter(|stream| written.fits(stream));
        let Some(stream) = stream else { return };
        let WrittenBase { base, stream: then, uptime_ms, .. } = written;
        stream.log_since = stream.log_since.filter(|_| base.position < stream.end);
        if stream.log_since.is_some_and(|since| since <= base.ordered) {
            (stream.log_since, stream.log_since_ms) = (Some(base.ordered + 1), uptime_ms);
        }
        stream.log_bytes -= then.log_bytes;
        stream.log_spans -= then.log_spans;
        stream.base = Some(base);
    }

    /// Whether the logs are uploaded up to a cut.
    pub(super) fn reaches(&self, queued: &QueuedCut) -> bool {
        let reaches = |(group, at): (&u32, &GroupAtCut)| {
            self.manifest.streams.get(group).is_some_and(|stream| stream.end >= at.position)
        };
        queued.version.is_none() && queued.cut.groups.iter().all(reaches)
    }

    /// Adds a cut that the logs reach, if it can be restored. Returns whether it can.
    pub(super) fn add_cut(&mut self, queued: QueuedCut, limits: &Limits) -> bool {
        let hides_writes = queued.follows_pause && self.has_old_writes(&queued);
        let manifest = &mut self.manifest;
        // An earlier entry of the same term is in the same log (Raft, section 5.3).
        let is_restorable = queued.cut.groups.iter().all(|(group, at)| {
            let Stream { base, end, .. } = &manifest.streams[group];
            end.term == at.position.term
                && base.as_ref().is_some_and(|base| base.position <= at.position)
        });
        if !is_restorable {
            return false;
        }
        let (feature_level, groups) = (queued.cut.feature_level, queued.cut.groups);
        let time_ms = queued.time_ms;
        let mut cut = Cut { number: 1, time_ms, feature_level, follows_gap: false, groups };
        if let Some(last) = manifest.last_cut {
            if time_ms + CLOCK_RESET_MS < last.time_ms && manifest.cuts.is_empty() {
                manifest.era = manifest.number;
            } else {
                cut.time_ms = time_ms.max(last.time_ms);
            }
            let is_late = cut.time_ms > last.time_ms + milliseconds(limits.idle_interval * 3 / 2);
            cut.number = last.number + 1;
            cut.follows_gap = manifest.is_in_gap || is_late || hides_writes;
            if cut.follows_gap {
                manifest.gaps.push(Gap { from_ms: last.time_ms, until_ms: cut.time_ms });
                manifest.gaps.drain(..manifest.gaps.len().saturating_sub(GAPS_KEPT));
            }
        }
        (manifest.last_cut, manifest.is_in_gap) = (Some(manifest.name_of(&cut)), false);
        manifest.cuts.push(cut);
        true
    }

    /// Whether a cut may be the first with a write from long before it. The previous cut then
    /// cannot stand for the time between them. Entries that the draft does not hold count as such.
    fn has_old_writes(&self, queued: &QueuedCut) -> bool {
        let (manifest, mut inline) = (&self.manifest, &self.inline[..]);
        let old_ms = queued.time_ms.saturating_sub(milliseconds(UNCUT_WRITE_MAX));
        let Some(last) = manifest.last_cut.filter(|last| last.time_ms < old_ms) else {
            return false;
        };
        let mut is_old = |span: &Span| {
            let bytes = span.piece.is_none().then(|| inline.split_off(..span.bytes)).flatten();
            let Some(until) = queued.cut.groups.get(&span.group) else { return false };
            let after = manifest.cuts.last().and_then(|cut| cut.groups.get(&span.group));
            let new_indexes = after.map_or(0, |at| at.position.index) + 1..=until.position.index;
            if span.through.index < *new_indexes.start() || span.after.index >= *new_indexes.end() {
                return false;
            }
            let decode =
                |bytes| entries::decode(Bytes::copy_from_slice(bytes), &mut span.after.into());
            let Some(Ok(mut entries)) = bytes.map(decode) else { return true };
            entries.retain(|entry| new_indexes.contains(&entry.position.index));
            entries.into_iter().any(|it| written_at(span.group, it).is_some_and(|at| at < old_ms))
        };
        last.manifest + 1 < manifest.number || manifest.spans.iter().any(&mut is_old)
    }
}

/// When a member has sent a write; zero if the entry does not tell. `None` for the cluster's own
/// entries, such as those of elections and restarts.
fn written_at(group: u32, entry: ToApply) -> Option<u64> {
    let Content::Command(command) = entry.content else { return None };
    // Changes of the leaderless state have the term 0.
    let envelope = (entry.position.term.0 > 0).then(|| Envelope::decode(command).ok()).flatten();
    let Some(Envelope { session, command, advisory_time_ms, .. }) = envelope else {
        return Some(0);
    };
    let is_own = session == SessionId::LEADER
        || matches!(FrameCommand::decode(&command), Ok(Some(_)))
        || GroupId(group) == GroupId::CONSISTENT_CORE
            && cluster::Command::decode(command).is_ok_and(|it| !it.changes_data());
    (!is_own).then_some(advisory_time_ms)
}
