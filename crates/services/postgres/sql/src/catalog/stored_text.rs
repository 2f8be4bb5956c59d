//! Stored text: reads the SQL in descriptors, and answers what can be seen without binding it.
//!
//! Not here: how it is written and shown (`bind::definitions`).

mod callees;
mod markers;

use sql_syntax::lexer::{TokenKind, tokenize};
pub(crate) use sql_syntax::quote_string as quoted_literal;
use sql_syntax::tree::{Expr, ExprKind, Literal, Name, Query, Special, Statement};
use sql_syntax::visit::{Flow, Node, NodeMut};
use sql_syntax::{Parentheses, Parser, Printer, quote_name};
use sql_types::error::Error;

pub(crate) use self::callees::{append_callees, without_callees};

/// The height up to which a tree gets parentheses around each operator. Parsers limit their depth.
const ENCLOSED_HEIGHT: usize = 20;

pub(crate) fn expression(text: &str) -> Result<Expr, Error> {
    let mut expr = parsed(text, |parser| parser.expression())?;
    markers::remove(text, NodeMut::Expr(&mut expr));
    callees::restore(text, NodeMut::Expr(&mut expr));
    Ok(expr)
}

pub(crate) fn query(text: &str) -> Result<Query, Error> {
    let mut query = parsed(text, |parser| parser.query())?;
    markers::remove(text, NodeMut::Query(&mut query));
    callees::restore(text, NodeMut::Query(&mut query));
    Ok(query)
}

/// The body of a function. `None` if it has a statement that neither reads nor writes rows.
pub(crate) fn statements(text: &str) -> Result<Option<Vec<Query>>, Error> {
    let query = |statement| {
        let Statement::Query(mut query) = statement else { return None };
        callees::restore(text, NodeMut::Query(&mut query));
        Some(*query)
    };
    Ok(sql_syntax::parse(text)?.into_iter().map(query).collect())
}

fn parsed<T>(text: &str, rule: fn(&mut Parser<'_>) -> sql_syntax::Result<T>) -> Result<T, Error> {
    Ok(Parser::new(text, &tokenize(text)?).whole(rule)?)
}

/// The style, unless it would nest a long chain of operators too deeply to be read again.
pub(crate) fn within_limits(style: Parentheses, expr: &Expr) -> Parentheses {
    fn is_higher(node: Node<'_>, height: usize) -> bool {
        let mut found = height == 0;
        node.children(&mut |child| found = found || is_higher(child, height - 1));
        found
    }
    if is_higher(Node::Expr(expr), ENCLOSED_HEIGHT) { Parentheses::Few } else { style }
}

/// The default of a serial or identity column.
pub(crate) fn next_value(schema: &str, sequence: &str) -> String {
    // A temporary schema has another name in each session.
    let name = match schema.starts_with(super::TEMPORARY_SCHEMA) {
        true => quote_name(sequence).into_owned(),
        false => format!("{}.{}", quote_name(schema), quote_name(sequence)),
    };
    format!("nextval({}::regclass)", quoted_literal(&name))
}

/// The key of an index or a partitioned table as messages show it.
pub(crate) fn key_in_message(text: &str) -> String {
    let Ok(key) = expression(text) else { return text.to_owned() };
    let shown = Printer::new(Parentheses::Pretty).expression(&key);
    if looks_like_call(&key) { shown } else { format!("({shown})") }
}

/// Whether a text may hold a name, also within a string. That is much cheaper than its tree.
pub(crate) fn may_hold_name(text: &str, name: &str) -> bool {
    let (text, length) = (text.as_bytes(), name.len());
    let is_letter = |at: Option<usize>| text.get(at?).filter(|it| it.is_ascii_alphanumeric());
    let is_name = |(at, part): (usize, &[u8])| {
        part.eq_ignore_ascii_case(name.as_bytes())
            && is_letter(at.checked_sub(1)).or(is_letter(Some(at + length))).is_none()
    };
    let may_be_escaped = name.bytes().any(|byte| !byte.is_ascii() || b"\"'\\".contains(&byte));
    may_be_escaped || name.is_empty() || text.windows(length).enumerate().any(is_name)
}

/// Visits the nodes of an expression or a query until one is wanted.
pub(crate) fn has_node(text: &str, mut is_wanted: impl FnMut(Node<'_>) -> bool) -> bool {
    let mut visit = |node: Node<'_>| if is_wanted(node) { Flow::Stop } else { Flow::Descend };
    match query(text) {
        Ok(query) => Node::Query(&query).walk(&mut visit),
        Err(_) => expression(text).is_ok_and(|expr| Node::Expr(&expr).walk(&mut visit)),
    }
}

/// As [`has_node`], for expressions that have this name in them.
pub(crate) fn has_expression(
    text: &str,
    name: &str,
    mut is_wanted: impl FnMut(&ExprKind) -> bool,
) -> bool {
    may_hold_name(text, name)
        && has_node(text, |node| matches!(node, Node::Expr(expr) if is_wanted(&expr.kind)))
}

/// Whether a text calls a function with this name, in any schema.
pub(crate) fn has_call(text: &str, name: &str) -> bool {
    has_expression(text, name, |kind| matches!(kind, ExprKind::Call(it) if it.name.last() == name))
}

/// Whether an expression over a table uses a column.
pub(crate) fn mentions(text: &str, column: &str) -> bool {
    may_hold_name(text, column) && expression(text).is_ok_and(|expr| mentions_in(&expr, column))
}

pub(crate) fn mentions_in(expr: &Expr, column: &str) -> bool {
    Node::Expr(expr).walk(&mut |node| match node {
        Node::Expr(Expr { kind: ExprKind::Column(name), .. }) if name.last() == column => {
            Flow::Stop
        }
        _ => Flow::Descend,
    })
}

/// The function's name, if the text is one call.
pub(crate) fn called_name(text: &str) -> Option<String> {
    match expression(text).ok()?.kind {
        ExprKind::Call(call) => Some(call.name.last().to_owned()),
        ExprKind::Special { function, .. } => Some(function.name().to_owned()),
        ExprKind::Extract { .. } => Some("extract".to_owned()),
        _ => None,
    }
}

/// Whether a key needs no parentheses.
pub(crate) fn is_call(text: &str) -> bool {
    expression(text).is_ok_and(|key| looks_like_call(&key))
}

fn looks_like_call(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Special { function: Special::AtTimeZone | Special::Overlaps, .. } => false,
        ExprKind::Call(_) | ExprKind::Special { .. } | ExprKind::Extract { .. } => true,
        _ => false,
    }
}

/// Whether two expressions are equal, whichever releases have stored them.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    // Releases differ in the schemas and the casts of constants that they write.
    let plain = |text: &str| {
        let (mut expr, mut schemas) = (expression(text).ok()?, Vec::new());
        NodeMut::Expr(&mut expr).walk(&mut |mut node| {
            if let NodeMut::Expr(expr) = &mut node {
                remove_implied(expr);
            }
            if let Some(Name(parts)) = object_name(node) {
                schemas.push(parts.drain(..parts.len() - 1).next_back());
            }
            Flow::Descend
        });
        Some((expr, schemas))
    };
    one == other
        || plain(one).zip(plain(other)).is_some_and(|((one, first), (other, second))| {
            let mut schemas = first.iter().zip(&second);
            one == other
                && schemas.all(|(one, other)| one.is_none() || other.is_none() || one == other)
        })
}

