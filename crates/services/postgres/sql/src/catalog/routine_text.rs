//! Functions and triggers as the SQL that would create them.

use sql_syntax::Parentheses;
use sql_types::identifier::quoted;
use sql_types::value::data_type::{DataType, element_of, oid, relation_of_rows, row_type};

use super::precedence::is_own_function;
use super::routine::{
    Language, Mode, Parameter, Routine, Trigger, TriggerConstraint, TriggerEvent, Volatility,
};
use super::stored_text::quoted_literal;
use super::{Catalog, Fields, Relation, declarations};

/// Letters within the text quotes of a body, which it must not contain.
fn delimiter(routine: &Routine) -> String {
    let mut word = if routine.is_procedure { "$procedure" } else { "$function" }.to_owned();
    while routine.body.contains(&word) {
        word.push('x');
    }
    word + "$"
}

fn mode(routine: &Routine, parameter: &Parameter) -> &'static str {
    match parameter.mode {
        // Procedures write it, functions leave it out.
        Mode::In if routine.is_procedure => "IN ",
        Mode::In | Mode::Table => "",
        Mode::Out => "OUT ",
        Mode::InOut => "INOUT ",
    }
}

impl Catalog {
    /// Whether a call from this path could mean another function without its schema.
    pub(crate) fn needs_schema(
        &self,
        schema: &str,
        name: &str,
        arguments: usize,
        search_path: &[String],
    ) -> bool {
        is_own_function(name, arguments) || self.schema_of_calls(name, search_path) != Some(schema)
    }

