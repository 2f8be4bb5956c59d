//! Users, roles and authentication are managed by `quorate` alone, and every client command logs
//! in.

use crate::ports::free_offset;
use crate::running::{Running, Scratch};
use crate::terminal::Terminal;

#[test]
#[ignore = "processes"]
fn an_open_cluster_gets_users_and_is_opened_again() {
    let scratch = Scratch::new("accounts");
    let mut dev = Running::start(
        &["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()],
        &scratch.0,
    );
    let anonymous = Terminal::at(&dev.members()[0].etcd);
    anonymous.eventually("role add app");
    anonymous.refused("auth enable", "quorate user add root");
    assert_eq!(anonymous.run("user add root", "\n").status.code(), Some(2), "no password");
    assert_eq!(anonymous.fed("user add root", "top secret\n"), "added user root\n");
    assert_eq!(anonymous.done("user add ann:first"), "added user ann\n");
    anonymous.refused("user grant-role ann ap", "quorate role add");
    anonymous.done("user grant-role ann app");
    assert_eq!(anonymous.done("auth status"), "authentication is off\n");
    assert_eq!(anonymous.done("auth enable"), "authentication is on\n");
    assert_eq!(anonymous.done("auth status"), "authentication is on\n");
    anonymous.refused("user list", "use --user");

    let (root, ann) = (anonymous.as_user("root", "top secret"), anonymous.as_user("ann", "first"));
    rights_add_up_and_are_taken_one_by_one(&root, &ann);
    ann.refused("user add eve:x", "the role root");
    // Without TLS, the password goes to the addresses that the cluster names.
    root.done("topics create orders");
    assert_eq!(root.done("workflows"), "none\n");

    root.fed("user passwd ann", "second");
    ann.refused("user show ann", "authentication failed");
    let ann = anonymous.as_user("ann", "second");
    assert_eq!(ann.done("user show ann"), "roles of ann: app\n");
    root.done("user revoke-role ann app");
    assert_eq!(root.done("user show ann"), "ann has no role\n");
    root.refused("user delete root", "root keeps");
    root.done("user delete ann");
    root.refused("user show ann", "quorate user list");
    assert_eq!(root.done("role list"), "app\n");
    root.done("role delete app");
    assert_eq!(root.done("auth disable"), "authentication is off\n");
    assert_eq!([anonymous.done("user list"), anonymous.done("role list")], ["root\n", ""]);
    dev.signal("-INT");
    assert!(dev.wait().success());
}

fn rights_add_up_and_are_taken_one_by_one(root: &Terminal, ann: &Terminal) {
    ann.refused("put /app/color blue", "permission denied");
    root.done("role grant app key:/app/* write");
    root.done("role grant app topic:orders readwrite");
    let both = "app may read and write key:/app/*\napp may read and write topic:orders\n";
    assert_eq!(root.done("role grant app key:/app/* read"), both);
    ann.done("put /app/color blue");
    ann.refused("put /apple red", "permission denied");
    root.done("role revoke app topic:orders");
    assert_eq!(root.done("role revoke app key:/app/* write"), "app may read key:/app/*\n");
    root.refused("role revoke app key:/app/* write", "no such permission");
    ann.refused("put /app/color green", "permission denied");
    assert_eq!(ann.done("get /app/color"), "/app/color\nblue\n");
    assert_eq!(root.done("role revoke app key:/app/*"), "app allows nothing\n");
    ann.refused("get /app/color", "permission denied");
}

#[test]
#[ignore = "processes"]
fn client_commands_log_in_to_a_secure_cluster_by_variables() {
    let scratch = Scratch::new("accounts-secure");
    // `dev` passes over the variables of clients.
    let mut dev = Terminal::at("127.0.0.1:1")
        .as_user("ann", "other")
        .command(&format!("dev --secure --json --nodes 1 --offset {} --data-dir", free_offset(1)));
    let mut dev = Running::spawn(dev.arg(&scratch.0));
    let root = Terminal::secure(&dev.members()[0].etcd, &scratch.0);
    let save = format!("snapshot save {}", scratch.0.join("backup").display());
    let lines = "status,put a b,get a,del a,sequence s,member list,member move-leader n1,\
                 compact --all,defrag,disarm,user add ann:x,user list,role add app,\
                 role grant app key:* read,auth status,topics create t,topics produce t v,\
                 topics consume t --from-start --count 1,topics,groups,workflows,\
                 queue set q --rate 5,queue show q,shards,drain n1 --end,\
                 bench get --keys 1 --clients 1 --connections 1 --duration 1 --warm-up 0";
    for line in lines.split(',').chain([save.as_str()]) {
        root.done(line);
        root.as_user("root", "wrong").refused(line, "authentication failed");
    }
    dev.signal("-INT");
    assert!(dev.wait().success());
}
