//! How a directory is interpreted after earlier starts, joins and losses.

use std::time::{Duration, SystemTime};

use super::*;
use crate::port_plan::MemberAddresses;

/// Founders know `a1` to `a3`, in the order of their numbers.
fn found(number: usize, standing: Standing, offset: u16) -> Found {
    let owner = Owner {
        cluster: "c1".to_owned(),
        member: format!("a{number}"),
        known: (1..=3).map(|number| format!("a{number}")).collect(),
        has_joined: false,
        since: SystemTime::UNIX_EPOCH,
    };
    Found {
        directory: format!("n{number}"),
        number: Some(number),
        standing,
        recorded: LocalMember::planned(number, offset).ok(),
        owner: (standing != Standing::Unused).then_some(owner),
    }
}

/// A member that joined. `known` lists the members at that time, itself included.
fn joined(directory: &str, place: LocalMember, known: &[&str]) -> Found {
    let owner = Owner {
        cluster: "c1".to_owned(),
        member: known[0].to_owned(),
        known: known.iter().map(|id| (*id).to_owned()).collect(),
        has_joined: true,
        since: SystemTime::UNIX_EPOCH + Duration::from_secs(known.len() as u64),
    };
    Found {
        directory: directory.to_owned(),
        number: number(directory),
        standing: Standing::Member,
        recorded: Some(place),
        owner: Some(owner),
    }
}

fn three(offset: u16) -> Vec<Found> {
    (1..=3).map(|number| found(number, Standing::Member, offset)).collect()
}

fn clients(layout: &Layout) -> Vec<&str> {
    layout.members.iter().map(|(_, place)| place.addresses.etcd()).collect()
}

fn directories(layout: &Layout) -> Vec<&str> {
    layout.members.iter().map(|(directory, _)| directory.as_str()).collect()
}

fn arrange(found: &[Found], nodes: Option<usize>, offset: Option<u16>) -> Result<Layout, String> {
    super::arrange(found, "dev-data", nodes, offset)
}

fn next(layout: &Layout) -> String {
    layout.next(&BTreeSet::new()).expect("room").name
}

#[test]
fn a_new_cluster_is_what_was_asked_for() {
    let layout = arrange(&[], None, None).expect("three");
    assert_eq!(clients(&layout), ["127.0.0.1:2379", "127.0.0.1:12379", "127.0.0.1:22379"]);
    assert_eq!(next(&layout), "n4");
    let layout = arrange(&[], Some(1), Some(7)).expect("one");
    assert_eq!(clients(&layout), ["127.0.0.1:2386"]);
    // An interrupted start has no effect if no member ran.
    let unused = [found(1, Standing::Unused, 0), found(2, Standing::Unused, 0)];
    assert_eq!(arrange(&unused, None, None).expect("three").members.len(), 3);
    arrange(&[], Some(6), None).expect_err("too many");
}

#[test]
fn what_is_there_comes_back_where_it_was() {
    for (nodes, offset) in [(None, None), (Some(3), Some(100))] {
        let layout = arrange(&three(100), nodes, offset).expect("three");
        assert_eq!(layout, arrange(&[], Some(3), Some(100)).expect("three"));
    }
}

fn own_ports(first: u16) -> MemberAddresses {
    let address = |port| format!("127.0.0.1:{port}");
    MemberAddresses {
        clients: vec![address(first)],
        peer: address(first + 1),
        admin: address(first + 2),
    }
}

#[test]
fn who_joined_at_ports_of_its_own_keeps_them() {
    let mut there = three(0);
    let place = LocalMember { name: "fourth".to_owned(), addresses: own_ports(32_379) };
    there.push(joined("n4", place.clone(), &["a4", "a1", "a2", "a3"]));
    let layout = arrange(&there, None, None).expect("four");
    assert_eq!(layout.members[3], ("n4".to_owned(), place));
    assert_eq!(next(&layout), "n5");
}

