//! The log of a node: its filter, its format and its outputs.
//!
//! Invariant: each event is one line, so no client's text can pass for another event.

mod json_format;

use std::fs::OpenOptions;
use std::io::{IsTerminal, Write, stderr, stdout};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;

use json_format::JsonFormat;
use node::log_queue::{LineKind, LogQueue, Opener};
use node::{LogConfig, LogFormat, LogOutput, audit};
use tracing::Metadata;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

/// A new audit file can be read by its owner and group only.
const AUDIT_FILE_MODE: u32 = 0o640;
const LOG_FILE_MODE: u32 = 0o666;

/// The crates that log and have their service as a prefix. Filters may leave the prefix out.
const PREFIXED_CRATES: [(&str, &str); 4] = [
    ("crdt_", "available"),
    ("crdt_", "available_tasks"),
    ("redis_", "slot_tasks"),
    ("s3_", "file_tasks"),
];

/// Modules that log, with their paths in 0.7.0 and now. Filters may name either.
const MOVED_MODULES: [(&str, &str); 11] = [
    ("kafka::upkeep", "kafka::maintenance"),
    ("node::peers::distant_reads", "node::peers::remote_reads"),
    ("table_tasks::balancer", "table_tasks::sharding::balancer"),
    ("table_tasks::lock_leader", "table_tasks::locks::lock_leader"),
    ("table_tasks::notifications", "table_tasks::effects::notifications"),
    ("table_tasks::relay", "table_tasks::effects::relay"),
    ("table_tasks::shard_moves", "table_tasks::sharding::shard_moves"),
    ("table_tasks::size_balancer", "table_tasks::sharding::size_balancer"),
    ("table_tasks::stage_care", "table_tasks::stage_cleanup"),
    ("table_tasks::undelivered", "table_tasks::effects::undelivered"),
    ("temporal::news", "temporal::events"),
];

