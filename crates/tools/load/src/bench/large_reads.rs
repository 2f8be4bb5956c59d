//! A load with readers that read a large range again and again, and writes to the same keys.
//!
//! If the server supports it (etcd 3.7's `RangeStream`), the range is streamed. Otherwise it is
//! read in pages at one revision.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use clients::client_access::Transport;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use tokio::sync::mpsc;
use tokio::task::spawn_local;
use tonic::Code;

use super::operations::{key, said};
use super::phases::Phases;
use super::{BenchPlan, BenchReport, REQUEST_TIMEOUT, own_thread, population};

/// Approximate size of the values in a page; the same as in a part of a stream.
const PAGE_BYTES: usize = 1 << 20;

/// Measures with this number of readers, and this size of all values in the range.
pub(super) async fn run(
    mut phases: Phases,
    readers: usize,
    range_bytes: u64,
) -> Result<BenchReport, String> {
    phases.plan.keys = range_bytes.div_ceil(phases.plan.value_bytes.max(1) as u64);
    population::write(&phases.plan, &phases.channels, 0..phases.plan.keys).await?;
    phases.write("before").await?;
    let read = Arc::<Read>::default();
    let (plan, counted) = (phases.plan.clone(), Arc::clone(&read));
    let (began, duration) = (Instant::now(), plan.duration);
    let reading = async {
        tokio::select! {
            failed = own_thread::run(move || read_all(plan, readers, counted)) => failed,
            () = tokio::time::sleep(duration) => Ok(()),
        }
    };
    let name = format!("while {readers} readers read {} MiB each", range_bytes >> 20);
    phases.write_while(name, reading).await?;
    let mib = read.bytes.load(Ordering::Relaxed) as f64 / f64::from(1 << 20);
    phases.note("MiB read a second", mib / (began.elapsed() - phases.plan.warm_up).as_secs_f64());
    phases.note("ranges read to their end", read.ranges.load(Ordering::Relaxed) as f64);
    Ok(phases.report())
}

/// What all readers have read in total.
#[derive(Default)]
struct Read {
    /// Size of keys and values.
    bytes: AtomicU64,
    /// Number of ranges that were read completely.
    ranges: AtomicU64,
}

/// Runs all readers. Returns when one of them fails.
async fn read_all(plan: BenchPlan, readers: usize, read: Arc<Read>) -> Result<(), String> {
    let (failed, mut failure) = mpsc::channel(1);
    for endpoint in plan.endpoints.iter().cycle().take(readers) {
        let channel = plan.access.channel(endpoint, REQUEST_TIMEOUT).await?;
        let client = KvClient::new(channel).max_decoding_message_size(usize::MAX);
        let (read, failed, plan) = (Arc::clone(&read), failed.clone(), plan.clone());
        spawn_local(async move {
            let mut reader = Reader { client, plan, read };
            let Err(why) = reader.read_for_ever().await;
            // Only the first failure is reported.
            drop(failed.try_send(format!("a reader: {why}")));
        });
    }
    failure.recv().await.map_or(Ok(()), Err)
}

struct Reader {
    client: KvClient<Transport>,
    plan: BenchPlan,
    read: Arc<Read>,
}

impl Reader {
    async fn read_for_ever(&mut self) -> Result<Infallible, String> {
        let mut is_streamed = true;
        loop {
            if is_streamed {
                is_streamed = self.stream().await?;
            } else {
                self.pages().await?;
            }
        }
    }

    fn range(&self) -> RangeRequest {
        let (key, range_end) = (key(0), key(self.plan.keys));
        RangeRequest { key, range_end, ..RangeRequest::default() }
    }

    /// Streams the range. Returns false if the server does not support that.
    async fn stream(&mut self) -> Result<bool, String> {
        let mut parts = match self.client.range_stream(self.range()).await {
            Ok(parts) => parts.into_inner(),
            Err(status) if status.code() == Code::Unimplemented => return Ok(false),
            Err(status) => return Err(said(status)),
        };
        let mut keys = 0;
        while let Some(part) = parts.message().await.map_err(said)? {
            keys += part.range_response.map_or(0, |part| self.count(&part));
        }
        self.ended(keys).map(|()| true)
    }

    async fn pages(&mut self) -> Result<(), String> {
        let limit = (PAGE_BYTES / self.plan.value_bytes.max(1)).max(1) as i64;
        let mut request = RangeRequest { limit, ..self.range() };
        let mut keys = 0;
        loop {
            let page = self.client.range(request.clone()).await.map_err(said)?.into_inner();
            keys += self.count(&page);
            let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
            request.key = [&last.key[..], &[0]].concat().into();
            if request.revision == 0 {
                request.revision = page.header.map_or(0, |header| header.revision);
            }
        }
        self.ended(keys)
    }

    /// Counts the keys in a part.
    fn count(&self, part: &RangeResponse) -> u64 {
        let bytes: usize = part.kvs.iter().map(|pair| pair.key.len() + pair.value.len()).sum();
        self.read.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        part.kvs.len() as u64
    }

    fn ended(&self, keys: u64) -> Result<(), String> {
        if keys != self.plan.keys {
            return Err(format!("a range of {} keys came with {keys}", self.plan.keys));
        }
        self.read.ranges.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}
