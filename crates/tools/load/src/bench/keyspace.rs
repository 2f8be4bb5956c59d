//! A load with a growing keyspace: writes to few keys, and then to many.

use std::time::Instant;

use super::phases::Phases;
use super::{BenchReport, ServerUsage, population};

/// Begins with the plan's number of keys and fills the keyspace up to `keys`. Then measures at
/// once, and again after a pause.
pub(super) async fn run(mut phases: Phases, keys: u64) -> Result<BenchReport, String> {
    let few = phases.plan.keys.min(keys);
    population::write(&phases.plan, &phases.channels, 0..few).await?;
    phases.write(format!("with {few} keys")).await?;
    ServerUsage::begin(&phases.plan.pids)?;
    let began = Instant::now();
    population::write(&phases.plan, &phases.channels, few..keys).await?;
    phases.note("keys filled a second", (keys - few) as f64 / began.elapsed().as_secs_f64());
    let usage = ServerUsage::of(&phases.plan.pids)?;
    phases.note("MiB resident at most while filling", usage.peak_mib());
    phases.plan.keys = keys;
    phases.write(format!("with {keys} keys, just written")).await?;
    // The pause lets the storage engine finish postponed work. No server tells its clients when
    // that is done.
    let rest = 2 * phases.plan.duration;
    tokio::time::sleep(rest).await;
    phases.write(format!("with {keys} keys, {rest:?} later")).await?;
    Ok(phases.report())
}
