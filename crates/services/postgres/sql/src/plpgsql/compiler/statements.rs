//! Statements of a block, but for loops and RAISE.

use sql_types::error::state;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::{Compiler, Returns, is_word};
use crate::limits;
use crate::outcome::{Result, refuse};
use crate::plpgsql::code::{Destination, Heights, Instruction, Source, Target};

impl Compiler<'_> {
    /// Compiles statements up to one of these words, which is left.
    pub(super) fn statements(&mut self, ends: &[&str]) -> Result<()> {
        if self.around.len() > limits::NESTING {
            return refuse(state::TOO_COMPLEX, "the program is nested too deeply");
        }
        while !ends.iter().any(|end| self.is_next(end)) {
            if self.is_done() {
                return Err(self.unexpected());
            }
            self.one()?;
            self.expect(&Token::SemiColon)?;
        }
        Ok(())
    }

    fn one(&mut self) -> Result<()> {
        let label = self.label()?;
        if self.is_next("declare") || self.is_next("begin") {
            return self.block_after(label);
        }
        if self.starts_loop() {
            return self.a_loop(label);
        }
        if label.is_some() {
            return Err(self.unexpected());
        }
        if self.is_assignment() {
            return self.assignment();
        }
        let word = match self.peek(0) {
            Token::Word(word) if word.quote_style.is_none() => word.value.to_lowercase(),
            Token::LParen => String::new(),
            _ => return Err(self.unexpected()),
        };
        match word.as_str() {
            "if" => self.a_branch(),
            "case" => self.a_case(),
            "exit" | "continue" => self.exit(),
            "return" => self.return_value(),
            "raise" => self.raise(),
            "assert" => self.assert(),
            "execute" => self.execute(),
            "perform" => {
                self.at += 1;
                let query = self.sql_until(&[";"])?;
                self.code.push(Instruction::Perform(query));
                Ok(())
            }
            "get" => self.diagnostics(),
            "null" if *self.peek(1) == Token::SemiColon => {
                self.at += 1;
                Ok(())
            }
            "open" => self.open(),
            "fetch" | "move" => self.fetch(),
            "close" => self.close(),
            _ => self.sql(),
        }
    }

    /// `a.b[1] := …`, also with `=`.
    fn is_assignment(&self) -> bool {
        let mut at = 0;
        loop {
            if !matches!(self.peek(at), Token::Word(_) | Token::Placeholder(_)) {
                return false;
            }
            at += 1;
            if *self.peek(at) != Token::Period {
                break;
            }
            at += 1;
        }
        let mut depth = 0_usize;
        while depth > 0 || *self.peek(at) == Token::LBracket {
            match self.peek(at) {
                Token::LBracket => depth += 1,
                Token::RBracket => depth -= 1,
                Token::EOF => return false,
                _ => {}
            }
            at += 1;
        }
        matches!(self.peek(at), Token::Assignment | Token::Eq)
    }

    fn assignment(&mut self) -> Result<()> {
        let target = self.variable()?;
        self.at += 1;
        let value = self.sql_until(&[";"])?;
        self.code.push(Instruction::Assign { target, value });
        Ok(())
    }

    /// Emits a jump that is made unless a condition holds.
    pub(super) fn unless(&mut self, ends: &[&str]) -> Result<usize> {
        let condition = self.sql_until(ends)?;
        self.code.push(Instruction::JumpUnless { condition, to: usize::MAX });
        Ok(self.code.len() - 1)
    }

    /// Statements within others.
    fn inner_statements(&mut self, ends: &[&str]) -> Result<()> {
        self.depth += 1;
        if self.depth > limits::NESTING {
            return refuse(state::TOO_COMPLEX, "the program is nested too deeply");
        }
        let result = self.statements(ends);
        self.depth -= 1;
        result
    }

    fn a_branch(&mut self) -> Result<()> {
        self.at += 1;
        let mut ends = Vec::new();
        loop {
            let next = self.unless(&["then"])?;
            self.expect_word("then")?;
            self.inner_statements(&["elsif", "elseif", "else", "end"])?;
            ends.push(self.jump());
            self.land(&[next]);
            if !self.take_word("elsif") && !self.take_word("elseif") {
                break;
            }
        }
        if self.take_word("else") {
            self.inner_statements(&["end"])?;
        }
        self.land(&ends);
        self.expect_word("end")?;
        self.expect_word("if")
    }

    fn a_case(&mut self) -> Result<()> {
        self.at += 1;
        let operand = self.until(&["when"]);
        let mut ends = Vec::new();
        while self.take_word("when") {
            let tokens = self.until(&["then"]);
            let condition = match operand.is_empty() {
                true => self.expression(&tokens)?,
                false => self.expression(&is_in(&operand, &tokens))?,
            };
            self.expect_word("then")?;
            self.code.push(Instruction::JumpUnless { condition, to: usize::MAX });
            let next = self.code.len() - 1;
            self.inner_statements(&["when", "else", "end"])?;
            ends.push(self.jump());
            self.land(&[next]);
        }
        match self.take_word("else") {
            true => self.inner_statements(&["end"])?,
            false => self.code.push(Instruction::NoCase),
        }
        self.land(&ends);
        self.expect_word("end")?;
        self.expect_word("case")
    }

    /// EXIT and CONTINUE.
    fn exit(&mut self) -> Result<()> {
        let continues = self.is_next("continue");
        self.at += 1;
        let label = match self.peek(0) {
            Token::Word(_) if !self.is_next("when") => Some(self.name()?),
            _ => None,
        };
        let condition = match self.take_word("when") {
            true => Some(self.unless(&[";"])?),
            false => None,
        };
        let fits = |around: &super::Around| match &label {
            Some(_) => around.label == label && (around.is_loop || !continues),
            None => around.is_loop,
        };
        let Some(place) = self.around.iter().rposition(fits) else {
            let what = if continues { "CONTINUE" } else { "EXIT" };
            let more = if continues { "" } else { ", unless it has a label" };
            let message = match label {
                Some(label) => format!(
                    "there is no label \"{label}\" attached to any block or loop enclosing this \
                     statement"
                ),
                None => format!("{what} cannot be used outside a loop{more}"),
            };
            return refuse(state::SYNTAX_ERROR, message);
        };
        let around = &mut self.around[place];
        let (heights, to): (Heights, usize) = match continues {
            true => (around.inside, around.next),
            false => (around.outside, usize::MAX),
        };
        if !continues {
            around.exits.push(self.code.len());
        }
        self.code.push(Instruction::Leave { heights, to });
        if let Some(condition) = condition {
            self.land(&[condition]);
        }
        Ok(())
    }

    fn return_value(&mut self) -> Result<()> {
        self.at += 1;
        if self.take_word("next") {
            let value = match self.peek(0) {
                Token::SemiColon => None,
                _ => Some(self.sql_until(&[";"])?),
            };
            self.refuse_unless_set("RETURN NEXT")?;
            self.code.push(Instruction::ReturnNext(value));
            return Ok(());
        }
        if self.take_word("query") {
            self.refuse_unless_set("RETURN QUERY")?;
            let source = self.source(&[";"])?;
            self.code.push(Instruction::ReturnQuery(source));
            return Ok(());
        }
        let value = match self.peek(0) {
            Token::SemiColon => None,
            _ => Some(self.sql_until(&[";"])?),
        };
        let message = match (self.returns, &value) {
            (Returns::Value, None) => "missing expression",
            (Returns::Nothing, Some(_)) => {
                "RETURN cannot have a parameter in function returning void"
            }
            (Returns::Set, Some(_)) => "RETURN cannot have a parameter in function returning set",
            (Returns::Outputs, Some(_)) => {
                "RETURN cannot have a parameter in function with OUT parameters"
            }
            _ => {
                self.code.push(Instruction::Return(value));
                return Ok(());
            }
        };
        let code = if value.is_none() { state::SYNTAX_ERROR } else { state::DATATYPE_MISMATCH };
        refuse(code, message)
    }

    fn refuse_unless_set(&self, what: &str) -> Result<()> {
        if self.returns == Returns::Set {
            return Ok(());
        }
        let message = format!("cannot use {what} in a non-SETOF function");
        refuse(state::DATATYPE_MISMATCH, message)
    }

    /// A query, or `EXECUTE text [USING …]`.
    pub(super) fn source(&mut self, ends: &[&str]) -> Result<Source> {
        if !self.take_word("execute") {
            let tokens = self.closed_until(ends)?;
            return self.statement(&tokens).map(Source::Fixed);
        }
        let text = self.sql_until(&[&["using"], ends].concat())?;
        let mut using = Vec::new();
        if self.take_word("using") {
            loop {
                using.push(self.sql_until(&[&[","], ends].concat())?);
                if !self.take(&Token::Comma) {
                    break;
                }
            }
        }
        Ok(Source::Computed { text, using })
    }

    fn execute(&mut self) -> Result<()> {
        self.at += 1;
        let text = self.sql_until(&["into", "using", ";"])?;
        let (mut into, mut using) = (None, Vec::new());
        loop {
            if self.take_word("into") {
                into = Some(self.into()?);
            } else if self.take_word("using") {
                loop {
                    using.push(self.sql_until(&[",", "into", ";"])?);
                    if !self.take(&Token::Comma) {
                        break;
                    }
                }
            } else {
                break;
            }
        }
        self.code.push(Instruction::Run { source: Source::Computed { text, using }, into });
        Ok(())
    }

    /// A statement of SQL, out of which INTO is taken.
    fn sql(&mut self) -> Result<()> {
        let mut tokens = self.closed_until(&[";"])?;
        let end = self.at;
        let start = end - tokens.len();
        let is_into = |place: &usize| {
            let before = place.checked_sub(1).map(|before| &tokens[before].token);
            let belongs = |word| before.is_some_and(|before| is_word(before, word));
            is_word(&tokens[*place].token, "into") && !belongs("insert") && !belongs("merge")
        };
        let mut into: Option<Destination> = None;
        if let Some(place) = (0..tokens.len()).find(is_into) {
            self.at = start + place + 1;
            into = Some(self.into()?);
            tokens.drain(place..self.at - start);
            self.at = end;
        }
        let statement = self.statement(&tokens)?;
        self.code.push(Instruction::Run { source: Source::Fixed(statement), into });
        Ok(())
    }

    fn diagnostics(&mut self) -> Result<()> {
        self.at += 1;
        let stacked = self.take_word("stacked");
        let _ = self.take_word("current");
        self.expect_word("diagnostics")?;
        let mut items: Vec<(Target, String)> = Vec::new();
        loop {
            let target = self.variable()?;
            if !self.take(&Token::Eq) {
                self.expect(&Token::Assignment)?;
            }
            items.push((target, self.name()?));
            if !self.take(&Token::Comma) {
                break;
            }
        }
        self.code.push(Instruction::Diagnostics { stacked, items });
        Ok(())
    }

    fn assert(&mut self) -> Result<()> {
        self.at += 1;
        let condition = self.sql_until(&[",", ";"])?;
        let message = match self.take(&Token::Comma) {
            true => Some(self.sql_until(&[";"])?),
            false => None,
        };
        self.code.push(Instruction::Assert { condition, message });
        Ok(())
    }
}

/// `(operand) IN (values)`
fn is_in(operand: &[TokenWithSpan], values: &[TokenWithSpan]) -> Vec<TokenWithSpan> {
    let span = operand[0].span;
    let sign = |token| TokenWithSpan { token, span };
    let mut all = vec![sign(Token::LParen)];
    all.extend_from_slice(operand);
    all.extend([Token::RParen, Token::make_keyword("IN"), Token::LParen].map(sign));
    all.extend_from_slice(values);
    all.push(sign(Token::RParen));
    all
}
