//! Activity: what the sessions do, who waits for whom, and what statements have cost.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_transactions::{LockName, Progress, SessionLock, locks_overlap};

/// What one session does. Times are in microseconds since 1970.
#[derive(Clone, Debug)]
pub struct Activity {
    pub process_id: i32,
    /// Names it as the owner of locks.
    pub number: u64,
    pub user: String,
    pub database: String,
    pub application: String,
    /// Where the client is.
    pub client: Option<std::net::SocketAddr>,
    pub encryption: Encryption,
    pub connected_at: i64,
    /// `None` outside a transaction.
    pub transaction_since: Option<i64>,
    /// When the running or last statement began.
    pub statement_since: Option<i64>,
    pub changed_at: i64,
    /// `active`, `idle` and others.
    pub state: &'static str,
    /// Another session holds a lock that this one needs.
    pub waits: bool,
    /// The beginning of the running or last statement.
    pub text: Arc<str>,
    /// `None` if it is hidden.
    pub progress: Option<Arc<Progress>>,
}

/// What protects the connection of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// It is hidden, or its node runs a version that does not tell.
    Unknown,
    Plain,
    Tls(Arc<TlsDetails>),
}

/// The columns of `pg_stat_ssl`. The last three are empty without a client certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsDetails {
    pub version: String,
    pub cipher: String,
    pub bits: u32,
    pub client_dn: String,
    /// In decimal.
    pub client_serial: String,
    pub issuer_dn: String,
}

/// The sessions of all nodes.
#[derive(Clone, Debug, Default)]
pub struct ClusterActivity {
    pub sessions: Vec<Activity>,
    /// All that sessions wait for. Of the row locks that they hold, only those.
    pub locks: Vec<SessionLock>,
    /// Names of the nodes whose sessions are missing.
    pub silent_nodes: Vec<String>,
}

impl ClusterActivity {
    /// The process ids of the sessions that hold what this one waits for. If none does, those that
    /// come first: they want it alone, or among many rows.
    #[must_use]
    pub fn blockers(&self, session: u64) -> Vec<i32> {
        let mut blockers = BTreeSet::new();
        for wanted in self.locks.iter().filter(|lock| lock.session == session && !lock.is_granted) {
            let competitors = self.locks.iter().filter(|lock| {
                lock.key == wanted.key
                    && lock.session != session
                    && (lock.is_exclusive || wanted.is_exclusive)
            });
            let is_held = competitors.clone().any(|lock| lock.is_granted);
            let ahead =
                competitors.filter(|lock| lock.is_granted || (!is_held && !wanted.is_exclusive));
            blockers.extend(ahead.map(|lock| lock.session));
            if blockers.is_empty() {
                blockers.extend(self.waiting_sets(wanted));
            }
        }
        if blockers.is_empty() {
            return Vec::new();
        }
        let sessions = self.sessions.iter().filter(|one| blockers.contains(&one.number));
        sessions.map(|one| one.process_id).collect()
    }

    /// The other sessions that wait for a set with this lock's row.
    fn waiting_sets(&self, wanted: &SessionLock) -> impl Iterator<Item = u64> {
        let is_ahead = move |lock: &&SessionLock| {
            !lock.is_granted
                && lock.session != wanted.session
                && (lock.is_exclusive || wanted.is_exclusive)
                && matches!(LockName::of(&lock.key), LockName::Rows(_))
                && locks_overlap(&lock.key, &wanted.key)
        };
        self.locks.iter().filter(is_ahead).map(|lock| lock.session)
    }
}

impl Activity {
    /// Keeps what everybody may know.
    pub fn hide(&mut self) {
        self.text = Arc::from("<insufficient privilege>");
        (self.client, self.encryption, self.progress) = (None, Encryption::Unknown, None);
    }

    /// Cuts the text off before the password of a role, which opens all protocols.
    #[must_use]
    pub fn without_password(mut self) -> Self {
        let text = self.text.to_ascii_lowercase();
        if let Some((before, _)) = text.split_once("password")
            && ["create", "alter"].iter().any(|word| text.contains(word))
            && text.split_whitespace().any(|word| matches!(word, "role" | "user" | "group"))
        {
            self.text = format!("{}password <hidden>", &self.text[..before.len()]).into();
        }
        self
    }
}

/// What all calls of one statement have cost. Their literals do not count.
#[derive(Clone, Debug)]
pub struct StatementCost {
    pub text: Arc<str>,
    pub calls: u64,
    pub failed: u64,
    pub millis: f64,
    pub longest_millis: f64,
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use sql_transactions::{RowParts, RowSet};

    use super::*;

    #[test]
    fn a_writer_names_the_large_statement_that_it_waits_behind() {
        let rows = RowSet { parts: RowParts::Row, first: b"tbl1a", last: b"tbl1m", hashes: &[] };
        let wanted =
            |session, key| SessionLock { session, key, is_exclusive: true, is_granted: false };
        let [inside, outside] = [b"tbl1c", b"tbl1z"].map(|row| wanted(2, Bytes::from_static(row)));
        let locks = vec![wanted(1, LockName::Rows(rows).key()), inside.clone()];
        let activity = ClusterActivity { locks, ..ClusterActivity::default() };
        assert_eq!(Vec::from_iter(activity.waiting_sets(&inside)), [1]);
        assert_eq!(activity.waiting_sets(&outside).count(), 0);
    }
}
