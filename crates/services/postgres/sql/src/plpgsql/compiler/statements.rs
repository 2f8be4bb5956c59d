//! Statements of a block, but for loops and RAISE.

use sql_syntax::Parser;
use sql_syntax::lexer::TokenKind;
use sql_syntax::tree::{Expr, ExprKind, Name};
use sql_types::error::state;
use sql_types::value::data_type::{DataType, oid};

use super::{Compiler, Returns};
use crate::bind::Variable;
use crate::limits;
use crate::outcome::{Result, refuse};
use crate::plpgsql::call_stack::Quote;
use crate::plpgsql::code::{Destination, HELD, Heights, Instruction, Source, Target};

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
            let (label, first) = (self.label()?, self.code.len());
            let token = self.at;
            self.one(label)?;
            self.place_statement(first, token);
            self.expect(";")?;
        }
        Ok(())
    }

    fn one(&mut self, label: Option<String>) -> Result<()> {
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
        match self.word(0) {
            "if" => self.a_branch(),
            "case" => self.a_case(),
            "exit" | "continue" => self.exit(),
            "return" => self.return_value(),
            "raise" => self.raise(),
            "assert" => self.assert(),
            "execute" => self.execute(),
            "perform" => {
                self.at += 1;
                let mut query = self.sql_until(&[";"])?;
                let text = format!("SELECT {}", query.quote.text).into();
                query.quote = Quote { kind: Quote::STATEMENT, text };
                self.code.push(Instruction::Perform(query));
                Ok(())
            }
            "get" => self.diagnostics(),
            "null" if self.word(1) == ";" => {
                self.at += 1;
                Ok(())
            }
            "open" => self.open(),
            "fetch" | "move" => self.fetch(),
            "close" => self.close(),
            word if word == "(" || matches!(self.kind(0), TokenKind::Word(_)) => self.sql(),
            _ => Err(self.unexpected()),
        }
    }

    /// `a.b[1] := …`, also with `=`.
    fn is_assignment(&self) -> bool {
        let mut at = 0;
        loop {
            if !self.is_name(at) && self.kind(at) != TokenKind::Parameter {
                return false;
            }
            at += 1;
            if self.word(at) != "." {
                break;
            }
            at += 1;
        }
        let mut depth = 0_usize;
        while depth > 0 || self.word(at) == "[" {
            match self.word(at) {
                "[" => depth += 1,
                "]" => depth -= 1,
                _ if self.kind(at) == TokenKind::End => return false,
                _ => {}
            }
            at += 1;
        }
        matches!(self.word(at), ":=" | "=")
    }

    fn assignment(&mut self) -> Result<()> {
        let start = self.at;
        let target = self.variable()?;
        self.at += 1;
        let mut value = self.sql_until(&[";"])?;
        value.quote = self.quote(Quote::ASSIGNMENT, start..self.at);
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
            self.expect("then")?;
            self.inner_statements(&["elsif", "elseif", "else", "end"])?;
            ends.push(self.jump());
            self.land(&[next]);
            if !self.take("elsif") && !self.take("elseif") {
                break;
            }
        }
        if self.take("else") {
            self.inner_statements(&["end"])?;
        }
        self.land(&ends);
        self.expect("end")?;
        self.expect("if")
    }

    fn a_case(&mut self) -> Result<()> {
        self.at += 1;
        let operand = Some(self.until(&["when"])).filter(|tokens| !tokens.is_empty());
        let operand = operand.map(|tokens| self.parser(tokens).whole(Parser::expression));
        let operand = operand.transpose()?.map(|operand| self.computed_once(operand));
        let mut ends = Vec::new();
        while self.take("when") {
            let condition = match operand.clone() {
                None => self.sql_until(&["then"])?,
                Some((value, holder)) => {
                    let tokens = self.closed_until(&["then"])?;
                    let list = self.parser(tokens).whole(|it| it.list(Parser::expression))?;
                    let equal = ExprKind::InList { value: Box::new(value), list, negated: false };
                    let mut condition = self.expression(equal.into());
                    condition.names = condition.names.iter().cloned().chain(holder).collect();
                    condition
                }
            };
            self.expect("then")?;
            self.code.push(Instruction::JumpUnless { condition, to: usize::MAX });
            let next = self.code.len() - 1;
            self.inner_statements(&["when", "else", "end"])?;
            ends.push(self.jump());
            self.land(&[next]);
        }
        match self.take("else") {
            true => self.inner_statements(&["end"])?,
            false => self.code.push(Instruction::NoCase),
        }
        self.land(&ends);
        self.expect("end")?;
        self.expect("case")
    }

    /// What stands for the operand of CASE, and the variable that holds it, unless it is one. Its
    /// type is not known before it runs, so it is the field of a record.
    fn computed_once(&mut self, operand: Expr) -> (Expr, Option<Variable>) {
        const HOLDER: &str = "operand of CASE";
        if matches!(operand.kind, ExprKind::Column(_) | ExprKind::Parameter(_)) {
            return (operand, None);
        }
        let value = self.expression(operand);
        let slot = self.declare("", HOLDER, DataType::plain(oid::RECORD));
        self.code.push(Instruction::Hold { slot, value });
        (ExprKind::Column(Name::new(&[HOLDER, HELD])).into(), self.names.pop())
    }

    /// EXIT and CONTINUE.
    fn exit(&mut self) -> Result<()> {
        let continues = self.is_next("continue");
        self.at += 1;
        let label = (self.is_name(0) && !self.is_next("when")).then(|| self.name()).transpose()?;
        let condition = match self.take("when") {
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
        if self.take("next") {
            let value = match self.word(0) {
                ";" => None,
                _ => Some(self.sql_until(&[";"])?),
            };
            self.refuse_unless_set("RETURN NEXT")?;
            self.code.push(Instruction::ReturnNext(value));
            return Ok(());
        }
        if self.take("query") {
            self.refuse_unless_set("RETURN QUERY")?;
            let source = self.source(&[";"])?;
            self.code.push(Instruction::ReturnQuery(source));
            return Ok(());
        }
        let value = match self.word(0) {
            ";" => None,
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
        if !self.take("execute") {
            let tokens = self.closed_until(ends)?;
            return self.statement(tokens).map(Source::Fixed);
        }
        let text = self.sql_until(&[&["using"], ends].concat())?;
        let mut using = Vec::new();
        if self.take("using") {
            loop {
                using.push(self.sql_until(&[&[","], ends].concat())?);
                if !self.take(",") {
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
            if self.take("into") {
                into = Some(self.into()?);
            } else if self.take("using") {
                loop {
                    using.push(self.sql_until(&[",", "into", ";"])?);
                    if !self.take(",") {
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
        let written = self.closed_until(&[";"])?;
        let is_into = |place: &usize| {
            let belongs = matches!(self.tokens[place - 1].word(), "insert" | "merge" | "." | "as");
            self.tokens[*place].word() == "into" && !belongs
        };
        let mut into: Option<Destination> = None;
        let mut tokens = self.tokens[written.clone()].to_vec();
        let mut quote = self.quote(Quote::STATEMENT, written.clone());
        if let Some(place) = written.clone().skip(1).find(is_into) {
            self.at = place + 1;
            into = Some(self.into()?);
            tokens.drain(place - written.start..self.at - written.start);
            quote = self.quote_without(written.clone(), place..self.at);
            self.at = written.end;
        }
        let statement = Parser::new(&self.text, &tokens).whole(Parser::statement)?;
        let statement = self.embedded(statement.into(), quote);
        self.code.push(Instruction::Run { source: Source::Fixed(statement), into });
        Ok(())
    }

    fn diagnostics(&mut self) -> Result<()> {
        self.at += 1;
        let stacked = self.take("stacked");
        let _ = self.take("current");
        self.expect("diagnostics")?;
        let mut items: Vec<(Target, String)> = Vec::new();
        loop {
            let target = self.variable()?;
            if !self.take("=") {
                self.expect(":=")?;
            }
            items.push((target, self.name()?));
            if !self.take(",") {
                break;
            }
        }
        self.code.push(Instruction::Diagnostics { stacked, items });
        Ok(())
    }

    fn assert(&mut self) -> Result<()> {
        self.at += 1;
        let condition = self.sql_until(&[",", ";"])?;
        let message = match self.take(",") {
            true => Some(self.sql_until(&[";"])?),
            false => None,
        };
        self.code.push(Instruction::Assert { condition, message });
        Ok(())
    }
}
