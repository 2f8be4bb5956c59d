//! Measures how many events reach watchers in a second. Each client writes a key, and sends its
//! next write once all watchers of that key have the event.
//!
//! Latency is that of events, from the scheduled time of the write. The watchers are spread evenly
//! over the keys. Not here: latency at a low rate (`watch_latency`).

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::Transport;
use etcd_api::etcdserverpb::PutRequest;
use etcd_api::etcdserverpb::kv_client::KvClient;
use tokio::sync::oneshot;
use tokio::task::spawn_local;

use super::key_choice::KeyChoice;
use super::operations::{key, said};
use super::{BenchPlan, BenchReport, Meter, REQUEST_TIMEOUT, ServerUsage, watchers};
use crate::seeded_choice::SeededChoice;

/// A write whose events have not all arrived.
struct Delivery {
    intended: Instant,
    left: usize,
    all_heard: oneshot::Sender<()>,
}

/// The writes in progress, by number.
#[derive(Default)]
struct Deliveries {
    next: u64,
    under_way: BTreeMap<u64, Delivery>,
}

impl Deliveries {
    /// Begins a write with this number of watchers, at least one. Returns its number, and a
    /// receiver that is told when all of them have the event.
    fn begin(&mut self, intended: Instant, watchers: usize) -> (u64, oneshot::Receiver<()>) {
        let number = self.next;
        self.next += 1;
        let (all_heard, heard) = oneshot::channel();
        self.under_way.insert(number, Delivery { intended, left: watchers, all_heard });
        (number, heard)
    }

    /// A watcher got the event of write `number`. Returns the write's scheduled time, unless its
    /// client has given up.
    fn heard(&mut self, number: u64) -> Option<Instant> {
        let delivery = self.under_way.get_mut(&number)?;
        let intended = delivery.intended;
        delivery.left -= 1;
        if delivery.left == 0
            && let Some(delivery) = self.under_way.remove(&number)
        {
            // The client may have given up.
            let _ = delivery.all_heard.send(());
        }
        Some(intended)
    }

    /// Gives up a write. Returns the number of watchers without the event.
    fn give_up(&mut self, number: u64) -> usize {
        self.under_way.remove(&number).map_or(0, |delivery| delivery.left)
    }
}

/// Number of watchers of this key, if `watchers` are spread over `keys`.
fn watchers_of(key: u64, watchers: usize, keys: u64) -> usize {
    let (each, rest) = (watchers as u64 / keys, watchers as u64 % keys);
    (each + u64::from(key < rest)) as usize
}

pub(super) async fn run(
    plan: &BenchPlan,
    channels: Vec<Transport>,
    watchers: usize,
) -> Result<BenchReport, String> {
    // Only keys with watchers are written.
    let keys = plan.keys.min(watchers as u64);
    let deliveries = Rc::new(RefCell::new(Deliveries::default()));
    let meter = Meter::new(Instant::now());
    let heard = {
        let (deliveries, meter) = (Rc::clone(&deliveries), meter.clone());
        move |number| {
            let intended = deliveries.borrow_mut().heard(number);
            if let Some(intended) = intended {
                meter.ended(intended, Ok(()));
            }
        }
    };
    let watched: Vec<u64> = (0..watchers as u64).map(|watcher| watcher % keys).collect();
    let streams = watchers::open(&channels, &watched, heard).await?;
    let start = Instant::now();
    let measured_from = start + plan.warm_up;
    meter.since.set(measured_from);
    let writer = |number: usize| Writer {
        client: KvClient::new(channels[number % channels.len()].clone()),
        keys: {
            let choice = SeededChoice::new(plan.seed, number as u64);
            KeyChoice::new(plan.distribution, keys, number as u64, choice)
        },
        watchers: (watchers, keys),
        value_bytes: plan.value_bytes,
        deliveries: Rc::clone(&deliveries),
        meter: meter.clone(),
    };
    let writers: Vec<_> = (0..plan.clients)
        .map(|number| {
            let (first, every) = plan.schedule(number, start);
            spawn_local(writer(number).write(first, every, measured_from + plan.duration))
        })
        .collect();
    tokio::time::sleep_until(measured_from.into()).await;
    let before = ServerUsage::of(&plan.pids)?;
    for writer in writers {
        writer.await.map_err(|error| format!("a client failed: {error}"))?;
    }
    let (elapsed, after) = (measured_from.elapsed(), ServerUsage::of(&plan.pids)?);
    streams.into_iter().for_each(|stream| stream.abort());
    Ok(BenchReport::new(plan, &meter, elapsed, after.since(&before)))
}

