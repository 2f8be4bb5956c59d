//! Memo: a place in a descriptor for what a higher layer computes from it, such as the bound
//! expressions of an index. The catalog does not know the type. A copy starts empty, because
//! descriptors are copied in order to change them.

use std::any::Any;
use std::sync::{Arc, OnceLock};

#[derive(Debug, Default)]
pub(crate) struct Memo(OnceLock<Option<Arc<dyn Any + Send + Sync>>>);

impl Clone for Memo {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl Memo {
    pub(crate) fn is_set(&self) -> bool {
        self.0.get().is_some()
    }

    /// `None` records that the computation has no result.
    pub(crate) fn set<T: Any + Send + Sync>(&self, value: Option<T>) {
        // Another session may have been first.
        let _ = self.0.set(value.map(|value| Arc::new(value) as _));
    }

    pub(crate) fn get_or_default<T: Any + Send + Sync + Default>(&self) -> &T {
        let value = self.0.get_or_init(|| Some(Arc::new(T::default())));
        value.as_ref().and_then(|value| value.downcast_ref()).expect("a memo has one type")
    }

    pub(crate) fn get<T: Any + Send + Sync>(&self) -> Option<Arc<T>> {
        let value = self.0.get()?.clone()?;
        Some(value.downcast().expect("a memo is read with the type that it was set with"))
    }
}
