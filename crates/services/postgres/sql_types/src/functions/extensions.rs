//! Functions of PostgreSQL's extensions.

pub mod armor;
pub mod citext;
pub mod hstore;
pub mod unaccent;
