//! Statements about materialized views, domains and tables made of queries.

use sqlparser::ast::helpers::stmt_create_table::CreateTableBuilder;
use sqlparser::ast::{
    CreateView, DataType, Expr, Ident, ObjectName, ObjectNamePart, Query, SetExpr, Statement,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::changefeeds::ChangefeedStatement;
use super::collations::{CollationStatement, collated_type};
use super::indexes::{self, IndexChange};
use super::utility::{SequenceChange, Utility, parse_sequence_change, take_words};

type Parsing<T> = Result<T, ParserError>;

#[derive(Debug)]
pub(crate) enum ObjectChange {
    CreateMaterialized { create: Box<CreateView>, with_data: bool },
    Changefeed(ChangefeedStatement),
    Collation(CollationStatement),
    CreateDomain(Box<NewDomain>),
    AlterDomain { name: ObjectName, change: Box<DomainChange> },
    DropDomains { names: Vec<ObjectName>, if_exists: bool, cascade: bool },
    AlterIndex { name: ObjectName, if_exists: bool, change: IndexChange },
    AlterIdentity { table: ObjectName, column: Ident, changes: Vec<IdentityChange> },
}

#[derive(Debug)]
pub(crate) enum IdentityChange {
    Generated {
        always: bool,
    },
    /// RESTART, or SET with an option of the sequence.
    Sequence(Box<SequenceChange>),
    Drop {
        if_exists: bool,
    },
}

#[derive(Debug)]
pub(crate) struct NewDomain {
    pub(crate) name: ObjectName,
    pub(crate) base: DataType,
    pub(crate) default: Option<Expr>,
    pub(crate) not_null: bool,
    pub(crate) checks: Vec<NewCheck>,
}

#[derive(Debug)]
pub(crate) struct NewCheck {
    pub(crate) name: Option<Ident>,
    pub(crate) condition: Expr,
}

#[derive(Debug)]
pub(crate) enum DomainChange {
    SetDefault(Option<Expr>),
    SetNotNull(bool),
    Add { check: NewCheck, not_valid: bool },
    DropCheck { name: Ident, if_exists: bool },
    RenameCheck { name: Ident, new: Ident },
    Validate(Ident),
    Rename(Ident),
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    const MATERIALIZED: [&str; 3] = ["create", "materialized", "view"];
    let change = if take_words(parser, &MATERIALIZED) {
        MATERIALIZED.iter().for_each(|_| parser.prev_token());
        let Statement::CreateView(create) = parser.parse_statement()? else {
            return parser.expected("a materialized view", parser.peek_token());
        };
        let with_data = !take_words(parser, &["with", "no", "data"]);
        take_words(parser, &["with", "data"]);
        ObjectChange::CreateMaterialized { create: Box::new(create), with_data }
    } else if take_words(parser, &["create", "domain"]) {
        ObjectChange::CreateDomain(Box::new(parse_domain(parser)?))
    } else if take_words(parser, &["alter", "domain"]) {
        let name = parser.parse_object_name(false)?;
        ObjectChange::AlterDomain { name, change: Box::new(parse_domain_change(parser)?) }
    } else if take_words(parser, &["drop", "domain"]) {
        let if_exists = take_words(parser, &["if", "exists"]);
        let names = parser.parse_comma_separated(|parser| parser.parse_object_name(false))?;
        let cascade = take_words(parser, &["cascade"]);
        take_words(parser, &["restrict"]);
        ObjectChange::DropDomains { names, if_exists, cascade }
    } else if take_words(parser, &["alter", "index"]) {
        indexes::parse_alter(parser)?
    } else if let Some(change) = parser.maybe_parse(parse_identity)? {
        change
    } else {
        return Ok(None);
    };
    Ok(Some(Utility::Object(change)))
}

fn parse_identity(parser: &mut Parser<'_>) -> Parsing<ObjectChange> {
    parser.expect_keywords(&[Keyword::ALTER, Keyword::TABLE])?;
    take_words(parser, &["only"]);
    let table = parser.parse_object_name(false)?;
    parser.expect_keyword(Keyword::ALTER)?;
    take_words(parser, &["column"]);
    let column = parser.parse_identifier()?;
    let mut changes = Vec::new();
    while parser.peek_token_ref().token != Token::EOF {
        changes.push(if take_words(parser, &["drop", "identity"]) {
            IdentityChange::Drop { if_exists: take_words(parser, &["if", "exists"]) }
        } else if take_words(parser, &["set", "generated"]) {
            let always = take_words(parser, &["always"]);
            if !always && !take_words(parser, &["by", "default"]) {
                return parser.expected("ALWAYS or BY DEFAULT", parser.peek_token());
            }
            IdentityChange::Generated { always }
        } else {
            let is_restart = take_words(parser, &["restart"]);
            if is_restart {
                parser.prev_token();
            } else {
                parser.expect_keyword(Keyword::SET)?;
            }
            IdentityChange::Sequence(Box::new(parse_sequence_change(parser)?))
        });
    }
    Ok(ObjectChange::AlterIdentity { table, column, changes })
}

/// What a LIKE clause of CREATE TABLE is called among the columns.
pub(crate) const LIKE_COLUMN: &str = "(like)";

/// Makes `LIKE t INCLUDING ALL` a column whose type is the table, with the options as modifiers.
pub(super) fn spell_like(tokens: &mut Vec<TokenWithSpan>) {
    let is_word = |token: &TokenWithSpan, text: &str| {
        matches!(&token.token, Token::Word(word)
            if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(text))
    };
    let is_create = tokens.first().is_some_and(|token| is_word(token, "create"));
    if !is_create || !tokens.iter().take(6).any(|token| is_word(token, "table")) {
        return;
    }
    let mut at = 1;
    while at < tokens.len() {
        let begins = matches!(tokens[at - 1].token, Token::LParen | Token::Comma);
        if !begins || !is_word(&tokens[at], "like") {
            at += 1;
            continue;
        }
        let span = tokens[at].span;
        let spanned = |token| TokenWithSpan { token, span };
        tokens[at] = spanned(Token::make_word(LIKE_COLUMN, Some('"')));
        at += 1;
        while let Some(TokenWithSpan { token: Token::Word(word), .. }) = tokens.get_mut(at) {
            if word.quote_style.is_none() {
                // So that it is no type that the parser knows.
                *word = match Token::make_word(&word.value.to_lowercase(), Some('"')) {
                    Token::Word(quoted) => quoted,
                    _ => return,
                };
            }
            at += 1;
            match tokens.get(at).map(|token| &token.token) {
                Some(Token::Period) => at += 1,
                _ => break,
            }
        }
        let mut options = Vec::new();
        while let [how, what, ..] = &tokens[at..]
            && (is_word(how, "including") || is_word(how, "excluding"))
        {
            let option = format!("{how} {what}").to_lowercase();
            options.push(spanned(Token::SingleQuotedString(option)));
            tokens.drain(at..at + 2);
        }
        if !options.is_empty() {
            options.insert(0, spanned(Token::LParen));
            options.push(spanned(Token::RParen));
        }
        let added = options.len();
        tokens.splice(at..at, options);
        at += added;
    }
}

fn parse_domain(parser: &mut Parser<'_>) -> Parsing<NewDomain> {
    let name = parser.parse_object_name(false)?;
    take_words(parser, &["as"]);
    let mut base = parser.parse_data_type()?;
    let (mut default, mut not_null, mut checks) = (None, false, Vec::new());
    while parser.peek_token_ref().token != Token::EOF {
        if take_words(parser, &["collate"]) {
            base = collated_type(&base, Some(&parser.parse_object_name(false)?));
        } else if take_words(parser, &["default"]) {
            default = Some(match parser.parse_expr()? {
                Expr::Collate { expr, collation } => {
                    base = collated_type(&base, Some(&collation));
                    *expr
                }
                value => value,
            });
        } else {
            let name = parse_constraint_name(parser)?;
            if take_words(parser, &["not", "null"]) {
                not_null = true;
            } else if !take_words(parser, &["null"]) {
                checks.push(parse_check(parser, name)?);
            }
        }
    }
    Ok(NewDomain { name, base, default, not_null, checks })
}

fn parse_constraint_name(parser: &mut Parser<'_>) -> Parsing<Option<Ident>> {
    match take_words(parser, &["constraint"]) {
        true => parser.parse_identifier().map(Some),
        false => Ok(None),
    }
}

fn parse_check(parser: &mut Parser<'_>, name: Option<Ident>) -> Parsing<NewCheck> {
    parser.expect_keyword(Keyword::CHECK)?;
    parser.expect_token(&Token::LParen)?;
    let condition = parser.parse_expr()?;
    parser.expect_token(&Token::RParen)?;
    Ok(NewCheck { name, condition })
}

fn parse_domain_change(parser: &mut Parser<'_>) -> Parsing<DomainChange> {
    Ok(if take_words(parser, &["set", "default"]) {
        DomainChange::SetDefault(Some(parser.parse_expr()?))
    } else if take_words(parser, &["drop", "default"]) {
        DomainChange::SetDefault(None)
    } else if take_words(parser, &["set", "not", "null"]) {
        DomainChange::SetNotNull(true)
    } else if take_words(parser, &["drop", "not", "null"]) {
        DomainChange::SetNotNull(false)
    } else if take_words(parser, &["add"]) {
        let name = parse_constraint_name(parser)?;
        let check = parse_check(parser, name)?;
        DomainChange::Add { check, not_valid: take_words(parser, &["not", "valid"]) }
    } else if take_words(parser, &["drop", "constraint"]) {
        let if_exists = take_words(parser, &["if", "exists"]);
        let name = parser.parse_identifier()?;
        let _ = take_words(parser, &["cascade"]) || take_words(parser, &["restrict"]);
        DomainChange::DropCheck { name, if_exists }
    } else if take_words(parser, &["rename", "constraint"]) {
        let name = parser.parse_identifier()?;
        parser.expect_keyword(Keyword::TO)?;
        DomainChange::RenameCheck { name, new: parser.parse_identifier()? }
    } else if take_words(parser, &["validate", "constraint"]) {
        DomainChange::Validate(parser.parse_identifier()?)
    } else if take_words(parser, &["rename", "to"]) {
        DomainChange::Rename(parser.parse_identifier()?)
    } else {
        return parser.expected("a change of a domain", parser.peek_token());
    })
}

/// `SELECT … INTO t` makes a table, as CREATE TABLE AS does.
pub(super) fn with_new_table(statement: Statement) -> Statement {
    let Statement::Query(mut query) = statement else { return statement };
    match take_into(&mut query) {
        Some((name, is_temporary)) => {
            let create = CreateTableBuilder::new(name).temporary(is_temporary);
            Statement::CreateTable(create.query(Some(query)).build())
        }
        None => Statement::Query(query),
    }
}

fn take_into(query: &mut Query) -> Option<(ObjectName, bool)> {
    let SetExpr::Select(select) = &mut *query.body else { return None };
    let parts = match &select.into.as_ref()?.targets[..] {
        [Expr::Identifier(name)] => vec![name.clone()],
        [Expr::CompoundIdentifier(names)] => names.clone(),
        _ => return None,
    };
    let into = select.into.take()?;
    let parts = parts.into_iter().map(ObjectNamePart::Identifier);
    Some((ObjectName(parts.collect()), into.temporary))
}
