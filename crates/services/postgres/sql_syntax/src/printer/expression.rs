//! Prints expressions.

use super::parentheses::{Parentheses, Rank, rank};
use super::{Output, quote_string};
use crate::keywords::{self, Class};
use crate::tree::{
    Argument, Call, CastForm, Expr, ExprKind, FrameBound, FrameExclusion, FrameUnits, LikeKind,
    Literal, Operator, Over, Quantifier, Query, Special, Step, Test, TypeName, When, Window,
};

impl Output {
    /// An expression at a place that takes any.
    pub(super) fn expr(&mut self, expr: &Expr) {
        self.enclosed_if(self.style.parentheses.always_enclose(expr), expr);
    }

    pub(super) fn exprs(&mut self, all: &[Expr]) {
        self.enclosed(|output| output.list(all, Self::expr));
    }

    /// `before` and the expression, if there is one.
    pub(super) fn optional(&mut self, before: &str, expr: Option<&Expr>) {
        if let Some(expr) = expr {
            self.push(before);
            self.expr(expr);
        }
    }

    pub(super) fn enclosed_if(&mut self, condition: bool, expr: &Expr) {
        self.push_if(condition, "(");
        self.bare(expr);
        self.push_if(condition, ")");
    }

    /// `before` is empty for the first operand.
    fn operand(&mut self, parent: &Expr, before: &str, operand: &Expr) {
        let style = self.style.parentheses;
        let is_enclosed =
            style.always_enclose(operand) || style.enclose(parent, operand, before.is_empty());
        self.push(before);
        self.enclosed_if(is_enclosed, operand);
    }

    pub(super) fn subquery(&mut self, before: &str, query: &Query) {
        self.push(before);
        self.enclosed(|output| output.query(query));
    }

