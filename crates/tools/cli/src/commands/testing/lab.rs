//! `quorate lab`: starts the lab, which is a program of its own because it holds planted bugs.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use local_cluster::member_process::on_path;

use crate::commands::Failure;

const PROGRAM: &str = "quorate-lab";

/// Replaces this process, so signals and the exit code are the lab's.
pub(in crate::commands) fn run(arguments: &[OsString]) -> Result<(), Failure> {
    let program = find()?;
    let error = Command::new(&program).args(arguments).exec();
    Err(Failure::Failed(format!("cannot start {}: {error}", program.display())))
}

/// The lab that `QUORATE_LAB` names, or the one beside this program, or one on `PATH`. A debug
/// build also finds the lab's release build.
pub(in crate::commands) fn find() -> Result<PathBuf, Failure> {
    let named = std::env::var_os("QUORATE_LAB").filter(|path| !path.is_empty());
    let own = std::env::current_exe().ok();
    let release = own.as_deref().and_then(Path::parent).filter(|it| it.ends_with("debug"));
    let release = release.map(|debug| debug.with_file_name("release").join(PROGRAM));
    let mut near = own.map(|own| own.with_file_name(PROGRAM)).into_iter().chain(release);
    let found = named.map(PathBuf::from).or(near.find(|path| path.is_file()));
    found.or_else(|| on_path(PROGRAM)).ok_or_else(|| {
        Failure::Usage(format!(
            "there is no {PROGRAM} beside this program or on PATH: build it in the checkout with \
             `cargo build --release -p lab`"
        ))
    })
}
