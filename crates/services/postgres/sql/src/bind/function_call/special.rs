//! Functions that the standard gives a syntax of their own, and the functions behind them.

use sql_syntax::tree::{Call, Expr as Ast, Name, Special};
use sql_types::error::state;
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, oid};
use sql_types::value::datum::Datum;

use crate::bind::operands::Operands;
use crate::bind::{Binder, Typed};
use crate::outcome::{Result, refuse};
use crate::plan::{Comparison, Expr};

impl Binder<'_> {
    pub(in crate::bind) fn special(
        &mut self,
        function: Special,
        arguments: &[Ast],
    ) -> Result<Typed> {
        match (function, arguments) {
            (Special::Grouping, _) => {
                self.function(&Call::new(Name::new(&["grouping"]), arguments.to_vec()))
            }
            (Special::Position, _) => self.call_over("strpos", arguments),
            (Special::AtTimeZone, [value]) => {
                let zone = self.call("current_setting", vec![text("TimeZone")])?;
                let value = self.expression(value)?;
                self.call("timezone", vec![zone, value])
            }
            (Special::Overlaps, _) => self.overlap(arguments),
            (Special::Normalize(form), [value]) => self.call_with_form("normalize", value, form),
            (Special::CurrentTimestamp(digits), _) => self.clock("now", digits),
            (
                Special::CurrentTime(digits)
                | Special::LocalTime(digits)
                | Special::LocalTimestamp(digits),
                _,
            ) => self.clock(function.name(), digits),
            (Special::CurrentRole | Special::User, _) => self.call("current_user", Vec::new()),
            (Special::CurrentCatalog, _) => self.call("current_database", Vec::new()),
            _ => self.call_over(function.name(), arguments),
        }
    }

    pub(in crate::bind) fn extract(&mut self, field: &str, value: &Ast) -> Result<Typed> {
        let value = self.expression(value)?;
        self.call("extract", vec![text(&field.to_lowercase()), value])
    }

    /// Calls a function of a text and a Unicode normal form, which is written as a keyword.
    pub(in crate::bind) fn call_with_form(
        &mut self,
        name: &str,
        value: &Ast,
        form: Option<&str>,
    ) -> Result<Typed> {
        let arguments = std::iter::once(self.expression(value)?).chain(form.map(text)).collect();
        self.call(name, arguments)
    }

    /// CURRENT_TIMESTAMP and its like may have a precision: the digits of their seconds.
    fn clock(&mut self, name: &str, digits: Option<u32>) -> Result<Typed> {
        let now = self.call(name, Vec::new())?;
        let Some(digits) = digits else { return Ok(now) };
        let data_type = DataType { modifier: digits.min(6) as i32, ..now.data_type };
        let expr = self.coerce(now, data_type, Strictness::Explicit)?;
        Ok(Typed { expr, data_type })
    }

    /// `(start, end) OVERLAPS (start, length)`
    fn overlap(&mut self, arguments: &[Ast]) -> Result<Typed> {
        let [first, first_end, second, second_end] = arguments else {
            let message = "wrong number of parameters on a side of OVERLAPS expression";
            return refuse(state::SYNTAX_ERROR, message);
        };
        let (mut bounds, mut operands) = (Vec::new(), Operands::default());
        for (start, end) in [(first, first_end), (second, second_end)] {
            let (start, end) = (operands.share(self.expression(start)?), self.expression(end)?);
            let end = match end.data_type.oid {
                oid::INTERVAL => self.call_operator("+", start.clone(), end)?,
                _ => end,
            };
            bounds.extend([start, end]);
        }
        let (bounds, data_type) = self.unify(bounds, "OVERLAPS")?;
        let bounds = bounds.into_iter().map(|expr| Typed { expr, data_type }).collect();
        let overlaps = self.call("overlaps", bounds)?;
        Ok(Typed { expr: operands.around(overlaps.expr), ..overlaps })
    }

    /// NULLIF of two values.
    pub(super) fn null_if(&mut self, mut values: Vec<Typed>) -> Result<Typed> {
        let data_type = values[0].data_type.settled().collated(self.derived(&values)?);
        let mut operands = Operands::default();
        let (left, right) = (operands.share(values.remove(0)), values.remove(0));
        let otherwise = Box::new(self.coerce(left.clone(), data_type, Strictness::Implicit)?);
        let equal = self.compare_typed(Comparison::Equal, left, right)?;
        let branches = vec![(equal.expr, Expr::Constant(Datum::Null))];
        Ok(Typed { expr: operands.around(Expr::Case { branches, otherwise }), data_type })
    }
}

pub(super) fn text(value: &str) -> Typed {
    Typed::new(Expr::Constant(Datum::text(value)), oid::TEXT)
}
