//! Catalog: lets the work on groups (`table_tasks`) read what SQL stores about databases.

use table_tasks::DatabaseCatalog;

/// For [`table_tasks::Tables::with_databases`], and for repairs.
pub const DATABASES: DatabaseCatalog = DatabaseCatalog {
    numbers: sql::database_numbers,
    rows: sql::database_rows,
    tenant_keys: sql::tenant_keys,
    retention: sql::history_retention,
    slot_bytes: sql::slot_bytes,
};
