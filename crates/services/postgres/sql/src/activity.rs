//! Activity: what the sessions of a node do, and what statements have cost.

use std::sync::Arc;

use transactions::Progress;

/// What one session does. Times are in microseconds since 1970.
#[derive(Clone, Debug)]
pub struct Activity {
    pub process_id: i32,
    pub user: String,
    pub database: String,
    pub application: String,
    /// Where the client is.
    pub client: Option<std::net::SocketAddr>,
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

impl Activity {
    /// Keeps what everybody may know.
    pub fn hide(&mut self) {
        self.text = Arc::from("<insufficient privilege>");
        (self.client, self.progress) = (None, None);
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
