//! Functions and procedures.

use super::{Prefix, access, ident_after, option_value, refuse_dependence};
use crate::definition::{
    AggregateOptions, BodyForm, CreateRoutine, Definition, NewParameter, ObjectRef, ParameterMode,
    RoutineChange, RoutineKind, RoutineOption, Signature,
};
use crate::tree::{Name, Span, TypeName};
use crate::{Parser, Result, session};

pub(super) fn create(parser: &mut Parser<'_>, prefix: Prefix) -> Result<Definition> {
    let mut create = CreateRoutine {
        is_procedure: parser.expect_any(&["function", "procedure"])? == "procedure",
        name: parser.function_name()?,
        parameters: parameters(parser)?,
        replaces: prefix.replaces,
        returns: None,
        returns_set: false,
        language: None,
        body: None,
        body_form: BodyForm::String,
        options: Vec::new(),
        aggregate: None,
    };
    loop {
        if let Some(option) = option(parser)? {
            create.options.push(option);
            continue;
        }
        match parser.take_any(&["returns", "language", "as", "window", "transform"]) {
            Some("returns") => returns(parser, &mut create)?,
            Some("language") if parser.at_string() => {
                create.language = Some(parser.string()?.to_lowercase());
            }
            Some("language") => create.language = Some(parser.non_reserved()?.value),
            Some("as") => {
                create.body = Some(parser.string()?);
                if parser.at(",") {
                    return Err(parser.unsupported("A function from an object file"));
                }
            }
            Some(word) => {
                return Err(parser.unsupported(&format!("{} for a function", word.to_uppercase())));
            }
            None => break,
        }
    }
    let form = if parser.at("return") { BodyForm::Return } else { BodyForm::Atomic };
    if let Some(body) = standard_body(parser)? {
        create.body_form = form;
        (create.language, create.body) = (Some("sql".to_owned()), Some(body));
    }
    Ok(Definition::CreateRoutine(Box::new(create)))
}

pub(super) fn create_aggregate(parser: &mut Parser<'_>, prefix: Prefix) -> Result<Definition> {
    parser.expect("aggregate")?;
    let name = parser.function_name()?;
    // The old form names its argument among the options.
    let is_old = parser.word_at(2) == "=";
    let mut create = CreateRoutine {
        name,
        replaces: prefix.replaces,
        is_procedure: false,
        parameters: if is_old { Vec::new() } else { parameters(parser)? },
        returns: None,
        returns_set: false,
        language: None,
        body: None,
        body_form: BodyForm::String,
        options: Vec::new(),
        aggregate: None,
    };
    create.aggregate = Some(aggregate_options(parser, &mut create)?);
    Ok(Definition::CreateRoutine(Box::new(create)))
}

fn aggregate_options(
    parser: &mut Parser<'_>,
    create: &mut CreateRoutine,
) -> Result<AggregateOptions> {
    let (mut transition, mut state, mut initial, mut finish) = (None, None, None, None);
    parser.expect("(")?;
    loop {
        if let Some(word) =
            parser.take_any(&["finalfunc_extra", "mfinalfunc_extra", "hypothetical"])
        {
            return Err(parser.unsupported(&format!("An aggregate with {}", word.to_uppercase())));
        }
        let option = parser.label()?;
        parser.expect("=")?;
        match option.value.as_str() {
            "sfunc" => transition = Some(support_function(parser)?),
            "finalfunc" => finish = Some(support_function(parser)?),
            "stype" => state = Some(parser.type_name()?),
            "initcond" => initial = Some(option_value(parser)?),
            "basetype" => {
                let (data_type, mode) = (parser.type_name()?, ParameterMode::In);
                create.parameters.push(NewParameter { name: None, mode, data_type, default: None });
            }
            "parallel" => {
                let word = parser.expect_any(&["safe", "restricted", "unsafe"])?;
                create.options.extend(word.chars().next().map(RoutineOption::Parallel));
            }
            "mstype" => drop(parser.type_name()?),
            "sortop" if !parser.at_string() => drop(parser.operator()?),
            "sortop" | "sspace" | "finalfunc_modify" | "combinefunc" | "serialfunc"
            | "deserialfunc" | "msfunc" | "minvfunc" | "msspace" | "mfinalfunc"
            | "mfinalfunc_modify" | "minitcond" => drop(option_value(parser)?),
            other => {
                let message = format!("aggregate attribute \"{other}\" not recognized");
                return Err(parser.error("42601", message, option.span));
            }
        }
        if !parser.take(",") {
            break;
        }
    }
    parser.expect(")")?;
    let missing =
        |name| parser.error("42P13", format!("aggregate {name} must be specified"), Span::NONE);
    let state = state.ok_or_else(|| missing("stype"))?;
    Ok(AggregateOptions {
        transition: transition.ok_or_else(|| missing("sfunc"))?,
        state,
        initial,
        finish,
    })
}

