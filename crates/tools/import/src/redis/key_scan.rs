//! Makes an RDB file of a server's keys with SCAN and DUMP, which managed services allow in place
//! of SYNC. The file is no snapshot of one moment.

use std::fs::File;
use std::io::{BufWriter, Read, Write};
use std::os::unix::fs::FileExt;

use rdb::{Dialect, FOOTER_BYTES, checksum, opcode, put_length, put_text, shown};

use super::connection::{Connection, Reply, malformed, refusal};
use super::snapshot::{read_part, unwritable};
use super::target::local_time_ms;
use crate::failure::{Result, permanent};
use crate::limits::{BUFFER_BYTES, PIPELINE_COMMANDS};
use crate::progress::{Ticker, counted, say, warn};

struct Scan<'a> {
    connection: &'a mut Connection,
    out: BufWriter<&'a File>,
    /// PEXPIRETIME came with Redis 7.0.
    has_dates: bool,
    dialect: Dialect,
}

pub(super) fn save(connection: &mut Connection, file: &File) -> Result<()> {
    let has_dates = connection.try_ask(&[b"PEXPIRETIME", b""])?.integer().is_some();
    let databases = connection.info("keyspace")?;
    let out = BufWriter::with_capacity(BUFFER_BYTES, file);
    let mut scan = Scan { connection, out, has_dates, dialect: Dialect::Redis };
    scan.write(b"REDIS0012")?;
    scan.libraries()?;
    for number in databases.iter().filter_map(|(name, _)| name.strip_prefix("db")?.parse().ok()) {
        scan.database(number)?;
    }
    // Zeros stand for no checksum.
    scan.write(&[opcode::END, 0, 0, 0, 0, 0, 0, 0, 0])?;
    scan.out.flush().map_err(unwritable)?;
    match scan.dialect {
        Dialect::Redis => Ok(()),
        Dialect::Valkey => file.write_all_at(b"VALKEY080", 0).map_err(unwritable),
    }
}

impl Scan<'_> {
    fn write(&mut self, bytes: &[u8]) -> Result<()> {
        self.out.write_all(bytes).map_err(unwritable)
    }

    fn libraries(&mut self) -> Result<()> {
        match self.connection.try_ask(&[b"FUNCTION", b"DUMP"])? {
            Reply::Text(dump) => self.write(&dump[..dump.len().saturating_sub(FOOTER_BYTES)]),
            Reply::Error(why) if self.has_dates => {
                warn(format!("{}: functions are not copied: {why}", self.connection.address));
                Ok(())
            }
            // Servers before 7.0 have none.
            _ => Ok(()),
        }
    }

    fn database(&mut self, number: u64) -> Result<()> {
        self.connection.ask(&[b"SELECT", number.to_string().as_bytes()])?;
        let mut record = vec![opcode::DATABASE];
        put_length(&mut record, number);
        self.write(&record)?;
        let (mut cursor, count) = (b"0".to_vec(), (PIPELINE_COMMANDS / 2).to_string());
        let (mut read, mut ticker) = (0, Ticker::start());
        loop {
            let step = self.connection.ask(&[b"SCAN", &cursor, b"COUNT", count.as_bytes()])?;
            let [next, keys] = step.list() else {
                return Err(self.connection.broken(&malformed()));
            };
            for key in keys.list() {
                let expiry: &[u8] = if self.has_dates { b"PEXPIRETIME" } else { b"PTTL" };
                self.connection.queue(&[expiry, key.text()]);
                self.connection.queue(&[b"DUMP", key.text()]);
            }
            self.connection.flush()?;
            for key in keys.list().iter().map(Reply::text) {
                self.key(key).map_err(|failure| failure.of(format!("key {}", shown(key))))?;
            }
            read += keys.list().len() as u64;
            if ticker.is_due() {
                say(format!("read {} of database {number}", counted(read, "key")));
            }
            cursor = next.text().to_vec();
            if cursor == b"0" {
                return Ok(());
            }
        }
    }

    /// Reads a key's expiry and payload. In a file, its name stands behind the payload's
    /// first byte.
    fn key(&mut self, name: &[u8]) -> Result<()> {
        let (expiry, header) = (self.connection.reply()?, self.connection.line()?);
        if let Reply::Error(why) = expiry {
            return Err(refusal(why));
        }
        let length =
            match header.split_at_checked(1).map(|(kind, it)| (kind, it, it.parse::<u64>())) {
                Some(("$", "-1", _)) => return Ok(()),
                Some(("$", _, Ok(length))) if length > FOOTER_BYTES as u64 => length,
                Some(("-", why, _)) => return Err(refusal(why.to_owned())),
                _ => return Err(self.connection.broken(&malformed())),
            };
        let [kind] = self.read()?;
        if kind == opcode::KEY_METADATA {
            return permanent("a module has attached metadata to it");
        }
        let mut record = Vec::new();
        if let Some(ms @ 0..) = expiry.integer() {
            let date_ms = if self.has_dates { ms } else { local_time_ms().saturating_add(ms) };
            record.push(opcode::EXPIRES_MS);
            record.extend(date_ms.to_le_bytes());
        }
        record.push(kind);
        put_text(&mut record, name);
        self.write(&record)?;
        let (mut sum, mut left) = (checksum(0, &[kind]), length - 1 - FOOTER_BYTES as u64);
        while left > 0 {
            left -= read_part(self.connection, left, &mut |part| {
                sum = checksum(sum, part);
                self.out.write_all(part)
            })?;
        }
        let (version, stated, _line_end) = (self.read()?, self.read()?, self.read::<2>()?);
        self.dialect = Dialect::of_version(u16::from_le_bytes(version));
        match checksum(sum, &version) == u64::from_le_bytes(stated) {
            true => Ok(()),
            false => permanent("the checksum of its DUMP is wrong"),
        }
    }

    fn read<const N: usize>(&mut self) -> Result<[u8; N]> {
        let mut bytes = [0; N];
        let read = self.connection.input.read_exact(&mut bytes);
        read.map(|()| bytes).map_err(|error| self.connection.broken(&error))
    }
}
