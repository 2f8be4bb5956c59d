//! Frames: which rows around a row a window function sees.

use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, display_name, oid};
use sql_types::value::datum::Datum;
use sqlparser::ast::{self, Expr as Ast, WindowFrameBound, WindowFrameUnits};

use super::{Binder, Typed};
use crate::outcome::{Result, refuse};
use crate::parser::EXCLUDE;
use crate::plan::{Exclusion, Expr, Frame, FrameBound, FrameLimits, FrameUnits};

/// EXCLUDE stands among the keys of the order: see [`crate::parser::EXCLUDE`].
pub(super) fn take_exclusion(order: &[ast::OrderByExpr]) -> (Vec<ast::OrderByExpr>, Exclusion) {
    let (mut kept, mut exclusion) = (Vec::new(), Exclusion::Nothing);
    for key in order {
        let name = match &key.expr {
            Ast::Identifier(name) => name.value.strip_prefix(EXCLUDE),
            _ => None,
        };
        match name {
            Some("current") => exclusion = Exclusion::CurrentRow,
            Some("group") => exclusion = Exclusion::Group,
            Some("ties") => exclusion = Exclusion::Ties,
            Some(_) => {}
            None => kept.push(key.clone()),
        }
    }
    (kept, exclusion)
}

impl Binder<'_> {
    pub(super) fn frame(
        &mut self,
        frame: Option<&ast::WindowFrame>,
        order: &[ast::OrderByExpr],
        exclusion: Exclusion,
    ) -> Result<Frame> {
        let Some(frame) = frame else {
            let (start, end) = (FrameBound::Unbounded, FrameBound::CurrentRow);
            let units = FrameUnits::Range;
            return Ok(Frame { units, start, end, exclusion, limits: None });
        };
        let units = match frame.units {
            WindowFrameUnits::Rows => FrameUnits::Rows,
            WindowFrameUnits::Range => FrameUnits::Range,
            WindowFrameUnits::Groups => FrameUnits::Groups,
        };
        if units == FrameUnits::Groups && order.is_empty() {
            return refuse(state::WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause");
        }
        let start = self.frame_bound(&frame.start_bound, units)?;
        let end =
            frame.end_bound.as_ref().map(|bound| self.frame_bound(bound, units)).transpose()?;
        check_frame(frame, &start, end.as_ref())?;
        let end = end.unwrap_or(FrameBound::CurrentRow);
        let offset = |bound: &FrameBound| {
            matches!(bound, FrameBound::Preceding(_) | FrameBound::Following(_))
        };
        let limits = match units == FrameUnits::Range && (offset(&start) || offset(&end)) {
            true => Some(Box::new(self.frame_limits(frame, order)?)),
            false => None,
        };
        Ok(Frame { units, start, end, exclusion, limits })
    }

    fn frame_bound(&mut self, bound: &WindowFrameBound, units: FrameUnits) -> Result<FrameBound> {
        Ok(match bound {
            WindowFrameBound::CurrentRow => FrameBound::CurrentRow,
            WindowFrameBound::Preceding(None) | WindowFrameBound::Following(None) => {
                FrameBound::Unbounded
            }
            WindowFrameBound::Preceding(Some(value)) => {
                FrameBound::Preceding(self.frame_offset(value, units)?)
            }
            WindowFrameBound::Following(Some(value)) => {
                FrameBound::Following(self.frame_offset(value, units)?)
            }
        })
    }

    fn frame_offset(&mut self, value: &Ast, units: FrameUnits) -> Result<Expr> {
        let mut offset = self.expression(value)?;
        let mut refers_to_rows = false;
        offset.expr.visit(0, &mut |expr, _| refers_to_rows |= matches!(expr, Expr::Column(_)));
        if refers_to_rows {
            let mode = match units {
                FrameUnits::Rows => "ROWS",
                FrameUnits::Range => "RANGE",
                FrameUnits::Groups => "GROUPS",
            };
            let message = format!("argument of {mode} must not contain variables");
            return refuse(state::INVALID_COLUMN_REFERENCE, message);
        }
        match units {
            // It is compared with the key's type later.
            FrameUnits::Range => Ok(offset.expr),
            _ => self.coerce(offset, DataType::INT8, Strictness::Implicit),
        }
    }

    /// The key's value less or more the offset, at both ends.
    fn frame_limits(
        &mut self,
        frame: &ast::WindowFrame,
        order: &[ast::OrderByExpr],
    ) -> Result<FrameLimits> {
        let [key] = order else {
            let message =
                "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
            return refuse(state::WINDOWING_ERROR, message);
        };
        let value = self.expression(&key.expr)?;
        let (wanted, offset) = match value.data_type.oid {
            oid::INT2 | oid::INT4 | oid::INT8 | oid::NUMERIC => (oid::NUMERIC, oid::NUMERIC),
            oid::FLOAT4 | oid::FLOAT8 => (oid::FLOAT8, oid::FLOAT8),
            oid::DATE | oid::TIMESTAMP => (oid::TIMESTAMP, oid::INTERVAL),
            oid::TIMESTAMPTZ => (oid::TIMESTAMPTZ, oid::INTERVAL),
            oid::TIME | oid::INTERVAL => (oid::INTERVAL, oid::INTERVAL),
            other => {
                let message = format!(
                    "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {}",
                    display_name(DataType::plain(other))
                );
                return refuse(state::FEATURE_NOT_SUPPORTED, message);
            }
        };
        let wanted = DataType::plain(wanted);
        let expr = self.coerce(value, wanted, Strictness::Explicit)?;
        let value = Typed { expr, data_type: wanted };
        let is_descending = crate::parser::query_clauses::is_descending(key)?;
        let mut limit = |bound: Option<&WindowFrameBound>, is_start| -> Result<Option<Expr>> {
            let (written, is_before) = match bound {
                Some(WindowFrameBound::Preceding(Some(written))) => (written, true),
                Some(WindowFrameBound::Following(Some(written))) => (written, false),
                _ => return Ok(None),
            };
            let distance = self.expression(written)?;
            let found = distance.data_type;
            let expr = self.coerce(distance, DataType::plain(offset), Strictness::Implicit);
            let expr = expr.map_err(|_| {
                let types = [wanted, found].map(|kind| display_name(DataType::plain(kind.oid)));
                let message = format!(
                    "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {} and \
                     offset type {}",
                    types[0], types[1]
                );
                Error::new(state::FEATURE_NOT_SUPPORTED, message)
            })?;
            // A text had no type before.
            if let Expr::Constant(value) = &expr {
                check_offset(value, if is_start { "starting" } else { "ending" })?;
            }
            let distance = Typed { expr, data_type: DataType::plain(offset) };
            let symbol = if is_before == is_descending { "+" } else { "-" };
            Ok(Some(self.call(symbol, vec![value.clone(), distance])?.expr))
        };
        let start = limit(Some(&frame.start_bound), true)?;
        let end = limit(frame.end_bound.as_ref(), false)?;
        Ok(FrameLimits { key: value.expr, start, end })
    }
}

