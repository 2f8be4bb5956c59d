//! Rooms at one member: what stock clients rely on, limits, and fields that hold no update.
//!
//! Not here: several members (the simulator), and stock clients (`cargo xtask deep documents`).

mod client;
mod content;
mod member;

use bytes::Bytes;
use client::{Client, NAME, PlainTickets, saved};
use crdt_documents::limits::Sizes;
use crdt_documents::wire::{Access, EMPTY_UPDATE, Message};
use crdt_documents::{Admission, Closing, Conversation, DocumentId, Gate, JobKind, Reason, Rooms};
use member::{DATABASE, Member};
use redis_commands::Answer;
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use yrs::{Doc, ReadTxn, StateVector, Transact};

type Scene = (Member, Arc<Rooms>);

const KEY: &str = "doc:notes";

fn scene() -> Scene {
    Member::start(Sizes::default())
}

fn writer(scene: &Scene, number: u64) -> Client {
    let mut client = Client::new(scene, Doc::with_client_id(number));
    assert_eq!(client.open("write")[0], Message::Admitted(Access::Write));
    client
}

fn stored_text(scene: &Scene) -> String {
    let mut reader = Client::new(scene, Doc::with_client_id(99));
    reader.open("read");
    reader.text()
}

/// The lengths of the document's fields.
fn lengths((member, _): &Scene) -> Vec<usize> {
    let length = |one| if let Answer::Text(text) = one { text.len() } else { panic!("{one:?}") };
    match member.answer(vec!["hvals".into(), KEY.into()]) {
        Answer::List(values) => values.into_iter().map(length).collect(),
        other => panic!("{other:?}"),
    }
}

/// Waits until the room has compacted and closed.
fn close_room((member, rooms): &Scene) {
    member.pass(8);
    assert_eq!(rooms.count(), 0);
}

fn state(client: u8, clock: u8, json: &str) -> Message {
    let length = u8::try_from(json.len()).expect("it is short");
    Message::Awareness([&[1, client, clock, length], json.as_bytes()].concat().into())
}

#[test]
fn a_lone_client_hears_its_awareness_and_a_message_every_15_seconds() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.send(&state(1, 1, "{}"));
    assert_eq!(ann.hear(), [state(1, 1, "{}")]);
    let counts = [(); 6].map(|()| {
        scene.0.pass(5);
        ann.conversation.tick();
        ann.hear().len()
    });
    assert_eq!(counts, [0, 0, 1, 0, 0, 1]);
}

#[test]
fn awareness_travels_through_the_database_and_ends_with_its_client() {
    let scene = scene();
    let (mut ann, mut bob) = (writer(&scene, 1), writer(&scene, 2));
    let Message::Awareness(far) = state(3, 1, "3") else { unreachable!() };
    scene.0.write(vec![vec!["set".into(), "presence:notes:2".into(), far]]).expect("a string");
    assert_eq!(bob.hear(), [state(3, 1, "3")]);
    ann.send(&state(1, 1, "1"));
    drop(ann);
    assert_eq!(bob.hear(), [state(1, 1, "1"), state(1, 1, "null")]);
    let Answer::Text(own) = scene.0.answer(vec!["get".into(), "presence:notes:1".into()]) else {
        panic!("it is not written")
    };
    assert_eq!(Message::Awareness(own), state(1, 1, "null"));
}

#[test]
fn each_update_and_missing_part_is_called_saved_once_it_has_its_copies() {
    let scene = scene();
    let (mut ann, mut bob) = (Client::new(&scene, Doc::with_client_id(1)), writer(&scene, 2));
    scene.0.state().lacks_copies = true;
    assert_eq!(saved(&ann.open("write")), [false; 0], "not even the empty missing part");
    assert_eq!([ann.save(ann.insert(0, "a")), ann.save(EMPTY_UPDATE)].concat(), [false; 0]);
    scene.0.state().lacks_copies = false;
    assert_eq!(ann.hear(), [true; 3].map(Message::Saved), "and no echo");
    assert_eq!((bob.hear().len(), bob.text()), (1, "a".to_owned()));
}

