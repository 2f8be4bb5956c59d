//! SIMILAR TO: a quantifier behind `%` is an error, except in stored definitions.
//!
//! Releases up to 0.6.0 accepted it, and the checks and views that they stored must keep working.

use sql_types::functions::pattern::similar_matcher;

use crate::bind::{Binder, Typed};
use crate::outcome::Result;
use crate::plan::Expr;

impl Binder<'_> {
    pub(super) fn similar_to(&mut self, value: Typed, pattern: Typed) -> Result<Typed> {
        let is_valid = |pattern: &Expr| match pattern {
            Expr::Constant(text) => similar_matcher(text.as_text()).is_ok(),
            _ => false,
        };
        if (self.is_kept || self.views > 0) && !is_valid(&pattern.expr) {
            let expression = self.call("similar_to_escape", vec![pattern])?;
            return self.call("~", vec![value, expression]);
        }
        self.call("similar_to", vec![value, pattern])
    }
}
