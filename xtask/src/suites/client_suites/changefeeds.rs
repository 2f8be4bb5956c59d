//! Changefeeds on real nodes, at size, and beside Flink SQL and Debezium.
//!
//! The programs are in `xtask/clients/changefeeds`. They start their servers with the modules of
//! `xtask/clients/import`, and so take `IMPORT_SHARE` and `IMPORT_ONLY` too.

use std::process::Command;

use super::{python_program_within, shared_modules, told};
use crate::suites::java_programs::class_path_of;
use crate::suites::shell::ensure_installed;
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("statements", |context, tally| run(context, tally, "statements", "2500")),
    ("size", |context, tally| run(context, tally, "size", "2600")),
    ("peers", |context, tally| run(context, tally, "peers", "2700")),
];

const TIMEOUT_SECONDS: &str = "3600";

fn run(context: &Context, tally: &mut Tally, name: &str, first_port: &str) {
    let checks = program(context, name);
    let told = checks.and_then(|mut checks| told(tally, "changefeeds", checks.arg(first_port)));
    if let Err(why) = told {
        tally.fail(&format!("changefeeds: {name} runs to its end"), &why);
    }
}

fn program(context: &Context, name: &str) -> Result<Command, String> {
    let (clients, file) = (context.root.join("xtask/clients"), format!("{name}.py"));
    let mut program = python_program_within(context, "changefeeds", &file, TIMEOUT_SECONDS)?;
    ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")?;
    let modules = std::env::join_paths([shared_modules(context), clients.join("import")]);
    program.env("PYTHONPATH", modules.map_err(|error| error.to_string())?);
    if name == "peers" {
        ensure_installed("openssl", "openssl")?;
        let (list, job) = ("changefeeds/flink.xml", [clients.join("changefeeds/RunSql.java")]);
        let flink = class_path_of(context, "flink-sql", &clients.join(list), &job)?;
        let list = clients.join("kafka/applications/debezium.xml");
        let debezium = class_path_of(context, "kafka-debezium", &list, &[])?;
        program.env("FLINK_CLASSPATH", flink).env("DEBEZIUM_CLASSPATH", debezium);
    }
    program.arg(context.binary()).arg(context.scratch(&format!("changefeeds-{name}"))?);
    Ok(program)
}
