//! Markers: what releases up to 0.6 stored for syntax that their parser could not read.
//!
//! Each marker is valid SQL with another meaning, so it is replaced in the tree:
//!
//! | Stored | Meant |
//! |---|---|
//! | `f("VARIADIC" => a)` | `f(VARIADIC a)` |
//! | `(r)."*"` | `(r).*` |
//! | `BETWEEN "between symmetric"(a) AND b` | `BETWEEN SYMMETRIC a AND b` |
//! | `"rows from"(f(), g())` | `ROWS FROM (f(), g())` |
//! | `OVER (ORDER BY "exclude ties" ROWS …)` | `OVER (ROWS … EXCLUDE TIES)` |
//! | `FOR SHARE FOR SHARE`, `FOR UPDATE FOR UPDATE` | `FOR KEY SHARE`, `FOR NO KEY UPDATE` |
//! | `COLLATE "en_US"` without a schema | `COLLATE "C"`: they ordered it by bytes |

use sql_syntax::tree::{
    Call, Expr, ExprKind, FrameExclusion, FromItem, LockStrength, LockWait, Name, Over, RowLock,
    Step, TableFunction, Window,
};
use sql_syntax::visit::{Flow, NodeMut};

use crate::catalog::collations::was_byte_order;

/// `tree` is that of `text`.
pub(super) fn remove(text: &str, tree: NodeMut<'_>) {
    if !(text.contains('"') || text.contains(" FOR ") || text.contains(" COLLATE ")) {
        return;
    }
    tree.walk(&mut |node| {
        match node {
            NodeMut::Expr(expr) => in_expression(expr),
            NodeMut::From(FromItem::Functions { functions, .. }) => rows_from(functions),
            NodeMut::Query(query) => key_locks(&mut query.locks),
            NodeMut::Select(select) => {
                select.windows.iter_mut().for_each(|named| exclusion(&mut named.window));
            }
            _ => {}
        }
        Flow::Descend
    });
}

fn in_expression(expr: &mut Expr) {
    match &mut expr.kind {
        ExprKind::Call(call) => {
            if let Some(last) = call.arguments.last_mut() {
                call.variadic |= last.name.take_if(|name| name.value == "VARIADIC").is_some();
            }
            if let Some(Over::Window(window)) = &mut call.over {
                exclusion(window);
            }
        }
        ExprKind::Indirection { steps, .. } => {
            let is_all = |step: &&mut Step| matches!(step, Step::Field(name) if name.value == "*");
            if let Some(last) = steps.last_mut().filter(is_all) {
                *last = Step::AllFields;
            }
        }
        ExprKind::Between { low, symmetric, .. } => {
            if let Some(only) = marker(low, "between symmetric").and_then(|it| it.arguments.pop()) {
                (**low, *symmetric) = (only.value, true);
            }
        }
        ExprKind::Collate { collation, .. }
            if collation.0.len() == 1 && was_byte_order(collation.last()) =>
        {
            *collation = Name::new(&["C"]);
        }
        _ => {}
    }
}

fn marker<'a>(expr: &'a mut Expr, name: &str) -> Option<&'a mut Call> {
    match &mut expr.kind {
        ExprKind::Call(call) if call.name.parts() == [name] => Some(call),
        _ => None,
    }
}

fn rows_from(functions: &mut Vec<TableFunction>) {
    if let [only] = &mut functions[..]
        && let Some(call) = marker(&mut only.call, "rows from")
    {
        let calls = std::mem::take(&mut call.arguments).into_iter();
        *functions =
            calls.map(|it| TableFunction { call: it.value, columns: Vec::new() }).collect();
    }
}

fn exclusion(window: &mut Window) {
    let Some((frame, key)) = window.frame.as_mut().zip(window.order_by.last()) else { return };
    let ExprKind::Column(name) = &key.expr.kind else { return };
    frame.exclusion = match name.parts()[..] {
        ["exclude current"] => FrameExclusion::CurrentRow,
        ["exclude group"] => FrameExclusion::Group,
        ["exclude ties"] => FrameExclusion::Ties,
        ["exclude nothing"] => FrameExclusion::NoOthers,
        _ => return,
    };
    window.order_by.pop();
}

fn key_locks(locks: &mut Vec<RowLock>) {
    locks.dedup_by(|second, first| {
        let weaker = match (first.strength, second.strength) {
            _ if !first.of.is_empty() || first.wait != LockWait::Wait => return false,
            (LockStrength::Share, LockStrength::Share) => LockStrength::KeyShare,
            (LockStrength::Update, LockStrength::Update) => LockStrength::NoKeyUpdate,
            _ => return false,
        };
        *first = RowLock { strength: weaker, ..second.clone() };
        true
    });
}
