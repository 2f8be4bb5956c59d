//! Tells whether two texts of a query or an expression mean the same.
//!
//! Equal migrations leave different texts. After a rename, Quorate keeps the former names as
//! aliases. After a change of a column's type, each server keeps other casts. So the old server
//! reads both texts, in a transaction that is rolled back. Texts that it refuses differ.
//! Not here: the rest of each definition (`comparison`).

use super::Sessions;
use super::session::{Session, literal};
use crate::failure::{Failure, Result};

/// The parse tree of the view `parsed`, which refers to tables and columns by number. Without
/// positions in the text, the aliases of tables, and the names that a join takes from them. Those
/// of a subquery stay: they name the fields of its rows.
const TREE: &str = r"select regexp_replace(ev_action::text, ':(location|stmt_location|stmt_len) \S+'
    || '|:alias (<>|\{ALIAS ([^\\}]|\\.)*\}) :eref \{ALIAS ([^\\}]|\\.)*\} (?=:rtekind 0 )'
    || '|:alias <> :eref \{ALIAS ([^\\}]|\\.)*\} (?=:rtekind 2 )', '', 'g')
    from pg_rewrite where ev_class = 'pg_temp.parsed'::regclass";

/// The relations that the view `parsed` reads.
const SOURCES: &str = "select distinct d.refobjid::regclass from pg_rewrite r join pg_depend d \
    on d.classid = 'pg_rewrite'::regclass and d.objid = r.oid \
    where r.ev_class = 'pg_temp.parsed'::regclass and d.refclassid = 'pg_class'::regclass \
    and d.refobjid <> r.ev_class";

/// A default, a check, or a part of an index or a policy.
pub(super) struct Expression {
    pub(super) text: String,
    /// The table whose columns it reads, as it stands in a statement.
    pub(super) table: String,
    /// The type that its value is converted to, or empty.
    pub(super) data_type: String,
}

impl Expression {
    fn query(&self) -> String {
        let Expression { text, table, data_type } = self;
        let cast = if data_type.is_empty() { "" } else { "::" };
        format!("select ({text}){cast}{data_type} as value from only {table} where false")
    }

    /// A plan does not show every collation and subquery.
    fn is_shown_by_plan(&self) -> bool {
        let text = self.text.to_lowercase();
        !text.contains("collate") && !text.contains("select")
    }
}

/// Compares plans where it can, because the planner folds the casts of constants.
pub(super) fn same_expression(sessions: &mut Sessions, both: [&Expression; 2]) -> Result<bool> {
    let [old, new] = both.map(Expression::query);
    if !both.into_iter().all(Expression::is_shown_by_plan) {
        return same_query(sessions, &old, &new);
    }
    rolled_back(sessions, |sessions| {
        Ok(plan(&mut sessions.old, &old)? == plan(&mut sessions.old, &new)?)
    })
}

pub(super) fn same_query(sessions: &mut Sessions, old: &str, new: &str) -> Result<bool> {
    rolled_back(sessions, |sessions| {
        if tree(&mut sessions.old, old)? != tree(&mut sessions.old, new)? {
            return Ok(false);
        }
        // A list of aliases names columns by position, so both servers must have the same order.
        for [source] in sessions.old.rows(SOURCES)? {
            let columns = format!(
                "select attname from pg_attribute where attrelid = {}::regclass \
                and attnum > 0 and not attisdropped order by attnum",
                literal(&source)
            );
            if sessions.old.rows::<1>(&columns)? != sessions.new.rows::<1>(&columns)? {
                return Ok(false);
            }
        }
        Ok(true)
    })
}

fn rolled_back(
    sessions: &mut Sessions,
    compare: impl FnOnce(&mut Sessions) -> Result<bool>,
) -> Result<bool> {
    sessions.old.execute("begin")?;
    let is_same = match compare(sessions) {
        Err(Failure::Doubtful(_)) => false,
        outcome => outcome?,
    };
    sessions.old.execute("rollback").map(|_| is_same)
}

fn plan(old: &mut Session, query: &str) -> Result<Vec<[String; 1]>> {
    let mut lines = old.rows::<1>(&format!("explain (verbose, costs off) {query}"))?;
    // It is a hash of the query before the folding.
    lines.retain(|[line]| !line.starts_with("Query Identifier: "));
    Ok(lines)
}

/// The view is replaced, because up to PostgreSQL 15 its tree holds its own OID.
fn tree(old: &mut Session, query: &str) -> Result<String> {
    // The printed form has no needless casts.
    let printed: String = old.value(&format!(
        "create or replace temporary view parsed as {query}; \
        select pg_get_viewdef('pg_temp.parsed'::regclass)"
    ))?;
    old.value(&format!("create or replace temporary view parsed as {printed}; {TREE}"))
}
