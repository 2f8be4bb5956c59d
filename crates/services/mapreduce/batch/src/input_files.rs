//! Finds the files that a pattern names, and notices if one changes during its job.
//!
//! Patterns have `*`, `?`, `[a-z]` and `**`. A directory stands for all files below it, but for
//! names that begin with a dot or an underscore, as in Hadoop. So one job's output is an input.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use mapreduce_jobs::location::RawPath;
use mapreduce_jobs::splits::{FileVersion, InputFile};
use mapreduce_sorting::file_format::{HEAD_BYTES, compression};

use crate::error::permanent;
use crate::named_file::at;
use crate::submission::local::is_job_state;

/// Bytes at each end of a file by which it is recognised after it has grown.
const EDGE_BYTES: u64 = 4096;

pub(crate) fn path_of(raw: &RawPath) -> &Path {
    Path::new(OsStr::from_bytes(&raw.0))
}

pub(crate) fn raw(path: &Path) -> RawPath {
    RawPath(path.as_os_str().as_bytes().to_vec())
}

/// The files of an absolute pattern, in the order of their names. The directory `own` is left out,
/// and so is the state of any job.
pub(crate) fn list(pattern: &Path, own: &Path, count_max: usize) -> io::Result<Vec<InputFile>> {
    let mut search = Search { own: identity(own), count_max, has_match: false, files: Vec::new() };
    search.descend(PathBuf::new(), &pattern.iter().collect::<Vec<_>>())?;
    if !search.has_match {
        return Err(permanent(format!("no file matches {}", pattern.display())));
    }
    // `**` can reach a file on several ways.
    search.files.sort_by(|a, b| a.path.cmp(&b.path));
    search.files.dedup_by(|a, b| a.path == b.path);
    Ok(search.files)
}

/// The same for all names of a directory.
fn identity(path: &Path) -> Option<(u64, u64)> {
    path.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()))
}

struct Search {
    own: Option<(u64, u64)>,
    count_max: usize,
    has_match: bool,
    files: Vec<InputFile>,
}

impl Search {
    fn descend(&mut self, path: PathBuf, rest: &[&OsStr]) -> io::Result<()> {
        let Some((part, later)) = rest.split_first() else { return self.take(&path) };
        // A name that exists is no pattern, whatever characters it has.
        match path.join(part).symlink_metadata() {
            Ok(_) => return self.descend(path.join(part), later),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                return Err(at(&path)(error));
            }
            Err(_) if !path.is_dir() || self.is_left_out(&path) => return Ok(()),
            Err(_) => {}
        }
        if *part == "**" {
            self.descend(path.clone(), later)?;
        }
        let pattern: Vec<char> = part.to_string_lossy().chars().collect();
        for entry in entries(&path)? {
            let name = entry.file_name().unwrap_or_default().to_string_lossy();
            if is_hidden(&entry) && !name.starts_with(pattern[0]) {
                continue;
            }
            if *part == "**" {
                if entry.is_dir() && !entry.is_symlink() {
                    self.descend(entry, rest)?;
                }
            } else if matches(&pattern, &name.chars().collect::<Vec<_>>()) {
                self.descend(entry, later)?;
            }
        }
        Ok(())
    }

    /// The state of a job has its keys and variables, and changes.
    fn is_left_out(&self, path: &Path) -> bool {
        path.is_dir() && (self.own.is_some() && self.own == identity(path) || is_job_state(path))
    }

    fn take(&mut self, path: &Path) -> io::Result<()> {
        if self.is_left_out(path) {
            return Ok(());
        }
        self.has_match = true;
        let metadata = path.metadata().map_err(at(path))?;
        if metadata.is_dir() {
            let mut shown = entries(path)?.into_iter().filter(|entry| !is_hidden(entry));
            return shown.try_for_each(|entry| self.take(&entry));
        }
        if !metadata.is_file() {
            let why = "is no regular file, and a task must be able to read its input again";
            return Err(permanent(format!("{} {why}", path.display())));
        }
        if self.files.len() == self.count_max {
            return Err(permanent(format!("the input has too many files, at {}", path.display())));
        }
        self.files.push(describe(path).map_err(at(path))?);
        Ok(())
    }
}

fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let listed = std::fs::read_dir(directory).map_err(at(directory))?;
    listed.map(|entry| Ok(entry.map_err(at(directory))?.path())).collect()
}

fn is_hidden(path: &Path) -> bool {
    matches!(path.file_name().and_then(|name| name.as_bytes().first()), Some(b'.' | b'_'))
}