/// A string is one unqualified name, as in PostgreSQL.
fn support_function(parser: &mut Parser<'_>) -> Result<Name> {
    if parser.at_string() {
        Ok(Name::new(&[parser.string()?.as_str()]))
    } else {
        parser.function_name()
    }
}

/// RETURN or BEGIN ATOMIC.
fn standard_body(parser: &mut Parser<'_>) -> Result<Option<String>> {
    if parser.take("return") {
        let start = parser.mark();
        parser.expression()?;
        return Ok(Some(format!("SELECT {}", parser.span_from(start).of(parser.text()))));
    }
    let body = parser.take_all(&["begin", "atomic"]).then(|| atomic_body(parser));
    Ok(body.transpose()?.map(str::to_owned))
}

/// The text up to the first END that stands where a statement would begin.
pub(super) fn atomic_body<'a>(parser: &mut Parser<'a>) -> Result<&'a str> {
    let start = parser.span_from(parser.mark() - 1).end;
    while !parser.at("end") {
        parser.skip_rest();
        parser.expect(";")?;
    }
    let end = parser.advance().span.start;
    Ok(parser.text().get(start as usize..end as usize).unwrap_or_default())
}

fn returns(parser: &mut Parser<'_>, create: &mut CreateRoutine) -> Result<()> {
    if parser.take("table") {
        create.returns_set = true;
        create.parameters.extend(parser.enclosed_list(|parser| {
            let (name, data_type) = (Some(parser.type_function_ident()?), parameter_type(parser)?);
            Ok(NewParameter { name, mode: ParameterMode::Table, data_type, default: None })
        })?);
    } else {
        create.returns_set = parser.take("setof");
        create.returns = Some(parameter_type(parser)?);
    }
    Ok(())
}

fn parameter_type(parser: &mut Parser<'_>) -> Result<TypeName> {
    let mut name = parser.type_name()?;
    name.is_of_column = parser.take_all(&["%", "type"]);
    Ok(name)
}

fn parameters(parser: &mut Parser<'_>) -> Result<Vec<NewParameter>> {
    // An aggregate without arguments has a star.
    if parser.take_all(&["(", ")"]) || parser.take_all(&["(", "*", ")"]) {
        return Ok(Vec::new());
    }
    parser.expect("(")?;
    let all = if parser.at("order") { Vec::new() } else { parser.list(parameter)? };
    if parser.at("order") {
        return Err(parser.unsupported("An ordered-set aggregate"));
    }
    parser.expect(")").map(|()| all)
}

fn parameter(parser: &mut Parser<'_>) -> Result<NewParameter> {
    let (mut mode, mut name) = (parameter_mode(parser), None);
    let start = parser.mark();
    let has_no_name = parser.type_name().is_ok()
        && matches!(parser.word(), "," | ")" | "=" | "default" | "%" | "order");
    parser.rewind(start);
    if !has_no_name {
        name = Some(parser.type_function_ident()?);
        mode = mode.or_else(|| parameter_mode(parser));
    }
    let data_type = parameter_type(parser)?;
    let default = parser.take_any(&["default", "="]).map(|_| parser.expression()).transpose()?;
    Ok(NewParameter { name, mode: mode.unwrap_or(ParameterMode::In), data_type, default })
}

