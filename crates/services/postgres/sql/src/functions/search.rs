//! Functions of full-text search. What they do is in `sql_types::search`.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::error::{Error, state};
use sql_types::functions::extensions::unaccent;
use sql_types::functions::operator::{document, elements};
use sql_types::functions::set::record_fields;
use sql_types::search::dictionaries::Dictionary;
use sql_types::search::document::Document;
use sql_types::search::headline::headline;
use sql_types::search::headline_options::Options;
use sql_types::search::mapping::place_of;
use sql_types::search::matching::matches;
use sql_types::search::query::{self, Node, Operator};
use sql_types::search::query_text::{Lexemes, parse, parse_plain, parse_web};
use sql_types::search::ranking::{self, WEIGHTS};
use sql_types::search::vector::{self, Builder, Position, lexemes, read_weight};
use sql_types::search::{self, json_texts, tokens};
use sql_types::value::data_type::oid::*;
use sql_types::value::datum::{Datum, Record};
use sql_types::value::json_text;

use super::{Function, function};
use crate::catalog::search::AnyConfiguration;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::plan::Signature;
use crate::settings::SEARCH_LANGUAGE;

pub(super) static FUNCTIONS: &[Function] = &[
    // Texts.
    function("to_tsvector", &[TEXT], TSVECTOR, |c, a, _| of_text(c, None, &a[0])).stable(),
    function("to_tsvector", &[REGCONFIG, TEXT], TSVECTOR, |c, a, _| of_text(c, Some(&a[0]), &a[1])),
    function("to_tsvector", &[JSON], TSVECTOR, |c, a, _| of_json(c, None, &a[0], None)).stable(),
    function("to_tsvector", &[JSONB], TSVECTOR, |c, a, _| of_json(c, None, &a[0], None)).stable(),
    function("to_tsvector", &[REGCONFIG, JSON], TSVECTOR, |c, a, _| {
        of_json(c, Some(&a[0]), &a[1], None)
    }),
    function("to_tsvector", &[REGCONFIG, JSONB], TSVECTOR, |c, a, _| {
        of_json(c, Some(&a[0]), &a[1], None)
    }),
    function("json_to_tsvector", &[JSON, JSONB], TSVECTOR, |c, a, _| {
        of_json(c, None, &a[0], Some(&a[1]))
    })
    .stable(),
    function("jsonb_to_tsvector", &[JSONB, JSONB], TSVECTOR, |c, a, _| {
        of_json(c, None, &a[0], Some(&a[1]))
    })
    .stable(),
    function("json_to_tsvector", &[REGCONFIG, JSON, JSONB], TSVECTOR, |c, a, _| {
        of_json(c, Some(&a[0]), &a[1], Some(&a[2]))
    }),
    function("jsonb_to_tsvector", &[REGCONFIG, JSONB, JSONB], TSVECTOR, |c, a, _| {
        of_json(c, Some(&a[0]), &a[1], Some(&a[2]))
    }),
    // Queries.
    function("to_tsquery", &[TEXT], TSQUERY, |c, a, _| to_query(c, a, Form::Query)).stable(),
    function("to_tsquery", &[REGCONFIG, TEXT], TSQUERY, |c, a, _| to_query(c, a, Form::Query)),
    function("plainto_tsquery", &[TEXT], TSQUERY, |c, a, _| to_query(c, a, Form::Plain)).stable(),
    function("plainto_tsquery", &[REGCONFIG, TEXT], TSQUERY, |c, a, _| to_query(c, a, Form::Plain)),
    function("phraseto_tsquery", &[TEXT], TSQUERY, |c, a, _| to_query(c, a, Form::Phrase)).stable(),
    function("phraseto_tsquery", &[REGCONFIG, TEXT], TSQUERY, |c, a, _| {
        to_query(c, a, Form::Phrase)
    }),
    function("websearch_to_tsquery", &[TEXT], TSQUERY, |c, a, _| to_query(c, a, Form::Web))
        .stable(),
    function("websearch_to_tsquery", &[REGCONFIG, TEXT], TSQUERY, |c, a, _| {
        to_query(c, a, Form::Web)
    }),
    function("numnode", &[TSQUERY], INT4, |_, a, _| {
        Ok(count(query::read(&a[0]).map_or(0, |query| query.count())))
    }),
    function("querytree", &[TSQUERY], TEXT, |_, a, _| Ok(Datum::text(query::tree_text(&a[0])))),
    function("&&", &[TSQUERY, TSQUERY], TSQUERY, |_, a, _| joined(a, Operator::And, 0)),
    function("||", &[TSQUERY, TSQUERY], TSQUERY, |_, a, _| joined(a, Operator::Or, 0)),
    function("<->", &[TSQUERY, TSQUERY], TSQUERY, |_, a, _| joined(a, Operator::Phrase, 1)),
    function("tsquery_phrase", &[TSQUERY, TSQUERY], TSQUERY, |_, a, _| {
        joined(a, Operator::Phrase, 1)
    }),
    function("tsquery_phrase", &[TSQUERY, TSQUERY, INT4], TSQUERY, |_, a, _| phrase(a)),
    function("!!", &[TSQUERY], TSQUERY, |_, a, _| {
        let negated = query::read(&a[0]).map(|query| Node::Not(Box::new(query)));
        Ok(query::to_datum(negated.as_ref())?)
    }),
    function("@>", &[TSQUERY, TSQUERY], BOOL, |_, a, _| Ok(Datum::Bool(includes(&a[0], &a[1])))),
    function("<@", &[TSQUERY, TSQUERY], BOOL, |_, a, _| Ok(Datum::Bool(includes(&a[1], &a[0])))),
    function("ts_rewrite", &[TSQUERY, TSQUERY, TSQUERY], TSQUERY, |c, a, _| {
        let [Some(whole), Some(target), substitute] = [0, 1, 2].map(|at| query::read(&a[at]))
        else {
            return Ok(a[0].clone());
        };
        let rewritten = search::rewrite::rewrite(whole, target, substitute.as_ref(), &mut c.work)?;
        Ok(query::to_datum(rewritten.as_ref())?)
    }),
    // Searching.
    function("@@@", &[TSVECTOR, TSQUERY], BOOL, |c, a, _| found(c, &a[0], &a[1])),
    function("@@@", &[TSQUERY, TSVECTOR], BOOL, |c, a, _| found(c, &a[1], &a[0])),
    function("@@", &[TSVECTOR, TSQUERY], BOOL, |c, a, _| found(c, &a[0], &a[1])),
    function("@@", &[TSQUERY, TSVECTOR], BOOL, |c, a, _| found(c, &a[1], &a[0])),
    function("@@", &[TEXT, TSQUERY], BOOL, |c, a, _| {
        let vector = of_text(c, None, &a[0])?;
        found(c, &vector, &a[1])
    })
    .stable(),
    function("@@", &[TEXT, TEXT], BOOL, |c, a, _| {
        let vector = of_text(c, None, &a[0])?;
        let query = to_query(c, &a[1..], Form::Plain)?;
        found(c, &vector, &query)
    })
    .stable(),
    function("ts_rank", &[TSVECTOR, TSQUERY], FLOAT4, |c, a, _| rank(c, a, ranking::rank)),
    function("ts_rank", &[TSVECTOR, TSQUERY, INT4], FLOAT4, |c, a, _| rank(c, a, ranking::rank)),
    function("ts_rank", &[1021, TSVECTOR, TSQUERY], FLOAT4, |c, a, _| rank(c, a, ranking::rank)),
    function("ts_rank", &[1021, TSVECTOR, TSQUERY, INT4], FLOAT4, |c, a, _| {
        rank(c, a, ranking::rank)
    }),
    function("ts_rank_cd", &[TSVECTOR, TSQUERY], FLOAT4, |c, a, _| {
        rank(c, a, ranking::cover_density)
    }),
    function("ts_rank_cd", &[TSVECTOR, TSQUERY, INT4], FLOAT4, |c, a, _| {
        rank(c, a, ranking::cover_density)
    }),
    function("ts_rank_cd", &[1021, TSVECTOR, TSQUERY], FLOAT4, |c, a, _| {
        rank(c, a, ranking::cover_density)
    }),
    function("ts_rank_cd", &[1021, TSVECTOR, TSQUERY, INT4], FLOAT4, |c, a, _| {
        rank(c, a, ranking::cover_density)
    }),
    function("ts_headline", &[TEXT, TSQUERY], TEXT, |c, a, _| text_headline(c, None, a)).stable(),
    function("ts_headline", &[TEXT, TSQUERY, TEXT], TEXT, |c, a, _| text_headline(c, None, a))
        .stable(),
    function("ts_headline", &[REGCONFIG, TEXT, TSQUERY], TEXT, |c, a, _| {
        text_headline(c, Some(&a[0]), &a[1..])
    }),
    function("ts_headline", &[REGCONFIG, TEXT, TSQUERY, TEXT], TEXT, |c, a, _| {
        text_headline(c, Some(&a[0]), &a[1..])
    }),
    function("ts_headline", &[JSONB, TSQUERY], JSONB, |c, a, _| json_headline(c, None, a)).stable(),
    function("ts_headline", &[JSONB, TSQUERY, TEXT], JSONB, |c, a, _| json_headline(c, None, a))
        .stable(),
    function("ts_headline", &[REGCONFIG, JSONB, TSQUERY], JSONB, |c, a, _| {
        json_headline(c, Some(&a[0]), &a[1..])
    }),
    function("ts_headline", &[REGCONFIG, JSONB, TSQUERY, TEXT], JSONB, |c, a, _| {
        json_headline(c, Some(&a[0]), &a[1..])
    }),
    function("ts_headline", &[JSON, TSQUERY], JSON, |c, a, _| json_headline(c, None, a)).stable(),
    function("ts_headline", &[JSON, TSQUERY, TEXT], JSON, |c, a, _| json_headline(c, None, a))
        .stable(),
    function("ts_headline", &[REGCONFIG, JSON, TSQUERY], JSON, |c, a, _| {
        json_headline(c, Some(&a[0]), &a[1..])
    }),
    function("ts_headline", &[REGCONFIG, JSON, TSQUERY, TEXT], JSON, |c, a, _| {
        json_headline(c, Some(&a[0]), &a[1..])
    }),
    // Vectors.
    function("length", &[TSVECTOR], INT4, |_, a, _| Ok(count(lexemes(&a[0]).len()))),
    function("strip", &[TSVECTOR], TSVECTOR, |c, a, _| changed(c, &a[0], |_, _| Vec::new())),
    function("||", &[TSVECTOR, TSVECTOR], TSVECTOR, |c, a, _| concatenated(c, a)),
    function("setweight", &[TSVECTOR, CHAR], TSVECTOR, |c, a, _| weighted(c, a)),
    function("setweight", &[TSVECTOR, CHAR, 1009], TSVECTOR, |c, a, _| weighted(c, a)),
    function("ts_filter", &[TSVECTOR, 1002], TSVECTOR, |c, a, _| filtered(c, a)),
    function("ts_delete", &[TSVECTOR, TEXT], TSVECTOR, |c, a, _| without(c, &a[0], &a[1..])),
    function("ts_delete", &[TSVECTOR, 1009], TSVECTOR, |c, a, _| {
        without(c, &a[0], elements(&a[1]))
    }),
    function("tsvector_to_array", &[TSVECTOR], 1009, |_, a, _| {
        let texts = lexemes(&a[0]).into_iter().map(|lexeme| Datum::text(lexeme.text));
        Ok(Datum::array(TEXT, texts.collect()))
    }),
    function("array_to_tsvector", &[1009], TSVECTOR, |_, a, _| of_array(elements(&a[0]))),
    function("unnest", &[TSVECTOR], RECORD, |_, a, s| Ok(unnested(&a[0], s))).set(),
    // Configurations.
    function("get_current_ts_config", &[], REGCONFIG, |c, _, _| {
        Ok(Datum::Int(i64::from(configuration(c, None)?.oid())))
    })
    .stable(),
    function("ts_lexize", &[REGDICTIONARY, TEXT], 1009, |_, a, _| {
        lexized(a[0].as_int().unwrap_or(0), a[1].as_text())
    }),
    function("ts_token_type", &[TEXT], RECORD, token_types).set(),
    function("ts_token_type", &[OID], RECORD, token_types).set(),
    function("ts_parse", &[TEXT, TEXT], RECORD, parsed).set(),
    function("ts_parse", &[OID, TEXT], RECORD, parsed).set(),
    function("ts_debug", &[TEXT], RECORD, |c, a, s| debugged(c, None, &a[0], s)).set().stable(),
    function("ts_debug", &[REGCONFIG, TEXT], RECORD, |c, a, s| debugged(c, Some(&a[0]), &a[1], s))
        .set(),
    function("pg_ts_config_is_visible", &[OID], BOOL, |c, a, _| {
        let oid = a[0].as_int().and_then(|oid| oid.try_into().ok()).unwrap_or(0);
        Ok(Datum::Bool(c.catalog()?.is_configuration_visible(oid, &c.settings.search_path)))
    })
    .stable(),
    function("pg_ts_dict_is_visible", &[OID], BOOL, |_, _, _| Ok(Datum::Bool(true))).stable(),
    function("pg_ts_parser_is_visible", &[OID], BOOL, |_, _, _| Ok(Datum::Bool(true))).stable(),
    function("pg_ts_template_is_visible", &[OID], BOOL, |_, _, _| Ok(Datum::Bool(true))).stable(),
];

