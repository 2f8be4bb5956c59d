//! SQL/JSON: constructors, query functions and IS JSON become calls of plain functions and
//! aggregates.

use sql_syntax::tree::{
    Call, CastForm, Expr as Ast, ExprKind, JsonArguments, JsonBehavior, JsonClauses, JsonFunction,
    JsonWrapper, Name, TypeName,
};
use sql_types::error::{Error, state};
use sql_types::value::cast::Strictness;
use sql_types::value::data_type::{DataType, array_of, category, display_name, is_textual, oid};
use sql_types::value::datum::Datum;

use super::special::text;
use crate::bind::{Binder, Typed, holds_times};
use crate::functions;
use crate::outcome::{Result, refuse};
use crate::plan::Expr;

const JSON: DataType = DataType::plain(oid::JSON);
const JSONB: DataType = DataType::plain(oid::JSONB);

/// The type after RETURNING, and the domain that names it.
type Returned = (DataType, Option<u32>);

/// The function of SQL/JSON that a call means, unless a user has one of its name.
pub(in crate::bind) fn json_function(call: &Call) -> Option<JsonFunction> {
    let [name] = &call.name.0[..] else { return None };
    match JsonFunction::named(&name.value)? {
        // These are also a cast and a function of arrays.
        JsonFunction::Parse if call.json.is_none() => None,
        JsonFunction::Object if call.json.is_none() && !call.arguments.is_empty() => None,
        function => Some(function),
    }
}

