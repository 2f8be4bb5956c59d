//! Statements about functions, procedures and triggers, and those that run programs.

use sqlparser::ast::{DataType, Expr, Ident, ObjectName, Value};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use super::collations::parse_type;
use super::utility::{Utility, take_words};
use crate::catalog::Deferral;
use crate::catalog::routine::{Mode, TriggerEvent, Volatility};
use crate::catalog::stored_text::printed;

type Parsing<T> = Result<T, ParserError>;

#[derive(Debug)]
pub(crate) struct CreateRoutine {
    pub(crate) name: ObjectName,
    pub(crate) replaces: bool,
    pub(crate) is_procedure: bool,
    pub(crate) parameters: Vec<NewParameter>,
    /// `None` if OUT parameters tell it, or if it is a procedure.
    pub(crate) returns: Option<DataType>,
    pub(crate) returns_set: bool,
    pub(crate) language: Option<String>,
    pub(crate) body: Option<String>,
    pub(crate) options: Vec<RoutineOption>,
}

#[derive(Debug)]
pub(crate) struct NewParameter {
    pub(crate) name: Option<Ident>,
    pub(crate) mode: Mode,
    pub(crate) data_type: DataType,
    pub(crate) default: Option<Expr>,
    pub(crate) is_variadic: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum RoutineOption {
    Volatility(Volatility),
    Strict(bool),
    SecurityDefiner(bool),
    Leakproof(bool),
    Parallel(char),
    Cost(f64),
    Rows(f64),
    /// Without a value, the function no longer changes the setting.
    Set(String, Option<String>),
    SetFromCurrent(String),
    ResetAll,
}

/// A function as DROP and ALTER name it. Without types, there must be only one.
#[derive(Debug)]
pub(crate) struct Signature {
    pub(crate) name: ObjectName,
    pub(crate) types: Option<Vec<DataType>>,
}

/// What DROP FUNCTION, DROP PROCEDURE and their like are about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoutineKind {
    Function,
    Procedure,
    Any,
}

#[derive(Debug)]
pub(crate) enum RoutineChange {
    Rename(Ident),
    SetSchema(Ident),
    Options(Vec<RoutineOption>),
}

#[derive(Debug)]
pub(crate) struct CreateTrigger {
    pub(crate) name: Ident,
    pub(crate) replaces: bool,
    pub(crate) is_before: bool,
    pub(crate) is_instead: bool,
    pub(crate) events: Vec<TriggerEvent>,
    pub(crate) columns: Vec<Ident>,
    pub(crate) table: ObjectName,
    pub(crate) per_row: bool,
    pub(crate) condition: Option<Expr>,
    pub(crate) function: ObjectName,
    pub(crate) arguments: Vec<String>,
    pub(crate) old_table: Option<Ident>,
    pub(crate) new_table: Option<Ident>,
    /// Of a constraint trigger: when it fires, and the table after FROM.
    pub(crate) deferral: Option<Deferral>,
    pub(crate) referenced: Option<ObjectName>,
}

#[derive(Debug)]
pub(crate) enum Program {
    Create(Box<CreateRoutine>),
    Drop {
        kind: RoutineKind,
        routines: Vec<Signature>,
        if_exists: bool,
        cascade: bool,
    },
    Alter {
        kind: RoutineKind,
        routine: Signature,
        change: RoutineChange,
    },
    CreateTrigger(Box<CreateTrigger>),
    DropTrigger {
        name: Ident,
        table: ObjectName,
        if_exists: bool,
    },
    RenameTrigger {
        name: Ident,
        table: ObjectName,
        new: Ident,
    },
    /// Language and text.
    Do {
        language: String,
        body: String,
    },
    Comment {
        object: Commented,
        comment: Option<String>,
    },
    AlterComposite {
        name: ObjectName,
        changes: Vec<AttributeChange>,
    },
}

/// What COMMENT is about, if `sqlparser` does not read it.
#[derive(Debug)]
pub(crate) enum Commented {
    Routine(RoutineKind, Signature),
    Trigger { name: Ident, table: ObjectName },
}

