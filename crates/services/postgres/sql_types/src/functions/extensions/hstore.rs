//! Functions of hstore. Its values are documents whose values are strings or null.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::state;
use crate::functions::buffer::ListBuffer;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::DataType;
use crate::value::data_type::oid::*;
use crate::value::datum::{Array, Datum, Record};
use crate::value::hstore::{of_pairs, pairs_of};
use crate::value::json::Json;
use crate::value::text_form::{input, to_text};
use crate::work::Result;

use crate::functions::operator::{as_text, elements, holds, jsonb_member, root};
use crate::functions::set::record_fields;

pub static FUNCTIONS: &[Function] = &[
    function("hstore", &[TEXT, TEXT], HSTORE, |_, a, _| {
        if a[0].is_null() {
            return Ok(Datum::Null);
        }
        Ok(of_pairs(vec![(a[0].as_text().to_owned(), value(&a[1]))]))
    })
    .lenient(),
    function("hstore", &[1009], HSTORE, |_, a, _| of_list(&a[0])),
    function("hstore", &[1009, 1009], HSTORE, |_, a, _| of_lists(&a[0], &a[1])).lenient(),
    function("hstore", &[RECORD], HSTORE, |c, a, s| Ok(of_record(c, &a[0], s.arguments[0])))
        .lenient(),
    function("->", &[HSTORE, TEXT], TEXT, |_, a, _| Ok(get(&a[0], a[1].as_text()))),
    function("fetchval", &[HSTORE, TEXT], TEXT, |_, a, _| Ok(get(&a[0], a[1].as_text()))),
    function("->", &[HSTORE, 1009], 1009, |c, a, _| {
        let mut values = ListBuffer::default();
        for key in elements(&a[1]) {
            values.push(if key.is_null() { Datum::Null } else { get(&a[0], key.as_text()) }, c)?;
        }
        Ok(Datum::array(TEXT, values.finish()))
    }),
    function("?", &[HSTORE, TEXT], BOOL, |_, a, _| Ok(Datum::Bool(has(&a[0], &a[1])))),
    function("exist", &[HSTORE, TEXT], BOOL, |_, a, _| Ok(Datum::Bool(has(&a[0], &a[1])))),
    function("defined", &[HSTORE, TEXT], BOOL, |_, a, _| {
        Ok(Datum::Bool(!get(&a[0], a[1].as_text()).is_null()))
    }),
    function("?|", &[HSTORE, 1009], BOOL, |_, a, _| {
        Ok(Datum::Bool(elements(&a[1]).iter().any(|key| has(&a[0], key))))
    }),
    function("?&", &[HSTORE, 1009], BOOL, |_, a, _| {
        Ok(Datum::Bool(elements(&a[1]).iter().all(|key| key.is_null() || has(&a[0], key))))
    }),
    function("@>", &[HSTORE, HSTORE], BOOL, |c, a, _| holds(c, &a[0], &a[1])),
    function("<@", &[HSTORE, HSTORE], BOOL, |c, a, _| holds(c, &a[1], &a[0])),
    function("||", &[HSTORE, HSTORE], HSTORE, |_, a, _| {
        // Of equal keys, the later one counts.
        Ok(of_pairs([pairs(&a[1]), pairs(&a[0])].concat()))
    }),
    function("-", &[HSTORE, TEXT], HSTORE, |_, a, _| Ok(without(&a[0], &a[1..]))),
    function("delete", &[HSTORE, TEXT], HSTORE, |_, a, _| Ok(without(&a[0], &a[1..]))),
    function("-", &[HSTORE, 1009], HSTORE, |_, a, _| Ok(without(&a[0], elements(&a[1])))),
    function("delete", &[HSTORE, 1009], HSTORE, |_, a, _| Ok(without(&a[0], elements(&a[1])))),
    function("-", &[HSTORE, HSTORE], HSTORE, |_, a, _| Ok(without_pairs(&a[0], &a[1]))),
    function("delete", &[HSTORE, HSTORE], HSTORE, |_, a, _| Ok(without_pairs(&a[0], &a[1]))),
    function("slice", &[HSTORE, 1009], HSTORE, |_, a, _| {
        let mut kept = pairs(&a[0]);
        let wanted = texts(elements(&a[1]));
        kept.retain(|(key, _)| wanted.contains(key.as_str()));
        Ok(of_pairs(kept))
    }),
    function("akeys", &[HSTORE], 1009, |_, a, _| Ok(keys(&a[0]))),
    function("avals", &[HSTORE], 1009, |_, a, _| Ok(values(&a[0]))),
    function("skeys", &[HSTORE], TEXT, |_, a, _| Ok(keys(&a[0]))).set(),
    function("svals", &[HSTORE], TEXT, |_, a, _| Ok(values(&a[0]))).set(),
    function("each", &[HSTORE], RECORD, |_, a, s| Ok(each(&a[0], s))).set(),
    function("hstore_to_array", &[HSTORE], 1009, |_, a, _| Ok(Datum::array(TEXT, in_turns(&a[0])))),
    function("hstore_to_matrix", &[HSTORE], 1009, |_, a, _| {
        let mut array = Array::list(TEXT, 1, in_turns(&a[0]));
        if let [(length, _)] = array.dimensions[..] {
            array.dimensions = vec![(length / 2, 1), (2, 1)];
        }
        Ok(Datum::Array(Arc::new(array)))
    }),
    function("hstore_to_json", &[HSTORE], JSON, |_, a, _| {
        Ok(Datum::text(Json::Object(pairs(&a[0])).to_string()))
    }),
    function("hstore_to_jsonb", &[HSTORE], JSONB, |_, a, _| Ok(a[0].clone())),
    function("hstore_to_json_loose", &[HSTORE], JSON, |_, a, _| {
        Ok(Datum::text(loose(&a[0]).to_string()))
    }),
    function("hstore_to_jsonb_loose", &[HSTORE], JSONB, |_, a, _| Ok(Datum::json(loose(&a[0])))),
    function("subscript", &[HSTORE, TEXT], TEXT, |_, a, _| Ok(get(&a[0], a[1].as_text()))),
    function(crate::functions::part::WITH_PART, &[HSTORE, TEXT, TEXT], HSTORE, |_, a, _| {
        Ok(of_pairs([vec![(key(&a[2])?, value(&a[1]))], pairs(&a[0])].concat()))
    })
    .lenient(),
    function("populate_record", &[ANYELEMENT, HSTORE], ANYELEMENT, populate).lenient().stable(),
    function("#=", &[ANYELEMENT, HSTORE], ANYELEMENT, populate).lenient().stable(),
];

