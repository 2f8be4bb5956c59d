//! A standby of one node follows a real node through a directory, and takes its place.

use crate::running::{Running, Scratch};
use crate::terminal::Terminal;

#[test]
#[ignore = "processes"]
fn a_planned_promotion_moves_all_writes_and_fences_the_old_node() {
    let scratch = Scratch::new("standbys");
    let [key, archive, east_data, west_data] =
        ["key", "archive", "east", "west"].map(|it| scratch.0.join(it).display().to_string());
    let (east, west) = (Terminal::at("127.0.0.1:28360"), Terminal::at("127.0.0.1:28362"));
    let start = |port: u16, data: &str, options: &str| {
        let ports = format!("--etcd 127.0.0.1:{port} --admin 127.0.0.1:{}", port + 1);
        format!("start {ports} --peer 127.0.0.1:0 --data-dir {data} --archive-key {key}{options}")
    };
    let run = |line: String| Running::spawn(&mut east.command(&line));
    let (following, admin) = (format!(" --standby-of {archive}"), "--admin 127.0.0.1:28363");
    east.done(&format!("archive keygen {key}"));
    let primary = run(start(28_360, &east_data, &format!(" --archive {archive}")));
    let standby = run(start(28_362, &west_data, &following));
    east.eventually("put first 1");
    west.eventually(&format!("standby status {admin}"));
    drop(standby);
    west.refused(&start(28_362, &west_data, ""), "belongs to a standby");
    let _standby = run(start(28_362, &west_data, &following));
    west.eventually(&format!("standby status {admin}"));

    west.refused(&format!("promote {admin}"), "wrong archive key");
    west.refused("promote --admin 127.0.0.1:28361", "is no standby");
    east.done("put last acknowledged");
    let said = west.done(&format!("promote --planned {admin} --archive-key {key}"));
    assert!(said.contains("no acknowledged write is lost"), "{said}");
    assert!(west.done("get last").contains("acknowledged"));
    west.done("put new 1");

    drop(primary);
    east.refused(&start(28_360, &east_data, &following), "holds other data");
    let _without_archive = run(start(28_360, &east_data, ""));
    east.eventually("get last");
    east.refused("put late 1", "read-only");
}