/// The name of a member's directory does not matter.
#[test]
fn a_member_is_known_by_its_cluster_and_not_by_its_directory() {
    let mut there = three(0);
    let place = LocalMember { name: "n4".to_owned(), addresses: own_ports(2479) };
    there.push(joined("replacement", place, &["a4", "a1", "a2", "a3"]));
    // Created by a separate `quorate start`.
    let mut alone = joined("default", LocalMember::planned(9, 0).expect("a place"), &["b1"]);
    (alone.recorded, alone.owner.as_mut().expect("it has one").cluster) = (None, "c2".to_owned());
    there.push(alone.clone());
    let layout = arrange(&there, None, None).expect("four");
    assert_eq!(directories(&layout), ["n1", "n2", "n3", "replacement"]);
    assert_eq!((next(&layout).as_str(), layout.left_out.len()), ("n5", 0));
    let new = arrange(&[alone], None, None).expect("a cluster of its own");
    assert_eq!(clients(&new), ["127.0.0.1:2379", "127.0.0.1:12379", "127.0.0.1:22379"]);
    // Its addresses are unknown.
    there[3].recorded = None;
    let layout = arrange(&there, None, None).expect("three");
    assert!(layout.left_out[0].contains("start --data-dir dev-data/replacement"), "{layout:?}");
}

#[test]
fn a_further_node_gets_a_name_and_ports_that_are_free() {
    let layout = arrange(&three(0), None, None).expect("three");
    let taken = ["n4", "127.0.0.1:12479"].map(str::to_owned).into();
    // One that joined from elsewhere has the name n4, another the ports of n5.
    assert_eq!(layout.next(&taken).expect("room").name, "n6");
}

#[test]
fn who_was_removed_is_left_out() {
    let mut there = three(0);
    there[1].standing = Standing::Removed;
    let layout = arrange(&there, None, None).expect("two");
    assert_eq!(clients(&layout), ["127.0.0.1:2379", "127.0.0.1:22379"]);
    assert_eq!(layout.left_out, ["n2 was removed from the cluster and is left out"]);
    assert_eq!(next(&layout), "n4", "no directory is used again");
    there.iter_mut().for_each(|member| member.standing = Standing::Removed);
    let refusal = arrange(&there, None, None).expect_err("no member is left");
    assert!(refusal.contains("was removed"), "{refusal}");
}

/// The old directory does not record the replacement.
#[test]
fn who_was_replaced_at_its_own_address_is_left_out() {
    let mut there = three(0);
    let second = LocalMember::planned(2, 0).expect("a place");
    there.push(joined("new-n2", second.clone(), &["a4", "a1", "a3"]));
    let layout = arrange(&there, None, None).expect("three");
    assert_eq!(directories(&layout), ["n1", "n3", "new-n2"]);
    assert!(layout.left_out[0].starts_with("n2 was removed from the cluster, or replaced"));
    // Replaced again: of two members that joined, the later one counts.
    there.push(joined("newer-n2", second, &["a5", "a1", "a3", "a6"]));
    let layout = arrange(&there, None, None).expect("three");
    assert_eq!(directories(&layout), ["n1", "n3", "newer-n2"]);
}

#[test]
fn of_two_clusters_the_one_that_was_made_last_runs() {
    let mut there = three(0);
    // As after --force-new-cluster.
    let owner = there[0].owner.as_mut().expect("it has one");
    (owner.cluster, owner.since) = ("c2".to_owned(), SystemTime::now());
    let layout = arrange(&there, None, None).expect("one");
    assert_eq!(directories(&layout), ["n1"]);
    assert!(layout.left_out.iter().all(|why| why.contains("belongs to another cluster")));
}

#[test]
fn an_interrupted_start_is_finished_and_an_interrupted_join_left_out() {
    let mut there = three(0);
    there[2].standing = Standing::Unused;
    there.push(Found { recorded: None, ..found(4, Standing::Unused, 0) });
    assert_eq!(arrange(&there, None, None).expect("three").members.len(), 3);
}

