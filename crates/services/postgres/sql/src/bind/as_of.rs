//! AS OF SYSTEM TIME in a query: the session reads the time before the query is planned
//! (`session::past`). So the binder only rejects the clause in other places, and types its
//! parameters.

use sql_syntax::tree::{Expr, ExprKind};
use sql_types::error::state;

use super::Binder;
use crate::outcome::{Result, refuse};

impl Binder<'_> {
    pub(super) fn as_of(&mut self, time: &Expr) -> Result<()> {
        if self.as_of != Some(time.span) || self.views > 0 {
            let message =
                "AS OF SYSTEM TIME is allowed only in the first SELECT of a client's query";
            return refuse(state::FEATURE_NOT_SUPPORTED, message);
        }
        self.parameters_of_time(time)
    }

    fn parameters_of_time(&mut self, time: &Expr) -> Result<()> {
        match &time.kind {
            ExprKind::Parameter(_) => self.expression(time).map(drop),
            ExprKind::Cast { value, .. } if matches!(value.kind, ExprKind::Parameter(_)) => {
                self.expression(time).map(drop)
            }
            ExprKind::Binary { left, right, .. } => {
                [left, right].into_iter().try_for_each(|side| self.parameters_of_time(side))
            }
            _ => Ok(()),
        }
    }
}