/// What makes words of a text takes a step of the statement's work for so many bytes.
const BYTES_PER_STEP: usize = 32;

fn count(number: usize) -> Datum {
    Datum::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

/// The configuration that a call names, or that of the session.
fn configuration(context: &mut Context, given: Option<&Datum>) -> Result<AnyConfiguration> {
    match given {
        Some(given) => context.search_configuration(given.as_int().unwrap_or(0)),
        None => {
            let name = context.settings.get(SEARCH_LANGUAGE).unwrap_or_default().to_owned();
            context.search_configuration_named(&name)
        }
    }
}

/// What one dictionary makes of a word. NULL if `unaccent` finds nothing to change.
fn lexized(dictionary: i64, word: &str) -> Result<Datum> {
    let lexeme = match u32::try_from(dictionary).unwrap_or(0) {
        unaccent::DICTIONARY => match unaccent::without_accents(word) {
            same if same == word => return Ok(Datum::Null),
            plain => Some(plain),
        },
        number if let Some(found) = Dictionary::numbered(number) => found.lexeme(word),
        _ => {
            let message = format!("cache lookup failed for text search dictionary {dictionary}");
            return refuse(state::UNDEFINED_OBJECT, message);
        }
    };
    Ok(Datum::array(TEXT, lexeme.into_iter().map(Datum::text).collect()))
}

/// There is one parser, named or numbered.
fn check_parser(parser: &Datum) -> Result<()> {
    let is_default = match parser {
        Datum::Int(oid) => *oid == i64::from(tokens::PARSER),
        name => matches!(name.as_text(), "default" | "pg_catalog.default"),
    };
    if is_default {
        return Ok(());
    }
    let name = parser.as_int().map_or_else(|| parser.as_text().to_owned(), |oid| oid.to_string());
    refuse(state::UNDEFINED_OBJECT, format!("text search parser \"{name}\" does not exist"))
}

fn token_types(_: &mut Context, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    check_parser(&arguments[0])?;
    let rows = tokens::KINDS.iter().zip(1..).map(|((name, description), number)| {
        vec![Datum::Int(number), Datum::text(name), Datum::text(description)]
    });
    Ok(records("ts_token_type", signature, rows))
}

fn parsed(context: &mut Context, arguments: &[Datum], signature: &Signature) -> Result<Datum> {
    check_parser(&arguments[0])?;
    let text = arguments[1].as_text();
    context.charge(text.len() / BYTES_PER_STEP)?;
    let rows = tokens::Tokens::new(text)
        .map(|(kind, token)| vec![Datum::Int(kind as i64), Datum::text(token)]);
    Ok(records("ts_parse", signature, rows))
}

fn of_text(context: &mut Context, given: Option<&Datum>, text: &Datum) -> Result<Datum> {
    let configuration = configuration(context, given)?;
    context.charge(text.as_text().len() / BYTES_PER_STEP)?;
    let mut document = Document::default();
    document.add(text.as_text(), configuration.mapping());
    Ok(document.builder.finish()?)
}

fn of_json(
    context: &mut Context,
    given: Option<&Datum>,
    value: &Datum,
    kinds: Option<&Datum>,
) -> Result<Datum> {
    let configuration = configuration(context, given)?;
    let kinds = match kinds {
        Some(kinds) => json_texts::Kinds::read(&*sql_types::functions::operator::document(kinds)?)?,
        None => json_texts::Kinds::STRINGS,
    };
    let mut vector = Document::default();
    let mut texts = Vec::new();
    kinds.collect(&*document(value)?, &mut texts);
    for text in texts {
        context.charge(1 + text.len() / BYTES_PER_STEP)?;
        if vector.add(&text, configuration.mapping()) {
            vector.separate();
        }
    }
    Ok(vector.builder.finish()?)
}

/// How the text of a query is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Query,
    Plain,
    Phrase,
    Web,
}

