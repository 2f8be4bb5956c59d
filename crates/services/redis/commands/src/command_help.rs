//! HELP and errors for subcommands, in the words that clients know.

use crate::answer::Answer;
use crate::failure::{Result, refuse};

/// HELP, a subcommand that does not exist, or one of `known` with a wrong number of arguments.
pub(crate) fn unknown_subcommand(command: &str, given: &[u8], known: &[&str]) -> Result<Answer> {
    if given.eq_ignore_ascii_case(b"help") {
        let first = format!("{command} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:");
        let lines = [first].into_iter().chain(known.iter().map(|name| (*name).to_owned()));
        let lines = lines.chain(["help".to_owned()]).map(|line| line.to_ascii_uppercase());
        return Ok(Answer::List(lines.map(|line| Answer::Status(line.into())).collect()));
    }
    let shown = String::from_utf8_lossy(&given[..given.len().min(128)]).into_owned();
    let lower = shown.to_ascii_lowercase();
    if known.contains(&&*lower) {
        return refuse(format!("ERR wrong number of arguments for '{command}|{lower}' command"));
    }
    let command = command.to_ascii_uppercase();
    refuse(format!("ERR unknown subcommand '{shown}'. Try {command} HELP."))
}

/// A subcommand with options that it does not have.
pub(crate) fn wrong_options<T>(command: &str, given: &[u8]) -> Result<T> {
    let shown = String::from_utf8_lossy(&given[..given.len().min(128)]);
    refuse(format!(
        "ERR unknown subcommand or wrong number of arguments for '{shown}'. Try {command} HELP."
    ))
}
