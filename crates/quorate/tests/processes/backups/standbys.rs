//! A standby of one node follows a real node through a directory, and takes its place.

use std::process::Command;
use std::time::Instant;

use crate::plain_clients::ask_redis;
use crate::ports::{free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT};
use crate::terminal::Terminal;

fn stop(mut node: Running) {
    node.signal("-TERM");
    assert!(node.wait().success());
}

/// The option for the admin port of the node with this etcd port.
fn admin_of(port: u16) -> String {
    format!("--admin {}", loopback(port + 1))
}

#[test]
#[ignore = "processes"]
fn a_planned_promotion_moves_all_writes_and_fences_the_old_node() {
    let scratch = Scratch::new("standbys");
    let [key, archive, east_data, west_data] =
        ["key", "archive", "east", "west"].map(|it| scratch.0.join(it).display().to_string());
    let (east_port, west_port) = (free_ports(2), free_ports(2));
    let [east, west] = [east_port, west_port].map(|port| Terminal::at(&loopback(port)));
    let start = |port: u16, data: &str, options: &str| {
        let ports = format!("--etcd 127.0.0.1:{port} --admin 127.0.0.1:{}", port + 1);
        format!("start {ports} --peer 127.0.0.1:0 --data-dir {data} --archive-key {key}{options}")
    };
    let run = |line: String| Running::spawn(&mut east.command(&line));
    let (following, admin) = (format!(" --standby-of {archive}"), admin_of(west_port));
    east.done(&format!("archive keygen {key}"));
    let primary = run(start(east_port, &east_data, &format!(" --archive {archive}")));
    let standby = run(start(west_port, &west_data, &following));
    east.eventually("put first 1");
    west.eventually(&format!("standby status {admin}"));
    let give_up = std::time::Instant::now() + crate::running::TIMEOUT;
    while west.done(&format!("standby status {admin} --json")).contains("\"durable_cut\":null") {
        assert!(std::time::Instant::now() < give_up, "no cut becomes durable");
    }
    drop(standby);
    west.refused(&start(west_port, &west_data, ""), "belongs to a standby");
    let _standby = run(start(west_port, &west_data, &following));
    west.eventually(&format!("standby status {admin}"));

    west.refused(&format!("promote {admin}"), "wrong archive key");
    west.refused(&format!("promote {}", admin_of(east_port)), "is no standby");
    east.done("put last acknowledged");
    let said = west.done(&format!("promote --planned {admin} --archive-key {key}"));
    assert!(said.contains("no acknowledged write is lost"), "{said}");
    assert!(west.done("get last").contains("acknowledged"));
    west.done("put new 1");

    drop(primary);
    east.refused(&start(east_port, &east_data, &following), "holds other data");
    let _without_archive = run(start(east_port, &east_data, ""));
    east.eventually("get last");
    east.refused("put late 1", "read-only");
}

#[test]
#[ignore = "processes"]
fn standbys_get_the_last_writes_and_a_new_key_and_take_over_with_or_without_the_store() {
    let scratch = Scratch::new("standbys-second-faults");
    let path = |name: &str| scratch.0.join(name).display().to_string();
    let (archive, ports) = (path("archive"), [2; 3].map(free_ports));
    let [east, west, north] = ports.map(|port| Terminal::at(&format!("127.0.0.1:{port}")));
    let start = |node: usize, key: &str, options: &str| {
        let (port, key) = (ports[node], path(key));
        Running::spawn(&mut east.command(&format!(
            "start --etcd 127.0.0.1:{port} --admin 127.0.0.1:{} --peer 127.0.0.1:0 --data-dir {} \
             --archive-key {key} {options}",
            port + 1,
            path(&port.to_string())
        )))
    };
    let (archiving, following) =
        (format!("--archive {archive}"), format!("--standby-of {archive}"));
    let [old, new] = ["standby-key", "key"].map(|name| {
        east.done(&format!("archive keygen {}", path(name)));
        std::fs::read_to_string(path(name)).unwrap()
    });
    let primary = start(0, "standby-key", &archiving);
    let promoted = start(1, "standby-key", &following);
    east.eventually("put first 1");
    west.eventually(&format!("standby status {}", admin_of(ports[1])));
    stop(primary);
    std::fs::write(path("key"), new + &old).unwrap();
    let primary = start(0, "key", &archiving);
    east.eventually("archive mark rotated");
    east.done("put last acknowledged");
    stop(primary);

    let forced = start(2, "key", &following);
    north.eventually(&format!("standby status {}", admin_of(ports[2])));
    stop(forced);
    std::fs::copy(path("key"), path("standby-key")).unwrap();
    west.eventually(&format!("standby status {}", admin_of(ports[1])));
    west.done(&format!("promote {} --archive-key {}", admin_of(ports[1]), path("key")));
    assert!(west.done("get last").contains("acknowledged"));

    let (returned, begun) = (start(0, "key", &archiving), Instant::now());
    loop {
        let put = east.run("put late 1", "");
        assert!(!put.status.success() && begun.elapsed() < TIMEOUT, "{put:?}");
        if String::from_utf8_lossy(&put.stderr).contains("read-only") {
            break;
        }
    }

    // They would write to the archive while it is removed.
    drop((promoted, returned));
    std::fs::remove_dir_all(&archive).unwrap();
    let _forced = start(2, "key", "--force-new-cluster");
    assert!(north.eventually("get last").contains("acknowledged"));
    north.done("put new 1");
}

