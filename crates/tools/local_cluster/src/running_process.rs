//! Finds the process that listens on a port, or uses a data directory, in `/proc`, so that error
//! texts can name it.
//!
//! This does not work for other users' processes. The texts then have no name.

use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use load::socket_owner;

use crate::member_process::STOP_WITH_STDIN;

/// The state of a listening socket in proc(5), `net/tcp`.
const LISTENING: &str = "0A";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RunningProcess {
    pub(crate) id: u32,
    /// The name in the kernel, at most 15 bytes.
    name: String,
}

impl RunningProcess {
    /// Whether it is a member that was started by `quorate dev` or another run of this harness.
    pub(crate) fn ends_with_its_parent(&self) -> bool {
        let words = std::fs::read(format!("/proc/{}/cmdline", self.id)).unwrap_or_default();
        words.split(|byte| *byte == 0).any(|word| word == STOP_WITH_STDIN.as_bytes())
    }

    /// Its parent, if that runs a program of the same name. If the parent has ended, the process
    /// has another one with a different name.
    pub(crate) fn supervisor(&self) -> Option<RunningProcess> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id)).ok()?;
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
        let parent = named(parent.trim().parse().ok()?);
        (parent.name == self.name).then_some(parent)
    }
}

impl fmt::Display for RunningProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (pid {})", self.name, self.id)
    }
}

/// The process that listens on `address` (`host:port`).
pub(crate) fn listener(address: &str) -> Option<RunningProcess> {
    let port: u16 = address.rsplit_once(':')?.1.parse().ok()?;
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"];
    let tables = tables.map(|table| std::fs::read_to_string(table).unwrap_or_default());
    let sockets: Vec<String> = { tables.iter() }.flat_map(|table| listening(table, port)).collect();
    let holds_one = |id: &u32| sockets.iter().any(|socket| socket_owner::holds(*id, socket));
    processes().find(holds_one).map(named)
}

/// The process of the member with this data directory. It has the file `lock` open, which contains
/// its id.
pub(crate) fn runs_on(data_dir: &Path) -> Option<RunningProcess> {
    let lock = data_dir.join("lock");
    let id: u32 = std::fs::read_to_string(&lock).ok()?.trim().parse().ok()?;
    let lock = std::fs::metadata(&lock).ok()?;
    // After a process has ended, another one may have the same id.
    let files = std::fs::read_dir(format!("/proc/{id}/fd")).ok()?.flatten();
    let mut files = files.filter_map(|file| std::fs::metadata(file.path()).ok());
    files.any(|file| (file.dev(), file.ino()) == (lock.dev(), lock.ino())).then(|| named(id))
}

/// The error text for an address that another process uses. `has_run` names a node that ran before,
/// and whose ports can therefore no longer be changed; `offset` has free ports for new nodes.
pub(crate) fn port_is_taken(address: &str, has_run: Option<&str>, offset: Option<u16>) -> String {
    let by = listener(address);
    let stop = if by.is_some() { "it" } else { "that process" };
    let by = by.map_or_else(|| "another process".to_owned(), |process| process.to_string());
    match has_run {
        Some(name) => {
            format!("{address}, where {name} listens, is in use by {by}: stop {stop} first")
        }
        None => {
            let offset = offset.map_or_else(|| "N".to_owned(), |offset| offset.to_string());
            format!("{address} is in use by {by}: stop {stop}, or use --offset {offset}")
        }
    }
}

/// The sockets that listen on a port, in the form in which `/proc` names open files.
fn listening(table: &str, port: u16) -> Vec<String> {
    let port = format!(":{port:04X}");
    let rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let rows = rows.filter(|row| {
        row.get(1).is_some_and(|local| local.ends_with(&port)) && row.get(3) == Some(&LISTENING)
    });
    rows.filter_map(|row| Some(format!("socket:[{}]", row.get(9)?))).collect()
}

pub(crate) fn processes() -> impl Iterator<Item = u32> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

fn named(id: u32) -> RunningProcess {
    let name = std::fs::read_to_string(format!("/proc/{id}/comm")).unwrap_or_default();
    RunningProcess { id, name: name.trim().to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::TcpListener;

    #[test]
    fn the_process_that_listens_is_named() {
        for address in ["127.0.0.1:0", "0.0.0.0:0"] {
            let taken = TcpListener::bind(address).expect("a free port");
            let port = taken.local_addr().expect("its address").port();
            let address = format!("127.0.0.1:{port}");
            assert_eq!(listener(&address).map(|process| process.id), Some(std::process::id()));
            let own = named(std::process::id());
            let said = port_is_taken(&address, None, Some(7));
            assert_eq!(said, format!("{address} is in use by {own}: stop it, or use --offset 7"));
            let said = port_is_taken(&address, Some("n2"), None);
            assert!(
                said.ends_with(&format!("where n2 listens, is in use by {own}: stop it first"))
            );
            drop(taken);
            assert_eq!(listener(&address), None);
        }
    }

    #[test]
    fn a_directory_is_in_use_while_its_lock_is_open() {
        let data_dir = std::env::temp_dir().join(format!("quorate-lock-{}", std::process::id()));
        std::fs::create_dir_all(&data_dir).expect("made");
        assert_eq!(runs_on(&data_dir), None, "no process ran there");
        let mut lock = std::fs::File::create(data_dir.join("lock")).expect("made");
        writeln!(lock, "{}", std::process::id()).expect("written");
        assert_eq!(runs_on(&data_dir), Some(named(std::process::id())));
        drop(lock);
        assert_eq!(runs_on(&data_dir), None, "the id that is left says nothing");
        std::fs::remove_dir_all(&data_dir).expect("the test's own directory");
    }
}
