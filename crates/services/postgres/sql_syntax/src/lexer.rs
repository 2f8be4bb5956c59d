//! Lexer: text into tokens (PostgreSQL manual, section 4.1).
//!
//! A token borrows from the text unless its value differs from its spelling. Blanks and comments
//! leave no token. Not here: what lies between quotes (`quoted`).

mod quoted;

use std::borrow::Cow;

use crate::error::{Error, Result, SyntaxError, position_of};
use crate::keywords::{self, Class};
use crate::limits;
use crate::tree::{Ident, Span};

#[derive(Clone, Debug, PartialEq)]
pub struct Token<'a> {
    pub kind: TokenKind,
    /// The value, as each kind describes it.
    pub text: Cow<'a, str>,
    pub span: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword or a name without quotes, in lower case.
    Word(Class),
    QuotedName,
    /// Without quotes and escapes.
    String,
    /// `b` or `x`, and the digits.
    Bits,
    /// Decimal, without a sign and underscores.
    Number,
    /// The digits of `$1`.
    Parameter,
    /// An operator or punctuation. `!=` is `<>`.
    Symbol,
    /// What the parser sees after the last token.
    End,
}

pub(crate) static END: Token<'static> =
    Token { kind: TokenKind::End, text: Cow::Borrowed(""), span: Span::NONE };

impl Token<'_> {
    /// The text of a word or symbol; empty for any other token.
    pub fn word(&self) -> &str {
        if matches!(self.kind, TokenKind::Word(_) | TokenKind::Symbol) { &self.text } else { "" }
    }

    /// `None` if the token is neither a word nor a quoted name.
    pub fn class(&self) -> Option<Class> {
        match self.kind {
            TokenKind::Word(class) => Some(class),
            TokenKind::QuotedName => Some(Class::Name),
            _ => None,
        }
    }

    /// Whether it can name a column or a table.
    pub fn is_ident(&self) -> bool {
        matches!(self.class(), Some(Class::Name | Class::Unreserved | Class::ColumnName))
    }

    pub fn is_type_function_ident(&self) -> bool {
        matches!(self.class(), Some(Class::Name | Class::Unreserved | Class::TypeFunctionName))
    }

    pub fn is_operator(&self) -> bool {
        self.kind == TokenKind::Symbol
            && self.text.bytes().next().is_some_and(is_operator_byte)
            && self.text != "=>"
    }

    pub fn to_ident(&self) -> Ident {
        Ident { value: self.text.as_ref().to_owned(), span: self.span }
    }

    pub fn into_owned(self) -> Token<'static> {
        Token { kind: self.kind, text: Cow::Owned(self.text.into_owned()), span: self.span }
    }
}

pub fn tokenize(text: &str) -> Result<Vec<Token<'_>>> {
    if u32::try_from(text.len()).is_err() {
        return Err(SyntaxError::new("54000", "the statement is too long", None));
    }
    let mut lexer = Lexer { text, start: 0, at: 0 };
    let mut tokens = Vec::with_capacity((text.len() / 4).min(1024));
    while lexer.skip_blanks()? {
        let (kind, text) = lexer.token()?;
        tokens.push(Token { kind, text, span: lexer.span() });
    }
    Ok(tokens)
}

type Lexeme<'a> = (TokenKind, Cow<'a, str>);

