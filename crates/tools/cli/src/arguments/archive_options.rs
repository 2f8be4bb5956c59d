//! Options of `archive`, and those with which other commands reach an archive.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use jiff::civil::Time;
use jiff::tz::TimeZone;
use node::archive::Target;
use node::{Settings, long_duration, wall_now};

use super::Contact;
use super::written_time::time_ms;

const DAY_MS: u64 = 86_400_000;
const DEFAULT_WAIT: Duration = Duration::from_mins(10);
/// Larger numbers are rather seconds since 1970 than cuts.
const CUT_NUMBER_MAX: u64 = 1_000_000_000;

/// How an archive is reached and read.
#[derive(Clone, Debug, Default, Args)]
pub struct ArchiveAccess {
    /// File with the archive's encryption keys (see `archive keygen`), or none.
    #[arg(long, value_name = "FILE")]
    pub archive_key: Option<PathBuf>,
    /// URL of the store [default: AWS_ENDPOINT_URL, or the provider's own].
    #[arg(long, value_name = "URL")]
    pub archive_endpoint: Option<String>,
    /// Source of the credentials: environment (such as AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY), or instance (the role of the pod or machine) [default: environment].
    #[arg(long, value_name = "SOURCE")]
    pub archive_credentials: Option<String>,
}

/// The archive that nodes write.
#[derive(Clone, Debug, Default, Args)]
pub struct ArchiveSettings {
    /// Back up continuously to s3://BUCKET/PREFIX (also gs:// and az://), or to a directory that
    /// all nodes share.
    #[arg(long, value_name = "LOCATION")]
    pub archive: Option<String>,
    /// Retention time of the archive: a duration such as 36h or 30d, or forever [default: 14d].
    #[arg(long, value_name = "DURATION")]
    pub archive_keep: Option<String>,
    #[command(flatten)]
    pub access: ArchiveAccess,
}

impl ArchiveSettings {
    pub fn settings(self) -> Settings {
        let ArchiveAccess { archive_key, archive_endpoint, archive_credentials } = self.access;
        let (archive, archive_keep) = (self.archive, self.archive_keep);
        let rest = Settings::default();
        Settings {
            archive,
            archive_keep,
            archive_key,
            archive_endpoint,
            archive_credentials,
            ..rest
        }
    }
}

/// One cluster's archive in a location.
#[derive(Clone, Debug, Default, Args)]
pub struct ArchiveChoice {
    /// Id of the archived cluster, if the location has several [default: the only one that no
    /// promotion has sealed].
    #[arg(long, value_name = "ID", value_parser = |id: &str| u64::from_str_radix(id, 16))]
    pub cluster: Option<u64>,
    #[command(flatten)]
    pub access: ArchiveAccess,
}

/// How long a command waits for its store.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct ArchiveWait {
    /// How long to wait for a store that is away or overloaded, such as 30s, 2h or 0 [default: 10m;
    /// 0 for `archive status`].
    #[arg(long, value_name = "DURATION", value_parser = wait)]
    pub archive_wait: Option<Duration>,
}

impl ArchiveWait {
    pub fn limit(self) -> Duration {
        self.archive_wait.unwrap_or(DEFAULT_WAIT)
    }
}

/// One instant of an archive.
#[derive(Clone, Debug, Default, Args)]
pub struct RestoreSource {
    /// The instant of the archive: a time with a zone, such as 2026-12-29T14:03:10Z or the output
    /// of `date`; mark:NAME; cut:NUMBER; or latest [default: latest].
    #[arg(long, value_name = "INSTANT", value_parser = target)]
    pub at: Option<Target>,
    #[command(flatten)]
    pub choice: ArchiveChoice,
    #[command(flatten)]
    pub wait: ArchiveWait,
}

/// Options of `archive`.
#[derive(Debug, Args)]
pub struct ArchiveOptions {
    #[command(subcommand)]
    pub task: ArchiveTask,
}

/// An archive that is read directly or through its cluster.
#[derive(Debug, Args)]
pub struct ArchiveView {
    /// s3://BUCKET/PREFIX or a directory [default: ask the running cluster].
    pub location: Option<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub choice: ArchiveChoice,
    #[command(flatten)]
    pub wait: ArchiveWait,
    #[command(flatten)]
    pub contact: Contact,
}

/// Commands for the continuous backup.
#[derive(Debug, Subcommand)]
pub enum ArchiveTask {
    /// Create an encryption key. Keep a copy outside the cluster: nothing can be restored without
    /// it.
    Keygen {
        /// The key file. It must not exist.
        file: PathBuf,
    },
    /// Show which times can be restored, and the newest marks. Fails if there is a problem.
    Status(ArchiveView),
    /// Name the present instant for `--at mark:NAME`. Returns once it can be restored.
    Mark {
        name: String,
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        contact: Contact,
    },
    /// List destructive operations, each with its time, its user and the last cut before it.
    Events {
        /// A time such as 2026-12-29T14:00Z, a time of day in UTC, or a duration such as 2h.
        #[arg(long, value_name = "TIME", value_parser = |text: &str| since(text, wall_now().0))]
        since: Option<u64>,
        /// Show only the newest ones.
        #[arg(long, default_value_t = 100)]
        limit: u32,
        #[command(flatten)]
        view: ArchiveView,
    },
    /// Read and check every object that a restore can need.
    Verify {
        /// s3://BUCKET/PREFIX or a directory [default: QUORATE_ARCHIVE].
        location: Option<String>,
        /// Also restore one instant, a Raft group at a time, into TMPDIR, and compare the hashes.
        #[arg(long)]
        replay: bool,
        #[command(flatten)]
        source: RestoreSource,
    },
    /// Have the running cluster upload a new full copy, after `verify` or `status` found
    /// corruption. Returns once a new cut can be restored.
    Repair {
        #[command(flatten)]
        wait: ArchiveWait,
        #[command(flatten)]
        contact: Contact,
    },
    /// Apply a retention time, for nodes that run with --archive-keep forever. Run it daily.
    Expire {
        /// s3://BUCKET/PREFIX or a directory [default: QUORATE_ARCHIVE].
        location: Option<String>,
        /// The retention time, such as 14d.
        #[arg(long, alias = "keep", value_name = "DURATION")]
        archive_keep: String,
        /// Delete at once, also in a full store. Running restores of the expired cuts then fail.
        #[arg(long)]
        now: bool,
        #[command(flatten)]
        choice: ArchiveChoice,
        #[command(flatten)]
        wait: ArchiveWait,
    },
}

