//! Logins, and what the users may do then.

use crate::client::{ANYONE, Client, Server, batch, produce, text};
use crate::groups::{GROUP, commit, commit_code, committed, join, name_member};
use crate::transactions::{ID, add_partition, begin, commit_offset, decided, end, take_over};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{
    DescribeGroupsRequest, JoinGroupRequest, MetadataRequest, OffsetFetchRequest,
    SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
};
use keyspace::command::{AuthCommand, PermissionKind, TokenSecret};
use ring::{digest, hmac, pbkdf2};
use std::io::{Read, Write};
use std::num::NonZeroU32;

/// Creates users whose passwords are their names, and turns authentication on.
fn guard(server: &Server, users: &[(&str, &str, PermissionKind)]) {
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

/// A node with these users, and a client of each.
pub(crate) fn with_users<const N: usize>(users: [(&str, &str); N]) -> (Server, [Client; N]) {
    let server = Server::start();
    guard(&server, &users.map(|(user, resource)| (user, resource, PermissionKind::ReadWrite)));
    let clients = users.map(|(user, _)| {
        let mut client = server.connect();
        assert_eq!(log_in(&mut client, user, user), 0);
        client
    });
    (server, clients)
}

/// How many members of the group the client is shown, or the error code.
pub(crate) fn members_seen(client: &mut Client) -> Result<usize, i16> {
    let asked = DescribeGroupsRequest::default().with_groups(vec![text(GROUP).into()]);
    let group = client.ask(asked).groups.remove(0);
    if group.error_code == 0 { Ok(group.members.len()) } else { Err(group.error_code) }
}

fn say(client: &mut Client, said: &[u8]) -> SaslAuthenticateResponse {
    client.ask(SaslAuthenticateRequest::default().with_auth_bytes(said.to_vec().into()))
}

fn choose(client: &mut Client, mechanism: &str) -> i16 {
    client.ask(SaslHandshakeRequest::default().with_mechanism(text(mechanism))).error_code
}

/// Logs in with a password in the clear. Returns the error code.
fn log_in(client: &mut Client, user: &str, password: &str) -> i16 {
    assert_eq!(choose(client, "PLAIN"), 0);
    say(client, format!("\0{user}\0{password}").as_bytes()).error_code
}

/// Proves a password as RFC 5802 says. `binding` is what the last message repeats.
fn prove(client: &mut Client, user: &str, password: &str, binding: &str) -> i16 {
    assert_eq!(choose(client, "SCRAM-SHA-256"), 0);
    let bare = format!("n={user},r=client");
    let answer = say(client, format!("n,,{bare}").as_bytes());
    assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
    let challenge = String::from_utf8(answer.auth_bytes.to_vec()).expect("a text");
    let part = |name: &str| {
        let found = challenge.split(',').find_map(|part| part.strip_prefix(name));
        found.expect("the server sends all three").to_owned()
    };
    let salt = STANDARD.decode(part("s=")).expect("base64");
    let iterations: NonZeroU32 = part("i=").parse().expect("a number");
    let mut salted = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, iterations, &salt, password.as_bytes(), &mut salted);
    let sign = |key: &[u8], text: &[u8]| {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text).as_ref().to_vec()
    };
    let client_key = sign(&salted, b"Client Key");
    let unproved = format!("c={},r={}", STANDARD.encode(binding), part("r="));
    let said = format!("{bare},{challenge},{unproved}");
    let stored_key = digest::digest(&digest::SHA256, &client_key);
    let signature = sign(stored_key.as_ref(), said.as_bytes());
    let proof: Vec<u8> = client_key.iter().zip(signature).map(|(key, byte)| key ^ byte).collect();
    let answer = say(client, format!("{unproved},p={}", STANDARD.encode(proof)).as_bytes());
    if answer.error_code == 0 {
        let signature = sign(&sign(&salted, b"Server Key"), said.as_bytes());
        let expected = format!("v={}", STANDARD.encode(signature));
        assert_eq!(&answer.auth_bytes[..], expected.as_bytes(), "the server knows it, too");
    }
    answer.error_code
}