impl Binder<'_> {
    pub(super) fn sql_json(&mut self, function: JsonFunction, call: &Call) -> Result<Typed> {
        let plain = JsonClauses::default();
        let clauses = call.json.as_deref().unwrap_or(&plain);
        check_arguments(function, call, clauses)?;
        let returned = clauses.returning.as_ref().map(|name| self.type_with_domain(name));
        let returned = returned.transpose()?;
        let is_column = function == JsonFunction::Value && call.is_json_table_column();
        let function = if is_column { self.function_of_column(returned)? } else { function };
        if matches!(function, JsonFunction::ObjectAggregate | JsonFunction::ArrayAggregate) {
            let made = self.function(&as_aggregate(function, call, clauses, returned))?;
            return self.json_as(made, returned);
        }
        super::refuse_clauses_of_aggregates(call)?;
        if call.over.is_some() {
            let message = format!("OVER specified, but {} is not an aggregate function", call.name);
            return refuse(state::WRONG_OBJECT_TYPE, message);
        }
        let mut values = Vec::new();
        for (position, argument) in call.arguments.iter().enumerate() {
            let value = self.expression(&argument.value)?;
            values.push(match clauses.formatted.contains(&position) {
                true => self.read_as_json(value, JSON)?,
                false => value,
            });
        }
        match function {
            JsonFunction::Object | JsonFunction::Array => {
                let made = self.json_constructor(function, clauses, values, returned)?;
                self.json_as(made, returned)
            }
            JsonFunction::Parse => {
                let value = self.read_as_json(values.remove(0), JSON)?;
                match clauses.unique_keys {
                    Some(true) => self.call("json unique", vec![value]),
                    _ => Ok(value),
                }
            }
            JsonFunction::Scalar => {
                let value = self.with_settled_type(values.remove(0))?;
                self.call("to_json", vec![value])
            }
            JsonFunction::Serialize => {
                let value = self.read_as_json(values.remove(0), JSON)?;
                self.json_as(value, returned.or(Some((DataType::TEXT, None))))
            }
            _ => self.json_query(function, call, clauses, values, returned),
        }
    }

    /// What fills a column of JSON_TABLE whose clauses leave that to its type.
    fn function_of_column(&self, returned: Option<Returned>) -> Result<JsonFunction> {
        let is_document = returned.is_some_and(|(kind, _)| {
            matches!(kind.oid, oid::JSON | oid::JSONB) || matches!(category(kind.oid), 'A' | 'C')
        });
        if is_document && self.takes_notes() {
            // The stored text would say JSON_VALUE.
            let what = "A stored JSON_TABLE with a column of this type";
            return Err(Error::unsupported(what).hint("Add KEEP QUOTES to the column.").into());
        }
        Ok(if is_document { JsonFunction::Query } else { JsonFunction::Value })
    }

    pub(in crate::bind) fn is_json(
        &mut self,
        value: &Ast,
        kind: Option<&str>,
        unique_keys: bool,
    ) -> Result<Typed> {
        let value = self.expression(value)?;
        let shown = display_name(value.data_type);
        let Some(value) = self.json_text(value)? else {
            let message = format!("cannot use type {shown} in IS JSON predicate");
            return refuse(state::DATATYPE_MISMATCH, message);
        };
        self.call("is json", vec![value, text(kind.unwrap_or_default()), flag(unique_keys)])
    }

    fn json_constructor(
        &mut self,
        function: JsonFunction,
        clauses: &JsonClauses,
        values: Vec<Typed>,
        returned: Option<Returned>,
    ) -> Result<Typed> {
        let (name, mut arguments) = match (function, clauses.arguments) {
            (_, JsonArguments::Query) => ("rows", Vec::new()),
            (JsonFunction::Array, _) => ("array", vec![flag(clauses.omits_nulls != Some(false))]),
            _ => {
                let flags = [clauses.omits_nulls, clauses.unique_keys];
                ("object", flags.map(|it| flag(it == Some(true))).to_vec())
            }
        };
        for value in values {
            arguments.push(self.with_settled_type(value)?);
        }
        self.call(&format!("{} {name}", type_to_build(returned)), arguments)
    }

    fn json_query(
        &mut self,
        function: JsonFunction,
        call: &Call,
        clauses: &JsonClauses,
        mut values: Vec<Typed>,
        returned: Option<Returned>,
    ) -> Result<Typed> {
        let (name, usual) = match function {
            JsonFunction::Exists => ("json exists", DataType::BOOL),
            JsonFunction::Value => ("json value", DataType::TEXT),
            _ => ("json query", JSONB),
        };
        let (result, domain) = returned.unwrap_or((usual, None));
        let (mut variables, mut times) = (vec![flag(false), flag(false)], Vec::new());
        for (argument, value) in call.arguments[2..].iter().zip(values.split_off(2)) {
            let name = argument.name.as_ref().map_or("", |name| &name.value);
            if category(value.data_type.oid) == 'D' {
                times.push(Datum::text(name));
            }
            variables.extend([text(name), self.with_settled_type(value)?]);
        }
        let document = self.read_as_json(values.remove(0), JSONB)?;
        let path = self.cast_to(values.remove(0), DataType::plain(oid::JSONPATH))?;
        let is_timeless = !holds_times(result.oid)
            && times.is_empty()
            && matches!(&path.expr, Expr::Constant(path) if !has_time_method(path.as_text()));
        let mut arguments = vec![document, path, self.call("jsonb object", variables)?];
        let on_error = clauses.on_error.as_ref();
        let on_error =
            on_error.or((function == JsonFunction::Exists).then_some(&JsonBehavior::False));
        for (behavior, case) in [(on_error, "ERROR"), (clauses.on_empty.as_ref(), "EMPTY")] {
            behavior.map_or(Ok(()), |behavior| check_behavior(function, behavior, case))?;
            arguments.push(flag(behavior == Some(&JsonBehavior::Error)));
            arguments.push(self.json_behavior(behavior, result)?);
        }
        let wraps_from = match clauses.wrapper {
            None | Some(JsonWrapper::Without) => Datum::Null,
            _ if clauses.omits_quotes == Some(true) => {
                let message =
                    "SQL/JSON QUOTES behavior must not be specified when WITH WRAPPER is used";
                return refuse(state::SYNTAX_ERROR, message);
            }
            Some(JsonWrapper::Unconditional) => Datum::Int(1),
            Some(JsonWrapper::Conditional) => Datum::Int(2),
        };
        arguments.push(Typed::new(Expr::Constant(wraps_from), oid::INT4));
        arguments.push(flag(clauses.omits_quotes == Some(true)));
        let names = array_of(oid::TEXT).expect("text has an array type");
        arguments.push(Typed::new(Expr::Constant(Datum::array(oid::TEXT, times)), names));
        let types: Vec<DataType> = arguments.iter().map(|value| value.data_type).collect();
        let name = if is_timeless { name.to_owned() } else { format!("{name} tz") };
        let (found, mut signature) = functions::resolve(&name, &types)?;
        signature.result = result;
        Ok(in_domain(self.call_function(found, signature, arguments)?, domain))
    }

    /// The value that stands for a missing result.
    fn json_behavior(
        &mut self,
        behavior: Option<&JsonBehavior>,
        result: DataType,
    ) -> Result<Typed> {
        let literal = |text| Typed::new(Expr::Constant(Datum::text(text)), oid::UNKNOWN);
        let value = match behavior {
            Some(JsonBehavior::True) => flag(true),
            Some(JsonBehavior::False) => flag(false),
            Some(JsonBehavior::EmptyArray) if category(result.oid) == 'A' => literal("{}"),
            Some(JsonBehavior::EmptyArray) => literal("[]"),
            Some(JsonBehavior::EmptyObject) => literal("{}"),
            Some(JsonBehavior::Default(value)) => self.expression(value)?,
            _ => Typed::new(Expr::Constant(Datum::Null), oid::UNKNOWN),
        };
        self.cast_to(value, result)
    }

    /// A document as the type after RETURNING.
    fn json_as(&mut self, value: Typed, returned: Option<Returned>) -> Result<Typed> {
        let Some((to, domain)) = returned else { return Ok(value) };
        let value = match to.oid {
            oid::BYTEA => {
                let value = self.cast_to(value, DataType::TEXT)?;
                self.call("convert_to", vec![value, text("UTF8")])?
            }
            // A text that is too long is an error.
            kind if is_textual(kind) => {
                Typed { expr: self.coerce(value, to, Strictness::Assignment)?, data_type: to }
            }
            _ => self.cast_to(value, to)?,
        };
        Ok(in_domain(value, domain))
    }

    /// A value that holds the text of a document, as json or jsonb.
    fn read_as_json(&mut self, value: Typed, to: DataType) -> Result<Typed> {
        if matches!(value.data_type.oid, oid::JSON | oid::JSONB | oid::UNKNOWN) {
            return self.cast_to(value, to);
        }
        let Some(value) = self.json_text(value)? else {
            let message = "cannot use non-string types with explicit FORMAT JSON clause";
            return refuse(state::DATATYPE_MISMATCH, message);
        };
        self.cast_to(value, to)
    }

    /// `None` if the type cannot hold a document.
    fn json_text(&mut self, value: Typed) -> Result<Option<Typed>> {
        Ok(match value.data_type.oid {
            oid::BYTEA => Some(self.call("convert_from", vec![value, text("UTF8")])?),
            kind if matches!(kind, oid::JSON | oid::JSONB | oid::UNKNOWN)
                || category(kind) == 'S' =>
            {
                Some(self.cast_to(value, DataType::TEXT)?)
            }
            _ => None,
        })
    }

    fn with_settled_type(&mut self, value: Typed) -> Result<Typed> {
        let data_type = value.data_type.settled();
        Ok(Typed { expr: self.coerce(value, data_type, Strictness::Implicit)?, data_type })
    }

    fn cast_to(&mut self, value: Typed, data_type: DataType) -> Result<Typed> {
        Ok(Typed { expr: self.coerce(value, data_type, Strictness::Explicit)?, data_type })
    }
}

