//! Sequences: passes a session's requests on to their counters (`table_tasks`).

use super::SessionRunner;
use crate::client::{Client, Right};
use sql::Answer;
use sql_rows::Span;
use sql_transactions::{COUNTERS_LEVEL, RowSnapshot, SequenceAction, SequenceRequest};

impl SessionRunner {
    /// A session that may not write gets no numbers here, and is told why when it uses the row.
    pub(super) async fn count(
        &self,
        client: &mut impl Client,
        requests: &[SequenceRequest],
    ) -> Answer {
        let only_reads = requests.iter().all(|one| matches!(one.action, SequenceAction::Read));
        match only_reads || self.check_right(client, Right::Write).is_ok() {
            true => Answer::Sequences(self.tables.count(&self.host, requests).await),
            false => Answer::Done,
        }
    }

    /// A transaction that has locked a sequence counts on from its row. Once that is reserved, no
    /// counter can write it.
    pub(super) async fn write_back_sequences(&self, rows: &[Span]) {
        if self.snapshot.as_ref().is_some_and(|snapshot| snapshot.feature_level() >= COUNTERS_LEVEL)
        {
            self.tables.write_back_sequences(&self.host, rows).await;
        }
    }
}
