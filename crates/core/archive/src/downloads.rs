//! Reads bases and logs in their order, while the next objects are being fetched.
//!
//! Invariant: memory is bounded by the objects that are fetched ahead, whatever the archive's size.

use crate::layout::{self, MANIFESTS};
use crate::limits::{PIECES_AHEAD, SMALL_OBJECTS_AHEAD};
use crate::manifest::{decode, encode};
use crate::{Archive, Base, Error, Manifest, Span, entries};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use store::ToApply;
use store::codec::get_bytes;
use tasks::Pending;

pub(crate) struct Chunk {
    pub(crate) number: u64,
    pub(crate) data: Bytes,
    pub(crate) is_last: bool,
}

pub(crate) struct BaseReader<'a> {
    archive: &'a Archive,
    base: &'a Base,
    unasked: Range<u64>,
    asked: VecDeque<Pending<Result<Bytes, Error>>>,
    piece: Bytes,
    chunks: u64,
}

impl<'a> BaseReader<'a> {
    pub(crate) fn new(archive: &'a Archive, base: &'a Base) -> BaseReader<'a> {
        let (unasked, asked) = (0..base.pieces, VecDeque::new());
        BaseReader { archive, base, unasked, asked, piece: Bytes::new(), chunks: 0 }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Chunk>, Error> {
        for number in self.unasked.by_ref().take(PIECES_AHEAD - self.asked.len()) {
            self.asked.push_back(self.archive.read(&layout::base_piece(&self.base.folder, number)));
        }
        if self.piece.is_empty() {
            let Some(download) = self.asked.pop_front() else { return Ok(None) };
            self.piece = download.await?;
        }
        let data = get_bytes(&mut self.piece).map_err(|error| self.corrupt(error.0))?;
        self.chunks += 1;
        let is_last = self.piece.is_empty() && self.asked.is_empty();
        Ok(Some(Chunk { number: self.chunks - 1, data, is_last }))
    }

    pub(crate) fn corrupt(&self, reason: &str) -> Error {
        Error::corrupt(&self.archive.full_name(&self.base.folder), reason)
    }
}

/// Sees each manifest in turn, and says which of its spans are wanted.
pub(crate) type Selection<'a> = &'a mut dyn FnMut(&Manifest) -> Result<Vec<bool>, Error>;

/// Manifests with their attached bytes, by number.
pub(crate) type Fetched = BTreeMap<u64, (Manifest, Bytes)>;

/// A span, the object that has it, and its bytes if that is the manifest.
pub(crate) struct Located {
    pub(crate) span: Span,
    object: String,
    inline: Option<Bytes>,
}

impl Located {
    pub(crate) fn encode(&self) -> Bytes {
        encode(&(&self.span, &self.object), self.inline.as_deref().unwrap_or_default())
    }

    pub(crate) fn decode(record: Bytes) -> Option<Located> {
        let ((span, object), inline): ((Span, String), _) = decode(record)?;
        Some(Located { inline: span.piece.is_none().then_some(inline), span, object })
    }
}

/// Gets each wanted span with the number of its manifest. Those that it takes are not read.
type Diversion<'a> = &'a mut dyn FnMut(u64, &Located) -> Result<bool, Error>;

/// Returns spans that were taken from another reader, in their order.
pub(crate) type Diverted<'a> = &'a mut dyn FnMut() -> Result<Option<Located>, Error>;

pub(crate) struct LogReader<'a> {
    archive: &'a Archive,
    select: Selection<'a>,
    unasked: Box<dyn Iterator<Item = u64>>,
    pub(crate) diversion: Option<Diversion<'a>>,
    /// These are read before any manifest.
    pub(crate) diverted: Option<Diverted<'a>>,
    /// These need no download.
    pub(crate) fetched: Fetched,
    manifests: VecDeque<Pending<Result<(Manifest, Bytes), Error>>>,
    located: VecDeque<Located>,
    /// The downloads of the first spans in `located`.
    asked: VecDeque<Pending<Result<Bytes, Error>>>,
}

impl<'a> LogReader<'a> {
    pub(crate) fn new(
        archive: &'a Archive,
        manifests: impl Iterator<Item = u64> + 'static,
        select: Selection<'a>,
    ) -> LogReader<'a> {
        let (located, asked) = (VecDeque::new(), VecDeque::new());
        LogReader {
            archive,
            select,
            unasked: Box::new(manifests),
            diversion: None,
            diverted: None,
            fetched: Fetched::new(),
            manifests: VecDeque::new(),
            located,
            asked,
        }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<(Span, Vec<ToApply>)>, Error> {
        while self.located.len() < PIECES_AHEAD && self.read_manifest().await? {}
        for next in self.located.iter().take(PIECES_AHEAD).skip(self.asked.len()) {
            self.asked.push_back(match next.inline.clone() {
                Some(bytes) => Box::pin(std::future::ready(Ok(bytes))),
                None => self.archive.read(&next.object),
            });
        }
        let Some((next, download)) = self.located.pop_front().zip(self.asked.pop_front()) else {
            return Ok(None);
        };
        let (object, mut last) = (self.archive.full_name(&next.object), next.span.after.into());
        match entries::decode(download.await?, &mut last) {
            Ok(entries) if next.span.through == last.into() => Ok(Some((next.span, entries))),
            Ok(_) => Err(Error::corrupt(&object, "it ends with another entry")),
            Err(error) => Err(Error::corrupt(&object, error)),
        }
    }

    /// Returns whether there was another one.
    async fn read_manifest(&mut self) -> Result<bool, Error> {
        if let Some(diverted) = &mut self.diverted
            && let Some(located) = diverted()?
        {
            self.located.push_back(located);
            return Ok(true);
        }
        for number in self.unasked.by_ref().take(SMALL_OBJECTS_AHEAD - self.manifests.len()) {
            self.manifests.push_back(match self.fetched.remove(&number) {
                Some(known) => Box::pin(std::future::ready(Ok(known))),
                None => self.archive.read_value(&MANIFESTS.name(number)),
            });
        }
        let Some(download) = self.manifests.pop_front() else { return Ok(false) };
        let (manifest, mut attached) = download.await?;
        let wanted = (self.select)(&manifest)?;
        for (span, is_wanted) in manifest.spans.into_iter().zip(wanted) {
            let bytes = span.bytes.min(attached.len());
            let inline = span.piece.is_none().then(|| attached.split_to(bytes));
            let object = span.piece.clone().unwrap_or_else(|| MANIFESTS.name(manifest.number));
            let located = Located { span, object, inline };
            let is_taken = match self.diversion.as_mut().filter(|_| is_wanted) {
                Some(take) => take(manifest.number, &located)?,
                None => false,
            };
            self.located.extend((is_wanted && !is_taken).then_some(located));
        }
        Ok(true)
    }
}
