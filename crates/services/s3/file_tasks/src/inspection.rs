//! Inspection: reads every block of a bucket, and names the files that cannot be read.
//!
//! The engine verifies a checksum for each block that it reads, and repairs a damaged one from
//! another member. So a file is damaged only if its blocks are missing or no sound copy is left.

use crate::error::Error;
use crate::file_store::FileStore;
use crate::limits::{CHECKED_BYTES, CHECKED_FILES};
use s3_files::File;
use s3_files::exchange::Path;
use s3_files::listing::Query;

/// Where a check goes on: within a file if `offset` is above zero, and otherwise after it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    pub name: String,
    pub offset: u64,
}

/// One step of a check.
#[derive(Clone, Debug, Default)]
pub struct Checked {
    /// The files that were finished.
    pub files: u64,
    pub bytes: u64,
    /// Names, each with the reason.
    pub damaged: Vec<(String, String)>,
    /// `None` at the end of the bucket.
    pub next: Option<Cursor>,
}

impl FileStore {
    /// Reads a bounded part of a bucket.
    ///
    /// # Errors
    /// See [`Error`]. The step can be repeated.
    pub async fn check(&self, bucket: &str, from: Cursor) -> Result<Checked, Error> {
        let (after, count) = (from.name.clone(), CHECKED_FILES);
        let query = Query { bucket: bucket.to_owned(), after, count, ..Query::default() };
        let path = Path { bucket: bucket.to_owned(), name: from.name.clone() };
        let reading = self.read(bucket, move |names| {
            let begun = names.file(&path).ok().filter(|_| from.offset > 0);
            Ok((begun.map(|file| (path.name, from.offset, file)), names.list_files(&query)?))
        });
        let (begun, page) = reading.await?;
        let later = page.entries.into_iter().filter_map(|(name, file)| Some((name, 0, file?)));
        let mut checked = Checked::default();
        for (name, offset, file) in begun.into_iter().chain(later) {
            let start = offset.min(file.bytes);
            let end = file.bytes.min(start + CHECKED_BYTES);
            let damage = self.damage(&file, start..end).await?;
            let is_finished = damage.is_some() || end == file.bytes;
            checked.damaged.extend(damage.map(|why| (name.clone(), why)));
            checked.files += u64::from(is_finished);
            checked.bytes += end - start;
            checked.next = Some(Cursor { name, offset: if is_finished { 0 } else { end } });
            if checked.bytes >= CHECKED_BYTES {
                return Ok(checked);
            }
        }
        Ok(Checked { next: checked.next.filter(|_| page.has_more), ..checked })
    }

    async fn damage(
        &self,
        file: &File,
        range: std::ops::Range<u64>,
    ) -> Result<Option<String>, Error> {
        let mut download = self.download(file, range);
        loop {
            match download.next().await {
                Ok(Some(_)) => {}
                Ok(None) => return Ok(None),
                Err(damage @ (Error::Missing | Error::Unreadable(_))) => {
                    return Ok(Some(damage.to_string()));
                }
                Err(error) => return Err(error),
            }
        }
    }
}
