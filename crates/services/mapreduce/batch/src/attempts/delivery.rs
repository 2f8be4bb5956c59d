//! Idempotent Receiver: writes lines to a table or topic exactly once.
//!
//! Each piece is one transaction, which also inserts a marker whose primary key names the piece. A
//! repetition finds the marker, or conflicts with the transaction that inserts it. Records leave
//! through the transactional outbox (`quorate.send`).

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use clients::sql_connection::{SqlConnection, SqlError, quoted};
use mapreduce_jobs::commit::Piece;
use mapreduce_jobs::location::{DEFAULT_DATABASE, Location};
use mapreduce_sorting::copy_text::bytea_arrays;
use mapreduce_sorting::pieces::read_piece;
use tokio::runtime::Handle;

use crate::cluster::{Cluster, with_retries};
use crate::error::permanent;
use crate::job_store::copy_part;

const MARKERS: &str = "public.quorate_batch_pieces";
const INSUFFICIENT_PRIVILEGE: &str = "42501";
/// A worker that stands still in a transaction would keep its marker locked against the next one.
const BEGIN: &str = "begin; set local idle_in_transaction_session_timeout = '10s'; \
                     set local statement_timeout = '30s'";

pub(crate) struct Delivery<'a> {
    cluster: &'a Cluster,
    runtime: &'a Handle,
    /// As the job's plan has them.
    tables: Option<&'a BTreeMap<String, u32>>,
    /// Invariant: it is in no transaction.
    idle: Option<SqlConnection>,
}

/// Checks that the user can write to a table or topic, and creates the table of markers. Returns
/// the oid of a table.
pub(crate) async fn prepare(cluster: &Cluster, output: &Location) -> io::Result<Option<u32>> {
    if matches!(output, Location::Files(_)) {
        return Ok(None);
    }
    let mut connection = cluster.database(database(output)).await?;
    connection.execute("begin").await?;
    let trial: &[u8] = if matches!(output, Location::Topic(_)) { b"key\tvalue\n" } else { b"" };
    write(&mut connection, output, trial).await?;
    connection.execute("rollback").await?;
    prepare_markers(&mut connection).await.map_err(|error| match error {
        SqlError::Refused { code, message } if code == INSUFFICIENT_PRIVILEGE => {
            let message = format!("{message}: jobs must be able to insert into {MARKERS}");
            SqlError::Refused { code, message }
        }
        other => other,
    })?;
    Ok(oid(&mut connection, output).await?)
}

/// Only the first job needs the privilege to create the table.
async fn prepare_markers(connection: &mut SqlConnection) -> Result<u64, SqlError> {
    let find = format!("select 1 where to_regclass('{MARKERS}') is not null");
    let statement = match connection.execute(&find).await? {
        0 => format!(
            "create table if not exists {MARKERS} (job text, part text, start bigint, \
             written timestamptz default now(), primary key (job, part, start))"
        ),
        _ => format!("insert into {MARKERS} select '', '', 0 where false"),
    };
    connection.execute(&statement).await
}

/// Returns the number of rows or records.
async fn write(
    connection: &mut SqlConnection,
    output: &Location,
    lines: &[u8],
) -> Result<u64, SqlError> {
    match output {
        Location::Table(table) => {
            let copy = format!("copy {} from stdin", quoted(&table.name));
            connection.copy(&copy, lines, &mut io::sink()).await
        }
        Location::Topic(topic) => connection.execute(&send(topic, lines)).await,
        Location::Files(_) => unreachable!("directories have no pieces"),
    }
}

/// `None`: the output is no table.
async fn oid(connection: &mut SqlConnection, output: &Location) -> Result<Option<u32>, SqlError> {
    let Location::Table(table) = output else { return Ok(None) };
    let (name, mut line) = (quoted(&table.name).replace('\'', "''"), Vec::new());
    let copy = format!("copy (select '{name}'::regclass::oid) to stdout");
    connection.copy(&copy, &[], &mut line).await?;
    let oid = String::from_utf8_lossy(&line).trim().parse();
    Ok(Some(oid.map_err(|_| permanent(format!("the server tells no oid of {output}")))?))
}

impl<'a> Delivery<'a> {
    pub(crate) fn new(
        cluster: &'a Cluster,
        runtime: &'a Handle,
        tables: Option<&'a BTreeMap<String, u32>>,
    ) -> Delivery<'a> {
        Delivery { cluster, runtime, tables, idle: None }
    }

    /// Returns the offset of the next piece.
    pub(crate) fn deliver(
        &mut self,
        job: &str,
        store: &Path,
        output: &Location,
        piece: Piece,
    ) -> io::Result<u64> {
        let Piece { part, offset } = piece;
        if offset == 0 {
            // Rows cannot be taken back, so the checksum is verified before the first one.
            copy_part(self.cluster.storage(), store, part, &mut io::sink())?;
        }
        let mut file = self.cluster.storage().open(&store.join(part.attempt.lines_file()))?;
        file.go_to(offset)?;
        let (lines, count) = read_piece(&mut file)?;
        if !lines.ends_with(b"\n") {
            return Err(permanent("a file of the store is shorter than it was"));
        }
        let key = format!("'{job}', '{}', {offset}", part.attempt);
        let marker = format!("insert into {MARKERS} values ({key}) on conflict do nothing");
        let transaction = Transaction { marker, output, lines: &lines, count };
        let runtime = self.runtime;
        let mut commit =
            || runtime.block_on(with_retries(async || self.commit(&transaction).await));
        match commit() {
            // The rows of a twin that has just committed may violate a constraint, too. The second
            // try finds its marker.
            Err(error) if error.kind() == io::ErrorKind::InvalidData => commit(),
            result => result,
        }?;
        Ok(offset + lines.len() as u64)
    }

    /// After an error the connection is dropped, and with it the transaction.
    async fn commit(&mut self, transaction: &Transaction<'_>) -> Result<(), SqlError> {
        let Transaction { marker, output, lines, count } = transaction;
        let mut connection = match self.idle.take() {
            Some(connection) => connection,
            None => self.cluster.database(database(output)).await?,
        };
        if connection.execute(&format!("{BEGIN}; {marker}")).await? == 1 {
            let rows = write(&mut connection, output, lines).await?;
            if rows != *count {
                let why = "a line is `\\.` or ends with a backslash, or a trigger skips rows";
                return Err(permanent(format!("{count} lines gave {rows} rows: {why}")).into());
            }
        }
        // The markers would stand for rows that went with an earlier table of this name.
        let planned = self.tables.and_then(|tables| tables.get(&output.to_string()));
        if oid(&mut connection, output).await? != planned.copied() {
            return Err(permanent(format!("{output} was replaced since the job began")).into());
        }
        connection.execute("commit").await?;
        self.idle = Some(connection);
        Ok(())
    }
}

struct Transaction<'a> {
    marker: String,
    output: &'a Location,
    lines: &'a [u8],
    count: u64,
}

fn database(output: &Location) -> &str {
    if let Location::Table(table) = output { &table.database } else { DEFAULT_DATABASE }
}

/// The statement that sends lines as records. Two arrays keep it at a few words.
fn send(topic: &str, lines: &[u8]) -> String {
    let (keys, values) = bytea_arrays(lines);
    format!(
        "select quorate.send('{topic}', k, v) \
         from unnest('{keys}'::bytea[], '{values}'::bytea[]) as record(k, v)"
    )
}
