//! Compares the rows of tables at both servers, in any order: a table's checksum is the sum of the
//! hashes of its lines in COPY's text format. Generated columns are left out.

use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::catalog::Table;
use super::conninfo::Conninfo;
use super::session::Session;
use super::{Import, parallel};
use crate::failure::{Result, retrying};
use crate::progress::{counted, say};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Checksum {
    rows: u64,
    sum: u64,
}

/// Returns a sentence for each table that differs.
pub(super) fn differences(import: &Import, tables: &[Table]) -> Result<Vec<String>> {
    let both = tables.iter().flat_map(|table| [(table, &import.old), (table, &import.new)]);
    let (both, read) = (both.collect::<Vec<_>>(), AtomicU64::new(0));
    let all = counted(tables.len() as u64, "table");
    let sums = parallel::each(
        &both,
        2 * import.jobs,
        |(table, server), _| retrying(|_| checksum(table, server, &read)),
        |done| say(format!("compared {} of {all}: {} rows read", done / 2, read.load(Relaxed))),
    )?;
    let pairs = tables.iter().zip(sums.as_chunks().0);
    let differences = pairs.filter(|(_, [old, new])| old != new).map(|(table, [old, new])| {
        let (name, rows) = (&table.name, counted(old.rows, "row"));
        match old.rows == new.rows {
            true => format!("table {name}: the checksums of its {rows} differ"),
            false => format!("table {name}: the old server has {rows}, and Quorate {}", new.rows),
        }
    });
    let differences: Vec<String> = differences.collect();
    if differences.is_empty() {
        let rows = counted(sums.iter().step_by(2).map(|sum| sum.rows).sum(), "row");
        say(format!("the checksums agree: {all}, {rows}"));
    }
    Ok(differences)
}

fn checksum(table: &Table, server: &Conninfo, read: &AtomicU64) -> Result<Checksum> {
    let (mut checksum, sql) = (Checksum::default(), format!("copy {} to stdout", table.copied()));
    let copied = Session::open(server)?.run(&sql, &mut |message| {
        if message.kind == b'd' {
            checksum.add(&message.content);
            read.fetch_add(1, Relaxed);
        }
        Ok(())
    });
    copied.map(|()| checksum).map_err(|failure| failure.of(format!("table {}", table.name)))
}

impl Checksum {
    /// A server sends each row in a message of its own.
    fn add(&mut self, line: &[u8]) {
        let mut hasher = DefaultHasher::new();
        hasher.write(line);
        *self = Checksum { rows: self.rows + 1, sum: self.sum.wrapping_add(hasher.finish()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(lines: &[&str]) -> Checksum {
        let mut checksum = Checksum::default();
        lines.iter().for_each(|line| checksum.add(line.as_bytes()));
        checksum
    }

    #[test]
    fn order_does_not_count_but_repeated_rows_and_swapped_values_do() {
        assert_eq!(of(&["1\ta\n", "2\tb\n"]), of(&["2\tb\n", "1\ta\n"]));
        assert_ne!(of(&["1\ta\n", "2\tb\n"]), of(&["1\tb\n", "2\ta\n"]));
        assert_ne!(of(&["a\n", "a\n"]), of(&["b\n", "b\n"]));
    }
}
