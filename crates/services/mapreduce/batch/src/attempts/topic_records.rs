//! Reads the records of a task from its topic, and waits for those that a job has sent to one.
//!
//! Not here: sending them (`delivery`).

use std::io::{self, Write};

use admin::topic_reader::Position;
use mapreduce_jobs::attempt::Part;
use mapreduce_jobs::splits::Records;
use mapreduce_sorting::copy_text::RecordWriter;
use mapreduce_sorting::pieces::LineCount;
use tokio::time::{Instant, sleep};

use super::Attempt;
use crate::error::{disconnected, of_cluster};
use crate::job_store::copy_part;
use crate::limits::{CLUSTER_TIMEOUT, PAUSE};
use crate::stored_job::StoredJob;

impl Attempt<'_> {
    /// Markers of transactions and compaction leave gaps, so only offsets tell the end.
    pub(super) async fn read_records(
        &self,
        stored: &StoredJob,
        records: &Records,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let (mut topic, _) = stored.topic(self.cluster, &records.topic).await?;
        let (mut offset, mut end) = (records.offsets.start as i64, records.offsets.end as i64);
        let partition = records.partition as usize;
        let mut out = RecordWriter::new(out);
        while offset < end {
            self.cancellation.check()?;
            let read = topic.read(Position { partition, offset }).await.map_err(of_cluster)?;
            if records.is_compacted && read.has_gaps {
                // A missing record may have been replaced by one that came after the job's start.
                end = end.max(topic.end(partition).await.map_err(of_cluster)?);
            }
            offset = read.next_offset;
            read.pass_below(end, &mut |key, value| out.write(key, value))?;
        }
        // Fetches name the topic, so they would not notice another one in its place.
        stored.topic(self.cluster, &records.topic).await?;
        out.finish()
    }

    /// The outbox sends records after their commit. Waits until the topic has grown by the lines of
    /// these parts, so that the next job finds them.
    pub(super) async fn await_arrival(
        &self,
        stored: &StoredJob,
        name: &str,
        parts: &[Part],
    ) -> io::Result<()> {
        let mut lines = LineCount(0);
        parts.iter().try_for_each(|part| {
            copy_part(self.cluster.storage(), self.store, *part, &mut lines)
        })?;
        let (mut topic, planned) = stored.topic(self.cluster, name).await?;
        let (mut arrived, mut grown_at) = (0, Instant::now());
        loop {
            self.cancellation.check()?;
            let now = topic.written().await.map_err(of_cluster)?.saturating_sub(planned.written);
            if now >= lines.0 {
                return Ok(());
            } else if now > arrived {
                (arrived, grown_at) = (now, Instant::now());
            } else if grown_at.elapsed() > CLUSTER_TIMEOUT {
                return Err(disconnected(format!("{now} of {} records have arrived", lines.0)));
            }
            sleep(PAUSE).await;
        }
    }
}
