//! A load with many nearly idle connections, and writes over a few others.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::task::{JoinHandle, spawn_local};

use super::operations::Operations;
use super::phases::Phases;
use super::report::Latencies;
use super::{BenchPlan, BenchReport, Meter, REQUEST_TIMEOUT, population};

/// Connections that are opened in parallel: fewer than a system lets wait for a server.
const OPENERS: usize = 64;

/// Interval between two reads on such a connection.
const READ_INTERVAL: Duration = Duration::from_secs(10);

pub(super) async fn run(mut phases: Phases, connections: usize) -> Result<BenchReport, String> {
    allow_many_files();
    population::write(&phases.plan, &phases.channels, 0..phases.plan.keys).await?;
    phases.write("before").await?;
    let (began, reads) = (Instant::now(), phases.meter.beside());
    let open = open(&phases.plan, connections, &reads).await?;
    phases.note("seconds until all connections were open", began.elapsed().as_secs_f64());
    phases.write(format!("with {connections} more connections open")).await?;
    open.iter().for_each(JoinHandle::abort);
    let latency = Latencies::of(&reads.latencies.borrow());
    phases.note("reads over them", latency.count as f64);
    phases.note("reads over them: p99 in ms", latency.p99 as f64 / 1_000.0);
    Ok(phases.report())
}

/// Raises this process's limit on open files to the allowed maximum. If that is too low, opening a
/// connection fails.
fn allow_many_files() {
    let limit = getrlimit(Resource::Nofile);
    let _refused = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}

/// Opens the connections, spread over the members. Each one reads regularly until its task is
/// aborted.
async fn open(
    plan: &BenchPlan,
    connections: usize,
    reads: &Meter,
) -> Result<Vec<JoinHandle<()>>, String> {
    let (next, open) = (Rc::new(Cell::new(0)), Rc::new(RefCell::new(Vec::new())));
    let opener = |_| {
        let (next, open) = (Rc::clone(&next), Rc::clone(&open));
        let (plan, reads) = (plan.clone(), reads.clone());
        spawn_local(async move {
            while next.get() < connections {
                let number = next.replace(next.get() + 1);
                let endpoint = &plan.endpoints[number % plan.endpoints.len()];
                let channel = plan.access.channel(endpoint, REQUEST_TIMEOUT).await;
                let failed = |why| format!("connection {number}: {}", String::from(why));
                let channel = channel.map_err(failed)?;
                let operations = Operations::new(channel, &plan);
                let key = number as u64 % plan.keys;
                open.borrow_mut().push(spawn_local(read(operations, key, reads.clone())));
            }
            Ok::<(), String>(())
        })
    };
    for opener in (0..OPENERS).map(opener).collect::<Vec<_>>() {
        opener.await.map_err(|error| format!("a client failed: {error}"))??;
    }
    Ok(open.take())
}

/// The connections keep the rhythm in which they were opened, so they do not all read at the same
/// time.
async fn read(mut operations: Operations, key: u64, reads: Meter) {
    loop {
        let began = Instant::now();
        let outcome = operations.get(key, false).await;
        reads.ended(began, outcome);
        tokio::time::sleep(READ_INTERVAL).await;
    }
}
