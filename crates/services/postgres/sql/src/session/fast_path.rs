//! Fast path: a client calls a built-in function by its number, as drivers do for large objects.
//!
//! The call is a query with parameters in a portal of its own, so the unnamed statement and the
//! unnamed portal stay. Of that portal's answers, only the row reaches the client.

use sql_types::error::{Error, state};
use sql_types::identifier::quoted;
use sql_types::value::data_type::{DataType, category};

use super::Session;
use super::prepared::Prepared;
use crate::bind::builtins;
use crate::outcome::{Result, refuse};
use crate::step::Step;

impl Session {
    /// The query that calls the function with this number, and the types of its parameters.
    pub(super) fn call_by_number(
        &mut self,
        number: &str,
        arguments: usize,
    ) -> Result<(Prepared, Vec<DataType>)> {
        self.refuse_if_failed()?;
        let function = number.parse().ok().and_then(builtins::procedure);
        let Some(function) = function.filter(|it| {
            it.kind == 'f' && !it.returns_set && it.arguments.iter().all(|it| category(*it) != 'P')
        }) else {
            return Err(Error::unsupported(format!("A fast-path call of function {number}")).into());
        };
        if arguments != function.arguments.len() {
            let message = format!(
                "function call message contains {arguments} arguments but function requires {}",
                function.arguments.len()
            );
            return refuse(state::PROTOCOL_VIOLATION, message);
        }
        let types: Vec<DataType> =
            function.arguments.iter().copied().map(DataType::plain).collect();
        let parameters = Vec::from_iter((1..=arguments).map(|number| format!("${number}")));
        let text =
            format!("select pg_catalog.{}({})", quoted(function.name), parameters.join(", "));
        Ok((self.context.prepare(&text, types.clone(), self.context.syntax())?, types))
    }

    /// Turns the answers of the call's portal into that of the call.
    pub(super) fn answer_as_call(&mut self) {
        let steps = std::mem::take(&mut self.steps).into_iter();
        self.steps = steps
            .filter_map(|step| match step {
                Step::Row(row) => Some(Step::FunctionResult(row)),
                Step::Complete(_) => None,
                other => Some(other),
            })
            .collect();
    }
}