#[test]
fn users_prove_their_passwords() {
    let server = Server::start();
    guard(&server, &[("ann", "topic:orders", PermissionKind::ReadWrite)]);
    let refused = ResponseError::SaslAuthenticationFailed.code();
    let mut client = server.connect();
    assert_eq!(choose(&mut client, "GSSAPI"), ResponseError::UnsupportedSaslMechanism.code());
    for (user, password) in [("ann", "wrong"), ("nobody", "nobody"), ("ann", "")] {
        assert_eq!(log_in(&mut server.connect(), user, password), refused, "{user}");
        assert_eq!(prove(&mut server.connect(), user, password, "n,,"), refused, "{user}");
    }
    assert_eq!(prove(&mut server.connect(), "ann", "ann", "y,,"), refused);
    assert_eq!(log_in(&mut server.connect(), "ann", "ann"), 0);
    let mut ann = server.connect();
    assert_eq!(prove(&mut ann, "ann", "ann", "n,,"), 0);
    assert_eq!(ann.create("orders", 1), 0);
    assert_eq!(ann.produce(produce("orders", batch(ANYONE, &["a"]))).error_code, 0);
}

#[test]
fn users_have_the_rights_of_their_roles_and_strangers_none() {
    let server = Server::start();
    let mut early = server.with_topic("orders", 1);
    assert_eq!(early.create("secrets", 1), 0);
    early.produce(produce("orders", batch(ANYONE, &["a"])));
    early.produce(produce("secrets", batch(ANYONE, &["s"])));
    let reader = ("ann", "topic:orders", PermissionKind::Read);
    guard(&server, &[reader, ("bob", "topic:orders", PermissionKind::Write)]);

    let denied = ResponseError::TopicAuthorizationFailed.code();
    let (mut ann, mut bob) = (server.connect(), server.connect());
    assert_eq!((log_in(&mut ann, "ann", "ann"), log_in(&mut bob, "bob", "bob")), (0, 0));
    let write = |client: &mut Client, topic| {
        client.produce(produce(topic, batch(ANYONE, &["b"]))).error_code
    };
    assert_eq!((write(&mut ann, "orders"), write(&mut bob, "orders")), (denied, 0));
    assert_eq!(write(&mut bob, "secrets"), denied);
    assert_eq!(ann.values("orders", 0), ["a", "b"]);
    assert_eq!(bob.fetch("orders", 0).error_code, denied);
    assert_eq!(ann.fetch("secrets", 0).error_code, denied);
    assert_eq!(ann.create("more", 1), denied);
    let seen = ann.ask(MetadataRequest::default().with_topics(None)).topics;
    let seen: Vec<String> =
        seen.into_iter().filter_map(|topic| topic.name).map(|name| name.to_string()).collect();
    assert_eq!(seen, ["orders"], "others are not even named");

    assert_eq!(commit_code(&mut bob, commit("orders", "", -1, 1)), denied);
    assert_eq!(committed(&mut bob, "orders"), (-1, denied));
    // The same rights count within a transaction.
    let own = begin(&mut bob);
    assert_eq!(commit_offset(&mut bob, own, "orders", 9), denied);
    assert_eq!(commit_code(&mut ann, commit("orders", "", -1, 1)), 0);

    // A connection from before the users, and one that never logs in.
    for stranger in [&mut early, &mut server.connect()] {
        assert_eq!(write(stranger, "orders"), denied);
        stranger.send(&MetadataRequest::default().with_topics(None));
        assert!(stranger.is_dismissed(), "it learns no names");
    }
    assert_eq!(ann.values("orders", 0), ["a", "b"]);
}

#[test]
fn a_connection_outlives_a_new_password() {
    let (server, [mut ann]) = with_users([("ann", "topic:orders")]);
    assert_eq!(ann.create("orders", 1), 0);
    let (name, password) = ("ann".to_owned(), bytes::Bytes::from("hash of another"));
    server.change_accounts([AuthCommand::UserChangePassword { name, password }]);
    let write =
        |client: &mut Client| client.produce(produce("orders", batch(ANYONE, &["a"]))).error_code;
    assert_eq!(write(&mut ann), 0);
    assert_ne!(log_in(&mut server.connect(), "ann", "ann"), 0);
    server.change_accounts([AuthCommand::UserDelete { name: "ann".to_owned() }]);
    assert_eq!(write(&mut ann), ResponseError::TopicAuthorizationFailed.code());
}

