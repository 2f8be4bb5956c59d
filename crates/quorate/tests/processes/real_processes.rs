//! `quorate dev` and `quorate start`: signals, restarts, joins, and other processes in the way.

use std::io::Read;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use admin::status_report;
use clients::client_access::ClientAccess;
use clients::member_client::MemberClient;

use crate::ports::{free_offset, free_ports, loopback};
use crate::running::{Announced, Running, Scratch, TIMEOUT, client, send, talk};

/// Retries until a put succeeds; the cluster may be between leaders.
async fn put_within_timeout(address: &str, key: &[u8]) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let put = async {
            let client = MemberClient::connect(address, Duration::from_secs(5)).await?;
            client.put(key, b"value").await.map_err(|error| error.to_string())
        };
        match put.await {
            Ok(_) => return,
            Err(error) => assert!(Instant::now() < give_up, "no put: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[test]
#[ignore = "processes"]
fn dev_serves_stops_in_order_and_comes_back_with_everything() {
    let offset = free_offset(1);
    let scratch = Scratch::new("dev-one");
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &offset.to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    let members = dev.members();
    assert_eq!((members.len(), members[0].name.as_str()), (1, "n1"));
    assert_eq!(members[0].etcd, loopback(2379 + offset));
    let revision = talk(async { client(&members[0].etcd).await.put(b"k", b"v").await });
    let revision = revision.expect("a put");
    dev.signal("-INT");
    assert!(dev.wait().success());

    let mut dev = Running::start(&arguments, &scratch.0);
    let members = dev.members();
    let (_, found) = talk(async { client(&members[0].etcd).await.get(b"k").await }).expect("a get");
    let found = found.expect("what was written before the stop");
    assert_eq!((found.value.as_slice(), found.mod_revision), (b"v".as_slice(), revision));
    dev.signal("-TERM");
    assert!(dev.wait().success());
}

#[test]
fn three_nodes_serve_survive_their_leader_and_restart_it() {
    let scratch = Scratch::new("dev-three");
    let arguments = ["dev", "--json", "--restart", "--offset", &free_offset(3).to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    let members = dev.members();
    let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(names, ["n1", "n2", "n3"]);
    talk(async {
        client(&members[0].etcd).await.put(b"before", b"1").await.expect("a put");
        let leader = one_leader(&members[1].etcd).await;
        let (leader, others): (Vec<_>, Vec<_>) =
            members.iter().partition(|member| member.name == leader);
        send("-KILL", &leader[0].process_id);
        put_within_timeout(&others[0].etcd, b"after").await;
        // The supervisor brings the leader back, and it catches up.
        put_within_timeout(&leader[0].etcd, b"again").await;
        for member in &members {
            let (_, found) = client(&member.etcd).await.get(b"before").await.expect("a get");
            assert_eq!(found.map(|found| found.value), Some(b"1".to_vec()), "{}", member.name);
        }
    });
    dev.signal("-INT");
    assert!(dev.wait().success());
}

#[test]
#[ignore = "processes"]
fn commands_for_workflows_log_in() {
    let offset = free_offset(1);
    let scratch = Scratch::new("dev-workflows");
    let arguments = ["dev", "--json", "--secure", "--nodes", "1", "--offset", &offset.to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    dev.members();
    let password = std::fs::read_to_string(scratch.0.join("root-password")).expect("dev wrote it");
    let list = |authority: Option<std::path::PathBuf>| {
        let mut list = std::process::Command::new(env!("CARGO_BIN_EXE_quorate"));
        list.args(["workflows", "--temporal", &loopback(7233 + offset), "--user", "root"]);
        list.envs(authority.map(|path| ("QUORATE_CACERT", path)));
        list.env("QUORATE_PASSWORD", password.trim()).output().expect("it runs")
    };
    let listed = list(Some(scratch.0.join("tls/ca.pem")));
    assert!(listed.status.success(), "{listed:?}");
    assert!(String::from_utf8_lossy(&list(None).stderr).contains("speaks TLS"));
}

#[test]
#[ignore = "processes"]
fn a_secure_cluster_serves_under_tls_those_who_say_who_they_are() {
    let scratch = Scratch::new("dev-secure");
    let arguments = ["dev", "--json", "--secure", "--offset", &free_offset(3).to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    let members = dev.members();
    let authority = scratch.0.join("tls/ca.pem");
    let anonymous = ClientAccess::read(Some(&authority), None, None).expect("an authority");
    let password = std::fs::read_to_string(scratch.0.join("root-password")).expect("a password");
    let access = anonymous.as_user("root", password.trim());
    talk(async {
        let first = MemberClient::connect_by(&access, &members[0].etcd, TIMEOUT).await;
        first.expect("TLS").put(b"k", b"v").await.expect("a put");
        let second = MemberClient::connect_by(&access, &members[1].etcd, TIMEOUT).await;
        let second = second.expect("TLS");
        assert!(second.get(b"k").await.expect("a get").1.is_some());
        let urls = second.members().await.expect("members");
        let secure = |url: &String| url.starts_with("https://");
        for member in urls {
            assert!(member.client_ur_ls.iter().chain(&member.peer_ur_ls).all(secure), "{member:?}");
        }
        let plain = async {
            let client = MemberClient::connect(&members[0].etcd, TIMEOUT).await?;
            client.get(b"k").await.map_err(|error| error.to_string())
        };
        plain.await.expect_err("without TLS");
        let unknown = MemberClient::connect_by(&anonymous, &members[0].etcd, TIMEOUT).await;
        let refused = unknown.expect("TLS").get(b"k").await.expect_err("without a password");
        assert!(refused.to_string().contains("user name is empty"), "{refused}");
    });
    let mut status = Command::new(env!("CARGO_BIN_EXE_quorate"));
    status.args(["status", "--endpoints"]).arg(format!("https://{}", members[2].etcd));
    let refused = status.output().expect("it runs");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("needs --cacert"));
    // The list of members is for users only.
    let refused = status.arg("--cacert").arg(&authority).output().expect("it runs");
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(refused.status.code() == Some(1) && said.contains("use --user"), "{said}");
    let mut plain = Command::new(env!("CARGO_BIN_EXE_quorate"));
    plain.args(["sequence", "orders", "--endpoints", &members[0].etcd]);
    let said = String::from_utf8(plain.output().expect("it runs").stderr).expect("text");
    assert!(said.contains("speaks TLS: use --cacert") && !said.contains("unknown"), "{said}");
    let user = format!("root:{}", password.trim());
    until_it_says(status.args(["--user", &user]), |_, table| {
        table.contains("leader") && !table.contains("unreachable")
    });
    dev.signal("-INT");
    assert!(dev.wait().success());
}

/// Under TLS and with users, which a plain one needs less for.
#[test]
#[ignore = "processes"]
fn a_node_that_joined_comes_back_with_dev_and_one_that_was_removed_does_not() {
    let offset = free_offset(2);
    let [first, second] = [2379, 12_379].map(|port| loopback(port + offset));
    let scratch = Scratch::new("dev-again");
    let mut dev = Running::start(
        &["dev", "--secure", "--nodes", "1", "--offset", &offset.to_string()],
        &scratch.0,
    );
    let join = dev.line_with(" join ");
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {} 2>&1", join.trim())]);
    let mut joined = Running::spawn(&mut shell);
    joined.line_with(&format!("serves etcd clients on {second}"));
    let authority = scratch.0.join("tls/ca.pem");
    let password = std::fs::read_to_string(scratch.0.join("root-password")).expect("a password");
    let access = ClientAccess::read(Some(&authority), None, None).expect("an authority");
    let access = access.as_user("root", password.trim());
    talk(two_members(&access, &first));
    joined.signal("-TERM");
    assert!(joined.wait().success());
    dev.signal("-INT");
    assert!(dev.wait().success());

    let mut dev = Running::start(&["dev", "--json"], &scratch.0);
    let places = |members: Vec<Announced>| members.into_iter().map(|one| one.etcd).collect();
    let both: Vec<String> = places(dev.members());
    assert_eq!(both, [first, second]);
    talk(async {
        let client = MemberClient::connect_by(&access, &both[1], TIMEOUT).await.expect("TLS");
        let members = client.members().await.expect("members");
        let first = members.iter().find(|one| one.name == "n1").expect("it is one").id;
        client.remove_member(first).await.expect("removed");
    });
    let give_up = Instant::now() + TIMEOUT;
    while std::net::TcpStream::connect(&both[0]).is_ok() {
        assert!(Instant::now() < give_up, "n1 was removed and goes on");
        std::thread::sleep(Duration::from_millis(20));
    }
    dev.signal("-INT");
    assert!(dev.wait().success());

    let mut refused = Command::new(env!("CARGO_BIN_EXE_quorate"));
    refused.args(["dev", "--nodes", "5", "--data-dir"]).arg(&scratch.0);
    let refused = refused.output().expect("it runs");
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("holds a cluster of 1 nodes"));
    let mut dev = Running::start(&["dev", "--json"], &scratch.0);
    let left: Vec<String> = places(dev.members());
    assert_eq!(left, both[1..]);
    dev.signal("-INT");
    assert!(dev.wait().success());
}

/// Waits until exactly one member reports to be the leader. Returns its name.
async fn one_leader(address: &str) -> String {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let report = status_report::collect(&ClientAccess::default(), &[address.to_owned()]).await;
        let members = report.iter().flat_map(|report| &report.members);
        let leaders: Vec<_> = members.filter(|member| member.role == "leader").collect();
        if let [leader] = leaders[..] {
            return leader.name.clone();
        }
        assert!(Instant::now() < give_up, "{report:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Repeats a command until `holds` accepts its exit code and output; a slow member may need more
/// than one attempt.
fn until_it_says(command: &mut Command, holds: impl Fn(Option<i32>, &str) -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let output = command.output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        if holds(output.status.code(), &said) {
            return;
        }
        assert!(Instant::now() < give_up, "{} {said}", output.status);
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Waits until this member and another one report their status.
async fn two_members(access: &ClientAccess, address: &str) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        match status_report::collect(access, &[address.to_owned()]).await {
            Ok(report) if report.members.len() == 2 && report.shortcoming().is_none() => return,
            other => assert!(Instant::now() < give_up, "{other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// As a systemd unit starts etcd: by that name, with its flags, and with a readiness notification.
#[test]
#[ignore = "processes"]
fn a_unit_file_of_etcd_starts_a_node() {
    let scratch = Scratch::new("unit-file");
    let program = scratch.0.join("etcd");
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_quorate"), &program).expect("a link");
    let manager = std::os::unix::net::UnixDatagram::bind(scratch.0.join("notify")).expect("bound");
    manager.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let port = free_ports(3);
    let (peer, metrics) = (port + 1, port + 2);
    let arguments = format!(
        "--name=infra0 --initial-advertise-peer-urls http://127.0.0.1:{peer} \
        --listen-peer-urls http://127.0.0.1:{peer} \
        --listen-client-urls http://127.0.0.1:{port},http://127.0.0.2:{port} \
        --advertise-client-urls http://127.0.0.1:{port} --initial-cluster-token etcd-cluster-1 \
        --initial-cluster infra0=http://127.0.0.1:{peer} --initial-cluster-state new \
        --listen-metrics-urls=http://127.0.0.1:{metrics} --snapshot-count 10000 --logger=zap \
        --log-outputs=stderr --log-level info --enable-pprof -heartbeat-interval=100"
    );
    let mut command = Command::new(program);
    command.args(arguments.split_whitespace());
    command.env("ETCD_DATA_DIR", scratch.0.join("data")).env("ETCD_ELECTION_TIMEOUT", "1000");
    command.env("NOTIFY_SOCKET", scratch.0.join("notify"));
    let mut etcd = Running::spawn(command.stderr(Stdio::piped()));
    let mut stderr = etcd.child.stderr.take().expect("a pipe");
    let mut told = [0; 16];
    let length = manager.recv(&mut told).expect("it says that it is ready");
    assert_eq!(&told[..length], b"READY=1");
    talk(async {
        client(&loopback(port)).await.put(b"k", b"v").await.expect("a put");
        let (_, found) = client(&format!("127.0.0.2:{port}")).await.get(b"k").await.expect("a get");
        assert!(found.is_some());
    });
    etcd.signal("-TERM");
    assert!(etcd.wait().success());
    let mut log = String::new();
    stderr.read_to_string(&mut log).expect("text");
    for line in ["ready to serve client requests", "--snapshot-count is ignored: "] {
        assert!(log.contains(line), "{log}");
    }
}

#[test]
#[ignore = "processes"]
fn nodes_end_with_a_parent_that_is_killed() {
    let scratch = Scratch::new("dev-orphan");
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    let address = dev.members()[0].etcd.clone();
    dev.signal("-KILL");
    dev.wait();
    let give_up = Instant::now() + TIMEOUT;
    while std::net::TcpStream::connect(&address).is_ok() {
        assert!(Instant::now() < give_up, "the node outlives its parent");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
#[ignore = "processes"]
fn a_directory_in_use_and_a_port_in_use_are_said_plainly() {
    let offset = free_offset(1);
    let scratch = Scratch::new("in-use");
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &offset.to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    dev.members();
    // The same directory, other ports.
    let said = refused_start(&scratch.0.join("n1"), offset, free_ports(1));
    assert!(said.contains(&scratch.0.display().to_string()), "{said}");
    // The same ports, another directory.
    let other = Scratch::new("in-use-other");
    let said = refused_start(&other.0.join("n1"), offset, 2379 + offset);
    assert!(said.contains(&loopback(2379 + offset)), "{said}");
}

/// `start` must fail by itself, in one sentence.
fn refused_start(data_dir: &Path, offset: u16, etcd_port: u16) -> String {
    let (peer, founder) = (free_ports(2), format!("n1={}", loopback(2380 + offset)));
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    command.args(["start", "--name", "n1", "--etcd", &loopback(etcd_port)]);
    command.args(["--initial-cluster", &founder, "--peer", &loopback(peer)]);
    command.args(["--admin", &loopback(peer + 1)]).arg("--data-dir").arg(data_dir);
    let mut child = command.stderr(Stdio::piped()).spawn().expect("the binary runs");
    let mut said = String::new();
    child.stderr.take().expect("a pipe").read_to_string(&mut said).expect("text");
    assert_eq!(child.wait().expect("our child").code(), Some(1), "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
    said
}

#[test]
#[ignore = "processes"]
fn each_number_of_a_sequence_is_given_to_one_caller() {
    let scratch = Scratch::new("sequence");
    let arguments = ["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()];
    let mut dev = Running::start(&arguments, &scratch.0);
    let etcd = dev.members()[0].etcd.clone();
    let ask = || {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command.args(["sequence", "orders", "--endpoints", &etcd]);
        command.stdout(Stdio::piped()).spawn().expect("the binary runs")
    };
    // Several callers at the same time: some must repeat their attempt.
    let asking: Vec<Child> = std::iter::repeat_with(ask).take(8).collect();
    let number = |child: Child| {
        let output = child.wait_with_output().expect("our child");
        assert!(output.status.success());
        let text = String::from_utf8(output.stdout).expect("text");
        text.trim_end().parse::<u64>().expect("a number, and nothing else")
    };
    let mut numbers: Vec<u64> = asking.into_iter().map(number).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (1..=8).collect::<Vec<_>>());
    dev.signal("-INT");
    assert!(dev.wait().success());
}
