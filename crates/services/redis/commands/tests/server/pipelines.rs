//! The program of a pipeline does what its parts do one after the other.

use super::eviction::budget;
use super::sizes::random_line;
use super::{GROUP, Server, call, text};
use determinism::Seed;
use redis_commands::{
    Call, END_OF_TRANSACTION, Ending, Layout, Program, START_OF_PIPELINE, START_OF_TRANSACTION,
    find_miscount,
};
use store::EvictionPolicy::NoEviction;
use structures::Reader;

fn run(server: &mut Server, calls: Vec<Call>) -> Option<Vec<String>> {
    match server.run(&Program { wall_ms: 1_000_000, watched: Vec::new(), calls }) {
        Ending::Done(answers) => Some(answers.iter().map(text).collect()),
        _ => None,
    }
}

#[test]
fn a_budget_rejects_each_transaction_as_a_whole_and_nothing_beside_it() {
    let (mut joined, mut apart) = (Server::counting(), Server::counting());
    for server in [&mut joined, &mut apart] {
        server.limit(&[budget("redis", 900, NoEviction)]);
    }
    let (rng, mut rejected) = (&mut Seed(1).stream("commands", 0), 0);
    for round in 0..60 {
        let (mut calls, mut expected) = (vec![call(START_OF_PIPELINE.name)], vec!["OK".to_owned()]);
        for _ in 0..5 {
            // These choose by chance, which differs between programs.
            let lines = std::iter::repeat_with(|| random_line(rng));
            let lines = lines.filter(|line| !line.starts_with("spop")).map(|line| call(&line));
            let mut part: Vec<Call> = lines.take(2).chain([call("dbsize")]).collect();
            if rng.flip() {
                part.insert(0, call(START_OF_TRANSACTION.name));
                part.push(call(END_OF_TRANSACTION.name));
            }
            let answers = run(&mut apart, part.clone()).expect("it is small");
            rejected += usize::from(answers.iter().all(|answer| answer == "-OOM"));
            expected.extend(answers);
            calls.extend(part);
        }
        assert_eq!(run(&mut joined, calls), Some(expected), "round {round}");
        let reader = Reader::open(&joined.engine, GROUP).expect("it is readable");
        assert_eq!(find_miscount(&reader, Layout::Databases), Ok(None), "round {round}");
        assert_eq!(joined.usage(), apart.usage(), "round {round}");
    }
    assert!(rejected > 10, "{rejected} transactions were rejected");
}

#[test]
fn a_pipeline_whose_reads_take_much_does_nothing() {
    let mut server = Server::counting();
    server.call("setrange large 1500000 x");
    let members: Vec<String> = (0..17_000).map(|member| member.to_string()).collect();
    server.call(&format!("sadd s {}", members.join(" ")));
    for read in ["get large", "sunion s"] {
        let calls = [START_OF_PIPELINE.name, "incr n", read, "incr n"].map(call);
        assert!(run(&mut server, calls.into()).is_none(), "{read}");
    }
    let calls = [START_OF_PIPELINE.name, "incr n", "strlen large", "incr n"].map(call);
    assert_eq!(run(&mut server, calls.into()).expect("it is small"), ["OK", "1", "1500001", "2"]);
}
