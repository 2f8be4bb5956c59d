//! `quorate import`: moves data in from PostgreSQL or Redis. `quorate export` moves it out.

use import::{postgres, redis};

use super::Failure;
use crate::arguments::{
    ExportOptions, ExportTask, ImportOptions, ImportTask, PostgresExport, PostgresImport,
    RedisImport,
};

pub(super) fn run(options: ImportOptions) -> Result<(), Failure> {
    match options.task {
        ImportTask::Postgres(options) => from_postgres(&options),
        ImportTask::Redis(options) => from_redis(&options),
    }
}

fn from_postgres(options: &PostgresImport) -> Result<(), Failure> {
    let import = postgres::Import::new(&options.old, &options.new, options.jobs.into());
    let import = import.map_err(Failure::Usage)?;
    let done = match options {
        PostgresImport { check: true, .. } => import.check(&options.skip),
        PostgresImport { no_checksums: true, .. } => {
            import.finish(postgres::Checksums::Skipped, &options.skip)
        }
        PostgresImport { finish: true, .. } => {
            import.finish(postgres::Checksums::Compared, &options.skip)
        }
        PostgresImport { abort: true, .. } => import.abort(),
        _ => import.run(&options.skip),
    };
    done.map_err(|failure| Failure::Failed(failure.to_string()))
}

pub(super) fn export(
    ExportOptions { task: ExportTask::Postgres(options) }: ExportOptions,
) -> Result<(), Failure> {
    let (servers, publisher) = ([&options.old[..], &options.new], options.publisher.as_deref());
    let export =
        postgres::Export::new(servers, publisher, options.jobs.into()).map_err(Failure::Usage)?;
    let done = match options {
        PostgresExport { check: true, .. } => export.check(),
        PostgresExport { no_checksums: true, .. } => {
            export.finish(postgres::Checksums::Skipped, &options.skip)
        }
        PostgresExport { finish: true, .. } => {
            export.finish(postgres::Checksums::Compared, &options.skip)
        }
        PostgresExport { abort: true, .. } => export.abort(),
        _ => export.run(),
    };
    done.map_err(|failure| Failure::Failed(failure.to_string()))
}

fn from_redis(options: &RedisImport) -> Result<(), Failure> {
    let choices = redis::Choices {
        only_checks: options.check,
        replaces: options.replace,
        skips_unsupported: options.skip_unsupported,
    };
    let import = redis::Import::new(&options.old, &options.new, choices).map_err(Failure::Usage)?;
    import.run().map_err(|failure| Failure::Failed(failure.to_string()))
}
