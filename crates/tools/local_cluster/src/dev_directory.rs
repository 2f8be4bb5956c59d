//! The directory of `quorate dev`: one directory for each member, with the recorded addresses, so
//! that a member listens again where the others expect it.
//!
//! `dev` names the members `n1`, `n2`, …; a member that joined may have a directory with any name.
//!
//! Invariants: existing members have priority over options, which count only for a new cluster.
//! Before the first member of a new cluster runs, exactly the directories of its founders have
//! recorded addresses. A member with addresses that never ran is therefore a founder.
//!
//! Not here: running the members, and the file with the addresses (`local_member`).

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use crate::directory_owner::Owner;
use crate::local_member::{self, LocalMember};
use crate::port_plan;

/// Default number of members in a new cluster.
const NODES: usize = 3;

/// A directory that was found.
#[derive(Debug, Clone)]
struct Found {
    directory: String,
    /// The number in the name `n1`, `n2`, …
    number: Option<usize>,
    standing: Standing,
    recorded: Option<LocalMember>,
    /// `None` if it never ran, is damaged, or belongs to a stock etcd.
    owner: Option<Owner>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Standing {
    /// The member never ran.
    Unused,
    Removed,
    Member,
}

/// The members to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    /// Names of directories, with their members; not empty.
    pub members: Vec<(String, LocalMember)>,
    /// One sentence for each member that is left out.
    pub left_out: Vec<String>,
    /// Directories of an interrupted first start that this cluster does not use.
    pub abandoned: Vec<String>,
    /// Added to every port.
    pub(crate) offset: u16,
    /// The highest number of a directory or member, including those left out.
    highest_number: usize,
}

/// The name of the first member in this directory, if the directory is no member's itself.
#[must_use]
pub fn member_below(directory: &Path) -> Option<String> {
    if has_run(directory) {
        return None;
    }
    let found = look(directory).ok()?.into_iter();
    let mut members =
        found.filter(|one| one.standing == Standing::Member && one.recorded.is_some());
    members.next().map(|member| member.directory)
}

/// Whether the member with this data directory has run.
pub fn has_run(data_dir: &Path) -> bool {
    // Stock etcd keeps its data in `member`.
    data_dir.join("identity").exists() || data_dir.join("member").exists()
}

impl Layout {
    /// Whether no member in `directory` has run yet.
    pub fn is_new(&self, directory: &Path) -> bool {
        !self.members.iter().any(|(name, _)| has_run(&directory.join(name)))
    }

    /// Records the addresses of all members before the first one runs. After an interrupted start,
    /// the next one recognizes the founders by them.
    ///
    /// # Errors
    /// One sentence.
    pub fn record(&self, directory: &Path) -> Result<(), String> {
        let abandoned = self.abandoned.iter();
        abandoned
            .map(|name| directory.join(name))
            .try_for_each(|path| local_member::forget(&path))?;
        let mut members = self.members.iter();
        members.try_for_each(|(name, place)| local_member::record(&directory.join(name), place))
    }

    /// A place for another member. `taken` lists the names and addresses in the cluster, which it
    /// must not use. `None` if there are no free ports left.
    pub fn next(&self, taken: &BTreeSet<String>) -> Option<LocalMember> {
        let own = self.members.iter().flat_map(|(_, place)| {
            let addresses = place.addresses.by_name().map(|(_, address)| address);
            addresses.chain([place.name.as_str()])
        });
        let own: BTreeSet<&str> = own.chain(taken.iter().map(String::as_str)).collect();
        let numbers = self.highest_number + 1..;
        let mut places = numbers.map_while(|number| LocalMember::planned(number, self.offset).ok());
        places.find(|place| {
            let mut addresses = place.addresses.by_name();
            let is_free = !addresses.any(|(_, address)| own.contains(address));
            is_free && !own.contains(place.name.as_str())
        })
    }

    /// The place that `dev` first gave to the member of this name, if no member here uses it.
    pub(crate) fn first_place_of(&self, name: &str) -> Option<LocalMember> {
        let place = LocalMember::planned(number(name)?, self.offset).ok()?;
        let is_free = |(directory, other): &(String, LocalMember)| {
            directory != name && other.addresses.etcd() != place.addresses.etcd()
        };
        self.members.iter().all(is_free).then_some(place)
    }
}

