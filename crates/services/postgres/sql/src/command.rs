//! Command: a parsed statement, or a request of the server that runs like one.

use sql_syntax::definition::Definition;
use sql_syntax::session::SessionStatement;
use sql_syntax::tree::{Query, Statement};

use crate::parser::is_readiness_update;

/// What a session runs: a statement of its client, or a request of the server.
#[derive(Debug)]
pub(crate) enum Command {
    Query(Box<Query>),
    Definition(Box<Definition>),
    Session(SessionStatement),
    /// See [`is_readiness_update`].
    ReadinessUpdate,
    CopyChangefeed(CopyStep),
    /// For the table with this number.
    ResetWitnesses(u32),
    Replication(Box<sql_replication::ReplicationCommand>),
    /// No statement at all, which the extended protocol allows.
    Empty,
}

impl Command {
    /// Whether the statement reads or writes rows, and so has a plan.
    pub(crate) fn is_planned(&self) -> bool {
        matches!(self, Self::Query(_) | Self::Session(SessionStatement::Call(_)))
    }

    /// Whether it has no plan of its own, but a query that may use the variables of a program.
    pub(crate) fn holds_query(&self) -> bool {
        match self {
            Self::Session(SessionStatement::Declare(_) | SessionStatement::Explain(_)) => true,
            Self::Definition(definition) => matches!(**definition, Definition::CreateTableAs(_)),
            _ => false,
        }
    }
}

impl From<Statement> for Command {
    fn from(statement: Statement) -> Self {
        match statement {
            Statement::Query(query) if is_readiness_update(&query) => Self::ReadinessUpdate,
            Statement::Query(query) => Self::Query(query),
            Statement::Definition(definition) => Self::Definition(definition),
            Statement::Session(statement) => Self::Session(*statement),
        }
    }
}

/// What the copier asks of a session.
#[derive(Clone, Debug)]
pub struct CopyStep {
    /// See [`outbox::PendingCopy::feed`].
    pub feed: u32,
    /// Why the feed's topic cannot be created, or takes no more records. The step only notes that.
    pub topic_problem: Option<String>,
}

impl Command {
    /// The `AS OF SYSTEM TIME` of a query, or of the one in COPY or EXPLAIN.
    pub(crate) fn as_of(&self) -> Option<&sql_syntax::tree::Expr> {
        use sql_syntax::session::{CopySource, SessionStatement};
        match self {
            Command::Query(query) => query.as_of(),
            Command::Session(SessionStatement::Copy(copy)) => match &copy.source {
                CopySource::Query(query) => query.as_of(),
                CopySource::Table { .. } => None,
            },
            Command::Session(SessionStatement::Explain(explain)) => match &explain.statement {
                Statement::Query(query) => query.as_of(),
                _ => None,
            },
            _ => None,
        }
    }
}
