//! Parcel: a value of any type that the core passes on without reading it. A state machine creates
//! it, as an answer or as events, and the receiver knows its type.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

/// A shared value of any type. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Parcel(Arc<dyn Packed>);

trait Packed: Debug + Send + Sync {
    fn as_any(&self) -> &dyn Any;
    fn into_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync>;
}

impl<T: Any + Debug + Send + Sync> Packed for T {
    fn as_any(&self) -> &dyn Any {
        self
    }

    fn into_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync> {
        self
    }
}

impl Parcel {
    #[must_use]
    pub fn new<T: Any + Debug + Send + Sync>(content: T) -> Parcel {
        Parcel(Arc::new(content))
    }

    /// The value, if it has type `T`.
    #[must_use]
    pub fn open<T: Any>(&self) -> Option<&T> {
        (*self.0).as_any().downcast_ref()
    }

    /// Takes the value out if it has type `T`. Clones it if there are other copies of the parcel.
    #[must_use]
    pub fn unpack<T: Any + Clone + Send + Sync>(self) -> Option<T> {
        self.0.into_any().downcast().ok().map(Arc::unwrap_or_clone)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_packed_comes_out_and_nothing_else_does() {
        let parcel = Parcel::new(String::from("text"));
        assert_eq!(parcel.open::<String>().map(String::as_str), Some("text"));
        assert_eq!(parcel.open::<u64>(), None);
        assert_eq!(parcel.clone().unpack::<u64>(), None);
        assert_eq!(parcel.unpack::<String>().as_deref(), Some("text"));
    }
}
