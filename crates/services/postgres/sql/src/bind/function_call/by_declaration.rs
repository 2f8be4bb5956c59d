//! Calls of the functions that stand behind an operator, a cast or a type in `pg_proc`, such as
//! `int4pl(1, 2)` and `textsend('a')`.

use sql_types::error::Error;
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::{DataType, category, element_of, oid};
use sql_types::value::range::{bound_type, range_of};

use crate::bind::builtins::{self, Meaning};
use crate::bind::operator::comparison_named;
use crate::bind::{Binder, Typed};
use crate::catalog::Volatility;
use crate::functions::type_forms;
use crate::outcome::Result;
use crate::plan::Signature;

impl Binder<'_> {
    /// `None` if no such function takes these values.
    pub(super) fn call_by_declaration(
        &mut self,
        name: &str,
        values: &[Typed],
    ) -> Result<Option<Typed>> {
        let given: Vec<u32> = values.iter().map(|value| value.data_type.oid).collect();
        let candidates = builtins::named(name).iter().filter(|builtin| {
            let wanted = &builtin.procedure.arguments;
            !matches!(builtin.meaning, Meaning::Named)
                && wanted.len() == given.len()
                && wanted.iter().zip(&given).all(|(wanted, given)| fits(*given, *wanted))
        });
        let Some(found) = candidates.min_by_key(|it| it.procedure.arguments != given) else {
            return Ok(None);
        };
        let mut arguments = Vec::new();
        for (value, &wanted) in values.iter().zip(&found.procedure.arguments) {
            arguments.push(self.as_argument(value.clone(), wanted)?);
        }
        let result = DataType::plain(found.procedure.result);
        let forms = match found.procedure.volatility {
            Volatility::Immutable => &type_forms::IMMUTABLE,
            _ => &type_forms::STABLE,
        };
        let function = match found.meaning {
            Meaning::Operator(symbol) => return self.operator_over(symbol, arguments).map(Some),
            Meaning::Cast if category(result.oid) != 'P' => {
                let data_type = self.result_type(result, &arguments)?;
                let expr = self.coerce(arguments.remove(0), result, Strictness::Explicit)?;
                return Ok(Some(Typed { expr, data_type }));
            }
            Meaning::Input => &forms.input,
            Meaning::Output => &forms.output,
            Meaning::Send => &forms.send,
            Meaning::Named | Meaning::Cast | Meaning::Support => {
                return Err(Error::unsupported(format!("Calling the function {name}")).into());
            }
        };
        let types = arguments.iter().map(|value| value.data_type).collect();
        let signature = Signature { arguments: types, result, spreads: false };
        self.call_function(function, signature, arguments).map(Some)
    }

    /// A polymorphic parameter leaves the value its own type.
    fn as_argument(&mut self, value: Typed, wanted: u32) -> Result<Typed> {
        if category(wanted) == 'P' && wanted != oid::CSTRING || wanted == value.data_type.oid {
            return Ok(value);
        }
        let data_type = self.result_type(DataType::plain(wanted), std::slice::from_ref(&value))?;
        Ok(Typed { expr: self.coerce(value, data_type, Strictness::Implicit)?, data_type })
    }

    fn operator_over(&mut self, symbol: &str, mut values: Vec<Typed>) -> Result<Typed> {
        let right = values.pop().expect("an operator has an operand");
        match (values.pop(), comparison_named(symbol)) {
            (None, _) => self.prefix_over(symbol, right),
            (Some(left), Some(comparison)) => self.compare_typed(comparison, left, right),
            (Some(left), None) => self.operator(symbol, left, right),
        }
    }
}

fn fits(given: u32, wanted: u32) -> bool {
    match wanted {
        _ if given == oid::UNKNOWN => true,
        oid::ANYELEMENT | oid::ANYCOMPATIBLE => true,
        oid::ANYNONARRAY => element_of(given).is_none(),
        oid::ANYARRAY | oid::ANYCOMPATIBLEARRAY => element_of(given).is_some(),
        oid::ANYRANGE => bound_type(given).is_some(),
        oid::ANYMULTIRANGE => range_of(given).is_some(),
        oid::ANYENUM => category(given) == 'E',
        oid::RECORD => given == oid::RECORD || category(given) == 'C',
        _ => strictness(given, wanted) == Some(Strictness::Implicit),
    }
}
