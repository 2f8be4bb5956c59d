//! The syntax tree. Its nodes follow PostgreSQL's grammar; parentheses leave no node.
//!
//! Names, types, expressions and queries print as plain PostgreSQL through `Display`. `{}` writes
//! few parentheses; `Printer` has the styles in which PostgreSQL shows stored expressions.
//! Not here: the other statements (`definition`, `session`).

mod expression;
mod json;
mod name;
mod query;
mod write;

pub use expression::*;
pub use json::*;
pub use name::*;
pub use query::*;
pub use write::*;

use crate::definition::Definition;
use crate::session::SessionStatement;

#[derive(Clone, Debug)]
pub enum Statement {
    /// SELECT, VALUES, TABLE, INSERT, UPDATE, DELETE and MERGE.
    Query(Box<Query>),
    Definition(Box<Definition>),
    Session(Box<SessionStatement>),
}
