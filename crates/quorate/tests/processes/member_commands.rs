//! Members are added, promoted, moved and removed by `quorate` alone.

use crate::ports::{free_offset, free_ports, loopback};
use crate::running::{Running, Scratch, client, send, talk};
use crate::terminal::Terminal;

/// The line of `member list` that begins so, with single spaces.
fn listed(terminal: &Terminal, name: &str) -> Option<String> {
    let list = terminal.done("member list");
    let line = list.lines().find(|line| line.starts_with(name))?;
    Some(line.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
#[ignore = "processes"]
fn a_learner_is_added_promoted_made_leader_moved_and_removed() {
    let port = free_ports(3);
    let [etcd, peer, moved] = [0, 1, 2].map(|above| loopback(port + above));
    let scratch = Scratch::new("member-commands");
    let mut dev = Running::start(
        &["dev", "--json", "--nodes", "2", "--offset", &free_offset(2).to_string()],
        &scratch.0,
    );
    let terminal = Terminal::at(&dev.members()[0].etcd);
    terminal.eventually("status");
    terminal.refused("member remove n7", "the nodes are n");
    terminal.refused(&format!("member add n2 --peer {peer}"), "is in the cluster already");
    terminal.refused(&format!("member add n3 --peer https://{peer}"), "by http://");

    let added = terminal.done(&format!("member add n3 --learner --peer {peer}"));
    assert!(listed(&terminal, "(not started)").is_some_and(|line| line.contains(" learner ")));
    terminal.refused("member promote n3", "(not started)");
    let start = added.lines().find_map(|line| line.strip_prefix("quorate ")).expect("a command");
    let start = format!("{start} --etcd {etcd} --admin 127.0.0.1:0");
    let directory = Scratch::new("member-commands-n3");
    let mut third = Running::start(&start.split(' ').collect::<Vec<_>>(), &directory.0);
    assert_eq!(terminal.eventually("member promote n3"), "n3 is a voter\n");
    assert!(listed(&terminal, "n3").is_some_and(|line| line.contains(" voter ")));

    // The second time, the member that is asked does not lead.
    for name in ["n3", "n2"] {
        terminal.eventually(&format!("member move-leader {name}"));
        let status = terminal.eventually("status");
        assert!(status.contains(&format!("leader {name}")), "{status}");
    }

    terminal.done(&format!("member update n3 --peer {moved}"));
    assert!(
        listed(&terminal, "n3").is_some_and(|line| line.contains(&format!(" http://{moved} ")))
    );
    third.signal("-TERM");
    assert!(third.wait().success());
    let again = ["start", "--name", "n3", "--etcd", &etcd, "--admin", "127.0.0.1:0"];
    let mut third = Running::start(&[&again[..], &["--peer", &moved]].concat(), &directory.0);
    let at_third = Terminal::at(&etcd);
    at_third.eventually("put moved yes");

    // The member that is asked removes itself.
    assert_eq!(at_third.eventually("member remove n3"), "removed n3\n");
    assert_eq!(third.wait().code(), Some(3));
    assert_eq!(listed(&terminal, "n3"), None);
    dev.signal("-INT");
    assert!(dev.wait().success());
}

#[test]
#[ignore = "processes"]
fn the_history_is_compacted_and_each_member_defragmented() {
    let scratch = Scratch::new("member-maintenance");
    let mut dev =
        Running::start(&["dev", "--json", "--offset", &free_offset(3).to_string()], &scratch.0);
    let members = dev.members();
    let terminal = Terminal::at(&members[0].etcd);
    terminal.eventually("status");
    for value in ["a", "b"] {
        terminal.done(&format!("put key {value}"));
    }
    terminal.refused("compact 9", "future revision");
    assert_eq!(terminal.done("compact --all"), "the history before revision 3 is compacted\n");
    let old = talk(async { client(&members[0].etcd).await.get_at(b"key", 2).await });
    assert!(old.is_err_and(|error| error.why().contains("compacted")));
    assert_eq!(terminal.done("disarm"), "disarmed n1\ndisarmed n2\ndisarmed n3\n");
    send("-KILL", &members[1].process_id);
    let output = terminal.run("defrag", "");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(String::from_utf8_lossy(&output.stdout), "defragmented n1\ndefragmented n3\n");
    assert!(output.stderr.starts_with(b"quorate: n2: "));
    dev.signal("-INT");
    dev.wait();
}
