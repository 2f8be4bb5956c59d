//! What follows a statement: its AFTER triggers, and the tables of changed rows that they may read.

use std::collections::BTreeMap;
use std::sync::Arc;

use sql_types::value::datum::Row;

use super::triggers::QueuedTrigger;
use crate::catalog::TriggerEvent;

/// By table and event.
pub(super) type ChangedRows = BTreeMap<(u32, TriggerEvent), Images>;

/// Rows as they were before the statement, and after it.
#[derive(Clone, Debug, Default)]
pub(super) struct Images {
    pub(super) old: Arc<Vec<Row>>,
    pub(super) new: Arc<Vec<Row>>,
}

/// AFTER triggers that fire when the statement ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct AfterTriggers {
    pub(super) queue: Vec<QueuedTrigger>,
    /// Only for tables with triggers that name them.
    pub(super) changed: ChangedRows,
}

/// A place to go back to.
#[derive(Debug, Default)]
pub(crate) struct AfterMark {
    queued: usize,
    changed: Vec<((u32, TriggerEvent), usize, usize)>,
}

impl AfterTriggers {
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(crate) fn mark(&self) -> AfterMark {
        let changed = self.changed.iter();
        let changed = changed.map(|(place, rows)| (*place, rows.old.len(), rows.new.len()));
        AfterMark { queued: self.queue.len(), changed: changed.collect() }
    }

    pub(crate) fn go_back_to(&mut self, mark: &AfterMark) {
        self.queue.truncate(mark.queued);
        for (place, rows) in &mut self.changed {
            let known = mark.changed.iter().find(|(other, ..)| other == place);
            let (old, new) = known.map_or((0, 0), |(_, old, new)| (*old, *new));
            Arc::make_mut(&mut rows.old).truncate(old);
            Arc::make_mut(&mut rows.new).truncate(new);
        }
    }

    pub(super) fn keep(
        &mut self,
        table: u32,
        event: TriggerEvent,
        old: Option<Row>,
        new: Option<Row>,
    ) {
        let rows = self.changed.entry((table, event)).or_default();
        Arc::make_mut(&mut rows.old).extend(old);
        Arc::make_mut(&mut rows.new).extend(new);
    }
}
