//! The old database's schema, as `pg_dump` writes it, cut at the comment in front of each object.

use std::process::{Command, Stdio};

use super::catalog::Name;
use super::conninfo::Conninfo;
use super::session::identifier;
use crate::failure::{Result, permanent};

const HEADER: &str = "--\n-- Name: ";

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Dump {
    /// Settings of the session.
    pub(super) preamble: String,
    pub(super) definitions: Vec<Definition>,
    pub(super) excluded: Excluded,
}

/// What `pg_dump` does not look at.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Excluded {
    pub(super) schemas: Vec<String>,
    pub(super) tables: Vec<Name>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Definition {
    /// Kind and name, such as `INDEX public.orders_day`.
    pub(super) title: String,
    pub(super) kind: String,
    /// Without its schema. That of a constraint or trigger begins with its table's.
    pub(super) name: String,
    pub(super) sql: String,
}

impl Definition {
    /// It would reject old rows, and so waits for the cutover.
    pub(super) fn is_postponed(&self) -> bool {
        self.kind == "CHECK CONSTRAINT" && self.sql.contains(" NOT VALID;")
    }
}

pub(super) fn schema(old: &Conninfo, excluded: Excluded) -> Result<Dump> {
    let mut command = Command::new("pg_dump");
    command.args(["--schema-only", "--no-publications", "--no-subscriptions", "--no-tablespaces"]);
    command.args(["--no-password", "--encoding=UTF8"]).stdin(Stdio::null());
    command.args(excluded.schemas.iter().map(|it| format!("--exclude-schema={}", identifier(it))));
    command.args(excluded.tables.iter().map(|it| format!("--exclude-table={}", it.sql())));
    for (variable, value) in old.environment() {
        match value {
            Some(value) => command.env(variable, value),
            None => command.env_remove(variable),
        };
    }
    match command.output() {
        Ok(output) if output.status.success() => {
            Ok(Dump { excluded, ..split(&String::from_utf8_lossy(&output.stdout)) })
        }
        Ok(output) => {
            let said = String::from_utf8_lossy(&output.stderr);
            permanent(format!(
                "pg_dump fails: {}",
                said.split_whitespace().collect::<Vec<_>>().join(" ")
            ))
        }
        Err(error) => permanent(format!(
            "cannot run pg_dump ({error}): put it on PATH, in the old server's \
            version or a newer one"
        )),
    }
}

/// Drops psql's commands, such as `\restrict`.
fn split(mut rest: &str) -> Dump {
    let (mut dump, mut begins_line) = (Dump::default(), true);
    while !rest.is_empty() {
        let header = rest.strip_prefix(HEADER).filter(|_| begins_line);
        dump.definitions.extend(header.and_then(|header| definition(header.lines().next()?)));
        let (token, behind) = rest.split_at(token_length(rest));
        let sql = dump.definitions.last_mut().map_or(&mut dump.preamble, |last| &mut last.sql);
        if !token.starts_with('\\') && !token.starts_with("--") {
            sql.push_str(token);
        }
        (rest, begins_line) = (behind, token == "\n");
    }
    dump
}

/// From `NAME; Type: KIND; Schema: SCHEMA; Owner: ROLE`.
fn definition(header: &str) -> Option<Definition> {
    let (name, rest) = header.rsplit_once("; Type: ")?;
    let (kind, rest) = rest.split_once("; Schema: ")?;
    let title = match rest.rsplit_once("; Owner: ").map_or(rest, |(schema, _)| schema) {
        "-" => format!("{kind} {name}"),
        schema => format!("{kind} {schema}.{name}"),
    };
    Some(Definition { title, kind: kind.to_owned(), name: name.to_owned(), sql: String::new() })
}

/// The words, quoted texts and signs of SQL, without its comments.
pub(super) fn tokens(mut rest: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while !rest.is_empty() {
        if let Some(comment) = rest.strip_prefix("/*") {
            rest = comment.split_once("*/").map_or("", |(_, behind)| behind);
            continue;
        }
        let (token, behind) = rest.split_at(token_length(rest));
        if !token.starts_with("--") && !token.trim().is_empty() {
            tokens.push(token);
        }
        rest = behind;
    }
    tokens
}

/// The bytes of the first word, quoted text, comment or character.
fn token_length(text: &str) -> usize {
    let is_letter = |it: char| it.is_ascii_alphanumeric() || it == '_' || !it.is_ascii();
    let through = |start: usize, end: &str| {
        text[start..].find(end).map_or(text.len(), |at| start + at + end.len())
    };
    let word = text.find(|it| !is_letter(it) && it != '$').unwrap_or(text.len());
    match text.as_bytes() {
        [b'-', b'-', ..] | [b'\\', ..] => text.find('\n').unwrap_or(text.len()),
        [b'\'', ..] => through(1, "'"),
        [b'"', ..] => through(1, "\""),
        [b'E', b'\'', ..] => {
            let mut at = 2;
            loop {
                at += match &text.as_bytes()[at.min(text.len())..] {
                    [] => return text.len(),
                    [b'\\', ..] | [b'\'', b'\'', ..] => 2,
                    [b'\'', ..] => return at + 1,
                    _ => 1,
                };
            }
        }
        [b'$', ..] => match text[1..].find(|it| !is_letter(it)) {
            Some(tag) if text[1 + tag..].starts_with('$') => through(tag + 2, &text[..tag + 2]),
            _ => 1,
        },
        _ => word.max(1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(name: &str, kind: &str, schema: &str) -> String {
        format!("\n--\n-- Name: {name}; Type: {kind}; Schema: {schema}; Owner: ann\n--\n")
    }

    #[test]
    fn a_dump_is_cut_only_outside_quotes() {
        let inner = format!("{}\\unrestrict x\n", header("t", "TABLE", "s"));
        let bodies = [
            format!("CREATE FUNCTION a$b$() AS $_$ $$ it's {inner}$_$;"),
            format!("COMMENT ON TABLE \"é'{inner}\" IS 'it''s \\' || '{inner}';"),
            format!("CREATE VIEW v AS SELECT E'\\'é''\\\\', E'\\'{inner}', $1;"),
        ];
        let headers = [
            header("it's()", "FUNCTION", "public"),
            header("EXTENSION x", "COMMENT", "-"),
            header("a; Type: b", "VIEW", "my schema"),
        ];
        let parts = headers.iter().zip(&bodies).map(|(header, body)| format!("{header}{body}\n"));
        let dump = split(&format!(
            "\\restrict x\nSET a = 1;{}\\unrestrict x\n",
            parts.collect::<Vec<_>>().concat()
        ));
        assert_eq!(dump.preamble.trim(), "SET a = 1;");
        let titles: Vec<_> = dump.definitions.iter().map(|it| it.title.as_str()).collect();
        assert_eq!(
            titles,
            ["FUNCTION public.it's()", "COMMENT EXTENSION x", "VIEW my schema.a; Type: b"]
        );
        assert!(
            dump.definitions.iter().map(|it| it.sql.trim()).eq(bodies.iter().map(String::as_str))
        );
    }
}
