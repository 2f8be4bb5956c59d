//! Divided Calls: runs a call that reads too much for one decision in several steps.
//!
//! Deleting keys reads their values, and those of a cache can be large together. Each step is as
//! atomic as any call, and other clients get their turn between two of them.

use crate::structure_group::{Failed, StructureGroup, wall_ms};
use node::NodeHandle;
use redis_commands::{Answer, Call, Ending, Program};

impl StructureGroup {
    /// Runs a call that was too large, if it can be divided.
    pub(crate) async fn run_divided(
        &self,
        node: &NodeHandle,
        call: &Call,
    ) -> Result<Ending, Failed> {
        let Some([first, last]) = call.halves() else { return Ok(Ending::TooLarge) };
        let (mut left, mut sum) = (vec![last, first], 0);
        while let Some(part) = left.pop() {
            let program = Program::encode(wall_ms(), &[], std::slice::from_ref(&part));
            match (self.run(node, false, program).await?, part.halves()) {
                (Ending::TooLarge, Some([first, last])) => left.extend([last, first]),
                (Ending::Done(answers), _) => match answers[..] {
                    [Answer::Integer(count)] => sum += count,
                    _ => return Ok(Ending::Done(answers)),
                },
                (ending, _) => return Ok(ending),
            }
        }
        Ok(Ending::Done(vec![Answer::Integer(sum)]))
    }
}
