//! The services that this binary contains.

use std::ffi::OsStr;
use std::path::Path;

use cli::arguments::StartDevOptions;
use etcd::{AuthSettings, Authentication, EtcdFace};
use node::{NodeConfig, Protocol, Service};
use operator::Recording;
use postgres::{HoldLimits, PostgresFace, PostgresVersion, SpreadLimits};
use redis::AvailableDatabases;
use temporal::InitialSetup;

/// The setting by which tests have workflows continue as new early.
const SUGGESTED_EVENTS: &str = "limit.historyCount.suggestContinueAsNew";
const PAYLOAD_BYTES: &str = "limit.blobSize.error";

/// Creates all services with the node's settings.
///
/// # Errors
/// One sentence about the first setting that is wrong.
pub(crate) fn all(config: &NodeConfig) -> Result<Vec<Service>, String> {
    with_workflows(config, InitialSetup::default())
}

/// As [`all`], with the namespaces of workflows that `server start-dev` asks for.
pub(crate) fn for_start_dev(
    config: &NodeConfig,
    options: &StartDevOptions,
) -> Result<Vec<Service>, String> {
    with_workflows(config, initial_setup(options)?)
}

fn with_workflows(config: &NodeConfig, workflows: InitialSetup) -> Result<Vec<Service>, String> {
    if config.requests.strict_reconfigurations.unwrap_or_else(is_called_etcd) {
        operator::check_reconfigurations_strictly();
    }
    let login = AuthSettings::of(&config.login)?;
    let authentication = Authentication::new(&login)?;
    etcd::wire::limits::tell(config.requests);
    let keys = Service::of_keys(EtcdFace::new(authentication, operator::routes));
    let mut services = vec![Service { console: etcd::CONSOLE, ..keys }];
    let available = AvailableDatabases::default();
    let usual = SpreadLimits::default();
    let spread = config.spread.map(|set| SpreadLimits {
        large: set.bytes.unwrap_or(usual.large),
        interval: set.interval.unwrap_or(usual.interval),
        moves_databases: set.moves_databases,
        ..usual
    });
    let mut holds = HoldLimits::default();
    holds.longest = config.longest_snapshot.unwrap_or(holds.longest);
    let tables = PostgresFace::new(spread, holds).with_bcrypt_cost(login.bcrypt_cost);
    let tables = tables.with_version(postgres_version(config)?);
    let tables = tables.with_split_databases(config.splits_databases);
    let topics = kafka::configured_service(config);
    services.extend(beside_keys(topics, tables, workflows, available.clone()));
    services.push(s3::service(config));
    let long_polls = [
        etcd::LONG_POLLS,
        kafka::LONG_POLLS,
        redis::LONG_POLLS,
        temporal::LONG_POLLS,
        s3::LONG_CALLS,
    ];
    let recording = if web::has_console(config) {
        Recording::On { long_polls: long_polls.concat() }
    } else {
        Recording::Off
    };
    let console = operator::console(config, recording);
    services.push(web::service(config, console, move |node| available.at(node)));
    Ok(services)
}

fn postgres_version(config: &NodeConfig) -> Result<PostgresVersion, String> {
    let Some(major) = config.postgres_version else { return Ok(PostgresVersion::default()) };
    PostgresVersion::of_major(major)
        .ok_or_else(|| format!("postgres-version is {major}; it should be 15 or 17"))
}

/// The services for commands that read or restore a backup, and serve no client.
pub(crate) fn for_backups() -> Vec<Service> {
    let tables = PostgresFace::new(None, HoldLimits::default());
    let mut services = beside_keys(
        kafka::service(),
        tables,
        InitialSetup::default(),
        AvailableDatabases::default(),
    );
    services.push(s3::without_face());
    services
}

fn beside_keys(
    topics: Service,
    tables: PostgresFace,
    workflows: InitialSetup,
    available: AvailableDatabases,
) -> Vec<Service> {
    vec![
        topics,
        postgres::service(tables),
        redis::service_with(available),
        redis::cluster_service(),
        temporal::service(workflows),
    ]
}

/// The protocols beside etcd's.
pub(crate) fn protocols() -> Vec<Protocol> {
    [
        kafka::PROTOCOLS,
        postgres::PROTOCOLS,
        redis::PROTOCOLS,
        temporal::PROTOCOLS,
        web::PROTOCOLS,
        s3::PROTOCOLS,
    ]
    .concat()
}

fn initial_setup(options: &StartDevOptions) -> Result<InitialSetup, String> {
    let mut initial_setup = InitialSetup::default();
    for name in options.namespaces.iter().filter(|name| *name != "default") {
        initial_setup.add_namespace(name.clone());
    }
    for (name, kind) in &options.search_attributes {
        initial_setup.add_search_attribute(name, kind)?;
    }
    for (name, value) in &options.dynamic_config_value {
        let number =
            || value.parse().map_err(|_| format!("{name} is {value:?}; it should be a number"));
        match name.as_str() {
            SUGGESTED_EVENTS => initial_setup.suggest_after(number()?),
            PAYLOAD_BYTES => initial_setup.limit_payloads(number()?),
            _ => {}
        }
    }
    Ok(initial_setup)
}

/// Users who start this program under etcd's name expect etcd's strict check.
fn is_called_etcd() -> bool {
    let program = std::env::args_os().next().unwrap_or_default();
    Path::new(&program).file_name() == Some(OsStr::new("etcd"))
}