#[test]
fn a_sync_may_come_before_the_ticket_and_a_name_may_have_a_session() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, "secret"));
    let mut bob = Client::new(&scene, Doc::with_client_id(2));
    bob.route = format!("{NAME}\0session");
    assert_eq!(bob.open("forged"), [Message::Denied("no ticket".into())]);
    assert_eq!((bob.save(bob.insert(0, "x")), stored_text(&scene)), (vec![], "secret".into()));
    bob.send(&Message::Ticket("write".into()));
    assert_eq!(saved(&bob.hear()), [true]);
    assert_eq!((bob.text().len(), bob.text()), (7, stored_text(&scene)));
}

#[test]
fn a_reader_stays_connected_and_changes_nothing() {
    let scene = scene();
    let (mut ann, mut bob) = (writer(&scene, 1), Client::new(&scene, Doc::with_client_id(2)));
    assert_eq!(saved(&Client::new(&scene, Doc::with_client_id(3)).open("read")), [true]);
    bob.insert(0, "b");
    assert_eq!([saved(&bob.open("read")), bob.save(bob.insert(0, "b"))], [[false]; 2]);
    ann.save(ann.insert(0, "a"));
    bob.hear();
    assert_eq!((bob.text().len(), bob.closed, stored_text(&scene)), (3, None, "a".into()));
}

#[test]
fn updates_behind_a_gap_outlast_a_compaction() {
    // The insertion at 0 does not rest on the missing one, and that at 2 does.
    for at in [0, 2] {
        let scene = scene();
        let mut ann = writer(&scene, 1);
        ann.save(ann.insert(0, "a"));
        let (late, early) = (ann.insert(1, "b"), ann.insert(at, "c"));
        let (text, deletion) = (ann.text().replace('b', ""), ann.delete(2 - at / 2, 1));
        assert_eq!([ann.save(early), ann.save(deletion)], [[true]; 2]);
        drop(ann);
        close_room(&scene);
        assert_eq!(lengths(&scene).len(), 1);
        writer(&scene, 2).save(late);
        assert_eq!(stored_text(&scene), text);
    }
}

#[test]
#[ignore = "processes"]
fn a_thousand_reconnects_do_not_grow_a_document() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, &"text ".repeat(100)));
    (0..20).for_each(|at| drop(ann.save(ann.delete(at, 20))));
    let copy = ann.copy.clone();
    drop(ann);
    close_room(&scene);
    let before = lengths(&scene);
    assert!(before.iter().sum::<usize>() < 500, "deleted text is gone: {before:?}");
    for _ in 0..1000 {
        assert_eq!(saved(&Client::new(&scene, copy.clone()).open("write")), [true]);
    }
    assert!(lengths(&scene).len() <= 3, "the document, and its deletions joined and plain");
    close_room(&scene);
    assert_eq!(lengths(&scene), before);
}

#[test]
fn typing_is_compacted_as_it_goes_on() {
    let scene = Member::start(Sizes { compacted_after: 10, field_bytes: 64, ..Sizes::default() });
    let (mut ann, mut bob) = (writer(&scene, 1), writer(&scene, 2));
    for at in 0..300 {
        ann.save(if at % 4 == 3 { ann.delete(at / 2, 1) } else { ann.insert(at / 2, "x") });
    }
    let own = ann.copy.transact().encode_state_as_update_v1(&StateVector::default());
    assert!(lengths(&scene).iter().sum::<usize>() < 2 * own.len());
    bob.hear();
    assert_eq!([bob.text(), stored_text(&scene)], [ann.text(), ann.text()]);
}

#[test]
fn a_new_document_is_empty_and_has_no_key() {
    let scene = scene();
    assert!(
        Client::new(&scene, Doc::new()).open("write").contains(&Message::MissingPart(EMPTY_UPDATE))
    );
    close_room(&scene);
    assert_eq!(scene.0.answer(vec!["dbsize".into()]), Answer::Integer(0));
}

#[test]
fn a_client_with_a_copy_brings_a_deleted_document_back() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, "kept"));
    scene.0.write(vec![vec!["del".into(), KEY.into()]]).expect("it exists");
    ann.hear();
    assert_eq!((ann.closed, stored_text(&scene)), (Some(Reason::TryAgain), String::new()));
    Client::new(&scene, ann.copy.clone()).open("write");
    assert_eq!(stored_text(&scene), "kept");
}

#[test]
fn after_a_panic_clients_reconnect_to_a_new_room_and_lose_nothing() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, "saved"));
    ann.insert(5, ", unsent");
    scene.0.restart_tasks();
    ann.hear();
    assert_eq!((ann.closed, scene.1.count()), (Some(Reason::TryAgain), 0));
    let mut bob = writer(&scene, 2);
    Client::new(&scene, ann.copy.clone()).open("write");
    bob.hear();
    assert_eq!(bob.text(), "saved, unsent");
}

