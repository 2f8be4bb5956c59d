//! RAISE.

use sql_types::error::{Error, state};
use sqlparser::tokenizer::Token;

use super::Compiler;
use crate::outcome::{Result, refuse};
use crate::plpgsql::code::{Instruction, Level, Raise};
use crate::plpgsql::conditions;

const LEVELS: [(&str, Level); 6] = [
    ("debug", Level::Debug),
    ("log", Level::Log),
    ("info", Level::Info),
    ("notice", Level::Notice),
    ("warning", Level::Warning),
    ("exception", Level::Exception),
];

impl Compiler<'_> {
    pub(super) fn raise(&mut self) -> Result<()> {
        self.at += 1;
        let mut raise = Raise { again: *self.peek(0) == Token::SemiColon, ..Raise::default() };
        if let Some((_, level)) = LEVELS.iter().find(|(word, _)| self.take_word(word)) {
            raise.level = *level;
        }
        let text = match self.peek(0).clone() {
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Some(text),
            Token::DollarQuotedString(text) => Some(text.value),
            _ => None,
        };
        if text.is_some() {
            self.at += 1;
            while self.take(&Token::Comma) {
                raise.arguments.push(self.sql_until(&[",", "using", ";"])?);
            }
            raise.format = text;
            check_arguments(&raise)?;
        } else if self.take_word("sqlstate") {
            raise.code = Some(match self.peek(0).clone() {
                Token::SingleQuotedString(code) if conditions::is_code(&code) => code,
                _ => return refuse(state::SYNTAX_ERROR, "invalid SQLSTATE code"),
            });
            self.at += 1;
        } else if matches!(self.peek(0), Token::Word(_)) && !self.is_next("using") {
            let name = self.name()?;
            let message = format!("unrecognized exception condition \"{name}\"");
            let code = conditions::code_of(&name);
            let code = code.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
            (raise.code, raise.condition) = (Some(code.to_owned()), Some(name));
        }
        if self.take_word("using") {
            loop {
                let option = self.name()?;
                if !self.take(&Token::Eq) {
                    self.expect(&Token::Assignment)?;
                }
                raise.options.push((option, self.sql_until(&[",", ";"])?));
                if !self.take(&Token::Comma) {
                    break;
                }
            }
        }
        self.code.push(Instruction::Raise(raise));
        Ok(())
    }
}

fn check_arguments(raise: &Raise) -> Result<()> {
    let format = raise.format.as_deref().unwrap_or_default().replace("%%", "");
    let wanted = format.matches('%').count();
    let message = match wanted.cmp(&raise.arguments.len()) {
        std::cmp::Ordering::Equal => return Ok(()),
        std::cmp::Ordering::Less => "too many parameters specified for RAISE",
        std::cmp::Ordering::Greater => "too few parameters specified for RAISE",
    };
    refuse(state::SYNTAX_ERROR, message)
}
