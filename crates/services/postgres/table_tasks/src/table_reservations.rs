//! Table Reservations: keep the commits of all nodes away from the tables that a transaction has
//! locked, until it ends.
//!
//! A repeated migration seldom gives the same answers, so it reserves at once and not after some
//! refusals. No result depends on that: its commit depends on these rows, and is refused if they
//! have changed.

use crate::attempts::Attempts;
use crate::limits::CLUSTER_TIMEOUT;
use crate::waiting::look;
use crate::{Tables, lock};
use sql_rows::limits::RESERVATIONS_LEVEL;
use sql_rows::{Reader, Span};
use sql_transactions::Route;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tasks::{Host, SharedHost};

impl Tables {
    /// Reserves the rows of all tables that a transaction has locked by now. A snapshot that is
    /// opened afterwards has their last commits. If the rows cannot be reserved, the transaction
    /// goes without.
    pub async fn reserve_tables(
        self: &Arc<Tables>,
        host: &SharedHost,
        attempts: &Attempts,
        spans: Vec<Span>,
    ) {
        if !host.cluster().is_ok_and(|core| core.feature_level() >= RESERVATIONS_LEVEL) {
            return;
        }
        attempts.is_used.store(true, Ordering::Relaxed);
        attempts.has_tables.store(true, Ordering::Relaxed);
        let give_up = host.now().after(CLUSTER_TIMEOUT);
        loop {
            let before = lock(&attempts.reserved).rows.set_tables(spans.clone());
            let Some(wait_reason) = self.send_wanted(host, attempts).await else { break };
            {
                // A group renews nothing as long as it refuses a part.
                let mut reserved = lock(&attempts.reserved);
                reserved.rows.set_tables(before);
                reserved.give_back();
            }
            self.send_less(host, attempts).await;
            if !self.pass(&**host, wait_reason, give_up).await {
                return;
            }
        }
        if let Err(why) = self.outlast_prepared(&**host, &spans).await {
            tracing::debug!("a locked table may still change: {why}");
        }
    }

    /// The transaction has ended.
    pub async fn release_tables(&self, host: &SharedHost, attempts: &Attempts) {
        attempts.has_tables.store(false, Ordering::Relaxed);
        {
            let mut reserved = lock(&attempts.reserved);
            reserved.rows.set_tables(Vec::new());
            reserved.give_back();
        }
        self.send_less(host, attempts).await;
    }

    /// Waits for transactions over several groups that were prepared before the reservation. They
    /// could commit later than a snapshot that is opened now.
    async fn outlast_prepared(&self, host: &dyn Host, spans: &[Span]) -> Result<(), String> {
        if self.routes().is_none_or(|routes| routes.groups().len() == 1) {
            return Ok(());
        }
        self.look_again(host).await?;
        let Some(routes) = self.routes() else { return Ok(()) };
        for (piece, route) in spans.iter().flat_map(|span| routes.cut(span)) {
            let Route::In(group) = route else { continue };
            // Transactions that only read there are still prepared, and are not waited for.
            let mut reserved_at = None;
            loop {
                let piece = piece.clone();
                let unresolved = move |reader: Reader| {
                    let at = reserved_at.unwrap_or(reader.clock());
                    Ok((at, reader.unresolved(&piece, at)?))
                };
                let (at, holder) = look(host, group, unresolved).await?;
                reserved_at = Some(at);
                let Some(holder) = holder else { break };
                self.outlast(host, group, holder).await?;
            }
        }
        Ok(())
    }
}
