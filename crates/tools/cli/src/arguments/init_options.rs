//! Options of `init`.

use std::path::PathBuf;

use clap::Args;

/// Options of `init`.
#[derive(Debug, Args)]
pub struct InitOptions {
    /// Host name or IP address of each node, at which clients and other nodes reach it. Nodes are
    /// called n1, n2, … unless you write NAME=HOST.
    #[arg(value_name = "HOST", required_unless_present = "renew")]
    pub hosts: Vec<String>,
    /// Directory for the folders of the hosts and the operator.
    #[arg(long, default_value = "quorate-cluster")]
    pub dir: PathBuf,
    /// Write folders for further hosts of the cluster in --dir.
    #[arg(long, conflicts_with = "offset")]
    pub add: bool,
    /// Forget these hosts of the cluster in --dir, by name or address, after their nodes were
    /// removed. Their certificates are not renewed any more.
    #[arg(long, conflicts_with_all = ["add", "renew", "offset", "data_dir", "san"])]
    pub remove: bool,
    /// Issue a new certificate for each host of the cluster in --dir. All keys stay.
    #[arg(long, conflicts_with_all = ["hosts", "add", "offset", "data_dir"])]
    pub renew: bool,
    /// Further names or addresses for the certificates, such as a load balancer's or
    /// *.s3.example.com, separated by commas. Later certificates keep them.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub san: Vec<String>,
    /// Lifetime of the nodes' certificates. That of the CA is ten years.
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub days: u32,
    /// Absolute path of the data directory on the hosts [default: data, in the host's folder].
    #[arg(long)]
    pub data_dir: Option<String>,
    /// Number added to every port.
    #[arg(long, value_parser = clap::value_parser!(u16).range(..=30_000))]
    pub offset: Option<u16>,
}
