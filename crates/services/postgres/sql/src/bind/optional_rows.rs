//! Optional rows: an outer join can lack a table's row, which differs from a row of only NULLs.
//!
//! Only a whole-row reference shows the difference. So a table that a query uses in that way gets
//! a *witness* below the join: a hidden column that is NULL exactly if the row is missing. A table
//! with a NOT NULL column needs none.

use std::sync::Arc;

use sql_syntax::tree::{self as ast, ExprKind, FromItem};
use sql_syntax::visit::{self, Flow};
use sql_types::value::data_type::DataType;

use super::Binder;
use super::from::Source;
use super::scope::ScopeColumn;
use crate::plan::{Expr, Node};

/// What a column tells about the row of its table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Presence {
    #[default]
    Certain,
    /// The row can be missing.
    Optional,
    Witness,
}

pub(super) fn witness(table: Option<&str>) -> ScopeColumn {
    let column = ScopeColumn::new(table, String::new(), DataType::BOOL, (0, 0));
    ScopeColumn { hidden: true, presence: Presence::Witness, ..column }
}

pub(super) fn make_optional(columns: &mut [ScopeColumn]) {
    let certain = columns.iter_mut().filter(|column| column.presence == Presence::Certain);
    certain.for_each(|column| column.presence = Presence::Optional);
}

/// The names that may stand for whole rows in a query with an outer join.
pub(super) fn whole_row_names(select: &ast::Select) -> Vec<String> {
    let mut names = Vec::new();
    if select.from.iter().any(has_outer_join) {
        let is_expanded = |expr| select.items.iter().any(|item| std::ptr::eq(&item.expr, expr));
        visit::Node::Select(select).walk(&mut |node| {
            let visit::Node::Expr(expr) = node else { return Flow::Descend };
            match &expr.kind {
                ExprKind::Column(name) if name.0.len() == 1 => names.push(name.last().to_owned()),
                ExprKind::Star(Some(name)) if !is_expanded(expr) => {
                    names.push(name.last().to_owned());
                }
                _ => {}
            }
            Flow::Descend
        });
    }
    names
}

fn has_outer_join(item: &FromItem) -> bool {
    visit::Node::From(item).walk(&mut |node| match node {
        visit::Node::From(FromItem::Join(join)) if join.kind != ast::JoinKind::Inner => Flow::Stop,
        visit::Node::From(FromItem::Join(_)) => Flow::Descend,
        _ => Flow::Skip,
    })
}

impl Binder<'_> {
    /// Prepares a side whose rows a join can lack.
    pub(super) fn with_witnesses(&self, mut side: Source) -> Source {
        let width = side.columns.len();
        for name in &self.calls.whole_row_names {
            let own = || side.columns.iter().filter(|it| it.table.as_ref() == Some(name));
            let needs_one =
                |it: &ScopeColumn| it.presence == Presence::Certain && self.can_be_null(it);
            if own().next().is_some() && own().all(needs_one) {
                let place = side.columns.len();
                side.columns.push(ScopeColumn { place, ..witness(Some(name)) });
            }
        }
        if side.columns.len() > width {
            let value = |at| if at < width { Expr::Column(at) } else { Expr::TRUE };
            let values = (0..side.columns.len()).map(value).collect();
            side.node = Node::Project { input: Arc::new(side.node), values };
        }
        side
    }

    fn can_be_null(&self, column: &ScopeColumn) -> bool {
        let (relation, number) = column.origin;
        let table = self.context.known_catalog.relation(relation).filter(|_| column.is_direct);
        let stored = table.zip(usize::try_from(number - 1).ok());
        !stored.and_then(|(table, at)| table.columns.get(at)).is_some_and(|it| it.not_null)
    }
}