/// A frame must not end before it begins.
fn check_frame(
    written: &ast::WindowFrame,
    start: &FrameBound,
    end: Option<&FrameBound>,
) -> Result<()> {
    use WindowFrameBound::{CurrentRow, Following, Preceding};
    let message = match (&written.start_bound, written.end_bound.as_ref().unwrap_or(&CurrentRow)) {
        (Following(None), _) => "frame start cannot be UNBOUNDED FOLLOWING",
        (_, Preceding(None)) => "frame end cannot be UNBOUNDED PRECEDING",
        (CurrentRow, Preceding(_)) => "frame starting from current row cannot have preceding rows",
        (Following(_), Preceding(_) | CurrentRow) => {
            "frame starting from following row cannot have preceding rows"
        }
        _ => "",
    };
    if !message.is_empty() {
        return refuse(state::WINDOWING_ERROR, message);
    }
    for (bound, side) in [(Some(start), "starting"), (end, "ending")] {
        if let Some(FrameBound::Preceding(value) | FrameBound::Following(value)) = bound
            && let Expr::Constant(value) = value
        {
            check_offset(value, side)?;
        }
    }
    Ok(())
}

/// Offsets are neither NULL nor negative.
pub(crate) fn check_offset(offset: &Datum, side: &str) -> Result<()> {
    let is_negative = match offset {
        Datum::Null => {
            let message = format!("frame {side} offset must not be null");
            return refuse(state::NULL_NOT_ALLOWED, message);
        }
        Datum::Int(value) => *value < 0,
        Datum::Float(value) => *value < 0.0 || value.is_nan(),
        Datum::Numeric(value) => value.is_negative() || value.is_nan(),
        Datum::Interval(value) => value.length() < 0,
        _ => false,
    };
    match is_negative {
        true => refuse(state::INVALID_FRAME, format!("frame {side} offset must not be negative")),
        false => Ok(()),
    }
}
