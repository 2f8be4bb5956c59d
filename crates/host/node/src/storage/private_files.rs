//! File permissions: only the user that runs the node can read its files, whatever the umask is
//! (0700 and 0600, as in etcd). The files contain secrets: values, password hashes and keys.

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::Error;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

pub(crate) const FILE_MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// Permission bits of group and others.
const OTHERS: u32 = 0o077;
/// The sticky bit marks directories that are shared on purpose, such as /tmp.
const STICKY: u32 = 0o1000;

/// Creates the directory and its missing parents.
pub(crate) fn create_directory(path: &Path) -> Result<(), Error> {
    DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path)
}

/// Creates the file, or empties it.
pub(crate) fn create_file(path: &Path) -> Result<File, Error> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(FILE_MODE).open(path)
}

/// Removes the permissions of other users from an existing directory. If this user may not change
/// them, logs that and leaves them.
pub(crate) fn close_to_others(path: &Path) -> Result<(), Error> {
    let mode = std::fs::metadata(path)?.permissions().mode() & 0o7777;
    if mode & OTHERS == 0 {
        return Ok(());
    }
    let directory = path.display();
    let closed = match mode & STICKY {
        0 => std::fs::set_permissions(path, Permissions::from_mode(mode & !OTHERS)),
        _ => Err(Error::other("it is shared on purpose")),
    };
    match closed {
        Ok(()) => tracing::warn!("{directory} was open to other users ({mode:04o}): it is closed"),
        Err(error) => {
            tracing::warn!("{directory} is open to other users ({mode:04o}) and stays so: {error}");
        }
    }
    Ok(())
}

#[cfg(test)]
pub(crate) fn mode_of(path: &Path) -> u32 {
    std::fs::metadata(path).expect("it is there").permissions().mode() & 0o7777
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_made_is_for_one_user_and_what_was_open_is_closed() {
        let root = tempfile::tempdir().expect("a directory");
        let (above, inner) = (root.path().join("a"), root.path().join("a/b"));
        create_directory(&inner).expect("made");
        create_directory(&inner).expect("there already");
        assert_eq!((mode_of(&above), mode_of(&inner)), (0o700, 0o700));
        create_file(&inner.join("file")).expect("made");
        assert_eq!(mode_of(&inner.join("file")), 0o600);
        for (before, after) in [(0o755, 0o700), (0o2775, 0o2700), (0o500, 0o500), (0o1777, 0o1777)]
        {
            std::fs::set_permissions(&inner, Permissions::from_mode(before)).expect("set");
            close_to_others(&inner).expect("looked at");
            assert_eq!(mode_of(&inner), after, "{before:o}");
        }
    }
}