#[test]
#[ignore = "processes"]
fn a_standby_keeps_its_copy_if_the_archive_is_set_back() {
    let scratch = Scratch::new("standbys-set-back");
    let path = |name: &str| scratch.0.join(name).display().to_string();
    let (archive, older, key) = (path("archive"), path("older"), path("key"));
    let (east_port, west_port) = (free_ports(2), free_ports(2));
    let [east, west] = [east_port, west_port].map(|port| Terminal::at(&loopback(port)));
    let start = |port: u16, options: &str| {
        Running::spawn(&mut east.command(&format!(
            "start --etcd 127.0.0.1:{port} --admin 127.0.0.1:{} --peer 127.0.0.1:0 --data-dir {} \
             --archive-key {key} {options}",
            port + 1,
            path(&port.to_string())
        )))
    };
    let write = |value: &str| {
        let primary = start(east_port, &format!("--archive {archive}"));
        east.eventually(&format!("archive mark {value}"));
        east.done(&format!("put last {value}"));
        stop(primary);
    };
    let (following, status) =
        (format!("--standby-of {archive}"), &format!("standby status {}", admin_of(west_port)));
    east.done(&format!("archive keygen {key}"));
    write("older");
    assert!(Command::new("cp").args(["-a", &archive, &older]).status().unwrap().success());
    write("newer");
    let standby = start(west_port, &following);
    west.eventually(status);
    stop(standby);

    std::fs::remove_dir_all(&archive).unwrap();
    std::fs::rename(&older, &archive).unwrap();
    let (standby, begun) = (start(west_port, &following), Instant::now());
    while !String::from_utf8_lossy(&west.run(status, "").stdout).contains("lost its newest cuts") {
        assert!(begun.elapsed() < TIMEOUT, "it does not notice");
    }
    stop(standby);
    let _forced = start(west_port, &format!("{following} --force-new-cluster"));
    assert!(west.eventually("get last").contains("newer"));
}

#[test]
#[ignore = "processes"]
fn a_spread_standby_at_two_cuts_takes_over_with_the_nodes_of_the_newer_one() {
    let scratch = Scratch::new("standbys-spread");
    let path = |name: &str| scratch.0.join(name).display().to_string();
    let (archive, key) = (path("archive"), path("key"));
    let first_port = free_ports(20);
    let at = |node: u16, port: u16| loopback(first_port + 4 * node + port);
    let (east, west) = (Terminal::at(&at(4, 0)), Terminal::at(&at(0, 0)));
    let line = |node: u16, options: &str| {
        let [etcd, peer, admin, redis] = [0, 1, 2, 3].map(|port| at(node, port));
        format!(
            "start --name w{node} --etcd {etcd} --peer {peer} --admin {admin} --redis {redis} \
             --data-dir {} --archive-key {key} {options}",
            path(&node.to_string())
        )
    };
    let members = [0, 1, 2, 3].map(|node| format!("w{node}={}", at(node, 1))).join(",");
    let following = format!("--standby-of {archive} --initial-cluster {members}");
    let start = |node, options: &str| Running::spawn(&mut east.command(&line(node, options)));
    let status = |nodes: &[u16]| {
        let admins: Vec<String> = nodes.iter().map(|node| at(*node, 2)).collect();
        format!("standby status --admin {}", admins.join(","))
    };
    let write = |value: &str| {
        let primary = start(4, &format!("--archive {archive}"));
        east.eventually(&format!("archive mark {value}"));
        assert_eq!(ask_redis(&at(4, 3), &format!("set last {value}")), "OK");
        stop(primary);
    };
    east.done(&format!("archive keygen {key}"));
    for (value, nodes) in [("older", [2, 3]), ("newer", [0, 1])] {
        write(value);
        let running = nodes.map(|node| start(node, &following));
        west.eventually(&status(&nodes));
        running.into_iter().for_each(stop);
    }

    std::fs::remove_dir_all(&archive).unwrap();
    let (running, begun) = ([0, 1, 2, 3].map(|node| start(node, &following)), Instant::now());
    let option = loop {
        let said = String::from_utf8(west.run(&status(&[0, 1, 2, 3]), "").stdout).unwrap();
        match said.split_once("--takeover ") {
            Some((_, option)) if option.trim().ends_with("=w0,w1") => {
                break option.trim().to_owned();
            }
            _ => assert!(begun.elapsed() < TIMEOUT, "{said}"),
        }
    };
    running.into_iter().for_each(stop);
    let forcing = format!("{following} --force-new-cluster");
    west.refused(&line(0, &forcing), "add the --takeover option");
    west.refused(
        &line(0, &format!("{following} --takeover {option}")),
        "needs --force-new-cluster",
    );
    let forcing = format!("{forcing} --takeover {option}");
    west.refused(&line(2, &forcing), "not at cut:");
    let _cluster = [0, 1].map(|node| start(node, &forcing));
    west.eventually("put new 1");
    for node in [0, 1] {
        assert_eq!(ask_redis(&at(node, 3), "get last"), "newer");
    }
}
