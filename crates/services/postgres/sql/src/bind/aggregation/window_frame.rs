//! Frames: which rows around a row a window function sees.

use sql_syntax::tree::{self as ast, Expr as Ast, FrameBound as WrittenBound, FrameExclusion};
use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, display_name, oid};
use sql_types::value::datum::Datum;

use crate::bind::operands::differs_each_time;
use crate::bind::{Binder, Typed, is_descending};
use crate::outcome::{Result, refuse};
use crate::plan::{Exclusion, Expr, Frame, FrameBound, FrameLimits, FrameUnits};

impl Binder<'_> {
    pub(in crate::bind) fn frame(
        &mut self,
        frame: Option<&ast::Frame>,
        order: &[ast::SortKey],
    ) -> Result<Frame> {
        let Some(frame) = frame else {
            let (start, end) = (FrameBound::Unbounded, FrameBound::CurrentRow);
            let (units, exclusion) = (FrameUnits::Range, Exclusion::Nothing);
            return Ok(Frame { units, start, end, exclusion, limits: None });
        };
        let units = match frame.units {
            ast::FrameUnits::Rows => FrameUnits::Rows,
            ast::FrameUnits::Range => FrameUnits::Range,
            ast::FrameUnits::Groups => FrameUnits::Groups,
        };
        if units == FrameUnits::Groups && order.is_empty() {
            return refuse(state::WINDOWING_ERROR, "GROUPS mode requires an ORDER BY clause");
        }
        let exclusion = match frame.exclusion {
            FrameExclusion::NoOthers => Exclusion::Nothing,
            FrameExclusion::CurrentRow => Exclusion::CurrentRow,
            FrameExclusion::Group => Exclusion::Group,
            FrameExclusion::Ties => Exclusion::Ties,
        };
        let start = self.frame_bound(&frame.start, units)?;
        let end = self.frame_bound(&frame.end, units)?;
        check_frame(&start, &end)?;
        let offset = |bound: &FrameBound| {
            matches!(bound, FrameBound::Preceding(_) | FrameBound::Following(_))
        };
        let limits = match units == FrameUnits::Range && (offset(&start) || offset(&end)) {
            true => Some(Box::new(self.frame_limits(frame, order)?)),
            false => None,
        };
        Ok(Frame { units, start, end, exclusion, limits })
    }

    fn frame_bound(&mut self, bound: &WrittenBound, units: FrameUnits) -> Result<FrameBound> {
        Ok(match bound {
            WrittenBound::CurrentRow => FrameBound::CurrentRow,
            WrittenBound::UnboundedPreceding | WrittenBound::UnboundedFollowing => {
                FrameBound::Unbounded
            }
            WrittenBound::Preceding(value) => {
                FrameBound::Preceding(self.frame_offset(value, units)?)
            }
            WrittenBound::Following(value) => {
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
    fn frame_limits(&mut self, frame: &ast::Frame, order: &[ast::SortKey]) -> Result<FrameLimits> {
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
        // The key is computed for the order, and again for each limit.
        if differs_each_time(&value.expr) {
            return Err(Error::unsupported("RANGE with an offset over a volatile value").into());
        }
        let wanted = DataType::plain(wanted);
        let expr = self.coerce(value, wanted, Strictness::Explicit)?;
        let value = Typed { expr, data_type: wanted };
        let is_descending = is_descending(key.direction.as_ref())?;
        let mut limit = |bound: &WrittenBound, is_start| -> Result<Option<Expr>> {
            let (written, is_before) = match bound {
                WrittenBound::Preceding(written) => (written, true),
                WrittenBound::Following(written) => (written, false),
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
        let start = limit(&frame.start, true)?;
        let end = limit(&frame.end, false)?;
        Ok(FrameLimits { key: value.expr, start, end })
    }
}

/// Rejects invalid offsets that are constants.
fn check_frame(start: &FrameBound, end: &FrameBound) -> Result<()> {
    for (bound, side) in [(start, "starting"), (end, "ending")] {
        if let FrameBound::Preceding(value) | FrameBound::Following(value) = bound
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
