//! Checks that the reference of commands says what `--help` says, by generating it again.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use crate::suites::Context;
use crate::suites::shell::output;
use crate::suites::tally::Tally;

const PAGE: &str = "docs/reference/commands.md";
const INTRODUCTION: &str = "# Commands

This page is generated from `quorate --help`. [Settings](settings.md) lists all that a node can be \
given, and [the lab](../learn/lab-commands.md) has a page of its own.
";
/// `lab` runs another program, which may not be built.
const LEFT_OUT: [&str; 2] = ["help", "lab"];
/// The section of options that all commands share which connect to a cluster.
const ACCESS: &str = "Access:";

pub(in crate::suites) fn check(context: &Context, tally: &mut Tally) {
    tally.check(&format!("{PAGE} says what --help says"), || {
        let mut page = Page { text: INTRODUCTION.to_owned(), access: None };
        page.add(&context.binary(), &[])?;
        if std::fs::read_to_string(context.root.join(PAGE)).is_ok_and(|old| old == page.text) {
            return Ok(());
        }
        let new = context.target.join("commands.md");
        std::fs::write(&new, page.text).map_err(|error| error.to_string())?;
        Err(format!("it is out of date: replace it by {}", new.display()))
    });
}

struct Page {
    text: String,
    /// The first section [`ACCESS`], and the command that shows it. Equal ones only refer to it.
    access: Option<(String, String)>,
}

impl Page {
    /// Adds a command and its subcommands.
    fn add(&mut self, binary: &Path, words: &[&str]) -> Result<(), String> {
        // The help shows the values of variables that are set.
        let help = output(Command::new(binary).args(words).arg("--help").env_clear())?;
        let help = help.lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
        let name = [&["quorate"], words].concat().join(" ");
        let (mut sections, mut note): (Vec<&str>, _) =
            (help.split("\n\n").collect(), String::new());
        if let Some(at) = sections.iter().position(|section| section.starts_with(ACCESS)) {
            let (access, first) =
                self.access.get_or_insert_with(|| (sections[at].to_owned(), name.clone()));
            if *access == sections[at] && *first != name {
                sections.remove(at);
                let anchor = first.replace(' ', "-");
                note = format!("\nIt also takes the [options for access](#{anchor}).\n");
            }
        }
        let (level, help) = ("#".repeat(words.len().max(1) + 1), sections.join("\n\n"));
        write!(self.text, "\n{level} {name}\n\n```text\n{help}\n```\n{note}")
            .map_err(|error| error.to_string())?;
        subcommands(&help).try_for_each(|word| self.add(binary, &[words, &[word]].concat()))
    }
}

fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    let rows = listed.map_while(|line| line.strip_prefix("  "));
    let names = rows.filter_map(|row| row.split(' ').next());
    names.filter(|name| !name.is_empty() && !LEFT_OUT.contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subcommands_are_the_first_words_of_their_section() {
        let help = "Commands:\n  add   Add one,\n        or two\n  help  Print\n\nOptions:\n  -h";
        assert_eq!(subcommands(help).collect::<Vec<_>>(), ["add"]);
    }
}
