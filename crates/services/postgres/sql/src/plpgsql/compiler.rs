//! Compiler: the text of a PL/pgSQL block becomes a program.
//!
//! One pass: whatever a statement can name is declared before it. SQL inside is parsed here, and
//! planned when it runs for the first time.

mod cursors;
mod loops;
mod raise;
mod statements;

use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::derivation::Derivation;
use sqlparser::ast;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

use super::code::{Destination, Heights, Instruction, Program, Slot, Sql, Target};
use super::conditions;
use crate::bind::{Preferred, Variable};
use crate::catalog::{Parameter, Routine};
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::parser::{self, Command, Parsed};
use crate::prepared::Prepared;

/// What stands around the statement at hand.
struct Around {
    label: Option<String>,
    is_loop: bool,
    /// Where CONTINUE goes on.
    next: usize,
    /// When EXIT has left it.
    outside: Heights,
    inside: Heights,
    /// Jumps to its end.
    exits: Vec<usize>,
}

pub(super) struct Compiler<'a> {
    /// Of variables that have none of their own.
    collation: Derivation,
    context: &'a mut Context,
    text: Arc<str>,
    tokens: Vec<TokenWithSpan>,
    at: usize,
    code: Vec<Instruction>,
    slots: Vec<Slot>,
    names: Vec<Variable>,
    /// The same, shared by all statements that can name them.
    shared_names: Option<Arc<[Variable]>>,
    around: Vec<Around>,
    heights: Heights,
    preferred: Preferred,
    returns: Returns,
    cursors: Vec<cursors::BoundCursor>,
    /// Branches around the statement at hand.
    depth: usize,
}

/// What RETURN is followed by.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Returns {
    Nothing,
    Value,
    Set,
    /// OUT parameters.
    Outputs,
}

/// Compiles the body of a function, or a block of its own.
pub(super) fn compile(
    context: &mut Context,
    routine: Option<&Routine>,
    body: &str,
) -> Result<Program> {
    let has_outputs = routine.is_some_and(|routine| routine.outputs().next().is_some());
    let returns = match routine {
        Some(routine) if routine.returns_set => Returns::Set,
        Some(_) if has_outputs => Returns::Outputs,
        Some(routine) if !routine.is_procedure && routine.result.oid != oid::VOID => Returns::Value,
        _ => Returns::Nothing,
    };
    let mut compiler = Compiler::new(context, body, returns)?;
    compiler.options()?;
    let (arguments, outputs) = compiler.parameters(routine);
    compiler.block()?;
    compiler.take(&Token::SemiColon);
    if !compiler.is_done() {
        return Err(compiler.unexpected());
    }
    Ok(compiler.finish(arguments, outputs))
}

/// Compiles the statements of a function in SQL, the last of which tells the result.
pub(super) fn compile_sql(context: &mut Context, routine: &Routine) -> Result<Program> {
    let mut compiler = Compiler::new(context, &routine.body, Returns::Nothing)?;
    compiler.preferred = Preferred::Column;
    let (arguments, _) = compiler.parameters(Some(routine));
    // Nothing else is a variable here.
    compiler.names.retain(|known| arguments.contains(&known.slot));
    compiler.shared_names = None;
    while !compiler.is_done() {
        let tokens = compiler.until(&[";"]);
        if !tokens.is_empty() {
            let statement = compiler.statement(&tokens)?;
            compiler.code.push(Instruction::Perform(statement));
        }
        compiler.take(&Token::SemiColon);
    }
    if let Some(Instruction::Perform(last)) = compiler.code.pop() {
        compiler.code.push(match routine.returns_set {
            true => Instruction::ReturnQuery(super::code::Source::Fixed(last)),
            false => Instruction::ReturnRow(last),
        });
    }
    Ok(compiler.finish(arguments, Vec::new()))
}

