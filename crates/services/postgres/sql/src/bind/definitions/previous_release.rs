//! What earlier releases can read. Until feature level 7 is finalized, nodes of 0.6.0 may run on
//! the same catalog, and they parse stored text with a parser that lacks parts of the grammar.

use sql_syntax::lexer::tokenize;
use sql_syntax::tree::{
    Expr, ExprKind, FromItem, GroupItem, Query, QueryBody, Special, Step, TableFunction, Test,
};
use sql_syntax::visit::{Flow, Node};
use sql_types::error::{Error, state};

use super::Site;
use crate::bind::Binder;
use crate::bind::function_call::json_function;
use crate::context::{Context, require_level};
use crate::outcome::Result;

/// From this level on, all nodes read the whole grammar.
const GRAMMAR_LEVEL: u32 = 7;

/// The parentheses that it reads, one within the other.
const NESTING: usize = 39;

/// Functions that it lacks, and that defaults, checks and views are likely to call.
const NEW_FUNCTIONS: [&str; 5] =
    ["current_query", "uuid_extract_timestamp", "uuid_extract_version", "uuidv4", "uuidv7"];

/// Names that it takes for keywords. Stored text has them in quotes.
pub(super) const QUOTED_WORDS: &[&str] = &[
    "anti",
    "asof",
    "connect",
    "cube",
    "format",
    "global",
    "match_condition",
    "match_recognize",
    "open",
    "output",
    "partition",
    "pivot",
    "prewhere",
    "qualify",
    "recursive",
    "rollup",
    "rows",
    "semi",
    "set",
    "settings",
    "top",
    "unnest",
    "unpivot",
];

/// From this level on, all nodes bind the clauses of PostgreSQL 17 and 18, SEARCH and CYCLE.
const CLAUSES_LEVEL: u32 = 8;

impl Binder<'_> {
    /// Rejects a part of a new definition that release 0.7.0 could not bind.
    pub(in crate::bind) fn require_storable(&mut self, what: &str) -> Result<()> {
        if !self.takes_notes() || !self.is_new_definition {
            return Ok(());
        }
        require_level(self.context, CLAUSES_LEVEL, &format!("{what} in a stored definition"))
    }
}

/// `tree` is that of `text`.
pub(super) fn require_readable(
    context: &mut Context,
    site: Site<'_>,
    tree: Node<'_>,
    text: &str,
) -> Result<()> {
    if context.transaction()?.feature_level() >= GRAMMAR_LEVEL {
        return Ok(());
    }
    let mut found = (nesting(text) > NESTING).then_some("such deep nesting");
    tree.walk(&mut |node| {
        found = found.or_else(|| unreadable(node)).or_else(|| match site {
            Site::View | Site::Policy(_) | Site::Body(_) => None,
            _ => unreadable_outside_queries(node),
        });
        if found.is_some() { Flow::Stop } else { Flow::Descend }
    });
    let Some(what) = found else { return Ok(()) };
    let message = format!("{what} in a stored definition needs feature level {GRAMMAR_LEVEL}");
    let error = Error::new(state::FEATURE_NOT_SUPPORTED, message);
    Err(error.hint("Upgrade all nodes, and then finalize the upgrade.").into())
}

fn nesting(text: &str) -> usize {
    let (mut depth, mut deepest) = (0_usize, 0);
    for token in tokenize(text).unwrap_or_default() {
        match token.word() {
            "(" | "[" => depth += 1,
            ")" | "]" => depth = depth.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    deepest
}

fn unreadable(node: Node<'_>) -> Option<&'static str> {
    let is_nested = |item: &GroupItem| !matches!(item, GroupItem::Expr(_) | GroupItem::Empty);
    let nests =
        |item: &GroupItem| matches!(item, GroupItem::Sets(all) if all.iter().any(is_nested));
    let is_computed = |limit: &Expr| !matches!(limit.kind, ExprKind::Literal(_));
    Some(match node {
        Node::Select(select) if select.group_distinct => "GROUP BY DISTINCT",
        Node::Select(select) if select.group_by.iter().any(nests) => "nesting of grouping sets",
        Node::Query(query) if query.locks.iter().any(|lock| lock.of.len() > 1) => {
            "a locking clause with several tables"
        }
        Node::Query(query)
            if query.with_ties && query.limit.as_deref().is_some_and(is_computed) =>
        {
            "an expression in FETCH FIRST"
        }
        Node::From(FromItem::Functions { functions, ordinality, alias, .. }) => {
            let names_columns = alias.as_ref().is_some_and(|alias| !alias.columns.is_empty());
            let is_rows_from = functions.len() > 1 || *ordinality || names_columns;
            return functions.iter().find_map(|one| unreadable_in_from(one, is_rows_from));
        }
        Node::Type(name) if name.name.builtin() == Some("pg_lsn") => "pg_lsn",
        Node::Expr(expr) => match &expr.kind {
            ExprKind::Subquery(query) | ExprKind::QuantifiedQuery { query, .. }
                if !begins_with_select(query) =>
            {
                "a subquery that begins with VALUES or a parenthesis"
            }
            ExprKind::Special { function: Special::AtTimeZone, arguments }
                if arguments.len() == 1 =>
            {
                "AT LOCAL"
            }
            ExprKind::Is { test: Test::Json { .. }, .. } => "IS JSON",
            ExprKind::Call(call) if json_function(call).is_some() => "SQL/JSON",
            ExprKind::Call(call) if call.name.last() == "unaccent" && call.arguments.len() == 2 => {
                "the dictionary of unaccent"
            }
            // Stored text names the functions of users with their schemas.
            ExprKind::Call(call) => {
                return NEW_FUNCTIONS.into_iter().find(|it| call.name.builtin() == Some(it));
            }
            _ => return None,
        },
        _ => return None,
    })
}

fn begins_with_select(query: &Query) -> bool {
    match query.body {
        QueryBody::Select(_) => true,
        _ => query.with.is_some() || query.to_string().starts_with("SELECT"),
    }
}

fn unreadable_in_from(function: &TableFunction, is_rows_from: bool) -> Option<&'static str> {
    use Special::{Coalesce, Greatest, Least, NullIf};
    match &function.call.kind {
        _ if is_rows_from && !function.columns.is_empty() => Some("ROWS FROM with a column list"),
        _ if function.columns.iter().any(|column| column.collation.is_some()) => {
            Some("COLLATE in a column definition list")
        }
        ExprKind::Call(_)
        | ExprKind::Special { function: Coalesce | Greatest | Least | NullIf, .. } => None,
        _ => Some("this function in FROM"),
    }
}

/// It reads the text of a view or policy with further rules.
fn unreadable_outside_queries(node: Node<'_>) -> Option<&'static str> {
    let Node::Expr(expr) = node else { return None };
    match &expr.kind {
        ExprKind::Call(call) if call.variadic => Some("VARIADIC"),
        ExprKind::Indirection { steps, .. } if steps.contains(&Step::AllFields) => Some("(row).*"),
        ExprKind::Special { function: Special::CollationFor, .. } => Some("COLLATION FOR"),
        _ => None,
    }
}
