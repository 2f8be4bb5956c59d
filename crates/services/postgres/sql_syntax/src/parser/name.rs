//! Names and simple constants. The class of a keyword decides which kinds of name it can be.

use super::Parser;
use crate::error::Result;
use crate::keywords::Class;
use crate::lexer::{Token, TokenKind};
use crate::tree::{Ident, Name, Relation};

impl Parser<'_> {
    /// The name of a column, table or most other objects (`ColId` in PostgreSQL's grammar).
    pub fn ident(&mut self) -> Result<Ident> {
        if self.is_lenient { self.label() } else { self.ident_if(self.at_ident()) }
    }

    pub fn at_ident(&self) -> bool {
        self.peek().is_ident()
    }

    /// Any word, as after AS or a dot (`ColLabel`).
    pub fn label(&mut self) -> Result<Ident> {
        self.ident_if(self.peek().class().is_some())
    }

    /// Any word that is not reserved, as for a role or an option (`NonReservedWord`).
    pub fn non_reserved(&mut self) -> Result<Ident> {
        self.ident_if(self.peek().class().is_some_and(|class| class != Class::Reserved))
    }

    /// The name of a type, function or parameter (`type_function_name`).
    pub fn type_function_ident(&mut self) -> Result<Ident> {
        self.ident_if(self.peek().is_type_function_ident())
    }

    fn ident_if(&mut self, is_allowed: bool) -> Result<Ident> {
        if is_allowed { Ok(self.advance().to_ident()) } else { Err(self.unexpected()) }
    }

    /// An `ident` and any labels after dots (`any_name`, `qualified_name`).
    pub fn name(&mut self) -> Result<Name> {
        let first = self.ident()?;
        self.name_after(first)
    }

    /// `func_name`.
    pub fn function_name(&mut self) -> Result<Name> {
        if self.word_at(1) == "." { self.name() } else { Ok(self.type_function_ident()?.into()) }
    }

    pub(super) fn name_after(&mut self, first: Ident) -> Result<Name> {
        let mut parts = vec![first];
        while self.take(".") {
            parts.push(self.label()?);
        }
        Ok(Name(parts))
    }

    /// `(a, b)`, or nothing if no parenthesis is next.
    pub fn optional_columns(&mut self) -> Result<Vec<Ident>> {
        if self.at("(") { self.enclosed_list(Self::ident) } else { Ok(Vec::new()) }
    }

    /// `t`, `t *`, `ONLY t` or `ONLY (t)`.
    pub fn relation(&mut self) -> Result<Relation> {
        let only = self.take("only");
        let name = if only && self.at("(") { self.enclosed(Self::name)? } else { self.name()? };
        if !only {
            self.take("*");
        }
        Ok(Relation { name, only })
    }

    pub fn at_string(&self) -> bool {
        self.peek().kind == TokenKind::String
    }

    /// The value of a string in any kind of quotes.
    pub fn string(&mut self) -> Result<String> {
        if self.at_string() { Ok(self.advance().text.to_string()) } else { Err(self.unexpected()) }
    }

    /// Whether a number is next, with or without a sign.
    pub fn at_number(&self) -> bool {
        self.peek_at(usize::from(matches!(self.word(), "+" | "-"))).kind == TokenKind::Number
    }

    /// A number with an optional sign, as in `Literal::Number` (`NumericOnly`).
    pub fn number(&mut self) -> Result<String> {
        let sign = self.take_any(&["+", "-"]).filter(|sign| *sign == "-").unwrap_or_default();
        match self.peek() {
            Token { kind: TokenKind::Number, .. } => Ok([sign, &self.advance().text].concat()),
            _ => Err(self.unexpected()),
        }
    }

    /// An integer with an optional sign.
    pub fn integer(&mut self) -> Result<i64> {
        self.number_of_type()
    }

    /// The number of a large object.
    pub(crate) fn oid(&mut self) -> Result<u32> {
        self.number_of_type()
    }

    fn number_of_type<T: std::str::FromStr>(&mut self) -> Result<T> {
        let mark = self.mark();
        self.number()?.parse().map_err(|_| {
            self.rewind(mark.max(self.mark() - 1));
            self.unexpected()
        })
    }

    /// An integer without a sign, below 2^31 (`Iconst`).
    pub fn unsigned(&mut self) -> Result<u32> {
        let token = self.peek();
        match token.text.parse::<i32>() {
            Ok(value) if token.kind == TokenKind::Number => {
                self.advance();
                Ok(value.unsigned_abs())
            }
            _ => Err(self.unexpected()),
        }
    }
}
