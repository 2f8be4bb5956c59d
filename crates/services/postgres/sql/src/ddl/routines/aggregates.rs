//! CREATE AGGREGATE: finds the functions that fold the rows.
//!
//! Not here: calls (`bind::function_call::folds`).

use sql_syntax::definition::AggregateOptions;
use sql_syntax::tree::Name;
use sql_types::error::{Error, state};
use sql_types::value::cast::{Strictness, strictness};
use sql_types::value::data_type::DataType;

use crate::access::Privileges;
use crate::bind::{Binder, builtins, is_open};
use crate::catalog::Routine;
use crate::catalog::precedence::is_own_function;
use crate::catalog::routine::{Aggregation, Mode, Volatility};
use crate::context::Context;
use crate::names;
use crate::outcome::{Result, refuse};

/// The functions behind operators that members of feature level 7 know.
const LEVEL_7_OPERATORS: [&str; 11] = [
    "int4pl",
    "int8pl",
    "float8pl",
    "numeric_add",
    "int4mul",
    "int8mul",
    "float8mul",
    "numeric_mul",
    "textcat",
    "jsonb_concat",
    "tsvector_concat",
];

/// `routine` has its parameters, and the type of its state as its result.
pub(super) fn complete(
    context: &mut Context,
    routine: &mut Routine,
    options: &AggregateOptions,
) -> Result<()> {
    crate::ddl::require_level_7(context, "CREATE AGGREGATE")?;
    if routine
        .parameters
        .iter()
        .any(|it| it.mode != Mode::In || it.is_variadic || it.default.is_some())
    {
        return Err(
            Error::unsupported("An aggregate with OUT, VARIADIC or default arguments").into()
        );
    }
    let state = routine.result;
    let types: Vec<u32> = std::iter::once(state.oid).chain(routine.base_input_types()).collect();
    let (transition, next_state) = support_function(context, &options.transition, &types)?;
    if next_state != state.oid && !is_open(next_state) {
        let state = context.catalog()?.shown_type(state, &context.settings.search_path);
        let name = options.transition.last();
        let message = format!("return type of transition function {name} is not {state}");
        return refuse(state::DATATYPE_MISMATCH, message);
    }
    let finish = options.finish.as_ref().map(|name| support_function(context, name, &types[..1]));
    let (finish, result) = finish.transpose()?.unzip();
    let initial = options.initial.clone();
    routine.aggregation = Some(Aggregation { transition, state, initial, finish });
    (routine.volatility, routine.domain) = (Volatility::Immutable, None);
    routine.result = match routine.is_open() {
        true => result.map_or(state, DataType::plain),
        false => Binder::new(context, Vec::new()).fold(routine)?.1,
    };
    Ok(())
}

/// The number and the result type of the function that takes these types.
fn support_function(context: &mut Context, name: &Name, types: &[u32]) -> Result<(u32, u32)> {
    let takes = |wanted: &[u32]| {
        let fits = |(wanted, given): (&u32, &u32)| {
            is_open(*wanted) || strictness(*given, *wanted) == Some(Strictness::Implicit)
        };
        wanted.len() == types.len() && wanted.iter().zip(types).all(fits)
    };
    let (schema, plain) = names::qualified(name)?;
    let mut stored = context.routines(schema.as_deref(), &plain)?;
    stored.retain(|it| it.aggregation.is_none() && !it.is_procedure && !it.returns_set);
    stored.retain(|it| !context.is_temporary(it) && takes(&it.base_input_types()));
    if let Some(found) = stored.iter().min_by_key(|it| it.base_input_types() != types) {
        context.require_on_schema(Privileges::USAGE, found.schema)?;
        context.require(Privileges::EXECUTE, found.securable())?;
        return Ok((found.oid, found.result.oid));
    }
    // Only immutable built-in functions: others could have effects with the caller's privileges.
    let catalog = context.catalog()?;
    let home = schema.as_deref().map(|schema| catalog.schema_named(schema));
    let builtins = builtins::named(&plain).iter().map(|builtin| &builtin.procedure).filter(|it| {
        it.home.schema(&catalog).is_some_and(|own| home.is_none_or(|home| home == Some(own)))
            && (it.kind, it.volatility, it.returns_set) == ('f', Volatility::Immutable, false)
            && takes(&it.arguments)
    });
    match builtins.min_by_key(|it| it.arguments != types) {
        Some(found) => {
            if !is_own_function(&plain, types.len()) && !LEVEL_7_OPERATORS.contains(&&*plain) {
                crate::ddl::require_level_8(context, &format!("An aggregate over {plain}"))?;
            }
            Ok((found.oid, found.result))
        }
        None => {
            let path = &context.settings.search_path;
            let types: Vec<_> = types.iter().map(|kind| catalog.type_name(*kind, path)).collect();
            let message = format!("function {name}({}) does not exist", types.join(", "));
            refuse(state::UNDEFINED_FUNCTION, message)
        }
    }
}
