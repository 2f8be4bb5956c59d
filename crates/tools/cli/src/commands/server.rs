//! `quorate server start-dev`: one node with workflows alone, for test suites. SDKs start it in the
//! place of Temporal's own.

use std::fs::DirBuilder;
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use node::{Node, Settings};

use super::{Binary, Failure, say, start};
use crate::arguments::{ServerOptions, ServerTask, StartDevOptions};

/// Data that goes with its process is in a directory of this name and the process's number.
const DIRECTORY: &str = "quorate-start-dev-";
/// MiB for the storage engine's cache: several test suites may run side by side.
const CACHE_MIB: u64 = 16;

pub(super) fn run(binary: &dyn Binary, options: ServerOptions) -> Result<(), Failure> {
    let ServerTask::StartDev(options) = options.task;
    let Some(kept) = &options.db_filename else {
        let passing = own_directory()?;
        let result = serve(binary, &options, &passing);
        // A merge of the engine may still add a file. What is left, the next start removes.
        let _ = (0..3).any(|_| std::fs::remove_dir_all(&passing).is_ok());
        return result;
    };
    serve(binary, &options, kept)
}

/// A directory that no other process uses.
fn own_directory() -> Result<PathBuf, Failure> {
    let folder = std::env::temp_dir();
    remove_left_behind(&folder);
    let path = folder.join(format!("{DIRECTORY}{}", std::process::id()));
    let made = DirBuilder::new().mode(0o700).create(&path);
    made.map_err(|error| Failure::Failed(format!("cannot create {}: {error}", path.display())))?;
    Ok(path)
}

/// SDKs kill their server at the end of a suite, so the next one tidies up.
fn remove_left_behind(folder: &Path) {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    for entry in entries {
        let name = entry.file_name();
        let process = name.to_str().and_then(|name| name.strip_prefix(DIRECTORY));
        let Some(process) = process.filter(|process| process.parse::<u32>().is_ok()) else {
            continue;
        };
        let is_own = process == std::process::id().to_string();
        if is_own || !Path::new("/proc").join(process).exists() {
            drop(std::fs::remove_dir_all(entry.path()));
        }
    }
}

fn serve(binary: &dyn Binary, options: &StartDevOptions, data_dir: &Path) -> Result<(), Failure> {
    let level = if options.log_level == "never" { "off" } else { &options.log_level };
    start::log_to_stderr(binary, Some(level)).map_err(Failure::Usage)?;
    let address = SocketAddr::new(options.ip, options.port);
    let any_port = || Some("127.0.0.1:0".to_owned());
    let mut settings = Settings {
        data_dir: Some(data_dir.to_path_buf()),
        etcd: any_port(),
        peer: any_port(),
        admin: any_port(),
        cache_mib: Some(CACHE_MIB),
        ..Settings::default()
    };
    let protocol = binary.workflow_protocol();
    settings.set_address(protocol, "temporal", address.to_string());
    if options.ip.is_unspecified() {
        settings.set_address(protocol, "advertise-temporal", format!("127.0.0.1:{}", options.port));
    }
    let config = settings.resolve().map_err(Failure::Usage)?;
    let services = binary.start_dev_services(&config, options).map_err(Failure::Usage)?;
    let node = Node::start(&config, services).map_err(Failure::Failed)?;
    if options.db_filename.is_some() {
        node.leave_merges_unfinished();
    }
    say(format!("workflows are served on {address}"));
    start::stop_or_exit_when_told(Arc::new(node.stopper().into()), false)?;
    start::serve(node, &config)
}
