//! The page of `quorate dev --enable-faults`: who may use it, and what it refuses.
//!
//! `cargo xtask deep break-it` runs the faults.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Instant;

use serde_json::{Value, json};

use crate::ports::free_offset;
use crate::running::{Running, Scratch, TIMEOUT};

struct Page {
    address: String,
    key: String,
    _dev: Running,
    _scratch: Scratch,
}

impl Page {
    /// The page of a cluster of one node.
    fn start() -> Page {
        let scratch = Scratch::new("break-it");
        let arguments = [
            "dev",
            "--json",
            "--enable-faults",
            "--nodes",
            "1",
            "--offset",
            &free_offset(1).to_string(),
        ];
        let mut dev = Running::start(&arguments, &scratch.0);
        let url = dev.members().remove(0).break_it;
        let (address, key) = url.trim_start_matches("http://").split_once("/#").expect("a URL");
        Page { address: address.to_owned(), key: key.to_owned(), _dev: dev, _scratch: scratch }
    }

    /// The status and the body of the answer.
    fn send(&self, request: &str, headers: &[&str], body: &str) -> (u16, String) {
        let mut stream = TcpStream::connect(&self.address).expect("it listens");
        let (headers, length) = (headers.join("\r\n"), body.len());
        let head = format!("{request} HTTP/1.0\r\n{headers}\r\nContent-Length: {length}");
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        let (head, body) = answer.split_once("\r\n\r\n").expect("it has a head");
        let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
        (status.expect("it has a status"), body.to_owned())
    }

    fn call(&self, request: &str, body: &Value) -> (u16, String) {
        let headers = ["Host: 127.0.0.1", &format!("Authorization: Bearer {}", self.key)];
        self.send(request, &headers, &body.to_string())
    }
}

#[test]
#[ignore = "processes"]
fn the_page_needs_its_key_and_its_own_host() {
    let page = Page::start();
    assert!(page.address.starts_with("127.0.0.1:"), "{}", page.address);
    let (own, key) = ("Host: 127.0.0.1", format!("Authorization: Bearer {}", page.key));
    let wrong = format!("Authorization: Bearer {}", "0".repeat(page.key.len()));
    let refused: [&[&str]; 5] = [
        &[own],
        &[own, &wrong],
        &[own, &key[..key.len() - 1]],
        &["Host: page.example", &key],
        &[own, &key, "Origin: http://page.example"],
    ];
    for request in ["GET /scene", "POST /load", "POST /fault", "POST /heal"] {
        for headers in refused {
            assert_eq!(page.send(request, headers, r#"{"on":true}"#).0, 403, "{headers:?}");
        }
    }
    assert_eq!(page.send("GET /", &["Host: page.example"], "").0, 403);
    let (status, html) = page.send("GET /", &[own], "");
    assert!(status == 200 && !html.contains(&page.key), "{html}");
    let (_, scene) = page.call("GET /scene", &Value::Null);
    assert!(scene.contains(r#""load":{"state":"off"}"#), "{scene}");

    for request in [
        json!({ "fault": "kill", "member": "n2" }),
        json!({ "fault": "kill", "member": "n1", "pid": 7 }),
        json!({ "fault": "erase", "member": "n1" }),
    ] {
        assert_eq!(page.call("POST /fault", &request).0, 400, "{request}");
    }
    // On a busy machine, the node may be refused as silent at first.
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let (status, why) = page.call("POST /fault", &json!({ "fault": "kill", "member": "n1" }));
        assert!(status == 409 && Instant::now() < give_up, "{status} {why}");
        if why.ends_with("needs 3 voters to survive a fault, and this one has 1") {
            return;
        }
    }
}
