//! `quorate start`: runs a node until it is told to stop.
//!
//! Not here: the meaning of the settings (`node::Settings`).

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node::{
    Addresses, ClusterState, DataDirectory, LogConfig, Node, NodeConfig, NodeSeat, Protocol,
    Service, Settings, Stopper,
};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;

use super::dev::as_it_was_made;
use super::{Binary, Failure};
use crate::arguments::StartOptions;

pub(super) fn run(
    binary: &dyn Binary,
    options: StartOptions,
    notes: Vec<String>,
) -> Result<(), Failure> {
    let stop_with_stdin = options.stop_with_stdin;
    let settings = settings(binary, options, notes).and_then(|given| as_it_was_made(binary, given));
    let settings = settings.map_err(Failure::Usage)?;
    let config = settings.resolve().map_err(Failure::Usage)?;
    binary
        .start_logging(&config.observation.log, config.log_level.as_deref())
        .map_err(Failure::Usage)?;
    let services = binary.services(&config).map_err(Failure::Usage)?;
    if node::is_standby(&config) {
        return stand_by(&config, &services, stop_with_stdin);
    }
    let seat = NodeSeat::take(&config, &services).map_err(|sentence| failure(&config, sentence))?;
    let stopper = Arc::<OnceLock<Stopper>>::default();
    // Such a node may wait for long, and the first process of a container ignores other signals.
    let may_wait = seat.is_new() && config.cluster_state == ClusterState::Auto;
    if may_wait {
        stop_or_exit_when_told(Arc::clone(&stopper), stop_with_stdin)?;
    }
    let node = seat.start(&config, services).map_err(|sentence| failure(&config, sentence))?;
    stopper.get_or_init(|| node.stopper());
    // Otherwise the process that started this node has warned.
    if !stop_with_stdin {
        super::warn_if_unoptimised(binary);
    }
    node.leave_merges_unfinished();
    if !may_wait {
        stop_or_exit_when_told(stopper, stop_with_stdin)?;
    }
    serve(node, &config)
}

/// Without a node yet, there is nothing to stop in good order.
pub(super) fn stop_or_exit_when_told(
    stopper: Arc<OnceLock<Stopper>>,
    stop_with_stdin: bool,
) -> Result<(), Failure> {
    let stop = move || match stopper.get() {
        Some(stopper) => stopper.stop(),
        None => {
            node::log_queue::flush();
            std::process::exit(0);
        }
    };
    stop_when_told(stop, stop_with_stdin)
}

/// Follows an archive, and starts again as a member once the standby is promoted.
fn stand_by(
    config: &NodeConfig,
    services: &[Service],
    stop_with_stdin: bool,
) -> Result<(), Failure> {
    /// A standby can end at any point, so a long replay is not waited for.
    const STOP_TIMEOUT: Duration = Duration::from_secs(5);
    let (stop, is_told) = (Arc::new(Notify::new()), Arc::new(AtomicBool::new(false)));
    let (stopping, telling) = (Arc::clone(&stop), Arc::clone(&is_told));
    let on_signal = move || {
        telling.store(true, Ordering::Release);
        stopping.notify_one();
        std::thread::sleep(STOP_TIMEOUT);
        node::log_queue::flush();
        std::process::exit(0);
    };
    stop_when_told(on_signal, stop_with_stdin)?;
    super::on_one_thread(node::follow_until_promoted(config, services, &stop))?;
    if is_told.load(Ordering::Acquire) {
        return Ok(());
    }
    Err(Failure::Failed(format!("cannot start again: {}", start_again())))
}

fn stop_when_told(
    stop: impl Fn() + Clone + Send + 'static,
    stop_with_stdin: bool,
) -> Result<(), Failure> {
    stop_on_signals(stop.clone()).map_err(Failure::Failed)?;
    if stop_with_stdin {
        stop_at_end_of_input(stop).map_err(Failure::Failed)?;
    }
    Ok(())
}

