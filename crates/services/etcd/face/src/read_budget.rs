//! What a read takes while it collects its answer, as a part of the memory that clients share. Not
//! here: the answer itself, which counts once it is encoded (`large_reply`).

use memory::{Pool, Share, Shortage};
use std::cell::{Cell, RefCell};
use std::sync::Arc;

/// Ends with the read.
pub(super) struct ReadBudget {
    share: RefCell<Share>,
    shortage: Cell<Option<Shortage>>,
}

impl ReadBudget {
    pub(super) fn new(memory: &Arc<Pool>) -> ReadBudget {
        let share = RefCell::new(Share::new(Arc::clone(memory)));
        ReadBudget { share, shortage: Cell::new(None) }
    }

    /// Whether the read may take this many bytes in all.
    pub(super) fn grants(&self, bytes: usize) -> bool {
        let refused = self.share.borrow_mut().resize(bytes).err();
        self.shortage.set(refused);
        refused.is_none()
    }

    /// The result of the read, unless it ended for lack of memory.
    pub(super) fn settle<T>(self, result: T) -> Result<T, Shortage> {
        self.shortage.get().map_or(Ok(result), Err)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_share_what_there_is() {
        let memory = Arc::new(Pool::new(10 << 20));
        let (first, second) = (ReadBudget::new(&memory), ReadBudget::new(&memory));
        assert!(first.grants(6 << 20));
        assert!(!second.grants(6 << 20));
        assert!(second.settle(()).is_err());
        assert!(first.settle(()).is_ok());
        assert_eq!(memory.taken(), 0);
    }
}
