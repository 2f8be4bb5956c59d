//! Regions of a local cluster: which member lies in which, and how long messages take between
//! them. Members take turns: with three regions, `n4` lies in the region of `n1`.
//!
//! The members of a cluster with regions know each other by the addresses of proxies, so `dev`
//! records its regions in the file `regions` and starts the proxies every time. Not here: delaying
//! the messages (`load::link_proxy`).

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use load::link_proxy::Distances;

use crate::member_process::Server;

/// Round trip between two regions, unless the user names one: about that across an ocean.
pub const ROUND_TRIP: Duration = Duration::from_millis(80);

/// Longest round trip. A write at a follower takes two, and clients wait for a second.
pub const ROUND_TRIP_MAX: Duration = Duration::from_millis(300);

/// Name of the file in the directory of `dev`.
const FILE: &str = "regions";

/// The regions of a cluster's founding members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Regions {
    members: usize,
    /// Invariant: from 2 to `members`.
    count: usize,
    round_trip: Duration,
}

/// Why a cluster cannot have these regions. The user has to correct an option or a file.
#[derive(Debug)]
pub enum RegionError {
    /// Fewer than two regions, or more than members.
    Count {
        count: usize,
        members: usize,
    },
    TooFar(Duration),
    /// A delay was named for a cluster without regions.
    DelayAlone,
    /// The cluster was founded with another number of regions; 0: without any.
    Founded {
        count: usize,
    },
    Damaged(PathBuf),
    File(PathBuf, io::Error),
}

impl fmt::Display for RegionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RegionError::Count { count, members } => write!(
                f,
                "--regions takes at least 2 and at most one for each node, not {count} for \
                 {members} nodes"
            ),
            RegionError::TooFar(round_trip) => write!(
                f,
                "--region-delay is at most {}ms, not {}ms",
                ROUND_TRIP_MAX.as_millis(),
                round_trip.as_millis()
            ),
            RegionError::DelayAlone => f.write_str("--region-delay needs --regions"),
            RegionError::Founded { count } => write!(
                f,
                "this cluster was founded with {count} regions: leave --regions out, or use \
                 another --data-dir"
            ),
            RegionError::Damaged(path) => write!(
                f,
                "{} is corrupt: it needs the lines nodes N, regions N and round-trip-ms N",
                path.display()
            ),
            RegionError::File(path, error) => write!(f, "cannot use {}: {error}", path.display()),
        }
    }
}

impl std::error::Error for RegionError {}

/// The user's options.
#[derive(Debug, Clone, Copy, Default)]
pub struct WantedRegions {
    pub count: Option<usize>,
    pub round_trip: Option<Duration>,
}

impl WantedRegions {
    /// The regions of a new cluster.
    ///
    /// # Errors
    /// The options are impossible.
    pub fn of_new(self, members: usize) -> Result<Option<Regions>, RegionError> {
        match (self.count, self.round_trip) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(RegionError::DelayAlone),
            (Some(count), round_trip) => {
                Regions::new(members, count, round_trip.unwrap_or(ROUND_TRIP)).map(Some)
            }
        }
    }

    /// The regions of the cluster that has run in `directory`. Only their delay can change.
    ///
    /// # Errors
    /// The options contradict the cluster, or its file cannot be read.
    pub fn of_existing(self, directory: &Path) -> Result<Option<Regions>, RegionError> {
        let recorded = recorded(directory)?;
        let count = recorded.map_or(0, |regions| regions.count);
        match recorded {
            _ if self.count.is_some_and(|wanted| wanted != count) => {
                Err(RegionError::Founded { count })
            }
            None if self.round_trip.is_some() => Err(RegionError::DelayAlone),
            None => Ok(None),
            Some(known) => {
                let round_trip = self.round_trip.unwrap_or(known.round_trip);
                Regions::new(known.members, count, round_trip).map(Some)
            }
        }
    }
}

impl Regions {
    /// # Errors
    /// The number of regions or the round trip is impossible.
    pub fn new(members: usize, count: usize, round_trip: Duration) -> Result<Regions, RegionError> {
        if !(2..=members).contains(&count) {
            return Err(RegionError::Count { count, members });
        }
        if round_trip > ROUND_TRIP_MAX {
            return Err(RegionError::TooFar(round_trip));
        }
        Ok(Regions { members, count, round_trip })
    }

