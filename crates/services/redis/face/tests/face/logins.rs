//! Logins, and what the users may do then.

use crate::client::{Client, Server, typed};
use crate::waiting::await_blocked;
use keyspace::command::{AuthCommand, PermissionKind, TokenSecret};

/// Creates users whose passwords are their names, and turns authentication on.
pub(crate) fn guard(server: &Server, users: &[(&str, &str, PermissionKind)]) {
    let add = |name: &str, role: &str| {
        let (name, role) = (name.to_owned(), role.to_owned());
        let password = bytes::Bytes::from(format!("hash of {name}"));
        let verifiers = node::scram_verifiers(&name, [7; 16]);
        let (user, added) = (name.clone(), name.clone());
        server.change_accounts([
            AuthCommand::UserAdd { name: added, password: password.clone(), no_password: false },
            AuthCommand::UserSetVerifiers { name, password, verifiers },
            AuthCommand::UserGrantRole { name: user, role },
        ]);
    };
    server.change_accounts([AuthCommand::RoleAdd { name: "root".to_owned() }]);
    add("root", "root");
    for (name, resource, kind) in users {
        let role = format!("{name}'s");
        let (resource, kind) = ((*resource).to_owned(), *kind);
        server.change_accounts([
            AuthCommand::RoleAdd { name: role.clone() },
            AuthCommand::RoleGrantResource { name: role.clone(), resource, kind },
        ]);
        add(name, &role);
    }
    server.change_accounts([AuthCommand::Enable { secret: TokenSecret::default() }]);
}

#[test]
fn strangers_can_only_log_in() {
    let server = Server::start();
    let mut early = server.connect();
    assert_eq!(early.say("set a 1"), "+OK");
    assert!(early.say("auth secret").starts_with("-ERR AUTH"), "there are no passwords yet");
    guard(&server, &[("ann", "database:0", PermissionKind::ReadWrite)]);
    let mut client = server.connect();
    for stranger in [&mut early, &mut client] {
        for line in ["get a", "set a 2", "multi", "info", "config get *", "select 1", "nonsense"] {
            assert!(stranger.say(line).starts_with("-NOAUTH"), "{line}");
        }
        for line in ["auth ann wrong", "auth nobody nobody", "auth ann", "hello 3 auth ann bob"] {
            assert!(stranger.say(line).starts_with("-WRONGPASS"), "{line}");
        }
        assert!(stranger.say("hello 3").starts_with("-NOAUTH"));
    }
    assert_eq!([client.say("auth ann ann"), client.say("get a")], ["+OK", "1"]);
    assert_eq!(client.say("reset"), "+RESET");
    assert!(client.say("get a").starts_with("-NOAUTH"));
    // A login and what follows it may come together.
    client.write(&["hello 3 auth ann ann", "get a", "get none"].map(typed).concat());
    assert!(client.answer().starts_with("%["));
    assert_eq!([client.answer(), client.answer()], ["1", "_"]);

    // Nor may they send much.
    let mut large = server.connect();
    large.write(b"*3\r\n$3\r\nset\r\n$1\r\na\r\n$1000000\r\n");
    assert!(large.last_words().starts_with("-ERR Protocol error: unauthenticated bulk length"));
}

#[test]
fn users_have_the_rights_of_their_roles() {
    let server = Server::start();
    let mut root = server.connect();
    root.say("set a 1");
    let reader = ("ann", "database:0", PermissionKind::Read);
    let writer = ("bob", "database:0", PermissionKind::Write);
    guard(&server, &[reader, writer, ("eve", "database:*", PermissionKind::ReadWrite)]);
    assert_eq!(root.say("auth root root"), "+OK");
    let log_in = |name: &str| {
        let mut client = server.connect();
        assert_eq!(client.say(&format!("auth {name} {name}")), "+OK");
        client
    };
    let (mut ann, mut bob, mut eve) = (log_in("ann"), log_in("bob"), log_in("eve"));
    assert_eq!([ann.say("get a"), bob.say("set a 2"), ann.say("get a")], ["1", "+OK", "2"]);
    for line in ["set a 3", "del a", "getdel a", "flushall", "copy a b db 1"] {
        assert!(ann.say(line).starts_with("-NOPERM"), "{line}");
    }
    // Some writes tell what was there.
    for line in ["get a", "set a 3 get", "getset a 3", "incr a", "watch a", "flushall"] {
        assert!(bob.say(line).starts_with("-NOPERM"), "{line}");
    }
    // A transaction is no way around, nor is another database.
    assert_eq!(bob.say("multi"), "+OK");
    assert!(bob.say("get a").starts_with("-NOPERM"));
    assert!(bob.say("exec").starts_with("-EXECABORT"));
    assert_eq!(ann.say("select 1"), "+OK");
    assert!(ann.say("get a").starts_with("-NOPERM"));
    assert_eq!(
        [eve.say("copy a b db 1"), eve.say("select 1"), eve.say("get b")],
        [":1", "+OK", "2"]
    );
    assert!(eve.say("config set maxmemory 1gb").starts_with("-NOPERM"), "it is a budget");
    assert_eq!(root.say("config set maxmemory 1gb"), "+OK");
    assert_eq!([eve.say("flushall"), root.say("dbsize")], ["+OK", ":0"]);
}