/// Runs a started node until it is told to stop.
pub(super) fn serve(node: Node, config: &NodeConfig) -> Result<(), Failure> {
    let Addresses { etcd, peer, admin } = node.addresses();
    let name = &config.name;
    eprintln!("{name} serves etcd clients on {etcd}, peers on {peer}, operators on {admin}");
    let others = config.faces.iter().flat_map(|face| {
        let named = face.named.iter().map(|it| format!("{} ({})", it.listen.address, it.name));
        let addresses = face.listen.iter().map(|listen| listen.address.clone()).chain(named);
        addresses.map(|address| format!("{} on {address}", face.face))
    });
    if !config.faces.is_empty() {
        eprintln!("{name} also serves {}", others.collect::<Vec<_>>().join(", "));
    }
    let stopper = node.stopper();
    let ended = node.wait();
    if stopper.wants_restart() {
        return Err(Failure::Failed(format!("cannot start again: {}", start_again())));
    }
    ended.map_err(|sentence| failure(config, sentence))
}

/// Runs this program again in the same process, so that a service manager notices nothing. Returns
/// only if that fails.
fn start_again() -> std::io::Error {
    let mut arguments = std::env::args_os();
    let name = arguments.next().unwrap_or_default();
    // An upgrade may have replaced the file. The operator decides when the new one runs.
    let program = std::env::current_exe().ok().filter(|program| program.exists());
    let program = program.unwrap_or_else(|| "/proc/self/exe".into());
    node::log_queue::flush();
    Command::new(program).arg0(name).args(arguments).exec()
}

/// Why a node did not start, or ended. Its data directory records whether it was removed.
pub(super) fn failure(config: &NodeConfig, sentence: String) -> Failure {
    if DataDirectory::is_removed(&config.data_dir) {
        Failure::Removed(sentence)
    } else {
        Failure::Failed(sentence)
    }
}

/// Starts logging to standard error.
pub(super) fn log_to_stderr(binary: &dyn Binary, level: Option<&str>) -> Result<(), String> {
    binary.start_logging(&LogConfig::of_terminal(), level)
}

/// Stops the node in good order on SIGINT and SIGTERM. SIGHUP reopens the files of the log.
fn stop_on_signals(stop: impl Fn() + Send + 'static) -> Result<(), String> {
    let cannot = |error: std::io::Error| format!("cannot listen for signals: {error}");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
    let runtime = runtime.map_err(cannot)?;
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let [interrupt, terminate, hangup] = runtime.block_on(async { kinds.map(signal) });
    let (mut interrupt, mut terminate) = (interrupt.map_err(cannot)?, terminate.map_err(cannot)?);
    let mut hangup = hangup.map_err(cannot)?;
    let wait = move || {
        runtime.block_on(async {
            loop {
                tokio::select! {
                    _ = interrupt.recv() => break,
                    _ = terminate.recv() => break,
                    _ = hangup.recv() => node::log_queue::reopen(),
                }
            }
        });
        stop();
    };
    std::thread::Builder::new().name("signals".to_owned()).spawn(wait).map_err(cannot)?;
    Ok(())
}

/// Stops the node at the end of standard input: the process that started the node holds the other
/// end of the pipe, and has gone.
fn stop_at_end_of_input(stop: impl Fn() + Send + 'static) -> Result<(), String> {
    let wait = move || {
        // An error counts like the end of the input.
        drop(std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink()));
        stop();
    };
    let thread = std::thread::Builder::new().name("standard-input".to_owned()).spawn(wait);
    thread.map(drop).map_err(|error| format!("cannot watch standard input: {error}"))
}

/// Combines the settings: command line, environment, etcd's file, TOML file, defaults, in this
/// order of priority.
pub(super) fn settings(
    binary: &dyn Binary,
    options: StartOptions,
    notes: Vec<String>,
) -> Result<Settings, String> {
    let protocols = binary.protocols();
    let toml = |text: &str, origin: &str| {
        let settings = Settings::from_file(text, origin, &protocols)?;
        Ok(super::config_directory::expand(settings, Path::new(origin)))
    };
    let file = from_file(options.config.as_deref(), toml)?;
    let etcds_file = from_file(options.etcds.config_file.as_deref(), Settings::from_etcd_file)?;
    let mut variables = environment()?;
    if options.etcds.config_file.is_some() {
        // As in etcd, its configuration file overrides all its variables.
        variables.retain(|(name, _)| !name.starts_with("ETCD_"));
    }
    let environment = Settings::from_environment(variables, &protocols)?;
    let settings =
        Settings { notes, ..flags(options, &protocols) }.or(environment).or(etcds_file).or(file);
    super::home_directory::expand(settings)
}

