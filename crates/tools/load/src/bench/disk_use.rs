//! The size of directories on disk. Like `du`, it counts blocks, not lengths of files.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The total size of all directories in bytes.
///
/// # Errors
/// A directory cannot be read. Files that are deleted meanwhile do not count.
pub(super) fn of(directories: &[PathBuf]) -> Result<u64, String> {
    let bytes = |path: &PathBuf| {
        let directory = fs::metadata(path).and_then(|metadata| within(path, &metadata));
        directory.map_err(|error| format!("{}: {error}", path.display()))
    };
    directories.iter().map(bytes).sum()
}

/// The unit of `st_blocks` is 512 bytes on every file system (stat(3type)).
fn within(path: &Path, metadata: &Metadata) -> io::Result<u64> {
    let mut bytes = 512 * metadata.blocks();
    if metadata.is_dir() {
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let inner = entry.metadata().and_then(|metadata| within(&entry.path(), &metadata));
            bytes += match inner {
                Err(error) if error.kind() == ErrorKind::NotFound => 0,
                inner => inner?,
            };
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_count_by_their_blocks_however_deep() {
        let path = std::env::temp_dir().join(format!("quorate-disk-{}", std::process::id()));
        fs::create_dir_all(path.join("a/b")).expect("a directory");
        let before = of(std::slice::from_ref(&path)).expect("it is there");
        fs::write(path.join("a/b/full"), vec![1; 100_000]).expect("a file");
        let hole = fs::File::create(path.join("hole")).expect("a file");
        hole.set_len(1 << 30).expect("it has no blocks");
        let grown = of(std::slice::from_ref(&path)).expect("it is there") - before;
        assert!((100_000..1 << 20).contains(&grown), "{grown}");
        fs::remove_dir_all(&path).expect("the test's own directory");
        assert!(of(&[path]).expect_err("it has gone").contains("quorate-disk-"));
    }
}
