//! WATCH of keys that do not exist.

use super::{Bytes, Call, Ending, GROUP, Program, Server, call};
use clocks::Term;
use std::sync::Arc;
use store::{MemEngine, StateMachine, StoreLimits};
use structures::Reader;

/// Watches the key `job` of database 0. Returns the transaction.
fn watch(server: &Server) -> Program {
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let watched =
        redis_commands::stamps(&reader, 0, &[Bytes::from("job")]).expect("the engine works");
    Program { wall_ms: 1, watched, calls: vec![call("dbsize")] }
}

/// Whether the transaction runs after these steps, each with its database. `elect` changes the
/// leader.
fn runs(level: u32, steps: &[(u8, &str)]) -> bool {
    let mut server = Server::on(Arc::new(MemEngine::new()), redis_commands::decider, level);
    server.expect(&[("set old 1", "OK")]);
    let transaction = watch(&server);
    for &(database, line) in steps {
        if line == "elect" {
            server.term = Term(server.term.0 + 1);
            continue;
        }
        let calls = vec![Call { database, ..call(line) }];
        server.run(&Program { wall_ms: 1, watched: vec![], calls });
    }
    matches!(server.run(&transaction), Ending::Done(_))
}

#[test]
fn a_key_that_never_existed_has_not_changed() {
    assert!(runs(5, &[(1, "set job 1"), (1, "flushdb")]));
    assert!(runs(5, &[(1, "set other 1"), (0, "swapdb 0 1")]));
    for level in [4, 5] {
        assert!(runs(level, &[(0, "flushall")]));
        assert!(runs(level, &[(0, "del old"), (0, "elect"), (0, "set other 1")]));
    }
}

#[test]
fn a_key_that_came_and_went_has_changed() {
    for level in [4, 5] {
        assert!(!runs(level, &[(0, "set job 1"), (0, "del job"), (0, "elect")]));
        assert!(!runs(level, &[(0, "set job 1"), (0, "flushdb")]));
        assert!(!runs(level, &[(0, "flushdb"), (0, "set job 1"), (0, "flushall"), (0, "elect")]));
    }
    assert!(!runs(5, &[(0, "set job 1"), (0, "swapdb 0 1")]));
    assert!(!runs(5, &[(0, "set job 1"), (0, "del job"), (0, "swapdb 0 1")]));
}

#[test]
fn a_leader_that_does_not_know_the_past_says_so() {
    let mut server = Server::new();
    let transaction = watch(&server);
    server.expect(&[("set other 1", "OK")]);
    let (engine, kind) = (Arc::clone(&server.engine), structures::kind(redis_commands::decider));
    let restarted = StateMachine::open(engine, GROUP, kind, StoreLimits::default());
    (server.machine, server.term) = (restarted.expect("it was written"), Term(2));
    assert_eq!(server.run(&transaction), Ending::Unsure);
    let again = watch(&server);
    assert!(matches!(server.run(&again), Ending::Done(_)));
}
