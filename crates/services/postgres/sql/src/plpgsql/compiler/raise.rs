//! RAISE.

use sql_syntax::lexer::TokenKind;
use sql_types::error::{Error, state};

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
        let mut raise = Raise { again: self.word(0) == ";", ..Raise::default() };
        if let Some((_, level)) = LEVELS.iter().find(|(word, _)| self.take(word)) {
            raise.level = *level;
        }
        if let Some(text) = self.take_kind(TokenKind::String) {
            while self.take(",") {
                raise.arguments.push(self.sql_until(&[",", "using", ";"])?);
            }
            raise.format = Some(text);
            check_arguments(&raise)?;
        } else if self.take("sqlstate") {
            raise.code = Some(self.error_code()?);
        } else if self.is_name(0) && !self.is_next("using") {
            let name = self.name()?;
            let message = format!("unrecognized exception condition \"{name}\"");
            let code = conditions::code_of(&name);
            let code = code.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
            (raise.code, raise.condition) = (Some(code.to_owned()), Some(name));
        }
        if self.take("using") {
            loop {
                let option = self.name()?;
                if !self.take("=") {
                    self.expect(":=")?;
                }
                raise.options.push((option, self.sql_until(&[",", ";"])?));
                if !self.take(",") {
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
