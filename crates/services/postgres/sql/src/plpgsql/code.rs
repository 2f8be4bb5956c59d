//! Code: a program as a flat list of instructions.
//!
//! Jumps take the place of blocks and loops, so that the interpreter needs no recursion for them.

use std::sync::Arc;

use sql_syntax::session::SessionStatement;
use sql_syntax::tree::Expr;
use sql_types::value::data_type::DataType;

use super::call_stack::{Places, Quote};
use crate::bind::{Preferred, Variable};
use crate::command::Command;
use crate::session::prepared::Prepared;

#[derive(Debug)]
pub(crate) struct Program {
    /// As a call stack shows it.
    pub(super) name: String,
    pub(super) code: Vec<Instruction>,
    pub(super) places: Places,
    pub(super) slots: Vec<Slot>,
    pub(super) types: Arc<[DataType]>,
    /// Slots of the arguments.
    pub(super) arguments: Arc<[usize]>,
    /// Slots of what the function returns by name.
    pub(super) outputs: Vec<usize>,
    /// Slots of `new` and `old`, once they have their type.
    pub(super) rows: &'static [usize],
    pub(super) preferred: Preferred,
    /// It is in SQL, where each call reads a literal such as `'now'` again. PL/pgSQL does not.
    pub(super) rereads_literals: bool,
    /// About what it takes in memory.
    pub(super) memory: usize,
}

impl Program {
    /// Gives `new` and `old` of a trigger the type of its table's rows.
    pub(super) fn settle_rows(&mut self, row_type: u32) {
        self.rows = &[NEW, OLD];
        self.rows.iter().for_each(|slot| self.slots[*slot].data_type = DataType::plain(row_type));
        self.types = self.slots.iter().map(|slot| slot.data_type).collect();
    }
}

/// Variables that every program has.
pub(super) const FOUND: usize = 0;
pub(super) const SQLSTATE: usize = 1;
pub(super) const SQLERRM: usize = 2;

/// Those that follow them in the function of a trigger.
pub(super) const NEW: usize = 3;
pub(super) const OLD: usize = 4;

/// See [`Instruction::Hold`].
pub(super) const HELD: &str = "value";

#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) name: Arc<str>,
    pub(super) data_type: DataType,
    pub(super) domain: Option<u32>,
    pub(super) is_constant: bool,
    pub(super) not_null: bool,
}

/// SQL that stands in a program: a statement, or an expression after a SELECT that is not written.
#[derive(Debug)]
pub(super) struct Sql {
    pub(super) prepared: Prepared,
    /// The expression, if that is all.
    pub(super) value: Option<Box<Expr>>,
    pub(super) quote: Quote,
    /// The variables that it can name.
    pub(super) names: Arc<[Variable]>,
}

impl Sql {
    pub(super) fn is_call(&self) -> bool {
        matches!(self.prepared.command, Command::Session(SessionStatement::Call(_)))
    }

    /// Whether it is an INSERT, UPDATE, DELETE or MERGE.
    pub(super) fn writes(&self) -> bool {
        matches!(&self.prepared.command, Command::Query(query) if query.body.is_write())
    }
}

#[derive(Debug)]
pub(super) enum Target {
    Variable(usize),
    /// A field of a record, or a field of that field, and so on.
    /// With subscripts, an element of that field.
    Field(usize, Vec<String>, Vec<Sql>),
    /// An element of an array.
    Element(usize, Vec<Sql>),
}

/// Where the values of a row go.
#[derive(Debug)]
pub(super) struct Destination {
    /// One record takes them all.
    pub(super) targets: Vec<Target>,
    /// There must be exactly one row.
    pub(super) strict: bool,
}

/// What runs when an error has one of these codes.
#[derive(Debug)]
pub(super) struct Handler {
    pub(super) conditions: Vec<Condition>,
    pub(super) at: usize,
}

#[derive(Debug)]
pub(super) enum Condition {
    /// All but cancellations and failed assertions.
    Others,
    /// A code, or a class if it ends with three zeros.
    Code(String),
}

/// How much is open at a place of the program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Heights {
    pub(super) loops: usize,
    pub(super) attempts: usize,
    pub(super) errors: usize,
}

/// A query whose text is known, or computed.
#[derive(Debug)]
pub(super) enum Source {
    Fixed(Sql),
    Computed { text: Sql, using: Vec<Sql> },
}

/// Which row of a cursor is wanted.
#[derive(Debug)]
pub(super) enum Step {
    First,
    Last,
    Absolute(Sql),
    /// From the last one on; -1 for backward.
    Relative(Option<Sql>, i64),
}

#[derive(Debug)]
pub(super) enum Instruction {
    /// Sets a variable that is declared without a value to NULL.
    Clear(usize),
    Assign {
        target: Target,
        value: Sql,
    },
    /// Makes a value the field [`HELD`] of a record.
    Hold {
        slot: usize,
        value: Sql,
    },
    Jump(usize),
    JumpUnless {
        condition: Sql,
        to: usize,
    },
    /// Leaves loops and blocks.
    Leave {
        heights: Heights,
        to: usize,
    },
    /// Begins to count.
    Range {
        from: Sql,
        to: Sql,
        step: Option<Sql>,
        reverse: bool,
    },
    /// Begins to go through rows. WHERE CURRENT OF reads the variable in the slot `position`.
    Rows {
        source: Source,
        position: Option<usize>,
    },
    /// Begins to go through an array, or through its parts with so many dimensions.
    Elements {
        array: Sql,
        slice: usize,
    },
    /// Takes the next value of the innermost loop, or ends it.
    Next {
        into: Destination,
        end: usize,
    },
    Run {
        source: Source,
        into: Option<Destination>,
    },
    /// Runs a query for its effects.
    Perform(Sql),
    /// A cursor over the rows of a query. The variable holds its name.
    Open {
        slot: usize,
        source: Source,
    },
    /// Without a destination, only moves.
    Fetch {
        slot: usize,
        step: Step,
        into: Option<Destination>,
    },
    Close(usize),
    Return(Option<Sql>),
    /// The first row of a query.
    ReturnRow(Sql),
    ReturnNext(Option<Sql>),
    ReturnQuery(Source),
    Raise(Raise),
    Assert {
        condition: Sql,
        message: Option<Sql>,
    },
    Diagnostics {
        stacked: bool,
        items: Vec<(Target, String)>,
    },
    /// Begins a block. Errors in it go to its handlers, which stand behind it.
    Attempt(Vec<Handler>),
    EndAttempt,
    EndHandler,
    /// No branch of a CASE has fitted.
    NoCase,
}

#[derive(Debug, Default)]
pub(super) struct Raise {
    pub(super) level: Level,
    /// With a `%` for each argument.
    pub(super) format: Option<String>,
    pub(super) arguments: Vec<Sql>,
    pub(super) code: Option<String>,
    /// The name of the code, which is the message unless there is another one.
    pub(super) condition: Option<String>,
    /// MESSAGE, DETAIL and others of USING.
    pub(super) options: Vec<(String, Sql)>,
    /// Only RAISE: the error at hand again.
    pub(super) again: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Level {
    Debug,
    Log,
    Info,
    Notice,
    Warning,
    #[default]
    Exception,
}
