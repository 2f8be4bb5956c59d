//! Persistent Map: a sorted map whose copies share all entries that neither of them has changed.
//!
//! The entries lie in shared chunks. A copy takes a reference to each chunk, a change copies one
//! chunk, and a comparison of two copies skips the chunks that they share. (The library that has
//! such a comparison, `imbl`, has a licence that `deny.toml` does not allow.)

use std::cmp::Ordering;
use std::ops::{Index, RangeBounds};
use std::sync::Arc;

/// A chunk with more entries is split.
const CHUNK_ENTRIES: usize = 128;

type Chunk<K, V> = Arc<Vec<(K, V)>>;

#[derive(Clone, Debug)]
pub(crate) struct PersistentMap<K, V> {
    /// Invariant: no chunk is empty, and the keys of all chunks ascend.
    chunks: Vec<Chunk<K, V>>,
}

/// The descriptors of one kind, by their numbers.
pub(crate) type Descriptors<T> = PersistentMap<u32, Arc<T>>;

/// A descriptor that is new, gone or replaced.
pub(crate) struct Difference<'a, T> {
    pub(crate) oid: u32,
    pub(crate) old: Option<&'a Arc<T>>,
    pub(crate) new: Option<&'a Arc<T>>,
}

impl<K, V> Default for PersistentMap<K, V> {
    fn default() -> Self {
        Self { chunks: Vec::new() }
    }
}

impl<K: Ord + Clone, V: Clone> PersistentMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        let (chunk, place) = self.find(key);
        Some(&self.chunks[chunk..].first()?[place.ok()?].1)
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let (chunk, place) = self.find(key);
        place.ok().map(|place| &mut Arc::make_mut(&mut self.chunks[chunk])[place].1)
    }

    pub(crate) fn contains_key(&self, key: &K) -> bool {
        self.find(key).1.is_ok()
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + Clone {
        self.chunks.iter().flat_map(|chunk| chunk.iter().map(|(key, value)| (key, value)))
    }

    pub(crate) fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    pub(crate) fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    pub(crate) fn range<R: RangeBounds<K>>(&self, keys: R) -> impl Iterator<Item = (&K, &V)> {
        use std::ops::Bound::{Excluded, Included, Unbounded};
        let (chunk, skipped) = match keys.start_bound() {
            Unbounded => (0, 0),
            Included(key) | Excluded(key) => match self.find(key) {
                (chunk, Ok(place)) => (chunk, place + usize::from(!keys.contains(key))),
                (chunk, Err(place)) => (chunk, place),
            },
        };
        let rest = self.chunks[chunk..].iter().flat_map(|chunk| chunk.iter()).skip(skipped);
        rest.map(|(key, value)| (key, value)).take_while(move |(key, _)| keys.contains(key))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let (chunk, place) = self.find(&key);
        if self.chunks.is_empty() {
            self.chunks.push(Arc::default());
        }
        let entries = Arc::make_mut(&mut self.chunks[chunk]);
        match place {
            Ok(place) => return Some(std::mem::replace(&mut entries[place].1, value)),
            Err(place) => entries.insert(place, (key, value)),
        }
        if entries.len() > CHUNK_ENTRIES {
            let later = entries.split_off(CHUNK_ENTRIES / 2);
            entries.shrink_to_fit();
            self.chunks.insert(chunk + 1, Arc::new(later));
        }
        None
    }

    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        let (chunk, place) = self.find(key);
        let place = place.ok()?;
        let (_, value) = Arc::make_mut(&mut self.chunks[chunk]).remove(place);
        if self.chunks[chunk].is_empty() {
            self.chunks.remove(chunk);
        }
        Some(value)
    }

    pub(crate) fn retain(&mut self, is_kept: impl Fn(&K, &V) -> bool) {
        let dropped = self.iter().filter(|(key, value)| !is_kept(key, value));
        for key in dropped.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.remove(&key);
        }
    }

    /// The chunk that has the key or would take it, and the place there.
    fn find(&self, key: &K) -> (usize, Result<usize, usize>) {
        let chunk = self.chunks.partition_point(|chunk| chunk[0].0 <= *key).saturating_sub(1);
        let search = |entries: &Chunk<K, V>| entries.binary_search_by(|(own, _)| own.cmp(key));
        (chunk, self.chunks.get(chunk).map_or(Err(0), search))
    }
}

