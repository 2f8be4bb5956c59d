//! Parser: a cursor over tokens, and the entry points.
//!
//! Each rule of the grammar is a method of `Parser` that consumes what it reads. Words and symbols
//! are matched by their text in lower case; a quoted name or a string matches none.
//! Not here: the rules (the modules below, `definition` and `session`).

mod call;
mod expression;
mod from;
mod json;
mod json_table;
mod name;
mod operand;
mod query;
mod type_name;
mod write;

use crate::definition::{CreateTableAs, Definition};
use crate::error::{Error, Result, SyntaxError, position_of};
use crate::lexer::{self, Token, TokenKind};
use crate::tree::{Expr, Query, QueryBody, SelectInto, Span, Statement, TypeName};
use crate::{definition, limits, session};

/// Reads the statements of a text. Empty ones are left out.
pub fn parse(text: &str) -> Result<Vec<Statement>> {
    let tokens = lexer::tokenize(text)?;
    let mut parser = Parser::new(text, &tokens);
    let mut statements = Vec::new();
    while !parser.is_done() {
        if !parser.take(";") {
            statements.push(parser.strictly_or_leniently(Parser::statement, Parser::at_end)?);
        }
    }
    Ok(statements)
}

pub fn parse_expression(text: &str) -> Result<Expr> {
    Parser::new(text, &lexer::tokenize(text)?).whole(Parser::expression)
}

/// Reads one query or write.
pub fn parse_query(text: &str) -> Result<Query> {
    Parser::new(text, &lexer::tokenize(text)?).whole(Parser::query_or_write)
}

pub fn parse_type(text: &str) -> Result<TypeName> {
    Parser::new(text, &lexer::tokenize(text)?).whole(Parser::type_name)
}

pub struct Parser<'a> {
    text: &'a str,
    tokens: &'a [Token<'a>],
    next: usize,
    /// Rules that are being read within each other.
    depth: usize,
    /// The height of the highest tree that the current rule has read.
    height: usize,
    is_lenient: bool,
    /// Whether the tokens have `global.`, once a rule has asked.
    qualifies_with_global: Option<bool>,
}

impl<'a> Parser<'a> {
    /// Reads some or all of the tokens of `text`.
    pub fn new(text: &'a str, tokens: &'a [Token<'a>]) -> Self {
        Self {
            text,
            tokens,
            next: 0,
            depth: 0,
            height: 0,
            is_lenient: false,
            qualifies_with_global: None,
        }
    }

    /// Applies a rule that must consume all tokens.
    pub fn whole<T>(mut self, rule: fn(&mut Self) -> Result<T>) -> Result<T> {
        self.strictly_or_leniently(rule, Self::is_done)
    }

    /// After a syntax error, reads the tokens again with the forms that earlier releases accepted
    /// and PostgreSQL rejects, such as reserved words as names, `a = b = c` and `f(a)[1]`. If that
    /// fails too, the error is PostgreSQL's.
    fn strictly_or_leniently<T>(
        &mut self,
        rule: fn(&mut Self) -> Result<T>,
        is_end: fn(&Self) -> bool,
    ) -> Result<T> {
        let start = self.next;
        let mut read = |is_lenient| {
            (self.next, self.depth, self.height, self.is_lenient) = (start, 0, 0, is_lenient);
            let found = rule(self)?;
            if is_end(self) { Ok(found) } else { Err(self.unexpected()) }
        };
        match read(false) {
            Err(error) if error.code == "42601" => read(true).map_err(|_| error),
            other => other,
        }
    }

    /// Reads one statement, without its semicolon.
    pub fn statement(&mut self) -> Result<Statement> {
        if self.at_query() || self.at_write() || matches!(self.word(), "(" | "values") {
            let mut query = self.query_or_write()?;
            let Some(into) = take_into(&mut query) else {
                return Ok(Statement::Query(Box::new(query)));
            };
            let create = Box::new(CreateTableAs::new(into.name, into.temporary, query));
            return Ok(Statement::Definition(Box::new(Definition::CreateTableAs(create))));
        }
        self.nested(|parser| {
            if let Some(statement) = session::parse(parser)? {
                return Ok(Statement::Session(Box::new(statement)));
            }
            match definition::parse(parser)? {
                Some(definition) => Ok(Statement::Definition(Box::new(definition))),
                None => Err(parser.unexpected()),
            }
        })
    }

    pub fn text(&self) -> &'a str {
        self.text
    }

    /// The next token. After the last one, its kind is `End`.
    pub fn peek(&self) -> &'a Token<'a> {
        self.peek_at(0)
    }

    pub fn peek_at(&self, ahead: usize) -> &'a Token<'a> {
        self.tokens.get(self.next + ahead).unwrap_or(&lexer::END)
    }

