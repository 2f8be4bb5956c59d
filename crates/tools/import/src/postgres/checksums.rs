//! Compares the rows of tables at both servers, in any order: a table's checksum is the sum of the
//! hashes of its lines in COPY's text format. Generated columns are left out.
//!
//! Rows are summed in buckets by their hash, so a second pass can find a row that differs with the
//! memory for one bucket.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use super::catalog::Table;
use super::conninfo::Conninfo;
use super::parallel;
use super::session::Session;
use crate::failure::{Result, retrying};
use crate::progress::{counted, say};

const BUCKETS: u64 = 256;

/// Rows of a table in which a differing one is still searched for: 100,000 in each bucket.
const SEARCHED_ROWS: u64 = 100_000 * BUCKETS;

/// Bytes of a row that a message shows.
const SHOWN_BYTES: usize = 200;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Checksum {
    rows: u64,
    /// By bucket.
    sums: BTreeMap<u64, u64>,
}

/// Returns the oid of each old table that differs, and a sentence.
pub(super) fn differences(
    servers: [&Conninfo; 2],
    jobs: usize,
    tables: &[Table],
) -> Result<Vec<(u32, String)>> {
    let both = tables.iter().flat_map(|table| servers.map(|server| (table, server)));
    let (both, read) = (both.collect::<Vec<_>>(), AtomicU64::new(0));
    let all = counted(tables.len() as u64, "table");
    let sums = parallel::each(
        &both,
        2 * jobs,
        |(table, server), _| retrying(|_| checksum(table, server, &read)),
        |done| say(format!("compared {} of {all}: {} rows read", done / 2, read.load(Relaxed))),
    )?;
    let pairs = tables.iter().zip(sums.as_chunks().0);
    let differences = pairs.filter(|(_, [old, new])| old != new).map(|(table, [old, new])| {
        let (name, rows) = (&table.name, counted(old.rows, "row"));
        let difference = match old.rows == new.rows {
            true => format!("table {name}: the checksums of its {rows} differ"),
            false => format!(
                "table {name}: {} has {rows}, and {} {}",
                servers[0].title, servers[1].title, new.rows
            ),
        };
        let Some(bucket) = old.searched_bucket(new) else { return Ok((table.oid, difference)) };
        Ok((table.oid, difference + &retrying(|_| example(servers, table, bucket))?))
    });
    let differences: Vec<_> = differences.collect::<Result<_>>()?;
    if differences.is_empty() {
        let rows = counted(sums.iter().step_by(2).map(|sum| sum.rows).sum(), "row");
        say(format!("the checksums agree: {all}, {rows}"));
    }
    Ok(differences)
}

fn checksum(table: &Table, server: &Conninfo, read: &AtomicU64) -> Result<Checksum> {
    let mut checksum = Checksum::default();
    each_line(table, server, &mut |line| {
        checksum.add(line);
        read.fetch_add(1, Relaxed);
    })?;
    Ok(checksum)
}

/// A clause that names the first row of the bucket which one server has more often than the other.
fn example([old, new]: [&Conninfo; 2], table: &Table, bucket: u64) -> Result<String> {
    let mut surplus = BTreeMap::<(Vec<u8>, u64), i64>::new();
    for (server, count) in [(old, 1), (new, -1)] {
        each_line(table, server, &mut |line| {
            let hash = hash(line);
            if hash % BUCKETS == bucket {
                let shown = line[..line.len().min(SHOWN_BYTES)].to_vec();
                *surplus.entry((shown, hash)).or_default() += count;
            }
        })?;
    }
    let first = surplus.into_iter().find(|(_, count)| *count != 0);
    Ok(first.map_or_else(String::new, |((line, _), count)| {
        let server = if count > 0 { new.title } else { old.title };
        let line = String::from_utf8_lossy(&line);
        format!("; {server} lacks the row that begins {:?}", line.trim_end_matches('\n'))
    }))
}

/// A server sends each row in a message of its own.
fn each_line(table: &Table, server: &Conninfo, take: &mut dyn FnMut(&[u8])) -> Result<()> {
    let sql = format!("copy {} to stdout", table.copied());
    let copied = Session::open(server)?.run(&sql, &mut |message| {
        if message.kind == b'd' {
            take(&message.content);
        }
        Ok(())
    });
    copied.map_err(|failure| failure.of(format!("table {}", table.name)))
}

fn hash(line: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(line);
    hasher.finish()
}

impl Checksum {
    fn add(&mut self, line: &[u8]) {
        let hash = hash(line);
        let sum = self.sums.entry(hash % BUCKETS).or_default();
        *sum = sum.wrapping_add(hash);
        self.rows += 1;
    }

    fn searched_bucket(&self, other: &Self) -> Option<u64> {
        let differs = |bucket: &u64| self.sums.get(bucket) != other.sums.get(bucket);
        (0..BUCKETS).find(differs).filter(|_| self.rows.max(other.rows) <= SEARCHED_ROWS)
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
    fn the_bucket_of_a_missing_row_is_searched_up_to_the_limit() {
        let (all, mut some) = (of(&["a\n", "b\n", "c\n"]), of(&["a\n", "c\n"]));
        some.rows = SEARCHED_ROWS;
        assert_eq!(some.searched_bucket(&all), Some(hash(b"b\n") % BUCKETS));
        some.rows += 1;
        assert_eq!(some.searched_bucket(&all), None);
    }

    #[test]
    fn order_does_not_count_but_repeated_rows_and_swapped_values_do() {
        assert_eq!(of(&["1\ta\n", "2\tb\n"]), of(&["2\tb\n", "1\ta\n"]));
        assert_ne!(of(&["1\ta\n", "2\tb\n"]), of(&["1\tb\n", "2\ta\n"]));
        assert_ne!(of(&["a\n", "a\n"]), of(&["b\n", "b\n"]));
    }
}