/// The parser takes any list of arguments, since a user's function may be meant.
fn check_arguments(function: JsonFunction, call: &Call, clauses: &JsonClauses) -> Result<()> {
    let (count, form) = (call.arguments.len(), clauses.arguments);
    let fits = match function {
        JsonFunction::Object => form == JsonArguments::Pairs || count == 0,
        JsonFunction::ObjectAggregate => form == JsonArguments::Pairs && count == 2,
        JsonFunction::Array => true,
        _ if function.follows_path() => form == JsonArguments::Passing || count == 2,
        _ => count == 1,
    };
    let listed =
        if form == JsonArguments::Passing { &call.arguments[..2] } else { &call.arguments };
    if fits && !call.variadic && !call.star && listed.iter().all(|one| one.name.is_none()) {
        return Ok(());
    }
    refuse(
        state::SYNTAX_ERROR,
        format!("invalid arguments for {}", call.name.last().to_uppercase()),
    )
}

fn check_behavior(function: JsonFunction, behavior: &JsonBehavior, case: &str) -> Result<()> {
    use JsonBehavior::{Default, EmptyArray, EmptyObject, False, Null, True, Unknown};
    let (name, allowed) = match (function, behavior) {
        (_, JsonBehavior::Error)
        | (JsonFunction::Exists, True | False | Unknown)
        | (JsonFunction::Value, Null | Default(_))
        | (JsonFunction::Query, Null | Default(_) | EmptyArray | EmptyObject) => return Ok(()),
        (JsonFunction::Exists, _) => ("JSON_EXISTS", "TRUE, FALSE, or UNKNOWN"),
        (JsonFunction::Value, _) => ("JSON_VALUE", "NULL, or DEFAULT expression"),
        _ => ("JSON_QUERY", "NULL, EMPTY ARRAY, EMPTY OBJECT, or DEFAULT expression"),
    };
    let error = Error::new(state::SYNTAX_ERROR, format!("invalid ON {case} behavior"));
    Err(error.detail(format!("Only ERROR, {allowed} is allowed in ON {case} for {name}().")).into())
}

