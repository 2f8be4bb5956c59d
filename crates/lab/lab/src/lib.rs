//! The lab's commands. A crate whose `main` passes its protocols to [`main`] has them all.
//!
//! This crate does the I/O: arguments, files, real time and real processes. Not here: what a run
//! is (`runner`), and the protocols (`catalogue`).

/// Prints a line. A closed pipe, as after `| head`, is no error.
macro_rules! say {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let _ = writeln!(std::io::stdout(), $($text)*);
    }};
}

mod commands;
mod course;
mod failure;
mod findings;
mod maelstrom;
mod new_crate;
mod options;
mod panics;
mod plot;
mod protocols;
mod real_clock;
mod results;
mod search;
mod serve;
mod table;

use std::process::ExitCode;

use clap::Parser;
use protocol::Implementation;
pub use {protocol, runner};

use crate::failure::Status;

/// Runs the command that the process's arguments name.
///
/// The exit code is 0 if every promise held, 1 if one broke or the run proves too little, and 2 if
/// an argument was wrong.
pub fn main(protocols: Vec<Implementation>) -> ExitCode {
    let arguments = commands::Arguments::parse();
    match panics::quietly(|| arguments.command.run(&protocols::Protocols::new(protocols))) {
        Ok(Status::Held) => ExitCode::SUCCESS,
        Ok(Status::Failed) => ExitCode::FAILURE,
        Err(failure) => {
            eprintln!("error: {failure}");
            failure.exit_code()
        }
    }
}
