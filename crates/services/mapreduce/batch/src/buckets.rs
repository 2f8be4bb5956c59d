//! The buckets of the job's cluster, for code that blocks as it does on files.
//!
//! Every request here can be repeated, so it goes to the next member until one answers. The access
//! key comes from `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`; nothing else of AWS's settings
//! is read.

pub(crate) mod inputs;
pub(crate) mod object_reader;
pub(crate) mod outputs;

use std::fmt;
use std::io::{self, ErrorKind, Read};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex, PoisonError};

use clients::s3_connection::{AccessKey, S3Connection, S3Request, S3Response, unescape};
use mapreduce_jobs::location::BUCKET_SCHEME;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep, timeout};

use crate::cluster::Cluster;
use crate::error::{about, disconnected, permanent};
use crate::limits::{CLUSTER_TIMEOUT, PAUSE, S3_TIMEOUT, UPLOADED_PART_BYTES};

/// In a request, asks which members have a range. They and the member that answers are headers of
/// the response.
const COPIES: &str = "x-quorate-copies";
const MEMBER: &str = "x-quorate-member";

/// Callers may block the runtime that they run on, so requests need another one.
static RUNTIME: LazyLock<io::Result<Runtime>> =
    LazyLock::new(|| Builder::new_current_thread().enable_all().build());

/// A file or a prefix in a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Object {
    pub(crate) bucket: String,
    pub(crate) name: String,
}

impl Object {
    /// `None` for a path in the file system.
    pub(crate) fn of(path: &Path) -> Option<Object> {
        let rest = path.to_str()?.strip_prefix(BUCKET_SCHEME)?;
        let (bucket, name) = rest.split_once('/').unwrap_or((rest, ""));
        Some(Object { bucket: bucket.to_owned(), name: name.to_owned() })
    }

    pub(crate) fn join(&self, name: &str) -> Object {
        let slash = if self.name.is_empty() || self.name.ends_with('/') { "" } else { "/" };
        self.beside(format!("{}{slash}{name}", self.name))
    }

    fn beside(&self, name: String) -> Object {
        Object { bucket: self.bucket.clone(), name }
    }

    fn request(&self, method: &'static str) -> S3Request {
        S3Request::new(method, format!("/{}/{}", self.bucket, self.name))
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{BUCKET_SCHEME}{}/{}", self.bucket, self.name)
    }
}

/// A file of a listing.
pub(crate) struct Listed {
    pub(crate) object: Object,
    pub(crate) bytes: u64,
    pub(crate) etag: String,
}

pub(crate) struct Buckets {
    /// Finds the addresses.
    cluster: Cluster,
    key: AccessKey,
    addresses: OnceCell<Vec<String>>,
    /// The place of the address that has answered last.
    current: AtomicUsize,
    /// At most one for each thread that has made a request, with the place of its address.
    idle: Mutex<Vec<(usize, S3Connection)>>,
}

impl Buckets {
    pub(crate) fn new(cluster: Cluster) -> Buckets {
        let [id, secret] =
            ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"].map(|name| std::env::var(name).ok());
        let key =
            id.zip(secret).map_or_else(AccessKey::any, |(id, secret)| AccessKey { id, secret });
        Buckets {
            cluster,
            key,
            addresses: OnceCell::new(),
            current: AtomicUsize::new(0),
            idle: Mutex::default(),
        }
    }

    /// The name of the member that answers.
    pub(crate) fn member(&self) -> io::Result<String> {
        let request = S3Request::new("GET", "/").parameter("max-buckets", 1);
        Ok(self.send(&request)?.header(MEMBER).to_owned())
    }

    /// Creates the bucket, unless it exists.
    pub(crate) fn prepare(&self, object: &Object) -> io::Result<()> {
        self.send(&object.beside(String::new()).request("PUT")).map(drop)
    }

    pub(crate) fn get(&self, object: &Object) -> io::Result<Vec<u8>> {
        Ok(self.send(&object.request("GET"))?.body.into())
    }

    pub(crate) fn exists(&self, object: &Object) -> io::Result<bool> {
        Ok(if_there(self.send(&object.request("HEAD")))?.is_some())
    }

    /// Writes a file that does not exist yet. One that does stays as it is; then it returns false.
    pub(crate) fn create(&self, object: &Object, from: &mut dyn Read) -> io::Result<bool> {
        let mut next = || {
            let mut part = Vec::new();
            (&mut *from).take(UPLOADED_PART_BYTES).read_to_end(&mut part).map(|_| part)
        };
        let mut part = next()?;
        if (part.len() as u64) < UPLOADED_PART_BYTES {
            return self.send_if_vacant(object.request("PUT").body(part));
        }
        let id = self.send(&object.request("POST").parameter("uploads", ""))?.text("UploadId");
        let of_upload = |method| object.request(method).parameter("uploadId", &id);
        let mut upload = || {
            let (mut list, mut number) = ("<CompleteMultipartUpload>".to_owned(), 0);
            while !part.is_empty() {
                number += 1;
                let sent = self.send(
                    &of_upload("PUT")
                        .parameter("partNumber", number)
                        .body(std::mem::take(&mut part)),
                )?;
                let etag = sent.header("etag");
                list.push_str(&format!(
                    "<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"
                ));
                part = next()?;
            }
            self.send_if_vacant(of_upload("POST").body(list + "</CompleteMultipartUpload>"))
        };
        let completed = upload();
        if !matches!(completed, Ok(true)) {
            // An upload that stays ends by itself.
            drop(self.send(&of_upload("DELETE")));
        }
        completed
    }