/// All tokens but blanks. `1..10` is read as two numbers with points, and becomes a range here.
fn tokens(text: &str) -> Result<Vec<TokenWithSpan>> {
    let all = Tokenizer::new(&PostgreSqlDialect {}, text).tokenize_with_location();
    let all = all.map_err(|error| {
        let position = parser::position_of(text, error.location);
        Error::new(state::SYNTAX_ERROR, error.message.to_lowercase()).at(position)
    })?;
    let mut kept: Vec<TokenWithSpan> = Vec::with_capacity(all.len());
    let mut after_point = false;
    for TokenWithSpan { token, span } in all {
        let mut add = |token| kept.push(TokenWithSpan { token, span });
        match token {
            Token::Whitespace(_) => continue,
            Token::Number(digits, long) if digits.ends_with('.') => {
                add(Token::Number(digits.trim_end_matches('.').to_owned(), long));
                add(Token::Period);
                after_point = true;
                continue;
            }
            Token::Number(digits, long) if after_point && digits.starts_with('.') => {
                add(Token::Period);
                add(Token::Number(digits.trim_start_matches('.').to_owned(), long));
            }
            // `n..1` has one point for itself, and one that the number takes.
            Token::Period => {
                add(Token::Period);
                after_point = true;
                continue;
            }
            token => add(token),
        }
        after_point = false;
    }
    Ok(kept)
}

fn is_word(token: &Token, word: &str) -> bool {
    matches!(token, Token::Word(found)
        if found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word))
}

impl<'a> Compiler<'a> {
    fn new(context: &'a mut Context, body: &str, returns: Returns) -> Result<Self> {
        let mut compiler = Self {
            collation: Derivation::Default,
            context,
            text: Arc::from(body),
            tokens: tokens(body)?,
            at: 0,
            code: Vec::new(),
            slots: Vec::new(),
            names: Vec::new(),
            shared_names: None,
            around: Vec::new(),
            heights: Heights::default(),
            preferred: Preferred::Neither,
            returns,
            cursors: Vec::new(),
            depth: 0,
        };
        let own = [("found", oid::BOOL), ("sqlstate", oid::TEXT), ("sqlerrm", oid::TEXT)];
        for (name, kind) in own {
            compiler.declare("", name, DataType::plain(kind));
        }
        Ok(compiler)
    }

    fn finish(self, arguments: Arc<[usize]>, outputs: Vec<usize>) -> Program {
        let types = self.slots.iter().map(|slot| slot.data_type).collect();
        Program {
            code: self.code,
            slots: self.slots,
            types,
            arguments,
            outputs,
            preferred: self.preferred,
            memory: parser::memory_for(&self.text),
        }
    }
}