fn value(value: &Datum) -> Json {
    if value.is_null() { Json::Null } else { Json::String(value.as_text().to_owned()) }
}

fn text(json: &Json) -> Datum {
    if let Json::String(text) = json { Datum::text(text) } else { Datum::Null }
}

fn pairs(value: &Datum) -> Vec<(String, Json)> {
    if let Datum::Json(json) = value { pairs_of(json).into_owned() } else { Vec::new() }
}

fn get(value: &Datum, key: &str) -> Datum {
    as_text(root(value).and_then(|json| json.get(key)))
}

fn has(value: &Datum, key: &Datum) -> bool {
    !key.is_null() && jsonb_member(value, key).is_some()
}

/// Keys and values by turns, or an array of pairs.
fn of_list(list: &Datum) -> Result<Datum> {
    let Datum::Array(array) = list else { return Ok(Datum::Null) };
    let is_even = array.values.len().is_multiple_of(2);
    let is_paired = matches!(array.dimensions[..], [] | [_] | [_, (2, _)]);
    if !is_even || !is_paired {
        let message = match array.dimensions.len() {
            1 => "array must have even number of elements",
            2 => "array must have two columns",
            _ => "wrong number of array subscripts",
        };
        return refuse(state::ARRAY_SUBSCRIPT, message);
    }
    let mut found = Vec::new();
    for pair in array.values.as_chunks::<2>().0 {
        found.push((key(&pair[0])?, value(&pair[1])));
    }
    Ok(of_pairs(found))
}

fn of_lists(keys: &Datum, values: &Datum) -> Result<Datum> {
    if keys.is_null() {
        return Ok(Datum::Null);
    }
    let nulls = vec![Datum::Null; if values.is_null() { elements(keys).len() } else { 0 }];
    let (keys, values) = (elements(keys), if values.is_null() { &nulls } else { elements(values) });
    if keys.len() != values.len() {
        return refuse(state::ARRAY_SUBSCRIPT, "arrays must have same bounds");
    }
    let pairs = keys.iter().zip(values).map(|(one, other)| Ok((key(one)?, value(other))));
    Ok(of_pairs(pairs.collect::<Result<_>>()?))
}