#[test]
fn fields_that_hold_no_update_are_skipped_reported_and_left_alone() {
    let scene = scene();
    scene.0.state().is_fatal = |job| job.updates.iter().any(|update| update == "fatal");
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, "text"));
    let named = |value: &'static str| {
        let hash = Sha256::digest(value).into_iter().map(|byte| format!("{byte:02x}"));
        [Bytes::from(format!("u:{}", hash.collect::<Vec<_>>().concat())), value.into()]
    };
    let garbage = [["name".into(), "value".into()], named("no update"), named("fatal")].concat();
    scene.0.write(vec![[vec!["hset".into(), KEY.into()], garbage].concat()]).expect("a hash");
    assert_eq!((ann.hear(), scene.0.state().skipped), (vec![], 3));
    drop(ann);
    close_room(&scene);
    assert_eq!((stored_text(&scene), lengths(&scene).len()), ("text".into(), 4));
}

#[test]
fn a_fatal_update_fails_alone_though_it_is_checked_with_others() {
    let scene = scene();
    scene.0.state().is_fatal = |job| job.updates.iter().any(|update| update == "fatal");
    let (mut ann, mut bob) = (writer(&scene, 1), writer(&scene, 2));
    bob.send(&Message::Update("fatal".into()));
    bob.send(&Message::Update(bob.insert(0, "after")));
    assert_eq!(ann.save(ann.insert(0, "text")), [true]);
    assert!(matches!(bob.hear()[..], [Message::Saved(false), Message::Close(_)]));
    assert_eq!(stored_text(&scene), "text");
}

#[test]
fn a_document_stays_readable_if_its_rebuild_or_every_merge_is_fatal() {
    let rebuilds: fn(&crdt_documents::Job) -> bool = |job| job.kind == JobKind::Rebuild;
    for (is_fatal, fields) in [(rebuilds, 1), (|job| job.kind != JobKind::Check, 2)] {
        let scene = scene();
        scene.0.state().is_fatal = is_fatal;
        let mut ann = writer(&scene, 1);
        assert_eq!([ann.save(ann.insert(0, "one")), ann.save(ann.insert(3, " two"))], [[true]; 2]);
        drop(ann);
        close_room(&scene);
        assert_eq!((lengths(&scene).len(), stored_text(&scene)), (fields, "one two".into()));
    }
}

#[test]
fn a_merged_update_that_is_too_large_for_every_job_still_reaches_clients() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, &"x".repeat(100)));
    drop(ann);
    close_room(&scene);
    scene.0.state().is_fatal = |job| job.updates.iter().any(|update| update.len() > 100);
    assert_eq!((stored_text(&scene).len(), scene.0.state().skipped), (100, 0));
}

#[test]
fn a_client_costs_one_sync_and_one_fatal_update_at_a_time() {
    let scene = scene();
    scene.0.state().is_fatal = |job| job.updates.iter().any(|update| update == "fatal");
    let mut ann = writer(&scene, 1);
    (1..100).for_each(|clock| ann.send(&Message::StateVector(vec![1, 1, clock].into())));
    let answers = ann.hear().into_iter().filter(|one| matches!(one, Message::MissingPart(_)));
    assert_eq!(answers.count(), 1);
    (0..3000).for_each(|_| ann.send(&Message::Update("fatal".into())));
    assert_eq!((saved(&ann.hear()), scene.0.state().fatal_jobs), (vec![false], 2));
}

#[test]
fn a_waiting_update_does_not_keep_its_message() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    let update = Message::Update(ann.insert(0, "a")).encode(Some(NAME));
    let padded = Bytes::from([&update[..], &[0; 1000]].concat());
    ann.conversation.receive(padded.clone());
    assert!(padded.is_unique());
    assert_eq!(saved(&ann.hear()), [true]);
}