fn to_query(context: &mut Context, arguments: &[Datum], form: Form) -> Result<Datum> {
    let (given, text) = match arguments {
        [given, text] => (Some(given), text.as_text()),
        [text] => (None, text.as_text()),
        _ => return Ok(Datum::Null),
    };
    let configuration = configuration(context, given)?;
    context.charge(text.len() / BYTES_PER_STEP)?;
    let query = match form {
        Form::Query => parse(text, Lexemes::Of(configuration.mapping(), Operator::Phrase)),
        Form::Plain => parse_plain(text, configuration.mapping(), Operator::And),
        Form::Phrase => parse_plain(text, configuration.mapping(), Operator::Phrase),
        Form::Web => parse_web(text, configuration.mapping()),
    }?;
    if query.is_none() {
        let is_blank = match form {
            Form::Query | Form::Web => text.trim().is_empty(),
            Form::Plain | Form::Phrase => text.is_empty(),
        };
        let message = match is_blank {
            true => format!("text-search query doesn't contain lexemes: \"{text}\""),
            false => "text-search query contains only stop words or doesn't contain lexemes, \
                      ignored"
                .to_owned(),
        };
        context.notice("NOTICE", Error::new(state::SUCCESS, message));
    }
    Ok(query::to_datum(query.as_ref())?)
}

