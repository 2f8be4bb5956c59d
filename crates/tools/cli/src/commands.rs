//! The commands: each turns its options into calls of the crates that do the work.
//!
//! Exit codes: 0 success, 1 failure, 2 wrong usage, 3 a node that was removed from its cluster. One
//! sentence says what is wrong.

mod archive;
mod archive_source;
mod budget;
mod clone;
mod completions;
mod config_directory;
mod dev;
mod home_directory;
mod imports;
mod init;
mod join;
mod member;
mod replicas;
mod restore;
mod role;
mod server;
mod services;
mod shards;
mod sim;
mod snapshot;
mod start;
mod status;
mod testing;
mod upgrade;
mod user;

use std::fmt::Display;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use admin::command_error::CommandError;
use admin::key_history::Maintenance;
use admin::target_cluster::TargetCluster;
use clap::{CommandFactory, FromArgMatches};
use local_cluster::member_process::Server;

use self::services::{batch_jobs, buckets, key_history, keys, sequence, slots, topics, workflows};
use self::testing::{bench, chaos, failover, lab};
use crate::arguments::{self, Arguments, Contact, Task};
use crate::{Binary, UsageError, client_variables, etcd_command_line};

/// Why a command failed.
enum Failure {
    /// The options are invalid; nothing was done.
    Usage(String),
    /// The command was tried and failed.
    Failed(String),
    /// The node was removed from its cluster. Another start would fail too.
    Removed(String),
    /// The command failed, and its output says why.
    Told,
    /// The user's own command has ended with this exit code.
    OfCommand(u8),
}

impl From<UsageError> for Failure {
    fn from(UsageError(sentence): UsageError) -> Failure {
        Failure::Usage(sentence)
    }
}

impl From<CommandError> for Failure {
    fn from(error: CommandError) -> Failure {
        Failure::Failed(error.to_string())
    }
}

/// Prints a line. If the reader has gone (a closed pipe), that is no failure.
fn say(line: impl Display) {
    let _gone = writeln!(std::io::stdout(), "{line}");
}

/// Answers a command whose object exists already.
fn exists_already(object: &str, if_not_exists: bool) -> Result<(), Failure> {
    let sentence = format!("{object} exists already");
    if !if_not_exists {
        return Err(Failure::Failed(sentence));
    }
    say(sentence);
    Ok(())
}

/// For commands whose speed matters. They call it once their options are valid.
fn warn_if_unoptimised(binary: &dyn Binary) {
    if !binary.is_optimised() {
        let warning = "this unoptimised build is about ten times slower; for real use, build with \
                       --release";
        let _gone = writeln!(std::io::stderr(), "quorate: {warning}");
    }
}

/// Parses the command line of this process and runs its command.
pub fn run(binary: &'static dyn Binary) -> ExitCode {
    let (arguments, notes) = match etcd_command_line::understand(std::env::args_os()) {
        Ok(understood) => understood,
        Err(sentence) => {
            eprintln!("quorate: {sentence}");
            return ExitCode::from(2);
        }
    };
    let arguments = dev::service_container::translate(arguments, |name| std::env::var_os(name));
    let (arguments, note) = client_variables::add(arguments, |name| std::env::var_os(name));
    if let Some(note) = note {
        eprintln!("quorate: {note}");
    }
    let matches = Arguments::command().version(binary.version()).try_get_matches_from(arguments);
    let arguments = match matches.and_then(|matches| Arguments::from_arg_matches(&matches)) {
        Ok(arguments) => arguments,
        Err(error) => return arguments::refuse(&error),
    };
    let ended = run_task(binary, arguments.task, notes);
    // The log comes before the last words.
    node::log_queue::flush();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Usage(sentence)) => {
            eprintln!("quorate: {sentence}");
            ExitCode::from(2)
        }
        Err(Failure::Failed(sentence)) => {
            eprintln!("quorate: {sentence}");
            ExitCode::FAILURE
        }
        Err(Failure::Removed(sentence)) => {
            eprintln!("quorate: {sentence}");
            ExitCode::from(3)
        }
        Err(Failure::Told) => ExitCode::FAILURE,
        Err(Failure::OfCommand(code)) => ExitCode::from(code),
    }
}

