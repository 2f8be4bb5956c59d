//! PostgreSQL 18's grammar and Quorate's own statements: a lexer, a recursive-descent parser, the
//! syntax tree and its printer.
//!
//! Invariants: printing a tree and parsing the text gives an equal tree, unless its parentheses
//! make it too deep. No tree is higher than `limits::HEIGHT`, so every pass may be recursive.
//! Not here: what a name means (the binder in `sql`).

pub mod definition;
mod error;
pub mod keywords;
pub mod lexer;
pub mod limits;
mod parser;
mod printer;
pub mod session;
pub mod tree;
pub mod visit;

pub use error::{Error, Result, SyntaxError, position_of};
pub use parser::{Parser, parse, parse_expression, parse_query, parse_type};
pub use printer::{Parentheses, Printer, quote_name, quote_string};
