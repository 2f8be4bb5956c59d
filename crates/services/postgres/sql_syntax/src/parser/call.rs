//! Calls of functions, their windows, and the functions that have a syntax of their own.

use super::Parser;
use crate::error::Result;
use crate::keywords::Class;
use crate::tree::{
    Argument, Call, CastForm, Expr, ExprKind, Frame, FrameBound, FrameExclusion, FrameUnits,
    JsonFunction, Literal, Name, Over, Span, Special, Window,
};

impl Parser<'_> {
    /// A name and its arguments (`func_application` in PostgreSQL's grammar).
    pub fn call(&mut self) -> Result<Call> {
        let name = self.function_name()?;
        let call = self.open_call(name)?;
        self.close_call(call)
    }

    /// Any function without FILTER and OVER, as in FROM or an index (`func_expr_windowless`).
    pub fn function(&mut self) -> Result<Expr> {
        let mark = self.mark();
        let kind = match self.special_function()? {
            Some(kind) => kind,
            None => ExprKind::Call(Box::new(self.call()?)),
        };
        Ok(Expr { kind, span: self.span_from(mark) })
    }

    /// Whether a function is next, in a place where a name could be too.
    pub fn at_function(&self) -> bool {
        let mut after_name = 1;
        while self.word_at(after_name) == "." {
            after_name += 2;
        }
        let is_reserved = !self.at_ident() && self.peek().class().is_some();
        self.word_at(after_name) == "(" || (is_reserved && !self.is_lenient)
    }

    /// A call that lacks its closing parenthesis.
    pub(super) fn open_call(&mut self, name: Name) -> Result<Call> {
        let mut call = Call::new(name, Vec::new());
        self.fill_arguments(&mut call)?;
        Ok(call)
    }

    pub(super) fn close_call(&mut self, call: Call) -> Result<Call> {
        self.expect(")")?;
        Ok(call)
    }

    /// `TRY_CAST(a AS t)` of other dialects fails like CAST. Without AS, it is an ordinary call.
    pub(super) fn foreign_cast(&mut self, call: &mut Call) -> Result<Option<ExprKind>> {
        let is_cast = self.at("as")
            && matches!(call.name.parts()[..], ["try_cast" | "safe_cast"])
            && call.arguments.len() == 1;
        let Some(argument) = call.arguments.pop_if(|_| is_cast) else { return Ok(None) };
        let cast = self.cast_of(argument.value)?;
        self.expect(")").map(|()| Some(cast))
    }

    fn fill_arguments(&mut self, call: &mut Call) -> Result<()> {
        self.expect("(")?;
        if let [name] = &call.name.0[..]
            && let Some(function) = JsonFunction::named(&name.value)
            && !matches!(self.word(), "*" | "all" | "distinct")
        {
            return self.json_arguments(call, function);
        }
        call.star = self.take("*");
        if !call.star && !self.at(")") {
            let quantifier = self.take_any(&["all", "distinct"]);
            call.distinct = quantifier == Some("distinct");
            loop {
                call.variadic = quantifier.is_none() && self.take("variadic");
                call.arguments.push(self.argument()?);
                if call.variadic || !self.take(",") {
                    break;
                }
            }
            call.order_by = self.order_by()?;
        }
        Ok(())
    }

    fn at_named_argument(&self) -> bool {
        matches!(self.word_at(1), "=>" | ":=") && self.peek().is_type_function_ident()
    }

    pub(super) fn argument(&mut self) -> Result<Argument> {
        let name = self.at_named_argument().then(|| {
            let name = self.advance().to_ident();
            self.advance();
            name
        });
        Ok(Argument { name, value: self.expression()? })
    }

    /// WITHIN GROUP, FILTER and OVER.
    pub(super) fn with_call_clauses(&mut self, mut call: Call) -> Result<Call> {
        let within = self.peek().span;
        if self.take("within") {
            self.expect_all(&["group", "(", "order", "by"])?;
            call.within_group = self.list(Self::sort_key)?;
            self.expect(")")?;
            let conflicts = [
                (!call.order_by.is_empty(), "multiple ORDER BY clauses"),
                (call.distinct, "DISTINCT"),
                (call.variadic, "VARIADIC"),
            ];
            if let Some((_, clause)) = conflicts.iter().find(|(is_present, _)| *is_present) {
                let message = format!("cannot use {clause} with WITHIN GROUP");
                return Err(self.error("42601", message, within));
            }
        }
        if self.take("filter") {
            self.expect_all(&["(", "where"])?;
            call.filter = Some(self.expression()?);
            self.expect(")")?;
        }
        // Of other dialects, and without effect.
        self.take_all(&["respect", "nulls"]);
        if self.take("over") {
            call.over = Some(match self.at("(") {
                true => Over::Window(Box::new(self.window()?)),
                false => Over::Named(self.ident()?),
            });
        }
        Ok(call)
    }

    pub(super) fn window(&mut self) -> Result<Window> {
        self.expect("(")?;
        let has_base =
            self.at_ident() && !matches!(self.word(), "partition" | "range" | "rows" | "groups");
        let base = if has_base { Some(self.ident()?) } else { None };
        let mut partition_by = Vec::new();
        if self.take("partition") {
            self.expect("by")?;
            partition_by = self.list(Self::expression)?;
        }
        let window =
            Window { base, partition_by, order_by: self.order_by()?, frame: self.frame()? };
        self.expect(")")?;
        Ok(window)
    }

    fn frame(&mut self) -> Result<Option<Frame>> {
        use FrameBound::{
            CurrentRow, Following, Preceding, UnboundedFollowing, UnboundedPreceding,
        };
        let units = match self.take_any(&["rows", "range", "groups"]) {
            Some("rows") => FrameUnits::Rows,
            Some("range") => FrameUnits::Range,
            Some(_) => FrameUnits::Groups,
            None => return Ok(None),
        };
        let has_end = self.take("between");
        let (start_span, start) = (self.peek().span, self.frame_bound()?);
        if has_end {
            self.expect("and")?;
        }
        let end_span = if has_end { self.peek().span } else { start_span };
        let end = if has_end { self.frame_bound()? } else { CurrentRow };
        let (message, span) = match (&start, &end) {
            (UnboundedFollowing, _) => ("frame start cannot be UNBOUNDED FOLLOWING", start_span),
            (_, UnboundedPreceding) => ("frame end cannot be UNBOUNDED PRECEDING", end_span),
            (CurrentRow, Preceding(_)) => {
                ("frame starting from current row cannot have preceding rows", end_span)
            }
            (Following(_), CurrentRow) if !has_end => {
                ("frame starting from following row cannot end with current row", end_span)
            }
            (Following(_), Preceding(_) | CurrentRow) => {
                ("frame starting from following row cannot have preceding rows", end_span)
            }
            _ => return Ok(Some(Frame { units, start, end, exclusion: self.frame_exclusion()? })),
        };
        Err(self.error("42P20", message, span))
    }

    fn frame_bound(&mut self) -> Result<FrameBound> {
        if self.take_all(&["unbounded", "preceding"]) {
            return Ok(FrameBound::UnboundedPreceding);
        }
        if self.take_all(&["unbounded", "following"]) {
            return Ok(FrameBound::UnboundedFollowing);
        }
        if self.take_all(&["current", "row"]) {
            return Ok(FrameBound::CurrentRow);
        }
        let offset = self.expression()?;
        Ok(match self.expect_any(&["preceding", "following"])? {
            "preceding" => FrameBound::Preceding(offset),
            _ => FrameBound::Following(offset),
        })
    }

    fn frame_exclusion(&mut self) -> Result<FrameExclusion> {
        if !self.take("exclude") {
            return Ok(FrameExclusion::NoOthers);
        }
        match self.expect_any(&["current", "group", "ties", "no"])? {
            "current" => self.expect("row").map(|()| FrameExclusion::CurrentRow),
            "group" => Ok(FrameExclusion::Group),
            "ties" => Ok(FrameExclusion::Ties),
            _ => self.expect("others").map(|()| FrameExclusion::NoOthers),
        }
    }

    /// `None` if no function with a syntax of its own is next.
    pub(super) fn special_function(&mut self) -> Result<Option<ExprKind>> {
        if let Some(function) = self.value_function()? {
            return Ok(Some(special(function, Vec::new())));
        }
        if self.take_all(&["collation", "for"]) {
            let value = self.enclosed(Self::expression)?;
            return Ok(Some(special(Special::CollationFor, vec![value])));
        }
        if self.word_at(1) != "(" {
            return Ok(None);
        }
        let keyword = self.peek();
        let rule: fn(&mut Self, Name) -> Result<ExprKind> = match keyword.word() {
            "cast" | "treat" => |parser, _| parser.cast(),
            "coalesce" => |parser, _| parser.special_list(Special::Coalesce),
            "greatest" => |parser, _| parser.special_list(Special::Greatest),
            "least" => |parser, _| parser.special_list(Special::Least),
            "grouping" => |parser, _| parser.special_list(Special::Grouping),
            "nullif" => |parser, _| parser.null_if(),
            "extract" => |parser, _| parser.extract(),
            "position" => |parser, _| parser.position(),
            "normalize" => |parser, _| parser.normalize(),
            "trim" => |parser, _| parser.trim(),
            "substring" => Self::substring,
            "substr" if self.is_lenient => Self::substring,
            "overlay" => Self::overlay,
            word if word.starts_with("xml") && keyword.class() == Some(Class::ColumnName) => {
                return Err(self.unsupported(&word.to_uppercase()));
            }
            _ => return Ok(None),
        };
        self.advance();
        self.advance();
        let kind = rule(self, keyword.to_ident().into())?;
        self.expect(")")?;
        Ok(Some(kind))
    }

    /// Functions without parentheses.
    fn value_function(&mut self) -> Result<Option<Special>> {
        let function: fn(Option<u32>) -> Special = match self.word() {
            "current_time" => Special::CurrentTime,
            "current_timestamp" => Special::CurrentTimestamp,
            "localtime" => Special::LocalTime,
            "localtimestamp" => Special::LocalTimestamp,
            "current_date" => |_| Special::CurrentDate,
            "current_user" => |_| Special::CurrentUser,
            "current_role" => |_| Special::CurrentRole,
            "user" => |_| Special::User,
            "session_user" => |_| Special::SessionUser,
            "current_catalog" => |_| Special::CurrentCatalog,
            "current_schema" if self.word_at(1) != "(" => |_| Special::CurrentSchema,
            _ => return Ok(None),
        };
        if self.is_lenient && self.word_at(1) == "." {
            return Ok(None);
        }
        let is_time = self.advance().word().contains("time");
        if self.is_lenient {
            self.take_all(&["(", ")"]);
        }
        Ok(Some(function(if is_time { self.precision()? } else { None })))
    }

    fn special_list(&mut self, function: Special) -> Result<ExprKind> {
        Ok(special(function, self.list(Self::expression)?))
    }

    fn cast(&mut self) -> Result<ExprKind> {
        let value = self.expression()?;
        self.cast_of(value)
    }

    fn cast_of(&mut self, value: Expr) -> Result<ExprKind> {
        self.expect("as")?;
        let to = self.cast_type()?;
        Ok(ExprKind::Cast { value: Box::new(value), to, form: CastForm::Function })
    }

    /// `None` if what follows can only be the arguments of an ordinary call.
    fn first_argument(&mut self) -> Result<Option<Expr>> {
        if self.at(")") || self.at_named_argument() {
            Ok(None)
        } else {
            self.expression().map(Some)
        }
    }

    fn ordinary_call(&mut self, name: Name, first: Option<Expr>) -> Result<ExprKind> {
        let mut call = Call::new(name, Vec::from_iter(first));
        while if call.arguments.is_empty() { !self.at(")") } else { self.take(",") } {
            call.arguments.push(self.argument()?);
        }
        Ok(ExprKind::Call(Box::new(call)))
    }

    fn null_if(&mut self) -> Result<ExprKind> {
        let value = self.expression()?;
        self.expect(",")?;
        Ok(special(Special::NullIf, vec![value, self.expression()?]))
    }

    fn extract(&mut self) -> Result<ExprKind> {
        let field = if self.at_string() { self.string()? } else { self.ident()?.value };
        self.expect("from")?;
        Ok(ExprKind::Extract { field, value: Box::new(self.expression()?) })
    }

    fn position(&mut self) -> Result<ExprKind> {
        let sought = self.restricted_expression()?;
        self.expect("in")?;
        Ok(special(Special::Position, vec![self.restricted_expression()?, sought]))
    }

    fn normalize(&mut self) -> Result<ExprKind> {
        let value = self.expression()?;
        let form =
            self.after(",", |parser| parser.normal_form().ok_or_else(|| parser.unexpected()));
        Ok(special(Special::Normalize(form?), vec![value]))
    }

    fn trim(&mut self) -> Result<ExprKind> {
        let function = match self.take_any(&["both", "leading", "trailing"]) {
            Some("leading") => Special::TrimLeading,
            Some("trailing") => Special::TrimTrailing,
            _ => Special::TrimBoth,
        };
        if self.take("from") {
            return self.special_list(function);
        }
        let first = self.expression()?;
        if !self.take("from") {
            return Ok(special(function, self.expressions_after(first)?));
        }
        let mut arguments = self.list(Self::expression)?;
        arguments.push(first);
        Ok(special(function, arguments))
    }

    fn substring(&mut self, name: Name) -> Result<ExprKind> {
        let Some(value) = self.first_argument()? else { return self.ordinary_call(name, None) };
        let (start, length) = match self.take_any(&["from", "for", "similar"]) {
            Some("from") => (self.expression()?, self.after("for", Self::expression)?),
            Some("for") => {
                let length = self.expression()?;
                let kind = ExprKind::Literal(Literal::Number("1".to_owned()));
                let start = self.after("from", Self::expression)?;
                (start.unwrap_or(Expr { kind, span: Span::NONE }), Some(length))
            }
            Some(_) => {
                let pattern = self.expression()?;
                self.expect("escape")?;
                (pattern, Some(self.expression()?))
            }
            None => return self.ordinary_call(name, Some(value)),
        };
        Ok(special(Special::Substring, [value, start].into_iter().chain(length).collect()))
    }

    fn overlay(&mut self, name: Name) -> Result<ExprKind> {
        let value = match self.first_argument()? {
            Some(value) if self.take("placing") => value,
            first => return self.ordinary_call(name, first),
        };
        let mut arguments = vec![value, self.expression()?];
        self.expect("from")?;
        arguments.push(self.expression()?);
        arguments.extend(self.after("for", Self::expression)?);
        Ok(special(Special::Overlay, arguments))
    }

    /// `(3)`, if a parenthesis is next.
    pub(super) fn precision(&mut self) -> Result<Option<u32>> {
        if self.at("(") { self.enclosed(Self::unsigned).map(Some) } else { Ok(None) }
    }
}

fn special(function: Special, arguments: Vec<Expr>) -> ExprKind {
    ExprKind::Special { function, arguments }
}