/// After a mismatch, the last star takes one more character. So the time is at most quadratic.
pub(crate) fn matches(pattern: &[char], name: &[char]) -> bool {
    let (mut at, mut taken, mut star) = (0, 0, None);
    while taken < name.len() {
        if pattern.get(at) == Some(&'*') {
            at += 1;
            star = Some((at, taken));
        } else if let Some(width) = first_matches(&pattern[at..], name[taken]) {
            (at, taken) = (at + width, taken + 1);
        } else if let Some((after, from)) = star {
            (at, taken, star) = (after, from + 1, Some((after, from + 1)));
        } else {
            return false;
        }
    }
    pattern[at..].iter().all(|character| *character == '*')
}

/// The length of the pattern's first element, if that matches the character.
fn first_matches(pattern: &[char], character: char) -> Option<usize> {
    let first = *pattern.first()?;
    let start = 1 + usize::from(matches!(pattern.get(1), Some('!' | '^')));
    let end = (start + 1..pattern.len()).find(|at| pattern[*at] == ']').filter(|_| first == '[');
    let Some(end) = end else { return (first == '?' || first == character).then_some(1) };
    let (mut set, mut is_in_set) = (&pattern[start..end], false);
    while let [low, rest @ ..] = set {
        let (high, rest) =
            if let ['-', high, rest @ ..] = rest { (high, rest) } else { (low, rest) };
        is_in_set |= (*low..=*high).contains(&character);
        set = rest;
    }
    (is_in_set == (start == 1)).then_some(end + 1)
}

fn describe(path: &Path) -> io::Result<InputFile> {
    let file = File::open(path)?;
    let bytes = file.metadata()?.len();
    let mut head = vec![0; bytes.min(HEAD_BYTES as u64) as usize];
    file.read_exact_at(&mut head, 0)?;
    let compression = compression(path.as_os_str().as_bytes(), &head)?;
    let version = Some(version(&file, bytes)?);
    Ok(InputFile { path: raw(path), name: raw(path), bytes, compression, version, object: None })
}

fn version(file: &File, bytes: u64) -> io::Result<FileVersion> {
    let (metadata, length) = (file.metadata()?, bytes.min(EDGE_BYTES));
    let (mut edge, mut edges_checksum) = (vec![0; length as usize], 0);
    for offset in [0, bytes - length] {
        file.read_exact_at(&mut edge, offset)?;
        edges_checksum = crc32c::crc32c_append(edges_checksum, &edge);
    }
    let modified_ns = metadata.mtime().wrapping_mul(1_000_000_000);
    let modified_ns = modified_ns.wrapping_add(metadata.mtime_nsec());
    Ok(FileVersion { inode: metadata.ino(), modified_ns, edges_checksum })
}

/// Fails unless the file is as it was planned, or has only grown.
pub(crate) fn check_unchanged(file: &File, planned: &InputFile) -> io::Result<()> {
    let Some(expected) = planned.version else { return Ok(()) };
    let bytes = file.metadata()?.len();
    if bytes >= planned.bytes {
        let found = version(file, planned.bytes)?;
        let grown = FileVersion { modified_ns: found.modified_ns, ..expected };
        if found == if bytes > planned.bytes { grown } else { expected } {
            return Ok(());
        }
    }
    Err(permanent("the file has changed since the job began"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn patterns_name_files_as_a_shell_does_and_directories_all_below_them() {
        let top = tempfile::tempdir().unwrap();
        for name in ["a1.txt", "b[2].txt", "c.log", ".d.txt", "s/_SUCCESS", "s/t/e.txt", "own/f"] {
            let path = top.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "x").unwrap();
        }
        let names = |pattern: &str| {
            let files = list(&top.path().join(pattern), &top.path().join("own"), 4)?;
            let name = |file: &InputFile| path_of(&file.path).file_name().unwrap().to_owned();
            io::Result::Ok(files.iter().map(name).collect::<Vec<_>>().join(" ".as_ref()))
        };
        assert_eq!(names("*.txt").unwrap(), "a1.txt b[2].txt");
        assert_eq!(names("b[2].txt").unwrap(), "b[2].txt");
        assert_eq!(names("[!b-c]?.*t").unwrap(), "a1.txt");
        assert_eq!(names("**/*.txt").unwrap(), "a1.txt b[2].txt e.txt");
        assert_eq!(names("").unwrap(), "a1.txt b[2].txt c.log e.txt");
        assert!(names("*.gz").unwrap_err().to_string().contains("no file matches"));
        std::fs::write(top.path().join("fifth"), "x").unwrap();
        assert!(names("").unwrap_err().to_string().contains("too many files"));
    }

    #[test]
    fn a_file_may_grow_but_not_change() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(b"one\n").unwrap();
        let planned = describe(file.path()).unwrap();
        file.write_all(b"two\n").unwrap();
        check_unchanged(file.as_file(), &planned).expect("it has grown");
        for text in ["", "ONE\ntwo\n"] {
            std::fs::write(file.path(), text).unwrap();
            check_unchanged(file.as_file(), &planned).expect_err(text);
        }
    }
}