/// The settings in a file, if one is given.
fn from_file(
    path: Option<&Path>,
    read: impl Fn(&str, &str) -> Result<Settings, String>,
) -> Result<Settings, String> {
    let Some(path) = path else { return Ok(Settings::default()) };
    let origin = path.display().to_string();
    let text =
        std::fs::read_to_string(path).map_err(|error| format!("cannot read {origin}: {error}"))?;
    read(&text, &origin)
}

/// The environment variables. Those that may be settings must be valid text.
fn environment() -> Result<Vec<(String, String)>, String> {
    let mut variables = Vec::new();
    for (name, value) in std::env::vars_os() {
        let Ok(name) = name.into_string() else { continue };
        match value.into_string() {
            Ok(value) => variables.push((name, value)),
            Err(_) if name.starts_with("QUORATE_") || name.starts_with("ETCD_") => {
                return Err(format!("environment variable {name} is not UTF-8"));
            }
            Err(_) => {}
        }
    }
    Ok(variables)
}

fn flags(options: StartOptions, protocols: &[Protocol]) -> Settings {
    let settings = Settings {
        name: options.name,
        rack: options.rack,
        region: options.region,
        data_dir: options.data_dir,
        etcd: options.etcd,
        peer: options.peer,
        admin: options.admin,
        initial_cluster: options.initial_cluster,
        initial_cluster_token: options.initial_cluster_token,
        initial_cluster_state: options.initial_cluster_state,
        accept_joins: options.accept_joins,
        trusted_proxies: options.trusted_proxies,
        initial_advertise_peer_urls: options.initial_advertise_peer_urls,
        advertise_etcd: options.advertise_etcd,
        web_skip_client_cert: options.web_skip_client_cert,
        web_serves: options.web_serves,
        web_origins: options.web_origins,
        temporal_ui: options.temporal_ui,
        non_voting_copies: options.non_voting_copies,
        spread_tables: options.spread_tables,
        spread_databases: options.spread_databases,
        split_databases: options.split_databases,
        spread_partitions: options.spread_partitions,
        spread_mib: options.spread_mib,
        spread_seconds: options.spread_seconds,
        max_snapshot_hours: options.max_snapshot_hours,
        postgres_version: options.postgres_version,
        auto_finalize: options.auto_finalize,
        files_window_mib: options.files_window_mib,
        backup_files: options.backup_files,
        standby_of: options.standby_of,
        standby_cluster: options.standby_cluster,
        standby_endpoint: options.standby_endpoint,
        s3_domains: options.s3_domains,
        heartbeat_ms: options.heartbeat_ms,
        election_ms: options.election_ms,
        lease_ms: options.lease_ms,
        auth_token: options.auth_token,
        auth_token_ttl: options.auth_token_ttl,
        bcrypt_cost: options.bcrypt_cost,
        initial_root_password_file: options.initial_root_password_file,
        cache_mib: options.cache_mib,
        reserve_mib: options.reserve_mib,
        clients_mib: options.clients_mib,
        front_ends: options.front_ends,
        appliers: options.appliers,
        force_new_cluster: options.force_new_cluster,
        drop_missing_groups: options.drop_missing_groups,
        takeover: options.takeover,
        quota_backend_bytes: options.quota_backend_bytes,
        auto_compaction_mode: options.auto_compaction_mode,
        auto_compaction_retention: options.auto_compaction_retention,
        watch_progress_notify_interval: options.watch_progress_notify_interval,
        test_feature_level: options.test_feature_level,
        log_level: options.log_level,
        slow_request_ms: options.observation.slow_request_ms,
        otlp_endpoint: options.observation.otlp_endpoint,
        otlp_samples_per_million: options.observation.otlp_samples_per_million,
        // A flag that is absent leaves the setting open.
        test_power_loss: options.test_power_loss.then_some(true),
        test_no_sync: options.test_no_sync.then_some(true),
        test_free_space_file: options.test_free_space_file,
        enable_faults: options.enable_faults.then_some(true),
        ..options.tls.settings().or(options.archive.settings())
    };
    options.etcds.or(options.faces.settings(protocols).or(settings))
}