/// A change of a field of a composite type.
#[derive(Debug)]
pub(crate) enum AttributeChange {
    Add(Ident, DataType),
    Drop { name: Ident, if_exists: bool },
    Alter(Ident, DataType),
    Rename(Ident, Ident),
}

/// `None` leaves the statement to others.
pub(super) fn parse(parser: &mut Parser<'_>) -> Parsing<Option<Utility>> {
    let program = if take_words(parser, &["do"]) {
        parse_do(parser)?
    } else if take_words(parser, &["drop", "trigger"]) {
        let if_exists = take_words(parser, &["if", "exists"]);
        let name = parser.parse_identifier()?;
        parser.expect_keyword(Keyword::ON)?;
        let table = parser.parse_object_name(false)?;
        let _ = take_words(parser, &["cascade"]) || take_words(parser, &["restrict"]);
        Program::DropTrigger { name, table, if_exists }
    } else if take_words(parser, &["alter", "trigger"]) {
        let name = parser.parse_identifier()?;
        parser.expect_keyword(Keyword::ON)?;
        let table = parser.parse_object_name(false)?;
        expect_words(parser, &["rename", "to"])?;
        Program::RenameTrigger { name, table, new: parser.parse_identifier()? }
    } else if take_words(parser, &["comment", "on", "trigger"]) {
        let name = parser.parse_identifier()?;
        parser.expect_keyword(Keyword::ON)?;
        let table = parser.parse_object_name(false)?;
        parse_comment(parser, Commented::Trigger { name, table })?
    } else if let Some(found) = parse_attributes(parser)? {
        found
    } else {
        match parse_definition(parser)? {
            Some(found) => found,
            None => return Ok(None),
        }
    };
    Ok(Some(Utility::Program(program)))
}

/// `ALTER TYPE t ADD ATTRIBUTE a int, …`; `None` leaves other changes of types to others.
fn parse_attributes(parser: &mut Parser<'_>) -> Parsing<Option<Program>> {
    parser.maybe_parse(|parser| {
        expect_words(parser, &["alter", "type"])?;
        let name = parser.parse_object_name(false)?;
        let changes = parser.parse_comma_separated(|parser| {
            let verbs = ["add", "drop", "alter", "rename"];
            let verb = verbs.into_iter().find(|verb| take_words(parser, &[verb, "attribute"]));
            let Some(verb) = verb else {
                return parser.expected("ATTRIBUTE", parser.peek_token());
            };
            let if_exists = verb == "drop" && take_words(parser, &["if", "exists"]);
            let name = parser.parse_identifier()?;
            let _ = take_words(parser, &["set", "data"]);
            let _ = verb == "alter" && take_words(parser, &["type"]);
            let change = match verb {
                "add" => AttributeChange::Add(name, parse_type(parser)?),
                "drop" => AttributeChange::Drop { name, if_exists },
                "rename" => {
                    expect_words(parser, &["to"])?;
                    AttributeChange::Rename(name, parser.parse_identifier()?)
                }
                _ => AttributeChange::Alter(name, parse_type(parser)?),
            };
            let _ = take_words(parser, &["cascade"]) || take_words(parser, &["restrict"]);
            Ok(change)
        })?;
        Ok(Program::AlterComposite { name, changes })
    })
}

pub(super) fn expect_words(parser: &mut Parser<'_>, words: &[&str]) -> Parsing<()> {
    match take_words(parser, words) {
        true => Ok(()),
        false => parser.expected(&words.join(" "), parser.peek_token()),
    }
}