/// Old clients send the messages of the mechanism without a header.
#[test]
fn clients_of_the_first_handshake_log_in() {
    let (server, []) = with_users([]);
    let handshake = SaslHandshakeRequest::default().with_mechanism(text("PLAIN"));
    let say = |said: &[u8]| {
        let mut client = server.connect();
        assert_eq!(client.ask_in(0, &handshake).error_code, 0);
        let frame = [&(said.len() as u32).to_be_bytes(), said].concat();
        client.stream.write_all(&frame).expect("it listens");
        client
    };
    let mut root = say(b"\0root\0root");
    let mut answer = [7; 4];
    root.stream.read_exact(&mut answer).expect("an empty answer");
    assert_eq!(answer, [0; 4]);
    assert_eq!(root.create("orders", 1), 0);
    assert!(say(b"\0root\0wrong").is_dismissed());
}

#[test]
fn users_touch_no_groups_and_transactions_of_others() {
    let users = [("ann", "topic:orders"), ("cat", "topic:logs-*"), ("eve", "database:1")];
    let (_server, [mut ann, mut cat, mut eve]) = with_users(users);
    assert_eq!(ann.create("orders", 1), 0);
    let own = begin(&mut ann);
    assert_eq!(add_partition(&mut ann, own, "orders"), 0);
    let denied = ResponseError::TransactionalIdAuthorizationFailed.code();
    for other in [&mut cat, &mut eve] {
        assert_eq!((end(other, own, true), take_over(other)), (denied, denied));
    }
    assert_eq!(end(&mut ann, own, true), 0);
    // Who has no right on any topic does not even get to see groups.
    let group_denied = ResponseError::GroupAuthorizationFailed.code();
    let asked = OffsetFetchRequest::default().with_group_id(text("readers").into());
    assert_eq!(eve.ask(asked).error_code, group_denied);
}

#[test]
fn groups_and_transactional_ids_belong_to_the_role_that_is_granted_them() {
    let users = [("ann", "topic:orders"), ("bob", "topic:orders")];
    let (server, [mut ann, mut bob]) = with_users(users);
    assert_eq!(ann.create("orders", 1), 0);
    // Without a grant they share.
    assert_eq!((take_over(&mut ann), take_over(&mut bob)), (0, 0));
    assert_eq!(committed(&mut bob, "orders"), (-1, 0));
    server.change_accounts([format!("group:{GROUP}"), format!("transaction:{ID}")].map(
        |resource| AuthCommand::RoleGrantResource {
            name: "ann's".to_owned(),
            resource,
            kind: PermissionKind::ReadWrite,
        },
    ));
    assert_eq!(take_over(&mut ann), 0);
    assert_eq!(committed(&mut ann, "orders"), (-1, 0));
    assert_eq!(take_over(&mut bob), ResponseError::TransactionalIdAuthorizationFailed.code());
    let asked = OffsetFetchRequest::default().with_group_id(text(GROUP).into());
    assert_eq!(bob.ask(asked).error_code, ResponseError::GroupAuthorizationFailed.code());
}

/// Takes a permission from a user.
pub(crate) fn revoke(server: &Server, user: &str, resource: &str, kind: PermissionKind) {
    let (name, resource) = (format!("{user}'s"), resource.to_owned());
    server.change_accounts([AuthCommand::RoleRevokeResource { name, resource, kind }]);
}

