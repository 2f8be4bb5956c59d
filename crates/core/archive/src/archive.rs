//! `Archive`: the sealed objects of one cluster in a store.

use crate::caching_store::CachingStore;
use crate::layout::{ABOUT, MANIFESTS, STARTS, number_in};
use crate::limits::SMALL_OBJECTS_AHEAD;
use crate::manifest::{decode, encode};
use crate::sealing::{HEADER_BYTES, key_in, seal, unseal};
use crate::{Creation, Error, Keys, Manifest, ObjectStore};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tasks::Pending;

/// Clones share the store.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    pub(crate) keys: Keys,
    cluster: u64,
}

/// The one object that is not encrypted, since it outlives keys.
#[derive(Serialize, Deserialize)]
struct About {
    /// Random. Members that read the same one see the same store.
    id: u64,
}

/// An object or a folder whose name has a number.
pub(crate) struct Listed {
    pub(crate) number: u64,
    pub(crate) name: String,
}

impl Archive {
    #[must_use]
    pub fn new(store: Arc<dyn ObjectStore>, keys: Keys, cluster: u64) -> Archive {
        Archive { store, keys, cluster }
    }

    /// The same archive for a short command: its first objects are downloaded only once.
    #[must_use]
    pub fn caching(&self) -> Archive {
        Archive { store: Arc::new(CachingStore::new(Arc::clone(&self.store))), ..self.clone() }
    }

    /// The ids of the clusters that have an archive in this store.
    pub async fn clusters(store: &dyn ObjectStore) -> Result<Vec<u64>, Error> {
        let names = store.list("").await?.into_iter().filter(|name| name.len() == 16);
        Ok(names.filter_map(|name| u64::from_str_radix(&name, 16).ok()).collect())
    }