fn parse_definition(parser: &mut Parser<'_>) -> Parsing<Option<Program>> {
    let kinds = [
        ("function", RoutineKind::Function),
        ("procedure", RoutineKind::Procedure),
        ("routine", RoutineKind::Any),
    ];
    for (word, kind) in kinds {
        for (prefix, replaces) in [(&["create"][..], false), (&["create", "or", "replace"], true)] {
            if kind != RoutineKind::Any && take_words(parser, &[prefix, &[word]].concat()) {
                let create = parse_create(parser, replaces, kind == RoutineKind::Procedure)?;
                return Ok(Some(Program::Create(Box::new(create))));
            }
        }
        if take_words(parser, &["drop", word]) {
            let if_exists = take_words(parser, &["if", "exists"]);
            let routines = parser.parse_comma_separated(parse_signature)?;
            let cascade = take_words(parser, &["cascade"]);
            let _ = take_words(parser, &["restrict"]);
            return Ok(Some(Program::Drop { kind, routines, if_exists, cascade }));
        }
        if take_words(parser, &["comment", "on", word]) {
            let object = Commented::Routine(kind, parse_signature(parser)?);
            return parse_comment(parser, object).map(Some);
        }
        if take_words(parser, &["alter", word]) {
            let routine = parse_signature(parser)?;
            let change = parse_change(parser)?;
            return Ok(Some(Program::Alter { kind, routine, change }));
        }
    }
    let triggers = [
        (&["create", "trigger"][..], TriggerForm::Plain),
        (&["create", "or", "replace", "trigger"], TriggerForm::Replacing),
        (&["create", "constraint", "trigger"], TriggerForm::Constraint),
    ];
    for (words, form) in triggers {
        if take_words(parser, words) {
            return parse_trigger(parser, form).map(Some);
        }
    }
    Ok(None)
}

fn parse_comment(parser: &mut Parser<'_>, object: Commented) -> Parsing<Program> {
    parser.expect_keyword(Keyword::IS)?;
    let is_null = take_words(parser, &["null"]);
    let comment = if is_null { None } else { Some(parse_text(parser)?) };
    Ok(Program::Comment { object, comment })
}

fn parse_do(parser: &mut Parser<'_>) -> Parsing<Program> {
    let (mut language, mut body) = ("plpgsql".to_owned(), None);
    while parser.peek_token_ref().token != Token::EOF {
        if take_words(parser, &["language"]) {
            language = parse_word(parser)?;
        } else {
            body = Some(parse_text(parser)?);
        }
    }
    match body {
        Some(body) => Ok(Program::Do { language, body }),
        None => parser.expected("a text", parser.peek_token()),
    }
}

/// A quoted text, in whatever quotes.
pub(super) fn parse_text(parser: &mut Parser<'_>) -> Parsing<String> {
    let next = parser.next_token();
    match next.token {
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Ok(text),
        Token::DollarQuotedString(text) => Ok(text.value),
        _ => parser.expected("a text", next),
    }
}

/// A name that may also be a text, such as that of a language.
fn parse_word(parser: &mut Parser<'_>) -> Parsing<String> {
    match parser.peek_token_ref().token {
        Token::Word(_) => Ok(crate::names::folded(&parser.parse_identifier()?)),
        _ => Ok(parse_text(parser)?.to_lowercase()),
    }
}

