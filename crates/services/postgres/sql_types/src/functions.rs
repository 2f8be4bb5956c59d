//! Functions of values: their result follows from their arguments and a few settings.
//!
//! Not here: functions that need the session or the catalog, and which function a call means
//! (`sql`).

pub mod aggregate;
pub mod array;
pub mod bits;
mod buffer;
pub mod bytes;
pub mod extensions;
pub mod format;
pub mod json;
pub mod json_change;
pub mod json_path;
pub mod json_record;
pub mod math;
pub mod network;
pub mod normalization;
mod number_format;
pub mod numeric;
pub mod operator;
pub mod padded;
pub mod part;
pub mod pattern;
mod percentile;
pub mod range;
mod regression;
pub mod series;
pub mod set;
pub mod text;
pub mod time;
pub mod trigonometry;

use std::sync::Arc;

use crate::error::{Error, SqlState};
use crate::value::data_type::{DataType, oid};
use crate::value::datum::Datum;
use crate::value::text_form::Forms;
use crate::work::{Result, Work};

pub type Body = fn(&mut CallContext<'_>, &[Datum], &Signature) -> Result<Datum>;

/// All that such a function knows of the statement that calls it.
pub struct CallContext<'a> {
    pub work: &'a mut Work,
    /// With the settings for dates and times, and the beginning of the transaction.
    pub forms: Forms<'a>,
}

impl CallContext<'_> {
    /// Must be called for each step of which a client can ask for many.
    pub fn charge(&mut self, units: usize) -> Result<()> {
        self.work.charge(units)
    }

    /// The same for code that knows no context.
    pub fn meter(&mut self) -> impl FnMut(usize) -> Result<()> {
        |units| self.work.charge(units)
    }
}

/// The types with which a function is called.
#[derive(Clone, Debug, PartialEq)]
pub struct Signature {
    pub arguments: Vec<DataType>,
    pub result: DataType,
    /// Whether the last argument is a list of arguments.
    pub spreads: bool,
}

/// What can be called by name. `sql` has functions with a body of its own.
#[derive(Debug)]
pub struct Function<B = Body> {
    pub name: &'static str,
    /// `ANYELEMENT`, `ANYARRAY` and `ANY` stand for types that the call brings.
    pub arguments: &'static [u32],
    pub result: u32,
    pub body: B,
    strict: bool,
    volatility: Volatility,
    /// The last argument may come any number of times, but once at least.
    variadic: bool,
    /// Returns an array whose elements are rows.
    pub returns_set: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Volatility {
    Immutable,
    /// The same within a statement.
    Stable,
    /// Has effects, or another result each time.
    Volatile,
}

/// A function that returns NULL for NULL, and always the same for the same arguments.
pub const fn function(
    name: &'static str,
    arguments: &'static [u32],
    result: u32,
    body: Body,
) -> Function {
    Function::new(name, arguments, result, body)
}

impl<B> Function<B> {
    /// See [`function`].
    pub const fn new(name: &'static str, arguments: &'static [u32], result: u32, body: B) -> Self {
        let (volatility, variadic, returns_set) = (Volatility::Immutable, false, false);
        Self { name, arguments, result, body, strict: true, volatility, variadic, returns_set }
    }

    /// The same function with another body.
    pub fn with_body<C>(&self, body: C) -> Function<C> {
        let Self { name, arguments, result, strict, volatility, variadic, returns_set, .. } = *self;
        Function { name, arguments, result, body, strict, volatility, variadic, returns_set }
    }

    /// The body sees NULL.
    pub const fn lenient(mut self) -> Self {
        self.strict = false;
        self
    }

    pub const fn stable(mut self) -> Self {
        self.volatility = Volatility::Stable;
        self
    }

    pub const fn volatile(mut self) -> Self {
        self.volatility = Volatility::Volatile;
        self
    }

    pub const fn variadic(mut self) -> Self {
        self.variadic = true;
        self
    }

    pub const fn set(mut self) -> Self {
        self.returns_set = true;
        self
    }

    pub fn is_variadic(&self) -> bool {
        self.variadic
    }

    pub fn is_strict(&self) -> bool {
        self.strict
    }

    pub fn is_immutable(&self) -> bool {
        self.volatility == Volatility::Immutable
    }

    pub fn is_volatile(&self) -> bool {
        self.volatility == Volatility::Volatile
    }

    /// Whether it takes values of any type and returns their text, perhaps within a document.
    pub fn writes_any_type(&self) -> bool {
        let is_open =
            |kind| matches!(kind, oid::ANY | oid::ANYELEMENT | oid::ANYARRAY | oid::RECORD);
        matches!(self.result, oid::TEXT | oid::JSON | oid::JSONB | oid::HSTORE)
            && self.arguments.iter().copied().any(is_open)
            && !self.is_volatile()
    }

    /// The type that it takes at this position.
    pub fn argument(&self, position: usize) -> Option<u32> {
        match self.arguments.get(position) {
            None if self.variadic => self.arguments.last().copied(),
            found => found.copied(),
        }
    }

    /// Whether it takes so many arguments.
    pub fn takes(&self, count: usize) -> bool {
        count == self.arguments.len() || (self.variadic && count + 1 >= self.arguments.len())
    }
}

/// Fields of a record with these names and types.
pub fn fields(fields: &[(&str, u32)]) -> Arc<[(String, DataType)]> {
    fields.iter().map(|(name, kind)| ((*name).to_owned(), DataType::plain(*kind))).collect()
}

/// Returns early with an error.
pub fn refuse<T>(code: SqlState, message: impl Into<String>) -> Result<T> {
    Err(Error::new(code, message).into())
}
