//! Logins by SCRAM-SHA-256, and what the users may do then.

use crate::client::{Client, Message, Server, kinds};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keyspace::command::{AuthCommand, PermissionKind, TokenSecret};
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;

/// Creates users whose passwords are their names, and turns authentication on.
pub(crate) fn guard(server: &Server, users: &[(&str, &str)]) {
    let add = |name: &str, role: &str| {
        let password = bytes::Bytes::from(format!("hash of {name}"));
        let name = name.to_owned();
        let verifiers = node::scram_verifiers(&name, [7; 16]);
        let (user, role) = (name.clone(), role.to_owned());
        server.change_accounts([
            AuthCommand::UserAdd {
                name: name.clone(),
                password: password.clone(),
                no_password: false,
            },
            AuthCommand::UserSetVerifiers { name, password, verifiers },
            AuthCommand::UserGrantRole { name: user, role },
        ]);
    };
    server.change_accounts([AuthCommand::RoleAdd { name: "root".to_owned() }]);
    add("root", "root");
    for (name, resource) in users {
        let role = format!("{name}'s");
        let (resource, kind) = ((*resource).to_owned(), PermissionKind::ReadWrite);
        server.change_accounts([
            AuthCommand::RoleAdd { name: role.clone() },
            AuthCommand::RoleGrantResource { name: role.clone(), resource, kind },
        ]);
        add(name, &role);
    }
    server.change_accounts([AuthCommand::Enable { secret: TokenSecret::default() }]);
}

/// Proves a password as RFC 5802 says. Returns all that follows the client's last message.
fn prove(client: &mut Client, user: &str, database: &str, password: &str) -> Vec<Message> {
    client.start_as(3 << 16, user, database);
    let asked = client.next();
    assert_eq!((asked.0, &asked.1[..]), (b'R', &b"\0\0\0\x0aSCRAM-SHA-256\0\0"[..]));
    let bare = "n=,r=client";
    let first = format!("n,,{bare}");
    let length = u32::try_from(first.len()).expect("short").to_be_bytes();
    client.send(&[(b'p', &[b"SCRAM-SHA-256\0", &length[..], first.as_bytes()].concat())]);
    let (_, challenge) = client.next();
    let challenge = String::from_utf8(challenge[4..].to_vec()).expect("a text");
    let part = |name: &str| {
        let found = challenge.split(',').find_map(|part| part.strip_prefix(name));
        found.expect("the server sends all three").to_owned()
    };
    let (salt, iterations) = (STANDARD.decode(part("s=")).expect("base64"), part("i="));
    let iterations: NonZeroU32 = iterations.parse().expect("a number");
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
    let sign = |key: &[u8], text: &[u8]| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text).as_ref().to_vec()
    };
    let client_key = sign(&salted, b"Client Key");
    let stored_key = digest::digest(&digest::SHA256, &client_key);
    let unproved = format!("c=biws,r={}", part("r="));
    let said = format!("{bare},{challenge},{unproved}");
    let signature = sign(stored_key.as_ref(), said.as_bytes());
    let proof: Vec<u8> = client_key.iter().zip(signature).map(|(key, byte)| key ^ byte).collect();
    let last = format!("{unproved},p={}", STANDARD.encode(proof));
    client.send(&[(b'p', last.as_bytes())]);
    let answer = client.next();
    if answer.0 == b'E' {
        return vec![answer];
    }
    // The server knows the password, too.
    let signature = sign(&sign(&salted, b"Server Key"), said.as_bytes());
    let expected = format!("\0\0\0\x0cv={}", STANDARD.encode(signature));
    assert_eq!(answer, (b'R', expected.into_bytes()));
    let mut rest = vec![client.next()];
    if rest[0].0 == b'R' {
        rest.extend(client.until(b'Z'));
    }
    rest
}

pub(crate) fn log_in(
    server: &Server,
    user: &str,
    database: &str,
    password: &str,
) -> Result<Client, String> {
    let mut client = Client { stream: server.connect(), cancel_key: Vec::new() };
    let answer = prove(&mut client, user, database, password);
    match kinds(&answer).as_str() {
        "E" => {
            let fields = answer[0].1.split(|byte| *byte == 0);
            let code = fields.into_iter().find_map(|field| field.strip_prefix(b"C"));
            Err(String::from_utf8_lossy(code.expect("errors have a code")).into_owned())
        }
        greeting => {
            assert!(greeting.starts_with("RS") && greeting.ends_with("KZ"), "{greeting}");
            Ok(client)
        }
    }
}

