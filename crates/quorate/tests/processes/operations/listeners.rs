//! Named listeners, and clients behind a proxy.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

use crate::ports::{free_offset, free_ports};
use crate::running::{Running, Scratch, TIMEOUT};

/// Kafka's Metadata request of version 1, for no topic.
const METADATA: &[u8] = b"\0\0\0\x0e\0\x03\0\x01\0\0\0\x01\xff\xff\0\0\0\0";
/// A PROXY header for the client 192.0.2.7:258.
const HEADER: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\x7f\0\0\x01\x01\x02\0\x50";

/// The first part of the answer, or nothing if the connection ends.
fn exchange(host: &str, port: u16, request: &[u8]) -> String {
    let Ok(mut stream) = TcpStream::connect((host, port)) else { return String::new() };
    stream.set_read_timeout(Some(TIMEOUT)).expect("it is not zero");
    let mut answer = [0; 4096];
    let length = stream.write_all(request).and_then(|()| stream.read(&mut answer)).unwrap_or(0);
    drop(stream.shutdown(Shutdown::Both));
    String::from_utf8_lossy(&answer[..length]).into_owned()
}

fn answer_with(words: &str, port: u16, request: &[u8]) -> String {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let answer = exchange("127.0.0.1", port, request);
        if answer.contains(words) {
            return answer;
        }
        assert!(Instant::now() < give_up, "port {port} answers {answer:?}, without {words}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "processes"]
fn clients_are_told_the_addresses_of_their_own_network() {
    let (offset, scratch) = (free_offset(1), Scratch::new("named-listeners"));
    let line = format!(
        "dev --nodes=1 --offset={offset} --listen=127.0.0.1 --advertise-host=host.example \
         --named-listener=inside=container.example"
    );
    let mut dev = Running::start(&line.split(' ').collect::<Vec<_>>(), &scratch.0);
    let sentinel = b"sentinel get-master-addr-by-name any\r\n";
    for (port, request) in [(9092, METADATA), (7000, b"cluster slots\r\n"), (7379, sentinel)] {
        assert!(!answer_with("host.example", port + offset, request).contains("container"));
        assert!(!answer_with("container.example", port + offset + 2, request).contains("host.ex"));
    }
    answer_with(&(6379 + offset + 2).to_string(), 7379 + offset + 2, sentinel);
    dev.signal("-INT");
    dev.wait();
}

#[test]
#[ignore = "processes"]
fn only_a_trusted_proxy_names_the_client() {
    for (trusted, is_named) in [("127.0.0.0/8", true), ("10.0.0.1", false)] {
        let (port, scratch) = (free_ports(1), Scratch::new("proxy-protocol"));
        let mut start = Command::new(env!("CARGO_BIN_EXE_quorate"));
        start.args("start --etcd=127.0.0.1:0 --peer=127.0.0.1:0 --admin=127.0.0.1:0".split(' '));
        start.args([format!("--redis=127.0.0.1:{port}"), format!("--trusted-proxies={trusted}")]);
        start.args(["--log-outputs=stdout", "--data-dir"]).arg(&scratch.0);
        // A shell may have these for other commands.
        start.envs([("QUORATE_LAB", "lab"), ("QUORATE_DEV_INIT", "seed.sh")]);
        let mut node = Running::spawn(&mut start);
        answer_with("addr=127.0.0.1:", port, b"client info\r\n");
        let answer = exchange("127.0.0.1", port, &[HEADER, b"client info\r\n"].concat());
        assert_eq!(
            (answer.contains("addr=192.0.2.7:258"), !answer.is_empty()),
            (is_named, is_named)
        );
        if !is_named {
            node.line_with("is not in trusted-proxies");
        }
    }
}