impl Compiler<'_> {
    fn is_done(&self) -> bool {
        self.at >= self.tokens.len()
    }

    fn peek(&self, ahead: usize) -> &Token {
        self.tokens.get(self.at + ahead).map_or(&Token::EOF, |token| &token.token)
    }

    fn is_next(&self, word: &str) -> bool {
        is_word(self.peek(0), word)
    }

    fn take(&mut self, token: &Token) -> bool {
        let is_next = self.peek(0) == token;
        self.at += usize::from(is_next);
        is_next
    }

    fn take_word(&mut self, word: &str) -> bool {
        let is_next = self.is_next(word);
        self.at += usize::from(is_next);
        is_next
    }

    fn take_words(&mut self, words: &[&str]) -> bool {
        let are_next = words.iter().enumerate().all(|(at, word)| is_word(self.peek(at), word));
        self.at += if are_next { words.len() } else { 0 };
        are_next
    }

    fn expect(&mut self, token: &Token) -> Result<()> {
        if self.take(token) { Ok(()) } else { Err(self.unexpected()) }
    }

    fn expect_word(&mut self, word: &str) -> Result<()> {
        if self.take_word(word) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// PostgreSQL's error for a token that does not fit.
    fn unexpected(&self) -> crate::outcome::Fail {
        let message = match self.tokens.get(self.at) {
            Some(token) => format!("syntax error at or near \"{}\"", token.token),
            None => "syntax error at end of input".to_owned(),
        };
        Error::new(state::SYNTAX_ERROR, message).into()
    }

    fn name(&mut self) -> Result<String> {
        match self.peek(0) {
            Token::Word(word) => {
                let name = match word.quote_style {
                    Some(_) => word.value.clone(),
                    None => word.value.to_lowercase(),
                };
                self.at += 1;
                Ok(name)
            }
            _ => Err(self.unexpected()),
        }
    }

    /// `#variable_conflict use_column`
    fn options(&mut self) -> Result<()> {
        while self.take(&Token::Sharp) {
            let (option, value) = (self.name()?, self.name()?);
            self.preferred = match (option.as_str(), value.as_str()) {
                ("variable_conflict", "use_column") => Preferred::Column,
                ("variable_conflict", "use_variable") => Preferred::Variable,
                ("variable_conflict", "error") | ("print_strict_params", _) => self.preferred,
                _ => return Err(Error::unsupported(format!("The option {option}")).into()),
            };
        }
        Ok(())
    }

    /// Declares a variable, and returns its slot.
    fn declare(&mut self, block: &str, name: &str, data_type: DataType) -> usize {
        let data_type = data_type.or_collated(self.collation);
        let name: Arc<str> = Arc::from(name);
        let slot = self.slots.len();
        let (is_constant, not_null) = (false, false);
        self.slots.push(Slot {
            name: name.clone(),
            data_type,
            domain: None,
            is_constant,
            not_null,
        });
        self.names.push(Variable { block: Arc::from(block), name, slot });
        self.shared_names = None;
        slot
    }

    fn parameters(&mut self, routine: Option<&Routine>) -> (Arc<[usize]>, Vec<usize>) {
        let (mut arguments, mut outputs) = (Vec::new(), Vec::new());
        let Some(routine) = routine else { return (arguments.into(), outputs) };
        self.collation = routine.collation;
        let all: Vec<Parameter> = routine.parameters.clone();
        for parameter in all {
            let slot = self.declare(&routine.name, &parameter.name, parameter.data_type);
            self.slots[slot].domain = parameter.domain;
            arguments.extend(parameter.mode.is_input().then_some(slot));
            outputs.extend(parameter.mode.is_output().then_some(slot));
        }
        if routine.is_trigger() {
            for name in ["new", "old"] {
                self.declare(&routine.name, name, DataType::plain(oid::RECORD));
            }
            for (name, kind) in super::trigger::VARIABLES {
                self.declare(&routine.name, name, DataType::plain(kind));
            }
        }
        (arguments.into(), outputs)
    }

    fn label(&mut self) -> Result<Option<String>> {
        if !self.take(&Token::ShiftLeft) {
            return Ok(None);
        }
        let label = self.name()?;
        self.expect(&Token::ShiftRight)?;
        Ok(Some(label))
    }

    /// The label may follow END.
    fn end_label(&mut self, label: Option<&String>) -> Result<()> {
        match self.peek(0) {
            Token::Word(_) => {
                let name = self.name()?;
                if label == Some(&name) {
                    return Ok(());
                }
                let message = match label {
                    Some(label) => {
                        format!("end label \"{name}\" differs from block's label \"{label}\"")
                    }
                    None => format!("end label \"{name}\" specified for unlabeled block"),
                };
                refuse(state::SYNTAX_ERROR, message)
            }
            _ => Ok(()),
        }
    }

    fn block(&mut self) -> Result<()> {
        let label = self.label()?;
        self.block_after(label)
    }

    /// `[DECLARE …] BEGIN … [EXCEPTION …] END`
    fn block_after(&mut self, label: Option<String>) -> Result<()> {
        let visible = self.names.len();
        if self.take_word("declare") {
            self.declarations(label.as_deref().unwrap_or_default())?;
        }
        self.expect_word("begin")?;
        let outside = self.heights;
        let attempt = self.code.len();
        self.code.push(Instruction::Attempt(Vec::new()));
        self.heights.attempts += 1;
        let inside = self.heights;
        let (is_loop, next, exits) = (false, 0, Vec::new());
        self.around.push(Around { label: label.clone(), is_loop, next, outside, inside, exits });
        self.statements(&["end", "exception"])?;
        self.code.push(Instruction::EndAttempt);
        self.heights = outside;
        let mut ends = vec![self.jump()];
        if self.take_word("exception") {
            let handlers = self.handlers(&mut ends)?;
            self.code[attempt] = Instruction::Attempt(handlers);
        }
        self.expect_word("end")?;
        self.end_label(label.as_ref())?;
        let around = self.around.pop().expect("it was pushed above");
        ends.extend(around.exits);
        self.land(&ends);
        self.names.truncate(visible);
        self.shared_names = None;
        Ok(())
    }

    fn handlers(&mut self, ends: &mut Vec<usize>) -> Result<Vec<super::code::Handler>> {
        let mut handlers = Vec::new();
        while self.take_word("when") {
            let mut conditions = Vec::new();
            loop {
                conditions.push(self.condition()?);
                if !self.take_word("or") {
                    break;
                }
            }
            self.expect_word("then")?;
            handlers.push(super::code::Handler { conditions, at: self.code.len() });
            self.heights.errors += 1;
            self.statements(&["when", "end"])?;
            self.code.push(Instruction::EndHandler);
            self.heights.errors -= 1;
            ends.push(self.jump());
        }
        Ok(handlers)
    }

    fn condition(&mut self) -> Result<super::code::Condition> {
        use super::code::Condition;
        if self.take_word("sqlstate") {
            return match self.peek(0).clone() {
                Token::SingleQuotedString(code) if conditions::is_code(&code) => {
                    self.at += 1;
                    Ok(Condition::Code(code))
                }
                _ => refuse(state::SYNTAX_ERROR, "invalid SQLSTATE code"),
            };
        }
        let name = self.name()?;
        if name == "others" {
            return Ok(Condition::Others);
        }
        let message = format!("unrecognized exception condition \"{name}\"");
        let code = conditions::code_of(&name);
        let code = code.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
        Ok(Condition::Code(code.to_owned()))
    }

    fn declarations(&mut self, label: &str) -> Result<()> {
        while !self.is_next("begin") {
            if self.take_word("declare") {
                continue;
            }
            let name = self.name()?;
            if self.take_words(&["alias", "for"]) {
                let target = self.variable()?;
                let slot = self.whole_variable(&target)?;
                let (block, name) = (Arc::from(label), Arc::from(name));
                self.names.push(Variable { block, name, slot });
                self.shared_names = None;
                self.expect(&Token::SemiColon)?;
                continue;
            }
            let is_constant = self.take_word("constant");
            if self.cursor(label, &name)? {
                continue;
            }
            let (mut data_type, domain) = self.data_type()?;
            if self.take_word("collate") {
                let mut name = vec![self.name()?];
                while self.take(&Token::Period) {
                    name.push(self.name()?);
                }
                data_type =
                    crate::bind::Binder::of_kept(self.context).declared(data_type, &name)?;
            }
            let not_null = self.take_words(&["not", "null"]);
            let has_default =
                self.take_word("default") || self.take(&Token::Assignment) || self.take(&Token::Eq);
            // What it begins with may refer to another variable with the same name.
            let value = if has_default { Some(self.sql_until(&[";"])?) } else { None };
            let slot = self.declare(label, &name, data_type);
            self.slots[slot].domain = domain;
            match value {
                Some(value) => {
                    self.code.push(Instruction::Assign { target: Target::Variable(slot), value });
                }
                None if not_null => {
                    let message = format!(
                        "variable \"{name}\" must have a default value, since it's declared NOT \
                         NULL"
                    );
                    return refuse(state::NULL_NOT_ALLOWED, message);
                }
                // A block may run several times.
                None if !self.around.is_empty() => self.code.push(Instruction::Clear(slot)),
                None => {}
            }
            (self.slots[slot].is_constant, self.slots[slot].not_null) = (is_constant, not_null);
            self.expect(&Token::SemiColon)?;
        }
        Ok(())
    }

    /// A type, `table.column%TYPE`, `variable%TYPE` or `table%ROWTYPE`, with its domain.
    fn data_type(&mut self) -> Result<(DataType, Option<u32>)> {
        let start = self.at;
        let ends = |token: &Token| {
            matches!(token, Token::SemiColon | Token::Assignment | Token::Eq | Token::EOF)
                || ["default", "not", "collate"].iter().any(|word| is_word(token, word))
        };
        while !ends(self.peek(0)) {
            self.at += 1;
        }
        let tokens = self.tokens[start..self.at].to_vec();
        if let [name @ .., percent, kind] = &tokens[..]
            && percent.token == Token::Mod
        {
            return self.borrowed_type(name, &kind.token);
        }
        if let [only] = &tokens[..]
            && is_word(&only.token, "record")
        {
            return Ok((DataType::plain(oid::RECORD), None));
        }
        let name = parser::parse_data_type(&tokens, &self.text)?;
        crate::bind::Binder::new(self.context, Vec::new()).type_with_domain(&name)
    }

    fn borrowed_type(
        &mut self,
        name: &[TokenWithSpan],
        kind: &Token,
    ) -> Result<(DataType, Option<u32>)> {
        let parts: Vec<String> = name
            .iter()
            .filter_map(|token| match &token.token {
                Token::Word(word) if word.quote_style.is_some() => Some(word.value.clone()),
                Token::Word(word) => Some(word.value.to_lowercase()),
                _ => None,
            })
            .collect();
        let catalog = self.context.catalog()?;
        let path = self.context.settings.search_path.clone();
        let relation = |parts: &[String]| {
            let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
            catalog.find_relation(&parts, &path).and_then(|oid| catalog.relation(oid)).cloned()
        };
        if is_word(kind, "rowtype") {
            let message = format!("relation \"{}\" does not exist", parts.join("."));
            let found = relation(&parts).ok_or_else(|| Error::new(state::UNDEFINED_TABLE, message));
            return Ok((DataType::plain(sql_types::value::data_type::row_type(found?.oid)), None));
        }
        if let [only] = &parts[..]
            && let Some(known) = self.names.iter().rev().find(|known| *known.name == **only)
        {
            return Ok((self.slots[known.slot].data_type, self.slots[known.slot].domain));
        }
        let column = parts.split_last().and_then(|(column, table)| {
            let table = relation(table)?;
            let column = &table.columns[table.column_named(column)?];
            Some((column.data_type, column.domain))
        });
        let message = format!("relation \"{}\" does not exist", parts.join("."));
        column.ok_or_else(|| Error::new(state::UNDEFINED_TABLE, message).into())
    }

    fn visible_names(&mut self) -> Arc<[Variable]> {
        let names = &self.names;
        self.shared_names.get_or_insert_with(|| Arc::from(&names[..])).clone()
    }

    /// Emits a jump whose goal is not known yet, and returns its place.
    fn jump(&mut self) -> usize {
        self.code.push(Instruction::Jump(usize::MAX));
        self.code.len() - 1
    }

    /// Has jumps go to what follows.
    fn land(&mut self, jumps: &[usize]) {
        let here = self.code.len();
        for &jump in jumps {
            match &mut self.code[jump] {
                Instruction::Jump(to)
                | Instruction::JumpUnless { to, .. }
                | Instruction::Leave { to, .. }
                | Instruction::Next { end: to, .. } => *to = here,
                _ => unreachable!("only jumps have a goal"),
            }
        }
    }

    /// The tokens up to one of these words or signs, outside parentheses. The end is not taken.
    fn until(&mut self, ends: &[&str]) -> Vec<TokenWithSpan> {
        let (start, mut depth) = (self.at, 0_usize);
        while !self.is_done() {
            let token = self.peek(0);
            let is_end = |end: &&str| match *end {
                ";" => *token == Token::SemiColon,
                "," => *token == Token::Comma,
                ")" => *token == Token::RParen,
                ".." => *token == Token::Period && *self.peek(1) == Token::Period,
                word => is_word(token, word),
            };
            if *token == Token::SemiColon || (depth == 0 && ends.iter().any(is_end)) {
                break;
            }
            match token {
                Token::LParen | Token::LBracket => depth += 1,
                Token::RParen | Token::RBracket => depth = depth.saturating_sub(1),
                _ => {}
            }
            self.at += 1;
        }
        self.tokens[start..self.at].to_vec()
    }

    /// The same, but there must be something, and an end.
    fn closed_until(&mut self, ends: &[&str]) -> Result<Vec<TokenWithSpan>> {
        let tokens = self.until(ends);
        if tokens.is_empty() || self.is_done() { Err(self.unexpected()) } else { Ok(tokens) }
    }

    /// An expression up to one of these words or signs.
    fn sql_until(&mut self, ends: &[&str]) -> Result<Sql> {
        let tokens = self.closed_until(ends)?;
        self.expression(&tokens)
    }

    fn expression(&mut self, tokens: &[TokenWithSpan]) -> Result<Sql> {
        let mut all = Vec::with_capacity(tokens.len() + 1);
        let span = tokens.first().map_or(sqlparser::tokenizer::Span::empty(), |first| first.span);
        all.push(TokenWithSpan { token: Token::make_keyword("SELECT"), span });
        all.extend_from_slice(tokens);
        let mut sql = self.statement(&all)?;
        if let Command::Statement(statement) = &sql.prepared.command {
            sql.value = plain_value(statement).map(|value| Box::new(value.clone()));
        }
        Ok(sql)
    }

    fn statement(&mut self, tokens: &[TokenWithSpan]) -> Result<Sql> {
        let command = parser::parse_tokens(tokens, &self.text)?;
        let prepared = Prepared::new(Parsed { command }, Vec::new(), self.text.clone());
        Ok(Sql { prepared: Arc::new(prepared), value: None, names: self.visible_names() })
    }

    /// A variable, a field or an element that gets a value.
    fn variable(&mut self) -> Result<Target> {
        let mut names = Vec::new();
        if let Token::Placeholder(number) = self.peek(0).clone() {
            self.at += 1;
            // Arguments are declared first, behind the variables of every program.
            let number = number.trim_start_matches('$').parse::<usize>().unwrap_or(0);
            let is_known = (1..self.slots.len() - 2).contains(&number);
            let message = format!("\"${number}\" is not a known variable");
            return match is_known {
                true => Ok(Target::Variable(number + 2)),
                false => refuse(state::SYNTAX_ERROR, message),
            };
        }
        loop {
            names.push(self.name()?);
            if *self.peek(0) != Token::Period || *self.peek(1) == Token::Period {
                break;
            }
            self.at += 1;
        }
        let found = self.names.iter().rev().find_map(|known| match &names[..] {
            [only] if *known.name == **only => Some((known.slot, None)),
            [first, field] if *known.name == **first => {
                Some((known.slot, Some(vec![field.clone()])))
            }
            [block, name] if *known.block == **block && *known.name == **name => {
                Some((known.slot, None))
            }
            [block, name, field] if *known.block == **block && *known.name == **name => {
                Some((known.slot, Some(vec![field.clone()])))
            }
            [first, path @ ..] if *known.name == **first => Some((known.slot, Some(path.to_vec()))),
            _ => None,
        });
        let message = format!("\"{}\" is not a known variable", names.join("."));
        let (slot, field) = found.ok_or_else(|| Error::new(state::SYNTAX_ERROR, message))?;
        if self.slots[slot].is_constant {
            let message = format!("variable \"{}\" is declared CONSTANT", self.slots[slot].name);
            return refuse(state::ERROR_IN_ASSIGNMENT, message);
        }
        if *self.peek(0) == Token::LBracket && field.is_none() {
            let mut places = Vec::new();
            while self.take(&Token::LBracket) {
                let tokens = self.until_bracket();
                places.push(self.expression(&tokens)?);
                self.expect(&Token::RBracket)?;
            }
            return Ok(Target::Element(slot, places));
        }
        Ok(field.map_or(Target::Variable(slot), |field| Target::Field(slot, field)))
    }

    fn until_bracket(&mut self) -> Vec<TokenWithSpan> {
        let (start, mut depth) = (self.at, 0_usize);
        while !self.is_done() && (depth > 0 || *self.peek(0) != Token::RBracket) {
            match self.peek(0) {
                Token::LBracket => depth += 1,
                Token::RBracket => depth -= 1,
                _ => {}
            }
            self.at += 1;
        }
        self.tokens[start..self.at].to_vec()
    }

    fn whole_variable(&self, target: &Target) -> Result<usize> {
        match target {
            Target::Variable(slot) => Ok(*slot),
            _ => Err(self.unexpected()),
        }
    }

    /// The variables after INTO.
    fn into(&mut self) -> Result<Destination> {
        let strict = self.take_word("strict");
        let mut targets = vec![self.variable()?];
        while self.take(&Token::Comma) {
            targets.push(self.variable()?);
        }
        Ok(Destination { targets, strict })
    }
}

/// The expression of a SELECT that has nothing else.
fn plain_value(statement: &ast::Statement) -> Option<&ast::Expr> {
    let ast::Statement::Query(query) = statement else { return None };
    let ast::SetExpr::Select(select) = &*query.body else { return None };
    let has_more = query.with.is_some()
        || query.order_by.is_some()
        || query.limit_clause.is_some()
        || query.fetch.is_some()
        || !query.locks.is_empty()
        || select.distinct.is_some()
        || !select.from.is_empty()
        || select.selection.is_some()
        || select.having.is_some()
        || !matches!(&select.group_by, ast::GroupByExpr::Expressions(all, _) if all.is_empty());
    match &select.projection[..] {
        [ast::SelectItem::UnnamedExpr(value)] if !has_more => Some(value),
        _ => None,
    }
}