/// Removes what the binder would find without being told.
fn remove_implied(expr: &mut Expr) {
    let is_null = |expr: &Expr| match &expr.kind {
        ExprKind::Cast { value, .. } => value.kind == ExprKind::Literal(Literal::Null),
        kind => *kind == ExprKind::Literal(Literal::Null),
    };
    match &mut expr.kind {
        ExprKind::Cast { value, to, .. }
            if to.modifiers.is_empty()
                && matches!(value.kind, ExprKind::Literal(Literal::String(_) | Literal::Null)) =>
        {
            expr.kind = value.kind.clone();
        }
        ExprKind::Case { otherwise, .. } => drop(otherwise.take_if(|result| is_null(result))),
        _ => {}
    }
}

fn object_name(node: NodeMut<'_>) -> Option<&mut Name> {
    match node {
        NodeMut::Type(name) => Some(&mut name.name),
        NodeMut::Expr(Expr { kind: ExprKind::Call(call), .. }) => Some(&mut call.name),
        _ => None,
    }
}

/// The text with `"C"` in the place of each collation.
pub(crate) fn in_byte_order(text: &str) -> String {
    let mut replace = |node: NodeMut<'_>| {
        if let NodeMut::Expr(Expr { kind: ExprKind::Collate { collation, .. }, .. }) = node {
            *collation = Name::new(&["C"]);
        }
        Flow::Descend
    };
    if !has_expression(text, "collate", |kind| matches!(kind, ExprKind::Collate { .. })) {
        return text.to_owned();
    }
    if let Ok(mut query) = query(text) {
        NodeMut::Query(&mut query).walk(&mut replace);
        return query.to_string();
    }
    let Ok(mut expr) = expression(text) else { return text.to_owned() };
    NodeMut::Expr(&mut expr).walk(&mut replace);
    Printer::new(within_limits(Parentheses::Full, &expr)).unenclosed(&expr)
}

/// A definition as a session reads it whose `standard_conforming_strings` is off.
pub(crate) fn with_escaped_strings(text: &str) -> String {
    let (mut result, mut copied) = (String::with_capacity(text.len()), 0);
    for token in tokenize(text).unwrap_or_default() {
        if token.kind == TokenKind::String && token.span.of(text).starts_with('\'') {
            result.push_str(&text[copied..token.span.start as usize]);
            result.push_str(&sql_types::functions::text::quoted(&token.text));
            copied = token.span.end as usize;
        }
    }
    result + &text[copied..]
}