/// Reads `directory` and determines which members to run. `nodes` and `offset` are the user's
/// options.
///
/// # Errors
/// One sentence: the options contradict the existing members, or are impossible.
pub fn lay_out(
    directory: &Path,
    nodes: Option<usize>,
    offset: Option<u16>,
) -> Result<Layout, String> {
    arrange(&look(directory)?, &directory.display().to_string(), nodes, offset)
}

fn look(directory: &Path) -> Result<Vec<Found>, String> {
    let mut found = Vec::new();
    let unreadable =
        |error: std::io::Error| format!("cannot read {}: {error}", directory.display());
    let entries = match std::fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(found),
        Err(error) => return Err(unreadable(error)),
    };
    for entry in entries {
        let entry = entry.map_err(unreadable)?;
        let (path, directory) = (entry.path(), entry.file_name().display().to_string());
        let (number, owner) = (number(&directory), Owner::read(&path));
        if number.is_none() && owner.is_none() {
            continue;
        }
        let standing = match (has_run(&path), path.join("removed").exists()) {
            (_, true) => Standing::Removed,
            (true, false) => Standing::Member,
            (false, false) => Standing::Unused,
        };
        let recorded = local_member::recorded(&path)?;
        found.push(Found { directory, number, standing, recorded, owner });
    }
    found.sort_by(|a, b| {
        (a.number.is_none(), a.number, &a.directory).cmp(&(
            b.number.is_none(),
            b.number,
            &b.directory,
        ))
    });
    Ok(found)
}

/// The number in the name `n1`, `n2`, …
fn number(name: &str) -> Option<usize> {
    let number = name.strip_prefix('n')?.parse().ok()?;
    (number > 0 && name == format!("n{number}")).then_some(number)
}

fn arrange(
    found: &[Found],
    directory: &str,
    nodes: Option<usize>,
    offset: Option<u16>,
) -> Result<Layout, String> {
    // A node that `quorate start` created on its own does not belong to `dev`.
    let is_ours = |one: &&Found| one.number.is_some() || one.recorded.is_some();
    if { found.iter().filter(is_ours) }.all(|member| member.standing == Standing::Unused) {
        return found_again(found, nodes.unwrap_or(NODES), offset.unwrap_or(0));
    }
    let (members, left_out) = sort_out(found, directory);
    let offset = offset_of(&members, directory, offset)?;
    let count = members.len();
    if count == 0 {
        let why = left_out.join("; ");
        return Err(format!("{directory} holds no node to run: {why}; use another --data-dir"));
    }
    if nodes.is_some_and(|nodes| nodes != count) {
        return Err(format!(
            "{directory} holds a cluster of {count} nodes: leave --nodes out, or use another \
             --data-dir"
        ));
    }
    let place = |member: &&Found| match (&member.recorded, member.number) {
        (Some(recorded), _) => Ok(recorded.clone()),
        (None, number) => LocalMember::planned(number.expect("sorted out"), offset),
    };
    let places = members.iter().map(place).collect::<Result<Vec<_>, _>>()?;
    refuse_shared_ports(&members, &places, directory)?;
    let named = places.iter().filter_map(|place| number(&place.name));
    let highest_number = found.iter().filter_map(|one| one.number).chain(named).max();
    let names = members.iter().map(|member| member.directory.clone());
    Ok(Layout {
        members: names.zip(places).collect(),
        left_out,
        abandoned: Vec::new(),
        offset,
        highest_number: highest_number.unwrap_or(0),
    })
}

/// The layout of a new cluster, if no member ever ran.
fn found_again(found: &[Found], nodes: usize, offset: u16) -> Result<Layout, String> {
    let places = port_plan::plan(nodes, offset)?.into_iter().zip(1..);
    let members = places.map(|(addresses, number)| {
        let name = format!("n{number}");
        (name.clone(), LocalMember { name, addresses })
    });
    let abandoned = found.iter().filter(|found| {
        found.recorded.is_some() && found.number.is_some_and(|number| number > nodes)
    });
    Ok(Layout {
        members: members.collect(),
        left_out: Vec::new(),
        abandoned: abandoned.map(|found| found.directory.clone()).collect(),
        offset,
        highest_number: nodes,
    })
}