pub(super) fn parse_signature(parser: &mut Parser<'_>) -> Parsing<Signature> {
    let name = parser.parse_object_name(false)?;
    if !parser.consume_token(&Token::LParen) {
        return Ok(Signature { name, types: None });
    }
    let parameters = parser.parse_comma_separated0(parse_parameter, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    let inputs = parameters.into_iter().filter(|parameter| parameter.mode.is_input());
    Ok(Signature { name, types: Some(inputs.map(|parameter| parameter.data_type).collect()) })
}

fn parse_parameter(parser: &mut Parser<'_>) -> Parsing<NewParameter> {
    let is_variadic = take_words(parser, &["variadic"]);
    let modes = [
        (&["in", "out"][..], Mode::InOut),
        (&["inout"], Mode::InOut),
        (&["in"], Mode::In),
        (&["out"], Mode::Out),
    ];
    let mode = modes.iter().find(|(words, _)| take_words(parser, words));
    let mode = mode.map_or(Mode::In, |(_, mode)| *mode);
    let (name, data_type) = parse_typed_name(parser)?;
    let has_default = take_words(parser, &["default"])
        || parser.consume_token(&Token::Eq)
        || parser.consume_token(&Token::Assignment);
    let default = if has_default { Some(parser.parse_expr()?) } else { None };
    Ok(NewParameter { name, mode, data_type, default, is_variadic })
}

/// `name type`, or only a type.
fn parse_typed_name(parser: &mut Parser<'_>) -> Parsing<(Option<Ident>, DataType)> {
    let alone = parser.maybe_parse(|parser| {
        let data_type = parser.parse_data_type()?;
        let next = parser.peek_token();
        let ends = matches!(
            next.token,
            Token::Comma | Token::RParen | Token::Eq | Token::Assignment | Token::EOF
        ) || matches!(&next.token, Token::Word(word) if word.keyword == Keyword::DEFAULT);
        if ends { Ok(data_type) } else { parser.expected("the end of a type", next) }
    })?;
    match alone {
        Some(data_type) => Ok((None, data_type)),
        None => Ok((Some(parser.parse_identifier()?), parser.parse_data_type()?)),
    }
}

fn parse_create(
    parser: &mut Parser<'_>,
    replaces: bool,
    is_procedure: bool,
) -> Parsing<CreateRoutine> {
    let name = parser.parse_object_name(false)?;
    parser.expect_token(&Token::LParen)?;
    let parameters = parser.parse_comma_separated0(parse_parameter, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    let mut create = CreateRoutine {
        name,
        replaces,
        is_procedure,
        parameters,
        returns: None,
        returns_set: false,
        language: None,
        body: None,
        options: Vec::new(),
    };
    while parser.peek_token_ref().token != Token::EOF {
        if take_words(parser, &["returns", "null", "on", "null", "input"]) {
            create.options.push(RoutineOption::Strict(true));
        } else if take_words(parser, &["returns"]) {
            parse_returns(parser, &mut create)?;
        } else if take_words(parser, &["language"]) {
            create.language = Some(parse_word(parser)?);
        } else if take_words(parser, &["as"]) {
            create.body = Some(parse_text(parser)?);
        } else if take_words(parser, &["return"]) {
            create.body = Some(format!("SELECT {}", printed(&parser.parse_expr()?)));
            create.language = Some("sql".to_owned());
        } else {
            let option = parse_option(parser)?;
            create.options.push(option);
        }
    }
    Ok(create)
}

fn parse_returns(parser: &mut Parser<'_>, create: &mut CreateRoutine) -> Parsing<()> {
    if take_words(parser, &["table"]) {
        parser.expect_token(&Token::LParen)?;
        let column = |parser: &mut Parser<'_>| {
            let (name, data_type) = (Some(parser.parse_identifier()?), parser.parse_data_type()?);
            let (mode, default, is_variadic) = (Mode::Table, None, false);
            Ok(NewParameter { name, mode, data_type, default, is_variadic })
        };
        create.parameters.extend(parser.parse_comma_separated(column)?);
        parser.expect_token(&Token::RParen)?;
        create.returns_set = true;
        return Ok(());
    }
    create.returns_set = take_words(parser, &["setof"]);
    create.returns = Some(parser.parse_data_type()?);
    Ok(())
}

fn parse_option(parser: &mut Parser<'_>) -> Parsing<RoutineOption> {
    let _ = take_words(parser, &["external"]);
    let plain: [(&[&str], RoutineOption); 10] = [
        (&["immutable"], RoutineOption::Volatility(Volatility::Immutable)),
        (&["stable"], RoutineOption::Volatility(Volatility::Stable)),
        (&["volatile"], RoutineOption::Volatility(Volatility::Volatile)),
        (&["strict"], RoutineOption::Strict(true)),
        (&["called", "on", "null", "input"], RoutineOption::Strict(false)),
        (&["security", "definer"], RoutineOption::SecurityDefiner(true)),
        (&["security", "invoker"], RoutineOption::SecurityDefiner(false)),
        (&["leakproof"], RoutineOption::Leakproof(true)),
        (&["not", "leakproof"], RoutineOption::Leakproof(false)),
        (&["reset", "all"], RoutineOption::ResetAll),
    ];
    if let Some((_, option)) = plain.into_iter().find(|(words, _)| take_words(parser, words)) {
        return Ok(option);
    }
    if take_words(parser, &["parallel"]) {
        let word = parse_word(parser)?;
        return match word.as_str() {
            "safe" | "unsafe" | "restricted" => {
                Ok(RoutineOption::Parallel(word.chars().next().unwrap_or('u')))
            }
            _ => parser.expected("SAFE, RESTRICTED or UNSAFE", parser.peek_token()),
        };
    }
    let number = |parser: &mut Parser<'_>| {
        let next = parser.next_token();
        match &next.token {
            Token::Number(digits, _) => Ok(digits.parse().unwrap_or(0.0)),
            _ => parser.expected("a number", next),
        }
    };
    if take_words(parser, &["cost"]) {
        return number(parser).map(RoutineOption::Cost);
    }
    if take_words(parser, &["rows"]) {
        return number(parser).map(RoutineOption::Rows);
    }
    if take_words(parser, &["reset"]) {
        return Ok(RoutineOption::Set(parse_setting_name(parser)?, None));
    }
    if take_words(parser, &["set"]) {
        return parse_setting(parser);
    }
    parser.expected("an option of a function", parser.peek_token())
}

