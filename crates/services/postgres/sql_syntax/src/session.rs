//! Session statements: transactions, settings, prepared statements, cursors, COPY and the other
//! commands that are neither queries nor definitions.

mod copy;
mod cursors;
mod settings;
mod transactions;

pub use self::copy::{Copy, CopyFormat, CopyOptions, CopySource};
pub use self::cursors::{Declare, Motion};
pub(crate) use self::settings::{reset, setting};
pub use self::transactions::{
    IsolationLevel, Lock, LockMode, TransactionMode, TransactionStatement,
};
use crate::definition::SettingChange;
use crate::tree::{Call, Expr, Ident, Name, Statement, TypeName};
use crate::{Parser, Result};

#[derive(Clone, Debug)]
pub enum SessionStatement {
    Transaction(TransactionStatement),
    /// SET and RESET. `SET ROLE` and the other special forms have the names of their settings.
    Set {
        change: SettingChange,
        is_local: bool,
        tag: &'static str,
    },
    /// SET TIME ZONE with a number of hours or an interval.
    SetZoneOffset {
        offset: Box<Expr>,
        is_local: bool,
    },
    /// SET SESSION CHARACTERISTICS.
    SetDefaultModes(Vec<TransactionMode>),
    /// No names are ALL.
    SetConstraints {
        names: Vec<Name>,
        deferred: bool,
    },
    /// `None` is ALL.
    Show(Option<String>),
    Discard(Discarded),
    Prepare {
        name: Ident,
        types: Vec<TypeName>,
        statement: Statement,
    },
    Execute {
        name: Ident,
        parameters: Vec<Expr>,
    },
    /// `None` is ALL.
    Deallocate(Option<Ident>),
    Declare(Declare),
    /// FETCH, or MOVE.
    Fetch {
        cursor: Ident,
        motion: Motion,
        moves: bool,
    },
    /// `None` is ALL.
    Close(Option<Ident>),
    Copy(Box<Copy>),
    Explain(Explain),
    Listen(Ident),
    /// `None` is `*`.
    Unlisten(Option<Ident>),
    Notify {
        channel: Ident,
        payload: String,
    },
    Lock(Lock),
    Call(Box<Call>),
    Do {
        language: String,
        body: String,
    },
    /// VACUUM, ANALYZE, CLUSTER and CHECKPOINT. Their options are dropped.
    Maintenance {
        tag: &'static str,
        tables: Vec<Name>,
    },
    /// Valid in PostgreSQL, and not implemented. Holds the feature's name.
    Unsupported(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discarded {
    All,
    Plans,
    Sequences,
    Temporary,
}

#[derive(Clone, Debug)]
pub struct Explain {
    /// Names and values in lower case. An option without a value is `true`.
    pub options: Vec<(String, String)>,
    pub statement: Statement,
}

/// `None` if the next word begins no session statement.
pub(crate) fn parse(parser: &mut Parser<'_>) -> Result<Option<SessionStatement>> {
    let rule: fn(&mut Parser<'_>) -> Result<SessionStatement> = match parser.word() {
        "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint" | "release" => {
            transactions::control
        }
        "lock" => transactions::lock,
        "set" => settings::set,
        "reset" => settings::reset_statement,
        "show" => settings::show,
        "discard" => discard,
        "prepare" => prepare,
        "execute" => execute,
        "deallocate" => deallocate,
        "declare" => cursors::declare,
        "fetch" | "move" => cursors::fetch,
        "close" => cursors::close,
        "copy" => copy::copy,
        "explain" => explain,
        "listen" | "unlisten" | "notify" => channel_statement,
        "call" => call,
        "do" => block,
        "vacuum" | "analyze" | "analyse" => vacuum,
        "cluster" => cluster,
        "checkpoint" => checkpoint,
        "load" => load,
        _ => return Ok(None),
    };
    rule(parser).map(Some)
}

fn discard(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let what = parser.expect_any(&["all", "plans", "sequences", "temp", "temporary"])?;
    Ok(SessionStatement::Discard(match what {
        "all" => Discarded::All,
        "plans" => Discarded::Plans,
        "sequences" => Discarded::Sequences,
        _ => Discarded::Temporary,
    }))
}

fn prepare(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let name = parser.ident()?;
    if name.value == "transaction" && parser.at_string() {
        return Ok(SessionStatement::Transaction(TransactionStatement::Prepare(parser.string()?)));
    }
    let types = if parser.at("(") { parser.enclosed_list(Parser::type_name)? } else { Vec::new() };
    parser.expect("as")?;
    if !at_query_or_write(parser) {
        return Err(parser.unexpected());
    }
    Ok(SessionStatement::Prepare { name, types, statement: parser.statement()? })
}

fn at_query_or_write(parser: &Parser<'_>) -> bool {
    parser.at_query() || parser.at_write() || parser.at("(")
}

fn execute(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let name = parser.ident()?;
    let parameters =
        if parser.at("(") { parser.enclosed_list(Parser::expression)? } else { Vec::new() };
    Ok(SessionStatement::Execute { name, parameters })
}

fn deallocate(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    take_before_name(parser, &["prepare"]);
    name_unless(parser, "all").map(SessionStatement::Deallocate)
}

/// Consumes one of the words, unless it is the last one of the statement, and so a name.
fn take_before_name(parser: &mut Parser<'_>, words: &[&'static str]) -> Option<&'static str> {
    let mark = parser.mark();
    let word = parser.take_any(words)?;
    if parser.at_end() {
        parser.rewind(mark);
        return None;
    }
    Some(word)
}

