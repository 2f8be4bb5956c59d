//! The `quorate` binary: the allocator, the log and the list of services.
//!
//! Requests pass all three, so this crate is optimised. Not here: the commands (`cli`).

mod idle_memory;
mod logging;
mod services;
mod small_memory;

use std::process::ExitCode;

use cli::arguments::StartDevOptions;
use node::{LogConfig, NodeConfig, Protocol, Service};

/// The version, with the commit of the build if it was a git checkout (`build.rs`).
const VERSION: &str = if mutants::COMPILED_IN {
    concat!(env!("VERSION_WITH_COMMIT"), ", a test build: planted bugs are compiled in")
} else {
    env!("VERSION_WITH_COMMIT")
};

#[cfg(release_profile)]
const _: () = assert!(!mutants::COMPILED_IN, "planted bugs must not ship");

/// With the allocator of the C library, writes spent a fifth of the server's time there.
#[global_allocator]
static ALLOCATOR: memory::CountingAllocator<memory::ThreadCache<mimalloc::MiMalloc>> =
    // SAFETY: it is the only cache, and counting passes all calls on to it.
    memory::CountingAllocator(unsafe { memory::ThreadCache::new(mimalloc::MiMalloc) });

fn main() -> ExitCode {
    // The generator of schedules and the checkers of `chaos` are tested with running servers.
    if mutants::COMPILED_IN
        && let Ok(name) = std::env::var("PLANTED_BUG")
    {
        let mut known = mutants::Bug::OF_SCHEDULES.into_iter().chain(mutants::Bug::OF_CHAOS);
        let named = known.find(|bug| format!("{bug:?}") == name);
        assert!(
            named.is_some_and(mutants::plant_in_process),
            "{name} is no bug of running servers"
        );
    }
    let code = cli::run(&Quorate);
    node::audit::flush();
    node::log_queue::flush();
    code
}

struct Quorate;

impl cli::Binary for Quorate {
    fn version(&self) -> &'static str {
        VERSION
    }

    fn is_optimised(&self) -> bool {
        cfg!(optimised)
    }

    fn protocols(&self) -> Vec<Protocol> {
        services::protocols()
    }

    fn workflow_protocol(&self) -> Protocol {
        temporal::PROTOCOLS[0]
    }

    fn services(&self, config: &NodeConfig) -> Result<Vec<Service>, String> {
        services::all(config)
    }

    fn start_dev_services(
        &self,
        config: &NodeConfig,
        options: &StartDevOptions,
    ) -> Result<Vec<Service>, String> {
        services::for_start_dev(config, options)
    }

    fn backup_services(&self) -> Vec<Service> {
        services::for_backups()
    }

    fn start_logging(&self, log: &LogConfig, level: Option<&str>) -> Result<(), String> {
        logging::start(log, level)
    }

    fn prepare_allocator(&self) {
        small_memory::save_if_short();
        idle_memory::release_at_rest();
    }

    fn run_document_jobs(&self, memory_bytes: u64) -> Result<(), String> {
        web::run_jobs(memory_bytes)
    }
}