/// JSON_ARRAYAGG and JSON_OBJECTAGG as calls of the aggregates that do their work.
fn as_aggregate(
    function: JsonFunction,
    call: &Call,
    clauses: &JsonClauses,
    returned: Option<Returned>,
) -> Call {
    let object = if function.makes_object() { "_object" } else { "" };
    let unique = if clauses.unique_keys == Some(true) { "_unique" } else { "" };
    let strict = if clauses.omits_nulls.unwrap_or(function.makes_array()) { "_strict" } else { "" };
    let name = format!("{}{object}_agg{unique}{strict}", type_to_build(returned));
    let mut plain = Call { name: Name::new(&["pg_catalog", &name]), json: None, ..call.clone() };
    for position in &clauses.formatted {
        let value = &mut plain.arguments[*position].value;
        let to = Box::new(TypeName::new(Name::new(&["pg_catalog", "json"])));
        *value =
            ExprKind::Cast { value: Box::new(value.clone()), to, form: CastForm::Operator }.into();
    }
    plain
}

/// All other types are made from json.
fn type_to_build(returned: Option<Returned>) -> &'static str {
    if returned.is_some_and(|(kind, _)| kind.oid == oid::JSONB) { "jsonb" } else { "json" }
}

fn has_time_method(path: &str) -> bool {
    path.contains(".date") || path.contains(".time")
}

fn in_domain(Typed { expr, data_type }: Typed, domain: Option<u32>) -> Typed {
    match domain {
        Some(domain) => {
            let data_type = data_type.in_domain(Some(domain));
            Typed { expr: functions::domain::checked(expr, data_type), data_type }
        }
        None => Typed { expr, data_type },
    }
}

fn flag(value: bool) -> Typed {
    Typed::new(Expr::Constant(Datum::Bool(value)), oid::BOOL)
}