fn joined(arguments: &[Datum], operator: Operator, distance: u16) -> Result<Datum> {
    let query = match (query::read(&arguments[0]), query::read(&arguments[1])) {
        (Some(left), Some(right)) => Some(Node::joined(operator, left, distance, right)),
        (left, right) => left.or(right),
    };
    Ok(query::to_datum(query.as_ref())?)
}

fn phrase(arguments: &[Datum]) -> Result<Datum> {
    let distance = arguments[2].as_int().and_then(|distance| u16::try_from(distance).ok());
    match distance.filter(|distance| *distance <= 16_384) {
        Some(distance) => joined(arguments, Operator::Phrase, distance),
        None => {
            let message = "distance in phrase operator must be an integer value between zero and \
                           16384 inclusive";
            refuse(state::INVALID_PARAMETER_VALUE, message)
        }
    }
}

/// Whether all lexemes of one query are in the other.
fn includes(whole: &Datum, part: &Datum) -> bool {
    let (whole, part) = (query::read(whole), query::read(part));
    let (mut known, mut wanted) = (Vec::new(), Vec::new());
    whole.iter().for_each(|query| query.operands(&mut known));
    part.iter().for_each(|query| query.operands(&mut wanted));
    let known: BTreeSet<_> = known.iter().map(|operand| &operand.text).collect();
    wanted.iter().all(|one| known.contains(&one.text))
}

