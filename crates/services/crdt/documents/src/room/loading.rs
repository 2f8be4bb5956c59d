//! Loading: reads the updates of a document, and has jobs run on them.
//!
//! Redis' clients can write any field. Invariant: such a field is reported and left alone, and the
//! rest of the document stays readable.

use super::Room;
use crate::closing::{Closing, Reason};
use crate::fields::{Contents, Field, Stored, is_merged_or_cut};
use crate::host::Event;
use crate::job::{Job, JobFailure, JobKind};
use crate::limits::UNREADABLE_MAX;
use bytes::Bytes;
use crdt_available_tasks::Words;
use memory::Share;
use redis_commands::Answer;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::SemaphorePermit;

/// A whole document, which counts as clients' memory.
pub(super) struct Loaded<'a> {
    pub(super) updates: Vec<Stored>,
    share: Share,
    _turn: Option<SemaphorePermit<'a>>,
}

impl Loaded<'_> {
    /// Lets another room load.
    pub(super) fn end_turn(self) -> (Vec<Stored>, Share) {
        (self.updates, self.share)
    }
}

impl From<JobFailure> for Closing {
    fn from(failure: JobFailure) -> Closing {
        Reason::TryAgain.because(match failure {
            JobFailure::Fatal => "the updates of the document cannot be merged".to_owned(),
            JobFailure::NotRun(why) => why,
        })
    }
}

pub(super) fn bytes_of(updates: &[Stored]) -> usize {
    updates.iter().map(|stored| stored.update.len()).sum()
}

impl Room {
    pub(super) async fn load(&self) -> Result<Loaded<'_>, Closing> {
        let turn = self.rooms.loads.acquire().await.ok();
        let mut texts = self.read(self.command("hgetall", [])).await?.into_iter().flatten();
        let updates = self.updates_in(std::iter::from_fn(|| texts.next().zip(texts.next())));
        let mut share = Share::new(Arc::clone(self.host().memory()));
        // A job and its output take as much again each.
        share.resize(3 * bytes_of(&updates))?;
        self.note_loaded(&updates);
        Ok(Loaded { updates, share, _turn: turn })
    }

    /// The updates in these fields, as far as they are still there.
    pub(super) async fn load_fields(&self, names: Vec<Bytes>) -> Result<Vec<Stored>, Closing> {
        let values = self.read(self.command("hmget", names.clone())).await?;
        let fields = names.into_iter().zip(values);
        Ok(self.updates_in(fields.filter_map(|(name, value)| Some((name, value?)))))
    }

    /// A command on the document's hash.
    pub(super) fn command(
        &self,
        name: &'static str,
        rest: impl IntoIterator<Item = Bytes>,
    ) -> Words {
        [name.into(), self.document.key()].into_iter().chain(rest).collect()
    }

    /// Runs a command that answers with texts and nulls.
    pub(super) async fn read(&self, command: Words) -> Result<Vec<Option<Bytes>>, Closing> {
        let answer = self.host().databases().read(self.document.database, command).await;
        let (Answer::List(all) | Answer::Map(all)) = answer.map_err(Closing::of_database)? else {
            unreachable!("rooms read only lists and maps")
        };
        let text = |answer| if let Answer::Text(text) = answer { Some(text) } else { None };
        Ok(all.into_iter().map(text).collect())
    }

    pub(super) async fn change(&self, commands: Vec<Words>) -> Result<(), Closing> {
        let changed = self.host().databases().change(self.document.database, commands);
        changed.await.map_err(Closing::of_database)
    }

    fn updates_in(&self, fields: impl Iterator<Item = Field>) -> Vec<Stored> {
        let Contents { mut updates, skipped } = Contents::of(fields);
        skipped
            .iter()
            .for_each(|field| self.host().report(&self.document, Event::Skipped { field }));
        let state = self.state();
        updates.retain(|stored| !state.unreadable.contains(&stored.id));
        updates
    }

    /// The places of the updates that cannot be read, or that end the job which tries. Each comes
    /// with its sender, whose further ones are not tried after such an end.
    pub(super) async fn check(&self, updates: Vec<(u64, Bytes)>) -> Result<Vec<usize>, JobFailure> {
        let job = |updates| Job { kind: JobKind::Check, updates, vectors: Vec::new() };
        let all = updates.iter().map(|(_, update)| update.clone()).collect();
        match self.host().run(job(all)).await {
            Err(JobFailure::Fatal) if updates.len() == 1 => return Ok(vec![0]),
            Err(JobFailure::Fatal) => {}
            checked => return Ok(checked?.unreadable),
        }
        let (mut unreadable, mut failed) = (Vec::new(), BTreeSet::new());
        for (place, (sender, update)) in updates.into_iter().enumerate() {
            if !failed.contains(&sender) {
                match self.host().run(job(vec![update])).await {
                    Ok(output) if output.unreadable.is_empty() => continue,
                    Ok(_) | Err(JobFailure::Fatal) => failed.insert(sender),
                    Err(other) => return Err(other),
                };
            }
            unreadable.push(place);
        }
        Ok(unreadable)
    }

    /// Takes the unreadable ones out of stored updates. Returns whether there were any. Merged and
    /// cut ones stay: a sound one may be too large for the memory of a check.
    pub(super) async fn screen(&self, updates: &mut Vec<Stored>) -> Result<bool, JobFailure> {
        let is_small = |one: &mut Stored| !one.names.iter().any(|name| is_merged_or_cut(name));
        let mut small: Vec<Stored> = updates.extract_if(.., is_small).collect();
        let unreadable = self.check((0..).zip(contents_of(&small)).collect()).await?;
        self.take_out(&mut small, &unreadable);
        updates.append(&mut small);
        Ok(!unreadable.is_empty())
    }

    /// Runs a job, and takes the unreadable ones out of the updates. Returns its results.
    pub(super) async fn compute(
        &self,
        kind: JobKind,
        updates: &mut Vec<Stored>,
        vectors: &[Bytes],
    ) -> Result<Vec<Bytes>, JobFailure> {
        let job = |updates: &[Stored]| Job {
            kind,
            updates: contents_of(updates),
            vectors: vectors.to_vec(),
        };
        let mut output = self.host().run(job(updates)).await;
        if output == Err(JobFailure::Fatal) && self.screen(updates).await? {
            output = self.host().run(job(updates)).await;
        }
        let output = output?;
        self.take_out(updates, &output.unreadable);
        Ok(output.results)
    }

    /// `places` ascend.
    fn take_out(&self, updates: &mut Vec<Stored>, places: &[usize]) {
        let mut place = 0..;
        updates.retain(|Stored { id, .. }| {
            let is_readable = place.next().is_some_and(|at| places.binary_search(&at).is_err());
            if !is_readable {
                self.host().report(&self.document, Event::Skipped { field: id });
                let known = &mut self.state().unreadable;
                known.extend((known.len() < UNREADABLE_MAX).then(|| Bytes::copy_from_slice(id)));
            }
            is_readable
        });
    }
}

fn contents_of(updates: &[Stored]) -> Vec<Bytes> {
    updates.iter().map(|stored| stored.update.clone()).collect()
}