struct Writer {
    client: KvClient<Transport>,
    keys: KeyChoice,
    /// Number of watchers, and of their keys.
    watchers: (usize, u64),
    value_bytes: usize,
    deliveries: Rc<RefCell<Deliveries>>,
    meter: Meter,
}

impl Writer {
    async fn write(mut self, first: Instant, every: Option<Duration>, end: Instant) {
        let mut intended = first;
        while intended < end {
            if every.is_some() {
                tokio::time::sleep_until(intended.into()).await;
            }
            // The events are the measurement, so only failures are reported here.
            let told = if Instant::now() < end + REQUEST_TIMEOUT {
                self.deliver(intended).await
            } else {
                Err("not sent: writes before it took too long".to_owned())
            };
            if let Err(why) = told {
                self.meter.ended(intended, Err(why));
            }
            intended = every.map_or_else(Instant::now, |every| intended + every);
        }
    }

    async fn deliver(&mut self, intended: Instant) -> Result<(), String> {
        let chosen = self.keys.next();
        let watchers = watchers_of(chosen, self.watchers.0, self.watchers.1);
        let (number, all_heard) = self.deliveries.borrow_mut().begin(intended, watchers);
        let value = watchers::numbered_value(number, self.value_bytes);
        let request = PutRequest { key: key(chosen), value, ..PutRequest::default() };
        if let Err(status) = self.client.put(request).await {
            self.deliveries.borrow_mut().give_up(number);
            return Err(said(status));
        }
        let waited = tokio::time::timeout(REQUEST_TIMEOUT, all_heard).await;
        match self.deliveries.borrow_mut().give_up(number) {
            0 => Ok(()),
            left => {
                assert!(waited.is_err(), "a write that all have heard of is not under way");
                Err(format!("{left} events never came"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watchers_are_spread_evenly() {
        for (watchers, keys) in [(1, 1), (1_000, 1), (10, 3), (7, 7)] {
            let each: Vec<usize> = (0..keys).map(|key| watchers_of(key, watchers, keys)).collect();
            assert_eq!(each.iter().sum::<usize>(), watchers);
            assert!(each.iter().all(|count| *count > 0), "{each:?}");
            for key in 0..keys {
                let opened = (0..watchers as u64).filter(|watcher| watcher % keys == key).count();
                assert_eq!(each[key as usize], opened);
            }
        }
    }

    #[test]
    fn a_write_is_through_when_its_last_watcher_has_heard() {
        let mut deliveries = Deliveries::default();
        let begun = Instant::now();
        let (first, mut all_heard) = deliveries.begin(begun, 2);
        let (second, _) = deliveries.begin(begun, 3);
        assert_eq!(deliveries.heard(first), Some(begun));
        assert!(all_heard.try_recv().is_err(), "one is missing");
        assert_eq!(deliveries.heard(first), Some(begun));
        assert_eq!(all_heard.try_recv(), Ok(()));
        assert_eq!(deliveries.heard(first), None, "no other watcher expects it");
        assert_eq!(deliveries.heard(second), Some(begun));
        assert_eq!((deliveries.give_up(second), deliveries.give_up(second)), (2, 0));
        assert_eq!(deliveries.heard(second), None, "it was given up");
    }
}
