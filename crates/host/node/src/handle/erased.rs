//! A shared pointer that hides its target from the compiler's checks of `Send` and `Sync`.
//!
//! The compiler proves these traits field by field, and again for most `async` methods. Nearly
//! every type of the core is a field of a node's shared state, so these proofs took a large part
//! of the time to build each face. Behind a trait object, the proof is made once, in `new`.

use std::borrow::Borrow;
use std::ops::Deref;
use std::sync::Arc;

/// Like `Arc<T>`, with one indirect call for each access.
pub(crate) struct Erased<T>(Arc<dyn Borrow<T> + Send + Sync>);

impl<T: Send + Sync + 'static> Erased<T> {
    pub(crate) fn new(target: T) -> Erased<T> {
        Erased(Arc::new(target))
    }

    /// A weak reference: the function returns the pointer for as long as another one exists.
    pub(crate) fn downgrade(&self) -> impl Fn() -> Option<Erased<T>> + Send + Sync + use<T> {
        let weak = Arc::downgrade(&self.0);
        move || weak.upgrade().map(Erased)
    }
}

impl<T> Clone for Erased<T> {
    fn clone(&self) -> Erased<T> {
        Erased(Arc::clone(&self.0))
    }
}

impl<T> Deref for Erased<T> {
    type Target = T;

    fn deref(&self) -> &T {
        (*self.0).borrow()
    }
}