fn key(key: &Datum) -> Result<String> {
    if key.is_null() {
        return refuse(state::NULL_NOT_ALLOWED, "null value not allowed for hstore key");
    }
    Ok(key.as_text().to_owned())
}

/// A row that is NULL has all its fields too, as `old` does in the trigger of an INSERT.
fn of_record(context: &CallContext<'_>, value: &Datum, kind: DataType) -> Datum {
    let Datum::Record(record) = value else {
        let Some(fields) = context.forms.catalog.row_fields(kind.oid) else { return Datum::Null };
        return of_pairs(fields.iter().map(|(name, _)| (name.clone(), Json::Null)).collect());
    };
    let fields = record.fields.iter().zip(&record.values);
    let pairs = fields.map(|((name, data_type), value)| {
        let shown = match value {
            Datum::Null => Json::Null,
            value => Json::String(to_text(value, *data_type, &context.forms)),
        };
        (name.clone(), shown)
    });
    of_pairs(pairs.collect())
}

fn texts(keys: &[Datum]) -> BTreeSet<&str> {
    keys.iter().filter(|key| !key.is_null()).map(Datum::as_text).collect()
}

fn without(value: &Datum, keys: &[Datum]) -> Datum {
    let (mut kept, keys) = (pairs(value), texts(keys));
    kept.retain(|(key, _)| !keys.contains(key.as_str()));
    of_pairs(kept)
}

/// Leaves out pairs that the other value has as well.
fn without_pairs(value: &Datum, other: &Datum) -> Datum {
    let mut kept = pairs(value);
    let other = Json::Object(pairs(other));
    kept.retain(|(key, value)| other.get(key) != Some(value));
    of_pairs(kept)
}

fn keys(value: &Datum) -> Datum {
    Datum::array(TEXT, pairs(value).into_iter().map(|(key, _)| Datum::text(key)).collect())
}

fn values(value: &Datum) -> Datum {
    Datum::array(TEXT, pairs(value).iter().map(|(_, value)| text(value)).collect())
}

fn each(value: &Datum, signature: &Signature) -> Datum {
    let fields = record_fields("each", signature).unwrap_or_else(|| Arc::from([]));
    let row = |(key, value): (String, Json)| {
        let values = vec![Datum::text(key), text(&value)];
        Datum::Record(Arc::new(Record { fields: fields.clone(), values }))
    };
    Datum::array(RECORD, pairs(value).into_iter().map(row).collect())
}

fn in_turns(value: &Datum) -> Vec<Datum> {
    pairs(value).into_iter().flat_map(|(key, value)| [Datum::text(key), text(&value)]).collect()
}

/// A document in which the values that look like numbers or booleans are such.
fn loose(value: &Datum) -> Json {
    let guessed = |value: Json| match &value {
        Json::String(text) if text == "t" || text == "f" => Json::Bool(text == "t"),
        Json::String(text) if text.trim() == text => {
            Json::parse(text).ok().filter(|json| matches!(json, Json::Number(_))).unwrap_or(value)
        }
        _ => value,
    };
    Json::Object(pairs(value).into_iter().map(|(key, value)| (key, guessed(value))).collect())
}

/// A record whose fields have the values of the keys with their names.
fn populate(
    context: &mut CallContext<'_>,
    arguments: &[Datum],
    signature: &Signature,
) -> Result<Datum> {
    let mut record = match (&arguments[0], context.forms.catalog.row_fields(signature.result.oid)) {
        (Datum::Record(record), _) => Record::clone(record),
        (_, Some(fields)) => Record { values: vec![Datum::Null; fields.len()], fields },
        _ => return refuse(state::DATATYPE_MISMATCH, "first argument must be a rowtype"),
    };
    let Datum::Json(pairs) = &arguments[1] else { return Ok(arguments[0].clone()) };
    for ((name, kind), value) in record.fields.iter().zip(&mut record.values) {
        match pairs.tree()?.get(name) {
            Some(Json::String(text)) => *value = input(text, *kind, &context.forms)?,
            Some(_) => *value = Datum::Null,
            None => {}
        }
    }
    Ok(Datum::Record(Arc::new(record)))
}