/// Starts logging. The filter is `QUORATE_LOG`, or else the configured level. It does not apply to
/// audit events.
pub(crate) fn start(config: &LogConfig, level: Option<&str>) -> Result<(), String> {
    let filter = std::env::var("QUORATE_LOG");
    let filter = filter.unwrap_or_else(|_| level.unwrap_or("info").to_owned());
    let audited = if config.audit_outputs.is_empty() { "off" } else { "info" };
    let full = with_full_crate_names(&with_moved_modules(&filter));
    let full = format!("{full},{}={audited}", audit::TARGET);
    let filter = EnvFilter::try_new(full.trim_start_matches(','))
        .map_err(|error| format!("QUORATE_LOG is {filter:?}: {error}"))?;
    let terminal = config.outputs.iter().chain(&config.audit_outputs).all(|output| match output {
        LogOutput::StandardError => stderr().is_terminal(),
        LogOutput::StandardOutput => stdout().is_terminal(),
        LogOutput::File(_) => false,
    });
    let log = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(terminal);
    let log = log.with_writer(Outputs::open(config)?);
    match config.format {
        LogFormat::Text => log.init(),
        LogFormat::Json => log.event_format(JsonFormat).init(),
    }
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

/// Repeats each directive that selects one of [`MOVED_MODULES`] only by its former path.
fn with_moved_modules(filter: &str) -> String {
    let mut full = filter.to_owned();
    for directive in filter.split(',').map(str::trim) {
        let (target, rest) =
            directive.split_at(directive.find(['=', '[']).unwrap_or(directive.len()));
        for (former, now) in MOVED_MODULES {
            if let Some(inner) = target.strip_prefix(former) {
                full.push_str(&format!(",{now}{inner}{rest}"));
            } else if former.starts_with(target) && !now.starts_with(target) {
                full.push_str(&format!(",{now}{rest}"));
            }
        }
    }
    full
}

struct Outputs {
    log: Vec<Arc<LogQueue>>,
    /// `None`: audit events go to the log.
    audit: Option<Vec<Arc<LogQueue>>>,
}

impl Outputs {
    /// If a log file cannot be opened, the log goes to standard error and the node still serves.
    /// A file that is named for audit events must work.
    fn open(config: &LogConfig) -> Result<Outputs, String> {
        let or_stderr = |output| {
            queue(output, LOG_FILE_MODE).or_else(|error| {
                eprintln!("quorate: cannot write the log to {error}");
                queue(&LogOutput::StandardError, LOG_FILE_MODE)
            })
        };
        let log = config.outputs.iter().map(or_stderr).collect::<Result<_, _>>()?;
        if config.audit_outputs == config.outputs {
            return Ok(Outputs { log, audit: None });
        }
        let audit = config.audit_outputs.iter().map(|output| queue(output, AUDIT_FILE_MODE));
        let audit = audit.collect::<Result<_, _>>();
        let audit = audit.map_err(|error| format!("cannot write the audit log to {error}"))?;
        Ok(Outputs { log, audit: Some(audit) })
    }
}

impl<'a> MakeWriter<'a> for Outputs {
    type Writer = ToAll<'a>;

    fn make_writer(&'a self) -> ToAll<'a> {
        ToAll(&self.log, LineKind::Log)
    }

    fn make_writer_for(&'a self, event: &Metadata<'_>) -> ToAll<'a> {
        match event.target() {
            audit::TARGET => ToAll(self.audit.as_ref().unwrap_or(&self.log), LineKind::Audit),
            _ => self.make_writer(),
        }
    }
}

/// The error has the output and the cause.
fn queue(output: &LogOutput, mode: u32) -> Result<Arc<LogQueue>, String> {
    let (name, open): (String, Opener) = match output.clone() {
        LogOutput::StandardError => ("stderr".into(), Box::new(|| Ok(Box::new(stderr())))),
        LogOutput::StandardOutput => ("stdout".into(), Box::new(|| Ok(Box::new(stdout())))),
        LogOutput::File(path) => {
            let name = path.display().to_string();
            let open = move || OpenOptions::new().append(true).create(true).mode(mode).open(&path);
            (name, Box::new(move || Ok(Box::new(open()?))))
        }
    };
    LogQueue::start(name.clone(), open).map_err(|error| format!("{name}: {error}"))
}

/// Passes an event to several outputs. If one fails, the others still get every line.
struct ToAll<'a>(&'a [Arc<LogQueue>], LineKind);

impl Write for ToAll<'_> {
    fn write(&mut self, event: &[u8]) -> std::io::Result<usize> {
        let line = as_one_line(event);
        self.0.iter().for_each(|queue| queue.push(&line, self.1));
        Ok(event.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Escapes all that some reader takes for the end of a line. The escapes are valid in JSON too.
fn as_one_line(event: &[u8]) -> String {
    let event = String::from_utf8_lossy(event);
    let mut line = String::with_capacity(event.len());
    for letter in event.strip_suffix('\n').unwrap_or(&event).chars() {
        match letter {
            '\n' => line.push_str("\\n"),
            '\x0b'..='\r' | '\x1c'..='\x1e' | '\u{85}' | '\u{2028}' | '\u{2029}' => {
                line.push_str(&format!("\\u{:04x}", u32::from(letter)));
            }
            _ => line.push(letter),
        }
    }
    line + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_one_line() {
        assert_eq!(as_one_line("a\nb\rc\u{2028}é\n".as_bytes()), "a\\nb\\u000dc\\u2028é\n");
    }

    #[test]
    fn a_filter_may_name_the_former_path_of_a_module() {
        for (filter, added) in [
            ("warn,table_tasks::relay=debug", ",table_tasks::effects::relay=debug"),
            ("node::peers::distant_reads::line", ",node::peers::remote_reads::line"),
            ("kafka::up=off", ",kafka::maintenance=off"),
            ("info,table_tasks=debug,node::peers,[span]=trace,", ""),
        ] {
            assert_eq!(with_moved_modules(filter), format!("{filter}{added}"));
        }
    }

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
