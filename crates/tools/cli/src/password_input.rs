//! Reads passwords that do not stand on the command line: from the terminal without an echo, or
//! from standard input.

use std::io::{BufRead, IsTerminal, Read};
use std::process::{Command, Stdio};

use crate::UsageError;

/// Longest line that is read.
const LINE_BYTES_MAX: u64 = 4096;

/// Asks for the password of a user who logs in. Standard input that is no terminal may be the
/// command's data, and is left alone.
pub(crate) fn for_login(user: &str) -> Result<String, UsageError> {
    if !std::io::stdin().is_terminal() {
        let sentence = "--user needs a password: set QUORATE_PASSWORD, or use --password";
        return Err(UsageError(sentence.to_owned()));
    }
    ask(&format!("Password of {user}: "))
}

/// A new password: typed twice at a terminal, or else the first line of standard input.
pub fn new_for(user: &str) -> Result<String, UsageError> {
    let is_terminal = std::io::stdin().is_terminal();
    let password = if is_terminal { ask(&format!("New password of {user}: "))? } else { line()? };
    if password.is_empty() {
        let sentence = "the new password is empty: type it, or send it to standard input";
        return Err(UsageError(sentence.to_owned()));
    }
    if is_terminal && ask("Again: ")? != password {
        return Err(UsageError("the two passwords differ".to_owned()));
    }
    Ok(password)
}

/// The secret of an access key: typed at a terminal, or else the first line of standard input.
pub(crate) fn secret_of(id: &str) -> Result<String, UsageError> {
    if std::io::stdin().is_terminal() { ask(&format!("Secret of {id}: ")) } else { line() }
}

fn ask(question: &str) -> Result<String, UsageError> {
    let before = stty("-g")?;
    stty("-echo")?;
    eprint!("{question}");
    let answer = line();
    eprintln!();
    stty(before.trim())?;
    answer
}

/// Reads or changes the settings of the terminal at standard input.
fn stty(argument: &str) -> Result<String, UsageError> {
    let done = Command::new("stty").arg(argument).stdin(Stdio::inherit()).output();
    let said = done.ok().filter(|done| done.status.success());
    let cannot = "stty cannot hide the password: set QUORATE_PASSWORD, and send new ones by a pipe";
    said.map(|done| String::from_utf8_lossy(&done.stdout).into_owned())
        .ok_or_else(|| UsageError(cannot.to_owned()))
}

fn line() -> Result<String, UsageError> {
    first_line(std::io::stdin().lock())
}

fn first_line(input: impl BufRead) -> Result<String, UsageError> {
    let mut line = String::new();
    let mut input = Read::take(input, LINE_BYTES_MAX);
    let read = input.read_line(&mut line);
    read.map_err(|error| UsageError(format!("cannot read the password: {error}")))?;
    if input.limit() == 0 && !line.ends_with('\n') {
        return Err(UsageError(format!("the password has {LINE_BYTES_MAX} bytes or more")));
    }
    Ok(line.trim_end_matches(['\n', '\r']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_the_first_line_and_is_never_cut_short() {
        for input in [" a:b ", " a:b \n", " a:b \r\nmore\n"] {
            assert_eq!(first_line(input.as_bytes()).expect("a line"), " a:b ");
        }
        first_line("x".repeat(5000).as_bytes()).expect_err("it is too long");
    }
}