/// `notes` are about flags of etcd that are ignored.
fn run_task(binary: &'static dyn Binary, task: Task, notes: Vec<String>) -> Result<(), Failure> {
    if matches!(task, Task::Start(_) | Task::Join(_)) {
        binary.prepare_allocator();
    }
    match task {
        Task::Init(options) => init::run(binary, &options),
        Task::Start(options) => start::run(binary, *options, notes),
        Task::Join(options) => join::run(binary, *options),
        Task::Dev(options) => dev::run(binary, *options),
        Task::Thaw(contact) => clone::thaw(&contact),
        Task::Put(options) => keys::put(options),
        Task::Get(options) => keys::get(options),
        Task::Del(options) => keys::delete(&options),
        Task::Watch(options) => keys::watch(&options),
        Task::Status(options) => status::run(&options),
        Task::Snapshot(options) => snapshot::run(binary, options),
        Task::Archive(options) => archive::run(binary, options.task),
        Task::Restore(options) => restore::run(binary, options),
        Task::Standby(options) => archive::standby::run(options.task),
        Task::Promote(options) => archive::standby::promote(&options),
        Task::Import(options) => imports::run(options),
        Task::Export(options) => imports::export(options),
        Task::Member(options) => member::run(options),
        Task::Compact(options) => key_history::compact(&options),
        Task::Defrag(contact) => key_history::at_each_member(&contact, Maintenance::Defragment),
        Task::Disarm(contact) => key_history::at_each_member(&contact, Maintenance::Disarm),
        Task::User(options) => user::run(options),
        Task::Role(options) => role::run(options),
        Task::Auth(options) => user::auth(&options),
        Task::AccessKey(options) => buckets::access_key(&options),
        Task::Budget(options) => budget::run(&options),
        Task::Buckets(options) => buckets::run(&options),
        Task::Topics(options) => topics::topics(&options),
        Task::Groups(options) => topics::groups(&options),
        Task::Workflows(options) => workflows::list(&options),
        Task::Queue(options) => workflows::queue(&options),
        Task::Mapreduce(options) => batch_jobs::mapreduce(binary, *options),
        Task::Batch(options) => batch_jobs::batch(binary, *options),
        Task::Worker(options) => batch_jobs::worker(*options),
        Task::Shards(options) => shards::list(&options),
        Task::Replicas(options) => replicas::run(&options),
        Task::Slots(options) => slots::run(&options),
        Task::Drain(options) => shards::drain(&options),
        Task::Revive(options) => shards::revive(&options),
        Task::Upgrade(options) => upgrade::run(&options),
        Task::Server(options) => server::run(binary, options),
        Task::Sequence(options) => sequence::run(&options),
        Task::Bench(options) => bench::run(binary, &options),
        Task::Sim(options) => sim::run(binary, &options),
        Task::Chaos(options) => chaos::run(binary, &options),
        Task::Failover(options) => failover::run(binary, &options),
        Task::Lab { arguments } => lab::run(&arguments),
        Task::DocumentJobs { memory_bytes } => {
            binary.run_document_jobs(memory_bytes).map_err(Failure::Failed)
        }
        Task::Completions { shell } => completions::run(shell),
    }
}

/// Runs an asynchronous task on the current thread.
fn on_one_thread<T>(task: impl Future<Output = Result<T, String>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::Failed(error.to_string()))?;
    runtime.block_on(task).map_err(Failure::Failed)
}

/// Runs a command against the cluster that the options name.
fn at_cluster<T>(
    contact: &Contact,
    command: impl AsyncFnOnce(TargetCluster<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let access = contact.access.access()?;
    let cluster = TargetCluster { access: &access, endpoints: &contact.endpoints };
    on_one_thread(async { Ok(command(cluster).await) })?
}

/// The program for the members of a local cluster: this one, or a stock etcd.
fn server(etcd_binary: Option<&Path>, options: Vec<String>) -> Result<Server, Failure> {
    if let Some(binary) = etcd_binary {
        return Ok(Server::Etcd { binary: binary.to_path_buf() });
    }
    let binary = std::env::current_exe();
    let binary = binary.map_err(|error| Failure::Failed(format!("where am I? {error}")))?;
    Ok(Server::Quorate { binary, options })
}
