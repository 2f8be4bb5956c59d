//! Calls that share a program, and with it what it remembers of keys and databases.

use crate::{Server, call, text};
use proptest::prelude::*;
use redis_commands::{Call, Ending, Program};

/// MSET is refused halfway, since its second key is too long.
fn lines() -> Vec<String> {
    let refused = format!("mset a 7 {} 8", "k".repeat(redis_commands::limits::NAME_BYTES_MAX + 1));
    let lines = [
        "set a 1",
        "incr a",
        "incr b",
        "del a",
        "get a",
        "rename a b",
        "hset a f 1",
        "dbsize",
        "flushdb",
        "swapdb 0 1",
        "move a 1",
        "expire a 100",
        "persist a",
        &refused,
    ];
    lines.map(str::to_owned).to_vec()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn calls_do_together_what_they_do_one_by_one(
        chosen in prop::collection::vec((0..2_u8, prop::sample::select(lines())), 1..40),
    ) {
        let calls = chosen.into_iter().map(|(database, line)| Call { database, ..call(&line) });
        let program = Program { calls: calls.collect(), ..Program::default() };
        let Ending::Done(together) = Server::new().run(&program) else { panic!("it is small") };
        let mut server = Server::new();
        for (call, answer) in program.calls.into_iter().zip(&together) {
            let alone = server.answer(&Program { calls: vec![call], ..Program::default() });
            prop_assert_eq!(text(&alone), text(answer));
        }
    }
}