#[test]
fn a_right_that_is_taken_away_counts_at_once() {
    let server = Server::start();
    guard(&server, &[("ann", "database:0", PermissionKind::ReadWrite)]);
    let mut ann = server.connect();
    assert_eq!([ann.say("auth ann ann"), ann.say("set a 1")], ["+OK", "+OK"]);
    assert_eq!([ann.say("multi"), ann.say("set a 2")], ["+OK", "+QUEUED"]);
    let (name, role) = ("ann".to_owned(), "ann's".to_owned());
    server.change_accounts([AuthCommand::UserRevokeRole { name, role }]);
    let ended = ann.say("exec");
    assert!(ended.starts_with('-'), "{ended}");
    assert!(ann.say("get a").starts_with("-NOPERM"));
}

/// Whatever a command does, it needs a right on the database.
#[test]
fn every_command_needs_a_right() {
    let server = Server::start();
    guard(&server, &[("ann", "topic:a", PermissionKind::ReadWrite)]);
    let mut ann = server.connect();
    assert_eq!(ann.say("auth ann ann"), "+OK");
    for command in redis_commands::all() {
        let arguments = " 1".repeat(usize::from(command.arity.unsigned_abs()) - 1);
        let answer = ann.say(&format!("{}{arguments}", command.name));
        assert!(answer.starts_with("-NOPERM"), "{}: {answer}", command.name);
    }
}

#[test]
fn who_waits_takes_nothing_without_a_right() {
    let server = Server::start();
    guard(&server, &[("ann", "database:0", PermissionKind::ReadWrite)]);
    let (mut ann, mut root) = (server.connect(), server.connect());
    assert_eq!([ann.say("auth ann ann"), root.say("auth root root")], ["+OK", "+OK"]);
    ann.write(&typed("blpop l 0"));
    await_blocked(&mut root, 1);
    let (name, role) = ("ann".to_owned(), "ann's".to_owned());
    server.change_accounts([AuthCommand::UserRevokeRole { name, role }]);
    assert_eq!(root.say("rpush l a"), ":1");
    assert!(ann.answer().starts_with("-NOPERM"));
    assert_eq!(root.say("llen l"), ":1");
}

/// A database can become a view of another one while calls are under way.
#[test]
fn a_new_view_shows_no_keys_without_a_right_to_them() {
    let server = Server::start();
    let mut root = server.connect();
    let declare = |root: &mut Client, name: &str, kind: &str| {
        let call = ["config", "set", name, kind].map(str::as_bytes);
        assert_eq!(root.ask(&call), "+OK");
    };
    declare(&mut root, "database-8", "available w=1");
    assert_eq!([root.say("select 8"), root.say("set secret 42")], ["+OK", "+OK"]);
    guard(&server, &[("ann", "database:9", PermissionKind::ReadWrite)]);
    assert_eq!(root.say("auth root root"), "+OK");
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let mut ann = server.connect();
                assert_eq!([ann.say("auth ann ann"), ann.say("select 9")], ["+OK", "+OK"]);
                loop {
                    match ann.say("get secret") {
                        said if said.starts_with("-NOPERM") => break,
                        said => assert_eq!(said, "$-1"),
                    }
                }
            });
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
        declare(&mut root, "database-9", "view-of 8 w=quorum r=quorum");
    });
}

#[test]
fn a_new_password_ends_logins() {
    let server = Server::start();
    guard(&server, &[("ann", "database:0", PermissionKind::ReadWrite)]);
    let mut ann = server.connect();
    assert_eq!([ann.say("auth ann ann"), ann.say("get a")], ["+OK", "$-1"]);
    let (name, password) = ("ann".to_owned(), "another hash".into());
    let change = AuthCommand::UserChangePassword { name, password };
    server.change_accounts([change]);
    assert!(ann.say("get a").starts_with("-NOAUTH"));
}

#[test]
fn a_message_reaches_only_those_who_may_read_its_database() {
    let server = Server::start();
    let mut root = server.connect();
    for (name, kind) in
        [("database-8", "available w=1"), ("database-9", "view-of 8 w=quorum r=quorum")]
    {
        assert_eq!(root.ask(&["config", "set", name, kind].map(str::as_bytes)), "+OK");
    }
    let both = PermissionKind::ReadWrite;
    let users =
        [("ann", "database:0", both), ("bob", "database:8", both), ("eve", "database:9", both)];
    guard(&server, &users);
    let log_in = |name: &str| {
        let mut client = server.connect();
        assert_eq!(client.say(&format!("auth {name} {name}")), "+OK");
        client
    };
    let [mut ann, mut bob, mut eve, mut root] = ["ann", "bob", "eve", "root"].map(log_in);
    for listener in [&mut ann, &mut bob, &mut eve, &mut root] {
        assert_eq!(listener.say("subscribe news"), "*[subscribe news :1]");
    }
    let mut sender = log_in("bob");
    let lines =
        ["select 8", "set a 1", "publish news one", "incr a", "multi", "publish news two", "exec"];
    sender.write(&lines.map(typed).concat());
    assert_eq!(
        lines.map(|_| sender.answer()),
        ["+OK", "+OK", ":4", ":2", "+OK", "+QUEUED", "*[:4]"]
    );
    let mut sender = log_in("root");
    for line in ["select 9", "publish news three", "select 0", "publish news four"] {
        assert!(!sender.say(line).starts_with('-'), "{line}");
    }
    let heard = [
        (&mut root, "one two three four"),
        (&mut ann, "four"),
        (&mut bob, "one two"),
        (&mut eve, ""),
    ];
    for (listener, texts) in heard {
        for text in texts.split_whitespace() {
            assert_eq!(listener.answer(), format!("*[message news {text}]"));
        }
        assert_eq!(listener.say("ping"), "*[pong ]");
    }
}
