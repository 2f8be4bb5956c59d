//! CREATE, ALTER and DROP POLICY.

use sqlparser::ast::Expr;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Token;

use super::{
    AccessChange, Parsing, RoleName, Tagged, expect_words, parse_name, parse_optional_text,
    parse_roles, take_cascade, take_words,
};
use crate::access::PolicyCommand;

#[derive(Debug)]
pub(crate) enum PolicyChange {
    Create { command: PolicyCommand, is_permissive: bool, clauses: PolicyClauses },
    Alter(PolicyClauses),
    Rename(String),
    Comment(Option<String>),
    Drop { if_exists: bool },
}

#[derive(Debug)]
pub(crate) struct PolicyClauses {
    pub(crate) roles: Option<Vec<RoleName>>,
    pub(crate) using: Option<Expr>,
    pub(crate) check: Option<Expr>,
}

pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Tagged>> {
    const STARTS: [(&[&str], &str); 4] = [
        (&["create", "policy"], "CREATE POLICY"),
        (&["alter", "policy"], "ALTER POLICY"),
        (&["drop", "policy"], "DROP POLICY"),
        (&["comment", "on", "policy"], "COMMENT"),
    ];
    let Some((words, tag)) = STARTS.into_iter().find(|(words, _)| take_words(parser, words)) else {
        return Ok(None);
    };
    let if_exists = words[0] == "drop" && take_words(parser, &["if", "exists"]);
    let name = parse_name(parser)?;
    expect_words(parser, &["on"])?;
    let table = parser.parse_object_name(false)?;
    let change = Box::new(match words[0] {
        "create" => {
            let is_permissive = take_words(parser, &["as", "permissive"])
                || !take_words(parser, &["as", "restrictive"]);
            let command = take_command(parser);
            PolicyChange::Create { command, is_permissive, clauses: parse_clauses(parser)? }
        }
        "alter" if take_words(parser, &["rename", "to"]) => {
            PolicyChange::Rename(parse_name(parser)?)
        }
        "alter" => PolicyChange::Alter(parse_clauses(parser)?),
        "drop" => {
            take_cascade(parser);
            PolicyChange::Drop { if_exists }
        }
        _ => {
            expect_words(parser, &["is"])?;
            PolicyChange::Comment(parse_optional_text(parser)?)
        }
    });
    Ok(Some((tag, AccessChange::Policy { name, table, change })))
}

fn take_command(parser: &mut Parser<'_>) -> PolicyCommand {
    let commands = [
        ("all", PolicyCommand::All),
        ("select", PolicyCommand::Select),
        ("insert", PolicyCommand::Insert),
        ("update", PolicyCommand::Update),
        ("delete", PolicyCommand::Delete),
    ];
    let found = commands.into_iter().find(|(word, _)| take_words(parser, &["for", word]));
    found.map_or(PolicyCommand::All, |(_, command)| command)
}

fn parse_clauses(parser: &mut Parser<'_>) -> Parsing<PolicyClauses> {
    let roles = take_words(parser, &["to"]).then(|| parse_roles(parser)).transpose()?;
    let using = parse_condition(parser, &["using"])?;
    Ok(PolicyClauses { roles, using, check: parse_condition(parser, &["with", "check"])? })
}

fn parse_condition(parser: &mut Parser<'_>, words: &[&str]) -> Parsing<Option<Expr>> {
    if !take_words(parser, words) {
        return Ok(None);
    }
    parser.expect_token(&Token::LParen)?;
    let condition = parser.parse_expr()?;
    parser.expect_token(&Token::RParen)?;
    Ok(Some(condition))
}
