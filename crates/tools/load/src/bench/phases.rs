//! Measures writes in several phases: first alone, then during other events in the cluster.
//!
//! The same clients write in every phase, so that differences between phases come from those
//! events. Not here: the events, which each load defines itself.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use clients::client_access::Transport;

use super::report::Phase;
use super::{
    BenchPlan, BenchReport, Meter, PROGRESS_INTERVAL, Progress, ServerUsage, Workload, disk_use,
    spawn_clients,
};

/// Longer than any phase.
const NO_END: Duration = Duration::from_secs(365 * 86_400);

/// A load with several phases, in progress.
pub(super) struct Phases {
    /// The plan of the writes. A load may change its keys between two phases.
    pub(super) plan: BenchPlan,
    pub(super) channels: Vec<Transport>,
    /// Records failures of requests that are not writes.
    pub(super) meter: Meter,
    scenario: Workload,
    each: Box<dyn FnMut(Progress)>,
    measured: Vec<Phase>,
    figures: BTreeMap<&'static str, f64>,
    /// The largest size on disk during the current phase.
    disk_bytes: u64,
    /// Duration and resource usage of the last phase.
    last: (Duration, ServerUsage),
}

impl Phases {
    pub(super) fn new(
        plan: &BenchPlan,
        channels: Vec<Transport>,
        each: impl FnMut(Progress) + 'static,
    ) -> Phases {
        Phases {
            plan: BenchPlan { workload: Workload::Put, ..plan.clone() },
            channels,
            meter: Meter::new(Instant::now()),
            scenario: plan.workload,
            each: Box::new(each),
            measured: Vec::new(),
            figures: BTreeMap::new(),
            disk_bytes: 0,
            last: Default::default(),
        }
    }

    /// Runs a phase with the plan's duration.
    pub(super) async fn write(&mut self, name: impl Into<String>) -> Result<(), String> {
        self.write_for(name, self.plan.duration).await
    }

    /// Runs a phase of this duration, after the warm-up.
    pub(super) async fn write_for(
        &mut self,
        name: impl Into<String>,
        duration: Duration,
    ) -> Result<(), String> {
        let pause = async {
            tokio::time::sleep(duration).await;
            Ok(())
        };
        self.write_while(name, pause).await
    }

    /// Runs a phase until `during` ends, which begins after the warm-up.
    pub(super) async fn write_while<T>(
        &mut self,
        name: impl Into<String>,
        during: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let start = Instant::now();
        let measured_from = start + self.plan.warm_up;
        let end = Rc::new(Cell::new(start + NO_END));
        self.meter.begin_again(measured_from);
        let clients =
            spawn_clients(&self.plan, &self.channels, &self.meter, (start, &end), || None);
        tokio::time::sleep_until(measured_from.into()).await;
        let before = ServerUsage::begin(&self.plan.pids)?;
        self.disk_bytes = 0;
        let outcome = self.telling(measured_from, during).await;
        end.set(Instant::now());
        for client in clients {
            client.await.map_err(|error| format!("a client failed: {error}"))?;
        }
        let outcome = outcome?;
        self.look_at_disk().await?;
        let usage = ServerUsage::of(&self.plan.pids)?.since(&before);
        self.last = (measured_from.elapsed(), usage);
        let report = BenchReport::new(&self.plan, &self.meter, self.last.0, usage);
        self.measured.push(Phase::of(name.into(), &report, self.disk_bytes));
        Ok(outcome)
    }

    /// Adds a figure to the report. Its name must contain the unit.
    pub(super) fn note(&mut self, name: &'static str, value: f64) {
        self.figures.insert(name, value);
    }

    /// The report. Figures that exist only once are those of the last phase.
    pub(super) fn report(self) -> BenchReport {
        let (elapsed, usage) = self.last;
        let report = BenchReport::new(&self.plan, &self.meter, elapsed, usage);
        let workload = format!("{:?}", self.scenario);
        BenchReport { workload, phases: self.measured, figures: self.figures, ..report }
    }

    /// Reports progress and measures the size on disk while `during` runs.
    async fn telling<T>(
        &mut self,
        from: Instant,
        during: impl Future<Output = Result<T, String>>,
    ) -> Result<T, String> {
        let mut during = pin!(during);
        loop {
            tokio::select! {
                outcome = &mut during => return outcome,
                () = tokio::time::sleep(PROGRESS_INTERVAL) => {
                    (self.each)(self.meter.progress(from));
                    self.look_at_disk().await?;
                }
            }
        }
    }

    async fn look_at_disk(&mut self) -> Result<(), String> {
        let directories = self.plan.data_directories.clone();
        // On another thread, because it takes milliseconds, and the clients run on this one.
        let bytes = tokio::task::spawn_blocking(move || disk_use::of(&directories)).await;
        let bytes = bytes.map_err(|error| error.to_string())??;
        self.disk_bytes = self.disk_bytes.max(bytes);
        Ok(())
    }
}
