//! Callees: which function each call in a stored text means, from feature level 8.
//!
//! A name alone cannot say that, because a later function can have the same name. So the text ends
//! with a comment such as `/*calls 7:16390 30:0*/`. Each entry has the byte at which a call's name
//! begins, and the OID of its function; 0 stands for one that is part of the server.
//!
//! A call that is not listed is resolved by its name.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;

use sql_syntax::tree::{Call, Callee, Expr, ExprKind};
use sql_syntax::visit::{Flow, Node, NodeMut};

const BEGIN: &str = " /*calls";
const END: &str = "*/";

/// The SQL of a stored text, and the entries of its comment.
fn split(text: &str) -> (&str, &str) {
    let found = text.strip_suffix(END).and_then(|rest| rest.rsplit_once(BEGIN));
    found.unwrap_or((text, ""))
}

/// A stored text as clients may see it.
pub(crate) fn without_callees(text: &str) -> &str {
    split(text).0
}

/// Gives the calls in a tree of `text` the functions that its comment lists.
pub(super) fn restore(text: &str, tree: NodeMut<'_>) {
    let entry = |entry: &str| {
        let (start, oid) = entry.split_once(':')?;
        Some((start.parse().ok()?, oid.parse().ok()?))
    };
    let listed: BTreeMap<u32, u32> = split(text).1.split(' ').filter_map(entry).collect();
    if listed.is_empty() {
        return;
    }
    tree.walk(&mut |node| {
        if let NodeMut::Expr(Expr { kind: ExprKind::Call(call), .. }) = node {
            call.callee = match call.name.span().location().and_then(|at| listed.get(&at)) {
                None => Callee::ByName,
                Some(0) => Callee::Builtin,
                Some(oid) => Callee::Routine(*oid),
            };
        }
        Flow::Descend
    });
}

/// Adds the comment to `text`, which was printed from `printed` and parses as `parsed`.
pub(crate) fn append_callees(text: &mut String, printed: &[Node<'_>], parsed: &[Node<'_>]) {
    let mut by_name: BTreeMap<&str, VecDeque<Callee>> = BTreeMap::new();
    for call in calls(printed) {
        by_name.entry(call.name.last()).or_default().push_back(call.callee);
    }
    let mut entries = String::new();
    for call in calls(parsed) {
        let oid = match by_name.get_mut(call.name.last()).and_then(VecDeque::pop_front) {
            None | Some(Callee::ByName) => continue,
            Some(Callee::Builtin) => 0,
            Some(Callee::Routine(oid)) => oid,
        };
        _ = write!(entries, " {}:{oid}", call.name.span().start);
    }
    if !entries.is_empty() {
        _ = write!(text, "{BEGIN}{entries}{END}");
    }
}

fn calls<'a>(trees: &[Node<'a>]) -> Vec<&'a Call> {
    let mut found = Vec::new();
    for tree in trees {
        tree.walk(&mut |node| {
            if let Node::Expr(Expr { kind: ExprKind::Call(call), .. }) = node {
                found.push(&**call);
            }
            Flow::Descend
        });
    }
    found
}
