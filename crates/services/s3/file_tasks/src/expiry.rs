//! Expiry: scans buckets for the files and uploads that their lifecycle rules have made due.
//!
//! The leader of the names does the work, by its wall clock. A scan only proposes
//! (`s3_files::Lifecycle`), so it can end anywhere and a new leader begins again.
//!
//! A scan reads all keys under the rules' prefixes. The pause after it grows with the keys that it
//! has left, so a large bucket costs no larger share of the time than a small one.

use crate::error::Error;
use crate::file_store::FileStore;
use crate::limits::{EXPIRY_INTERVALS_MAX, SCANNED_AT_ONCE, SCANNED_PER_INTERVAL};
use clocks::Monotonic;
use mutants::Threshold;
use s3_files::exchange::{Call, ExpireFiles, Path, UploadPath};
use s3_files::listing::Query;
use s3_files::{Lifecycle, Reader};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A bucket with the checksum of its rules, so that new rules are applied at once.
type BucketRules = (String, u32);

/// One pass over a bucket.
struct Scan<'a> {
    store: &'a FileStore,
    bucket: &'a str,
    latest_ms: u64,
    lifecycle: Arc<Lifecycle>,
    examined: u64,
    expired: u64,
}

impl FileStore {
    /// Applies lifecycle rules for ever, but not while this member is a frozen clone. Nothing is
    /// due after `latest_ms`, whatever this member's clock shows.
    pub async fn expire(self, is_frozen: impl Fn() -> bool, latest_ms: impl Fn() -> u64) {
        let interval = self.limits().expiry_interval;
        let mut next_scans = BTreeMap::<BucketRules, Monotonic>::new();
        loop {
            self.host().pause(interval).await;
            let mut known = std::mem::take(&mut next_scans);
            if !self.leads_names() || is_frozen() {
                continue;
            }
            let Ok(Some(all)) = self.read_here(Reader::lifecycles).await else { continue };
            for rules in all {
                if let Some(later) = known.remove(&rules).filter(|at| self.host.now() < *at) {
                    next_scans.insert(rules, later);
                    continue;
                }
                match self.scan(&rules.0, latest_ms()).await {
                    Ok(left) => {
                        let intervals = (left / SCANNED_PER_INTERVAL).min(EXPIRY_INTERVALS_MAX);
                        next_scans
                            .insert(rules, self.host.now().after(interval * intervals as u32));
                    }
                    Err(error) => {
                        tracing::info!(bucket = rules.0, %error, "an expiry scan has ended early");
                    }
                }
            }
        }
    }

    /// Returns the number of files and uploads that it has left.
    async fn scan(&self, bucket: &str, latest_ms: u64) -> Result<u64, Error> {
        let name = bucket.to_owned();
        let found = self.read_here(move |names| names.setting(&names.bucket(&name)?)).await?;
        let lifecycle: Arc<Lifecycle> = Arc::new(found.flatten().unwrap_or_default());
        let mut scan = Scan {
            store: self,
            bucket,
            latest_ms,
            lifecycle: Arc::clone(&lifecycle),
            examined: 0,
            expired: 0,
        };
        let date_ms = scan.date_ms();
        let has_begun = |from_ms: u64| from_ms <= date_ms;
        for prefix in
            lifecycle.prefixes(|it| it.days.is_some() || it.date_ms.is_some_and(has_begun))
        {
            scan.files(prefix).await?;
        }
        for prefix in lifecycle.prefixes(|rule| rule.upload_days.is_some()) {
            scan.uploads(prefix).await?;
        }
        let Scan { examined, expired, .. } = scan;
        if expired > 0 {
            tracing::info!(bucket, expired, "lifecycle rules have removed objects or uploads");
        }
        Ok(examined.saturating_sub(expired))
    }
}

impl Scan<'_> {
    async fn files(&mut self, prefix: String) -> Result<(), Error> {
        let mut query = self.query(prefix);
        while self.store.leads_names() {
            let (asked, rules, date_ms) =
                (query.clone(), Arc::clone(&self.lifecycle), self.date_ms());
            let reading = self.store.read_here(move |names| {
                let page = names.list_whole_files(&asked)?;
                let last = page.entries.last().filter(|_| page.has_more).map(|it| it.0.clone());
                let examined = page.entries.len() as u64;
                let due = page.entries.into_iter().filter_map(|(name, file)| {
                    rules.of_file(&name, &file?)?.is_due(date_ms).then_some(name)
                });
                Ok((due.collect::<Vec<_>>(), examined, last))
            });
            let (names, examined, last) = reading.await?.unwrap_or_default();
            self.examined += examined;
            if !names.is_empty() {
                let call = ExpireFiles { bucket: self.bucket.to_owned(), names };
                self.expired += self.store.ask(Call::ExpireFiles(call)).await?.expired;
            }
            Threshold::CollectedContents.crossed_if(last.is_some());
            let Some(last) = last else { break };
            query.after = last;
        }
        Ok(())
    }

    /// Each upload takes a decision of its own, since it may have many parts.
    async fn uploads(&mut self, prefix: String) -> Result<(), Error> {
        let (mut query, mut after_id) = (self.query(prefix), None);
        while self.store.leads_names() {
            let asked = query.clone();
            let reading = self.store.read_here(move |names| names.list_uploads(&asked, after_id));
            let Some(page) = reading.await? else { break };
            for upload in page.entries.into_iter().filter_map(|(_, upload)| upload) {
                self.examined += 1;
                let expiry = self.lifecycle.of_upload(&upload.name, upload.date_ms);
                if expiry.is_some_and(|expiry| expiry.is_due(self.date_ms())) {
                    let path = Path { bucket: self.bucket.to_owned(), name: upload.name.clone() };
                    let call = Call::ExpireUpload(UploadPath { path, id: upload.id });
                    self.expired += self.store.ask(call).await?.expired;
                }
                (query.after, after_id) = (upload.name, Some(upload.id));
            }
            if !page.has_more {
                break;
            }
        }
        Ok(())
    }

    fn query(&self, prefix: String) -> Query {
        let count = Threshold::CollectedContents.of(SCANNED_AT_ONCE);
        Query { bucket: self.bucket.to_owned(), prefix, count, ..Query::default() }
    }

    fn date_ms(&self) -> u64 {
        self.latest_ms.min(self.store.host.wall_ms().max(0) as u64)
    }
}
