//! `quorate dev`: runs a local cluster of this binary. Also finds the settings of one of its
//! members that is started by hand.

pub(super) mod service_container;
mod with_command;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use clients::local_certificates::LocalCertificates;
use local_cluster::clone_directory::is_clone;
use local_cluster::dev_cluster::{self, DevPlan};
use local_cluster::dev_directory;
use local_cluster::init_script;
use local_cluster::local_member;
use local_cluster::regions::WantedRegions;
use local_cluster::{ForeignPageCheck, OutsideListeners};
use node::{Settings, Surroundings, foreign_page_objection};

use super::{Binary, Failure};
use crate::arguments::DevOptions;

/// The rules of a node's ports, for a port on the loopback interface without logins.
const FOREIGN_PAGES: ForeignPageCheck = |headers, uri| {
    let around = Surroundings { is_local: true, is_guarded: false, advertised: &[] };
    foreign_page_objection(headers, uri, &around)
};

/// Runs the cluster until it is told to stop.
pub(super) fn run(binary: &dyn Binary, options: DevOptions) -> Result<(), Failure> {
    let names_a_point = options.source.at.is_some() || options.source.choice.cluster.is_some();
    if names_a_point && options.from.is_none() {
        return Err(Failure::Usage("--at and --cluster need --from".to_owned()));
    }
    if !options.command.is_empty() {
        return with_command::run(binary, &options);
    }
    if let Some(from) = &options.from {
        if options.nodes.is_some_and(|nodes| nodes != 1) {
            let why = "--from cannot be used with --nodes, unless a command follows --";
            return Err(Failure::Usage(why.to_owned()));
        }
        super::clone::restore(binary, from, &options)?;
    }
    if is_clone(&options.data_dir).map_err(Failure::Usage)? && options.secure {
        return Err(Failure::Usage("a clone keeps its source's users: leave --secure out".into()));
    }
    let init = init_script::steps(&options.init).map_err(Failure::Usage)?;
    let layout = dev_directory::lay_out(&options.data_dir, options.nodes, options.offset);
    let layout = layout.map_err(Failure::Usage)?;
    let wanted = WantedRegions { count: options.regions, round_trip: options.region_delay };
    let regions = match layout.is_new(&options.data_dir) {
        true => wanted.of_new(layout.members.len()),
        false => wanted.of_existing(&options.data_dir),
    };
    let plan = DevPlan {
        layout,
        regions: regions.map_err(|error| Failure::Usage(error.to_string()))?,
        server: super::server(options.etcd_binary.as_deref(), node_options(&options))?,
        outside: { options.listen }.map(|address| OutsideListeners {
            address,
            advertised_host: options.advertise_host,
            named: options.named_listener,
        }),
        init,
        is_restored: options.from.is_some(),
        data_dir: options.data_dir,
        json: options.json,
        restart: options.restart,
        secure: options.secure,
        break_it: options.enable_faults.then_some(FOREIGN_PAGES),
    };
    super::warn_if_unoptimised(binary);
    super::on_one_thread(dev_cluster::run(&plan))
}

/// The options that `dev` passes on to its nodes.
fn node_options(options: &DevOptions) -> Vec<String> {
    let version = version_option(options);
    if options.from.is_some() {
        return Vec::from_iter(version);
    }
    let access = &options.source.choice.access;
    let key = access.archive_key.as_ref().map(|file| file.display().to_string());
    let archive = [
        ("archive", &options.archive),
        ("archive-keep", &options.archive_keep),
        ("archive-key", &key),
        ("archive-endpoint", &access.archive_endpoint),
        ("archive-credentials", &access.archive_credentials),
    ];
    let given =
        archive.iter().filter_map(|(name, value)| Some(format!("--{name}={}", value.as_ref()?)));
    let faults = options.enable_faults.then(|| "--enable-faults".to_owned());
    given.chain(faults).chain(version).collect()
}

/// Nodes of clones and of temporary clusters read no variables, so the variable becomes an option.
fn version_option(options: &DevOptions) -> Option<String> {
    let variable = || std::env::var("QUORATE_POSTGRES_VERSION").ok();
    Some(format!("--postgres-version={}", options.postgres_version.clone().or_else(variable)?))
}

/// Completes the settings of `quorate start` for a member that `dev` or `join` created: name,
/// addresses and certificates come from its data directory.
///
/// One sentence: the directory contains the nodes of a cluster, or a node that `quorate dev` must
/// start first.
pub(super) fn as_it_was_made(
    binary: &dyn Binary,
    mut settings: Settings,
) -> Result<Settings, String> {
    let name = settings.name.as_deref().unwrap_or("default");
    let usual = || Path::new("quorate-data").join(name);
    let data_dir: PathBuf = settings.data_dir.clone().unwrap_or_else(usual);
    let shown = data_dir.display();
    if let Some(member) = dev_directory::member_below(&data_dir) {
        return Err(format!(
            "{shown} holds the nodes of a cluster: quorate dev --data-dir {shown} starts all of \
             them, quorate start --data-dir {shown}/{member} one"
        ));
    }
    if settings.web_origins.is_none() && is_local_trial(&data_dir) {
        settings.web_origins = Some("loopback".to_owned());
    }
    // With all addresses given, the file is not needed, and may even be damaged.
    let says_all = [&settings.name, &settings.etcd, &settings.peer, &settings.admin];
    if says_all.into_iter().all(Option::is_some) {
        return Ok(settings);
    }
    let Some(mut place) = local_member::recorded(&data_dir)? else { return Ok(settings) };
    let founds = settings.initial_cluster.is_none() && !dev_directory::has_run(&data_dir);
    if let (true, Some(cluster)) = (founds, data_dir.parent()) {
        return Err(format!(
            "{shown} is of a node that has never run: quorate dev --data-dir {} starts it with the \
             others",
            cluster.display()
        ));
    }
    for (protocol, address) in place.addresses.leave_out_taken() {
        eprintln!("{protocol} is not served: another process uses {address}");
    }
    // The names of listeners are those of the settings.
    let listeners = place.addresses.by_name();
    let listeners = listeners.map(|(name, address)| format!("{name} = {address:?}\n"));
    let listeners: String = listeners.collect();
    let mut made = Settings::from_file(&listeners, "addresses", &binary.protocols())?;
    made.name = Some(place.name);
    if settings.initial_cluster.is_some() || settings.initial_advertise_peer_urls.is_some() {
        // The settings give the peer address, and the member listens there.
        made.peer = None;
    }
    let certificates = data_dir.parent().and_then(LocalCertificates::of_cluster);
    if let (Some(files), None) = (certificates, &settings.cert_file) {
        made.cert_file = Some(files.member.clone());
        made.key_file = Some(files.member_key.clone());
        made.peer_cert_file = Some(files.member);
        made.peer_key_file = Some(files.member_key);
        made.peer_trusted_ca_file = Some(files.authority);
        made.peer_client_cert_auth = Some(true);
    }
    Ok(settings.or(made))
}

/// Whether the member is one of `dev`, or has joined those: its web port is for this machine alone.
fn is_local_trial(data_dir: &Path) -> bool {
    let is_local =
        |address: &str| address.parse().is_ok_and(|at: SocketAddr| at.ip().is_loopback());
    local_member::recorded(data_dir).ok().flatten().is_some_and(|place| {
        place.addresses.by_name().any(|(name, address)| name == "web" && is_local(address))
    })
}
