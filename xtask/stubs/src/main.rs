//! Generates the Rust code of the crates `etcd_api` and `temporal_api` from their protocol
//! files, so that builds of the product need not do it. Run `cargo run -p stubs` after a change of
//! a `.proto` file. A test compares the result with the committed files.

mod etcd;
mod served_messages;
mod temporal;

use std::error::Error;
use std::path::{Path, PathBuf};

type Outcome = Result<(), Box<dyn Error>>;

/// A crate with generated code.
struct Target {
    /// Below the repository's root.
    folder: &'static str,
    /// Writes the files for the protocol files in the first folder into the second one.
    generate: fn(&Path, &Path) -> Outcome,
}

const TARGETS: [Target; 2] = [
    Target { folder: "crates/services/etcd/etcd_api", generate: etcd::generate },
    Target { folder: "crates/services/temporal/temporal_api", generate: temporal::generate },
];

impl Target {
    fn proto(&self) -> PathBuf {
        root().join(self.folder).join("proto")
    }

    fn generated(&self) -> PathBuf {
        root().join(self.folder).join("src/generated")
    }
}

fn main() -> Outcome {
    for target in TARGETS {
        let folder = target.generated();
        if folder.exists() {
            std::fs::remove_dir_all(&folder)?;
        }
        std::fs::create_dir_all(&folder)?;
        (target.generate)(&target.proto(), &folder)?;
    }
    Ok(())
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
        let entries = std::fs::read_dir(folder).expect("a folder");
        let paths = entries.map(|entry| entry.expect("a file").path());
        let read = |path: PathBuf| {
            let name = path.file_name().expect("a file has a name").into();
            (name, std::fs::read(&path).expect("it is readable"))
        };
        paths.map(read).collect()
    }

    #[test]
    #[ignore = "processes"]
    fn what_is_committed_is_what_the_protocol_files_say() {
        for target in TARGETS {
            let fresh = tempfile::tempdir().expect("a directory");
            (target.generate)(&target.proto(), fresh.path()).expect("the files compile");
            let is_equal = contents(fresh.path()) == contents(&target.generated());
            assert!(is_equal, "{} is out of date: cargo run -p stubs", target.folder);
        }
    }
}
