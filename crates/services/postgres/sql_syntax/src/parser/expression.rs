//! Operators, read by precedence climbing (PostgreSQL manual, table 4.2).
//!
//! Not here: what operators apply to (`operand`).

use std::borrow::Cow;

use super::Parser;
use super::query::Enclosed;
use crate::error::Result;
use crate::tree::{
    CastForm, Expr, ExprKind, LikeKind, Literal, Operator, Quantifier, Special, Test,
};

/// From the loosest to the tightest.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Precedence {
    Lowest,
    Or,
    And,
    Not,
    Is,
    Comparison,
    /// BETWEEN, IN and LIKE.
    Match,
    Other,
    Sum,
    Product,
    Power,
    TimeZone,
    Collate,
    Sign,
    Cast,
}

#[derive(Clone, Copy, PartialEq)]
enum Place {
    Anywhere,
    /// Before AND, IN or NOT NULL, so most operators that are words end the expression.
    Restricted,
    /// In a select list, where a last word such as `and` is the name of the column.
    SelectItem,
}

/// Their trees borrow the symbol.
const COMMON_OPERATORS: [&str; 12] =
    ["=", "<>", "<", ">", "<=", ">=", "+", "-", "*", "/", "||", "->>"];

impl Parser<'_> {
    /// `a_expr` in PostgreSQL's grammar.
    pub fn expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Lowest, Place::Anywhere)
    }

    /// `b_expr`, as after the DEFAULT of a column.
    pub fn restricted_expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Lowest, Place::Restricted)
    }

    pub(super) fn item_expression(&mut self) -> Result<Expr> {
        self.above(Precedence::Lowest, Place::SelectItem)
    }

    /// An expression whose operators all bind more tightly than `floor`.
    fn above(&mut self, floor: Precedence, place: Place) -> Result<Expr> {
        self.nested(|parser| {
            let mark = parser.mark();
            let mut left = parser.prefixed(place)?;
            while let Some(precedence) = parser.infix(place).filter(|next| *next > floor) {
                let kind = parser.operation(Box::new(left), precedence, place)?;
                parser.grow()?;
                left = Expr { kind, span: parser.span_from(mark) };
            }
            Ok(left)
        })
    }

    /// The right operand. Comparisons and their like do not associate: `a = b = c` is an error.
    fn right(&mut self, precedence: Precedence, place: Place) -> Result<Box<Expr>> {
        let right = self.above(precedence, place)?;
        if precedence <= Precedence::Match
            && self.infix(place) == Some(precedence)
            && !self.is_lenient
        {
            return Err(self.unexpected());
        }
        Ok(Box::new(right))
    }

    fn prefixed(&mut self, place: Place) -> Result<Expr> {
        let mark = self.mark();
        let precedence = match self.word() {
            "not" if place != Place::Restricted => Precedence::Not,
            "+" | "-" => Precedence::Sign,
            "default" if place == Place::Restricted => return Err(self.unexpected()),
            _ if self.symbol_precedence() == Some(Precedence::Other) => Precedence::Other,
            _ => return self.operand(),
        };
        let operator = if self.take("not") { None } else { Some(self.operator()?) };
        let operand = self.above(precedence, place)?;
        let kind = match (operator, &operand.kind) {
            (None, _) => ExprKind::Not(Box::new(operand)),
            // The least integers have no positive counterpart.
            (Some(sign), ExprKind::Literal(Literal::Number(digits)))
                if sign.symbol == "-" && sign.schema.is_none() =>
            {
                let negated = digits.strip_prefix('-').map_or(format!("-{digits}"), str::to_owned);
                ExprKind::Literal(Literal::Number(negated))
            }
            (Some(operator), _) => ExprKind::Prefix { operator, operand: Box::new(operand) },
        };
        Ok(Expr { kind, span: self.span_from(mark) })
    }

    fn symbol_precedence(&self) -> Option<Precedence> {
        if !self.peek().is_operator() {
            return self.at_all(&["operator", "("]).then_some(Precedence::Other);
        }
        Some(match self.word() {
            "=" | "<>" | "<" | ">" | "<=" | ">=" => Precedence::Comparison,
            "+" | "-" => Precedence::Sum,
            "*" | "/" | "%" => Precedence::Product,
            "^" => Precedence::Power,
            _ => Precedence::Other,
        })
    }

    /// The precedence of the next token, if it continues an expression.
    fn infix(&self, place: Place) -> Option<Precedence> {
        let precedence = match self.word() {
            "," | ")" | "" => return None,
            "::" => return Some(Precedence::Cast),
            "isnull" | "notnull" if place != Place::Restricted => return Some(Precedence::Is),
            "or" => Precedence::Or,
            "and" => Precedence::And,
            "is" => Precedence::Is,
            "between" | "in" | "like" | "ilike" => Precedence::Match,
            "similar" if self.word_at(1) == "to" => Precedence::Match,
            "not" if matches!(self.word_at(1), "between" | "in" | "like" | "ilike" | "similar") => {
                Precedence::Match
            }
            "at" if matches!(self.word_at(1), "time" | "local") => Precedence::TimeZone,
            "collate" => Precedence::Collate,
            _ => return self.symbol_precedence(),
        };
        let continues = match place {
            Place::Anywhere => true,
            Place::Restricted => {
                precedence == Precedence::Is || (self.is_lenient && precedence > Precedence::Match)
            }
            Place::SelectItem => !self.ends_select_item(1),
        };
        continues.then_some(precedence)
    }

    fn operation(
        &mut self,
        left: Box<Expr>,
        precedence: Precedence,
        place: Place,
    ) -> Result<ExprKind> {
        Ok(match precedence {
            Precedence::Or => ExprKind::Or(self.chain(*left, precedence, place)?),
            Precedence::And => ExprKind::And(self.chain(*left, precedence, place)?),
            Precedence::Is => self.test(left, place)?,
            Precedence::Match => self.matching(left, place)?,
            Precedence::TimeZone => {
                let mut arguments = vec![*left];
                if !self.take_all(&["at", "local"]) {
                    self.expect_all(&["at", "time", "zone"])?;
                    arguments.insert(0, self.above(precedence, place)?);
                }
                ExprKind::Special { function: Special::AtTimeZone, arguments }
            }
            Precedence::Collate => {
                self.advance();
                ExprKind::Collate { value: left, collation: self.name()? }
            }
            Precedence::Cast => {
                self.advance();
                let to = self.cast_type()?;
                ExprKind::Cast { value: left, to, form: CastForm::Operator }
            }
            _ => {
                let operator = self.operator()?;
                if place != Place::Restricted && self.at_quantifier() {
                    return self.quantified(left, operator);
                }
                ExprKind::Binary { left, operator, right: self.right(precedence, place)? }
            }
        })
    }

    fn chain(&mut self, first: Expr, precedence: Precedence, place: Place) -> Result<Vec<Expr>> {
        let mut operands = vec![first];
        while self.infix(place) == Some(precedence) {
            self.advance();
            operands.push(self.above(precedence, place)?);
        }
        Ok(operands)
    }

    /// `+`, `s.+` or `OPERATOR(s.+)`.
    pub fn operator(&mut self) -> Result<Operator> {
        let mark = self.mark();
        let is_enclosed = self.take_all(&["operator", "("]);
        let mut schema = None;
        while !self.peek().is_operator() {
            schema = Some(Box::new(self.ident()?));
            self.expect(".")?;
        }
        let written = self.advance().word();
        let common = COMMON_OPERATORS.into_iter().find(|common| *common == written);
        let symbol = common.map_or_else(|| Cow::Owned(written.to_owned()), Cow::Borrowed);
        if is_enclosed {
            self.expect(")")?;
        }
        Ok(Operator { schema, symbol, span: self.span_from(mark) })
    }

    fn at_quantifier(&self) -> bool {
        matches!(self.word(), "any" | "some" | "all")
    }

    fn quantified(&mut self, left: Box<Expr>, operator: Operator) -> Result<ExprKind> {
        let is_all = self.advance().word() == "all";
        let quantifier = if is_all { Quantifier::All } else { Quantifier::Any };
        self.expect("(")?;
        let kind = match self.query_or_expression()? {
            Enclosed::Query(query) => {
                ExprKind::QuantifiedQuery { left, operator, quantifier, query }
            }
            Enclosed::Expr(array) => {
                ExprKind::QuantifiedArray { left, operator, quantifier, array: Box::new(array) }
            }
        };
        self.expect(")")?;
        Ok(kind)
    }

    fn test(&mut self, value: Box<Expr>, place: Place) -> Result<ExprKind> {
        let first = self.advance().word();
        if first != "is" {
            return Ok(ExprKind::Is { value, test: Test::Null, negated: first == "notnull" });
        }
        let negated = self.take("not");
        if place == Place::Restricted && !matches!(self.word(), "distinct" | "document") {
            return Err(self.unexpected());
        }
        let test = match self.word() {
            "null" => Test::Null,
            "true" => Test::True,
            "false" => Test::False,
            "unknown" => Test::Unknown,
            "distinct" => {
                self.expect_all(&["distinct", "from"])?;
                let right = self.right(Precedence::Is, place)?;
                return Ok(ExprKind::IsDistinct { left: value, right, negated });
            }
            "json" => {
                self.advance();
                return Ok(ExprKind::Is { value, test: self.json_test(), negated });
            }
            "document" => return Err(self.unsupported("IS DOCUMENT")),
            _ => {
                let test = Test::Normalized(self.normal_form());
                self.expect("normalized")?;
                return Ok(ExprKind::Is { value, test, negated });
            }
        };
        self.advance();
        Ok(ExprKind::Is { value, test, negated })
    }

    pub(super) fn normal_form(&mut self) -> Option<&'static str> {
        let forms = [("nfc", "NFC"), ("nfd", "NFD"), ("nfkc", "NFKC"), ("nfkd", "NFKD")];
        forms.into_iter().find(|(word, _)| self.take(word)).map(|(_, form)| form)
    }

    fn matching(&mut self, value: Box<Expr>, place: Place) -> Result<ExprKind> {
        let mark = self.mark();
        let negated = self.take("not");
        let kind = match self.advance().word() {
            "between" => {
                let symmetric = self.take_any(&["symmetric", "asymmetric"]) == Some("symmetric");
                let low = Box::new(self.restricted_expression()?);
                self.expect("and")?;
                let high = self.right(Precedence::Match, place)?;
                return Ok(ExprKind::Between { value, low, high, symmetric, negated });
            }
            "in" => return self.membership(value, negated),
            "like" => LikeKind::Like,
            "ilike" => LikeKind::ILike,
            _ => self.expect("to").map(|()| LikeKind::SimilarTo)?,
        };
        if kind != LikeKind::SimilarTo && self.at_quantifier() {
            let symbol = if kind == LikeKind::Like { "!~~" } else { "!~~*" };
            let symbol = Cow::Borrowed(&symbol[usize::from(!negated)..]);
            let operator = Operator { schema: None, symbol, span: self.span_from(mark) };
            return self.quantified(value, operator);
        }
        let pattern = self.right(Precedence::Match, place)?;
        let is_label = place == Place::SelectItem && self.ends_select_item(1);
        let has_escape = !is_label && self.take("escape");
        let escape = if has_escape { Some(self.right(Precedence::Match, place)?) } else { None };
        Ok(ExprKind::Like { kind, value, pattern, escape, negated })
    }

    fn membership(&mut self, value: Box<Expr>, negated: bool) -> Result<ExprKind> {
        self.expect("(")?;
        let kind = match self.query_or_expression()? {
            Enclosed::Query(query) => ExprKind::InQuery { value, query, negated },
            Enclosed::Expr(first) => {
                ExprKind::InList { value, list: self.expressions_after(first)?, negated }
            }
        };
        self.expect(")")?;
        Ok(kind)
    }

    /// The rest of a list.
    pub(super) fn expressions_after(&mut self, first: Expr) -> Result<Vec<Expr>> {
        let mut list = vec![first];
        while self.take(",") {
            list.push(self.expression()?);
        }
        Ok(list)
    }
}
