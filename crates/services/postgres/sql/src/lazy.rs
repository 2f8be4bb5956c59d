//! Lazy collections: maps and sets that each statement resets, and few statements use.
//!
//! Dropping or clearing an empty `BTreeMap` runs code of its own for each type, which is seldom in
//! the processor's cache. An unused lazy one is a null pointer. Clones share the content until one
//! of them changes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

pub(crate) type LazyMap<K, V> = Lazy<BTreeMap<K, V>>;
pub(crate) type LazySet<K> = Lazy<BTreeSet<K>>;

/// The first mutable access allocates.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lazy<T>(Option<Arc<T>>);

pub(crate) trait Collection: Default + 'static {
    const EMPTY: &'static Self;
}

impl<K: 'static, V: 'static> Collection for BTreeMap<K, V> {
    const EMPTY: &'static Self = &Self::new();
}

impl<K: 'static> Collection for BTreeSet<K> {
    const EMPTY: &'static Self = &Self::new();
}

impl<T: 'static> Collection for Vec<T> {
    const EMPTY: &'static Self = &Self::new();
}

impl<T> Lazy<T> {
    /// Whether neither has changed since one was cloned from the other.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.0.as_ref().map(Arc::as_ptr) == other.0.as_ref().map(Arc::as_ptr)
    }

    pub(crate) fn clear(&mut self) {
        self.0 = None;
    }
}

impl<T: Collection> Deref for Lazy<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::EMPTY)
    }
}

impl<T: Collection + Clone> DerefMut for Lazy<T> {
    fn deref_mut(&mut self) -> &mut T {
        Arc::make_mut(self.0.get_or_insert_default())
    }
}

impl<Item, T: FromIterator<Item>> FromIterator<Item> for Lazy<T> {
    fn from_iter<Items: IntoIterator<Item = Item>>(items: Items) -> Self {
        let mut items = items.into_iter().peekable();
        Self(items.peek().is_some().then(|| Arc::new(items.collect())))
    }
}