    /// As [`Buckets::create`], by reference to another file.
    pub(crate) fn link(&self, from: &Object, to: &Object) -> io::Result<bool> {
        let source = clients::s3_connection::escape(&from.request("GET").path);
        self.send_if_vacant(to.request("PUT").header("x-amz-copy-source", source))
    }

    pub(crate) fn delete(&self, object: &Object) -> io::Result<()> {
        self.send(&object.request("DELETE")).map(drop)
    }

    /// Shows the files whose names begin so, in order, while `take` returns true.
    pub(crate) fn list(
        &self,
        prefix: &Object,
        mut take: impl FnMut(Listed) -> io::Result<bool>,
    ) -> io::Result<()> {
        let request = prefix.beside(String::new()).request("GET").parameter("list-type", 2);
        let mut request =
            request.parameter("prefix", &prefix.name).parameter("encoding-type", "url");
        loop {
            let page = self.send(&request)?;
            let details = page.texts("Size").into_iter().zip(page.texts("ETag"));
            for (name, (bytes, etag)) in page.texts("Key").iter().zip(details) {
                let bytes = bytes.parse().map_err(io::Error::other)?;
                if !take(Listed { object: prefix.beside(unescape(name)), bytes, etag })? {
                    return Ok(());
                }
            }
            match page.text("NextContinuationToken") {
                token if token.is_empty() => return Ok(()),
                token => request = request.parameter("continuation-token", token),
            }
        }
    }

    /// Returns whether the name was vacant.
    fn send_if_vacant(&self, request: S3Request) -> io::Result<bool> {
        match self.send(&request.header("if-none-match", "*")) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
            sent => sent.map(|_| true),
        }
    }

    /// A missing file is `NotFound`, and a failed condition `AlreadyExists`.
    fn send(&self, request: &S3Request) -> io::Result<S3Response> {
        let runtime = RUNTIME.as_ref().map_err(|error| about("no runtime", error))?;
        let sending = || runtime.block_on(self.send_with_retries(request));
        let response = std::thread::scope(|scope| scope.spawn(sending).join());
        let response =
            response.map_err(|_| io::Error::other("a request to a bucket has panicked"))??;
        let kind = match response.status {
            200..300 => return Ok(response),
            404 => ErrorKind::NotFound,
            412 => ErrorKind::AlreadyExists,
            500.. => ErrorKind::Other,
            _ => ErrorKind::InvalidData,
        };
        let (status, why) = (response.status, response.text("Message"));
        Err(io::Error::new(kind, format!("s3:/{}: {why} (status {status})", request.path)))
    }

    async fn send_with_retries(&self, request: &S3Request) -> io::Result<S3Response> {
        let find = || self.cluster.addresses("s3", &self.cluster.given.s3);
        let (addresses, give_up) =
            (self.addresses.get_or_try_init(find).await?, Instant::now() + CLUSTER_TIMEOUT);
        loop {
            let place = self.current.load(Ordering::Relaxed);
            let sent = timeout(S3_TIMEOUT, self.send_once(place, &addresses[place], request)).await;
            let (why, moves_on) = match sent {
                Ok(Ok(response)) if response.status != 503 => return Ok(response),
                Ok(Ok(response)) => (response.text("Message"), response.text("Code") != "SlowDown"),
                Ok(Err((error, is_new))) => (error.to_string(), is_new),
                Err(_) => ("no answer came in time".to_owned(), true),
            };
            if Instant::now() >= give_up {
                return Err(disconnected(format!("{}: {why}", addresses[place])));
            }
            if moves_on {
                self.current.store((place + 1) % addresses.len(), Ordering::Relaxed);
                sleep(PAUSE).await;
            }
        }
    }

    /// An error comes with whether the connection was new. Members close idle ones.
    async fn send_once(
        &self,
        place: usize,
        address: &str,
        request: &S3Request,
    ) -> Result<S3Response, (io::Error, bool)> {
        let idle = || self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let known = idle().pop().filter(|(at, _)| *at == place);
        let is_new = known.is_none();
        let mut connection = match known {
            Some((_, connection)) => connection,
            None => S3Connection::open(&self.cluster.access, address)
                .await
                .map_err(|error| (error, true))?,
        };
        let response =
            connection.send(request, &self.key).await.map_err(|error| (error, is_new))?;
        if response.header("connection") != "close" {
            idle().push((place, connection));
        }
        if response.status == 503 {
            sleep(PAUSE).await;
        }
        Ok(response)
    }
}

fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// A bucket that is missing stays so, whichever attempt looks.
fn for_good(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::NotFound { permanent(error) } else { error }
}