    pub(super) fn bare(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Literal(literal) => self.literal(literal),
            ExprKind::Parameter(number) => self.push(&format!("${number}")),
            ExprKind::Column(name) if self.style.domain_value && name.parts() == ["value"] => {
                self.push("VALUE");
            }
            ExprKind::Column(name) => self.name(name),
            ExprKind::Star(None) => self.push("*"),
            ExprKind::Star(Some(table)) => {
                self.name(table);
                self.push(".*");
            }
            ExprKind::Default => self.push("DEFAULT"),
            ExprKind::Indirection { base, steps } => self.indirection(base, steps),
            ExprKind::Prefix { operator, operand } => {
                self.operator(operator);
                let is_close = self.style.parentheses == Parentheses::Few;
                self.operand(
                    expr,
                    if is_close && rank(expr) == Rank::Sign { "" } else { " " },
                    operand,
                );
            }
            ExprKind::Binary { left, operator, right } => {
                self.operand(expr, "", left);
                self.push(" ");
                self.operator(operator);
                self.operand(expr, " ", right);
            }
            ExprKind::And(all) => self.connected(expr, all, " AND "),
            ExprKind::Or(all) => self.connected(expr, all, " OR "),
            ExprKind::Not(operand) => self.operand(expr, "NOT ", operand),
            ExprKind::Exists(query) => self.subquery("EXISTS ", query),
            ExprKind::Subquery(query) => self.subquery("", query),
            ExprKind::ArrayQuery(query) => self.subquery("ARRAY", query),
            ExprKind::Array(elements) => {
                self.push("ARRAY[");
                self.list(elements, Self::expr);
                self.push("]");
            }
            ExprKind::Row { fields, explicit } => {
                self.push_if(*explicit || fields.len() < 2, "ROW");
                self.exprs(fields);
            }
            ExprKind::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref());
            }
            ExprKind::Cast { value, to, form } => self.cast(value, to, *form),
            ExprKind::Collate { value, collation } => {
                self.operand(expr, "", value);
                self.push(" COLLATE ");
                self.object_name(collation);
            }
            ExprKind::Call(call) => self.call(call),
            ExprKind::Special { function, arguments } => self.special(expr, *function, arguments),
            ExprKind::Extract { field, value } => self.extract(field, value),
            _ => self.predicate(expr),
        }
    }

    /// The forms that have a value before their keywords.
    fn predicate(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Is { value, test, negated } => {
                self.operand(expr, "", value);
                self.push(if *negated { " IS NOT " } else { " IS " });
                self.test(*test);
            }
            ExprKind::IsDistinct { left, right, negated } => {
                self.operand(expr, "", left);
                self.push(if *negated { " IS NOT" } else { " IS" });
                self.operand(expr, " DISTINCT FROM ", right);
            }
            ExprKind::Between { value, low, high, symmetric, negated } => {
                self.negatable(expr, value, *negated);
                let keyword = if *symmetric { " BETWEEN SYMMETRIC " } else { " BETWEEN " };
                self.operand(expr, keyword, low);
                self.operand(expr, " AND ", high);
            }
            ExprKind::Like { kind, value, pattern, escape, negated } => {
                self.negatable(expr, value, *negated);
                let keyword = match kind {
                    LikeKind::Like => " LIKE ",
                    LikeKind::ILike => " ILIKE ",
                    LikeKind::SimilarTo => " SIMILAR TO ",
                };
                self.operand(expr, keyword, pattern);
                escape.iter().for_each(|escape| self.operand(expr, " ESCAPE ", escape));
            }
            ExprKind::InList { value, list, negated } => {
                self.negatable(expr, value, *negated);
                self.push(" IN ");
                self.exprs(list);
            }
            ExprKind::InQuery { value, query, negated } => {
                self.negatable(expr, value, *negated);
                self.subquery(" IN ", query);
            }
            ExprKind::QuantifiedArray { left, operator, quantifier, array } => {
                self.quantified(expr, left, operator, *quantifier);
                self.enclosed(|output| output.expr(array));
            }
            ExprKind::QuantifiedQuery { left, operator, quantifier, query } => {
                self.quantified(expr, left, operator, *quantifier);
                self.subquery("", query);
            }
            _ => unreachable!("`bare` prints all other forms"),
        }
    }

    fn negatable(&mut self, parent: &Expr, value: &Expr, negated: bool) {
        self.operand(parent, "", value);
        self.push_if(negated, " NOT");
    }

    fn quantified(&mut self, parent: &Expr, left: &Expr, operator: &Operator, which: Quantifier) {
        self.operand(parent, "", left);
        self.push(" ");
        self.operator(operator);
        self.push(if which == Quantifier::Any { " ANY " } else { " ALL " });
    }

    fn test(&mut self, test: Test) {
        match test {
            Test::Null => self.push("NULL"),
            Test::True => self.push("TRUE"),
            Test::False => self.push("FALSE"),
            Test::Unknown => self.push("UNKNOWN"),
            Test::Normalized(None) => self.push("NORMALIZED"),
            Test::Normalized(Some(form)) => self.push(&format!("{form} NORMALIZED")),
            Test::Json { kind, unique_keys } => {
                self.push("JSON");
                kind.iter().for_each(|kind| self.push(&format!(" {}", kind.to_ascii_uppercase())));
                self.push_if(unique_keys, " WITH UNIQUE KEYS");
            }
        }
    }

    fn connected(&mut self, parent: &Expr, operands: &[Expr], keyword: &str) {
        for (position, operand) in operands.iter().enumerate() {
            self.operand(parent, if position == 0 { "" } else { keyword }, operand);
        }
    }

    fn literal(&mut self, literal: &Literal) {
        match literal {
            Literal::Null => self.push("NULL"),
            Literal::Bool(value) => self.push(if *value { "true" } else { "false" }),
            Literal::Number(digits) => self.push(digits),
            Literal::String(text) => self.push(&quote_string(text)),
            Literal::Bits(text) => {
                let (radix, digits) = text.split_at_checked(1).unwrap_or(("b", ""));
                self.push(&radix.to_ascii_uppercase());
                self.push(&quote_string(digits));
            }
        }
    }

    fn indirection(&mut self, base: &Expr, steps: &[Step]) {
        let is_subscript = matches!(steps.first(), Some(Step::Index(_) | Step::Slice { .. }));
        let is_name = matches!(base.kind, ExprKind::Column(_) | ExprKind::Parameter(_));
        self.enclosed_if(!(is_name && is_subscript), base);
        self.steps(steps);
    }

    pub(super) fn steps(&mut self, steps: &[Step]) {
        for step in steps {
            match step {
                Step::Field(name) => {
                    self.push(".");
                    self.ident(name);
                }
                Step::AllFields => self.push(".*"),
                Step::Index(index) => {
                    self.optional("[", Some(index));
                    self.push("]");
                }
                Step::Slice { lower, upper } => {
                    self.push("[");
                    self.optional("", lower.as_ref());
                    self.push(":");
                    self.optional("", upper.as_ref());
                    self.push("]");
                }
            }
        }
    }

    fn case(&mut self, operand: Option<&Expr>, branches: &[When], otherwise: Option<&Expr>) {
        self.push("CASE");
        self.optional(" ", operand);
        for branch in branches {
            self.optional(" WHEN ", Some(&branch.condition));
            self.optional(" THEN ", Some(&branch.result));
        }
        self.optional(" ELSE ", otherwise);
        self.push(" END");
    }

    pub(super) fn cast(&mut self, value: &Expr, to: &TypeName, form: CastForm) {
        match (form, &value.kind) {
            (CastForm::Function, _) => {
                self.optional("CAST(", Some(value));
                self.push(" AS ");
                self.type_name(to);
                self.push(")");
            }
            (CastForm::Prefix, ExprKind::Literal(text)) if to.interval_fields.is_some() => {
                self.push("interval ");
                self.literal(text);
                self.interval_qualifier(to);
            }
            (CastForm::Prefix, ExprKind::Literal(text)) => {
                self.type_name(to);
                self.push(" ");
                self.literal(text);
            }
            (_, kind) => {
                let is_constant = match kind {
                    ExprKind::Literal(Literal::String(_) | Literal::Null) => true,
                    ExprKind::Array(elements) => elements.is_empty(),
                    _ => false,
                };
                if self.style.parentheses == Parentheses::Full && !is_constant {
                    self.enclosed(|output| output.expr(value));
                } else {
                    let is_star = matches!(kind, ExprKind::Star(_));
                    self.enclosed_if(is_star || rank(value) != Rank::Atom, value);
                }
                self.push("::");
                self.type_name(to);
            }
        }
    }

    fn extract(&mut self, field: &str, value: &Expr) {
        let is_word = !field.is_empty()
            && field.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_')
            && (keywords::class(field) == Class::Name
                || matches!(field, "year" | "month" | "day" | "hour" | "minute" | "second"));
        self.push("EXTRACT(");
        self.push(&if is_word { field.to_owned() } else { quote_string(field) });
        self.optional(" FROM ", Some(value));
        self.push(")");
    }

    fn special(&mut self, expr: &Expr, function: Special, arguments: &[Expr]) {
        match (function, arguments) {
            (Special::AtTimeZone, [zone, value]) => {
                self.operand(expr, "", value);
                self.operand(expr, " AT TIME ZONE ", zone);
            }
            (Special::AtTimeZone, [value]) => {
                self.operand(expr, "", value);
                self.push(" AT LOCAL");
            }
            (Special::Overlaps, [_, _, _, _]) => {
                self.exprs(&arguments[..2]);
                self.push(" OVERLAPS ");
                self.exprs(&arguments[2..]);
            }
            (Special::Position, [text, part]) => {
                let is_full = self.style.parentheses == Parentheses::Full;
                for (before, operand) in [("POSITION(", part), (" IN ", text)] {
                    self.push(before);
                    self.enclosed_if(is_full || rank(operand) != Rank::Atom, operand);
                }
                self.push(")");
            }
            (Special::Substring, _) => self.keyed(&["SUBSTRING(", " FROM ", " FOR "], arguments),
            (Special::Overlay, _) => {
                self.keyed(&["OVERLAY(", " PLACING ", " FROM ", " FOR "], arguments);
            }
            (Special::TrimBoth, _) => self.trim("TRIM(BOTH", arguments),
            (Special::TrimLeading, _) => self.trim("TRIM(LEADING", arguments),
            (Special::TrimTrailing, _) => self.trim("TRIM(TRAILING", arguments),
            (Special::Normalize(Some(form)), _) => {
                self.optional("NORMALIZE(", arguments.first());
                self.push(&format!(", {form})"));
            }
            (Special::CollationFor, _) => self.keyed(&["COLLATION FOR ("], arguments),
            (
                Special::CurrentTime(Some(digits))
                | Special::CurrentTimestamp(Some(digits))
                | Special::LocalTime(Some(digits))
                | Special::LocalTimestamp(Some(digits)),
                _,
            ) => self.push(&format!("{}({digits})", function.name().to_ascii_uppercase())),
            _ => {
                self.push(&function.name().to_ascii_uppercase());
                if !arguments.is_empty() {
                    self.exprs(arguments);
                }
            }
        }
    }

    /// Each argument behind its keyword.
    fn keyed(&mut self, keywords: &[&str], arguments: &[Expr]) {
        for (before, argument) in keywords.iter().zip(arguments) {
            self.optional(before, Some(argument));
        }
        self.push(")");
    }

    fn trim(&mut self, start: &str, arguments: &[Expr]) {
        self.push(start);
        let listed = match arguments {
            [_, characters] => {
                self.optional(" ", Some(characters));
                &arguments[..1]
            }
            _ => arguments,
        };
        self.clause(" FROM ", listed, Self::expr);
        self.push(")");
    }

    fn call(&mut self, call: &Call) {
        match call.name.parts()[..] {
            // Before a parenthesis, these words can be keywords.
            [word @ ("operator" | "rollup" | "cube")] => self.push(&format!("\"{word}\"")),
            _ => self.object_name(&call.name),
        }
        self.push("(");
        match &call.json {
            Some(clauses) => self.json_arguments(call, clauses),
            None => self.arguments(call),
        }
        self.push(")");
        self.clause(" WITHIN GROUP (ORDER BY ", &call.within_group, Self::sort_key);
        self.push_if(!call.within_group.is_empty(), ")");
        self.optional(" FILTER (WHERE ", call.filter.as_ref());
        self.push_if(call.filter.is_some(), ")");
        self.push_if(call.over.is_some(), " OVER ");
        match &call.over {
            Some(Over::Named(name)) => self.ident(name),
            Some(Over::Window(window)) => self.window(window),
            None => {}
        }
    }

    fn arguments(&mut self, call: &Call) {
        self.push_if(call.star, "*");
        self.push_if(call.distinct, "DISTINCT ");
        for (position, Argument { name, value }) in call.arguments.iter().enumerate() {
            self.push_if(position > 0, ", ");
            self.push_if(call.variadic && position + 1 == call.arguments.len(), "VARIADIC ");
            if let Some(name) = name {
                self.ident(name);
                self.push(" => ");
            }
            self.expr(value);
        }
        self.clause(" ORDER BY ", &call.order_by, Self::sort_key);
    }

    pub(super) fn window(&mut self, window: &Window) {
        let start = self.text.len();
        if let Some(base) = &window.base {
            self.push(" ");
            // These words begin a clause here.
            match matches!(&*base.value, "partition" | "range" | "rows" | "groups") {
                true => self.push(&format!("\"{}\"", base.value)),
                false => self.ident(base),
            }
        }
        self.clause(" PARTITION BY ", &window.partition_by, Self::expr);
        self.clause(" ORDER BY ", &window.order_by, Self::sort_key);
        if let Some(frame) = &window.frame {
            self.push(match frame.units {
                FrameUnits::Rows => " ROWS BETWEEN ",
                FrameUnits::Range => " RANGE BETWEEN ",
                FrameUnits::Groups => " GROUPS BETWEEN ",
            });
            self.frame_bound(&frame.start);
            self.push(" AND ");
            self.frame_bound(&frame.end);
            self.push(match frame.exclusion {
                FrameExclusion::NoOthers => "",
                FrameExclusion::CurrentRow => " EXCLUDE CURRENT ROW",
                FrameExclusion::Group => " EXCLUDE GROUP",
                FrameExclusion::Ties => " EXCLUDE TIES",
            });
        }
        // The parenthesis takes the place of the first blank.
        self.text.replace_range(start..self.text.len().min(start + 1), "(");
        self.push(")");
    }

    fn frame_bound(&mut self, bound: &FrameBound) {
        if let FrameBound::Preceding(offset) | FrameBound::Following(offset) = bound {
            let is_keyword =
                matches!(&offset.kind, ExprKind::Column(name) if name.parts() == ["unbounded"]);
            self.enclosed_if(is_keyword || rank(offset) != Rank::Atom, offset);
        }
        self.push(match bound {
            FrameBound::UnboundedPreceding => "UNBOUNDED PRECEDING",
            FrameBound::Preceding(_) => " PRECEDING",
            FrameBound::CurrentRow => "CURRENT ROW",
            FrameBound::Following(_) => " FOLLOWING",
            FrameBound::UnboundedFollowing => "UNBOUNDED FOLLOWING",
        });
    }
}