    /// The schema in which every call of this name from this path finds its function. There is none
    /// if a later schema has a function of the name that takes other types.
    fn schema_of_calls<'a>(&self, name: &str, search_path: &'a [String]) -> Option<&'a str> {
        let named = |schema: &str| -> Vec<&Routine> {
            let (all, schema) = (self.routines.values(), self.schema_named(schema));
            all.filter(|one| Some(one.schema) == schema && one.name == name)
                .map(|one| &**one)
                .collect()
        };
        let found = search_path.iter().map(|schema| (schema, named(schema)));
        let mut found = found.filter(|(_, routines)| !routines.is_empty());
        let (schema, first) = found.next()?;
        let is_hidden =
            |later: &Routine| first.iter().any(|one| one.input_types() == later.input_types());
        found.flat_map(|(_, routines)| routines).all(is_hidden).then_some(schema)
    }

    /// What `pg_get_function_arguments` shows. The defaults are written as they are given.
    pub(crate) fn shown_arguments(
        &self,
        routine: &Routine,
        with_defaults: bool,
        path: &[String],
    ) -> String {
        let parameters = routine.parameters.iter().filter(|one| one.mode != Mode::Table);
        let shown = parameters.map(|parameter| {
            let mut text = mode(routine, parameter).to_owned();
            if parameter.is_variadic {
                text = "VARIADIC ".to_owned();
            }
            if !parameter.name.is_empty() {
                text.push_str(&quoted(&parameter.name));
                text.push(' ');
            }
            text.push_str(&self.declared(parameter.data_type, parameter.domain, path));
            if let Some(default) = parameter.default.as_ref().filter(|_| with_defaults) {
                text.push_str(&format!(" DEFAULT {default}"));
            }
            text
        });
        shown.collect::<Vec<_>>().join(", ")
    }

    /// What `pg_get_function_result` shows; `None` for procedures.
    pub(crate) fn shown_result(&self, routine: &Routine, path: &[String]) -> Option<String> {
        if routine.is_procedure {
            return None;
        }
        let columns = routine.parameters.iter().filter(|one| one.mode == Mode::Table);
        let columns = columns.map(|column| {
            let kind = self.declared(column.data_type, column.domain, path);
            format!("{} {kind}", quoted(&column.name))
        });
        let columns = columns.collect::<Vec<_>>().join(", ");
        if !columns.is_empty() {
            return Some(format!("TABLE({columns})"));
        }
        let set = if routine.returns_set { "SETOF " } else { "" };
        Some(format!("{set}{}", self.declared(routine.result, routine.domain, path)))
    }

    /// The base type stands for a domain that an earlier release has dropped.
    fn declared(&self, base: DataType, domain: Option<u32>, path: &[String]) -> String {
        let domain =
            domain.filter(|oid| self.domains.contains_key(&element_of(*oid).unwrap_or(*oid)));
        match domain.map_or(base, DataType::plain) {
            DataType { oid, modifier: -1, .. } => self.type_name(oid, path),
            with_modifier => self.shown_type(with_modifier, path),
        }
    }

    /// `name(integer,text)`, as `regprocedure` shows it.
    pub(crate) fn shown_routine(&self, routine: &Routine, path: &[String]) -> String {
        let is_searched = routine.schema == super::PG_CATALOG
            || path.iter().any(|name| *name == self.schema_name(routine.schema));
        let schema = match is_searched {
            true => String::new(),
            false => format!("{}.", quoted(self.schema_name(routine.schema))),
        };
        let types =
            routine.inputs().map(|input| self.declared(input.data_type, input.domain, path));
        let types = types.collect::<Vec<_>>().join(",");
        format!("{schema}{}({types})", quoted(&routine.name))
    }

    /// `standard_body` is shown in the place of a string.
    pub(crate) fn routine_definition(
        &self,
        routine: &Routine,
        standard_body: Option<&str>,
    ) -> String {
        let kind = if routine.is_procedure { "PROCEDURE" } else { "FUNCTION" };
        let (schema, name) = (quoted(self.schema_name(routine.schema)), quoted(&routine.name));
        let arguments = self.shown_arguments(routine, true, &[]);
        let mut text = format!("CREATE OR REPLACE {kind} {schema}.{name}({arguments})\n");
        if let Some(result) = self.shown_result(routine, &[]) {
            text.push_str(&format!(" RETURNS {result}\n"));
        }
        text.push_str(&format!(" LANGUAGE {}\n", routine.language.name()));
        let options = options(routine);
        if !options.is_empty() {
            text.push_str(&format!(" {}\n", options.join(" ")));
        }
        for (name, value) in &routine.settings {
            let value = match name.as_str() {
                "search_path" => {
                    let names =
                        value.split(',').map(|name| quoted_literal(name.trim().trim_matches('"')));
                    names.collect::<Vec<_>>().join(", ")
                }
                _ => quoted_literal(value),
            };
            text.push_str(&format!(" SET {name} TO {value}\n"));
        }
        let delimiter = delimiter(routine);
        let string = || format!("AS {delimiter}{}{delimiter}", routine.body);
        text + &standard_body.map_or_else(string, str::to_owned) + "\n"
    }

    /// `EXECUTE FUNCTION f('a')`
    pub(crate) fn trigger_action(&self, trigger: &Trigger, path: &[String]) -> String {
        let stored = self.routines.get(&trigger.function).map(|routine| {
            let shown = self.shown_routine(routine, path);
            shown.strip_suffix("()").unwrap_or(&shown).to_owned()
        });
        let name =
            stored.or_else(|| Some(declarations::procedure(trigger.function)?.name.to_owned()));
        let arguments = trigger.arguments.iter().map(|argument| quoted_literal(argument));
        let arguments = arguments.collect::<Vec<_>>().join(", ");
        format!("EXECUTE FUNCTION {}({arguments})", name.unwrap_or_default())
    }

    /// The condition is written as it is given.
    pub(crate) fn trigger_definition(
        &self,
        table: &Relation,
        trigger: &Trigger,
        form: Parentheses,
        path: &[String],
    ) -> String {
        let event = |wanted: TriggerEvent| {
            let is_one = trigger.events.contains(&wanted);
            is_one.then(|| match wanted {
                TriggerEvent::Update if !trigger.columns.is_empty() => {
                    let names = trigger.columns.iter().map(|&at| quoted(&table.columns[at].name));
                    format!("UPDATE OF {}", names.collect::<Vec<_>>().join(", "))
                }
                other => other.name().to_owned(),
            })
        };
        let events = [
            TriggerEvent::Insert,
            TriggerEvent::Delete,
            TriggerEvent::Update,
            TriggerEvent::Truncate,
        ];
        let events = events.into_iter().filter_map(event).collect::<Vec<_>>().join(" OR ");
        let when = match &trigger.condition {
            Some(condition) => format!("WHEN ({condition}) "),
            None => String::new(),
        };
        let tables = [("OLD", &trigger.old_table), ("NEW", &trigger.new_table)];
        let tables = tables.into_iter().filter_map(|(which, name)| {
            name.as_ref().map(|name| format!("{which} TABLE AS {} ", quoted(name)))
        });
        let tables: String = tables.collect();
        let referencing = if tables.is_empty() { "" } else { "REFERENCING " };
        let visible = form == Parentheses::Pretty && self.is_visible(table.oid, path);
        let schema = match visible {
            true => String::new(),
            false => format!("{}.", quoted(self.schema_name(table.schema))),
        };
        let constraint = trigger.constraint.map(|one| self.constraint_clauses(one, path));
        let kind = if constraint.is_some() { "CONSTRAINT " } else { "" };
        format!(
            "CREATE {kind}TRIGGER {} {} {events} ON {schema}{} {}{referencing}{tables}FOR EACH {} \
             {when}{}",
            quoted(&trigger.name),
            trigger.moment(),
            quoted(&table.name),
            constraint.unwrap_or_default(),
            if trigger.per_row { "ROW" } else { "STATEMENT" },
            self.trigger_action(trigger, path),
        )
    }

    fn constraint_clauses(&self, constraint: TriggerConstraint, path: &[String]) -> String {
        let referenced = constraint.referenced.and_then(|oid| self.shown_relation(oid, path));
        format!(
            "{}{}DEFERRABLE INITIALLY {} ",
            referenced.map(|name| format!("FROM {name} ")).unwrap_or_default(),
            if constraint.deferral.deferrable { "" } else { "NOT " },
            if constraint.deferral.deferred { "DEFERRED" } else { "IMMEDIATE" },
        )
    }

    /// Names and types of what a relation's rows have.
    pub(crate) fn row_fields(&self, kind: u32) -> Option<Fields> {
        let oid = relation_of_rows(kind)?;
        let Some(relation) = self.relation(oid) else {
            let columns = &super::system::numbered(oid, self.postgres_version)?.columns;
            return Some(columns.as_slice().into());
        };
        let field =
            |(_, column): (usize, &super::Column)| (column.name.clone(), column.declared_type());
        Some(relation.live_columns().map(field).collect())
    }

    /// The fields of the record that a function returns, if it returns one.
    pub(crate) fn result_fields(&self, routine: &Routine) -> Option<Fields> {
        if routine.result.oid != oid::RECORD {
            return self.row_fields(routine.result.oid);
        }
        let outputs = routine.outputs().enumerate().map(|(place, output)| {
            let name = match output.name.as_str() {
                "" => format!("column{}", place + 1),
                name => name.to_owned(),
            };
            (name, output.declared_type())
        });
        let fields: Fields = outputs.collect();
        (!fields.is_empty()).then_some(fields)
    }

    /// Functions that take or return values of a type, or arrays of them.
    pub(crate) fn routines_with(&self, kind: u32) -> impl Iterator<Item = &Routine> {
        let is_it = move |found: u32| found == kind || element_of(found) == Some(kind);
        let uses = move |found: DataType, domain: Option<u32>| {
            is_it(found.oid) || domain.is_some_and(is_it)
        };
        self.routines.values().map(|routine| &**routine).filter(move |routine| {
            uses(routine.result, routine.domain)
                || routine.parameters.iter().any(|one| uses(one.data_type, one.domain))
        })
    }

    /// Functions that take or return the rows of a relation.
    pub(crate) fn routines_with_rows_of(&self, relation: u32) -> impl Iterator<Item = &Routine> {
        self.routines_with(row_type(relation))
    }
}

impl Language {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sql => "sql",
            Self::PlPgSql => "plpgsql",
        }
    }
}

fn options(routine: &Routine) -> Vec<String> {
    let mut options = Vec::new();
    let mut add = |applies: bool, text: &str| {
        if applies {
            options.push(text.to_owned());
        }
    };
    add(routine.volatility == Volatility::Immutable, "IMMUTABLE");
    add(routine.volatility == Volatility::Stable, "STABLE");
    add(routine.parallel == 's', "PARALLEL SAFE");
    add(routine.parallel == 'r', "PARALLEL RESTRICTED");
    add(routine.strict, "STRICT");
    add(routine.security_definer, "SECURITY DEFINER");
    add(routine.leakproof, "LEAKPROOF");
    add(
        routine.cost.is_some_and(|cost| cost != 100.0),
        &match routine.cost {
            Some(cost) => format!("COST {cost}"),
            None => String::new(),
        },
    );
    add(
        routine.rows.is_some_and(|rows| rows != 1000.0),
        &match routine.rows {
            Some(rows) => format!("ROWS {rows}"),
            None => String::new(),
        },
    );
    options
}