fn parse_setting_name(parser: &mut Parser<'_>) -> Parsing<String> {
    Ok(crate::names::parts(&parser.parse_object_name(false)?).join("."))
}

/// `SET name TO a, b`.
fn parse_setting(parser: &mut Parser<'_>) -> Parsing<RoutineOption> {
    let name = parse_setting_name(parser)?;
    if take_words(parser, &["from", "current"]) {
        return Ok(RoutineOption::SetFromCurrent(name));
    }
    if !parser.consume_token(&Token::Eq) {
        parser.expect_keyword(Keyword::TO)?;
    }
    let value = |parser: &mut Parser<'_>| {
        let next = parser.next_token();
        match next.token {
            Token::Word(word) => Ok(word.value),
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Ok(text),
            Token::Number(digits, _) => Ok(digits),
            _ => parser.expected("a value", next),
        }
    };
    let value = parser.parse_comma_separated(value)?.join(", ");
    let is_default = value.eq_ignore_ascii_case("default");
    Ok(RoutineOption::Set(name, (!is_default).then_some(value)))
}

fn parse_change(parser: &mut Parser<'_>) -> Parsing<RoutineChange> {
    if take_words(parser, &["rename", "to"]) {
        return Ok(RoutineChange::Rename(parser.parse_identifier()?));
    }
    if take_words(parser, &["set", "schema"]) {
        return Ok(RoutineChange::SetSchema(parser.parse_identifier()?));
    }
    let mut options = Vec::new();
    while parser.peek_token_ref().token != Token::EOF && !take_words(parser, &["restrict"]) {
        let is_strict = take_words(parser, &["returns", "null", "on", "null", "input"]);
        options.push(if is_strict { RoutineOption::Strict(true) } else { parse_option(parser)? });
    }
    Ok(RoutineChange::Options(options))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TriggerForm {
    Plain,
    Replacing,
    Constraint,
}

/// The events of a trigger, and the columns after UPDATE OF.
fn parse_events(parser: &mut Parser<'_>) -> Parsing<(Vec<TriggerEvent>, Vec<Ident>)> {
    let (mut events, mut columns) = (Vec::new(), Vec::new());
    loop {
        events.push(if take_words(parser, &["insert"]) {
            TriggerEvent::Insert
        } else if take_words(parser, &["delete"]) {
            TriggerEvent::Delete
        } else if take_words(parser, &["update"]) {
            if take_words(parser, &["of"]) {
                columns = parser.parse_comma_separated(Parser::parse_identifier)?;
            }
            TriggerEvent::Update
        } else if take_words(parser, &["truncate"]) {
            TriggerEvent::Truncate
        } else {
            return parser.expected("INSERT, UPDATE, DELETE or TRUNCATE", parser.peek_token());
        });
        if !take_words(parser, &["or"]) {
            return Ok((events, columns));
        }
    }
}

fn parse_trigger(parser: &mut Parser<'_>, form: TriggerForm) -> Parsing<Program> {
    let (replaces, is_constraint) =
        (form == TriggerForm::Replacing, form == TriggerForm::Constraint);
    let name = parser.parse_identifier()?;
    let is_instead = !is_constraint && take_words(parser, &["instead", "of"]);
    let is_before = is_instead || (!is_constraint && take_words(parser, &["before"]));
    if !is_before {
        expect_words(parser, &["after"])?;
    }
    let (events, columns) = parse_events(parser)?;
    parser.expect_keyword(Keyword::ON)?;
    let table = parser.parse_object_name(false)?;
    let (old_table, new_table) =
        if is_constraint { (None, None) } else { parse_changed_rows(parser)? };
    let (mut per_row, mut deferral, mut referenced) = (is_constraint, None, None);
    if is_constraint {
        if take_words(parser, &["from"]) {
            referenced = Some(parser.parse_object_name(false)?);
        }
        let given = parser.parse_constraint_characteristics()?;
        if given.is_some_and(|given| given.enforced.is_some()) {
            parser.prev_token();
        }
        deferral = Some(super::indexes::deferral(given.as_ref()));
        ["for", "each", "row"].into_iter().try_for_each(|word| expect_words(parser, &[word]))?;
    } else if take_words(parser, &["for"]) {
        let _ = take_words(parser, &["each"]);
        per_row = take_words(parser, &["row"]);
        if !per_row {
            expect_words(parser, &["statement"])?;
        }
    }
    let mut condition = None;
    if take_words(parser, &["when"]) {
        parser.expect_token(&Token::LParen)?;
        condition = Some(parser.parse_expr()?);
        parser.expect_token(&Token::RParen)?;
    }
    parser.expect_keyword(Keyword::EXECUTE)?;
    if !take_words(parser, &["function"]) {
        expect_words(parser, &["procedure"])?;
    }
    let function = parser.parse_object_name(false)?;
    parser.expect_token(&Token::LParen)?;
    let arguments = parser.parse_comma_separated0(parse_argument, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    Ok(Program::CreateTrigger(Box::new(CreateTrigger {
        name,
        replaces,
        is_before,
        is_instead,
        events,
        columns,
        table,
        per_row,
        condition,
        function,
        arguments,
        old_table,
        new_table,
        deferral,
        referenced,
    })))
}

/// `REFERENCING OLD TABLE AS a NEW TABLE AS b`
fn parse_changed_rows(parser: &mut Parser<'_>) -> Parsing<(Option<Ident>, Option<Ident>)> {
    let (mut old, mut new) = (None, None);
    if !take_words(parser, &["referencing"]) {
        return Ok((old, new));
    }
    loop {
        let place = if take_words(parser, &["old", "table"]) {
            &mut old
        } else if take_words(parser, &["new", "table"]) {
            &mut new
        } else if old.is_some() || new.is_some() {
            return Ok((old, new));
        } else {
            return parser.expected("OLD TABLE or NEW TABLE", parser.peek_token());
        };
        let _ = take_words(parser, &["as"]);
        if place.replace(parser.parse_identifier()?).is_some() {
            return parser.expected("one name for these rows", parser.peek_token());
        }
    }
}

/// Arguments of triggers are texts, however they are written.
fn parse_argument(parser: &mut Parser<'_>) -> Parsing<String> {
    match parser.peek_token_ref().token {
        Token::Word(_) => Ok(crate::names::folded(&parser.parse_identifier()?)),
        Token::Number(..) => match parser.parse_value()?.value {
            Value::Number(digits, _) => Ok(digits),
            other => Ok(other.to_string()),
        },
        _ => parse_text(parser),
    }
}
