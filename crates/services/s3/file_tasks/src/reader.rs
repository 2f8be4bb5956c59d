//! Download: reads a range of one version of a file.
//!
//! Blocks never change, so any copy may serve them without a barrier. A copy that lacks one may be
//! behind: it catches up and is asked once more. A download returns exactly the bytes of its
//! version, or fails.

use crate::error::Error;
use crate::file_store::FileStore;
use crate::limits::{GROUP_TIMEOUT, PARTS_AT_ONCE};
use bytes::Bytes;
use clocks::GroupId;
use mutants::Threshold;
use s3_files::{Content, Failure, File, Id, Reader};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

pub struct Download {
    store: FileStore,
    content: Option<Id>,
    /// The bytes of the file that are still to be read.
    left: Range<u64>,
    /// The contents with the next bytes, each with its offset in the file.
    ahead: VecDeque<(u64, Content)>,
}

/// Consecutive bytes of a file.
pub struct Blocks {
    pub bytes: Vec<Bytes>,
    /// Whether they came from this member's own copy.
    pub is_local: bool,
}

impl FileStore {
    /// Reads a range of a file that was looked up at this member.
    ///
    /// # Panics
    /// If the range ends after the file.
    #[must_use]
    pub fn download(&self, file: &File, range: Range<u64>) -> Download {
        assert!(range.end <= file.bytes, "a range lies within its object");
        Download { store: self.clone(), content: file.content, left: range, ahead: VecDeque::new() }
    }

    /// The group that has most of the first chunk's length of a range.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn group_of(&self, file: &File, range: Range<u64>) -> Result<Option<GroupId>, Error> {
        let Some(id) = file.content else { return Ok(None) };
        let range = range.start..range.end.min(range.start + self.limits().shape.chunk_bytes());
        let wanted = range.clone();
        let found = self.read_here(move |names| contents(names, id, &wanted)).await?;
        let mut shares = BTreeMap::<GroupId, u64>::new();
        for (mut start, content) in found.into_iter().flatten() {
            for (_, group, bytes) in content.chunks() {
                let shared = range.end.min(start + bytes).saturating_sub(range.start.max(start));
                *shares.entry(group).or_default() += shared;
                start += bytes;
            }
        }
        Ok(shares.into_iter().max_by_key(|(_, bytes)| *bytes).map(|(group, _)| group))
    }
}

impl Download {
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.left.is_empty()
    }

    /// The bytes that are still to be read.
    #[must_use]
    pub fn left(&self) -> u64 {
        self.left.end - self.left.start
    }

    /// The next bytes; `None` after the last.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn next(&mut self) -> Result<Option<Blocks>, Error> {
        self.next_within(u64::MAX).await
    }

    /// As [`Download::next`], with bytes that keep no more than `most` of memory. Less than a block
    /// is copied out of its block, and the next call reads that block again.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn next_within(&mut self, most: u64) -> Result<Option<Blocks>, Error> {
        if self.is_done() {
            return Ok(None);
        }
        let (start, content) = self.next_content().await?;
        let (from, mut end) = (self.left.start - start, content.bytes.min(self.left.end - start));
        let (group, chunk, first) = content.block_at(from).ok_or(Error::Missing)?;
        let block_bytes = u64::from(content.shape.block_bytes);
        if most < block_bytes {
            end = end.min(from + most.max(1));
        }
        let count = (end.div_ceil(block_bytes) - from / block_bytes)
            .min((most / block_bytes).clamp(1, self.store.limits().read_blocks.into()))
            .min(u64::from(content.shape.chunk_blocks) - u64::from(first));
        let last = first + (count - 1) as u8;
        let fetch = || {
            self.store.look(move |engine| {
                let blocks = s3_chunks::Reader::open(engine, group)?.blocks(chunk, first..=last)?;
                Ok(blocks.map(|bytes| Blocks { bytes, is_local: engine.holds(group) }))
            })
        };
        let mut blocks = match fetch().await {
            Ok(Some(blocks)) => blocks,
            Ok(None) | Err(_) => {
                self.store.host().barrier_within(group, GROUP_TIMEOUT).await?;
                fetch().await?.ok_or(Error::Missing)?
            }
        };
        let mut at = from - from % block_bytes;
        for block in &mut blocks.bytes {
            let length = block_bytes.min(content.bytes - at);
            if block.len() as u64 != length {
                return Err(Error::Missing);
            }
            *block = block.slice(from.saturating_sub(at) as usize..length.min(end - at) as usize);
            if most < length {
                *block = Bytes::copy_from_slice(block);
            }
            at += length;
        }
        self.left.start = start + at.min(end);
        Ok(Some(blocks))
    }

    /// The content with the next byte.
    async fn next_content(&mut self) -> Result<(u64, Content), Error> {
        let (id, left) = (self.content.ok_or(Error::Missing)?, self.left.clone());
        self.ahead.retain(|(start, content)| start + content.bytes > left.start);
        if self.ahead.is_empty() {
            let found = self.store.read_here(move |names| contents(names, id, &left)).await?;
            self.ahead.extend(found.into_iter().flatten());
        }
        let next = self.ahead.front().filter(|(start, _)| *start <= self.left.start);
        next.cloned().ok_or(Error::Missing)
    }
}

/// The first contents with chunks that have bytes of the range, each with its offset.
fn contents(names: &Reader, id: Id, range: &Range<u64>) -> Result<Vec<(u64, Content)>, Failure> {
    let Some(whole) = names.content(id)? else { return Ok(Vec::new()) };
    if !whole.is_joined {
        return Ok(vec![(0, whole)]);
    }
    let mut found = Vec::new();
    for part in names.joined_parts(id, range.start + 1) {
        let part = part?;
        if part.offset >= range.end || Threshold::JoinedParts.is_reached(found.len(), PARTS_AT_ONCE)
        {
            break;
        }
        let Some(content) = names.content(part.content)? else { break };
        found.extend((part.bytes > 0).then_some((part.offset, content)));
    }
    Ok(found)
}
