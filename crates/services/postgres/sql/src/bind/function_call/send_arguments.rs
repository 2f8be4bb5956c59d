//! The arguments of `quorate.send`, which may be named and, after the third, left out.

use sql_syntax::tree as ast;
use sql_types::error::state;
use sql_types::value::data_type::oid;
use sql_types::value::datum::Datum;

use crate::bind::{Binder, Typed};
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

const NAMES: [&str; 6] = ["topic", "key", "value", "headers", "partition", "partitioner"];
/// So many must be given.
const REQUIRED: usize = 3;

impl Binder<'_> {
    /// All six arguments, in their order. `None` for a call that needs nothing of this, or that is
    /// rejected like that of any other function.
    pub(super) fn send_arguments(&mut self, function: &ast::Call) -> Result<Option<Vec<Typed>>> {
        let arguments = &function.arguments;
        let is_plain = !function.distinct
            && !function.variadic
            && function.order_by.is_empty()
            && function.within_group.is_empty()
            && function.filter.is_none()
            && function.over.is_none();
        let has_names = arguments.iter().any(|argument| argument.name.is_some());
        if !is_plain || !(has_names || (REQUIRED + 1..NAMES.len()).contains(&arguments.len())) {
            return Ok(None);
        }
        let mut values = [const { None }; NAMES.len()];
        let mut follows_name = false;
        for (at, ast::Argument { name, value }) in arguments.iter().enumerate() {
            let place = match name {
                Some(name) => {
                    follows_name = true;
                    place_of(&name.value)?
                }
                None if follows_name => {
                    let message = "positional argument cannot follow named argument";
                    return refuse(state::SYNTAX_ERROR, message);
                }
                None if at < NAMES.len() => at,
                None => return Ok(None),
            };
            if values[place].replace(self.expression(value)?).is_some() {
                let message = format!("argument name \"{}\" used more than once", NAMES[place]);
                return refuse(state::SYNTAX_ERROR, message);
            }
        }
        if let Some(missing) = values[..REQUIRED].iter().position(Option::is_none) {
            let message = format!("quorate.send() needs the argument \"{}\"", NAMES[missing]);
            return refuse(state::UNDEFINED_FUNCTION, message);
        }
        let null = || Typed::new(Expr::Constant(Datum::Null), oid::UNKNOWN);
        Ok(Some(values.into_iter().map(|value| value.unwrap_or_else(null)).collect()))
    }
}

fn place_of(name: &str) -> Result<usize> {
    let Some(place) = NAMES.iter().position(|known| *known == name) else {
        let known = NAMES.join(", ");
        let message = format!("quorate.send() has no argument \"{name}\"; it has {known}");
        return refuse(state::UNDEFINED_FUNCTION, message);
    };
    Ok(place)
}
