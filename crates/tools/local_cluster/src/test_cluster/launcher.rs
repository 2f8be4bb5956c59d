//! The process that the user starts. It creates the temporary directory, starts the supervisor,
//! and writes each signal that it gets into a named pipe (`signal_relay`).
//!
//! It exists so that `kill -9` leaves a process that can clean up.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{CWD, FileType, Mode, mknodat};
use tokio::process::Command;

use super::signal_relay::{PIPE, Signals};
use super::{clean_up, descendants, exit_code};
use crate::cluster_users::random_secret;

/// Begins the name of each temporary directory.
const PREFIX: &str = "quorate-dev-";
/// A younger directory may belong to a launcher that has not locked it yet.
const ABANDONED_AFTER: Duration = Duration::from_secs(60);

/// Runs the supervisor, whose command line `supervisor` makes for the directory. Returns its exit
/// code.
///
/// # Errors
/// One sentence: the directory or the process cannot be created.
pub async fn run(supervisor: impl FnOnce(&Path) -> std::process::Command) -> Result<u8, String> {
    let mut signals = Signals::listen()?;
    // Such as the reader of `> >(tee log)`, which the shell has started before its exec.
    let inherited = descendants::children();
    descendants::adopt_orphans()?;
    let directory = new_directory()?;
    let serve = async {
        let (_lock, mut pipe) = occupy(&directory)?;
        let mut child = Command::from(supervisor(&directory)).spawn()?;
        loop {
            tokio::select! {
                status = child.wait() => return status,
                number = signals.next() => pipe.write_all(&[number])?,
            }
        }
    };
    let status = serve.await;
    clean_up(&directory, &inherited);
    status.map(exit_code).map_err(|error| format!("cannot run in {}: {error}", directory.display()))
}

fn new_directory() -> Result<PathBuf, String> {
    let folder = std::path::absolute(std::env::temp_dir()).map_err(|error| error.to_string())?;
    remove_abandoned(&folder);
    let directory = folder.join(format!("{PREFIX}{}", random_secret()?));
    let made = DirBuilder::new().mode(0o700).create(&directory);
    made.map_err(|error| format!("cannot create {}: {error}", directory.display()))?;
    Ok(directory)
}

/// Locks the directory, and opens its pipe. This process is the pipe's only writer.
fn occupy(directory: &Path) -> io::Result<(File, File)> {
    let lock = File::open(directory)?;
    lock.lock()?;
    let pipe = directory.join(PIPE);
    mknodat(CWD, &pipe, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
    // With `read`, it does not wait for the reader.
    Ok((lock, OpenOptions::new().read(true).write(true).open(pipe)?))
}

/// Removes this user's directories whose launcher and supervisor were killed together.
fn remove_abandoned(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        if !entry.file_name().to_string_lossy().starts_with(PREFIX) {
            continue;
        }
        let (path, user) = (entry.path(), rustix::process::geteuid().as_raw());
        let is_old = entry.metadata().is_ok_and(|about| {
            let age = about.modified().ok().and_then(|time| time.elapsed().ok());
            about.is_dir() && about.uid() == user && age > Some(ABANDONED_AFTER)
        });
        let is_free = || File::open(&path).is_ok_and(|directory| directory.try_lock().is_ok());
        if is_old && super::is_temporary(&path) && is_free() {
            drop(std::fs::remove_dir_all(&path));
        }
    }
}