/// The members to run, and a sentence for each of the others.
fn sort_out<'a>(found: &'a [Found], directory: &str) -> (Vec<&'a Found>, Vec<String>) {
    let cluster = newest_cluster(found);
    let (mut members, mut left_out) = (Vec::new(), Vec::new());
    for one in found {
        let name = &one.directory;
        let is_ours = one.number.is_some() || one.recorded.is_some();
        let is_of_another =
            one.owner.as_ref().is_some_and(|owner| Some(&*owner.cluster) != cluster);
        let why = match one.standing {
            // A member that never ran belongs to the cluster if it has recorded addresses.
            Standing::Unused if one.recorded.is_some() => None,
            Standing::Unused => continue,
            _ if is_of_another && !is_ours => continue,
            _ if is_of_another => Some("belongs to another cluster and is left out".to_owned()),
            Standing::Removed => Some("was removed from the cluster and is left out".to_owned()),
            Standing::Member if was_replaced(one, found) => {
                Some("was removed from the cluster, or replaced, and is left out".to_owned())
            }
            Standing::Member if !is_ours => Some(format!(
                "is a node of the cluster, but nothing says where it listens: start it with \
                 quorate start --data-dir {directory}/{name} and its addresses"
            )),
            Standing::Member => None,
        };
        match why {
            None => members.push(one),
            Some(why) => left_out.push(format!("{name} {why}")),
        }
    }
    (members, left_out)
}

/// The cluster of the member that was created last. Numbered directories have priority over others,
/// and members over removed ones.
fn newest_cluster(found: &[Found]) -> Option<&str> {
    let ours = found.iter().filter(|one| one.number.is_some() || one.recorded.is_some());
    let owned = ours.filter_map(|one| Some((one, one.owner.as_ref()?)));
    let newest = owned.max_by_key(|(one, owner)| (one.standing, one.number.is_some(), owner.since));
    newest.map(|(_, owner)| owner.cluster.as_str())
}

/// Whether the cluster had removed this member before another one joined.
fn was_replaced(member: &Found, found: &[Found]) -> bool {
    let Some(owner) = &member.owner else { return false };
    let others = found.iter().filter_map(|other| Some((other, other.owner.as_ref()?)));
    let mut others = others.filter(|(_, other)| {
        other.cluster == owner.cluster && other.has_joined && !other.known.contains(&owner.member)
    });
    others.any(|(other, newer)| {
        // If both joined, and the first had left before the second came, neither lists the other.
        // The order matters only if both have the same address and cannot run together.
        let address = |one: &Found| Some(one.recorded.as_ref()?.addresses.peer.clone());
        !owner.has_joined || (address(other) == address(member) && newer.since > owner.since)
    })
}

/// The port offset of the members. Members that joined with ports of their own do not count.
fn offset_of(members: &[&Found], directory: &str, wanted: Option<u16>) -> Result<u16, String> {
    let offsets = members.iter().filter_map(|member| {
        port_plan::offset_of(member.number?, &member.recorded.as_ref()?.addresses)
    });
    let offsets: BTreeSet<u16> = offsets.collect();
    match (wanted, offsets.first()) {
        (Some(wanted), Some(offset)) if !offsets.contains(&wanted) => Err(format!(
            "{directory} holds a cluster with --offset {offset}: leave --offset out, or use \
             another --data-dir"
        )),
        (Some(wanted), _) => Ok(wanted),
        (None, first) => Ok(first.copied().unwrap_or(0)),
    }
}

fn refuse_shared_ports(
    members: &[&Found],
    places: &[LocalMember],
    directory: &str,
) -> Result<(), String> {
    let described = |member: &Found| match &member.owner {
        Some(owner) => format!("{} (node {})", member.directory, owner.member),
        None => member.directory.clone(),
    };
    let mut taken: Vec<(&str, &Found)> = Vec::new();
    for (member, LocalMember { addresses, .. }) in members.iter().zip(places) {
        for (_, address) in addresses.by_name() {
            if let Some((_, other)) = taken.iter().find(|(known, _)| *known == address) {
                return Err(format!(
                    "{} and {} in {directory} both listen on {address}: move the directory of \
                     the one that was replaced to another place",
                    described(other),
                    described(member)
                ));
            }
            taken.push((address, member));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
