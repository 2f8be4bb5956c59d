//! Runs the operations of a store on a thread of its own. They go on while their caller computes,
//! and a store that hangs blocks no other thread.

use crate::Location;
use archive::{Creation, Error, ObjectStore};
use bytes::Bytes;
use object_store::Error::{AlreadyExists, NotFound};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStoreExt, PutMode};
use std::sync::Arc;
use std::time::Duration;
use tasks::Pending;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// For the operations on a directory.
const BLOCKING_THREADS: usize = 16;
const OPERATION_TIMEOUT: Duration = Duration::from_secs(100);
/// Stores send whole pages as errors.
const ERROR_CHARS_MAX: usize = 500;

pub(crate) struct Store {
    backend: Arc<Backend>,
    runtime: Handle,
    /// The thread ends when this is dropped.
    _running: oneshot::Sender<()>,
}

struct Backend {
    location: Location,
    objects: Box<dyn object_store::ObjectStore>,
    prefix: Path,
}

impl Store {
    pub(crate) fn start(
        location: Location,
        objects: Box<dyn object_store::ObjectStore>,
        prefix: Path,
    ) -> Result<Store, Error> {
        let failed = |error| Error::Failed(format!("cannot start the archive's thread: {error}"));
        let mut builder = Builder::new_current_thread();
        let built = builder.enable_all().max_blocking_threads(BLOCKING_THREADS).build();
        let (built, (running, stopped)) = (built.map_err(failed)?, oneshot::channel());
        let runtime = built.handle().clone();
        let run = move || {
            let _ = built.block_on(stopped);
            built.shutdown_background();
        };
        std::thread::Builder::new().name("archive-store".to_owned()).spawn(run).map_err(failed)?;
        let backend = Arc::new(Backend { location, objects, prefix });
        Ok(Store { backend, runtime, _running: running })
    }

    fn read(&self, name: &str, options: GetOptions) -> Pending<Result<Option<Bytes>, Error>> {
        self.spawn(name, |backend, path| async move {
            match async { backend.objects.get_opts(&path, options).await?.bytes().await }.await {
                Ok(content) => Ok(Some(content)),
                Err(error @ NotFound { .. }) if !error.to_string().contains("NoSuchBucket") => {
                    backend.require_folder("").await.map(|()| None)
                }
                Err(error) => Err(backend.unavailable(error)),
            }
        })
    }

    fn spawn<T: Send + 'static, F: Future<Output = Result<T, Error>> + Send + 'static>(
        &self,
        name: &str,
        operation: impl FnOnce(Arc<Backend>, Path) -> F,
    ) -> Pending<Result<T, Error>> {
        let backend = Arc::clone(&self.backend);
        let path = backend.prefix.parts().chain(name.split('/').map(Into::into)).collect();
        let operation = operation(Arc::clone(&backend), path);
        let running =
            self.runtime.spawn(async { tokio::time::timeout(OPERATION_TIMEOUT, operation).await });
        Box::pin(async move {
            match running.await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) => Err(backend.unavailable("it does not answer")),
                Err(error) => Err(backend.unavailable(error)),
            }
        })
    }
}

impl Backend {
    fn unavailable(&self, why: impl ToString) -> Error {
        let why = why.to_string().replace('\n', " ");
        // S3 says the cause at the end, behind the request.
        let field = |tag| why.split_once(tag).and_then(|(_, rest)| rest.split('<').next());
        let said = field("<Code>").zip(field("<Message>"));
        let why = match (said, why.split_once("HTTP error: ")) {
            (Some((code, message)), _) => format!("{code}: {message}"),
            (None, Some((_, cause))) => cause.to_owned(),
            (None, None) => why,
        };
        let why: String = why.chars().take(ERROR_CHARS_MAX).collect();
        Error::Unavailable(format!("cannot use {}: {why}", self.location))
    }

    /// A directory that is not mounted must neither pass as empty, nor be created again.
    async fn require_folder(&self, folder: &str) -> Result<(), Error> {
        let Location::Directory(root) = &self.location else { return Ok(()) };
        let path = root.join(folder);
        let found = tokio::task::spawn_blocking(move || path.metadata()).await;
        found.unwrap_or_else(|error| Err(error.into())).map(drop).map_err(|it| self.unavailable(it))
    }
}

impl ObjectStore for Store {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        // Only an object directly in a cluster's folder may create that folder.
        let nested = name.split_once('/').filter(|(_, rest)| rest.contains('/'));
        let folder = nested.map_or("", |(cluster, _)| cluster).to_owned();
        self.spawn(name, |backend, path| async move {
            backend.require_folder(&folder).await?;
            match backend.objects.put_opts(&path, content.into(), PutMode::Create.into()).await {
                Ok(_) => Ok(Creation::Created),
                Err(AlreadyExists { .. }) => Ok(Creation::Exists),
                Err(error) => Err(backend.unavailable(error)),
            }
        })
    }

    fn get(&self, name: &str) -> Pending<Result<Option<Bytes>, Error>> {
        self.read(name, GetOptions::default())
    }

    fn peek(&self, name: &str, length: usize) -> Pending<Result<Option<Bytes>, Error>> {
        self.read(name, GetOptions::default().with_range(Some(0..length as u64)))
    }

    fn list(&self, folder: &str) -> Pending<Result<Vec<String>, Error>> {
        self.spawn(folder, |backend, path| async move {
            let listed = backend.objects.list_with_delimiter(Some(&path)).await;
            backend.require_folder("").await?;
            let listed = listed.map_err(|error| backend.unavailable(error))?;
            let paths = listed.objects.iter().map(|it| &it.location).chain(&listed.common_prefixes);
            let mut names: Vec<String> = paths.filter_map(Path::filename).map(Into::into).collect();
            names.sort();
            Ok(names)
        })
    }

    fn delete(&self, name: &str) -> Pending<Result<(), Error>> {
        self.spawn(name, |backend, path| async move {
            match backend.objects.delete(&path).await {
                Ok(()) | Err(NotFound { .. }) => Ok(()),
                Err(error) => Err(backend.unavailable(error)),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_creates_each_name_once_and_is_unavailable_while_it_is_gone() {
        let scratch = tempfile::tempdir().unwrap();
        let (root, away) = (scratch.path().join("my #1 100%"), scratch.path().join("away"));
        std::fs::create_dir(&root).unwrap();
        let store = Location::Directory(root.clone()).open().unwrap();
        Builder::new_current_thread().build().unwrap().block_on(async {
            assert_eq!(store.create("c/about", "one".into()).await, Ok(Creation::Created));
            assert_eq!(store.create("c/about", "two".into()).await, Ok(Creation::Exists));
            assert_eq!(store.create("c/log/1", "x".into()).await, Ok(Creation::Created));
            assert_eq!(store.list("c").await.unwrap(), ["about", "log"]);

            std::fs::rename(&root, &away).unwrap();
            assert!(store.get("c/about").await.is_err() && store.list("c").await.is_err());
            std::fs::create_dir(&root).unwrap();
            assert!(store.create("c/log/2", "x".into()).await.is_err(), "an empty mount point");
            std::fs::rename(&away, &root).unwrap();

            assert_eq!(store.peek("c/about", 2).await, Ok(Some("on".into())));
            assert_eq!(store.get("c/about").await, Ok(Some("one".into())));
            assert_eq!(
                [store.delete("c/log/1").await, store.delete("c/log/1").await],
                [Ok(()), Ok(())]
            );
            assert_eq!(store.get("c/log/1").await, Ok(None));
            assert_eq!(store.list("c").await.unwrap(), ["about"]);
        });
    }
}
