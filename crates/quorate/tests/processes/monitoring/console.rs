//! The web port without a browser: its guard, logins and rights, and the call between members.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::plain_clients::ask_postgres;
use crate::ports::{free_offset, free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT, send};
use crate::terminal::Terminal;

/// A browser's tab at one node.
#[derive(Clone)]
struct Tab {
    address: String,
    headers: Vec<(&'static str, String)>,
}

struct Response {
    status: u16,
    head: String,
    body: String,
}

impl Tab {
    fn at(port: u16) -> Tab {
        let address = format!("127.0.0.1:{port}");
        Tab { headers: vec![("Host", address.clone())], address }
    }

    fn with(&self, name: &'static str, value: &str) -> Tab {
        let mut other = self.clone();
        other.headers.retain(|(known, _)| *known != name);
        other.headers.push((name, value.to_owned()));
        other
    }

    /// `line` has the method and the path.
    fn request(&self, line: &str, body: &str) -> std::io::Result<Response> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let headers = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
        let (headers, length) = (headers.collect::<Vec<_>>().concat(), body.len());
        let end = format!("Connection: close\r\nContent-Length: {length}\r\n\r\n{body}");
        stream.write_all(format!("{line} HTTP/1.1\r\n{headers}{end}").as_bytes())?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        let (head, body) = text.split_once("\r\n\r\n").ok_or(std::io::ErrorKind::UnexpectedEof)?;
        let status = head[9..12].parse().expect("a status");
        Ok(Response { status, head: head.to_owned(), body: body.to_owned() })
    }

    fn status(&self, line: &str) -> u16 {
        self.request(line, "").expect("it answers").status
    }

