//! Collector: drops the chunks of garbage, and sweeps up chunks that the names do not know (GFS,
//! section 4.4).
//!
//! Every step can be repeated, and several members may collect at once. So nothing here depends on
//! who leads; leaders do the work only so that it is not done three times.

use crate::error::Error;
use crate::file_store::{CHUNK_GROUPS, FileStore};
use crate::limits::{DROPPED_AT_ONCE, GROUP_TIMEOUT, SWEPT_AT_ONCE};
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Bug, Threshold, planted};
use s3_chunks::{ChunkId, Command};
use s3_files::exchange::{Call, Collect, Collected, Forget};
use s3_files::{Failure, Reader};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tasks::known_groups;

impl FileStore {
    /// Collects for ever. A member that is short of disk space does so itself, and sooner.
    pub async fn collect_garbage(self, is_short: impl Fn() -> bool) {
        let limits = *self.limits();
        loop {
            self.host().pause(limits.collection_interval).await;
            let delay = match is_short() {
                true => limits.garbage_delay_in_shortage,
                false if self.leads_names() => limits.garbage_delay,
                false => continue,
            };
            if let Err(error) = self.collect(delay).await {
                tracing::debug!(%error, "the garbage of objects waits for the next round");
            }
        }
    }

    /// Sweeps the groups that this member leads, for ever.
    pub async fn sweep_chunks(self) {
        self.host().pause(self.limits().first_sweep).await;
        loop {
            let groups = known_groups(self.host(), CHUNK_GROUPS).unwrap_or_default();
            for group in groups.into_iter().filter(|group| self.host.leads(*group).is_some()) {
                if let Err(error) = self.sweep(group).await {
                    tracing::info!(%group, %error, "a sweep of chunks has ended early");
                }
            }
            self.host().pause(self.limits().sweep_interval).await;
        }
    }

    async fn collect(&self, delay: Duration) -> Result<(), Error> {
        if self.read_here(Reader::has_garbage).await? != Some(true) {
            return Ok(());
        }
        // A group without a majority delays only its own chunks.
        let mut silent = BTreeSet::new();
        let mut next = Some(Bytes::new());
        while let Some(from) = next {
            let collect = Collect { delay_ms: delay.as_millis() as u64, from };
            let answer = self.ask(Call::Collect(collect)).await?;
            let mut garbage = answer.garbage;
            for (group, chunks) in by_group(&garbage) {
                if !silent.contains(&group) && self.drop_chunks(group, &chunks).await.is_err() {
                    silent.insert(group);
                }
            }
            garbage
                .retain(|one| one.content.chunks().all(|(_, group, _)| !silent.contains(&group)));
            if !garbage.is_empty() {
                self.ask(Call::Forget(Forget { garbage })).await?;
            }
            next = answer.next;
        }
        Ok(())
    }

    /// A block is sent only after its content was opened. So names that are read after the chunks
    /// know the content of each chunk, unless it is collected and the block came late.
    async fn sweep(&self, group: GroupId) -> Result<(), Error> {
        let (mut after, most) = (None, Threshold::SweptChunks.of(SWEPT_AT_ONCE));
        loop {
            let listed = self.look(move |engine| {
                Ok(s3_chunks::Reader::open(engine, group)?.chunks(after, most)?)
            });
            let listed = listed.await?;
            Threshold::SweptChunks.crossed_if(listed.len() == most);
            after = listed.last().copied();
            if after.is_none() {
                return Ok(());
            }
            let look_up = move |names: &Reader| unknown(names, listed);
            let unknown = match planted(Bug::SweepWithoutBarrier) {
                true => self.read_here(look_up).await?,
                false => self.read_all(look_up).await?,
            };
            self.drop_chunks(group, &unknown.unwrap_or_default()).await?;
        }
    }

    async fn drop_chunks(&self, group: GroupId, chunks: &[ChunkId]) -> Result<(), Error> {
        for some in chunks.chunks(DROPPED_AT_ONCE) {
            let command = Command::Drop(some.to_vec()).into();
            self.host().write_within::<Command>(None, group, command, GROUP_TIMEOUT).await?;
        }
        Ok(())
    }
}

fn by_group(garbage: &[Collected]) -> BTreeMap<GroupId, Vec<ChunkId>> {
    let mut groups = BTreeMap::<GroupId, Vec<ChunkId>>::new();
    for (chunk, group, _) in garbage.iter().flat_map(|one| one.content.chunks()) {
        groups.entry(group).or_default().push(chunk);
    }
    groups
}

fn unknown(names: &Reader, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>, Failure> {
    let mut unknown = Vec::new();
    for chunk in chunks {
        if names.content(chunk.content.into())?.is_none() {
            unknown.push(chunk);
        }
    }
    Ok(unknown)
}