fn name_unless(parser: &mut Parser<'_>, everything: &str) -> Result<Option<Ident>> {
    if parser.take(everything) { Ok(None) } else { parser.ident().map(Some) }
}

fn explain(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let has_list = parser.at("(")
        && !matches!(parser.word_at(1), "(" | "select" | "values" | "table" | "with");
    let mut options = Vec::new();
    if has_list {
        options = parser.enclosed_list(option)?;
    } else {
        if parser.take_any(&["analyze", "analyse"]).is_some() {
            options.push(("analyze".to_owned(), "true".to_owned()));
        }
        parser.take("verbose");
    }
    if !at_query_or_write(parser)
        && !matches!(parser.word(), "execute" | "declare" | "create" | "refresh")
    {
        return Err(parser.unexpected());
    }
    Ok(SessionStatement::Explain(Explain { options, statement: parser.statement()? }))
}

/// `name [value]` in the list of EXPLAIN or VACUUM.
fn option(parser: &mut Parser<'_>) -> Result<(String, String)> {
    let name = match parser.take_any(&["analyze", "analyse"]) {
        Some(_) => "analyze".to_owned(),
        None => parser.non_reserved()?.value,
    };
    Ok((name, option_value(parser)?))
}

/// In lower case; `true` if the option has none.
fn option_value(parser: &mut Parser<'_>) -> Result<String> {
    match parser.word() {
        "," | ")" => Ok("true".to_owned()),
        _ => Ok(settings::value(parser)?.to_lowercase()),
    }
}

fn channel_statement(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    Ok(match parser.advance().word() {
        "listen" => SessionStatement::Listen(parser.ident()?),
        "unlisten" => SessionStatement::Unlisten(name_unless(parser, "*")?),
        _ => {
            let channel = parser.ident()?;
            let payload = parser.after(",", Parser::string)?.unwrap_or_default();
            SessionStatement::Notify { channel, payload }
        }
    })
}

fn call(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    Ok(SessionStatement::Call(Box::new(parser.call()?)))
}

fn block(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    let (mut language, mut body) = (None, None);
    loop {
        let start = parser.peek().span;
        let earlier = match parser.take("language") {
            true => language.replace(settings::word_or_string(parser)?.to_lowercase()),
            false => body.replace(parser.string()?),
        };
        if earlier.is_some() {
            return Err(parser.error("42601", "conflicting or redundant options", start));
        }
        if parser.at_end() {
            break;
        }
    }
    let no_body = || crate::SyntaxError::new("42601", "no inline code specified", None);
    let body = body.ok_or_else(no_body)?;
    Ok(SessionStatement::Do { language: language.unwrap_or_else(|| "plpgsql".to_owned()), body })
}

fn vacuum(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    let tag = if parser.advance().word() == "vacuum" { "VACUUM" } else { "ANALYZE" };
    skip_options(parser, &["full", "freeze", "verbose", "analyze", "analyse"])?;
    let table = |parser: &mut Parser<'_>| {
        let name = parser.relation()?.name;
        parser.optional_columns().map(|_| name)
    };
    let tables = if parser.at_end() { Vec::new() } else { parser.list(table)? };
    Ok(SessionStatement::Maintenance { tag, tables })
}

fn cluster(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    skip_options(parser, &["verbose"])?;
    let mut tables = Vec::new();
    if !parser.at_end() {
        // The old form names the index first.
        let first = parser.name()?;
        tables.push(parser.after("on", Parser::name)?.unwrap_or(first));
        parser.after("using", Parser::ident)?;
    }
    Ok(SessionStatement::Maintenance { tag: "CLUSTER", tables })
}

/// A list in parentheses, or any of the words.
fn skip_options(parser: &mut Parser<'_>, words: &[&'static str]) -> Result<()> {
    if parser.at("(") {
        return parser.enclosed_list(option).map(drop);
    }
    while parser.take_any(words).is_some() {}
    Ok(())
}

fn checkpoint(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    Ok(SessionStatement::Maintenance { tag: "CHECKPOINT", tables: Vec::new() })
}

fn load(parser: &mut Parser<'_>) -> Result<SessionStatement> {
    parser.advance();
    parser.string().map(|_| SessionStatement::Unsupported("LOAD"))
}
