//! `quorate completions`: prints completions of the command line for a shell.

use clap::CommandFactory;
use clap_complete::{Shell, generate};

use super::Failure;
use crate::arguments::Arguments;

pub(super) fn run(shell: Shell) -> Result<(), Failure> {
    let mut file = Vec::new();
    generate(shell, &mut Arguments::command(), "quorate", &mut file);
    super::say(String::from_utf8_lossy(&file).trim_end());
    Ok(())
}
