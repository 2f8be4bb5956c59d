//! Compiler: the text of a PL/pgSQL block becomes a program.
//!
//! One pass: whatever a statement can name is declared before it. SQL inside is parsed here, and
//! planned when it runs for the first time.

mod cursors;
mod loops;
mod places;
mod raise;
mod statements;

use std::ops::Range;
use std::sync::Arc;

use sql_syntax::Parser;
use sql_syntax::lexer::{Token, TokenKind, tokenize};
use sql_syntax::tree::{self as ast, Query, QueryBody, SelectItem, Statement};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::derivation::Derivation;

use super::call_stack::{Place, Places, Quote};
use super::code::{Destination, Heights, Instruction, Program, Slot, Sql, Target};
use super::conditions;
use crate::bind::{Preferred, Variable};
use crate::catalog::{Parameter, Routine, stored_text};
use crate::command::Command;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::parser;
use crate::session::prepared::Prepared;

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
    tokens: Vec<Token<'a>>,
    at: usize,
    code: Vec<Instruction>,
    places: Vec<Option<Place>>,
    /// The bytes at which the lines of the text end.
    line_ends: Vec<usize>,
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
    compiler.take(";");
    if !compiler.is_done() {
        return Err(compiler.unexpected());
    }
    let Context { known_catalog, settings, .. } = &*compiler.context;
    let name = routine.map(|routine| known_catalog.shown_routine(routine, &settings.search_path));
    let places = Places::Lines(std::mem::take(&mut compiler.places));
    let name = name.unwrap_or_else(|| "inline_code_block".to_owned());
    Ok(Program { places, ..compiler.finish(name, arguments, outputs) })
}

/// Compiles the statements of a function in SQL, the last of which tells the result.
pub(super) fn compile_sql(context: &mut Context, routine: &Routine) -> Result<Program> {
    let standard = routine.standard_body.as_ref().map(|body| body.text.as_str());
    let mut compiler = Compiler::new(context, standard.unwrap_or(&routine.body), Returns::Nothing)?;
    compiler.preferred = Preferred::Column;
    let (arguments, _) = compiler.parameters(Some(routine));
    // Nothing else is a variable here.
    compiler.names.retain(|known| arguments.contains(&known.slot));
    compiler.shared_names = None;
    for query in standard.map(stored_text::statements).transpose()?.flatten().unwrap_or_default() {
        let quote = Quote { kind: Quote::STATEMENT, text: compiler.text.clone() };
        let statement = compiler.embedded(Statement::Query(Box::new(query)).into(), quote);
        compiler.code.push(Instruction::Perform(statement));
    }
    while standard.is_none() && !compiler.is_done() {
        let tokens = compiler.until(&[";"]);
        if !tokens.is_empty() {
            let statement = compiler.statement(tokens)?;
            compiler.code.push(Instruction::Perform(statement));
        }
        compiler.take(";");
    }
    if let Some(Instruction::Perform(last)) = compiler.code.pop() {
        compiler.code.push(match routine.returns_set {
            true => Instruction::ReturnQuery(super::code::Source::Fixed(last)),
            false => Instruction::ReturnRow(last),
        });
    }
    let places = places::of_sql_function(routine, &compiler.code);
    let program = compiler.finish(routine.name.clone(), arguments, Vec::new());
    Ok(Program { places, rereads_literals: true, ..program })
}

