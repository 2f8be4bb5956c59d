//! Tells the causes among Quorate's refusals from their consequences.
//!
//! A refusal is a consequence if it says that an object does not exist which was refused or skipped
//! before. What fails for a skipped object is left out with it, unless it is a table: rows stay
//! behind only if `--skip` says so.

use std::collections::BTreeSet;

use super::dump::Definition;
use super::session::sqlstate;
use crate::limits::NAMED_MAX;

/// Of a table, another object, a function and a schema.
const UNDEFINED: [&str; 4] = ["42P01", "42704", "42883", "3F000"];
/// Definitions that only add to an object, and whose titles have that one's name.
pub(super) const ADDITIONS: [&str; 8] = [
    "ACL",
    "COMMENT",
    "DEFAULT",
    "DEFAULT ACL",
    "INDEX ATTACH",
    "ROW SECURITY",
    "SEQUENCE OWNED BY",
    "TABLE ATTACH",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Absence {
    Skipped,
    Refused,
}

#[derive(Default)]
pub(super) struct Refusals {
    /// Names without their schemas.
    absent: Vec<(String, Absence)>,
    /// Each reason with the titles that it was given for, in the order of the dump.
    causes: Vec<(String, Vec<String>)>,
    /// The titles of what needs a skipped object.
    pub(super) left_out: BTreeSet<String>,
}

impl Refusals {
    pub(super) fn add_name(&mut self, name: &str, absence: Absence) {
        self.absent.push((name.to_owned(), absence));
    }

    pub(super) fn add_definition(&mut self, definition: &Definition, absence: Absence) {
        let Definition { kind, name, .. } = definition;
        let is_of_table =
            kind.ends_with("CONSTRAINT") || ["TRIGGER", "POLICY", "RULE"].contains(&&**kind);
        let name = match name.split_once('(') {
            _ if ADDITIONS.contains(&kind.as_str()) => return,
            _ if is_of_table => name.split_once(' ').map_or(name.as_str(), |(_, own)| own),
            Some((routine, _)) if name.ends_with(')') => routine,
            _ => name,
        };
        self.add_name(name, absence);
    }

    /// Returns how the object is absent from now on.
    pub(super) fn on_refusal(&mut self, definition: &Definition, why: String) -> Absence {
        let absence = match self.missing(&why) {
            Some(Absence::Skipped) if definition.kind != "TABLE" => {
                self.left_out.insert(definition.title.clone());
                Absence::Skipped
            }
            Some(Absence::Refused) => Absence::Refused,
            _ => {
                self.add_cause(&definition.title, why);
                Absence::Refused
            }
        };
        self.add_definition(definition, absence);
        absence
    }

    /// How the object is absent whose lack this refusal reports.
    pub(super) fn missing(&self, why: &str) -> Option<Absence> {
        let named = self.absent.iter().filter(|(name, _)| names(why, name));
        named.map(|(_, absence)| *absence).max().filter(|_| UNDEFINED.contains(&sqlstate(why)))
    }

    pub(super) fn add_cause(&mut self, title: &str, why: String) {
        match self.causes.iter_mut().find(|(known, _)| *known == why) {
            Some((_, titles)) => titles.push(title.to_owned()),
            None => self.causes.push((why, vec![title.to_owned()])),
        }
    }

    /// One for each cause, unless all its objects are `accepted`.
    pub(super) fn sentences(&self, accepted: &BTreeSet<String>) -> Vec<String> {
        let sentence = |(why, titles): &(String, Vec<String>)| {
            let titles: Vec<&str> = titles
                .iter()
                .filter(|title| !accepted.contains(*title))
                .map(String::as_str)
                .collect();
            Some(match titles.split_first()? {
                (first, []) => format!("{first}: {why}"),
                (first, others) => format!("{first}: {why}; the same for {}", listed(others)),
            })
        };
        self.causes.iter().filter_map(sentence).collect()
    }
}

pub(super) fn listed(titles: &[&str]) -> String {
    match titles.split_at_checked(NAMED_MAX) {
        Some((first, rest @ [_, ..])) => format!("{}, and {} more", first.join(", "), rest.len()),
        _ => titles.join(", "),
    }
}

/// Whether the message has this name as a dump makes it appear: in quotes, or beside a dot.
fn names(message: &str, name: &str) -> bool {
    let is_letter = |it: char| it.is_alphanumeric() || it == '_' || it == '$';
    message.match_indices(name).any(|(at, _)| {
        let (before, after) = (&message[..at], &message[at + name.len()..]);
        before.ends_with(['"', '.']) && !after.starts_with(is_letter)
            || before.ends_with(' ') && after.starts_with('.')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refuse(refusals: &mut Refusals, kind: &str, name: &str, why: &str) {
        let (title, kind, name) = (format!("{kind} public.{name}"), kind.into(), name.into());
        refusals.on_refusal(&Definition { title, kind, name, sql: String::new() }, why.into());
    }

    #[test]
    fn a_cause_is_named_once_and_without_its_consequences() {
        let it = &mut Refusals::default();
        refuse(it, "TABLE", "type", "function f() does not exist (42883)");
        refuse(it, "TABLE", "film", "function f() does not exist (42883)");
        refuse(
            it,
            "CONSTRAINT",
            "film film_pkey",
            "relation \"public.film\" does not exist (42P01)",
        );
        refuse(it, "COMMENT", "x", "constraint \"film_pkey\" does not exist (42704)");
        refuse(it, "VIEW", "v", "type \"public.films\" does not exist (42704)");
        let expected = [
            "TABLE public.type: function f() does not exist (42883); \
            the same for TABLE public.film",
            "VIEW public.v: type \"public.films\" does not exist (42704)",
        ];
        assert_eq!(it.sentences(&BTreeSet::new()), expected);
    }

    #[test]
    fn all_but_tables_are_left_out_with_a_skipped_object() {
        let it = &mut Refusals::default();
        it.add_name("gis", Absence::Skipped);
        refuse(it, "FUNCTION", "area(gis.shape)", "type gis.shape does not exist (42704)");
        refuse(it, "VIEW", "v", "function public.area(text) does not exist (42883)");
        refuse(it, "TABLE", "t", "schema \"gis\" does not exist (3F000)");
        assert_eq!(
            Vec::from_iter(&it.left_out),
            ["FUNCTION public.area(gis.shape)", "VIEW public.v"]
        );
        assert_eq!(it.sentences(&BTreeSet::new()).len(), 1);
    }
}