#[test]
fn a_full_document_takes_only_deletions_and_stays_readable() {
    let scene = Member::start(Sizes { document_bytes: 1000, ..Sizes::default() });
    let (mut ann, long) = (writer(&scene, 1), "x".repeat(600));
    assert_eq!(ann.save(ann.insert(0, &long)), [true]);
    ann.send(&Message::Update(ann.insert(0, &long)));
    let why = || "edits are no longer saved: the document would exceed 1000 bytes".to_owned();
    assert_eq!(ann.hear(), [Message::Denied(why()), Message::Saved(false), Message::Close(why())]);
    let mut bob = writer(&scene, 2);
    assert_eq!(bob.text(), long);
    assert_eq!([bob.save(bob.delete(0, 600)), bob.save(bob.insert(0, &long))], [[true]; 2]);
}

#[test]
fn a_writer_may_return_if_only_a_failed_job_keeps_its_edit_from_fitting() {
    let differences: fn(&crdt_documents::Job) -> bool = |job| job.kind == JobKind::Difference;
    for is_fatal in [differences, |job| matches!(job.kind, JobKind::Rebuild | JobKind::Join)] {
        let scene = Member::start(Sizes { document_bytes: 1000, ..Sizes::default() });
        let (mut ann, long) = (writer(&scene, 1), "x".repeat(600));
        assert_eq!([ann.save(ann.insert(0, "x")), ann.save(ann.insert(0, &long))], [[true]; 2]);
        scene.0.state().is_fatal = is_fatal;
        assert_eq!(ann.save(ann.insert(0, "x")), [true]);
        let mut bob = Client::new(&scene, Doc::with_client_id(2));
        bob.insert(0, &long);
        bob.open("write");
        assert_eq!(bob.closed, Some(Reason::TryAgain));
    }
}

#[test]
fn many_requests_cost_few_jobs() {
    let scene = scene();
    let mut ann = writer(&scene, 1);
    ann.save(ann.insert(0, "text"));
    let mut clients: Vec<Client> = (2..100).map(|number| writer(&scene, number)).collect();
    for (client, clock) in clients.iter_mut().zip(1..) {
        client.send(&Message::StateVector(vec![1, 1, clock].into()));
    }
    scene.0.state().is_fatal = |job| job.kind == JobKind::Difference;
    let is_answer = |one: &Message| matches!(one, Message::MissingPart(_));
    assert!(clients.iter_mut().all(|client| client.hear().iter().any(is_answer)));
    assert_eq!(scene.0.state().fatal_jobs, 1);
}

#[test]
fn a_connection_has_64_documents_and_15_seconds_for_a_ticket() {
    let scene = scene();
    let mut ann = Client::new(&scene, Doc::new());
    for number in 0..=64 {
        ann.route = number.to_string();
        assert_eq!(matches!(ann.open("read")[0], Message::Denied(_)), number == 64);
    }
    let mut silent = Client::new(&scene, Doc::new());
    for (seconds, closed) in [(14, None), (1, Some(Reason::NoTicket))] {
        scene.0.pass(seconds);
        silent.conversation.tick();
        assert_eq!((silent.hear(), silent.closed), (vec![], closed));
    }
}

#[test]
fn a_client_whose_ticket_ends_is_told_to_connect_again() {
    struct OneUse(Reason, AtomicBool);
    impl Gate for OneUse {
        fn admit(&self, document: &DocumentId, ticket: &str) -> Result<Admission, Closing> {
            match self.1.swap(true, Ordering::Relaxed) {
                true => Err(self.0.because("the ticket has ended")),
                false => PlainTickets.admit(document, ticket),
            }
        }
    }
    for reason in [Reason::NoTicket, Reason::Forbidden] {
        let (scene, gate) = (scene(), Box::new(OneUse(reason, AtomicBool::new(false))));
        let mut ann = Client::new(&scene, Doc::new());
        ann.conversation = Conversation::hocuspocus(Arc::clone(&scene.1), gate, DATABASE);
        ann.open("write");
        ann.conversation.tick();
        assert_eq!((ann.hear(), ann.closed), (vec![], Some(Reason::TryAgain)));
    }
}

#[test]
fn y_websocket_is_closed_if_its_ticket_is_refused() {
    let scene = scene();
    let document = DocumentId { database: DATABASE, name: NAME.into() };
    let (rooms, gate) = (Arc::clone(&scene.1), Box::new(PlainTickets));
    let mut ann = Client::new(&scene, Doc::new());
    ann.conversation = Conversation::y_websocket(rooms, gate, document, "forged".into());
    assert_eq!((ann.open("write"), ann.closed), (vec![], Some(Reason::NoTicket)));
    assert_eq!(scene.1.count(), 0);
}
