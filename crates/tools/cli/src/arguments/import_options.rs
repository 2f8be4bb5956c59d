//! Options of `import` and `export`.

use clap::{Args, Subcommand};

/// Options of `import`.
#[derive(Debug, Args)]
pub struct ImportOptions {
    #[command(subcommand)]
    pub task: ImportTask,
}

/// What `import` reads.
#[derive(Debug, Subcommand)]
pub enum ImportTask {
    /// Copy a PostgreSQL database while it is in use, and follow its changes. Run the same command
    /// again to resume.
    Postgres(PostgresImport),
    /// Copy the keys and functions of RDB files, or of a running Redis or Valkey server or cluster,
    /// and compare them afterwards.
    Redis(RedisImport),
}

/// Options of `import postgres`.
#[derive(Debug, Args)]
pub struct PostgresImport {
    /// The database at PostgreSQL, as postgresql://USER@HOST:PORT/NAME or 'host=… dbname=…'. The
    /// password may come from PGPASSWORD or ~/.pgpass.
    pub old: String,
    /// An empty database at Quorate, in the same form. List several nodes to outlast the loss of
    /// one. The password may come from QUORATE_PASSWORD or ~/.pgpass.
    pub new: String,
    /// List everything that would stop the import, and change nothing.
    #[arg(long, group = "step")]
    pub check: bool,
    /// After the writers have stopped: apply the last changes, compare schemas and checksums, set
    /// sequences, and drop the replication slot.
    #[arg(long, group = "step")]
    pub finish: bool,
    /// Give up, and drop the replication slot.
    #[arg(long, group = "step")]
    pub abort: bool,
    /// Leave out an object and what depends on it, named as --check prints it, such as
    /// 'EXTENSION postgis'. Repeatable; it counts when the import begins. With --finish: accept
    /// that the object's definition differs.
    #[arg(long, value_name = "OBJECT", conflicts_with = "abort")]
    pub skip: Vec<String>,
    /// Finish without reading all rows at both servers.
    #[arg(long, requires = "finish", conflicts_with_all = ["check", "abort"])]
    pub no_checksums: bool,
    /// Tables that are copied or compared at the same time.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=32))]
    pub jobs: u8,
}

/// Options of `import redis`.
#[derive(Debug, Args)]
pub struct RedisImport {
    /// RDB files, or servers as redis://[[USER]:PASSWORD@]HOST:PORT[/DATABASE]; rediss:// uses
    /// TLS. One node stands for its whole cluster. The password may come from REDISCLI_AUTH.
    #[arg(required = true)]
    pub old: Vec<String>,
    /// Quorate's Redis or Redis Cluster port, as redis://[USER[:PASSWORD]@]HOST:PORT[,HOST:PORT…].
    /// With /DATABASE, all keys go there. The password may come from QUORATE_PASSWORD.
    pub new: String,
    /// List everything that would stop the import, and change nothing.
    #[arg(long)]
    pub check: bool,
    /// Import into databases that have keys, and overwrite those of the same name.
    #[arg(long)]
    pub replace: bool,
    /// Leave out what Quorate cannot store, such as keys of modules, and name each.
    #[arg(long)]
    pub skip_unsupported: bool,
}

/// Options of `export`.
#[derive(Debug, Args)]
pub struct ExportOptions {
    #[command(subcommand)]
    pub task: ExportTask,
}

/// What `export` writes.
#[derive(Debug, Subcommand)]
pub enum ExportTask {
    /// Copy a database to PostgreSQL while it is in use, and have PostgreSQL follow its changes.
    /// Run the same command again to resume, or to add new tables.
    Postgres(PostgresExport),
}

/// Options of `export postgres`.
#[derive(Debug, Args)]
pub struct PostgresExport {
    /// The database at Quorate, as postgresql://USER@HOST:PORT/NAME or 'host=… dbname=…'. List
    /// several nodes to outlast the loss of one. The password may come from QUORATE_PASSWORD or
    /// ~/.pgpass.
    pub old: String,
    /// An empty database at PostgreSQL 15 or later, in the same form. The password may come from
    /// PGPASSWORD or ~/.pgpass.
    pub new: String,
    /// List everything that would stop the export, and change nothing.
    #[arg(long, group = "step")]
    pub check: bool,
    /// After the writers have stopped: wait for the last changes, compare schemas and checksums,
    /// copy sequences and large objects, and drop the subscription and its slot.
    #[arg(long, group = "step")]
    pub finish: bool,
    /// Give up, and drop the subscription and its slot.
    #[arg(long, group = "step")]
    pub abort: bool,
    /// The connection string with which PostgreSQL reaches Quorate, if it differs from OLD.
    #[arg(long, value_name = "CONNINFO", conflicts_with_all = ["finish", "abort"])]
    pub publisher: Option<String>,
    /// Accept that an object differs, named as --finish prints it. Repeatable.
    #[arg(long, value_name = "OBJECT", requires = "finish")]
    #[arg(conflicts_with_all = ["check", "abort"])]
    pub skip: Vec<String>,
    /// Finish without reading all rows at both servers.
    #[arg(long, requires = "finish", conflicts_with_all = ["check", "abort"])]
    pub no_checksums: bool,
    /// Tables that are compared at the same time.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=32))]
    pub jobs: u8,
}