    /// The next word or symbol, for a `match`; empty for any other token.
    pub fn word(&self) -> &'a str {
        self.peek().word()
    }

    pub fn word_at(&self, ahead: usize) -> &'a str {
        self.peek_at(ahead).word()
    }

    /// Consumes the next token.
    pub fn advance(&mut self) -> &'a Token<'a> {
        let token = self.peek();
        self.next = self.tokens.len().min(self.next + 1);
        token
    }

    pub fn at(&self, word: &str) -> bool {
        self.word() == word
    }

    pub fn at_all(&self, words: &[&str]) -> bool {
        words.iter().enumerate().all(|(ahead, word)| self.word_at(ahead) == *word)
    }

    /// Whether the statement ends here, with a semicolon or with the text.
    pub fn at_end(&self) -> bool {
        self.is_done() || self.at(";")
    }

    /// Whether all tokens are consumed.
    pub fn is_done(&self) -> bool {
        self.next == self.tokens.len()
    }

    /// Consumes a word or symbol if it is next.
    pub fn take(&mut self, word: &str) -> bool {
        let found = self.at(word);
        self.next += usize::from(found);
        found
    }

    /// Consumes all of the words or none.
    pub fn take_all(&mut self, words: &[&str]) -> bool {
        let found = self.at_all(words);
        if found {
            self.next += words.len();
        }
        found
    }

    /// Consumes one of the words and returns it.
    pub fn take_any(&mut self, words: &[&'static str]) -> Option<&'static str> {
        words.iter().copied().find(|word| self.take(word))
    }

    pub fn expect(&mut self, word: &str) -> Result<()> {
        if self.take(word) { Ok(()) } else { Err(self.unexpected()) }
    }

    pub fn expect_all(&mut self, words: &[&str]) -> Result<()> {
        words.iter().try_for_each(|word| self.expect(word))
    }

    pub fn expect_any(&mut self, words: &[&'static str]) -> Result<&'static str> {
        self.take_any(words).ok_or_else(|| self.unexpected())
    }

    /// One or more items with commas between them.
    pub fn list<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// A `list` in parentheses.
    pub fn enclosed_list<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.expect("(")?;
        let items = self.list(item)?;
        self.expect(")")?;
        Ok(items)
    }

    /// One item in parentheses.
    pub fn enclosed<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<T> {
        self.expect("(")?;
        let found = item(self)?;
        self.expect(")")?;
        Ok(found)
    }

    /// The item after `word`, if that word is next.
    pub fn after<T>(&mut self, word: &str, item: fn(&mut Self) -> Result<T>) -> Result<Option<T>> {
        if self.take(word) { item(self).map(Some) } else { Ok(None) }
    }

    /// The number of consumed tokens, for `rewind` and `span_from`.
    pub fn mark(&self) -> usize {
        self.next
    }

    /// Goes back to a mark. Rules that contain themselves must not, or parsing takes exponential
    /// time.
    pub fn rewind(&mut self, mark: usize) {
        self.next = mark.min(self.next);
    }

    /// The tokens that were consumed since a mark.
    pub fn span_from(&self, mark: usize) -> Span {
        match self.tokens.get(mark..self.next) {
            Some([first, .., last]) => first.span.to(last.span),
            Some([only]) => only.span,
            _ => Span::NONE,
        }
    }

    /// Consumes the rest of the statement.
    pub fn skip_rest(&mut self) -> Span {
        let mark = self.mark();
        while !self.at_end() {
            self.advance();
        }
        self.span_from(mark)
    }

    /// The syntax error for the next token.
    pub fn unexpected(&self) -> Error {
        let token = self.peek();
        if token.kind == TokenKind::End {
            let position = u32::try_from(self.text.chars().count() + 1).ok();
            return SyntaxError::new("42601", "syntax error at end of input", position);
        }
        let message = format!("syntax error at or near \"{}\"", token.span.of(self.text));
        self.error("42601", message, token.span)
    }

    /// An error with a message of its own. `Span::NONE` gives it no position.
    pub fn error(&self, code: &'static str, message: impl Into<String>, span: Span) -> Error {
        let position = span.location().and_then(|offset| position_of(self.text, offset));
        SyntaxError::new(code, message, position)
    }

    /// The error for valid syntax that is not implemented.
    pub fn unsupported(&self, feature: &str) -> Error {
        let mut error = SyntaxError::new("0A000", format!("{feature} is not supported"), None);
        error.hint = Some("docs/reference/postgresql.md lists what is served.");
        error
    }

    /// Applies a rule that may contain itself, within the limits of depth.
    pub fn nested<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == limits::HEIGHT {
            return Err(too_deep());
        }
        let siblings = std::mem::take(&mut self.height);
        self.depth += 1;
        let found = rule(self);
        self.depth -= 1;
        self.height = siblings.max(self.height + 1);
        found
    }

    /// Notes that a loop puts a node above all that the current rule has read.
    fn grow(&mut self) -> Result<()> {
        self.height += 1;
        if self.depth + self.height > limits::HEIGHT { Err(too_deep()) } else { Ok(()) }
    }
}

/// The INTO of a statement's first SELECT, which makes the statement a CREATE TABLE AS.
fn take_into(query: &mut Query) -> Option<SelectInto> {
    match &mut query.body {
        QueryBody::Select(select) => select.into.take(),
        QueryBody::SetOperations { first, .. } => take_into(first),
        _ => None,
    }
}

fn too_deep() -> Error {
    let mut error = SyntaxError::new("54001", "the statement is nested too deeply", None);
    error.hint = Some("Use lists, such as IN (...), instead of long chains of operators.");
    error
}
