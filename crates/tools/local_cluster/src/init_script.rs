//! `quorate dev --init`: seeds a new cluster.
//!
//! A cluster that keeps its data has the file `init-pending` until its scripts have succeeded. So
//! after a failure or an interruption, all of them run again at the next start.

use std::ffi::{OsStr, OsString};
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

/// The scripts that these options stand for, in order. A folder stands for its SQL files, shell
/// scripts and programs, by name, as in PostgreSQL's image.
///
/// # Errors
/// One sentence: a folder has no such file.
pub fn steps(options: &[OsString]) -> Result<Vec<OsString>, String> {
    let mut steps = Vec::new();
    for option in options {
        let path = Path::new(option);
        if path.is_dir() {
            steps.extend(
                scripts_in(path).map_err(|why| format!("--init {}: {why}", path.display()))?,
            );
        } else {
            steps.push(option.clone());
        }
    }
    Ok(steps)
}

fn scripts_in(folder: &Path) -> Result<Vec<OsString>, String> {
    let entries = folder.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut paths: Vec<_> =
        entries.map_err(|it| it.to_string())?.iter().map(|it| it.path()).collect();
    paths.retain(|path| {
        let is_hidden = path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
        let is_program = path.extension().is_none()
            && path.metadata().is_ok_and(|about| about.permissions().mode() & 0o111 != 0);
        let is_step = path.is_file() && (is_script(path) || is_program);
        if !is_step && !is_hidden {
            crate::dev_cluster::complain(&format!("quorate: --init skips {}", path.display()));
        }
        is_step && !is_hidden
    });
    paths.sort();
    match paths.is_empty() {
        true => Err("the folder has no .sql file, .sh file or program".to_owned()),
        false => Ok(paths.into_iter().map(OsString::from).collect()),
    }
}

fn is_script(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "sql" || ending == "sh")
}

pub(crate) async fn run(steps: &[OsString], environment: &ClientEnvironment) -> Result<(), String> {
    for script in steps {
        let (path, text) = (Path::new(script), script.to_string_lossy());
        let is_one_word = !text.contains(char::is_whitespace);
        if is_one_word && text.ends_with(".sql") && !path.exists() {
            return Err(format!("--init {text}: there is no such file"));
        }
        run_step(script, environment).await?;
    }
    Ok(())
}

/// Its output goes to standard error, because scripts parse what the command or `--json` prints.
async fn run_step(script: &OsStr, environment: &ClientEnvironment) -> Result<(), String> {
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
