//! The first version of a learner's program, and the command that runs it.
//!
//! A skeleton is the library of its language, and an empty handler for each request of the stage.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::ValueEnum;

use super::stages::Stage;
use crate::failure::Failure;
use crate::findings;

const PYTHON_LIBRARY: &str = include_str!("../../course/python/node.py");
const GO_LIBRARY: &str = include_str!("../../course/go/node.go");
const GO_MODULE: &str = include_str!("../../course/go/go.mod");

/// What a learner writes. Several stages may build on one program.
pub(super) struct Program {
    /// Of the Python file without its ending, or of the Go directory.
    pub(super) name: &'static str,
    class: &'static str,
    /// The type of each request, and what its handler must do.
    requests: &'static [(&'static str, &'static str)],
}

const READ_KEY: (&str, &str) = ("read", "Reply with the value of `key`.");
const WRITE: (&str, &str) = ("write", "Store `value` under `key`.");
const CAS: (&str, &str) = ("cas", "Replace the value of `key` by `to`, if it is `from`.");
const TRANSFERS: &[(&str, &str)] = &[
    ("transfer", "Move `amount` from the account `from` to the account `to`."),
    ("read", "Reply with the balance of the account `key`."),
];

pub(super) const BROADCAST: Program = Program {
    name: "broadcast",
    class: "Broadcast",
    requests: &[
        ("broadcast", "Make `message` known to all nodes."),
        ("read", "Reply with the list of all messages that this node knows."),
    ],
};
pub(super) const COUNTER: Program = Program {
    name: "counter",
    class: "Counter",
    requests: &[("add", "Add `delta`, which may be negative."), ("read", "Reply with the sum.")],
};
pub(super) const SET: Program = Program {
    name: "or_set",
    class: "OrSet",
    requests: &[
        ("add", "Add `element`."),
        ("remove", "Remove `element`, as far as this node has seen it added."),
        ("read", "Reply with the list of elements."),
    ],
};
pub(super) const MAPREDUCE: Program = Program {
    name: "mapreduce",
    class: "MapReduce",
    requests: &[("count", "Reply with a text such as \"ant 2\" for each word of `documents`.")],
};
pub(super) const RAFT: Program = Program {
    name: "raft",
    class: "Raft",
    requests: &[
        ("leader", "Reply with this node's name if it leads, and else redirect the client."),
        READ_KEY,
        WRITE,
        CAS,
    ],
};
pub(super) const SHARDS: Program = Program {
    name: "shards",
    class: "Shards",
    requests: &[READ_KEY, WRITE, CAS, ("move", "Give `key` to the Raft group `group`.")],
};
pub(super) const TWO_PHASE_COMMIT: Program =
    Program { name: "two_phase_commit", class: "TwoPhaseCommit", requests: TRANSFERS };
pub(super) const SAGA: Program = Program { name: "saga", class: "Saga", requests: TRANSFERS };

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Language {
    Python,
    Go,
}

impl Program {
    /// The file that the learner edits.
    fn source(&self, language: Language) -> PathBuf {
        match language {
            Language::Python => format!("{}.py", self.name).into(),
            Language::Go => Path::new(self.name).join("main.go"),
        }
    }

    fn in_python(&self, stage: &str) -> String {
        let handler = |(kind, task): &(&str, &str)| {
            format!(
                "\n    def on_{kind}(self, request: Json) -> None:\n        \
                 \"\"\"{task}\"\"\"\n        \
                 raise NotImplementedError\n"
            )
        };
        include_str!("../../course/skeleton.py.txt")
            .replace("{handlers}", &self.requests.iter().map(handler).collect::<String>())
            .replace("{class}", self.class)
            .replace("{stage}", stage)
    }

    fn in_go(&self, stage: &str) -> String {
        let handler = |(kind, task): &(&str, &str)| {
            format!("\tcase \"{kind}\":\n\t\t// {task}\n\t\tpanic(\"{kind} is not written yet\")\n")
        };
        include_str!("../../course/skeleton.go.txt")
            .replace("{handlers}", &self.requests.iter().map(handler).collect::<String>())
            .replace("{class}", self.class)
            .replace("{stage}", stage)
    }
}

/// The language in which the current directory has this program.
pub(super) fn language_of(program: &Program) -> Option<Language> {
    [Language::Python, Language::Go].into_iter().find(|it| program.source(*it).is_file())
}

/// Never replaces a file.
pub(super) fn write(stage: &Stage, language: Option<Language>) -> Result<(), Failure> {
    let (program, name) = (stage.program, stage.name());
    if let Some(begun) = language_of(program) {
        let source = program.source(begun);
        if language.is_some_and(|asked| asked != begun) {
            return Err(Failure::Usage(format!(
                "{} is there already: go on with it, or use another directory for another language",
                source.display()
            )));
        }
        say!("{} is there already; go on with it for the stage {name}.", source.display());
        return Ok(());
    }
    let language = language.unwrap_or(Language::Python);
    let source = program.source(language);
    let files = match language {
        Language::Python => {
            vec![(source, program.in_python(name)), ("node.py".into(), PYTHON_LIBRARY.to_owned())]
        }
        Language::Go => vec![
            (source.clone(), program.in_go(name)),
            (source.with_file_name("node.go"), GO_LIBRARY.to_owned()),
            (source.with_file_name("go.mod"), GO_MODULE.to_owned()),
        ],
    };
    for (path, text) in files.iter().filter(|(path, _)| !path.exists()) {
        findings::write(path, text)?;
        say!("wrote {}", path.display());
    }
    say!("Next: quorate lab course show {name}, and then quorate lab course check {name}");
    Ok(())
}

/// What must stand before a command that runs the program after a change.
pub(super) fn build_words(program: &Program) -> String {
    match language_of(program) {
        Some(Language::Go) => format!("go build -C {0} -o {0} && ", program.name),
        _ => String::new(),
    }
}

/// The program and arguments that run the learner's code. It builds a program in Go first.
pub(super) fn command(stage: &Stage) -> Result<(PathBuf, Vec<OsString>), Failure> {
    let (program, name) = (stage.program, stage.name());
    match language_of(program) {
        Some(Language::Python) => {
            Ok(("python3".into(), vec![program.source(Language::Python).into()]))
        }
        Some(Language::Go) => {
            let mut build = Command::new("go");
            build.args(["build", "-buildvcs=false", "-o", program.name]).current_dir(program.name);
            let action = "run `go build`".to_owned();
            if !build.status().map_err(|error| Failure::Io { action, error })?.success() {
                return Err(Failure::Usage(format!("{} does not build", program.name)));
            }
            Ok((Path::new(program.name).join(program.name), Vec::new()))
        }
        None => Err(Failure::Usage(format!(
            "this directory has neither {} nor {}: run `quorate lab course new {name}`, or name \
             your program with --bin",
            program.source(Language::Python).display(),
            program.source(Language::Go).display()
        ))),
    }
}
