//! Operands: constants, columns, and all forms that enclose their parts.
//!
//! Not here: functions (`call`).

use super::Parser;
use super::query::Enclosed;
use crate::error::Result;
use crate::lexer::TokenKind;
use crate::tree::{
    Call, CastForm, Expr, ExprKind, Literal, Name, Span, Special, Step, TypeName, When,
};

impl Parser<'_> {
    /// `c_expr` in PostgreSQL's grammar.
    pub fn operand(&mut self) -> Result<Expr> {
        let mark = self.mark();
        let token = self.peek();
        let kind = match token.kind {
            TokenKind::Number => self.literal(Literal::Number(token.text.as_ref().to_owned())),
            // `N'a '` is a `bpchar`. Without trailing blanks it stays untyped, as in 0.7.0.
            TokenKind::String
                if token.text.ends_with(' ')
                    && token.span.of(self.text).starts_with(['n', 'N']) =>
            {
                self.typed_string(TypeName::new(Name::new(&["pg_catalog", "bpchar"])))?
            }
            TokenKind::String => self.literal(Literal::String(token.text.as_ref().to_owned())),
            TokenKind::Bits => self.literal(Literal::Bits(token.text.as_ref().to_owned())),
            TokenKind::Parameter => {
                let number = token.text.parse().map_err(|_| self.unexpected())?;
                let kind = ExprKind::Parameter(number);
                let base = Expr { kind, span: self.advance().span };
                return self.with_steps(base, mark);
            }
            TokenKind::Symbol if self.at("(") => return self.parenthesized(),
            TokenKind::Symbol | TokenKind::End => return Err(self.unexpected()),
            TokenKind::Word(_) | TokenKind::QuotedName => match self.keyword_operand()? {
                Some(kind) => kind,
                None => self.named_operand()?,
            },
        };
        let takes_steps = self.is_lenient || matches!(kind, ExprKind::Column(_));
        let found = Expr { kind, span: self.span_from(mark) };
        if takes_steps { self.with_steps(found, mark) } else { Ok(found) }
    }

    fn literal(&mut self, literal: Literal) -> ExprKind {
        self.advance();
        ExprKind::Literal(literal)
    }

    fn keyword_operand(&mut self) -> Result<Option<ExprKind>> {
        let opens = self.word_at(1) == "(";
        Ok(Some(match self.word() {
            "null" => self.literal(Literal::Null),
            "true" => self.literal(Literal::Bool(true)),
            "false" => self.literal(Literal::Bool(false)),
            "default" => {
                self.advance();
                ExprKind::Default
            }
            "case" => self.case()?,
            "array" => {
                self.advance();
                match self.at("(") {
                    true => ExprKind::ArrayQuery(Box::new(self.enclosed(Self::query)?)),
                    false => self.array()?.kind,
                }
            }
            "exists" if opens => {
                self.advance();
                ExprKind::Exists(Box::new(self.enclosed(Self::query)?))
            }
            "row" if opens => {
                let (span, fields) = (self.peek().span, self.row()?);
                self.row_or_overlaps(fields, true, span)?
            }
            "unique" if opens => return Err(self.unsupported("The UNIQUE predicate")),
            _ if self.at_standard_constant() => self.standard_constant()?,
            _ => return self.special_function(),
        }))
    }

    /// A column, `t.*`, a call, or a string after the name of its type.
    fn named_operand(&mut self) -> Result<ExprKind> {
        let mark = self.mark();
        let first = self.peek();
        let names_function = first.is_type_function_ident();
        if !first.is_ident() && !names_function && !self.is_lenient {
            return Err(self.unexpected());
        }
        let mut name = Name::from(self.advance().to_ident());
        while (first.is_ident() || self.is_lenient) && self.take(".") {
            if self.take("*") {
                self.reject_steps_after_star()?;
                return Ok(ExprKind::Star(Some(name)));
            }
            name.0.push(self.label()?);
        }
        if names_function || name.0.len() > 1 || self.is_lenient {
            if self.at("(") {
                let mut call = self.open_call(name)?;
                if let Some(cast) = self.foreign_cast(&mut call)? {
                    return Ok(cast);
                }
                let call = self.close_call(call)?;
                if self.at_string() {
                    let type_name = self.type_of_call(call, self.span_from(mark))?;
                    return self.typed_string(type_name);
                }
                return Ok(ExprKind::Call(Box::new(self.with_call_clauses(call)?)));
            }
            if self.at_string() {
                return self.typed_string(TypeName::new(name));
            }
        }
        let is_column = first.is_ident() || self.is_lenient;
        if is_column { Ok(ExprKind::Column(name)) } else { Err(self.unexpected()) }
    }

    /// What looked like a call until a string followed: `timestamptz(3) '…'`.
    fn type_of_call(&self, call: Call, span: Span) -> Result<TypeName> {
        if call.arguments.is_empty() || call.distinct || call.variadic || !call.order_by.is_empty()
        {
            return Err(self.unexpected());
        }
        let modifiers = call.arguments.into_iter().map(|argument| match argument.name {
            Some(name) => {
                Err(self.error("42601", "type modifier cannot have parameter name", name.span))
            }
            None => self.type_modifier(argument.value),
        });
        let modifiers = modifiers.collect::<Result<_>>()?;
        Ok(TypeName { modifiers, span, ..TypeName::new(call.name) })
    }

    pub(super) fn string_constant(&mut self) -> Result<Box<Expr>> {
        let span = self.peek().span;
        Ok(Box::new(Expr { kind: ExprKind::Literal(Literal::String(self.string()?)), span }))
    }

    fn typed_string(&mut self, to: TypeName) -> Result<ExprKind> {
        let value = self.string_constant()?;
        Ok(ExprKind::Cast { value, to: Box::new(to), form: CastForm::Prefix })
    }

    fn parenthesized(&mut self) -> Result<Expr> {
        let mark = self.mark();
        self.expect("(")?;
        let inner = match self.query_or_expression()? {
            Enclosed::Query(query) => {
                self.expect(")")?;
                Expr { kind: ExprKind::Subquery(query), span: self.span_from(mark) }
            }
            Enclosed::Expr(first) if self.at(",") => {
                let fields = self.expressions_after(first)?;
                self.expect(")")?;
                let kind = self.row_or_overlaps(fields, false, self.span_from(mark))?;
                return Ok(Expr { kind, span: self.span_from(mark) });
            }
            Enclosed::Expr(inner) => self.expect(")").map(|()| inner)?,
        };
        self.with_steps(inner, mark)
    }

    fn row(&mut self) -> Result<Vec<Expr>> {
        if self.take("row") && self.take_all(&["(", ")"]) {
            return Ok(Vec::new());
        }
        self.enclosed_list(Self::expression)
    }

    fn row_or_overlaps(
        &mut self,
        mut fields: Vec<Expr>,
        explicit: bool,
        span: Span,
    ) -> Result<ExprKind> {
        if !self.take("overlaps") {
            return Ok(ExprKind::Row { fields, explicit });
        }
        let (right_span, right) = (self.peek().span, self.row()?);
        for (side, row, span) in [("left", &fields, span), ("right", &right, right_span)] {
            if row.len() != 2 {
                let message =
                    format!("wrong number of parameters on {side} side of OVERLAPS expression");
                return Err(self.error("42601", message, span));
            }
        }
        fields.extend(right);
        Ok(ExprKind::Special { function: Special::Overlaps, arguments: fields })
    }

    /// `[a, b]` or `[[a], [b]]`.
    fn array(&mut self) -> Result<Expr> {
        let mark = self.mark();
        self.expect("[")?;
        let elements = match self.word() {
            "]" => Vec::new(),
            "[" => self.nested(|parser| parser.list(Self::array))?,
            _ => self.list(Self::expression)?,
        };
        self.expect("]")?;
        Ok(Expr { kind: ExprKind::Array(elements), span: self.span_from(mark) })
    }

    fn case(&mut self) -> Result<ExprKind> {
        self.expect("case")?;
        let operand = if self.at("when") { None } else { Some(Box::new(self.expression()?)) };
        let mut branches = Vec::new();
        while branches.is_empty() || self.at("when") {
            self.expect("when")?;
            let condition = self.expression()?;
            self.expect("then")?;
            branches.push(When { condition, result: self.expression()? });
        }
        let otherwise = self.after("else", Self::expression)?.map(Box::new);
        self.expect("end")?;
        Ok(ExprKind::Case { operand, branches, otherwise })
    }

    fn with_steps(&mut self, base: Expr, mark: usize) -> Result<Expr> {
        let steps = self.steps()?;
        if steps.is_empty() {
            return Ok(base);
        }
        let kind = ExprKind::Indirection { base: Box::new(base), steps };
        Ok(Expr { kind, span: self.span_from(mark) })
    }

    /// Any number of subscripts and fields.
    pub fn steps(&mut self) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        loop {
            if self.take("[") {
                steps.push(self.subscript()?);
                self.expect("]")?;
            } else if !self.take(".") {
                return Ok(steps);
            } else if self.take("*") {
                self.reject_steps_after_star()?;
                steps.push(Step::AllFields);
            } else {
                steps.push(Step::Field(self.label()?));
            }
            // The binder puts each step above the one before.
            self.grow()?;
        }
    }

    fn subscript(&mut self) -> Result<Step> {
        let lower = if self.at(":") { None } else { Some(self.expression()?) };
        match (lower, self.take(":")) {
            (Some(index), false) => Ok(Step::Index(index)),
            (lower, _) => {
                let upper = if self.at("]") { None } else { Some(self.expression()?) };
                Ok(Step::Slice { lower, upper })
            }
        }
    }

    fn reject_steps_after_star(&mut self) -> Result<()> {
        if !matches!(self.word(), "." | "[") {
            return Ok(());
        }
        self.nested(Self::steps)?;
        let mut error = self.unexpected();
        error.message = error.message.replacen("syntax error", "improper use of \"*\"", 1);
        Err(error)
    }
}
