//! Looks at the records that a producer sends, before the log gets them: whether consumers will be
//! able to read them, and from which time they are.
//!
//! Compressed records have to be decompressed for that, which can take long. This happens on a
//! thread that no other client waits for, and for a limited time.

use crate::directory::Directory;
use crate::dispatch::{Dispatch, Identity};
use crate::error_code::ErrorCode;
use crate::limits::RECORD_CHECK;
use crate::wire::messages::ProduceRequest;
use bytes::Bytes;
use keyspace::command::PermissionKind;
use std::collections::BTreeMap;
use std::time::Instant;
use topics::{BadBatch, BatchHeader, RecordTimes};

/// Batches of a request that are checked at once: bytes as they are, and compressed ones.
const PLAIN_BYTES: usize = 1 << 20;
const COMPRESSED_BYTES: usize = 16 << 10;

/// The client tries again: the node may have been busy.
const TOO_MUCH: (ErrorCode, &str) =
    (ErrorCode::RequestTimedOut, "the records of the request take too long to decompress");

/// The times of a batch's records, if they were looked at; or why it is refused.
pub(crate) type Finding = Result<Option<RecordTimes>, (ErrorCode, &'static str)>;

/// By the places of topic and partition in the request.
pub(crate) type Findings = BTreeMap<(usize, usize), Finding>;

struct Check {
    at: (usize, usize),
    batch: Bytes,
    needs_keys: bool,
}

impl Dispatch {
    /// Looks at the records of all batches that the user may write.
    pub(crate) async fn check_records(&self, request: &ProduceRequest, who: &Identity) -> Findings {
        let checks = self.checks(&self.directory(), request, who);
        let is_compressed =
            |check: &&Check| BatchHeader::read(&check.batch).is_ok_and(|one| one.is_compressed());
        let bytes = |check: &Check| check.batch.len();
        let compressed: usize = checks.iter().filter(is_compressed).map(bytes).sum();
        if compressed <= COMPRESSED_BYTES && checks.iter().map(bytes).sum::<usize>() <= PLAIN_BYTES
        {
            return run(checks);
        }
        tokio::task::spawn_blocking(move || run(checks)).await.unwrap_or_default()
    }

    fn checks(
        &self,
        directory: &Directory,
        request: &ProduceRequest,
        who: &Identity,
    ) -> Vec<Check> {
        let mut checks = Vec::new();
        for (topic_at, asked) in request.topics.iter().enumerate() {
            let named = (asked.name.as_str(), asked.topic_id);
            let topic = self.usable_topic(directory, named, (who, PermissionKind::Write));
            let Ok(settings) = topic.map(|topic| self.settings_of(topic)) else { continue };
            for (partition_at, partition) in asked.partitions.iter().enumerate() {
                let batch = partition.records.clone().unwrap_or_default();
                if batch.len() <= settings.max_message_bytes {
                    let at = (topic_at, partition_at);
                    checks.push(Check { at, batch, needs_keys: settings.compacts });
                }
            }
        }
        checks
    }
}

fn run(checks: Vec<Check>) -> Findings {
    let begun = Instant::now();
    let look = |check: &Check| {
        let looked = match check.needs_keys {
            _ if begun.elapsed() > RECORD_CHECK => return Err(TOO_MUCH),
            true => topics::check_keys(&check.batch).map(Some),
            false => topics::check_records(&check.batch),
        };
        looked.map_err(|bad| match bad {
            BadBatch::Invalid(why) => (ErrorCode::InvalidRecord, why),
            // Its header is checked once more.
            BadBatch::OldFormat | BadBatch::Corrupt => {
                (ErrorCode::InvalidRecord, "the batch is corrupt")
            }
        })
    };
    checks.into_iter().map(|check| (check.at, look(&check))).collect()
}