    /// Number of the members that have a region.
    pub fn members(&self) -> usize {
        self.members
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// The name of a member's region: `r1`, `r2`, … Members are numbered from 0.
    pub fn name_of(&self, member: usize) -> String {
        format!("r{}", member % self.count + 1)
    }

    /// All members in the region of this one.
    pub fn beside(&self, member: usize) -> Vec<usize> {
        (member % self.count..self.members).step_by(self.count).collect()
    }

    /// Whether a majority is left, whichever region is lost.
    pub fn survive_a_loss(&self) -> bool {
        2 * self.beside(0).len() < self.members
    }

    /// How long messages take between the members.
    pub fn distances(&self) -> Distances {
        let regions = (0..self.members).map(|member| member % self.count).collect();
        Distances { regions, one_way: self.round_trip / 2 }
    }

    /// The program of a member, told its region. The region is also its rack, so that the replicas
    /// of each group lie in different regions.
    pub fn place(&self, member: usize, server: &Server) -> Server {
        let mut server = server.clone();
        if let Server::Quorate { options, .. } = &mut server {
            for option in ["--region", "--rack"] {
                options.extend([option.to_owned(), self.name_of(member)]);
            }
        }
        server
    }

    fn parse(text: &str) -> Option<Regions> {
        let field = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            line?.parse::<u16>().ok()
        };
        let round_trip = Duration::from_millis(field("round-trip-ms")?.into());
        Regions::new(field("nodes")?.into(), field("regions")?.into(), round_trip).ok()
    }
}

/// Records the regions of the cluster in `directory` durably, or that it has none.
///
/// # Errors
/// The file cannot be written.
pub(crate) fn record(directory: &Path, regions: Option<Regions>) -> Result<(), RegionError> {
    let path = directory.join(FILE);
    let write = || match regions {
        None if path.is_file() => std::fs::remove_file(&path),
        None => Ok(()),
        Some(Regions { members, count, round_trip }) => {
            let (unfinished, ms) = (path.with_extension("new"), round_trip.as_millis());
            let mut file = File::create(&unfinished)?;
            write!(file, "nodes {members}\nregions {count}\nround-trip-ms {ms}\n")?;
            file.sync_all()?;
            std::fs::rename(&unfinished, &path)?;
            File::open(directory)?.sync_all()
        }
    };
    write().map_err(|error| RegionError::File(path.clone(), error))
}

fn recorded(directory: &Path) -> Result<Option<Regions>, RegionError> {
    let path = directory.join(FILE);
    match std::fs::read(&path) {
        Ok(text) => match Regions::parse(&String::from_utf8_lossy(&text)) {
            None => Err(RegionError::Damaged(path)),
            regions => Ok(regions),
        },
        // A member that joined may have a directory of this name.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) => {
            Ok(None)
        }
        Err(error) => Err(RegionError::File(path, error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn regions(members: usize, count: usize) -> Regions {
        Regions::new(members, count, ROUND_TRIP).expect("possible")
    }

    #[test]
    fn only_messages_between_regions_take_time() {
        let five = regions(5, 3);
        assert_eq!((five.beside(3), five.name_of(3)), (vec![0, 3], "r1".to_owned()));
        let times = [(0, 3), (0, 1), (6, 0)]
            .map(|(from, to)| five.distances().between(from, to).as_millis());
        assert_eq!(times, [0, 40, 40]);
    }

    #[test]
    fn a_region_with_half_of_the_members_must_not_be_lost() {
        let survives = |(members, count)| regions(members, count).survive_a_loss();
        assert_eq!([(3, 3), (5, 3), (4, 4)].map(survives), [true; 3]);
        assert_eq!([(2, 2), (3, 2), (4, 3)].map(survives), [false; 3]);
    }

    #[test]
    fn impossible_options_are_refused() {
        let new = |count, round_trip| WantedRegions { count, round_trip }.of_new(3);
        assert!(matches!(new(Some(1), None), Err(RegionError::Count { .. })));
        assert!(matches!(new(Some(4), None), Err(RegionError::Count { .. })));
        assert!(matches!(new(None, Some(ROUND_TRIP)), Err(RegionError::DelayAlone)));
        assert!(matches!(new(Some(3), Some(ROUND_TRIP_MAX)), Ok(Some(_))));
        let beyond = ROUND_TRIP_MAX + Duration::from_millis(1);
        assert!(matches!(new(Some(3), Some(beyond)), Err(RegionError::TooFar(_))));
    }

    #[test]
    fn a_cluster_keeps_its_regions_and_may_change_their_delay() {
        let place = std::env::temp_dir().join(format!("quorate-regions-{}", std::process::id()));
        std::fs::create_dir_all(&place).expect("made");
        let again = |count, round_trip| WantedRegions { count, round_trip }.of_existing(&place);
        assert!(matches!(again(Some(3), None), Err(RegionError::Founded { count: 0 })));
        record(&place, Some(regions(5, 3))).expect("written");
        let text = std::fs::read_to_string(place.join(FILE)).expect("written");
        assert_eq!(text, "nodes 5\nregions 3\nround-trip-ms 80\n");
        assert_eq!(again(None, None).expect("known"), Some(regions(5, 3)));
        let nearer = again(Some(3), Some(Duration::ZERO)).expect("known");
        assert_eq!(nearer.map(|regions| regions.round_trip), Some(Duration::ZERO));
        assert!(matches!(again(Some(2), None), Err(RegionError::Founded { count: 3 })));
        std::fs::write(place.join(FILE), &text[..9]).expect("written");
        assert!(matches!(again(None, None), Err(RegionError::Damaged(_))));
        std::fs::remove_dir_all(&place).expect("the test's own directory");
    }
}