    /// The same archive, read through a store that wraps its own.
    pub(crate) fn through(
        &self,
        wrap: impl FnOnce(Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore>,
    ) -> Archive {
        Archive { store: wrap(Arc::clone(&self.store)), ..self.clone() }
    }

    #[must_use]
    pub fn cluster(&self) -> u64 {
        self.cluster
    }

    /// Whether a cluster would begin its archive with an object of this name.
    #[must_use]
    pub fn begins_with(cluster: u64, name: &str) -> bool {
        name.strip_suffix(ABOUT).is_some_and(|rest| rest.ends_with(&format!("{cluster:016x}/")))
    }

    /// The newest manifest. An empty archive has the default one, with the number 0.
    pub async fn head(&self) -> Result<Manifest, Error> {
        match self.head_number().await? {
            0 => Ok(Manifest::default()),
            number => self.manifest(number).await,
        }
    }

    pub(crate) async fn head_number(&self) -> Result<u64, Error> {
        for folder in self.list(MANIFESTS.root).await?.iter().rev() {
            if let Some(last) = self.list(&folder.name).await?.last() {
                return Ok(last.number);
            }
        }
        Ok(0)
    }

    pub async fn manifest(&self, number: u64) -> Result<Manifest, Error> {
        Ok(self.read_value(&MANIFESTS.name(number)).await?.0)
    }

    /// The first manifest whose cuts have not expired.
    pub async fn start(&self) -> Result<u64, Error> {
        Ok(self.list(STARTS).await?.last().map_or(1, |start| start.number))
    }

    /// Begins the archive if it is new, and returns its id. Fails if the store lets an object be
    /// created twice, since two coordinators could then overwrite each other's manifests.
    pub(crate) async fn prepare(&self, random: u128) -> Result<u64, Error> {
        let name = self.full_name(ABOUT);
        let id = self.id().await?.unwrap_or(random as u64);
        let about = seal(&Keys::none(), &name, 0, &encode(&About { id }, &[]));
        for _ in 0..2 {
            if self.store.create(&name, about.clone()).await? == Creation::Exists {
                return self.id().await?.ok_or(Error::Missing { object: name });
            }
        }
        Err(Error::Failed("the store does not support conditional writes (If-None-Match)".into()))
    }

    pub(crate) async fn id(&self) -> Result<Option<u64>, Error> {
        let plain = Archive { keys: Keys::none(), ..self.clone() };
        match plain.read_value(ABOUT).await {
            Ok((About { id }, _)) => Ok(Some(id)),
            Err(Error::Missing { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn full_name(&self, name: &str) -> String {
        format!("{:016x}/{name}", self.cluster)
    }

    pub(crate) fn seal(&self, name: &str, salt: u128, content: &[u8]) -> Bytes {
        seal(&self.keys, &self.full_name(name), salt, content)
    }

    /// Returns whether the object has these sealed bytes now, and not those of another writer.
    pub(crate) async fn create(&self, name: &str, sealed: Bytes) -> Result<bool, Error> {
        let name = self.full_name(name);
        if self.store.create(&name, sealed.clone()).await? == Creation::Created {
            return Ok(true);
        }
        // S3 also reports a conflict with a write that is under way, and that may still fail.
        let found = self.store.get(&name).await?;
        Ok(found.ok_or_else(|| Error::Unavailable(format!("{name} is being written")))? == sealed)
    }

    /// Creates an object, or returns the value of the one that has its name.
    pub(crate) async fn create_or_read<T: DeserializeOwned>(
        &self,
        name: &str,
        sealed: Bytes,
    ) -> Result<Option<T>, Error> {
        if self.store.create(&self.full_name(name), sealed).await? == Creation::Created {
            return Ok(None);
        }
        match self.read_value(name).await {
            Err(Error::Missing { object }) => {
                Err(Error::Unavailable(format!("{object} is being written")))
            }
            read => Ok(Some(read?.0)),
        }
    }

    /// The same archive, written with the key of the object that has this header.
    pub(crate) fn writing_like(&self, header: &[u8]) -> Archive {
        let keys = key_in(header).and_then(|id| self.keys.only(id));
        Archive { keys: keys.unwrap_or_else(|| self.keys.clone()), ..self.clone() }
    }

    /// Its random salt tells an object from any other of the same name. `None` if it is missing.
    pub(crate) fn header(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        self.store.peek(&self.full_name(name), HEADER_BYTES)
    }

    /// Fails unless these objects exist.
    pub(crate) async fn require(&self, names: &[String]) -> Result<(), Error> {
        for some in names.chunks(SMALL_OBJECTS_AHEAD) {
            let headers: Vec<_> = some.iter().map(|name| self.header(name)).collect();
            for (name, header) in some.iter().zip(headers) {
                header.await?.ok_or_else(|| Error::Missing { object: self.full_name(name) })?;
            }
        }
        Ok(())
    }

    /// The download may begin before the future is polled.
    pub(crate) fn read(&self, name: &str) -> Pending<Result<Bytes, Error>> {
        let (object, keys) = (self.full_name(name), self.keys.clone());
        let download = self.store.get(&object);
        Box::pin(async move {
            match download.await? {
                Some(sealed) => unseal(&keys, &object, sealed),
                None => Err(Error::Missing { object }),
            }
        })
    }

    /// The same for a value and the bytes behind it.
    pub(crate) fn read_value<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Pending<Result<(T, Bytes), Error>> {
        let (object, content) = (self.full_name(name), self.read(name));
        Box::pin(async move {
            decode(content.await?).ok_or_else(|| Error::corrupt(&object, "its format is unknown"))
        })
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<Listed>, Error> {
        let names = self.store.list(&self.full_name(folder)).await?;
        let listed = |name: &String| {
            Some(Listed { number: number_in(name)?, name: format!("{folder}/{name}") })
        };
        Ok(names.iter().filter_map(listed).collect())
    }

    pub(crate) fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        self.store.delete(&self.full_name(name))
    }
}
