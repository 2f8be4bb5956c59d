//! What jobs compute. The only module that uses `yrs`.
//!
//! Bad input can overflow the stack in `yrs`, panic there, or have it ask for gigabytes. So a
//! member never calls this in its own process.
//!
//! Invariant: `yrs` reads only wrapped updates (`opaque_content`), so content keeps its bytes.

mod opaque_content;

use crate::job::{Job, JobKind, JobOutput};
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use opaque_content::{unwrap, wrap};
use yrs::updates::decoder::Decode;
use yrs::updates::encoder::Encode;
use yrs::{ClientID, Doc, OffsetKind, Options, ReadTxn, StateVector, Transact, Update};

/// `yrs` sorts all inputs of a merge for each block, so one merge of many is quadratic.
const MERGED_AT_ONCE: usize = 16;

impl Job {
    /// Runs the job in this process.
    ///
    /// # Panics
    /// Or ends the process, for some bad updates.
    #[must_use]
    pub fn run(&self) -> JobOutput {
        let (mut output, mut updates) = (JobOutput::default(), Vec::new());
        for (place, update) in self.updates.iter().enumerate() {
            match read(update, self.kind) {
                // Whatever is stored has to be written again.
                Some(update) if self.kind.is_check() => drop(write(&update)),
                Some(update) => updates.push(update),
                None => output.unreadable.push(place),
            }
        }
        let results = match self.kind {
            JobKind::Check | JobKind::CheckAtLevel5 => Vec::new(),
            JobKind::Join => vec![write(&join(updates))],
            JobKind::Rebuild => {
                let joined = join(updates);
                let plain = write(&joined);
                vec![rebuild(joined).filter(|new| new.len() <= plain.len()).unwrap_or(plain)]
            }
            JobKind::Difference => differences(&join(updates), &self.vectors),
        };
        JobOutput { results: results.into_iter().map(Bytes::from).collect(), ..output }
    }
}

fn read(update: &[u8], kind: JobKind) -> Option<Update> {
    let wrapped = wrap(update).ok()?;
    let is_too_new = wrapped.needs_level_6 && kind == JobKind::CheckAtLevel5;
    Update::decode_v1(&wrapped.update).ok().filter(|_| !is_too_new)
}

fn write(update: &Update) -> Vec<u8> {
    unwrap(&update.encode_v1())
}

/// Merges in a tree, in n log n steps.
fn join(mut updates: Vec<Update>) -> Update {
    let width = Threshold::MergedUpdates.of(MERGED_AT_ONCE);
    Threshold::MergedUpdates.crossed_if(updates.len() > width);
    while updates.len() > 1 {
        let merges = updates.len().div_ceil(width);
        let mut rest = updates.into_iter();
        let merge = |_| Update::merge_updates(rest.by_ref().take(width));
        updates = (0..merges).map(merge).collect();
    }
    updates.pop().unwrap_or_default()
}

/// Passes an update through a document, which drops deleted content and joins neighbours. `None` if
/// that would lose something: a document does not write out what follows a missing update.
fn rebuild(joined: Update) -> Option<Vec<u8>> {
    let (inserted, deleted) = (joined.insertions(true), joined.delete_set().clone());
    let document = Doc::with_options(Options {
        offset_kind: OffsetKind::Utf16,
        // That would be an edit of the server.
        cleanup_formatting: false,
        ..Options::with_client_id(ClientID::new(0))
    });
    document.transact_mut().apply_update(joined).ok()?;
    let state = document.transact();
    let rebuilt = unwrap(&state.encode_diff_v1(&StateVector::default()));
    if planted(Bug::WaitingUpdatesDropped) {
        return Some(rebuilt);
    }
    // Insertions behind a gap of their own client do not count as waiting, and are lost too.
    let kept = read(&rebuilt, JobKind::Rebuild)?;
    let is_whole = !state.has_missing_updates()
        && inserted.diff(&kept.insertions(true)).is_empty()
        && deleted.diff(kept.delete_set()).is_empty();
    is_whole.then_some(rebuilt)
}

fn differences(joined: &Update, vectors: &[Bytes]) -> Vec<Vec<u8>> {
    let whole = write(joined);
    let difference = |vector: &Bytes| {
        let lacking = yrs::diff_updates_v1(&wrap(&whole).ok()?.update, vector).ok()?;
        Some(unwrap(&lacking))
    };
    let lacking = |vector: &Bytes| match vector[..] {
        [0] => whole.clone(),
        // More than is lacking does no harm.
        _ => difference(vector).unwrap_or_else(|| whole.clone()),
    };
    std::iter::once(joined.state_vector().encode_v1()).chain(vectors.iter().map(lacking)).collect()
}
