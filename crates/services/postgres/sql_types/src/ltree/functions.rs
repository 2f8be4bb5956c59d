//! Functions and operators of `ltree`.

use super::{PathQuery, WordQuery, labels, read_path};
use crate::error::state;
use crate::functions::{CallContext, Function, Signature, function, refuse};
use crate::value::data_type::oid::*;
use crate::value::datum::Datum;
use crate::work::{Result, Work, units};

/// The function that gives the least text behind a path and all its descendants.
pub const SUBTREE_END: &str = "subtree end";

const PATHS: u32 = LTREE + 1;
const QUERIES: u32 = LQUERY + 1;

pub static FUNCTIONS: &[Function] = &[
    function("@>", &[LTREE, LTREE], BOOL, |c, a, _| any(c, &a[0], &a[1], is_ancestor)),
    function("<@", &[LTREE, LTREE], BOOL, |c, a, _| any(c, &a[1], &a[0], is_ancestor)),
    function("@>", &[PATHS, LTREE], BOOL, |c, a, _| any(c, &a[0], &a[1], is_ancestor)),
    function("<@", &[PATHS, LTREE], BOOL, |c, a, _| any(c, &a[1], &a[0], is_ancestor)),
    function("@>", &[LTREE, PATHS], BOOL, |c, a, _| any(c, &a[0], &a[1], is_ancestor)),
    function("<@", &[LTREE, PATHS], BOOL, |c, a, _| any(c, &a[1], &a[0], is_ancestor)),
    function("~", &[LTREE, LQUERY], BOOL, |c, a, _| any(c, &a[0], &a[1], fits_path)),
    function("~", &[LQUERY, LTREE], BOOL, |c, a, _| any(c, &a[1], &a[0], fits_path)),
    function("~", &[PATHS, LQUERY], BOOL, |c, a, _| any(c, &a[0], &a[1], fits_path)),
    function("~", &[LQUERY, PATHS], BOOL, |c, a, _| any(c, &a[1], &a[0], fits_path)),
    function("?", &[LTREE, QUERIES], BOOL, |c, a, _| any(c, &a[0], &a[1], fits_path)),
    function("?", &[QUERIES, LTREE], BOOL, |c, a, _| any(c, &a[1], &a[0], fits_path)),
    function("?", &[PATHS, QUERIES], BOOL, |c, a, _| any(c, &a[0], &a[1], fits_path)),
    function("?", &[QUERIES, PATHS], BOOL, |c, a, _| any(c, &a[1], &a[0], fits_path)),
    function("@", &[LTREE, LTXTQUERY], BOOL, |c, a, _| any(c, &a[0], &a[1], fits_words)),
    function("@", &[LTXTQUERY, LTREE], BOOL, |c, a, _| any(c, &a[1], &a[0], fits_words)),
    function("@", &[PATHS, LTXTQUERY], BOOL, |c, a, _| any(c, &a[0], &a[1], fits_words)),
    function("@", &[LTXTQUERY, PATHS], BOOL, |c, a, _| any(c, &a[1], &a[0], fits_words)),
    function("?@>", &[PATHS, LTREE], LTREE, |c, a, _| first(c, &a[0], &a[1], is_ancestor)),
    function("?<@", &[PATHS, LTREE], LTREE, |c, a, _| first(c, &a[0], &a[1], is_descendant)),
    function("?~", &[PATHS, LQUERY], LTREE, |c, a, _| first(c, &a[0], &a[1], fits_path)),
    function("?@", &[PATHS, LTXTQUERY], LTREE, |c, a, _| first(c, &a[0], &a[1], fits_words)),
    function("||", &[LTREE, LTREE], LTREE, concatenate),
    function("||", &[LTREE, TEXT], LTREE, concatenate),
    function("||", &[TEXT, LTREE], LTREE, concatenate),
    function("nlevel", &[LTREE], INT4, |_, a, _| Ok(Datum::Int(split(&a[0]).len() as i64))),
    function("subltree", &[LTREE, INT4, INT4], LTREE, |_, a, _| {
        slice(&split(&a[0]), number(a, 1), number(a, 2))
    }),
    function("subpath", &[LTREE, INT4], LTREE, subpath),
    function("subpath", &[LTREE, INT4, INT4], LTREE, subpath),
    function("index", &[LTREE, LTREE], INT4, index),
    function("index", &[LTREE, LTREE, INT4], INT4, index),
    function("text2ltree", &[TEXT], LTREE, |_, a, _| Ok(read_path(a[0].as_text())?)),
    function("ltree2text", &[LTREE], TEXT, |_, a, _| Ok(a[0].clone())),
    function("lca", &[PATHS], LTREE, |c, a, _| common_ancestor(c, members(&a[0])?)),
    function("lca", &[LTREE, LTREE, LTREE], LTREE, |c, a, _| common_ancestor(c, a)).variadic(),
    function(SUBTREE_END, &[LTREE], LTREE, |_, a, _| {
        let path = a[0].as_text();
        Ok(Datum::text(format!("{path}{}", if path.is_empty() { char::MAX } else { '/' })))
    }),
];

