//! Functions of PostgreSQL's extensions.

pub mod armor;
pub mod citext;
pub mod fuzzy_match;
pub mod hstore;
pub mod unaccent;
