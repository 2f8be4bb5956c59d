//! Metrics of files. Clients choose the names of buckets, headers and parameters, which are labels.
//! So only the largest buckets and the first fields have their own, and the rest is summed up.

use crate::front_end::Shared;
use crate::limits::{
    CENSUS_INTERVAL, METERED_BUCKETS, METERED_FIELDS, METERED_NAME_BYTES_MAX, RECLAIMED_BYTES,
};
use crate::request_fields::{FieldKind, Ignored};
use node::{Counter, MetricFamily, NodeHandle};
use s3_file_tasks::Blocks;
use s3_files::{Bucket, Reader};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const OTHERS: &str = "(others)";

#[derive(Default)]
pub(crate) struct FileMeters {
    pub(crate) written: Counter,
    read_here: Counter,
    read_elsewhere: Counter,
    census: Mutex<Census>,
    ignored: Mutex<BTreeMap<Ignored, u64>>,
}

/// What the last look has found.
#[derive(Clone, Default)]
pub(crate) struct Census {
    /// The largest first.
    pub(crate) buckets: Vec<Bucket>,
    /// Of the blocks in this member's copies.
    pub(crate) stored_bytes: u64,
}

impl FileMeters {
    pub(crate) fn count_read(&self, blocks: &Blocks) {
        let counter = if blocks.is_local { &self.read_here } else { &self.read_elsewhere };
        counter.add(blocks.bytes.iter().map(|block| block.len() as u64).sum());
    }

    pub(crate) fn count_ignored(&self, fields: Vec<Ignored>) {
        let is_label = |name: &String| {
            (1..=METERED_NAME_BYTES_MAX).contains(&name.len())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
        };
        for (kind, name) in fields {
            let mut counts = self.ignored.lock().unwrap_or_else(PoisonError::into_inner);
            let mut field = (kind, name.filter(is_label));
            let named = counts.keys().filter(|(other, name)| *other == kind && name.is_some());
            if !counts.contains_key(&field) && named.count() >= METERED_FIELDS {
                field.1 = None;
            }
            *counts.entry(field).or_default() += 1;
        }
    }

    pub(crate) fn census(&self) -> MutexGuard<'_, Census> {
        self.census.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps the census up to date. Deleted blocks keep their room until the engine merges, so this
/// also asks for a merge once many are gone.
pub(crate) async fn follow(node: NodeHandle, shared: Arc<Shared>) {
    let (store, mut most_stored) = (shared.store(&node), 0);
    loop {
        if let Ok(Some(mut buckets)) = store.read_here(Reader::buckets).await
            && let Ok(stored_bytes) = store.stored_bytes().await
        {
            buckets.sort_by_key(|bucket| Reverse(bucket.bytes));
            *shared.meters.census() = Census { buckets, stored_bytes };
            most_stored = stored_bytes.max(most_stored);
            if most_stored - stored_bytes >= RECLAIMED_BYTES {
                node.own_engine().reclaim();
                most_stored = stored_bytes;
            }
        }
        tokio::time::sleep(CENSUS_INTERVAL).await;
    }
}

/// Appends the metrics as Prometheus text.
pub(crate) fn render(meters: &FileMeters, text: &mut String) {
    let census = meters.census();
    let (named, others) = census.buckets.split_at(census.buckets.len().min(METERED_BUCKETS));
    let mut of_buckets = |name, help, pick: fn(&Bucket) -> Option<u64>, has_sum: bool| {
        let mut gauge = MetricFamily::gauge(text, name, help);
        let samples = named.iter().filter_map(|bucket| Some((&*bucket.name, pick(bucket)?)));
        let rest =
            (has_sum && !others.is_empty()).then(|| (OTHERS, others.iter().filter_map(pick).sum()));
        samples
            .chain(rest)
            .for_each(|(name, value)| gauge.sample(&[("bucket", name)], value as f64));
    };
    of_buckets("quorate_bucket_files", "Objects in the bucket.", |one| Some(one.files), true);
    let help = "Bytes of the bucket's objects and unfinished uploads.";
    of_buckets("quorate_bucket_bytes", help, |one| Some(one.bytes + one.part_bytes), true);
    of_buckets("quorate_bucket_quota_bytes", "The bucket's quota.", |one| one.quota, false);
    let help = "Multipart uploads that have not ended.";
    of_buckets("quorate_bucket_uploads", help, |one| Some(one.uploads), true);
    let help = "Bytes of objects in this node's replicas, with garbage.";
    MetricFamily::gauge(text, "quorate_file_stored_bytes", help)
        .sample(&[], census.stored_bytes as f64);
    let name = "quorate_file_written_bytes_total";
    MetricFamily::counter(text, name, "Bytes that clients have sent.")
        .sample(&[], meters.written.get());
    let name = "quorate_file_read_bytes_total";
    let mut read = MetricFamily::counter(text, name, "Bytes read for clients.");
    read.sample(&[("copy", "local")], meters.read_here.get());
    read.sample(&[("copy", "remote")], meters.read_elsewhere.get());
    let name = "quorate_file_ignored_fields_total";
    let mut ignored = MetricFamily::counter(text, name, "Ignored headers and parameters.");
    let counts = meters.ignored.lock().unwrap_or_else(PoisonError::into_inner);
    for (kind, label) in [(FieldKind::Header, "header"), (FieldKind::Parameter, "parameter")] {
        for ((_, name), count) in counts.iter().filter(|((other, _), _)| *other == kind) {
            name.iter().for_each(|name| ignored.sample(&[("kind", label), ("name", name)], count));
        }
        let others = counts.get(&(kind, None)).unwrap_or(&0);
        ignored.sample(&[("kind", label), ("name", OTHERS)], others);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_plain_names_of_ignored_fields_become_labels() {
        let meters = FileMeters::default();
        let odd = ["a".repeat(METERED_NAME_BYTES_MAX + 1), "a b".to_owned()];
        let names = odd.into_iter().chain((0..METERED_FIELDS + 3).map(|it| format!("p{it}")));
        let parameters: Vec<_> = names.map(|name| (FieldKind::Parameter, Some(name))).collect();
        meters.count_ignored(parameters.clone());
        meters.count_ignored(parameters);
        meters.count_ignored(vec![(FieldKind::Header, Some("x-amz-te".to_owned()))]);
        let mut text = String::new();
        render(&meters, &mut text);
        let name = "quorate_file_ignored_fields_total";
        let series: Vec<_> = text.lines().filter_map(|line| line.strip_prefix(name)).collect();
        assert_eq!(series.len(), METERED_FIELDS + 3);
        for expected in [
            r#"{kind="header",name="x-amz-te"} 1"#,
            r#"{kind="parameter",name="p0"} 2"#,
            r#"{kind="parameter",name="(others)"} 10"#,
        ] {
            assert!(series.contains(&expected), "{expected} in {series:?}");
        }
    }
}