/// Nodes of one standby cluster.
#[derive(Debug, Args)]
pub struct StandbyNodes {
    /// Admin addresses of one or more nodes of the standby: host:port, separated by commas.
    #[arg(long, value_delimiter = ',', default_value = "127.0.0.1:2381")]
    pub admin: Vec<String>,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
}

/// Options of `standby`.
#[derive(Debug, Args)]
pub struct StandbyOptions {
    #[command(subcommand)]
    pub task: StandbyTask,
}

/// Commands for a standby cluster.
#[derive(Debug, Subcommand)]
pub enum StandbyTask {
    /// Show each node's last cut and lag. Fails unless all follow the archive.
    Status(StandbyNodes),
}

/// Options of `promote`. It needs the archive's key, and permission to write to its store.
#[derive(Debug, Args)]
pub struct PromoteOptions {
    /// The primary's archive, as this machine reaches it [default: as in --standby-of].
    pub location: Option<String>,
    /// Switchover: the running primary first stops its writes and archives all, so none is lost.
    #[arg(long)]
    pub planned: bool,
    /// Promote a standby even if it reports a problem or is still copying.
    #[arg(long)]
    pub force: bool,
    /// Seconds to wait for the primary, and then for the new cluster.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    pub timeout: u32,
    #[command(flatten)]
    pub nodes: StandbyNodes,
    #[command(flatten)]
    pub access: ArchiveAccess,
}

fn target(text: &str) -> Result<Target, String> {
    match text.split_once(':') {
        Some(("mark", name)) => Ok(Target::Mark(name.to_owned())),
        Some(("cut", number)) => number.parse().map(Target::Cut).map_err(|it| it.to_string()),
        _ if text == "latest" => Ok(Target::Latest),
        None if text.parse::<u64>().is_ok_and(|number| number > CUT_NUMBER_MAX) => {
            Err(format!("for seconds since 1970, use @{text}; for a cut, use cut:{text}"))
        }
        None if text.parse::<u64>().is_ok() => Err(format!("for a cut, use cut:{text}")),
        None if text.starts_with(char::is_alphabetic) => Ok(Target::Mark(text.to_owned())),
        _ => time_ms(text, wall_now().0).map(Target::Time),
    }
}

fn wait(text: &str) -> Result<Duration, String> {
    let zero = matches!(text, "0" | "0s").then_some(Duration::ZERO);
    zero.or_else(|| long_duration(text)).ok_or_else(|| "give a duration such as 30s".to_owned())
}

pub(super) fn since(text: &str, now_ms: u64) -> Result<u64, String> {
    if let Some(ago) = long_duration(text) {
        return Ok(now_ms.saturating_sub(ago.as_millis().try_into().unwrap_or(u64::MAX)));
    }
    let of_day =
        text.parse::<Time>().ok().filter(|_| text.contains(':') && !text.contains(['-', '+']));
    let first = of_day.and_then(|time| TimeZone::UTC.to_timestamp(time.on(1970, 1, 1)).ok());
    match first.map(|first| first.as_millisecond().unsigned_abs()) {
        Some(of_day_ms) => Ok(now_ms - now_ms.saturating_sub(of_day_ms) % DAY_MS),
        None => time_ms(text, now_ms),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_are_read_as_clients_print_them() {
        let times = [
            "1970-01-01T00:00:01.5Z",
            "1970-01-01 01:00:01.500999+01",
            "1970-01-01 00:00:01.5 UTC",
        ];
        assert_eq!(times.map(target), [1500; 3].map(|ms| Ok(Target::Time(ms))));
        assert_eq!(["cut:7", "latest"].map(target), [Ok(Target::Cut(7)), Ok(Target::Latest)]);
        assert_eq!(target("before"), target("mark:before"));
        for wrong in
            ["2026-12-29T14:03:10", "14:03", "81234", "cut:x", "Wed Dec 30 09:20:01 2026", ""]
        {
            assert!(target(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_time_of_day_is_the_last_one_that_has_passed() {
        let hour = |text| since(text, 36 * 3_600_000).unwrap() / 3_600_000;
        assert_eq!(
            ["11:00", "13:00", "2h", "1d", "1970-01-01T05:00Z"].map(hour),
            [35, 13, 34, 12, 5]
        );
        assert!(since("2020", DAY_MS).is_err(), "a year is not 20:20");
    }
}
