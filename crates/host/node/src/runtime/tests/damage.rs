//! Nodes with damaged tables: who gets a new copy, and who keeps what is sound.

use super::*;
use std::path::PathBuf;
use std::sync::atomic::Ordering;

/// Long enough to fill a block of a table alone.
fn rotting() -> String {
    "this rots ".repeat(1000)
}

/// Writes a key that will rot, between sound ones.
fn fill(node: &Node) {
    let sound = "sound ".repeat(2000);
    ["a", "b"].iter().for_each(|key| write(node, key, &sound));
    write(node, "m", &rotting());
    ["y", "z"].iter().for_each(|key| write(node, key, &sound));
    // A start reads the first and the last blocks of a table, so these must be in one.
    block_on(node.handle().defragment()).expect("there is room");
}

/// Flips a bit in that key's value, in the directory of a stopped member.
fn rot(plan: &Plan, member: usize) -> PathBuf {
    let tables = std::fs::read_dir(plan.directory(member).join("state/tables")).expect("tables");
    let rotten = tables.flatten().map(|table| table.path()).find(|table| {
        let mut bytes = std::fs::read(table).expect("a table");
        let at = bytes.windows(9).position(|found| found == b"this rots");
        at.inspect(|at| bytes[*at] ^= 1).is_some() && std::fs::write(table, bytes).is_ok()
    });
    rotten.expect("a table has the value")
}

fn eventually(what: &str, holds: impl Fn() -> bool) {
    let until = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < until, "{what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn fails_to_read(node: &Node) -> bool {
    let reader = node.handle().keyspace().expect("the engine reads");
    reader.get(&Bytes::from_static(b"m")).is_err()
}

#[test]
fn a_member_gets_a_new_copy_once_the_others_can_spare_it() {
    let plan = Plan::new([24_071, 24_072, 24_073]);
    let [first, second, third] = [0, 1, 2].map(|member| plan.start(member));
    for node in [&first, &second, &third] {
        eventually("level 5", || node.handle().shared.member_list.borrow().feature_level >= 5);
    }
    fill(&first);
    first.stop().expect("stops");
    third.stop().expect("stops");
    let table = rot(&plan, 0);

    let first = plan.start(0);
    let damage = Arc::clone(&first.handle().meters().damage);
    assert!(fails_to_read(&first));
    eventually("named", || damage.open().iter().any(|damage| damage.file == table));
    write(&first, "during", "the majority needs this member");
    assert!(!first.handle().is_stopping());

    let third = plan.start(2);
    let stopper = first.stopper();
    eventually("it starts again", || stopper.wants_restart());
    first.wait().expect("in good order");
    let first = plan.start(0);
    let damage = &first.handle().meters().damage;
    eventually("repaired", || damage.repairs() == 1);
    assert!(!damage.is_copying.load(Ordering::Acquire));
    assert!(!plan.directory(0).join("state.damaged").exists());
    assert_eq!(read(&first, "m"), Some(rotting()));

    second.stop().expect("stops");
    write(&third, "after", "it votes again");
    assert!(read(&first, "during").is_some() && read(&first, "after").is_some());
}

#[test]
fn a_single_node_names_the_damage_and_serves_what_is_sound() {
    let plan = Plan::new([24_075]);
    let node = plan.start(0);
    fill(&node);
    node.stop().expect("stops");
    let table = rot(&plan, 0);
    let node = plan.start(0);
    assert!(read(&node, "z").is_some() && fails_to_read(&node));
    eventually("no repair is in sight", || node.handle().has_lasting_damage());
    let status = http_get(node.addresses().admin, "/status");
    assert!(status.contains(&format!("{} is corrupt at byte", table.display())), "{status}");
    write(&node, "z", "new");

    // The applier needs the old value.
    let (command, soon) = (put("m", "new"), Duration::from_millis(200));
    let written = block_on(node.handle().write(GroupId::KEYSPACE, command, soon));
    assert_eq!(written.err(), Some(replica::RequestError::TimedOut));
    assert_eq!(read(&node, "z").as_deref(), Some("new"));
    assert!(table.exists() && !node.handle().is_stopping());
}

#[test]
fn a_single_node_whose_list_of_tables_is_damaged_keeps_its_files() {
    let plan = Plan::new([24_076]);
    let node = plan.start(0);
    fill(&node);
    node.stop().expect("stops");
    let current = plan.directory(0).join("state/current");
    let sound = std::fs::read(&current).expect("the file");
    std::fs::write(&current, &sound[1..]).expect("rot");
    let refusal = Node::start(&plan.config(0), Vec::new()).err().expect("it cannot start");
    assert!(refusal.contains("current is corrupt") && refusal.contains("backup"), "{refusal}");
    std::fs::write(&current, sound).expect("as it was");
    assert_eq!(read(&plan.start(0), "m"), Some(rotting()));
}

#[test]
fn no_route_that_changes_something_obeys_a_foreign_page() {
    use std::io::{Read, Write};
    let plan = Plan::new([24_077]);
    let node = plan.start(0);
    let post = |path: &str, headers: &str| {
        let mut stream = std::net::TcpStream::connect(node.addresses().admin).expect("connects");
        write!(stream, "POST {path} HTTP/1.0\r\n{headers}\r\n").expect("writes");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("reads");
        answer.split(' ').nth(1).map(str::to_owned).expect("a status")
    };
    for path in ["/scrub", "/faults"] {
        assert_eq!(post(path, "Host: shop.example\r\nOrigin: http://shop.example\r\n"), "403");
        assert_eq!(post(path, "Host: 127.0.0.1\r\nOrigin: http://shop.example\r\n"), "403");
    }
    assert_eq!(post("/scrub", "Host: 127.0.0.1\r\n"), "202");
    eventually("scrubbed", || plan.directory(0).join("scrubbed").exists());
}
