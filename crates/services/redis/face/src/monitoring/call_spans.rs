//! What traces say of Redis' commands: their names, never their arguments.

use crate::slots::unserved;
use node::CallSummary;
use redis_commands::{Answer, Command, Ending};
use redis_slot_tasks::Served;

/// Of one command with its answer.
pub(crate) fn of_command(name: &str, database: u8, answer: &Answer) -> CallSummary {
    named(name, database).failure(failure(answer))
}

/// Of commands that ran together. The first error among them is the span's.
pub(crate) fn of_run(
    commands: &[&Command],
    database: u8,
    ending: &Result<Ending, String>,
) -> CallSummary {
    let summary = match commands {
        [command] => named(command.name, database),
        _ => named("pipeline", database).number("db.operation.batch.size", commands.len() as u64),
    };
    summary.failure(match ending {
        Ok(Ending::Done(answers)) => answers.iter().find_map(failure),
        Ok(_) => None,
        Err(text) => Some(error_code(text)),
    })
}

/// Of so many commands and transactions that ran as one program.
pub(crate) fn of_pipeline(commands: usize, database: u8, served: &[Served]) -> CallSummary {
    let summary = named("pipeline", database).number("db.operation.batch.size", commands as u64);
    summary.failure(served.iter().find_map(|served| match served {
        Ok(answer) => failure(answer),
        Err(why) => Some(error_code(&unserved(why.clone()))),
    }))
}

fn named(name: &str, database: u8) -> CallSummary {
    let operation = name.to_ascii_uppercase();
    CallSummary::new(format!("redis/{operation}"))
        .text("db.system.name", "redis")
        .text("db.namespace", database.to_string())
        .text("db.operation.name", operation)
}

fn failure(answer: &Answer) -> Option<String> {
    match answer {
        Answer::Error(text) => Some(error_code(text)),
        _ => None,
    }
}

/// The rest of the text may quote a key, and the error of a script may begin with anything.
fn error_code(text: &str) -> String {
    let code = text.split(' ').next().unwrap_or_default();
    let is_code = (1..=16).contains(&code.len()) && code.bytes().all(|at| at.is_ascii_uppercase());
    if is_code { code } else { "ERR" }.to_owned()
}
