//! A request costs what it touches, not what was once deleted.

use super::{Bytes, Ending, Program, Server, call};
use std::sync::Arc;
use std::time::Duration;
use store::{CountingEngine, Gaps};

fn counting_server() -> (Server, Arc<CountingEngine>) {
    let engine = Arc::new(CountingEngine::new(Some(Gaps::default())));
    (Server::on(Arc::clone(&engine) as _, redis_commands::decider, 5), engine)
}

/// Runs the lines for 5,000 jobs, whose numbers stand for `#`. The last ones must cost little.
fn stays_cheap(setup: &[&str], lines: &[&str]) {
    const JOBS: usize = 5000;
    const COUNTED: usize = 200;
    let (mut server, engine) = counting_server();
    setup.iter().for_each(|line| drop(server.call(line)));
    for job in 1..=JOBS {
        if job == JOBS - COUNTED {
            engine.take_looks();
        }
        for line in lines.iter().map(|line| line.replace('#', &job.to_string())) {
            if line == "expire" {
                server.pass(Duration::from_millis(10));
                server.decide(Bytes::new());
                server.apply();
                continue;
            }
            let answer = match call(&line).only_reads() {
                true => server.read(&line),
                false => super::text(&server.call(&line)),
            };
            assert!(!answer.starts_with("-ERR"), "{line}: {answer}");
        }
        while server.machine.background_step(1000).expect("the engine works") {}
    }
    let each = engine.take_looks().entries / COUNTED / lines.len();
    assert!(each < 150, "{lines:?}: {each} looks for each command");
}

#[test]
#[ignore = "slow"]
fn sorted_sets_are_queues_from_both_ends() {
    stays_cheap(&["zadd z inf last"], &["zadd z # job#", "zpopmin z"]);
    stays_cheap(&["zadd z -inf last"], &["zadd z -# job#", "zpopmax z"]);
    stays_cheap(&["zadd z -inf last"], &["zadd z # job#", "zpopmax z", "zrevrange z 0 0"]);
    let polled = ["zadd z # job#", "zrangebyscore z -inf # limit 0 1", "zrem z job#"];
    stays_cheap(&["zadd z inf last"], &polled);
    stays_cheap(&["zadd z inf last"], &["zadd z # job#", "zcount z 0 #", "zremrangebyscore z 0 #"]);
}

#[test]
#[ignore = "slow"]
fn lists_sets_and_hashes_are_queues() {
    stays_cheap(&["rpush l last"], &["rpush l job#", "lpop l", "lrange l 0 -1"]);
    stays_cheap(&["rpush l last"], &["lpush l job#", "lrem l -1 job#", "ltrim l 0 5"]);
    stays_cheap(&["sadd s last"], &["sadd s job#", "spop s", "srandmember s"]);
    stays_cheap(&["hset h last 1"], &["hset h job# 1", "hgetall h", "hdel h job#"]);
}

#[test]
#[ignore = "slow"]
fn streams_and_their_pending_entries_are_queues() {
    stays_cheap(&[], &["xadd s maxlen 3 #-1 a 1", "xrange s - + count 1"]);
    stays_cheap(&[], &["xadd s #-1 a 1", "xdel s #-1", "xrevrange s + - count 1"]);
    let consumed = [
        "xadd s #-1 a 1",
        "xreadgroup group g c streams s >",
        "xreadgroup group g c streams s 0",
        "xpending s g",
        "xautoclaim s g other 100000 0",
        "xack s g #-1",
        "xdel s #-1",
    ];
    stays_cheap(&["xgroup create s g 0 mkstream"], &consumed);
}

#[test]
#[ignore = "slow"]
fn short_lived_keys_slow_no_others() {
    stays_cheap(&[], &["zadd k# 1 a", "del k#"]);
    stays_cheap(&[], &["set k# 1 px 5", "expire"]);
    stays_cheap(&[], &["set k# 1 px 100000", "del k#", "scan 0", "randomkey"]);
}

/// Steps of background work would compete with later requests.
#[test]
fn short_lived_sorted_sets_leave_little_work_behind() {
    let (mut server, _) = counting_server();
    let mut steps_after = |members: usize| {
        let members: String = (0..members).map(|member| format!(" 1 m{member}")).collect();
        for line in [format!("zadd k#{members}"), "del k#".to_owned()] {
            let calls = (0..500).map(|key| call(&line.replace('#', &key.to_string()))).collect();
            server.run(&Program { wall_ms: 1, watched: vec![], calls });
        }
        (0..).take_while(|_| server.machine.background_step(256).expect("it works")).count()
    };
    assert_eq!(steps_after(3), 0);
    assert!((50..150).contains(&steps_after(20)), "a step removes several of them");
    let reader = structures::Reader::open(&server.engine, super::GROUP).expect("it is readable");
    assert_eq!(reader.scan(&[2], &[5]).chain(reader.scan(&[6], &[8])).count(), 0);
}

#[test]
fn a_program_does_not_pass_again_what_it_has_deleted_itself() {
    let (mut server, engine) = counting_server();
    let members: Vec<String> = (0..4000).map(|job| format!("{job} job{job}")).collect();
    server.call(&format!("zadd z {}", members.join(" ")));
    engine.take_looks();
    let mut calls = [call("zpopmin z"), call("zpopmax z")]
        .iter()
        .cycle()
        .take(3000)
        .cloned()
        .collect::<Vec<_>>();
    calls.extend(["zadd z 7 early 3990 late", "zpopmin z", "zpopmax z", "zpopmin z"].map(call));
    let ending = server.run(&Program { wall_ms: 1, watched: vec![], calls });
    let Ending::Done(answers) = ending else { panic!("{ending:?}") };
    let last: Vec<String> = answers[3001..].iter().map(super::text).collect();
    assert_eq!(last, ["[early 7]", "[late 3990]", "[job1500 1500]"]);
    let looks = engine.take_looks().entries;
    assert!(looks < 10 * 3000, "{looks} looks");
}