impl<K: Ord + Clone, V: Clone> Index<&K> for PersistentMap<K, V> {
    type Output = V;

    fn index(&self, key: &K) -> &V {
        self.get(key).expect("the caller knows that the key exists")
    }
}

impl<K: Ord + Clone, V: Clone> Extend<(K, V)> for PersistentMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        entries.into_iter().for_each(|(key, value)| drop(self.insert(key, value)));
    }
}

/// The descriptors that two catalogs do not share, in the order of their numbers. A changed catalog
/// shares all others with the one before, so addresses tell.
pub(crate) fn differences<'a, T>(
    before: &'a Descriptors<T>,
    after: &'a Descriptors<T>,
) -> Vec<Difference<'a, T>> {
    let (mut before, mut after) = (unshared(before, after), unshared(after, before));
    let (mut old, mut new, mut all) = (before.next(), after.next(), Vec::new());
    loop {
        let (oid, order) = match (old, new) {
            (None, None) => return all,
            (Some((oid, _)), None) => (*oid, Ordering::Less),
            (None, Some((oid, _))) => (*oid, Ordering::Greater),
            (Some((one, _)), Some((other, _))) => (*one.min(other), one.cmp(other)),
        };
        let mut found = Difference { oid, old: None, new: None };
        if order.is_le() {
            found.old = std::mem::replace(&mut old, before.next()).map(|(_, old)| old);
        }
        if order.is_ge() {
            found.new = std::mem::replace(&mut new, after.next()).map(|(_, new)| new);
        }
        if found.old.map(Arc::as_ptr) != found.new.map(Arc::as_ptr) {
            all.push(found);
        }
    }
}

/// The entries in the chunks that only `own` has.
fn unshared<'a, T>(
    own: &'a Descriptors<T>,
    other: &'a Descriptors<T>,
) -> impl Iterator<Item = &'a (u32, Arc<T>)> {
    let mut others = other.chunks.iter().peekable();
    let is_own = move |chunk: &&Chunk<u32, Arc<T>>| {
        while others.next_if(|next| next[0].0 < chunk[0].0).is_some() {}
        others.next_if(|next| Arc::ptr_eq(next, chunk)).is_none()
    };
    own.chunks.iter().filter(is_own).flat_map(|chunk| chunk.iter())
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    #[test]
    fn copies_behave_as_sorted_maps_and_differ_in_what_was_changed() {
        let (mut map, mut model) = (Descriptors::<u32>::default(), BTreeMap::new());
        let mut state = 1_u32;
        for round in 0..200 {
            let (before, model_before) = (map.clone(), model.clone());
            for step in 0..round % 40 {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                let (key, value) = (state >> 22, Arc::new(100 * round + step));
                match (state >> 8).is_multiple_of(3) || round > 150 {
                    true => assert_eq!(map.remove(&key), model.remove(&key)),
                    false => assert_eq!(map.insert(key, value.clone()), model.insert(key, value)),
                }
                assert!(map.range(key..key + 200).eq(model.range(key..key + 200)));
            }
            assert!(map.iter().eq(&model) && before.iter().eq(&model_before));
            let keys = BTreeSet::from_iter(model.keys().chain(model_before.keys()).copied());
            let changed = keys.into_iter().filter(|key| model.get(key) != model_before.get(key));
            assert!(differences(&before, &map).iter().map(|one| one.oid).eq(changed));
        }
    }
}