fn found(context: &mut Context, vector: &Datum, wanted: &Datum) -> Result<Datum> {
    let lexemes = lexemes(vector);
    context.charge(1 + lexemes.len() / 16)?;
    Ok(Datum::Bool(query::read(wanted).is_some_and(|query| matches(&lexemes, &query))))
}

type Ranking = fn(&[f32; 4], &[vector::Lexeme<'_>], &Node, i64) -> f32;

/// Weights may come first, and how to normalize last.
fn rank(context: &mut Context, arguments: &[Datum], rank: Ranking) -> Result<Datum> {
    let (weights, rest) = match arguments {
        [weights @ Datum::Array(_), rest @ ..] => (read_weights(weights)?, rest),
        rest => (WEIGHTS, rest),
    };
    let lexemes = lexemes(&rest[0]);
    context.charge(1 + lexemes.len() / 4)?;
    let normalization = rest.get(2).and_then(Datum::as_int).unwrap_or(0);
    let rank =
        query::read(&rest[1]).map_or(0.0, |query| rank(&weights, &lexemes, &query, normalization));
    Ok(Datum::Float(f64::from(rank)))
}

fn read_weights(weights: &Datum) -> Result<[f32; 4]> {
    let Datum::Array(array) = weights else { return Ok(WEIGHTS) };
    if array.dimensions.len() != 1 {
        return refuse(state::ARRAY_SUBSCRIPT, "array of weight must be one-dimensional");
    }
    if array.values.len() < WEIGHTS.len() {
        return refuse(state::ARRAY_SUBSCRIPT, "array of weight is too short");
    }
    if array.values.iter().any(Datum::is_null) {
        return refuse(state::NULL_NOT_ALLOWED, "array of weight must not contain nulls");
    }
    let mut read = WEIGHTS;
    for (known, given) in read.iter_mut().zip(&array.values) {
        let given = given.as_float() as f32;
        if given > 1.0 {
            return refuse(state::INVALID_PARAMETER_VALUE, "weight out of range");
        }
        if given >= 0.0 {
            *known = given;
        }
    }
    Ok(read)
}

/// The text, the query, and perhaps options.
fn text_headline(
    context: &mut Context,
    given: Option<&Datum>,
    arguments: &[Datum],
) -> Result<Datum> {
    let configuration = configuration(context, given)?;
    let options = Options::parse(arguments.get(2).map_or("", Datum::as_text))?;
    let query = query::read(&arguments[1]);
    let text = arguments[0].as_text();
    context.charge(text.len() / BYTES_PER_STEP)?;
    let mut charge = |steps| context.work.charge(steps);
    Ok(Datum::text(headline(text, configuration.mapping(), query.as_ref(), &options, &mut charge)?))
}

fn json_headline(
    context: &mut Context,
    given: Option<&Datum>,
    arguments: &[Datum],
) -> Result<Datum> {
    let configuration = configuration(context, given)?;
    let options = Options::parse(arguments.get(2).map_or("", Datum::as_text))?;
    let query = query::read(&arguments[1]);
    let mut charge = |steps| context.work.charge(steps);
    let mut change =
        |text: &str| headline(text, configuration.mapping(), query.as_ref(), &options, &mut charge);
    let json = document(&arguments[0])?;
    Ok(match &arguments[0] {
        Datum::Text(text) => Datum::text(json_text::with_strings(text, &mut change)?),
        _ => Datum::json(json_texts::changed(&json, &mut change)?),
    })
}

/// Changes the positions of each lexeme.
fn changed(
    context: &mut Context,
    vector: &Datum,
    change: impl Fn(&str, Vec<Position>) -> Vec<Position>,
) -> Result<Datum> {
    let lexemes = lexemes(vector);
    context.charge(1 + lexemes.len() / 16)?;
    let mut builder = Builder::default();
    for lexeme in lexemes {
        builder.add(lexeme.text, change(lexeme.text, lexeme.positions().collect()));
    }
    Ok(builder.finish()?)
}

/// Positions of the second vector follow those of the first one.
fn concatenated(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let [first, second] = [0, 1].map(|at| lexemes(&arguments[at]));
    context.charge(1 + (first.len() + second.len()) / 16)?;
    let places = first.iter().flat_map(|lexeme| lexeme.positions()).map(Position::place);
    let shift = usize::from(places.max().unwrap_or(0));
    let mut builder = Builder::default();
    first.iter().for_each(|lexeme| builder.add(lexeme.text, lexeme.positions()));
    for lexeme in second {
        let moved = |one: Position| Position::new(usize::from(one.place()) + shift, one.weight());
        builder.add(lexeme.text, lexeme.positions().map(moved));
    }
    Ok(builder.finish()?)
}

fn weight(letter: &Datum) -> Result<u8> {
    let letter = letter.as_text();
    let found = letter.chars().next().and_then(read_weight);
    let message = format!("unrecognized weight: \"{letter}\"");
    Ok(found.ok_or_else(|| Error::new(state::INVALID_PARAMETER_VALUE, message))?)
}

/// Of all lexemes, or of those that are listed.
fn weighted(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let weight = weight(&arguments[1])?;
    let listed = arguments.get(2).map(|listed| texts(elements(listed)));
    changed(context, &arguments[0], |text, positions| {
        if listed.as_ref().is_some_and(|listed| !listed.contains(text)) {
            return positions;
        }
        let with_weight = |one: Position| Position::new(usize::from(one.place()), weight);
        positions.into_iter().map(with_weight).collect()
    })
}

/// Positions with certain weights, and lexemes that have some of them.
fn filtered(context: &mut Context, arguments: &[Datum]) -> Result<Datum> {
    let mut weights = Vec::new();
    for letter in elements(&arguments[1]) {
        if letter.is_null() {
            return refuse(state::NULL_NOT_ALLOWED, "weight array may not contain nulls");
        }
        weights.push(weight(letter)?);
    }
    let mut builder = Builder::default();
    for lexeme in lexemes(&arguments[0]) {
        let kept = lexeme.positions().filter(|one| weights.contains(&one.weight()));
        let kept: Vec<Position> = kept.collect();
        if !kept.is_empty() {
            builder.add(lexeme.text, kept);
        }
    }
    context.charge(1)?;
    Ok(builder.finish()?)
}

fn texts(listed: &[Datum]) -> BTreeSet<&str> {
    listed.iter().filter(|text| !text.is_null()).map(Datum::as_text).collect()
}

fn without(context: &mut Context, vector: &Datum, listed: &[Datum]) -> Result<Datum> {
    let (mut builder, listed) = (Builder::default(), texts(listed));
    for lexeme in lexemes(vector) {
        context.charge(1)?;
        if !listed.contains(lexeme.text) {
            builder.add(lexeme.text, lexeme.positions());
        }
    }
    Ok(builder.finish()?)
}

fn of_array(texts: &[Datum]) -> Result<Datum> {
    let mut builder = Builder::default();
    for text in texts {
        if text.is_null() {
            return refuse(state::NULL_NOT_ALLOWED, "lexeme array may not contain nulls");
        }
        if text.as_text().is_empty() {
            let message = "lexeme array may not contain empty strings";
            return refuse(state::ZERO_LENGTH, message);
        }
        builder.add(text.as_text(), []);
    }
    Ok(builder.finish()?)
}

fn records(name: &str, signature: &Signature, rows: impl Iterator<Item = Vec<Datum>>) -> Datum {
    let fields = record_fields(name, signature).unwrap_or_else(|| Arc::from([]));
    let rows =
        rows.map(|values| Datum::Record(Arc::new(Record { fields: fields.clone(), values })));
    Datum::array(RECORD, rows.collect())
}

fn unnested(vector: &Datum, signature: &Signature) -> Datum {
    let lexemes = lexemes(vector);
    let rows = lexemes.iter().map(|lexeme| {
        let text = Datum::text(lexeme.text);
        if !lexeme.has_positions() {
            return vec![text, Datum::Null, Datum::Null];
        }
        let places = lexeme.positions().map(|one| Datum::Int(i64::from(one.place())));
        let weights = lexeme
            .positions()
            .map(|one| Datum::text(vector::weight_letter(one.weight()).to_string()));
        vec![text, Datum::array(INT2, places.collect()), Datum::array(TEXT, weights.collect())]
    });
    records("unnest", signature, rows)
}

fn debugged(
    context: &mut Context,
    given: Option<&Datum>,
    text: &Datum,
    signature: &Signature,
) -> Result<Datum> {
    let lists = configuration(context, given)?.mapping().lists();
    context.charge(text.as_text().len() / BYTES_PER_STEP)?;
    let mut rows = Vec::new();
    for (kind, token) in tokens::Tokens::new(text.as_text()) {
        let ((name, description), list) = (tokens::KINDS[place_of(kind)], &lists[place_of(kind)]);
        let number = |dictionary: &u32| Datum::Int((*dictionary).into());
        // The first dictionary that knows the token, and what it makes of that.
        let mut known = [Datum::Null, Datum::Null];
        for dictionary in list.iter().rev() {
            let lexemes = lexized((*dictionary).into(), token)?;
            if !lexemes.is_null() {
                known = [number(dictionary), lexemes];
            }
        }
        let dictionaries = Datum::array(REGDICTIONARY, list.iter().map(number).collect());
        let texts = [name, description, token].map(Datum::text);
        rows.push(texts.into_iter().chain([dictionaries]).chain(known).collect());
    }
    Ok(records("ts_debug", signature, rows.into_iter()))
}
