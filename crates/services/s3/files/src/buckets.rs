//! Decisions on buckets and their quotas.

use crate::exchange::SetQuota;
use crate::limits::BUCKETS_MAX;
use crate::records::Bucket;
use crate::refusal::{Code, Result, refuse};
use crate::work::{Due, Work};
use crate::{names, settings};

/// As in S3's first region, a bucket that exists stays as it is.
pub(crate) fn create(work: &mut Work<'_>, name: String) -> Result<()> {
    if !is_valid_name(&name) {
        return refuse(Code::InvalidRequest, format!("{name:?} cannot be the name of a bucket"));
    }
    if work.get::<Bucket>(&names::bucket(&name))?.is_some() {
        return Ok(());
    }
    let mut totals = work.totals()?;
    if totals.buckets >= BUCKETS_MAX {
        return refuse(Code::TooManyBuckets, format!("there are {BUCKETS_MAX} buckets already"));
    }
    totals.buckets += 1;
    work.put(names::TOTALS, &totals);
    let (number, date_ms) = (work.id.decision, work.date_ms);
    work.put_bucket(&Bucket { number, name, date_ms, ..Bucket::default() });
    Ok(())
}

/// Its uploads end in later decisions, since there may be many.
pub(crate) fn delete(work: &mut Work<'_>, name: &str) -> Result<()> {
    let bucket = work.bucket(name)?;
    if bucket.files > 0 {
        return refuse(Code::BucketNotEmpty, format!("{name} still has {} objects", bucket.files));
    }
    // Otherwise a writer could shed the quota, by creating the bucket again.
    if bucket.quota.is_some() {
        return refuse(
            Code::InvalidRequest,
            format!("{name} has a quota, which root must lift first"),
        );
    }
    let mut totals = work.totals()?;
    totals.buckets -= 1;
    work.put(names::TOTALS, &totals);
    work.draft.delete(names::bucket(name));
    settings::delete_all(work, &bucket);
    if bucket.uploads > 0 {
        work.set_deadline(work.now_ms, work.id, Due::UploadsOf(bucket.number));
    }
    Ok(())
}

pub(crate) fn set_quota(work: &mut Work<'_>, call: &SetQuota) -> Result<()> {
    let bucket = work.bucket(&call.bucket)?;
    work.put_bucket(&Bucket { quota: call.bytes, ..bucket });
    Ok(())
}

/// Checks that `added` bytes fit in place of `removed`. A write that makes nothing larger does.
pub(crate) fn check_room(work: &Work<'_>, bucket: &Bucket, added: u64, removed: u64) -> Result<()> {
    let used = bucket.bytes + bucket.part_bytes;
    let exceeds = |limit: u64| added > removed && used.saturating_add(added - removed) > limit;
    let budget = work.budgets.iter().find(|budget| budget.resource() == Some(&*bucket.name));
    if let Some(budget) = budget.filter(|budget| exceeds(budget.room())) {
        return refuse(Code::QuotaExceeded, budget.exceeded(used).to_string());
    }
    let Some(quota) = bucket.quota.filter(|quota| exceeds(*quota)) else { return Ok(()) };
    let name = &bucket.name;
    let text = format!("{name} holds {used} of its {quota} bytes, and has no room for {added}");
    refuse(Code::QuotaExceeded, text)
}

impl Bucket {
    /// Whether S3 allows this name for a bucket.
    #[must_use]
    pub fn allows_name(name: &str) -> bool {
        is_valid_name(name)
    }
}

fn is_valid_name(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    let is_label = |label: &str| {
        label.starts_with(is_plain)
            && label.ends_with(is_plain)
            && label.chars().all(|letter| is_plain(letter) || letter == '-')
    };
    (3..=63).contains(&name.len())
        && name.split('.').all(is_label)
        && name.parse::<core::net::Ipv4Addr>().is_err()
}
