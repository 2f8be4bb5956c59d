//! The log of a node: its filter and its outputs.

use std::fs::OpenOptions;
use std::io::{IsTerminal, Write};
use std::sync::Mutex;

use node::LogOutput;
use tracing_subscriber::EnvFilter;

/// The crates that log and have their service as a prefix. Filters may leave the prefix out.
const PREFIXED_CRATES: [(&str, &str); 4] = [
    ("crdt_", "available"),
    ("crdt_", "available_tasks"),
    ("redis_", "slot_tasks"),
    ("s3_", "file_tasks"),
];

/// Starts logging. The filter is `QUORATE_LOG`, or else the configured level.
pub(crate) fn start(outputs: &[LogOutput], level: Option<&str>) -> Result<(), String> {
    let filter = std::env::var("QUORATE_LOG");
    let filter = filter.unwrap_or_else(|_| level.unwrap_or("info").to_owned());
    let filter = EnvFilter::try_new(with_full_crate_names(&filter))
        .map_err(|error| format!("QUORATE_LOG is {filter:?}: {error}"))?;
    let terminal = outputs.iter().all(|output| match output {
        LogOutput::StandardError => std::io::stderr().is_terminal(),
        LogOutput::StandardOutput => std::io::stdout().is_terminal(),
        LogOutput::File(_) => false,
    });
    let writers = ToAll(outputs.iter().map(writer).collect());
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(terminal);
    log.with_writer(Mutex::new(writers)).init();
    Ok(())
}

/// Repeats each directive that selects one of [`PREFIXED_CRATES`] with the prefix. A directive
/// selects all modules whose path starts with its target.
fn with_full_crate_names(filter: &str) -> String {
    let mut full = filter.to_owned();
    for directive in filter.split(',').map(str::trim) {
        let start = directive.split(['=', '[', ':']).next().unwrap_or_default();
        let selected = PREFIXED_CRATES.iter().find(|(_, name)| name.starts_with(start));
        if let Some((prefix, _)) = selected.filter(|_| !start.is_empty()) {
            full.push_str(&format!(",{prefix}{directive}"));
        }
    }
    full
}

/// If the log file cannot be opened, the log goes to standard error and the node still serves.
fn writer(output: &LogOutput) -> Box<dyn Write + Send> {
    match output {
        LogOutput::StandardError => Box::new(std::io::stderr()),
        LogOutput::StandardOutput => Box::new(std::io::stdout()),
        LogOutput::File(path) => match OpenOptions::new().append(true).create(true).open(path) {
            Ok(file) => Box::new(file),
            Err(error) => {
                eprintln!("quorate: cannot write the log to {}: {error}", path.display());
                Box::new(std::io::stderr())
            }
        },
    }
}

/// Writes the log to several outputs. If one fails, the others still get every line.
struct ToAll(Vec<Box<dyn Write + Send>>);

impl Write for ToAll {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        for output in &mut self.0 {
            let _lost = output.write_all(line).and_then(|()| output.flush());
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_may_name_a_crate_without_its_service() {
        for (filter, added) in [
            ("warn,slot_tasks=debug", ",redis_slot_tasks=debug"),
            ("file_tasks::sweep=off,available", ",s3_file_tasks::sweep=off,crdt_available"),
            ("info,node=debug,[span]=trace,", ""),
        ] {
            assert_eq!(with_full_crate_names(filter), format!("{filter}{added}"));
        }
    }
}
