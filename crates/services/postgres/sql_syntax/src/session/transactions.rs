//! BEGIN, COMMIT, ROLLBACK, savepoints and LOCK.

use super::{SessionStatement, take_before_name};
use crate::tree::{Expr, Ident, Relation};
use crate::{Parser, Result};

#[derive(Clone, Debug)]
pub enum TransactionStatement {
    Begin {
        modes: Vec<TransactionMode>,
        tag: &'static str,
    },
    Commit {
        chain: bool,
    },
    Rollback {
        chain: bool,
    },
    /// PREPARE TRANSACTION, with the name that it gives.
    Prepare(String),
    FinishPrepared {
        gid: String,
        commits: bool,
    },
    Savepoint(Ident),
    Release(Ident),
    RollbackTo(Ident),
    SetModes(Vec<TransactionMode>),
    SetSnapshot(String),
}

#[derive(Clone, Debug, PartialEq)]
pub enum TransactionMode {
    /// `AS OF SYSTEM TIME`.
    AsOf(Box<Expr>),
    Isolation(IsolationLevel),
    ReadOnly,
    ReadWrite,
    Deferrable,
    NotDeferrable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsolationLevel {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    Serializable,
}

impl IsolationLevel {
    /// Its value in `transaction_isolation`.
    pub fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read uncommitted",
            Self::ReadCommitted => "read committed",
            Self::RepeatableRead => "repeatable read",
            Self::Serializable => "serializable",
        }
    }
}

#[derive(Clone, Debug)]
pub struct Lock {
    pub tables: Vec<Relation>,
    pub mode: LockMode,
    pub nowait: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockMode {
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
}

pub(super) fn control(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    let first = parser.advance().word();
    if matches!(first, "commit" | "rollback") && parser.take("prepared") {
        let (gid, commits) = (parser.string()?, first == "commit");
        return Ok(SessionStatement::Transaction(TransactionStatement::FinishPrepared {
            gid,
            commits,
        }));
    }
    if !matches!(first, "start" | "savepoint" | "release") {
        parser.take_any(&["work", "transaction"]);
    }
    Ok(SessionStatement::Transaction(match first {
        "begin" => TransactionStatement::Begin { modes: optional_modes(parser)?, tag: "BEGIN" },
        "start" => {
            parser.expect("transaction")?;
            TransactionStatement::Begin { modes: optional_modes(parser)?, tag: "START TRANSACTION" }
        }
        "savepoint" => TransactionStatement::Savepoint(parser.ident()?),
        "release" => TransactionStatement::Release(savepoint(parser)?),
        "commit" | "end" => TransactionStatement::Commit { chain: chain(parser)? },
        "rollback" if parser.take("to") => TransactionStatement::RollbackTo(savepoint(parser)?),
        _ => TransactionStatement::Rollback { chain: chain(parser)? },
    }))
}

fn savepoint(parser: &mut Parser<'_>) -> Result<Ident> {
    take_before_name(parser, &["savepoint"]);
    parser.ident()
}

fn chain(parser: &mut Parser<'_>) -> Result<bool> {
    if !parser.take("and") {
        return Ok(false);
    }
    let chains = !parser.take("no");
    parser.expect("chain").map(|()| chains)
}

fn optional_modes(parser: &mut Parser<'_>) -> Result<Vec<TransactionMode>> {
    if parser.at_end() { Ok(Vec::new()) } else { modes(parser) }
}

/// One or more, with or without commas.
pub(super) fn modes(parser: &mut Parser<'_>) -> Result<Vec<TransactionMode>> {
    let mut modes = Vec::new();
    loop {
        let first = match parser.at_as_of() {
            true => "as",
            false => parser.expect_any(&["isolation", "read", "deferrable", "not"])?,
        };
        match first {
            "as" => modes.extend(parser.as_of()?.map(TransactionMode::AsOf)),
            "isolation" => modes.push(TransactionMode::Isolation(isolation_level(parser)?)),
            "read" if parser.take("only") => modes.push(TransactionMode::ReadOnly),
            "read" => modes.push(parser.expect("write").map(|()| TransactionMode::ReadWrite)?),
            "not" => {
                modes.push(parser.expect("deferrable").map(|()| TransactionMode::NotDeferrable)?)
            }
            _ => modes.push(TransactionMode::Deferrable),
        }
        if !parser.take(",") && parser.at_end() {
            return Ok(modes);
        }
    }
}

fn isolation_level(parser: &mut Parser<'_>) -> Result<IsolationLevel> {
    parser.expect("level")?;
    match parser.expect_any(&["serializable", "repeatable", "read"])? {
        "serializable" => Ok(IsolationLevel::Serializable),
        "repeatable" => parser.expect("read").map(|()| IsolationLevel::RepeatableRead),
        _ if parser.take("committed") => Ok(IsolationLevel::ReadCommitted),
        _ => parser.expect("uncommitted").map(|()| IsolationLevel::ReadUncommitted),
    }
}

pub(super) fn lock(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    parser.take("table");
    let tables = parser.list(Parser::relation)?;
    let mode = parser.after("in", lock_mode)?.unwrap_or(LockMode::AccessExclusive);
    Ok(SessionStatement::Lock(Lock { tables, mode, nowait: parser.take("nowait") }))
}

fn lock_mode(parser: &mut Parser<'_>) -> Result<LockMode> {
    let mode = match parser.expect_any(&["access", "row", "share", "exclusive"])? {
        "access" if parser.take("share") => LockMode::AccessShare,
        "access" => parser.expect("exclusive").map(|()| LockMode::AccessExclusive)?,
        "row" if parser.take("share") => LockMode::RowShare,
        "row" => parser.expect("exclusive").map(|()| LockMode::RowExclusive)?,
        "share" if parser.take("update") => {
            parser.expect("exclusive").map(|()| LockMode::ShareUpdateExclusive)?
        }
        "share" if parser.take("row") => {
            parser.expect("exclusive").map(|()| LockMode::ShareRowExclusive)?
        }
        "share" => LockMode::Share,
        _ => LockMode::Exclusive,
    };
    parser.expect("mode").map(|()| mode)
}