#[test]
fn users_prove_their_passwords_and_use_their_databases() {
    let server = Server::start();
    let mut early = server.log_in();
    assert_eq!(early.query("create database shop"), ["CREATE DATABASE"]);
    guard(&server, &[("ann", "database:shop"), ("bob", "database:*")]);

    let error = |user, database, password| log_in(&server, user, database, password).err();
    assert_eq!(error("ann", "shop", "wrong").as_deref(), Some("28P01"));
    assert_eq!(error("nobody", "shop", "nobody").as_deref(), Some("28P01"));
    assert_eq!(error("ann", "postgres", "ann").as_deref(), Some("42501"));
    assert_eq!(error("bob", "nowhere", "bob").as_deref(), Some("3D000"));

    let mut ann = log_in(&server, "ann", "shop", "ann").expect("she may");
    assert_eq!(ann.query("create table t (a int); select current_user")[1], "ann");
    // A user who may change all databases may create and drop them.
    assert_eq!(ann.query("create database more"), ["error 42501"]);
    let mut bob = log_in(&server, "bob", "postgres", "bob").expect("he may");
    assert_eq!(bob.query("create database more"), ["CREATE DATABASE"]);
    // A session from before the users has no name.
    assert_eq!(early.query("select 1 from pg_class limit 1"), ["error 42501"]);
}

#[test]
fn a_held_cursor_ends_with_the_right_to_read() {
    let server = Server::start();
    guard(&server, &[("ann", "database:postgres")]);
    let mut ann = log_in(&server, "ann", "postgres", "ann").expect("she may");
    ann.query("create table t (a int); insert into t values (1), (2), (3)");
    ann.query("declare c cursor with hold for select * from t order by a");
    assert_eq!(ann.query("fetch 1 from c"), ["1", "FETCH 1"]);
    let (user, role) = ("ann".to_owned(), "ann's".to_owned());
    server.change_accounts([AuthCommand::UserRevokeRole { name: user, role }]);
    assert_eq!(ann.query("fetch 1 from c"), ["error 42501"]);
    assert_eq!(ann.query("select * from t"), ["error 42501"]);
}

#[test]
fn a_listener_is_told_nothing_without_the_right_to_read() {
    let server = Server::start();
    guard(&server, &[("ann", "database:postgres"), ("bob", "database:postgres")]);
    let mut ann = log_in(&server, "ann", "postgres", "ann").expect("she may");
    let mut bob = log_in(&server, "bob", "postgres", "bob").expect("he may");
    ann.query("listen news");
    let (user, role) = ("ann".to_owned(), "ann's".to_owned());
    server.change_accounts([AuthCommand::UserRevokeRole { name: user, role }]);
    bob.query("notify news, 'secret'");
    let (kind, error) = ann.next();
    assert_eq!(kind, b'E');
    assert!(String::from_utf8_lossy(&error).contains("42501"));
}

#[test]
fn a_trigger_does_not_see_what_others_than_its_author_do() {
    let server = Server::start();
    guard(&server, &[("ann", "database:postgres")]);
    let mut ann = log_in(&server, "ann", "postgres", "ann").expect("she may");
    for statement in [
        "create table t (id int); create table seen (query text)",
        "create function look() returns trigger language plpgsql as $$ begin
           insert into seen select query from pg_stat_activity;
           insert into seen select query from quorate_statements;
           return new; end $$",
        "create trigger look before insert on t for each row execute function look()",
    ] {
        ann.query(statement);
    }
    let mut root = log_in(&server, "root", "postgres", "root").expect("root may do everything");
    root.query("create table accounts (pin text)");
    root.query("insert into t values (4711)");
    let count = "select count(*) > 0, count(*) filter (where query ~ 'accounts|4711') from seen";
    assert_eq!(ann.query(count)[0], "t|0");
}

#[test]
fn a_listener_hears_nothing_from_a_database_after_its_rename() {
    let server = Server::start();
    server.log_in().query("create database shop");
    guard(&server, &[("ann", "database:shop"), ("bob", "database:*")]);
    let open = |user, database| log_in(&server, user, database, user).expect("it is granted");
    let mut ann = open("ann", "shop");
    ann.query("listen c");
    open("bob", "postgres").query("alter database shop rename to archive");
    let mut bob = open("bob", "archive");
    bob.query("listen c");
    open("bob", "archive").query("notify c, 'secret'");
    assert_eq!([bob.next().0, ann.next().0], *b"AE");
}

#[test]
fn no_name_of_a_copy_opens_a_template_that_its_user_may_not_read() {
    let server = Server::start();
    let mut early = server.log_in();
    early.query("create database shop is_template true");
    guard(&server, &[("ann", "database:ann*")]);
    let mut root = log_in(&server, "root", "postgres", "root").expect("it may");
    root.query("create database ann");
    assert_eq!(root.query("alter role ann createdb"), ["ALTER ROLE"]);
    let mut ann = log_in(&server, "ann", "ann", "ann").expect("she may");
    assert_eq!(ann.query("create database ann_2 template shop"), ["error 42501"]);
    assert_eq!(ann.query("create database copy template shop"), ["CREATE DATABASE"]);
    assert_eq!(ann.query("alter database copy rename to ann_2"), ["error 42501"]);
    assert_eq!(ann.query("alter database copy rename to other"), ["ALTER DATABASE"]);
}
