//! Series: the values of `generate_series`, one after another.

use super::time::time_arithmetic::shift;
use crate::error::state;
use crate::functions::{CallContext, refuse};
use crate::value::data_type::oid;
use crate::value::datum::Datum;
use crate::work::Result;

pub struct Series {
    /// `None` once an integer has overflowed.
    next: Option<Datum>,
    end: Datum,
    step: Datum,
    is_rising: bool,
    /// The type of its values.
    kind: u32,
}

impl Series {
    /// The arguments are start, end and perhaps a step. None is NULL.
    pub fn new(arguments: &[Datum], kind: u32) -> Result<Self> {
        let step = arguments.get(2).cloned().unwrap_or(Datum::Int(1));
        for (what, value) in ["start value", "stop value", "step size"].iter().zip(arguments) {
            if let Datum::Numeric(number) = value
                && !number.is_finite()
            {
                let kind = if number.is_nan() { "NaN" } else { "infinity" };
                return refuse(state::INVALID_PARAMETER_VALUE, format!("{what} cannot be {kind}"));
            }
        }
        let sign = match &step {
            Datum::Interval(step) => step.length().cmp(&0),
            step => step.cmp(&Datum::Int(0)),
        };
        if sign.is_eq() {
            return refuse(state::INVALID_PARAMETER_VALUE, "step size cannot equal zero");
        }
        let (next, end) = (Some(arguments[0].clone()), arguments[1].clone());
        Ok(Self { next, end, step, is_rising: sign.is_gt(), kind })
    }

    pub fn next(&mut self, context: &mut CallContext<'_>) -> Result<Option<Datum>> {
        let is_within =
            |value: &Datum| if self.is_rising { *value <= self.end } else { *value >= self.end };
        let Some(value) = self.next.take().filter(is_within) else { return Ok(None) };
        context.charge(1)?;
        self.next = match (&value, &self.step) {
            (Datum::Int(value), Datum::Int(step)) => value.checked_add(*step).map(Datum::Int),
            (_, step @ Datum::Interval(_)) => {
                let with_zone = self.kind == oid::TIMESTAMPTZ;
                Some(shift(context, &[value.clone(), step.clone()], 1, with_zone)?)
            }
            (_, step) => Some(Datum::numeric(value.as_numeric().add(&step.as_numeric())?)),
        };
        Ok(Some(value))
    }
}
