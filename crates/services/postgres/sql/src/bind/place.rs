//! Place: where an expression stands, and which calls that allows.
//!
//! Aggregates, window functions and sets of rows are computed beside the row. Only places that a
//! SELECT computes them for may refer to their results.

use sql_types::error::state;

use crate::outcome::{Result, refuse};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Place {
    /// The select list and ORDER BY.
    #[default]
    Output,
    Having,
    /// The arguments of an aggregate.
    Aggregate,
    /// The arguments and the definition of a window function.
    Window,
    /// The only row of an INSERT's VALUES, which set-returning functions turn into several.
    InsertedRow,
    /// Anything else, by the name that messages give it.
    Other(&'static str),
}

impl Place {
    /// No query is around, as in a constraint, a default or the parameters of EXECUTE.
    pub(super) const ALONE: Place = Place::Other(Self::ALONE_NAME);
    pub(super) const ALONE_NAME: &str = "an expression of its own";
    pub(super) const GROUP_BY: &str = "GROUP BY";

    pub(super) fn check_aggregate(self) -> Result<()> {
        match self {
            Self::Output | Self::Having | Self::Window => Ok(()),
            Self::Aggregate => {
                refuse(state::GROUPING_ERROR, "aggregate function calls cannot be nested")
            }
            Self::InsertedRow => Self::Other("VALUES").check_aggregate(),
            Self::Other(place) => {
                let message = format!("aggregate functions are not allowed in {place}");
                refuse(state::GROUPING_ERROR, message)
            }
        }
    }

    pub(super) fn check_window(self) -> Result<()> {
        let place = match self {
            Self::Output => return Ok(()),
            Self::Having => "HAVING",
            Self::InsertedRow => "VALUES",
            Self::Other(place) => place,
            Self::Window => {
                return refuse(state::WINDOWING_ERROR, "window function calls cannot be nested");
            }
            Self::Aggregate => {
                let message = "aggregate function calls cannot contain window function calls";
                return refuse(state::GROUPING_ERROR, message);
            }
        };
        let message = format!("window functions are not allowed in {place}");
        refuse(state::WINDOWING_ERROR, message)
    }

    pub(super) fn check_set(self) -> Result<()> {
        let message = match self {
            Self::Output | Self::InsertedRow | Self::Other(Self::GROUP_BY) => return Ok(()),
            Self::Having => "set-returning functions are not allowed in HAVING".to_owned(),
            Self::Other(place) => format!("set-returning functions are not allowed in {place}"),
            Self::Window | Self::Aggregate => {
                let kind = if self == Self::Window { "window" } else { "aggregate" };
                format!("{kind} function calls cannot contain set-returning function calls")
            }
        };
        refuse(state::FEATURE_NOT_SUPPORTED, message)
    }
}