#[test]
fn a_transactional_id_stays_with_those_who_write_its_topics() {
    let users = [("ann", "topic:orders"), ("bob", "topic:orders"), ("lee", "topic:logs")];
    let (server, [mut ann, mut bob, mut lee]) = with_users(users);
    revoke(&server, "bob", "topic:orders", PermissionKind::Write);
    assert_eq!(ann.create("orders", 1), 0);
    let denied = ResponseError::TransactionalIdAuthorizationFailed.code();
    let own = begin(&mut ann);
    assert_eq!(take_over(&mut bob), denied, "he writes nothing");
    for _ in 0..2 {
        assert_eq!(add_partition(&mut ann, own, "orders"), 0);
        assert_eq!(end(&mut ann, own, true), 0);
        assert_eq!((take_over(&mut bob), take_over(&mut lee)), (denied, denied));
    }
    begin(&mut ann);
    assert_eq!(take_over(&mut lee), denied, "a new instance has written nothing yet");
}

#[test]
fn a_transaction_ends_although_its_user_may_no_longer_write() {
    let (server, [mut ann, mut lee]) = with_users([("ann", "topic:orders"), ("lee", "topic:logs")]);
    assert_eq!(ann.create("orders", 1), 0);
    let mut root = server.connect();
    assert_eq!(log_in(&mut root, "root", "root"), 0);
    let denied = ResponseError::TransactionalIdAuthorizationFailed.code();
    for (turn, way) in ["commit", "abort", "new instance", "root"].into_iter().enumerate() {
        let own = begin(&mut ann);
        assert_eq!(add_partition(&mut ann, own, "orders"), 0);
        assert_eq!(ann.produce(produce("orders", batch(own, &["a"]))).error_code, 0);
        revoke(&server, "ann", "topic:orders", PermissionKind::Write);
        assert_eq!(end(&mut lee, own, false), denied);
        match way {
            "commit" => assert_eq!(end(&mut ann, own, true), denied),
            "abort" => assert_eq!(end(&mut ann, own, false), 0),
            "root" => assert_eq!(end(&mut root, own, false), 0),
            _ => assert_eq!(take_over(&mut ann), 0),
        }
        let stable = 2 * (turn as i64 + 1);
        assert_eq!(decided(&mut ann, "orders").1, stable, "{way}: a record and its marker");
        server.change_accounts([AuthCommand::RoleGrantResource {
            name: "ann's".to_owned(),
            resource: "topic:orders".to_owned(),
            kind: PermissionKind::Write,
        }]);
    }
}

#[test]
fn a_group_is_shared_by_those_who_may_read_its_topics() {
    let users = [("ann", "topic:orders"), ("bob", "topic:o*"), ("lee", "topic:logs")];
    let (_server, [mut ann, mut bob, mut lee]) = with_users(users);
    assert_eq!(ann.create("orders", 1), 0);
    let denied = ResponseError::GroupAuthorizationFailed.code();
    let (anns, bobs) = (name_member(&mut ann), name_member(&mut bob));
    // The group waits for further members, and no protocol is chosen yet.
    ann.send(&join(&anns));
    while members_seen(&mut bob) != Ok(1) {}
    assert_eq!(members_seen(&mut lee), Err(denied));
    let second = bob.ask(join(&bobs));
    let first = ann.receive::<JoinGroupRequest>();
    assert_eq!((first.error_code, second.error_code), (0, 0));
    assert_eq!(first.members.len() + second.members.len(), 2, "the leader knows both");
    assert_eq!(members_seen(&mut lee), Err(denied));
}

#[test]
fn a_group_that_names_no_topics_belongs_to_its_members_users() {
    let users = [("ann", "topic:orders"), ("bob", "topic:orders"), ("max", "topic:*")];
    let (server, [mut ann, mut bob, mut max]) = with_users(users);
    assert_eq!(ann.create("orders", 1), 0);
    let work = |member: &str| join(member).with_protocol_type(text("connect"));
    let member = name_member(&mut ann);
    assert_eq!(ann.ask(work(&member)).error_code, 0);
    let denied = ResponseError::GroupAuthorizationFailed.code();
    assert_eq!(members_seen(&mut bob), Err(denied));
    assert_eq!(bob.ask(work("")).error_code, denied);
    assert_eq!(members_seen(&mut max), Ok(1));
    let mut another = server.connect();
    assert_eq!(log_in(&mut another, "ann", "ann"), 0);
    assert_eq!(another.ask(work("")).error_code, ResponseError::MemberIdRequired.code());
}