struct Lexer<'a> {
    text: &'a str,
    /// The first byte of the current token.
    start: usize,
    at: usize,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a [u8] {
        &self.text.as_bytes()[self.at..]
    }

    fn span(&self) -> Span {
        Span { start: self.start as u32, end: self.at as u32 }
    }

    fn spelling(&self) -> &'a str {
        &self.text[self.start..self.at]
    }

    fn skip_while(&mut self, is_part: impl Fn(u8) -> bool) {
        self.at += self.rest().iter().take_while(|byte| is_part(**byte)).count();
    }

    /// An error about what has been read of the current token.
    fn error(&self, message: &str) -> Error {
        let message = format!("{message} at or near \"{}\"", self.spelling());
        SyntaxError::new("42601", message, position_of(self.text, self.span().start))
    }

    fn unterminated(&mut self, what: &str) -> Error {
        self.at = self.text.len();
        self.error(&format!("unterminated {what}"))
    }

    /// Returns whether a token follows.
    fn skip_blanks(&mut self) -> Result<bool> {
        loop {
            self.skip_while(is_blank);
            self.start = self.at;
            match self.rest() {
                [b'-', b'-', ..] => self.skip_while(|byte| !is_newline(byte)),
                [b'/', b'*', ..] => self.skip_comment()?,
                rest => return Ok(!rest.is_empty()),
            }
        }
    }

    fn skip_comment(&mut self) -> Result<()> {
        let mut depth = 0_usize;
        loop {
            match self.rest() {
                [b'/', b'*', ..] => (depth, self.at) = (depth + 1, self.at + 2),
                [b'*', b'/', ..] => (depth, self.at) = (depth - 1, self.at + 2),
                [] => return Err(self.unterminated("/* comment")),
                _ => self.at += 1,
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }

    fn token(&mut self) -> Result<Lexeme<'a>> {
        let length = match self.rest() {
            [b'\'', ..] => return self.plain_string(0),
            [b'n' | b'N', b'\'', ..] => return self.plain_string(1),
            [b'e' | b'E', b'\'', ..] => return self.escaped_string(),
            [prefix @ (b'b' | b'B' | b'x' | b'X'), b'\'', ..] => return self.bits(*prefix),
            [b'u' | b'U', b'&', b'\'' | b'"', ..] => return self.with_unicode_escapes(),
            [b'"', ..] => return Ok((TokenKind::QuotedName, cut(self.quoted_name()?))),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => return self.number(),
            [b'$', b'0'..=b'9', ..] => return self.parameter(),
            [b'$', ..] => return self.dollar_string(),
            [first, ..] if begins_word(*first) => return Ok(self.word()),
            [first, ..] if is_operator_byte(*first) => return self.operator(),
            [b':', b':' | b'=', ..] | [b'.', b'.', ..] => 2,
            _ => 1,
        };
        self.at += length;
        Ok((TokenKind::Symbol, self.spelling().into()))
    }

    fn word(&mut self) -> Lexeme<'a> {
        self.skip_while(continues_word);
        let word = self.spelling();
        if let Some(keyword) = keywords::find(word) {
            return (TokenKind::Word(keyword.class), keyword.word.into());
        }
        let word = &word[..word.floor_char_boundary(limits::NAME_BYTES)];
        // PostgreSQL folds only ASCII. The names in catalogs of earlier releases are fully folded.
        let is_folded = word.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase());
        let folded = if is_folded { word.into() } else { cut(word.to_lowercase().into()) };
        (TokenKind::Word(Class::Name), folded)
    }

    fn operator(&mut self) -> Result<Lexeme<'a>> {
        let rest = self.rest();
        let is_part = |at: &usize| {
            is_operator_byte(rest[*at])
                && !matches!(rest[*at..], [b'-', b'-', ..] | [b'/', b'*', ..])
        };
        let mut length = (0..rest.len()).take_while(is_part).count();
        if length > limits::NAME_BYTES {
            self.at += length;
            return Err(self.error("operator too long"));
        }
        // `a>-1` compares with a negative number: the standard's operators end with no sign.
        if rest[..length].iter().all(|byte| b"+-*/<>=".contains(byte)) {
            while length > 1 && matches!(rest[length - 1], b'+' | b'-') {
                length -= 1;
            }
        }
        self.at += length;
        let symbol = if self.spelling() == "!=" { "<>" } else { self.spelling() };
        Ok((TokenKind::Symbol, symbol.into()))
    }

    fn parameter(&mut self) -> Result<Lexeme<'a>> {
        self.at += 1;
        self.skip_while(|byte| byte.is_ascii_digit());
        self.reject_junk("parameter")?;
        let digits = &self.spelling()[1..];
        if digits.parse::<i32>().is_err() {
            return Err(self.error("parameter number too large"));
        }
        Ok((TokenKind::Parameter, digits.into()))
    }

    fn number(&mut self) -> Result<Lexeme<'a>> {
        match self.rest() {
            [b'0', b'x' | b'X', ..] => return self.prefixed_integer(16, "hexadecimal"),
            [b'0', b'o' | b'O', ..] => return self.prefixed_integer(8, "octal"),
            [b'0', b'b' | b'B', ..] => return self.prefixed_integer(2, "binary"),
            _ => self.skip_digits(10),
        }
        // `1..9` is a range of PL/pgSQL.
        if self.rest().starts_with(b".") && !self.rest().starts_with(b"..") {
            self.at += 1;
            if self.rest().first().is_some_and(u8::is_ascii_digit) {
                self.skip_digits(10);
            }
        }
        match self.rest() {
            [b'e' | b'E', b'0'..=b'9', ..] | [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => {
                self.at += 2;
                self.skip_digits(10);
            }
            [b'e' | b'E', b'+' | b'-', ..] => {
                self.at += 2;
                return Err(self.error("trailing junk after numeric literal"));
            }
            _ => {}
        }
        self.reject_junk("numeric literal")?;
        let digits = self.spelling();
        let text =
            if digits.contains('_') { digits.replace('_', "").into() } else { digits.into() };
        Ok((TokenKind::Number, text))
    }

    fn prefixed_integer(&mut self, radix: u32, kind: &str) -> Result<Lexeme<'a>> {
        self.at += 2;
        self.skip_digits(radix);
        if self.spelling().len() == 2 {
            self.at += usize::from(self.rest().starts_with(b"_"));
            if !self.rest().first().is_some_and(|byte| continues_word(*byte)) {
                return Err(self.error(&format!("invalid {kind} integer")));
            }
            self.skip_while(continues_word);
            return Err(self.error("trailing junk after numeric literal"));
        }
        self.reject_junk("numeric literal")?;
        let value = u128::from_str_radix(&self.spelling()[2..].replace('_', ""), radix);
        let too_long = |_| {
            let message = format!("A {kind} integer of more than 128 bits is not supported");
            SyntaxError::new("0A000", message, None)
        };
        Ok((TokenKind::Number, value.map_err(too_long)?.to_string().into()))
    }

    /// Each digit may follow one underscore.
    fn skip_digits(&mut self, radix: u32) {
        let is_digit = |byte: &u8| char::from(*byte).is_digit(radix);
        loop {
            match self.rest() {
                [digit, ..] if is_digit(digit) => self.at += 1,
                [b'_', digit, ..] if is_digit(digit) => self.at += 2,
                _ => return,
            }
        }
    }

    fn reject_junk(&mut self, what: &str) -> Result<()> {
        if !self.rest().first().is_some_and(|byte| begins_word(*byte)) {
            return Ok(());
        }
        self.skip_while(continues_word);
        Err(self.error(&format!("trailing junk after {what}")))
    }
}

fn cut(name: Cow<'_, str>) -> Cow<'_, str> {
    if name.len() <= limits::NAME_BYTES {
        return name;
    }
    name[..name.floor_char_boundary(limits::NAME_BYTES)].to_owned().into()
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

fn is_newline(byte: u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

fn begins_word(byte: u8) -> bool {
    matches!(byte, b'a'..=b'z' | b'A'..=b'Z' | b'_' | 0x80..)
}

fn continues_word(byte: u8) -> bool {
    begins_word(byte) || matches!(byte, b'0'..=b'9' | b'$')
}

fn is_operator_byte(byte: u8) -> bool {
    matches!(byte, b'+' | b'-' | b'*' | b'/' | b'<' | b'>' | b'=')
        || matches!(byte, b'~' | b'!' | b'@' | b'#' | b'%' | b'^' | b'&' | b'|' | b'`' | b'?')
}
