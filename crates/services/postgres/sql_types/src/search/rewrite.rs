//! `ts_rewrite`: replaces a part of a query with another query.
//!
//! The operands of `&` and `|` match in any order, and among further ones.

use super::query::{Link, Node, Operator};
use crate::work::{Result, Work};

/// Without a substitute, the target is removed. `None` if nothing is left.
pub fn rewrite(
    query: Node,
    target: Node,
    substitute: Option<&Node>,
    work: &mut Work,
) -> Result<Option<Node>> {
    let substitute = substitute.unwrap_or(&Node::StopWord);
    Ok(replaced(flattened(query), &flattened(target), substitute, work)?.without_stop_words())
}

/// Makes one chain of `a & (b & c)`.
fn flattened(node: Node) -> Node {
    match node {
        Node::Not(inner) => Node::Not(Box::new(flattened(*inner))),
        Node::Chain(operator, links) => {
            let parts = |Link { distance, node }| match flattened(node) {
                Node::Chain(inner, links) if inner == operator && inner != Operator::Phrase => {
                    links
                }
                node => vec![Link { distance, node }],
            };
            Node::Chain(operator, links.into_iter().flat_map(parts).collect())
        }
        leaf => leaf,
    }
}

fn is_same(one: &Node, other: &Node, work: &mut Work) -> Result<bool> {
    work.charge(1)?;
    Ok(match (one, other) {
        (Node::Lexeme(one), Node::Lexeme(other)) => one.text == other.text,
        (Node::Not(one), Node::Not(other)) => is_same(one, other, work)?,
        _ => remainder(one, other, work)?.is_some_and(|rest| rest.is_empty()),
    })
}

/// The further operands of a chain that has all those of the target. A phrase must begin with them.
fn remainder<'a>(node: &'a Node, target: &Node, work: &mut Work) -> Result<Option<Vec<&'a Link>>> {
    let (operator, links, wanted) = match (node, target) {
        (Node::Chain(one, links), Node::Chain(other, wanted)) if one == other => {
            (one, links, wanted)
        }
        _ => return Ok(None),
    };
    let reach = if *operator == Operator::Phrase { 1 } else { links.len() };
    let mut rest: Vec<&Link> = links.iter().collect();
    'wanted: for link in wanted {
        work.charge(rest.len() / 64)?;
        for at in 0..rest.len().min(reach) {
            if rest[at].distance == link.distance && is_same(&rest[at].node, &link.node, work)? {
                rest.remove(at);
                continue 'wanted;
            }
        }
        return Ok(None);
    }
    Ok(Some(rest))
}

fn replaced(node: Node, target: &Node, substitute: &Node, work: &mut Work) -> Result<Node> {
    if is_same(&node, target, work)? {
        work.charge(substitute.count())?;
        return Ok(substitute.clone());
    }
    let rest = remainder(&node, target, work)?.map(|rest| rest.into_iter().cloned().collect());
    Ok(match node {
        Node::Not(inner) => Node::Not(Box::new(replaced(*inner, target, substitute, work)?)),
        Node::Chain(operator, links) => {
            let mut result = Vec::new();
            if rest.is_some() {
                work.charge(substitute.count())?;
                result.push(Link { distance: 0, node: substitute.clone() });
            }
            for Link { distance, node } in rest.unwrap_or(links) {
                result.push(Link { distance, node: replaced(node, target, substitute, work)? });
            }
            Node::Chain(operator, result)
        }
        leaf => leaf,
    })
}
