//! Reads of tasks that may have to wait for another member.
//!
//! A read of a group without a copy here blocks its thread for a round trip. A thread that serves
//! other clients must not block, so tasks read such a group through [`look`]. A statement cannot:
//! its snapshots fail on such a thread (crate `waiting`), and it runs again on another.

use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{Reader, Timestamp, wanted};
use sql_transactions::{Route, Routes};
use std::collections::BTreeMap;
use std::sync::Arc;
use store::{Engine, EngineError, EngineSnapshot, StateView, StoreFailure};
use tasks::Host;

/// Reads a group: at once, or on another thread if it has no copy here.
pub(crate) async fn look<T: Send + 'static>(
    host: &dyn Host,
    group: GroupId,
    read: impl FnOnce(Reader) -> Result<T, StoreFailure> + Send + 'static,
) -> Result<T, String> {
    let engine = host.engine();
    let read = move |engine: &Arc<dyn Engine>| read(Reader::open(engine, group)?);
    let found = if engine.holds(group) { read(&engine) } else { apart(host, read).await };
    found.map_err(|failure| failure.to_string())
}

/// When those of the rows were changed last that have no copy here: see [`Reader::changed_at`]. It
/// takes one round trip. Zero also stands for a row that cannot be read.
pub(crate) async fn remote_changes<'a>(
    host: &dyn Host,
    routes: &Routes,
    rows: impl Iterator<Item = &'a [u8]>,
) -> BTreeMap<Bytes, Timestamp> {
    let (engine, mut remote) = (host.engine(), BTreeMap::<GroupId, Vec<Bytes>>::new());
    for row in rows {
        if let Route::In(group) = routes.of(row)
            && !engine.holds(group)
        {
            remote.entry(group).or_default().push(Bytes::copy_from_slice(row));
        }
    }
    if remote.is_empty() {
        return BTreeMap::new();
    }
    let read = move |engine: &Arc<dyn Engine>| {
        let (snapshot, mut changes) = (Arc::<dyn EngineSnapshot>::from(engine.snapshot()), vec![]);
        for (group, rows) in &remote {
            let rows = rows.iter().map(|row| wanted::row(row));
            snapshot.prefetch(*group, 0, [wanted::held_rows()].into_iter().chain(rows).collect());
        }
        for (group, rows) in remote {
            let reader = StateView::within(Arc::clone(&snapshot), group).and_then(Reader::of).ok();
            let changed = |row: &Bytes| reader.as_ref()?.changed_at(row).ok();
            changes.extend(rows.iter().map(|row| (row.clone(), changed(row).unwrap_or_default())));
        }
        Ok(changes.into_iter().collect())
    };
    apart(host, read).await.unwrap_or_default()
}

/// Reads on another thread.
pub(crate) async fn apart<T: Send + 'static>(
    host: &dyn Host,
    read: impl FnOnce(&Arc<dyn Engine>) -> Result<T, StoreFailure> + Send + 'static,
) -> Result<T, StoreFailure> {
    let found = Box::pin(host.read(read)).await;
    found.unwrap_or_else(|| Err(EngineError("the node stops".to_owned()).into()))
}
