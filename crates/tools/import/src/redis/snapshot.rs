//! The RDB files of an import. A running server sends one as it does to a new replica, into a
//! temporary file. Not here: servers that refuse SYNC (`key_scan`).

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, Write};

use rdb::{FileReader, Key};

use super::connection::{Connection, malformed};
use super::key_scan;
use super::server::{Server, Side};
use crate::failure::{Failure, Result, permanent};
use crate::limits::BUFFER_BYTES;
use crate::progress::{Ticker, say, size, warn};

pub(super) enum Origin {
    File(String),
    Server(Server),
}

pub(super) struct Snapshot {
    /// The path, or the server's address.
    pub(super) name: String,
    pub(super) bytes: u64,
    /// Whether each value had a checksum, so that the file needs none.
    pub(super) is_verified: bool,
    /// The only one whose keys are imported.
    database: Option<u64>,
    file: File,
}

impl Origin {
    pub(super) fn parse(text: &str) -> std::result::Result<Origin, String> {
        let server = Server::parse(text, Side::Old).transpose()?;
        Ok(server.map_or_else(|| Origin::File(text.to_owned()), Origin::Server))
    }

    pub(super) fn server(&mut self) -> Option<&mut Server> {
        if let Origin::Server(server) = self { Some(server) } else { None }
    }

    pub(super) fn includes(&self, database: u64) -> bool {
        !matches!(self, Origin::Server(Server { database: Some(only), .. }) if *only != database)
    }

    /// A cluster has one for each master.
    pub(super) fn snapshots(&self) -> Result<Vec<Snapshot>> {
        let server = match self {
            Origin::File(path) => return Ok(vec![Snapshot::of_file(path)?]),
            Origin::Server(server) => server,
        };
        let mut first = server.connect()?;
        let Some(ranges) = first.slot_ranges()? else {
            return Ok(vec![Snapshot::fetch(first, server.database)?]);
        };
        let masters: BTreeSet<&str> = ranges.iter().map(|range| range.address.as_str()).collect();
        let ownership = || {
            let of_master = |address: &&str| own_slots(&mut Connection::open(server, address)?);
            masters.iter().map(of_master).collect::<Result<Vec<_>>>()
        };
        let before = ownership()?;
        let fetch =
            |address: &&str| Snapshot::fetch(Connection::open(server, address)?, server.database);
        let snapshots = masters.iter().map(fetch).collect::<Result<_>>()?;
        if ownership()? != before {
            return permanent("slots of the old cluster have moved meanwhile: try again");
        }
        Ok(snapshots)
    }
}

/// The slots of a master. A moving key could be in two snapshots, or in none.
fn own_slots(master: &mut Connection) -> Result<String> {
    let nodes = master.ask(&[b"CLUSTER", b"NODES"])?;
    let nodes = String::from_utf8_lossy(nodes.text());
    let own = nodes.lines().find(|line| line.contains("myself")).unwrap_or_default();
    match own.splitn(9, ' ').nth(8) {
        Some(slots) if !slots.contains('[') => Ok(slots.to_owned()),
        _ => permanent(format!("{}: slots are moving; try again later", master.address)),
    }
}

impl Snapshot {
    fn of_file(path: &str) -> Result<Snapshot> {
        let unreadable = |error| Failure::Permanent(format!("cannot read {path}: {error}"));
        let metadata = std::fs::metadata(path).map_err(unreadable)?;
        if !metadata.is_file() {
            return permanent(format!("{path} is no regular file, and must be read three times"));
        }
        let file = File::open(path).map_err(unreadable)?;
        Ok(Snapshot {
            name: path.to_owned(),
            bytes: metadata.len(),
            is_verified: false,
            database: None,
            file,
        })
    }

    fn fetch(mut connection: Connection, database: Option<u64>) -> Result<Snapshot> {
        let name = connection.address.clone();
        let mut file = tempfile::tempfile().map_err(unwritable)?;
        say(format!("asking {name} for a snapshot"));
        // Without its version, Valkey sends an older format, which lacks the TTLs of fields.
        let version = connection.info("server")?.into_iter().find(|it| it.0 == "valkey_version");
        let version = version.as_ref().map(|(_, version)| ("version", version.as_str()));
        for (option, value) in [("capa", "eof"), ("rdb-only", "1")].into_iter().chain(version) {
            // Older servers do without each of them.
            connection.try_ask(&[b"REPLCONF", option.as_bytes(), value.as_bytes()])?;
        }
        connection.queue(&[b"SYNC"]);
        connection.flush()?;
        let header = connection.line()?;
        let refusal = header.strip_prefix('-');
        match refusal {
            Some(why) => {
                warn(format!(
                    "{name} refuses SYNC ({why}): reading key by key, with SCAN and DUMP"
                ));
                key_scan::save(&mut connection, &file)?;
            }
            None => receive(&mut connection, &header, &mut file)?,
        }
        let bytes = file.metadata().map_err(unwritable)?.len();
        Ok(Snapshot { name, bytes, is_verified: refusal.is_some(), database, file })
    }

    pub(super) fn includes(&self, key: &Key) -> bool {
        self.database.is_none_or(|database| database == key.place.database)
    }

    /// Only one reader may be in use at a time.
    pub(super) fn reader(&self) -> Result<FileReader<'_>> {
        let mut file = BufReader::with_capacity(BUFFER_BYTES, &self.file);
        file.rewind().map_err(|error| Failure::Permanent(error.to_string()).of(&self.name))?;
        FileReader::open(Box::new(file)).map_err(|error| Failure::from(error).of(&self.name))
    }
}

/// The header has the snapshot's length, or a mark that is repeated behind it.
fn receive(connection: &mut Connection, header: &str, file: &mut File) -> Result<()> {
    let mark = header.strip_prefix("$EOF:").unwrap_or_default().as_bytes();
    let length = match header.strip_prefix('$').map(str::parse::<u64>) {
        _ if !mark.is_empty() => u64::MAX,
        Some(Ok(length)) => length,
        _ => return Err(connection.broken(&malformed())),
    };
    let (mut received, mut tail, mut ticker) = (0, Vec::new(), Ticker::start());
    while received < length && (mark.is_empty() || tail != mark) {
        received += read_part(connection, length - received, &mut |part| {
            tail.extend_from_slice(&part[part.len().saturating_sub(mark.len())..]);
            tail.drain(..tail.len().saturating_sub(mark.len()));
            file.write_all(part)
        })?;
        if ticker.is_due() {
            say(format!("received {} from {}", size(received), connection.address));
        }
    }
    file.set_len(received - mark.len() as u64).map_err(unwritable)
}

/// Passes on at least one byte, and at most `limit`. Returns how many.
pub(super) fn read_part(
    connection: &mut Connection,
    limit: u64,
    write: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<u64> {
    let part = match connection.input.fill_buf() {
        Ok([]) => return Err(connection.broken(&io::ErrorKind::UnexpectedEof.into())),
        Ok(part) => &part[..limit.min(part.len() as u64) as usize],
        Err(error) => return Err(connection.broken(&error)),
    };
    write(part).map_err(unwritable)?;
    let count = part.len();
    connection.input.consume(count);
    Ok(count as u64)
}

pub(super) fn unwritable(error: io::Error) -> Failure {
    let folder = std::env::temp_dir();
    Failure::Permanent(format!("cannot write to {}: {error}; set TMPDIR", folder.display()))
}
