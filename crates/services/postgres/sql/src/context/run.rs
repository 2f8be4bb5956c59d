//! Run: the state of one execution of a plan.

use std::sync::Arc;

use sql_rows::Timestamp;
use sql_types::error::{Error, state};
use sql_types::value::data_type::DataType;
use sql_types::value::datum::{Datum, Row};

use super::grants::GrantLog;
use crate::bind::Variables;
use crate::execute::{Lists, Lookups, Members, Meter, RowSpool};
use crate::lazy::LazyMap;
use crate::plan::{CommonTable, Plan};
use crate::session::prepared::Prepared;

/// What belongs to one execution of a plan.
#[derive(Clone, Default)]
pub(crate) struct Run {
    pub(crate) parameters: Arc<[Datum]>,
    /// The statement, if it has no plan. A query within it uses its parameters.
    pub(crate) command: Option<Prepared>,
    /// What such a query can name instead, if the statement is one of a program.
    pub(crate) variables: Option<Arc<Variables>>,
    /// Rows of the queries around this one, the innermost last.
    pub(crate) outer: Vec<Row>,
    /// Those of each `Expr::Let` whose body is being computed. The innermost one's first is last.
    pub(crate) operands: Vec<Datum>,
    /// Rows of WITH queries, and of subqueries that give the same rows each time.
    pub(crate) results: LazyMap<usize, Arc<RowSpool>>,
    /// Recursive tables of WITH of which only the beginning is read, so none are kept.
    pub(crate) endless: LazyMap<usize, Arc<CommonTable>>,
    /// The rows of such subqueries, where others are looked for among them.
    pub(crate) members: LazyMap<usize, Arc<Members>>,
    /// What such subqueries give as `array(select …)`.
    pub(crate) arrays: LazyMap<usize, Datum>,
    /// What they give as a single value.
    pub(crate) scalars: LazyMap<usize, Datum>,
    /// The catalog tables that it has scanned whole, with their rows from the second scan on.
    pub(crate) system_rows: LazyMap<u32, Option<Arc<[Row]>>>,
    /// The last result of `pg_current_snapshot()`, with the timestamp that it was read at.
    pub(crate) open_ids: Option<(Timestamp, Datum)>,
    pub(crate) lists: Lists,
    pub(crate) lookups: Lookups,
    pub(crate) grants: GrantLog,
    pub(crate) meter: Meter,
    /// Its rows are fetched through a cursor, which may be closed early.
    pub(crate) is_cursor: bool,
    /// Parts of the statement write: no part sees that.
    pub(crate) sees_earlier: bool,
    /// It reads in a snapshot of its own, which the transaction's later writes do not change.
    pub(crate) is_detached: bool,
    /// Functions of users write, perhaps to tables that the statement reads. So it reads them
    /// before it calls the functions.
    pub(crate) collects_first: bool,
    /// The statement can come to a row a second time, so it remembers those that it writes.
    pub(crate) notes_written: bool,
    /// Descriptors that the plan was made from, until the statement depends on them.
    pub(crate) resolved: Option<Arc<[u32]>>,
}

impl Run {
    /// The simple protocol brings none.
    pub(crate) fn require_parameters(&self, plan: &Plan) -> Result<(), Error> {
        let given = self.parameters.len();
        if given < plan.parameters.len() {
            let message = format!("there is no parameter ${}", given + 1);
            return Err(Error::new(state::UNDEFINED_PARAMETER, message));
        }
        Ok(())
    }

    /// The types of the parameters of [`Self::command`].
    pub(crate) fn parameter_types(&self) -> Vec<DataType> {
        self.command.as_ref().map(|command| command.parameter_types().to_vec()).unwrap_or_default()
    }
}
