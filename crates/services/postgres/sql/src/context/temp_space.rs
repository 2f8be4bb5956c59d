//! Where a statement puts what exceeds its memory.

use transactions::spill::TempSpace;

use super::Context;
use crate::outcome::Result;

impl Context {
    /// For a statement that is about to spill. It first leaves a thread that others wait for.
    pub(crate) fn temp_space(&self) -> Result<TempSpace> {
        self.work.give_way()?;
        Ok(TempSpace { limit: self.settings.temp_file_limit, ..self.temp_space.clone() })
    }
}
