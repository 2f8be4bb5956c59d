//! Functions: calls in FROM are replaced by their queries, before anything else is planned.
//!
//! Not here: which functions allow that (`plpgsql::inlining`).

use std::sync::Arc;

use super::Planner;
use super::probes::unless_refused;
use crate::outcome::Result;
use crate::plan::{Expr, Node, ProgramCall};
use crate::plpgsql::inlining::query_of;

/// Numbers that are set aside for the results of one query: more than fit into a statement.
const IDS_PER_QUERY: usize = 1 << 28;

impl Planner<'_> {
    pub(super) fn inline_functions(&mut self, node: &mut Arc<Node>) -> Result<()> {
        if let Some(call) = only_call(node) {
            let last_id = self.last_id;
            self.last_id += IDS_PER_QUERY;
            // A mistake in the function is reported if it is called.
            let found = unless_refused(query_of(call, last_id, self.context))?.flatten();
            if let Some((query, inlined)) = found {
                inlined.enter(self.context)?;
                self.inlined.push(inlined);
                *node = query;
            }
        } else if node.contains(&|node| only_call(node).is_some()) {
            let mut inputs = Arc::make_mut(node).inputs_mut().into_iter();
            inputs.try_for_each(|(input, _)| self.inline_functions(input))?;
        }
        Ok(())
    }
}

fn only_call(node: &Node) -> Option<&ProgramCall> {
    let Node::FunctionScan { calls, widths, declared, ordinality: false } = node else {
        return None;
    };
    if declared.iter().any(Option::is_some) {
        return None;
    }
    let ([Expr::Program(call)], [width]) = (&calls[..], &widths[..]) else { return None };
    (*width == call.fields.as_ref().map_or(0, |fields| fields.len())).then_some(call)
}
