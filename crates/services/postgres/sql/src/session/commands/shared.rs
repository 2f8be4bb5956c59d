//! Shared commands: those without a plan that a program can run as well as a client.

use sql_syntax::session::SessionStatement;
use sql_types::error::{Error, state};

use crate::command::Command;
use crate::context::Context;
use crate::outcome::{Result, refuse};
use crate::{ddl, planner, plpgsql};

/// Returns the command tag. Rejects the commands that need a session.
pub(crate) fn run_shared(context: &mut Context, command: &Command) -> Result<String> {
    match command {
        Command::Definition(definition) => ddl::run(context, definition),
        Command::Session(statement) => run_statement(context, statement).map(str::to_owned),
        Command::ReadinessUpdate => {
            let message = "setting pg_index.indisready has no effect: writes maintain all indexes";
            context.notice("WARNING", Error::new(state::WARNING, message));
            Ok("UPDATE 0".to_owned())
        }
        _ => Err(needs_session().into()),
    }
}

fn run_statement(context: &mut Context, statement: &SessionStatement) -> Result<&'static str> {
    match statement {
        SessionStatement::Listen(channel) => {
            context.listen(channel.value.clone());
            Ok("LISTEN")
        }
        SessionStatement::Unlisten(channel) => {
            context.unlisten(channel.as_ref().map(|channel| channel.value.clone()));
            Ok("UNLISTEN")
        }
        SessionStatement::Notify { channel, payload } => {
            context.notify(&channel.value, payload).map(|()| "NOTIFY")
        }
        SessionStatement::Lock(lock) => ddl::lock_tables(context, lock).map(|()| "LOCK TABLE"),
        SessionStatement::SetConstraints { names, deferred } => context
            .defining(|context| ddl::set_constraints(context, names, *deferred))
            .map(|()| "SET CONSTRAINTS"),
        SessionStatement::Do { language, .. } if language != "plpgsql" => {
            let message = format!("language \"{language}\" does not support inline code execution");
            refuse(state::FEATURE_NOT_SUPPORTED, message)
        }
        SessionStatement::Do { body, .. } => plpgsql::run_block(context, body).map(|()| "DO"),
        SessionStatement::Maintenance { tag, tables } => context.defining(|context| {
            let found = tables.iter().map(|table| ddl::find_table(context, table));
            let found = found.collect::<Result<Vec<_>>>()?;
            if matches!(*tag, "ANALYZE" | "VACUUM") {
                planner::analyze(context, &found)?;
            }
            Ok(*tag)
        }),
        SessionStatement::Unsupported(feature) => Err(Error::unsupported(*feature).into()),
        _ => Err(needs_session().into()),
    }
}

fn needs_session() -> Error {
    Error::unsupported("This statement in a function")
}
