//! The memory that this process may take, as the machine, its control group or a limit says.

use rustix::process::{Resource, getrlimit};
use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// Allocators reserve much more address space than they use.
const ADDRESSES_PER_BYTE: u64 = 2;

/// The least of all limits, in bytes. What cannot be read limits nothing.
#[must_use]
pub fn available_bytes() -> usize {
    let machine = read_to_string("/proc/meminfo").ok().and_then(|text| total(&text));
    let groups = read_to_string("/proc/self/cgroup").unwrap_or_default();
    let groups = limit_files(&groups).into_iter().filter_map(|file| limit(&file));
    let addresses = getrlimit(Resource::As).current.map(|most| most / ADDRESSES_PER_BYTE);
    let least = groups.chain(machine).chain(addresses).min();
    least.map_or(usize::MAX, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX))
}

/// The part of the memory that one kind of buffers may take, of many.
const BUFFERS_PART: usize = 8;

/// What a kind of buffers may take: `most` where there is plenty, less on a small machine, but
/// always `least`.
#[must_use]
pub fn buffer_bytes(least: usize, most: usize) -> usize {
    static AVAILABLE: LazyLock<usize> = LazyLock::new(available_bytes);
    (*AVAILABLE / BUFFERS_PART).clamp(least, most)
}

/// `MemTotal` of `/proc/meminfo`.
fn total(text: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok()? << 10)
}

/// The files that hold limits for the control groups of `/proc/self/cgroup`, and for those around
/// them. In a container, the group's own path is often not there, but the root's is.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        let mut fields = line.splitn(3, ':').skip(1);
        let (Some(controllers), Some(path)) = (fields.next(), fields.next()) else { continue };
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|one| one == "memory") => {
                ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
            }
            _ => continue,
        };
        let path = Path::new(path.trim_start_matches('/'));
        files.extend(path.ancestors().map(|group| Path::new(root).join(group).join(file)));
    }
    files
}

/// `max` stands for none.
fn limit(file: &Path) -> Option<u64> {
    read_to_string(file).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_come_from_both_versions_of_control_groups() {
        let second = limit_files("0::/system.slice/quorate.service\n");
        let names = ["system.slice/quorate.service/", "system.slice/", ""];
        let expected =
            names.map(|group| PathBuf::from(format!("/sys/fs/cgroup/{group}memory.max")));
        assert_eq!(second, expected);
        let first = limit_files("9:cpu:/a\n4:memory:/docker/1\n");
        assert!(first.contains(&"/sys/fs/cgroup/memory/docker/1/memory.limit_in_bytes".into()));
        assert_eq!(first.len(), 3);
    }

    #[test]
    fn the_machine_says_its_memory() {
        assert_eq!(total("MemTotal:  2048 kB\nMemFree: 1 kB\n"), Some(2 << 20));
        assert!(available_bytes() > 64 << 20);
    }
}
