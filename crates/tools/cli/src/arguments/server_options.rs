//! Options of `server start-dev`, which are those of Temporal's command line. SDKs start their test
//! server with them.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::{Args, Subcommand};

/// Options of `server`.
#[derive(Debug, Args)]
pub struct ServerOptions {
    /// The command.
    #[command(subcommand)]
    pub task: ServerTask,
}

/// Commands of `server`.
#[derive(Debug, Subcommand)]
pub enum ServerTask {
    /// Serve workflows for tests and trials. By default, their data is deleted when the process
    /// exits.
    StartDev(StartDevOptions),
}

/// Options of `server start-dev`.
#[derive(Debug, Args)]
pub struct StartDevOptions {
    /// Port for SDKs.
    #[arg(short, long, default_value_t = 7233)]
    pub port: u16,
    /// Address to listen on.
    #[arg(long, default_value = "127.0.0.1", value_parser = parse_ip)]
    pub ip: IpAddr,
    /// A namespace besides `default`. Can be repeated.
    #[arg(short, long = "namespace", value_name = "NAME")]
    pub namespaces: Vec<String>,
    /// A search attribute and its type. Can be repeated.
    #[arg(long = "search-attribute", value_name = "NAME=TYPE", value_parser = parse_pair)]
    pub search_attributes: Vec<(String, String)>,
    /// Directory for persistent data.
    #[arg(short = 'f', long, value_name = "DIRECTORY")]
    pub db_filename: Option<PathBuf>,
    /// Log level: debug, info, warn, error or never.
    #[arg(long, default_value = "warn")]
    pub log_level: String,
    /// limit.historyCount.suggestContinueAsNew=EVENTS suggests continue-as-new to workers after
    /// this many events, and limit.blobSize.error=BYTES makes them reject larger payloads. All
    /// others have no effect.
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
    pub dynamic_config_value: Vec<(String, String)>,
    /// Has no effect: there is no web UI.
    #[arg(long)]
    pub headless: bool,
    /// Has no effect.
    #[arg(long, hide = true)]
    pub log_format: Option<String>,
    /// Has no effect.
    #[arg(long, hide = true)]
    pub ui_port: Option<u16>,
    /// Has no effect.
    #[arg(long, hide = true)]
    pub http_port: Option<u16>,
    /// Has no effect.
    #[arg(long, hide = true)]
    pub metrics_port: Option<u16>,
    /// Has no effect.
    #[arg(long, hide = true)]
    pub sqlite_pragma: Vec<String>,
}

fn parse_ip(text: &str) -> Result<IpAddr, String> {
    let address = if text == "localhost" { "127.0.0.1" } else { text };
    address.parse().map_err(|_| "it must be an IP address".to_owned())
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    let parts = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let parts = parts.map(|(name, value)| (name.to_owned(), value.to_owned()));
    parts.ok_or_else(|| "it should look like NAME=VALUE".to_owned())
}
