//! Writes the keys that must exist before a measurement. It writes many in each transaction,
//! because this part is not measured.

use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

use clients::client_access::Transport;
use tokio::task::spawn_local;

use super::BenchPlan;
use super::operations::Operations;

/// Number of transactions in parallel.
const WRITERS: usize = 32;

/// Most operations in a transaction of a stock server (etcd's `--max-txn-ops`).
const TRANSACTION_KEYS: u64 = 128;

/// Size of the values in a transaction. Stock servers accept larger requests.
const TRANSACTION_BYTES: u64 = 1 << 20;

/// Writes each key in this range of numbers once.
pub(super) async fn write(
    plan: &BenchPlan,
    channels: &[Transport],
    keys: Range<u64>,
) -> Result<(), String> {
    let next = Rc::new(Cell::new(keys.start));
    let at_once = keys_at_once(plan.value_bytes);
    let writers = channels.iter().cycle().take(WRITERS.max(channels.len())).map(|channel| {
        let mut operations = Operations::new(channel.clone(), plan);
        let (next, end) = (Rc::clone(&next), keys.end);
        spawn_local(async move {
            while next.get() < end {
                let first = next.get();
                next.set(end.min(first + at_once));
                operations.put_all(first..next.get()).await?;
            }
            Ok::<(), String>(())
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        let written = writer.await.map_err(|error| format!("a writer failed: {error}"))?;
        written.map_err(|why| format!("the keys could not be written: {why}"))?;
    }
    Ok(())
}

fn keys_at_once(value_bytes: usize) -> u64 {
    (TRANSACTION_BYTES / value_bytes.max(1) as u64).clamp(1, TRANSACTION_KEYS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_has_neither_too_many_keys_nor_too_many_bytes() {
        assert_eq!(keys_at_once(0), 128);
        assert_eq!(keys_at_once(256), 128);
        assert_eq!(keys_at_once(100_000), 10);
        assert_eq!(keys_at_once(2_000_000), 1);
    }
}