fn parameter_mode(parser: &mut Parser<'_>) -> Option<ParameterMode> {
    Some(match parser.take_any(&["in", "out", "inout", "variadic"])? {
        "in" if !parser.take("out") => ParameterMode::In,
        "out" => ParameterMode::Out,
        "variadic" => ParameterMode::Variadic,
        _ => ParameterMode::InOut,
    })
}

pub(super) fn signature(parser: &mut Parser<'_>) -> Result<Signature> {
    if parser.at_ident() && !matches!(parser.word_at(1), "(" | ".") {
        return Ok(Signature { name: parser.name()?, types: None });
    }
    let name = parser.function_name()?;
    if !parser.at("(") {
        return Ok(Signature { name, types: None });
    }
    let inputs = parameters(parser)?.into_iter().filter(|one| one.mode != ParameterMode::Out);
    Ok(Signature { name, types: Some(inputs.map(|one| one.data_type).collect()) })
}

/// The options that ALTER can change too.
fn option(parser: &mut Parser<'_>) -> Result<Option<RoutineOption>> {
    const PHRASES: [(&[&str], RoutineOption); 13] = [
        (&["immutable"], RoutineOption::Immutable),
        (&["stable"], RoutineOption::Stable),
        (&["volatile"], RoutineOption::Volatile),
        (&["strict"], RoutineOption::Strict(true)),
        (&["returns", "null", "on", "null", "input"], RoutineOption::Strict(true)),
        (&["called", "on", "null", "input"], RoutineOption::Strict(false)),
        (&["security", "definer"], RoutineOption::SecurityDefiner(true)),
        (&["security", "invoker"], RoutineOption::SecurityDefiner(false)),
        (&["leakproof"], RoutineOption::Leakproof(true)),
        (&["not", "leakproof"], RoutineOption::Leakproof(false)),
        (&["parallel", "safe"], RoutineOption::Parallel('s')),
        (&["parallel", "restricted"], RoutineOption::Parallel('r')),
        (&["parallel", "unsafe"], RoutineOption::Parallel('u')),
    ];
    if parser.word_at(1) == "security" {
        parser.take("external");
    }
    if let Some((_, option)) = PHRASES.into_iter().find(|(words, _)| parser.take_all(words)) {
        return Ok(Some(option));
    }
    Ok(Some(match parser.take_any(&["cost", "rows", "set", "reset", "support", "parallel"]) {
        None => return Ok(None),
        Some("cost") => RoutineOption::Cost(parser.number()?.parse().unwrap_or(0.0)),
        Some("rows") => RoutineOption::Rows(parser.number()?.parse().unwrap_or(0.0)),
        Some("set") => RoutineOption::Setting(session::setting(parser)?),
        Some("reset") => RoutineOption::Setting(session::reset(parser)?),
        Some("support") => return Err(parser.unsupported("SUPPORT for a function")),
        Some(_) => return Err(parser.unexpected()),
    }))
}

pub(super) fn alter(parser: &mut Parser<'_>, kind: RoutineKind) -> Result<Definition> {
    let routine = signature(parser)?;
    refuse_dependence(parser)?;
    let change = if parser.at("owner") {
        return access::owner_to(parser, kind.alter_tag(), ObjectRef::Routine(kind, routine));
    } else if let Some(to) = ident_after(parser, &["rename", "to"])? {
        RoutineChange::Rename(to)
    } else if let Some(schema) = ident_after(parser, &["set", "schema"])? {
        RoutineChange::SetSchema(schema)
    } else {
        let mut options = vec![option(parser)?.ok_or_else(|| parser.unexpected())?];
        while let Some(next) = option(parser)? {
            options.push(next);
        }
        parser.take("restrict");
        RoutineChange::Options(options)
    };
    Ok(Definition::AlterRoutine { kind, routine, change })
}
