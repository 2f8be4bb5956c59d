//! Measures the time from a write to its event, for every watcher of the key.
//!
//! Latency counts from the scheduled time of the write. There is only one writer, so that the write
//! of each event is known.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::Transport;
use etcd_api::etcdserverpb::PutRequest;
use etcd_api::etcdserverpb::kv_client::KvClient;

use super::operations::{key, said};
use super::{BenchPlan, BenchReport, Meter, REQUEST_TIMEOUT, ServerUsage, watchers};

/// Default number of writes in a second. It is low, because only the events are measured.
const RATE: f64 = 100.0;

/// Writes whose events have not all arrived.
struct Outstanding {
    watchers: usize,
    /// Number of the first write in the list.
    first: u64,
    /// The scheduled time of each write, and the number of watchers without its event.
    writes: VecDeque<(Instant, usize)>,
    last_heard: Instant,
}

impl Outstanding {
    /// A watcher got the event of write `number`. Returns the write's scheduled time.
    fn heard(&mut self, number: u64) -> Option<Instant> {
        let index = usize::try_from(number.checked_sub(self.first)?).ok()?;
        let (sent, left) = self.writes.get_mut(index)?;
        let sent = *sent;
        *left = left.saturating_sub(1);
        while self.writes.front().is_some_and(|(_, left)| *left == 0) {
            self.writes.pop_front();
            self.first += 1;
        }
        self.last_heard = Instant::now();
        Some(sent)
    }

    fn sent(&mut self, intended: Instant) {
        self.writes.push_back((intended, self.watchers));
    }

    fn missing(&self) -> usize {
        self.writes.iter().map(|(_, left)| left).sum()
    }
}

pub(super) async fn run(
    plan: &BenchPlan,
    channels: Vec<Transport>,
    watchers: usize,
) -> Result<BenchReport, String> {
    let outstanding = Rc::new(RefCell::new(Outstanding {
        watchers,
        first: 0,
        writes: VecDeque::new(),
        last_heard: Instant::now(),
    }));
    let meter = Meter::new(Instant::now());
    let heard = {
        let (outstanding, meter) = (Rc::clone(&outstanding), meter.clone());
        move |number| {
            let sent = outstanding.borrow_mut().heard(number);
            if let Some(sent) = sent {
                meter.ended(sent, Ok(()));
            }
        }
    };
    let streams = watchers::open(&channels, &vec![0; watchers], heard).await?;
    let start = Instant::now();
    let measured_from = start + plan.warm_up;
    meter.since.set(measured_from);
    let mut client = KvClient::new(channels[0].clone());
    let every = Duration::from_secs_f64(1.0 / plan.rate.unwrap_or(RATE));
    let (mut number, mut intended, mut before) = (0_u64, start, None);
    while intended < measured_from + plan.duration {
        tokio::time::sleep_until(intended.into()).await;
        if intended >= measured_from && before.is_none() {
            before = Some(ServerUsage::of(&plan.pids)?);
        }
        outstanding.borrow_mut().sent(intended);
        let value = watchers::numbered_value(number, plan.value_bytes);
        let request = PutRequest { key: key(0), value, ..PutRequest::default() };
        client.put(request).await.map_err(said)?;
        number += 1;
        intended += every;
    }
    let give_up = Instant::now() + REQUEST_TIMEOUT;
    while outstanding.borrow().missing() > 0 && Instant::now() < give_up {
        tokio::time::sleep(every).await;
    }
    let usage = ServerUsage::of(&plan.pids)?.since(&before.unwrap_or_default());
    streams.into_iter().for_each(|stream| stream.abort());
    let outstanding = outstanding.borrow();
    let missing = outstanding.missing();
    if missing > 0 {
        meter.ended(Instant::now(), Err(format!("{missing} events never came")));
    }
    let measured = outstanding.last_heard.saturating_duration_since(measured_from);
    Ok(BenchReport::new(plan, &meter, measured, usage))
}
