//! The machine and the versions that a run used.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::etcd::contestant::Programs;
use crate::suites::Context;
use crate::suites::shell::output;

/// The description in reports and results.
#[derive(Debug, Clone)]
pub(super) struct Machine {
    /// Processors, memory, kernel and file system, in one line.
    pub(super) hardware: String,
    /// The date in UTC.
    pub(super) day: String,
    pub(super) commit: String,
    /// The versions of Quorate and etcd.
    pub(super) quorate: String,
    pub(super) etcd: String,
    /// The load average before the run, from other processes.
    pub(super) load_before: String,
}

impl Machine {
    /// Describes this machine. `directory` will hold the servers' data, `load_before` is the load
    /// from before the build.
    pub(super) fn look(
        context: &Context,
        programs: &Programs,
        directory: &Path,
        load_before: String,
    ) -> Result<Machine, String> {
        let git =
            |words: &[&str]| output(Command::new("git").args(words).current_dir(&context.root));
        let changed = !git(&["status", "--porcelain", "--untracked-files=no"])?.is_empty();
        let commit = git(&["rev-parse", "--short", "HEAD"])?.trim().to_owned();
        let say_version =
            |program: &Path| output(Command::new(program).arg("--version")).map(first_line);
        let kind = output(Command::new("stat").args(["-f", "-c", "%T"]).arg(directory))?;
        let kernel = output(Command::new("uname").args(["-s", "-r", "-m"]))?;
        let file = |path: &str| super::read(Path::new(path));
        let (model, cores) = processors(&file("/proc/cpuinfo")?);
        let memory_gib = memory_kib(&file("/proc/meminfo")?) >> 20;
        Ok(Machine {
            hardware: format!(
                "{cores} × {model}, {memory_gib} GiB of memory, {}, data on {}",
                kernel.trim(),
                kind.trim()
            ),
            day: output(Command::new("date").args(["-u", "+%F"]))?.trim().to_owned(),
            commit: if changed { format!("{commit} with changes") } else { commit },
            quorate: say_version(&programs.quorate)?,
            etcd: say_version(&programs.etcd)?,
            load_before,
        })
    }
}

impl Machine {
    /// The same as JSON.
    pub(super) fn to_json(&self) -> Value {
        json!({
            "hardware": self.hardware, "day": self.day, "commit": self.commit,
            "quorate": self.quorate, "etcd": self.etcd, "load_before": self.load_before,
        })
    }
}

/// The load average of the last minute.
pub(super) fn load() -> Result<String, String> {
    let averages = super::read(Path::new("/proc/loadavg"))?;
    Ok(averages.split(' ').next().unwrap_or("?").to_owned())
}

fn first_line(text: String) -> String {
    text.lines().next().unwrap_or_default().to_owned()
}

/// The model of the processors, and their number.
fn processors(cpuinfo: &str) -> (String, usize) {
    let cores = cpuinfo.lines().filter(|line| line.starts_with("processor")).count();
    let model = cpuinfo.lines().find(|line| line.starts_with("model name"));
    let model = model.and_then(|line| Some(line.split_once(':')?.1.trim()));
    (model.unwrap_or("processor").to_owned(), cores)
}

fn memory_kib(meminfo: &str) -> u64 {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    line.and_then(|rest| rest.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processors_and_memory_are_read_from_proc() {
        let cpuinfo =
            "processor\t: 0\nmodel name\t: A Core\n\nprocessor\t: 1\nmodel name\t: A Core\n";
        assert_eq!(processors(cpuinfo), ("A Core".to_owned(), 2));
        assert_eq!(processors("Features : fp\n"), ("processor".to_owned(), 0));
        assert_eq!(memory_kib("MemFree: 1 kB\nMemTotal:       24676948 kB\n"), 24_676_948);
        assert_eq!(memory_kib(""), 0);
    }
}
