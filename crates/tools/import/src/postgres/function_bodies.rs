//! Warns of functions that load but would fail when they are called.
//!
//! Quorate checks the statements of a SQL function, and the syntax of PL/pgSQL. It is also asked
//! for each built-in function and type that a body seems to use, outside of dynamic SQL. These are
//! only warnings, since a function may fail at the old server too, or never be called.

use std::collections::{BTreeMap, BTreeSet};

use super::dump::{Definition, tokens};
use super::session::{Session, literal, parsed, sqlstate};
use crate::failure::Result;
use crate::progress::warn;

/// Of a function, a type, and a feature.
const LACKING: [&str; 3] = ["42883", "42704", "0A000"];
/// A body may create temporary tables.
const UNDEFINED_TABLE: &str = "42P01";
/// They begin a statement of two words that looks like a declaration.
const NO_VARIABLES: [&str; 7] = ["close", "continue", "end", "exit", "open", "raise", "return"];

/// Holds for an object of the system or of an extension.
const BUILT_IN: &str = "(oid < 16384 or oid in (select objid from pg_depend where deptype = 'e'))";

/// What a body seems to name, in lower case.
#[derive(Debug, Default, PartialEq, Eq)]
struct Uses {
    functions: BTreeSet<String>,
    types: BTreeSet<String>,
}

pub(super) fn warn_of_failures(
    old: &mut Session,
    new: &mut Session,
    created: &[&Definition],
) -> Result<()> {
    new.execute("set local check_function_bodies = on")?;
    let mut lacking = BTreeMap::<String, bool>::new();
    for Definition { title, kind, sql, .. } in created {
        if kind != "FUNCTION" && kind != "PROCEDURE" {
            continue;
        }
        let again = sql.replacen("CREATE ", "CREATE OR REPLACE ", 1);
        let refusal = new.attempt(|new| new.execute(&again).map(drop))?;
        if let Some(why) = refusal.filter(|why| sqlstate(why) != UNDEFINED_TABLE) {
            warn(format!("{title} will fail: {why}"));
            continue;
        }
        let Uses { functions, types } = uses(sql);
        let functions = functions.iter().map(|name| (name, format!("the function {name}()"), true));
        let types = types.iter().map(|name| (name, format!("the type {name}"), false));
        let mut found = Vec::new();
        for (name, what, is_function) in functions.chain(types) {
            if !lacking.contains_key(&what) {
                let probes = if is_function { calls(old, name)? } else { casts(old, name)? };
                lacking.insert(what.clone(), all_fail(new, &probes)?);
            }
            found.extend(lacking[&what].then_some(what));
        }
        if !found.is_empty() {
            warn(format!("{title} may fail: Quorate lacks {}", found.join(", ")));
        }
    }
    Ok(())
}

/// Of the body in a CREATE FUNCTION.
fn uses(sql: &str) -> Uses {
    let quoted = tokens(sql).into_iter().find(|it| it.starts_with('$') && it.len() > 2);
    let body = quoted.and_then(|it| it[1..].split_once('$')).map_or("", |(_, rest)| rest);
    let (body, mut uses) = (body.to_lowercase(), Uses::default());
    let words = [&["", ""], &tokens(&body)[..], &[""]].concat();
    let is_word = |it: &str| it.starts_with(|first: char| first.is_ascii_alphabetic());
    for &[first, second, word, next] in words.array_windows() {
        let is_declared = (matches!(first, "declare" | ";") || second == "constant")
            && is_word(second)
            && !NO_VARIABLES.contains(&second)
            && matches!(next, ";" | ":" | "=" | "[" | "default" | "not");
        if !is_word(word) {
            continue;
        }
        if (first, second) == (":", ":") || (second, next) == ("as", ")") || is_declared {
            uses.types.insert(word.to_owned());
        } else if next == "(" {
            uses.functions.insert(word.to_owned());
        }
    }
    uses
}

/// Calls of each built-in function with this name, unless the database has an object of that name.
fn calls(old: &mut Session, name: &str) -> Result<Vec<String>> {
    let sql = format!(
        "select pronargs, oidvectortypes(proargtypes) from pg_proc where proname = {0} \
        and not exists (select from pg_proc where proname = {0} and not {BUILT_IN}) \
        and not exists (select from pg_class where relname = {0})",
        literal(name)
    );
    let typed = |kind: &str| match kind {
        "anyarray" | "anycompatiblearray" => "null::int[]".to_owned(),
        "anyrange" => "null::int4range".to_owned(),
        _ if kind.trim_start_matches('"').starts_with("any") => "null::int".to_owned(),
        _ => format!("null::{kind}"),
    };
    let mut calls = BTreeSet::new();
    for [count, types] in old.rows(&sql)? {
        let typed: Vec<_> = types.split_terminator(", ").map(typed).collect();
        calls.insert(format!("{name}({})", vec!["null"; parsed(&count)?].join(", ")));
        calls.insert(format!("{name}({})", typed.join(", ")));
    }
    Ok(calls.into_iter().collect())
}

fn casts(old: &mut Session, name: &str) -> Result<Vec<String>> {
    let sql = format!(
        "select 'null::' || format_type(oid, null) from pg_type where typname = {} \
        and typtype in ('b', 'r', 'm') and {BUILT_IN}",
        literal(name)
    );
    Ok(old.rows::<1>(&sql)?.into_iter().flatten().collect())
}

/// False without any expression.
fn all_fail(new: &mut Session, expressions: &[String]) -> Result<bool> {
    for expression in expressions {
        let sql = format!("explain select {expression} where false");
        let refusal = new.attempt(|new| new.execute(&sql).map(drop))?;
        if !refusal.is_some_and(|why| LACKING.contains(&sqlstate(&why))) {
            return Ok(false);
        }
    }
    Ok(!expressions.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_and_types_are_found_outside_comments_and_texts() {
        let found = uses(
            "CREATE FUNCTION f(a text) AS $_$ declare page XML; n constant int := 1; begin
            -- one(), it's
            perform /* two() */ Query_To_Xml('three()', $1::money, cast(n as tsquery)) as alias;
            return page; end $_$;",
        );
        assert_eq!(Vec::from_iter(&found.functions), ["cast", "query_to_xml"]);
        assert_eq!(Vec::from_iter(&found.types), ["int", "money", "tsquery", "xml"]);
    }
}
