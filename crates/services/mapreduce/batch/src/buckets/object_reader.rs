//! Reads one version of a file in a bucket, by ranges with `If-Match`.
//!
//! Ranges grow while reads follow each other, so a look at a split's edge costs little, and a
//! long read few requests.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use mapreduce_jobs::splits::ObjectVersion;
use mapreduce_sorting::ReadAt;

use super::{Buckets, COPIES, MEMBER, Object};
use crate::error::permanent;
use crate::limits::FIRST_RANGE_BYTES;

pub(crate) struct ObjectReader {
    buckets: Arc<Buckets>,
    object: Object,
    etag: String,
    bytes: u64,
    range_bytes_max: u64,
    fetched: Mutex<Fetched>,
}

#[derive(Default)]
struct Fetched {
    /// The last range.
    offset: u64,
    bytes: Bytes,
    /// Bytes that the answering member had itself, and that it got from another one.
    local: u64,
    remote: u64,
}

impl ObjectReader {
    /// Reads the version that was planned, with its length, or else the current one.
    pub(crate) fn open(
        buckets: &Arc<Buckets>,
        object: Object,
        planned: Option<(&ObjectVersion, u64)>,
        range_bytes_max: u64,
    ) -> io::Result<ObjectReader> {
        let (etag, bytes) = match planned {
            Some((version, bytes)) => (version.etag.clone(), bytes),
            None => {
                let head = buckets.send(&object.request("HEAD"))?;
                let bytes = head.header("content-length").parse().map_err(io::Error::other)?;
                (head.header("etag").to_owned(), bytes)
            }
        };
        let (buckets, fetched) = (Arc::clone(buckets), Mutex::default());
        Ok(ObjectReader { buckets, object, etag, bytes, range_bytes_max, fetched })
    }

    /// Whether most of what was read came from the answering member's own copy.
    pub(crate) fn was_local(&self) -> bool {
        let fetched = self.fetched.lock().unwrap_or_else(PoisonError::into_inner);
        fetched.local >= fetched.remote
    }

    /// Returns zero only at the end of the file.
    pub(crate) fn read_some(&self, out: &mut [u8], offset: u64) -> io::Result<usize> {
        if offset >= self.bytes {
            return Ok(0);
        }
        let mut fetched = self.fetched.lock().unwrap_or_else(PoisonError::into_inner);
        let end = fetched.offset + fetched.bytes.len() as u64;
        if !(fetched.offset..end).contains(&offset) {
            let grown = if offset == end { 4 * fetched.bytes.len() as u64 } else { 0 };
            // A sorted run is read from its end: trailer, index and a small run come at once.
            let from = if grown > 0 {
                offset
            } else {
                offset.min(self.bytes.saturating_sub(FIRST_RANGE_BYTES))
            };
            self.fetch(&mut fetched, from, grown.clamp(FIRST_RANGE_BYTES, self.range_bytes_max))?;
        }
        let known = &fetched.bytes[(offset - fetched.offset) as usize..];
        let length = known.len().min(out.len());
        out[..length].copy_from_slice(&known[..length]);
        Ok(length)
    }

    fn fetch(&self, fetched: &mut Fetched, offset: u64, length: u64) -> io::Result<()> {
        let length = length.min(self.bytes - offset);
        let request = self.object.request("GET").header("if-match", &self.etag).header(COPIES, 1);
        let request = request.header("range", format!("bytes={offset}-{}", offset + length - 1));
        let response = self.buckets.send(&request).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists | ErrorKind::NotFound => {
                permanent(format!("{} has changed since the job began", self.object))
            }
            _ => error,
        })?;
        if response.body.len() as u64 != length {
            return Err(permanent(format!("{} is shorter than it was", self.object)));
        }
        let is_local = response.header(COPIES).split(',').any(|one| one == response.header(MEMBER));
        *(if is_local { &mut fetched.local } else { &mut fetched.remote }) += length;
        (fetched.offset, fetched.bytes) = (offset, response.body);
        Ok(())
    }
}

impl ReadAt for ObjectReader {
    fn size(&self) -> io::Result<u64> {
        Ok(self.bytes)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        let mut done = 0;
        while done < bytes.len() {
            match self.read_some(&mut bytes[done..], offset + done as u64)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                length => done += length,
            }
        }
        Ok(())
    }
}
