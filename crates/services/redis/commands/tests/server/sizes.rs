//! Counted bytes equal a recount, whatever commands do.

use super::eviction::budget;
use super::{Decided, GROUP, Server, call};
use bytes::Bytes;
use determinism::{Rng, Seed};
use redis_commands::{
    Call, END_OF_TRANSACTION, Layout, Maintenance, Program, Upkept, find_miscount,
};
use std::time::Duration;
use store::EvictionPolicy;
use structures::Reader;

/// `K` stands for a key, `N` for a small number, and `V` for a value of any length.
const ON_KEYS: &str = "set K V;set K V px N0;append K V;incr K;setrange K 14000N V;del K;\
    pexpire K N0;persist K;rename K K;copy K K replace;hset K N V N V;hset K V V;hdel K N;\
    hpexpire K N0 fields 1 N;sadd K N V;srem K N;spop K;smove K K N;sunionstore K K K;\
    rpush K V N V;lpush K N;lpop K;rpop K 2;lset K 0 V;linsert K before N V;lrem K 0 N;\
    ltrim K 1 N;lmove K K left right;sort K alpha store K;zadd K N N N V;zincrby K N N;zrem K N;\
    zpopmin K;zremrangebyscore K 0 N;zunionstore K 2 K K;xadd K * f V;xtrim K maxlen 1;\
    xgroup create K g 0 mkstream;xreadgroup group g N streams K >;xautoclaim K g N 0 0;\
    xgroup delconsumer K g N;xgroup destroy K g;pfadd K V;publish N V;\
    eval redis.pcall('rpush','{t}a','x')_redis.pcall('hset','{t}a','f')_error() 1 K";
const ON_DATABASES: [&str; 5] = ["flushdb", "flushall", "swapdb 0 1", "move K 1", "copy K K db 0"];

fn filled(template: &str, rng: &mut Rng) -> String {
    // Most commands meet a key of their own type.
    let own = if template.starts_with("rp") { "l" } else { &template[..1] };
    let fill = |letter| match letter {
        'K' if !template.contains("K K") && "hlxzs".contains(own) => {
            format!("{{t}}{own}{}", rng.between(0, 1))
        }
        'K' => format!("{{t}}{}0", ["h", "l", "x", "z", "s"][rng.between(0, 4) as usize]),
        'N' => rng.between(1, 4).to_string(),
        'V' => "v".repeat(rng.between(1, 99) as usize),
        other => other.to_string(),
    };
    template.chars().map(fill).collect()
}

/// A command on keys with the tag `{t}`.
pub(super) fn random_line(rng: &mut Rng) -> String {
    let all: Vec<&str> = ON_KEYS.split(';').collect();
    filled(all[rng.between(1, all.len() as u64) as usize - 1], rng)
}

/// Returns whether there was something to count or to evict.
pub(super) fn count_some(server: &mut Server, work_bytes: u32) -> bool {
    server.decide(Maintenance { work_bytes, used_keys: Vec::new() }.encode());
    let Some(Decided::Done(ending)) = server.apply() else { panic!("nothing was lost") };
    Upkept::decode(ending).expect("it is answered").had_work
}

fn random_program(rng: &mut Rng) -> Bytes {
    let random_call = |_| {
        let line = match ON_DATABASES.get(rng.between(0, 200) as usize) {
            Some(template) => filled(template, rng),
            None => random_line(rng),
        };
        Call { database: u8::from(rng.between(0, 3) == 0), ..call(&line) }
    };
    let mut calls: Vec<Call> = (0..4).map(random_call).collect();
    calls.extend(rng.flip().then(|| call(END_OF_TRANSACTION.name)));
    Program::encode(1_000_000, &[], &calls)
}

#[test]
#[ignore = "slow"]
fn counted_bytes_equal_a_recount_through_an_upgrade_lost_decisions_and_eviction() {
    for seed in 0..12 {
        let (mut server, rng) = (Server::new(), &mut Seed(seed).stream("commands", 0));
        let policy = EvictionPolicy::ALL.get(seed as usize);
        for round in 0..120 {
            if round == 20 {
                assert_eq!(server.usage().bytes, 0, "an older release can still take over");
                server.raise_level(6);
                policy.inspect(|policy| server.limit(&[budget("redis", 1500, **policy)]));
            }
            server.pass(Duration::from_millis(5));
            for body in [random_program(rng), Bytes::new(), random_program(rng)] {
                server.decide(body);
            }
            if rng.between(0, 9) == 0 {
                server.logged.pop_front();
            }
            while server.apply().is_some() {}
            count_some(&mut server, 200);
            let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
            assert_eq!(find_miscount(&reader, Layout::Databases), Ok(None), "{seed}, {round}");
            if policy.is_some_and(|policy| policy.name().starts_with("allkeys")) {
                assert!(server.usage().bytes <= 1500, "{seed}, {round}");
            }
        }
        assert!(!server.usage().is_counting, "{seed}");
    }
}

#[test]
fn a_deleted_key_frees_all_its_bytes_at_once() {
    let mut server = Server::counting();
    server.call("set a 12345");
    assert_eq!(server.usage().bytes, 64 + 1 + 5);
    server.call(&format!("rpush l{}", " element".repeat(1000)));
    for line in ["xadd x * f v", "xgroup create x g 0", "xreadgroup group g c streams x >"] {
        server.call(line);
    }
    assert!(server.usage().bytes > 20_000);
    server.call("del l x");
    assert_eq!(server.usage().bytes, 70);
}
