//! Saves a backup of a running cluster.
//!
//! Invariant: the file's name only ever stands for a backup that is whole, synced and checked, and
//! only its owner can read it. An older file of that name stays until then. Not here: the format,
//! which the caller checks.

use std::fs::{File, OpenOptions};
use std::io::{self, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clients::client_access::Transport;
use clients::member_client::CallError;
use etcd_api::etcdserverpb::SnapshotRequest;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use crate::command_error::CommandError;
use crate::target_cluster::TargetCluster;

/// How long a majority may take to confirm that the member is part of it.
const MAJORITY_WITHIN: Duration = Duration::from_secs(5);
/// How often a backup begins again, since a member has stopped that sent it or a part of it.
const RETRIES: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What becomes of a backup that is stale, or whose groups do not fit together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flawed {
    Saved,
    /// The member refuses to send it, unless it runs an older release.
    Refused,
}

/// The member that has sent a backup.
#[derive(Debug)]
pub struct Sender {
    pub endpoint: String,
    /// Without a majority, a backup has only what this member knows.
    pub had_majority: bool,
}

/// No backup was saved, and no file was changed.
#[derive(Debug)]
pub enum SaveError {
    /// The cluster sent no whole backup.
    Cluster(CommandError),
    /// The file cannot be written.
    File { path: PathBuf, error: io::Error },
    /// What arrived did not pass the check.
    Unsound(String),
    /// A signal ended the command.
    Interrupted,
}

impl std::fmt::Display for SaveError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("no backup was saved: ")?;
        match self {
            SaveError::Cluster(CommandError::Unknown(why)) | SaveError::Unsound(why) => {
                f.write_str(why)
            }
            SaveError::Cluster(error) => error.fmt(f),
            SaveError::File { path, error } => {
                write!(f, "cannot write {}: {error}", path.display())
            }
            SaveError::Interrupted => f.write_str("the command was interrupted"),
        }
    }
}

/// Writes a backup from the first member that answers to `out`, which errors call `name`.
pub async fn download(
    cluster: TargetCluster<'_>,
    flawed: Flawed,
    name: &Path,
    out: &mut dyn Write,
) -> Result<Sender, SaveError> {
    let member = cluster.contact().await.map_err(SaveError::Cluster)?;
    let confirmed = tokio::time::timeout(MAJORITY_WITHIN, member.client.members_now()).await;
    let had_majority = matches!(confirmed, Ok(Ok(_) | Err(CallError::Refused(_))));
    let copied = cluster.at_length(&member, async |channel| copy(channel, flawed, out).await).await;
    let unwritable = |error| SaveError::File { path: name.to_owned(), error };
    copied.map_err(SaveError::Cluster)?.map_err(unwritable)?;
    Ok(Sender { endpoint: member.endpoint, had_majority })
}

/// Saves what `download` writes. `check` reads the whole file before it gets its name.
pub async fn save<T: Send + 'static>(
    path: &Path,
    download: impl AsyncFn(&mut dyn Write) -> Result<Sender, SaveError>,
    check: impl FnOnce(&Path) -> Result<T, String> + Send + 'static,
) -> Result<(T, Sender), SaveError> {
    let unwritable = |error| SaveError::File { path: path.to_owned(), error };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(unwritable)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(unwritable)?;
    let mut partial = PartialFile::beside(path).map_err(unwritable)?;
    let fill = async {
        let mut sent = download(&mut partial.file).await;
        for _ in 0..RETRIES {
            let Err(SaveError::Cluster(CommandError::Unknown(why))) = &sent else { break };
            eprintln!("quorate: the backup begins again: {why}");
            tokio::time::sleep(RETRY_PAUSE).await;
            partial.file.set_len(0).and_then(|()| partial.file.rewind()).map_err(unwritable)?;
            sent = download(&mut partial.file).await;
        }
        let sent = sent?;
        partial.file.sync_all().map_err(unwritable)?;
        // On another thread, so that signals are heard meanwhile.
        let ((sender, checked), written) = (oneshot::channel(), partial.path.clone());
        std::thread::spawn(move || drop(sender.send(check(&written))));
        let checked = checked.await.unwrap_or_else(|_| Err("its check has failed".to_owned()));
        let content = checked.map_err(SaveError::Unsound)?;
        Ok((content, sent))
    };
    let saved = tokio::select! {
        saved = fill => saved,
        _ = interrupt.recv() => Err(SaveError::Interrupted),
        _ = terminate.recv() => Err(SaveError::Interrupted),
    };
    let saved = saved.and_then(|saved| partial.publish().map(|()| saved).map_err(unwritable));
    if saved.is_err() {
        // The first error is the one to report.
        drop(std::fs::remove_file(&partial.path));
    }
    saved
}

/// Copies the stream into the file. The inner error is the file's.
async fn copy(
    channel: Transport,
    flawed: Flawed,
    file: &mut dyn Write,
) -> Result<io::Result<()>, CommandError> {
    let mut client = MaintenanceClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut request = tonic::Request::new(SnapshotRequest {});
    if flawed == Flawed::Refused {
        request.metadata_mut().insert("quorate-strict-backup", 1.into());
    }
    let mut parts = client.snapshot(request).await?.into_inner();
    while let Some(part) = parts.message().await? {
        if let Err(error) = file.write_all(&part.blob) {
            return Ok(Err(error));
        }
    }
    Ok(file.flush())
}

/// A new private file in the directory of the one that it will replace.
struct PartialFile {
    file: File,
    path: PathBuf,
    destination: PathBuf,
}

impl PartialFile {
    fn beside(destination: &Path) -> io::Result<PartialFile> {
        // A link stays, and leads to the new backup.
        let destination =
            destination.canonicalize().or_else(|_| std::path::absolute(destination))?;
        // A device or a pipe must not be replaced, and cannot be checked.
        if destination.metadata().is_ok_and(|found| !found.is_file()) {
            return Err(io::Error::other("it exists and is no regular file"));
        }
        // In containers, each run has the same process id.
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_micros();
        let mut path = destination.clone().into_os_string();
        path.push(format!(".{}-{now}.part", std::process::id()));
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
        Ok(PartialFile { file, path: path.into(), destination })
    }

    fn publish(&self) -> io::Result<()> {
        let directory = File::open(self.destination.parent().unwrap_or(Path::new("/")))?;
        std::fs::rename(&self.path, &self.destination)?;
        directory.sync_all()
    }
}
