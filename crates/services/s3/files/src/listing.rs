//! Listings: pages of a bucket's files or uploads, in the order of the bytes of their names.
//!
//! With a delimiter, all names that go on after it count as one entry, their common prefix. The
//! scan seeks past them, so a page costs what it shows, however many files lie below.

use crate::names;
use crate::reader::Reader;
use crate::records::{File, Id, Upload};
use crate::refusal::Result;
use bytes::Bytes;
use store::after_prefix;

#[derive(Clone, Debug, Default)]
pub struct Query {
    pub bucket: String,
    pub prefix: String,
    /// Empty: none.
    pub delimiter: String,
    /// The page has only later names and prefixes.
    pub after: String,
    pub count: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// By name. `None` stands for a common prefix.
    pub entries: Vec<(String, Option<T>)>,
    pub has_more: bool,
}

impl Reader {
    /// A page of files, without their headers and tags.
    pub fn list_files(&self, query: &Query) -> Result<Page<File>> {
        self.files(query, File::brief)
    }

    /// A page of files, with their headers and tags.
    pub fn list_whole_files(&self, query: &Query) -> Result<Page<File>> {
        self.files(query, |file| file)
    }

    fn files(&self, query: &Query, shown: fn(File) -> File) -> Result<Page<File>> {
        let bucket = self.bucket(&query.bucket)?.number;
        let key = |name: &str| names::file(bucket, name);
        let (from, skipped) = (following(&key(&query.after)), key("").len());
        self.page(query, key, from, |name, record| {
            let file = shown(self.decode(record)?);
            Ok((String::from_utf8_lossy(&name[skipped..]).into_owned(), file))
        })
    }

    /// A page of uploads. With `after_id`, it also has later uploads for the name `query.after`.
    pub fn list_uploads(&self, query: &Query, after_id: Option<Id>) -> Result<Page<Upload>> {
        let bucket = self.bucket(&query.bucket)?.number;
        let last = names::upload(bucket, &query.after, after_id.unwrap_or(Id::from(u128::MAX)));
        let key = |name: &str| names::uploads(bucket, name);
        self.page(query, key, following(&last), |_, record| {
            let upload = Upload { headers: Vec::new(), tags: Vec::new(), ..self.decode(record)? };
            Ok((upload.name.clone(), upload))
        })
    }

    /// `key` gives the beginning of the records for a prefix, and `entry` reads a record.
    fn page<T>(
        &self,
        query: &Query,
        key: impl Fn(&str) -> Bytes,
        from: Bytes,
        entry: impl Fn(Bytes, Bytes) -> Result<(String, T)>,
    ) -> Result<Page<T>> {
        let mut page = Page { entries: Vec::new(), has_more: false };
        let first = key(&query.prefix);
        let end = after_prefix(&first);
        let mut scan = self.records.scan(&from.max(first), &end);
        while let Some((name, record)) = scan.next().transpose()?.filter(|_| query.count > 0) {
            let (name, found) = entry(name, record)?;
            let entry = match query.common_prefix(&name) {
                Some(common) => {
                    scan = self.records.scan(&after_prefix(&key(common)), &end);
                    // An earlier page has shown it.
                    if common <= query.after.as_str() {
                        continue;
                    }
                    (common.to_owned(), None)
                }
                None => (name, Some(found)),
            };
            if page.entries.len() == query.count {
                page.has_more = true;
                break;
            }
            page.entries.push(entry);
        }
        Ok(page)
    }
}

impl Query {
    /// The name up to and with the first delimiter after the prefix.
    fn common_prefix<'a>(&self, name: &'a str) -> Option<&'a str> {
        let rest = name.strip_prefix(&self.prefix).filter(|_| !self.delimiter.is_empty())?;
        let found = rest.find(&self.delimiter)?;
        Some(&name[..self.prefix.len() + found + self.delimiter.len()])
    }
}

/// The first name of a record after this one.
fn following(name: &[u8]) -> Bytes {
    [name, &[0]].concat().into()
}
