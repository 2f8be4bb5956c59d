//! The directories in which steps run their clusters and leave logs and reports.
//!
//! The nodes' data of a step that has passed is removed: that of all suites would take over 60 GB.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

pub(super) struct Scratch {
    root: PathBuf,
    /// The directories of the step that runs.
    in_use: Mutex<Vec<PathBuf>>,
}

impl Scratch {
    pub(super) fn new(root: PathBuf) -> Scratch {
        Scratch { root, in_use: Mutex::default() }
    }

    /// An empty directory of this name.
    pub(super) fn fresh(&self, name: &str) -> Result<PathBuf, String> {
        let path = self.root.join(name);
        let failed = |error| format!("{}: {error}", path.display());
        if path.exists() {
            std::fs::remove_dir_all(&path).map_err(failed)?;
        }
        std::fs::create_dir_all(&path).map_err(failed)?;
        self.in_use.lock().unwrap_or_else(PoisonError::into_inner).push(path.clone());
        Ok(path)
    }

    pub(super) fn end_step(&self, has_passed: bool) {
        let used = std::mem::take(&mut *self.in_use.lock().unwrap_or_else(PoisonError::into_inner));
        if has_passed {
            used.iter().for_each(|directory| remove_data_of_nodes(directory));
        }
    }
}

/// What cannot be removed only takes space, and goes when the step runs again.
fn remove_data_of_nodes(directory: &Path) {
    if directory.join("identity").is_file() && directory.join("log").is_dir() {
        let _ = std::fs::remove_dir_all(directory);
        return;
    }
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove_data_of_nodes(&entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_data_of_steps_that_passed_goes() {
        let root = std::env::temp_dir().join(format!("quorate-scratch-{}", std::process::id()));
        let scratch = Scratch::new(root.clone());
        let run = |name, has_passed| {
            let cluster = scratch.fresh(name).expect("there is room").join("cluster");
            std::fs::create_dir_all(cluster.join("n1/log")).expect("there is room");
            for file in ["n1/identity", "n1.log"] {
                std::fs::write(cluster.join(file), "").expect("there is room");
            }
            scratch.end_step(has_passed);
            cluster
        };
        let (failed, passed) = (run("failed", false), run("passed", true));
        assert!(failed.join("n1/identity").exists());
        assert!(passed.join("n1.log").exists() && !passed.join("n1").exists());
        std::fs::remove_dir_all(root).expect("it is ours");
    }
}