    /// Repeats a request until its response is as expected, and returns the JSON in it.
    fn until(&self, line: &str, body: &str, is_expected: impl Fn(u16, &Value) -> bool) -> Value {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let response = self.request(line, body).ok();
            let json = response.as_ref().and_then(|one| serde_json::from_str(&one.body).ok());
            let (status, json) = (response.map_or(0, |one| one.status), json.unwrap_or_default());
            if is_expected(status, &json) {
                return json;
            }
            assert!(Instant::now() < give_up, "{line}: {status} {json}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn report(&self, question: &str, is_expected: impl Fn(&Value) -> bool) -> Value {
        let line = format!("GET /api/report/{question}");
        self.until(&line, "", |status, reply| status == 200 && is_expected(reply))
    }

    fn verdict(&self, is_expected: impl Fn(&str) -> bool) -> Value {
        let verdict = |reply: &Value| reply["answers"][0]["answer"]["verdict"].clone();
        verdict(&self.report("cluster", |reply| verdict(reply).as_str().is_some_and(&is_expected)))
    }

    /// A node may learn of a user a moment after another one.
    fn logged_in(&self, name: &str, password: &str) -> Tab {
        let body = json!({ "name": name, "password": password }).to_string();
        let reply = self.until("POST /api/login", &body, |status, _| status == 200);
        self.with("Authorization", &format!("Bearer {}", reply["token"].as_str().expect("a token")))
    }
}

fn members(list: &Value) -> Vec<&str> {
    list.as_array().into_iter().flatten().filter_map(|one| one["member"].as_str()).collect()
}

/// A node outside `dev`. Its peer port is five below its web port.
/// A free web port, with the ports below it that [`start`] takes.
fn free_web_port() -> u16 {
    free_ports(7) + 6
}

fn start(name: &str, web: u16, options: &str, scratch: &Scratch) -> Running {
    let [etcd, peer, postgres] = [6, 5, 1].map(|below| format!("127.0.0.1:{}", web - below));
    let line = format!(
        "start --name {name} --etcd {etcd} --peer {peer} --postgres {postgres} \
         --log-level error --admin 127.0.0.1:0 --web 127.0.0.1:{web} {options}"
    );
    Running::start(&line.split(' ').collect::<Vec<_>>(), &scratch.0.join(name))
}

#[test]
#[ignore = "processes"]
fn foreign_pages_and_bad_requests_are_refused() {
    let web = free_web_port();
    let scratch = Scratch::new("console-guard");
    let _node = start("n1", web, "--advertise-web console.example:443", &scratch);
    let tab = Tab::at(web);
    let session = tab.until("GET /api/session", "", |status, _| status == 200);
    assert_eq!((&session["guarded"], &session["user"]), (&json!(false), &Value::Null));
    let modules = session["pages"].as_array().into_iter().flatten().map(|page| &page["module"]);
    for module in modules.filter_map(Value::as_str) {
        assert_eq!(tab.status(&format!("GET /console/{module}")), 200, "{module}");
    }
    for line in ["GET /", "GET /console/frame.js", "GET /api/report/disk", "GET /nothing"] {
        let head = tab.request(line, "").expect("it answers").head;
        assert!(head.contains("content-security-policy: default-src 'none';"), "{head}");
        assert!(!head.contains("access-control-allow") && !head.contains("cookie"), "{head}");
        assert_eq!(tab.with("Host", &format!("rebound.example:{web}")).status(line), 403, "{line}");
        assert_eq!(tab.with("Origin", "http://other.example").status(line), 403, "{line}");
    }
    assert_eq!(tab.with("Host", "console.example").status("GET /api/session"), 200);
    let linked = tab.with("Sec-Fetch-Site", "cross-site");
    assert_eq!((linked.status("GET /"), linked.status("GET /api/session")), (200, 403));
    for (line, status) in [
        ("GET /console/../Cargo.toml", 404),
        ("GET /api/report/nothing", 404),
        ("POST /api/report/cluster", 404),
        ("POST /api/login", 400),
        ("GET /api/report/history?span_s=0", 400),
        ("GET /api/report/history?span_s=soon", 400),
        ("GET /api/report/history?until_ms=-9223372036854775808", 400),
        ("GET /api/report/history?until_ms=9223372036854775807", 200),
        ("GET /api/report/history?protocol=%ff", 400),
        ("GET /api/report/history?unknown=1", 400),
        ("GET /api/report/workflows.finished?status=Running", 400),
        ("GET /api/report/workflows.finished?status=Failed", 200),
        ("GET /api/report/cluster?span_s=1", 400),
    ] {
        assert_eq!(tab.status(line), status, "{line}");
    }
}

#[test]
#[ignore = "processes"]
fn users_log_in_and_see_only_what_their_rights_cover() {
    let web = free_web_port();
    let scratch = Scratch::new("console-rights");
    let mut node = start("n1", web, "--slow-request-ms 100 --bcrypt-cost 4", &scratch);
    let (tab, open) = (Tab::at(web), Terminal::at(&loopback(web - 6)));
    open.eventually("put ready yes");
    ask_postgres(&loopback(web - 1), "select pg_sleep(0.15) as wages");
    for line in ["user add root:r", "user add ann:a", "auth enable"] {
        open.done(line);
    }
    let questions = tab.logged_in("ann", "a").until("GET /api/session", "", |code, _| code == 200);
    for question in questions["questions"].as_array().into_iter().flatten() {
        let line = format!("GET /api/report/{}", question.as_str().expect("a name"));
        assert_eq!(tab.status(&line), 401, "{line}");
    }
    assert_eq!((tab.status("GET /"), tab.status("GET /api/session")), (200, 401));
    assert_eq!(tab.with("Authorization", "Bearer forged").status("GET /api/session"), 401);
    let wrong = ["ann", "unknown"].map(|name| {
        let body = json!({ "name": name, "password": "wrong" }).to_string();
        let Response { status, body, .. } =
            tab.request("POST /api/login", &body).expect("answered");
        (status, body)
    });
    assert!(wrong[0].0 == 401 && wrong[0] == wrong[1], "{wrong:?}");

    let (root, ann) = (tab.logged_in("root", "r"), tab.logged_in("ann", "a"));
    let has_statement = |reply: &Value| reply.to_string().contains("wages");
    root.report("history", has_statement);
    assert!(!has_statement(&ann.report("history", |_| true)), "the answer is shared, and filtered");
    let operator = open.as_user("root", "r");
    for line in ["role add all", "role grant all database:* readwrite", "user grant-role ann all"] {
        operator.done(line);
    }
    ann.report("history", has_statement);
    operator.fed("user passwd ann", "new\n");
    assert_eq!((ann.status("GET /api/session"), root.status("GET /api/session")), (401, 200));

    // The history outlives the process, and its statements still need their permission.
    operator.done("user add eve:e");
    let (file, give_up) = (scratch.0.join("n1/console-history"), Instant::now() + TIMEOUT);
    while !std::fs::read_to_string(&file).is_ok_and(|text| text.contains("wages")) {
        assert!(Instant::now() < give_up, "the history is not saved");
        std::thread::sleep(Duration::from_millis(100));
    }
    node.signal("-KILL");
    node.wait();
    let _node = start("n1", web, "--bcrypt-cost 4", &scratch);
    tab.logged_in("root", "r").report("history", has_statement);
    assert!(!has_statement(&tab.logged_in("eve", "e").report("history", |_| true)));
}

#[test]
#[ignore = "processes"]
fn a_node_asks_the_others_and_answers_without_a_majority() {
    let offset = free_offset(3);
    let scratch = Scratch::new("console-members");
    let mut dev = Running::start(&["dev", "--json", "--offset", &offset.to_string()], &scratch.0);
    let nodes = dev.members();
    let (tab, open) = (Tab::at(2385 + offset), Terminal::at(&nodes[0].etcd));
    tab.verdict(|verdict| verdict.starts_with("healthy: 3 of 3"));
    tab.report("history", |reply| members(&reply["answers"]) == ["n1", "n2", "n3"]);
    for line in ["user add root:r", "auth enable"] {
        open.eventually(line);
    }
    let elsewhere =
        Tab { address: tab.address.clone(), ..Tab::at(12_385 + offset).logged_in("root", "r") };

    send("-KILL", &nodes[2].process_id);
    elsewhere.verdict(|verdict| {
        let status = open.as_user("root", "r").run("status", "").stdout;
        let last = String::from_utf8_lossy(&status).lines().last().map(str::to_owned);
        verdict.ends_with("; start n3") && last.as_deref() == Some(verdict)
    });
    send("-KILL", &nodes[1].process_id);
    let alone = tab.logged_in("root", "r");
    alone.verdict(|verdict| verdict == "no majority: writes wait; start n2, n3");
    let reply = alone.report("history", |reply| members(&reply["missing"]) == ["n2", "n3"]);
    assert_eq!((&reply["node"], members(&reply["answers"])), (&json!("n1"), vec!["n1"]));
    alone.report("history", |reply| {
        let mut events = reply["answers"][0]["answer"]["events"].as_array().into_iter().flatten();
        events.any(|event| event["kind"] == "silent" && event["member"] == "n3")
    });
}

#[test]
#[ignore = "processes"]
fn below_feature_level_5_a_node_shows_itself_and_says_so() {
    let (new, old) = (free_web_port(), free_web_port());
    let scratch = Scratch::new("console-level");
    let founders = &format!("--initial-cluster n1={},n2={}", loopback(new - 5), loopback(old - 5));
    let _new = start("n1", new, founders, &scratch);
    let _old = start("n2", old, &format!("{founders} --test-feature-level 4"), &scratch);
    let reply = Tab::at(new).report("disk", |reply| {
        reply["missing"][0]["reason"] == "the cluster is below feature level 5"
    });
    assert_eq!(members(&reply["answers"]), ["n1"]);
}
