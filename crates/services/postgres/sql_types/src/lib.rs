//! PostgreSQL's types: values in memory, as text, in binary form, in rows and in keys.
//!
//! This is the ground floor of `sql`, and knows no statement, table or transaction. What values
//! need to know of users' types comes in through [`value::type_catalog::TypeCatalog`]. Work that a
//! client can make long counts against a [`work::Work`], and may end with a [`work::Stop`].
#![forbid(unsafe_code)]

pub mod collation;
pub mod cube;
pub mod error;
pub mod functions;
pub mod geometry;
pub mod identifier;
pub mod json_path;
pub mod limits;
pub mod ltree;
pub mod matcher;
pub mod search;
pub mod transaction_snapshot;
pub mod value;
pub mod vector;
mod whitespace;
pub mod work;
