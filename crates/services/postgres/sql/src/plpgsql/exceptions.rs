//! Exceptions: RAISE, ASSERT, what handlers catch, and what they learn.

use sql_types::error::{Error, SqlState, state};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::Datum;
use sql_types::value::text_form::{read_bool, to_text};

use super::code::{Condition, Level, Raise, Sql, Target};
use super::frame::{Frame, convert};
use crate::context::Context;
use crate::outcome::{Result, refuse};

/// These end the whole statement: it was stopped, has taken too much, or will be repeated.
const NEVER_CAUGHT: [SqlState; 7] = [
    state::QUERY_CANCELED,
    state::ADMIN_SHUTDOWN,
    state::SERIALIZATION_FAILURE,
    state::COMPLETION_UNKNOWN,
    state::OUT_OF_MEMORY,
    state::SNAPSHOT_TOO_OLD,
    state::IO_ERROR,
];

pub(super) fn fits(condition: &Condition, error: &Error) -> bool {
    if NEVER_CAUGHT.contains(&error.code) {
        return false;
    }
    match condition {
        Condition::Others => error.code != state::ASSERT_FAILURE,
        Condition::Code(code) => {
            let class = code.strip_suffix("000");
            error.code.0 == code || class.is_some_and(|class| error.code.0.starts_with(class))
        }
    }
}

impl Frame {
    fn text(&self, sql: &Sql, context: &mut Context) -> Result<Datum> {
        let (value, from) = self.value(sql, context)?;
        convert(value, from, DataType::TEXT, context)
    }

    pub(super) fn raise(&mut self, raise: &Raise, context: &mut Context) -> Result<()> {
        if raise.again {
            return match self.errors.last() {
                Some(error) => Err(error.clone().into()),
                None => {
                    let message =
                        "RAISE without parameters cannot be used outside an exception handler";
                    refuse(SqlState("0Z002"), message)
                }
            };
        }
        let mut message = None;
        if let Some(format) = &raise.format {
            message = Some(self.formatted(format, &raise.arguments, context)?);
        }
        let mut code = raise.code.as_deref().and_then(SqlState::named);
        let mut error = Error::new(state::RAISED, "");
        for (option, value) in &raise.options {
            let value = self.text(value, context)?;
            if value.is_null() {
                return refuse(state::NULL_NOT_ALLOWED, "RAISE statement option cannot be null");
            }
            let value = value.as_text().to_owned();
            match option.as_str() {
                "errcode" => {
                    let known = super::conditions::code_of(&value).unwrap_or(&value);
                    let message = format!("unrecognized exception condition \"{value}\"");
                    let found = SqlState::named(known);
                    code = Some(found.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?);
                }
                "message" if message.is_some() => {
                    return refuse(state::SYNTAX_ERROR, "RAISE option already specified: MESSAGE");
                }
                "message" => message = Some(value),
                "detail" => error.detail = Some(value),
                "hint" => error.hint = Some(value),
                "column" => error.column = Some(value),
                "constraint" => error.constraint = Some(value),
                "datatype" => error.data_type = Some(value),
                "table" => error.table = Some(value),
                "schema" => error.schema = Some(value),
                _ => return refuse(state::SYNTAX_ERROR, "unrecognized RAISE statement option"),
            }
        }
        let is_error = raise.level == Level::Exception;
        let code = code.unwrap_or(match raise.level {
            Level::Exception => state::RAISED,
            Level::Warning => state::WARNING,
            _ => state::SUCCESS,
        });
        let message = message.or_else(|| raise.condition.clone());
        error.message = message.unwrap_or_else(|| code.0.to_owned());
        error.code = code;
        if is_error {
            return Err(error.into());
        }
        tell(raise.level, error, context)
    }

    /// Each `%` stands for an argument, `%%` for itself.
    fn formatted(&self, format: &str, arguments: &[Sql], context: &mut Context) -> Result<String> {
        let (mut text, mut letters) = (String::new(), format.chars().peekable());
        let mut arguments = arguments.iter();
        while let Some(letter) = letters.next() {
            if letter != '%' {
                text.push(letter);
            } else if letters.next_if_eq(&'%').is_some() {
                text.push('%');
            } else if let Some(argument) = arguments.next() {
                let (value, from) = self.value(argument, context)?;
                match value {
                    Datum::Null => text.push_str("<NULL>"),
                    value => text.push_str(&to_text(&value, from, &context.forms())),
                }
            }
        }
        Ok(text)
    }

    pub(super) fn assert(
        &mut self,
        condition: &Sql,
        message: Option<&Sql>,
        context: &mut Context,
    ) -> Result<()> {
        let setting = context.settings.get("plpgsql.check_asserts");
        if setting.and_then(read_bool) == Some(false) || self.is_true(condition, context)? {
            return Ok(());
        }
        let message = match message {
            Some(message) => self.text(message, context)?,
            None => Datum::Null,
        };
        let message = if message.is_null() { "assertion failed" } else { message.as_text() };
        refuse(state::ASSERT_FAILURE, message)
    }

    pub(super) fn diagnostics(
        &mut self,
        stacked: bool,
        items: &[(Target, String)],
        context: &mut Context,
    ) -> Result<()> {
        if stacked && self.errors.is_empty() {
            let message = "GET STACKED DIAGNOSTICS cannot be used outside an exception handler";
            return refuse(SqlState("0Z002"), message);
        }
        for (target, item) in items {
            let value = match (stacked, item.as_str()) {
                (false, "row_count") => {
                    Datum::Int(i64::try_from(self.row_count).unwrap_or(i64::MAX))
                }
                (false, "pg_context") => Datum::text(context.programs.calls.lines()),
                (true, item) => self.told(item)?,
                _ => return Err(unknown_item()),
            };
            let from = match value {
                Datum::Int(_) => DataType::INT8,
                _ => DataType::TEXT,
            };
            self.assign(target, value, from, context)?;
        }
        Ok(())
    }

    /// What GET STACKED DIAGNOSTICS tells about the error at hand.
    fn told(&self, item: &str) -> Result<Datum> {
        let error = self.errors.last().expect("the caller has looked");
        let part = match item {
            "returned_sqlstate" => Some(error.code.0),
            "message_text" => Some(error.message.as_str()),
            "pg_exception_detail" => error.detail.as_deref(),
            "pg_exception_hint" => error.hint.as_deref(),
            "pg_exception_context" => error.context.as_deref(),
            "column_name" => error.column.as_deref(),
            "constraint_name" => error.constraint.as_deref(),
            "pg_datatype_name" => error.data_type.as_deref(),
            "table_name" => error.table.as_deref(),
            "schema_name" => error.schema.as_deref(),
            _ => return Err(unknown_item()),
        };
        Ok(Datum::text(part.unwrap_or_default()))
    }
}

fn unknown_item() -> crate::outcome::Fail {
    Error::new(state::SYNTAX_ERROR, "unrecognized GET DIAGNOSTICS item").into()
}

/// Tells the client, unless it does not want to know.
fn tell(level: Level, mut content: Error, context: &mut Context) -> Result<()> {
    let severity = match level {
        Level::Debug | Level::Log | Level::Exception => return Ok(()),
        Level::Info => "INFO",
        Level::Notice => "NOTICE",
        Level::Warning => "WARNING",
    };
    if context.settings.sends(severity) {
        context.begin_effects()?;
        context.programs.calls.trace(&mut content);
        context.notice(severity, content);
    }
    Ok(())
}
