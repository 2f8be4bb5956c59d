//! The log of a node: its filter and its outputs.

use std::fs::OpenOptions;
use std::io::{IsTerminal, Write};
use std::sync::Mutex;

use node::LogOutput;
use tracing_subscriber::EnvFilter;

/// Starts logging. The filter is `QUORATE_LOG`, or else the configured level.
pub(crate) fn start(outputs: &[LogOutput], level: Option<&str>) -> Result<(), String> {
    let filter = std::env::var("QUORATE_LOG");
    let filter = filter.unwrap_or_else(|_| level.unwrap_or("info").to_owned());
    let filter = EnvFilter::try_new(&filter)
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
