//! Runs the operations of a store on a thread of its own. They go on while their caller computes,
//! and a store that hangs blocks no other thread. With a `RetryPolicy` they outlast an outage.

use crate::Location;
use crate::failure::Failure;
use archive::{Creation, Error, ObjectStore};
use bytes::Bytes;
use object_store::Error::{AlreadyExists, NotFound};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStoreExt, PutMode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tasks::Pending;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

/// For the operations on a directory.
const BLOCKING_THREADS: usize = 16;
/// For one attempt. It doubles when it was too short, since the link may only be slow.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(100);
/// The pause between two attempts doubles from the first to the second.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// Errors that say that the whole bucket is missing.
const NO_BUCKET: [&str; 2] = ["NoSuchBucket", "ContainerNotFound"];

/// How an operation waits for a store that is away or overloaded.
pub struct RetryPolicy {
    /// From its first failure on.
    pub limit: Duration,
    pub on_wait: OnWait,
}

/// Hears each failure that is followed by another attempt. An error ends the operation.
type OnWait = Box<dyn Fn(&Error) -> Result<(), Error> + Send + Sync>;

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
    retry_policy: Option<RetryPolicy>,
    /// Whether the location is known to exist. A directory that never did is probably misspelled.
    is_known: AtomicBool,
}

impl Store {
    pub(crate) fn start(
        location: Location,
        objects: Box<dyn object_store::ObjectStore>,
        prefix: Path,
        retry_policy: Option<RetryPolicy>,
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
        let is_known = AtomicBool::new(matches!(location, Location::Bucket { .. }));
        let backend = Arc::new(Backend { location, objects, prefix, retry_policy, is_known });
        Ok(Store { backend, runtime, _running: running })
    }

    fn read(&self, name: &str, options: GetOptions) -> Pending<Result<Option<Bytes>, Error>> {
        self.spawn(name, move |backend, path| {
            let options = options.clone();
            async move {
                let read = async { backend.objects.get_opts(&path, options).await?.bytes().await };
                match read.await {
                    Ok(content) => Ok(Some(content)),
                    Err(error @ NotFound { .. })
                        if !NO_BUCKET.iter().any(|code| error.to_string().contains(code)) =>
                    {
                        backend.require_folder("").await.map(|()| None)
                    }
                    Err(error) => Err(Failure::of(&error)),
                }
            }
        })
    }

    fn spawn<T: Send + 'static, F: Future<Output = Result<T, Failure>> + Send + 'static>(
        &self,
        name: &str,
        operation: impl Fn(Arc<Backend>, Path) -> F + Send + 'static,
    ) -> Pending<Result<T, Error>> {
        let (backend, own) = (Arc::clone(&self.backend), Arc::clone(&self.backend));
        let path: Path = own.prefix.parts().chain(name.split('/').map(Into::into)).collect();
        let running = self.runtime.spawn(async move {
            let mut attempts =
                Attempts { timeout: OPERATION_TIMEOUT, pause: PAUSE_MIN, since: None };
            loop {
                let attempt = operation(Arc::clone(&own), path.clone());
                let result = timeout(attempts.timeout, attempt).await;
                let failure = match result.unwrap_or_else(|_| Err(Failure::timeout())) {
                    Ok(value) => {
                        own.is_known.store(true, Ordering::Relaxed);
                        return Ok(value);
                    }
                    Err(failure) => failure,
                };
                sleep(own.pause_after(&failure, &mut attempts)?).await;
            }
        });
        Box::pin(async move {
            running.await.unwrap_or_else(|error| Err(backend.unavailable(&error.to_string())))
        })
    }
}

/// The state of one operation's repetitions.
struct Attempts {
    timeout: Duration,
    pause: Duration,
    /// The first failure.
    since: Option<Instant>,
}

impl Backend {
    fn unavailable(&self, why: &str) -> Error {
        Error::Unavailable(format!("cannot use {}: {why}", self.location))
    }

    /// The time until the next attempt, or the error that ends the operation.
    fn pause_after(&self, failure: &Failure, attempts: &mut Attempts) -> Result<Duration, Error> {
        let error = self.unavailable(&failure.cause);
        let can_pass = failure.is_transient && self.is_known.load(Ordering::Relaxed);
        let Some(retry_policy) = self.retry_policy.as_ref().filter(|_| can_pass) else {
            return Err(error);
        };
        let waited = attempts.since.get_or_insert_with(Instant::now).elapsed();
        if waited >= retry_policy.limit {
            return Err(Error::Unavailable(format!(
                "{error}; gave up after {} s: repeat the command when the store is back, or give \
                 it a longer --archive-wait",
                waited.as_secs()
            )));
        }
        (retry_policy.on_wait)(&error)?;
        attempts.timeout = attempts.timeout.saturating_mul(1 + u32::from(failure.is_timeout));
        let next = PAUSE_MAX.min(attempts.pause * 2);
        Ok(std::mem::replace(&mut attempts.pause, next))
    }

    /// A directory that is not mounted must neither pass as empty, nor be created again.
    async fn require_folder(&self, folder: &str) -> Result<(), Failure> {
        let Location::Directory(root) = &self.location else { return Ok(()) };
        let path = root.join(folder);
        let found = tokio::task::spawn_blocking(move || path.metadata()).await;
        found.unwrap_or_else(|error| Err(error.into())).map(drop).map_err(|it| Failure::of(&it))
    }
}

impl ObjectStore for Store {
    fn create(&self, name: &str, content: Bytes) -> Pending<Result<Creation, Error>> {
        // Only an object directly in a cluster's folder may create that folder.
        let nested = name.split_once('/').filter(|(_, rest)| rest.contains('/'));
        let folder = nested.map_or("", |(cluster, _)| cluster).to_owned();
        self.spawn(name, move |backend, path| {
            let (folder, content) = (folder.clone(), content.clone());
            async move {
                backend.require_folder(&folder).await?;
                let mode = PutMode::Create.into();
                match backend.objects.put_opts(&path, content.into(), mode).await {
                    Ok(_) => Ok(Creation::Created),
                    Err(AlreadyExists { .. }) => Ok(Creation::Exists),
                    Err(error) => Err(Failure::of(&error)),
                }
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
            let listed = listed.map_err(|error| Failure::of(&error))?;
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
                Err(error) => Err(Failure::of(&error)),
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
