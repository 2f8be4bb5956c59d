//! `quorate dev --init`: seeds a new cluster.
//!
//! A cluster that keeps its data has the file `init-pending` until its script has succeeded. So a
//! script that failed or was interrupted runs again at the next start.

use std::ffi::OsStr;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;

use crate::client_environment::ClientEnvironment;

const PENDING: &str = "init-pending";

/// Notes whether the cluster in this directory is still to be seeded.
pub(crate) fn set_pending(directory: &Path, is_pending: bool) -> Result<(), String> {
    let path = directory.join(PENDING);
    let changed = match is_pending {
        true => std::fs::create_dir_all(directory).and_then(|()| std::fs::write(&path, "")),
        false => std::fs::remove_file(&path),
    };
    match changed {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(format!("cannot change {}: {error}", path.display()))
        }
        _ => Ok(()),
    }
}

pub(crate) fn is_pending(directory: &Path) -> bool {
    directory.join(PENDING).exists()
}

/// Its output goes to standard error, because scripts parse what the command or `--json` prints.
pub(crate) async fn run(script: &OsStr, environment: &ClientEnvironment) -> Result<(), String> {
    let mut command = command_for(script);
    environment.apply(&mut command);
    command.stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true);
    let (script, program) = (script.display(), command.as_std().get_program().to_owned());
    match command.status().await {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("--init {script} ended with {status}")),
        Err(error) => Err(format!("--init {script}: cannot run {}: {error}", program.display())),
    }
}

/// A file of SQL, a program, a shell script, or else a line for the shell.
fn command_for(script: &OsStr) -> Command {
    let path = Path::new(".").join(script);
    let mode =
        path.metadata().ok().filter(|about| !about.is_dir()).map(|it| it.permissions().mode());
    let (program, options): (&str, &[&str]) = match mode {
        Some(_) if path.extension().is_some_and(|ending| ending == "sql") => {
            ("psql", &["--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1", "--file"])
        }
        // `sh` runs a file without `#!` itself.
        Some(mode) if mode & 0o111 != 0 => ("sh", &["-c", "exec \"$0\""]),
        Some(_) if is_for_bash(&path) => ("bash", &["-e"]),
        Some(_) => ("sh", &["-e"]),
        None => ("sh", &["-e", "-c"]),
    };
    let mut command = Command::new(program);
    command.args(options).arg(if mode.is_some() { path.as_os_str() } else { script });
    command
}

/// `sh` would skip the lines that only bash understands, and still succeed.
fn is_for_bash(script: &Path) -> bool {
    let text = std::fs::read_to_string(script).unwrap_or_default();
    text.lines().next().is_some_and(|first| first.starts_with("#!") && first.contains("bash"))
}