/// Tests a path against another one, or against a query.
type Test = fn(&Datum, &Datum, &mut Work) -> Result<bool>;

fn split(path: &Datum) -> Vec<&str> {
    labels(path.as_text()).collect()
}

fn number(arguments: &[Datum], at: usize) -> i64 {
    arguments.get(at).and_then(Datum::as_int).unwrap_or(0)
}

/// The elements of an array, or a single value.
fn members(value: &Datum) -> Result<&[Datum]> {
    let Datum::Array(array) = value else { return Ok(std::slice::from_ref(value)) };
    if array.dimensions.len() > 1 {
        return refuse(state::ARRAY_SUBSCRIPT, "array must be one-dimensional");
    }
    if array.values.iter().any(Datum::is_null) {
        return refuse(state::NULL_NOT_ALLOWED, "array must not contain nulls");
    }
    Ok(&array.values)
}

/// The first of the paths that passes the test with any of the others.
fn first(
    context: &mut CallContext<'_>,
    paths: &Datum,
    others: &Datum,
    test: Test,
) -> Result<Datum> {
    let others = members(others)?;
    for path in members(paths)? {
        for other in others {
            context.charge(1 + units(path) + units(other))?;
            if test(path, other, context.work)? {
                return Ok(path.clone());
            }
        }
    }
    Ok(Datum::Null)
}

fn any(context: &mut CallContext<'_>, paths: &Datum, others: &Datum, test: Test) -> Result<Datum> {
    Ok(Datum::Bool(!first(context, paths, others, test)?.is_null()))
}

fn is_ancestor(path: &Datum, other: &Datum, _: &mut Work) -> Result<bool> {
    let mut others = labels(other.as_text());
    Ok(labels(path.as_text()).all(|label| others.next() == Some(label)))
}

fn is_descendant(path: &Datum, other: &Datum, work: &mut Work) -> Result<bool> {
    is_ancestor(other, path, work)
}

fn fits_path(path: &Datum, query: &Datum, work: &mut Work) -> Result<bool> {
    PathQuery::parse(&String::from_utf8_lossy(query.as_bytes()))?.matches(&split(path), work)
}

fn fits_words(path: &Datum, query: &Datum, work: &mut Work) -> Result<bool> {
    WordQuery::parse(&String::from_utf8_lossy(query.as_bytes()))?.matches(&split(path), work)
}

fn concatenate(_: &mut CallContext<'_>, pair: &[Datum], _: &Signature) -> Result<Datum> {
    let parts: Vec<&str> = pair.iter().map(Datum::as_text).filter(|it| !it.is_empty()).collect();
    Ok(read_path(&parts.join("."))?)
}

fn slice(labels: &[&str], start: i64, end: i64) -> Result<Datum> {
    match (usize::try_from(start), usize::try_from(end)) {
        (Ok(start), Ok(end)) if start < labels.len() && start <= end => {
            Ok(Datum::text(labels[start..end.min(labels.len())].join(".")))
        }
        _ => refuse(state::INVALID_PARAMETER_VALUE, "invalid positions"),
    }
}

/// A negative offset or length counts from the end.
fn subpath(_: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let labels = split(&arguments[0]);
    let count = labels.len() as i64;
    let from_end = |offset: i64| if offset < 0 { offset + count } else { offset };
    // PostgreSQL 15 wraps around twice.
    let start = from_end(from_end(number(arguments, 1)));
    let end = match arguments.get(2).and_then(Datum::as_int) {
        None => count,
        Some(length @ ..0) => count + length,
        Some(length) => start + length,
    };
    slice(&labels, start, end)
}

fn index(context: &mut CallContext<'_>, arguments: &[Datum], _: &Signature) -> Result<Datum> {
    let (labels, wanted, offset) =
        (split(&arguments[0]), split(&arguments[1]), number(arguments, 2));
    let start = if offset < 0 { offset + labels.len() as i64 } else { offset };
    for at in usize::try_from(start).unwrap_or(0)..labels.len() {
        context.charge(wanted.len() / 16)?;
        if !wanted.is_empty() && labels[at..].starts_with(&wanted) {
            return Ok(Datum::Int(at as i64));
        }
    }
    Ok(Datum::Int(-1))
}

/// No path counts as its own ancestor here.
fn common_ancestor(context: &mut CallContext<'_>, paths: &[Datum]) -> Result<Datum> {
    let Some(mut common) = paths.first().map(split) else { return Ok(Datum::Null) };
    for path in paths {
        context.charge(1 + units(path))?;
        let labels = split(path);
        let Some((_, above)) = labels.split_last() else { return Ok(Datum::Null) };
        common.truncate(common.iter().zip(above).take_while(|(one, other)| one == other).count());
    }
    Ok(Datum::text(common.join(".")))
}