impl<'a> Compiler<'a> {
    fn new(context: &'a mut Context, body: &'a str, returns: Returns) -> Result<Self> {
        let mut compiler = Self {
            collation: Derivation::Default,
            context,
            text: Arc::from(body),
            tokens: tokenize(body)?,
            at: 0,
            code: Vec::new(),
            places: Vec::new(),
            line_ends: body.match_indices('\n').map(|(at, _)| at).collect(),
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

    fn finish(self, name: String, arguments: Arc<[usize]>, outputs: Vec<usize>) -> Program {
        let types = self.slots.iter().map(|slot| slot.data_type.in_domain(slot.domain)).collect();
        Program {
            name,
            code: self.code,
            places: Places::Statements,
            rereads_literals: false,
            slots: self.slots,
            types,
            arguments,
            outputs,
            rows: &[],
            preferred: self.preferred,
            memory: parser::memory_for(&self.text),
        }
    }
}

impl Compiler<'_> {
    fn is_done(&self) -> bool {
        self.at >= self.tokens.len()
    }

    /// The word or sign at this distance; empty for any other token.
    fn word(&self, ahead: usize) -> &str {
        self.tokens.get(self.at + ahead).map_or("", Token::word)
    }

    fn kind(&self, ahead: usize) -> TokenKind {
        self.tokens.get(self.at + ahead).map_or(TokenKind::End, |token| token.kind)
    }

    fn is_name(&self, ahead: usize) -> bool {
        matches!(self.kind(ahead), TokenKind::Word(_) | TokenKind::QuotedName)
    }

    /// Takes the next token if it is of this kind, and returns its value.
    fn take_kind(&mut self, kind: TokenKind) -> Option<String> {
        let token = self.tokens.get(self.at).filter(|token| token.kind == kind)?;
        self.at += 1;
        Some(token.text.to_string())
    }

    fn is_next(&self, word: &str) -> bool {
        self.word(0) == word
    }

    fn take(&mut self, word: &str) -> bool {
        let is_next = self.is_next(word);
        self.at += usize::from(is_next);
        is_next
    }

    fn take_words(&mut self, words: &[&str]) -> bool {
        let are_next = words.iter().enumerate().all(|(at, word)| self.word(at) == *word);
        self.at += if are_next { words.len() } else { 0 };
        are_next
    }

    fn expect(&mut self, word: &str) -> Result<()> {
        if self.take(word) { Ok(()) } else { Err(self.unexpected()) }
    }

    /// PostgreSQL's error for a token that does not fit.
    fn unexpected(&self) -> crate::outcome::Fail {
        let message = match self.tokens.get(self.at) {
            Some(token) => format!("syntax error at or near \"{}\"", token.span.of(&self.text)),
            None => "syntax error at end of input".to_owned(),
        };
        Error::new(state::SYNTAX_ERROR, message).into()
    }

    fn name(&mut self) -> Result<String> {
        let name = if self.is_name(0) { self.take_kind(self.kind(0)) } else { None };
        name.ok_or_else(|| self.unexpected())
    }

    /// `#variable_conflict use_column`
    fn options(&mut self) -> Result<()> {
        while self.take("#") {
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
        if !self.take("<<") {
            return Ok(None);
        }
        let label = self.name()?;
        self.expect(">>")?;
        Ok(Some(label))
    }

    /// The label may follow END.
    fn end_label(&mut self, label: Option<&String>) -> Result<()> {
        if !self.is_name(0) {
            return Ok(());
        }
        let name = self.name()?;
        let message = match label {
            Some(label) if *label == name => return Ok(()),
            Some(label) => format!("end label \"{name}\" differs from block's label \"{label}\""),
            None => format!("end label \"{name}\" specified for unlabeled block"),
        };
        refuse(state::SYNTAX_ERROR, message)
    }

    fn block(&mut self) -> Result<()> {
        let label = self.label()?;
        self.block_after(label)
    }

    /// `[DECLARE …] BEGIN … [EXCEPTION …] END`
    fn block_after(&mut self, label: Option<String>) -> Result<()> {
        let visible = self.names.len();
        if self.take("declare") {
            self.declarations(label.as_deref().unwrap_or_default())?;
        }
        self.expect("begin")?;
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
        if self.take("exception") {
            let handlers = self.handlers(&mut ends)?;
            self.code[attempt] = Instruction::Attempt(handlers);
        }
        self.expect("end")?;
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
        while self.take("when") {
            let mut conditions = Vec::new();
            loop {
                conditions.push(self.condition()?);
                if !self.take("or") {
                    break;
                }
            }
            self.expect("then")?;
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
        if self.take("sqlstate") {
            return self.error_code().map(Condition::Code);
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

    /// What follows SQLSTATE.
    fn error_code(&mut self) -> Result<String> {
        match self.take_kind(TokenKind::String) {
            Some(code) if conditions::is_code(&code) => Ok(code),
            _ => refuse(state::SYNTAX_ERROR, "invalid SQLSTATE code"),
        }
    }

    fn declarations(&mut self, label: &str) -> Result<()> {
        while !self.is_next("begin") {
            if self.take("declare") {
                continue;
            }
            let (first, start) = (self.code.len(), self.at);
            let name = self.name()?;
            if self.take_words(&["alias", "for"]) {
                let target = self.variable()?;
                let slot = self.whole_variable(&target)?;
                let (block, name) = (Arc::from(label), Arc::from(name));
                self.names.push(Variable { block, name, slot });
                self.shared_names = None;
                self.expect(";")?;
                continue;
            }
            let is_constant = self.take("constant");
            if self.cursor(label, &name)? {
                continue;
            }
            let (mut data_type, domain) =
                self.data_type(&[":=", "=", "default", "not", "collate"])?;
            if self.take("collate") {
                let mut name = vec![self.name()?];
                while self.take(".") {
                    name.push(self.name()?);
                }
                data_type =
                    crate::bind::Binder::of_kept(self.context).declared(data_type, &name)?;
            }
            let not_null = self.take_words(&["not", "null"]);
            let has_default = self.take("default") || self.take(":=") || self.take("=");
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
                // A block may run several times, and a domain may reject NULL.
                None if !self.around.is_empty() || domain.is_some() => {
                    self.code.push(Instruction::Clear(slot));
                }
                None => {}
            }
            (self.slots[slot].is_constant, self.slots[slot].not_null) = (is_constant, not_null);
            self.place_from(first, Place::Declaration(self.line_of(start)));
            self.expect(";")?;
        }
        Ok(())
    }

    /// A type, `table.column%TYPE`, `variable%TYPE` or `table%ROWTYPE`, with its domain.
    fn data_type(&mut self, ends: &[&str]) -> Result<(DataType, Option<u32>)> {
        let written = self.closed_until(ends)?;
        if let [name @ .., percent, kind] = &self.tokens[written.clone()]
            && percent.word() == "%"
        {
            let parts = name.iter().filter(|token| token.class().is_some());
            let parts = parts.map(|token| token.text.to_string()).collect();
            return self.borrowed_type(parts, kind.word() == "rowtype");
        }
        let name = self.parser(written).whole(Parser::type_name)?;
        if name.name.builtin() == Some("record") && !name.is_array {
            return Ok((DataType::plain(oid::RECORD), None));
        }
        crate::bind::Binder::new(self.context, Vec::new()).type_with_domain(&name)
    }

    fn borrowed_type(
        &mut self,
        parts: Vec<String>,
        is_row: bool,
    ) -> Result<(DataType, Option<u32>)> {
        let catalog = self.context.catalog()?;
        let path = self.context.settings.search_path.clone();
        let relation = |parts: &[String]| {
            let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
            catalog.find_relation(&parts, &path).and_then(|oid| catalog.relation(oid)).cloned()
        };
        if is_row {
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
    fn until(&mut self, ends: &[&str]) -> Range<usize> {
        let (start, mut depth) = (self.at, 0_usize);
        while !self.is_done() {
            match self.word(0) {
                ";" => break,
                word if depth == 0 && ends.contains(&word) => break,
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.saturating_sub(1),
                _ => {}
            }
            self.at += 1;
        }
        start..self.at
    }

    /// The same, but there must be something, and an end.
    fn closed_until(&mut self, ends: &[&str]) -> Result<Range<usize>> {
        let tokens = self.until(ends);
        if tokens.is_empty() || self.is_done() { Err(self.unexpected()) } else { Ok(tokens) }
    }

    /// An expression up to one of these words or signs.
    fn sql_until(&mut self, ends: &[&str]) -> Result<Sql> {
        let tokens = self.closed_until(ends)?;
        let query = self.parser(tokens.clone()).whole(Parser::select_tail)?;
        Ok(self.value_of(query, self.quote(Quote::EXPRESSION, tokens)))
    }

    fn parser(&self, tokens: Range<usize>) -> Parser<'_> {
        Parser::new(&self.text, &self.tokens[tokens])
    }

    fn expression(&mut self, expr: ast::Expr) -> Sql {
        let quote = Quote { kind: Quote::EXPRESSION, text: expr.to_string().into() };
        let select =
            ast::Select { items: vec![SelectItem { expr, alias: None }], ..Default::default() };
        self.value_of(QueryBody::Select(Box::new(select)).into(), quote)
    }

    fn value_of(&mut self, query: Query, quote: Quote) -> Sql {
        let value = crate::bind::bare_value(&query).cloned().map(Box::new);
        Sql { value, ..self.embedded(Command::Query(Box::new(query)), quote) }
    }

    fn statement(&mut self, tokens: Range<usize>) -> Result<Sql> {
        let statement = self.parser(tokens.clone()).whole(Parser::statement)?;
        Ok(self.embedded(statement.into(), self.quote(Quote::STATEMENT, tokens)))
    }

    fn embedded(&mut self, command: Command, quote: Quote) -> Sql {
        let prepared = Prepared::new(command, Vec::new(), self.text.clone());
        Sql { prepared, value: None, quote, names: self.visible_names() }
    }

    /// A variable, a field or an element that gets a value.
    fn variable(&mut self) -> Result<Target> {
        let mut names = Vec::new();
        if let Some(number) = self.take_kind(TokenKind::Parameter) {
            // Arguments are declared first, behind the variables of every program.
            let number = number.parse::<usize>().unwrap_or(0);
            let is_known = (1..self.slots.len() - 2).contains(&number);
            let message = format!("\"${number}\" is not a known variable");
            return match is_known {
                true => Ok(Target::Variable(number + 2)),
                false => refuse(state::SYNTAX_ERROR, message),
            };
        }
        loop {
            names.push(self.name()?);
            if !self.take(".") {
                break;
            }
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
        let mut places = Vec::new();
        while self.take("[") {
            places.push(self.sql_until(&["]"])?);
            self.expect("]")?;
        }
        Ok(match field {
            Some(field) => Target::Field(slot, field, places),
            None if places.is_empty() => Target::Variable(slot),
            None => Target::Element(slot, places),
        })
    }

    fn whole_variable(&self, target: &Target) -> Result<usize> {
        match target {
            Target::Variable(slot) => Ok(*slot),
            _ => Err(self.unexpected()),
        }
    }

    /// The variables after INTO.
    fn into(&mut self) -> Result<Destination> {
        let strict = self.take("strict");
        let mut targets = vec![self.variable()?];
        while self.take(",") {
            targets.push(self.variable()?);
        }
        Ok(Destination { targets, strict })
    }
}