#[test]
fn only_contradictions_are_refused() {
    let there = three(100);
    let refusal = arrange(&there, Some(5), None).expect_err("it has three nodes");
    assert!(refusal.contains("holds a cluster of 3 nodes"), "{refusal}");
    let refusal = arrange(&there, None, Some(0)).expect_err("it has other ports");
    assert!(refusal.contains("--offset 100"), "{refusal}");
    let mut twice = there;
    twice[2].recorded = twice[1].recorded.clone();
    let refusal = arrange(&twice, None, None).expect_err("the same ports");
    let both = "n2 (node a2) and n3 (node a3) in dev-data both listen on";
    assert!(refusal.contains(both) && !refusal.contains("remove"), "{refusal}");
}

#[test]
fn a_directory_of_an_earlier_version_counts_as_planned() {
    let mut there = three(0);
    there.iter_mut().for_each(|member| member.recorded = None);
    let layout = arrange(&there, None, Some(100)).expect("three");
    assert_eq!(layout, arrange(&[], None, Some(100)).expect("three"));
}

/// A directory for this test.
struct Root(std::path::PathBuf);

impl Root {
    fn new(name: &str) -> Root {
        Root(std::env::temp_dir().join(format!("quorate-{name}-{}", std::process::id())))
    }
}

impl Drop for Root {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}

/// Trap: members from an interrupted first start would create a second cluster.
#[test]
fn a_start_that_was_cut_off_leaves_no_founders_to_the_next() {
    let root = Root::new("founders");
    let Root(root) = &root;
    lay_out(root, None, None).expect("three").record(root).expect("recorded");
    let one = lay_out(root, Some(1), None).expect("one");
    assert_eq!(one.abandoned, ["n2", "n3"]);
    one.record(root).expect("recorded");
    std::fs::write(root.join("n1/identity"), "").expect("it ran");
    let again = lay_out(root, None, None).expect("one");
    assert_eq!((again.members, again.abandoned), (one.members, Vec::new()));
}

#[test]
fn only_what_is_not_there_is_none() {
    let root = Root::new("unreadable");
    let addresses = root.0.join("n1/addresses");
    std::fs::create_dir_all(&addresses).expect("made");
    let refusal = lay_out(&root.0, None, None).expect_err("it is a directory");
    assert!(refusal.starts_with(&format!("cannot read {}", addresses.display())), "{refusal}");
    std::fs::remove_dir(&addresses).expect("removed");
    std::fs::write(&addresses, b"\xff").expect("written");
    let refusal = lay_out(&root.0, None, None).expect_err("it is no text");
    assert!(refusal.contains("is corrupt") && !refusal.contains("remove"), "{refusal}");
    let refusal = lay_out(&addresses, None, None).expect_err("it is a file");
    assert!(refusal.starts_with("cannot read"), "{refusal}");
}

#[test]
fn a_directory_says_what_its_member_is() {
    let root = Root::new("dev");
    let Root(root) = &root;
    for other in ["n02", "n", "n0", "nodes", "n2.log", "n2"] {
        std::fs::create_dir_all(root.join(other)).expect("made");
    }
    let look = || look(root).expect("sound");
    let one = &look()[..];
    assert_eq!((one.len(), one[0].number, one[0].standing), (1, Some(2), Standing::Unused));
    let identity = "quorate data directory\nformat 2\ncluster 00c1\nmember 00000000000000af\n";
    std::fs::write(root.join("n2/identity"), identity).expect("written");
    std::fs::write(root.join("nodes/identity"), identity).expect("written");
    let two = look();
    let members: Vec<_> = { two.iter() }
        .map(|one| (one.directory.as_str(), one.standing, one.owner.as_ref().map(|o| &*o.member)))
        .collect();
    let (member, id) = (Standing::Member, Some("af"));
    assert_eq!(members, [("n2", member, id), ("nodes", member, id)]);
    std::fs::write(root.join("n2/removed"), "").expect("written");
    assert_eq!(look()[0].standing, Standing::Removed);
}
