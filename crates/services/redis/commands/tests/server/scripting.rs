//! Scripts that take too much, and those that clients name by their digests.

use super::{Answer, Bytes, Call, Ending, GROUP, Program, Server, text};
use clocks::Monotonic;
use redis_commands::{Clocks, Surroundings};
use std::sync::atomic::{AtomicU64, Ordering};
use structures::Reader;

fn eval(body: &str) -> Call {
    Call { database: 0, arguments: vec!["eval".into(), Bytes::from(body.to_owned()), "0".into()] }
}

fn answer(server: &mut Server, call: Call) -> Answer {
    server.answer(&Program { wall_ms: 1_000_000, watched: vec![], calls: vec![call] })
}

/// A clock that goes fast: each look takes a tenth of a millisecond.
fn fast() -> Monotonic {
    thread_local!(static NOW: AtomicU64 = const { AtomicU64::new(0) });
    Monotonic(NOW.with(|now| now.fetch_add(100_000, Ordering::Relaxed)))
}

#[test]
fn a_script_is_limited_by_cpu_time_and_survives_a_pause() {
    const PAUSED: Clocks = Clocks { monotonic: fast, processor: || Monotonic(0) };
    const BUSY: Clocks = Clocks { monotonic: fast, processor: fast };
    let script = eval("for i = 1, 1.2e6 do end return 7");
    let mut paused = Server::with(|| redis_commands::decider_with_clocks(PAUSED));
    assert_eq!(answer(&mut paused, script.clone()), Answer::Integer(7));
    let mut busy = Server::with(|| redis_commands::decider_with_clocks(BUSY));
    assert!(matches!(answer(&mut busy, script), Answer::Error(why) if why.contains("too long")));
}

/// Each of them would stop all writes for long, or take the memory of the node.
#[test]
#[ignore = "slow"]
fn a_script_that_takes_too_much_is_stopped_and_changes_nothing() {
    const CLOCKS: Clocks = Clocks { monotonic: fast, processor: fast };
    let mut server = Server::with(|| redis_commands::decider_with_clocks(CLOCKS));
    for endless in [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() while true do end end, function() end) end",
        "local function again() pcall(again) return again() end again()",
        "while true do redis.pcall('nosuch') end",
        "string.find(string.rep('a', 5000), string.rep('a-', 50) .. 'b')",
        "local l = {} for i = 1, 100000 do l[i] = i end while true do table.insert(l, 1, 0) end",
        "local t = {} table.insert(t, -2e9, 1)",
        "while true do redis.call('incr', 'n') end",
        "for i = 1, 1e9 do redis.call('set', i, string.rep('x', 100000)) end",
        "return string.gsub(string.rep('a', 100000), '', function() while true do end end)",
        "local t = setmetatable({}, {__index = function(t, k) while true do end end}) return t.a",
    ] {
        let program = Program {
            wall_ms: 0,
            watched: vec![],
            calls: vec![eval(&format!("redis.call('set', 'a', 1) {endless}"))],
        };
        match server.run(&program) {
            Ending::TooLarge => {}
            Ending::Done(answers) => {
                let Answer::Error(why) = &answers[0] else { panic!("{endless}: {answers:?}") };
                assert!(why.contains("too long"), "{endless}: {why}");
            }
            other => panic!("{other:?}"),
        }
        server.expect(&[("exists a n", "0")]);
    }
    for greedy in [
        "local s = 'x' while true do s = s .. s end",
        "local l = {} while true do l[#l + 1] = {} end",
        "return string.rep('x', 1e9)",
        "local function deep() return deep() + 1 end return deep()",
    ] {
        let refused = answer(&mut server, eval(greedy));
        assert!(matches!(refused, Answer::Error(_)), "{greedy}: {refused:?}");
    }
    assert_eq!(answer(&mut server, eval("return 'fine'")), Answer::Text("fine".into()));
}

/// The interpreter holds one string or table, and a copy has it as often as it is named.
#[test]
#[ignore = "slow"]
fn values_that_leave_the_interpreter_count_as_often_as_they_are_named() {
    let mut server = Server::new();
    let many = "local s, t = string.rep('x', 1e6), {} for i = 1, 7000 do t[i] = s end";
    let wide = "local t = {1} for i = 1, 12 do t = {t, t, t, t, t, t, t, t} end";
    for (values, copy) in [
        (many, "return t"),
        (many, "for i = 1, #t do t[i] = {err = s} end return t"),
        (many, "for i = 1, #t do t[i] = {ok = s} end return t"),
        (many, "redis.pcall('exists', unpack(t))"),
        (many, "pcall(cjson.encode, t)"),
        (many, "for i = 1, #t do t[i] = {[s] = 1} end cjson.encode(t)"),
        (many, "cmsgpack.pack(t)"),
        (many, "struct.pack(string.rep('s', #t), unpack(t))"),
        (many, "string.gsub(string.rep('a', #t), 'a', s)"),
        (many, "string.gsub(s, '.+', string.rep('%0', #t))"),
        (many, "string.gsub(string.rep('a', #t), 'a', {a = s})"),
        (wide, "return t"),
        (wide, "cjson.encode(t)"),
        (wide, "cmsgpack.pack(t)"),
    ] {
        let calls = vec![eval(&format!("redis.call('set', 'a', 1) {values} {copy}"))];
        let ending = server.run(&Program { wall_ms: 0, watched: vec![], calls });
        assert!(ending == Ending::TooLarge, "{copy}");
        server.expect(&[("exists a", "0")]);
    }
}

#[test]
#[ignore = "slow"]
fn comparisons_of_texts_use_the_fuel_of_their_program() {
    let mut server = Server::new();
    server.expect(&[(&format!("mset a {} b {}", "ab".repeat(2000), "ba".repeat(2000)), "OK")]);
    let mut calls = vec![super::call("lcs a b len"); 1000];
    calls[0] = super::call("set c 1");
    assert_eq!(server.run(&Program { wall_ms: 0, watched: vec![], calls }), Ending::TooLarge);
    server.expect(&[("exists c", "0"), ("lcs a b len", "3999")]);
}

#[test]
#[ignore = "slow"]
fn processor_time_ends_a_program_that_uses_little_fuel() {
    const CLOCKS: Clocks = Clocks { monotonic: || Monotonic(0), processor: fast };
    let mut server = Server::with(|| redis_commands::decider_with_clocks(CLOCKS));
    let calls = vec![eval("redis.call('set', 'a', 1) for i = 1, 9e7 do end")];
    assert_eq!(server.run(&Program { wall_ms: 0, watched: vec![], calls }), Ending::TooLarge);
    server.expect(&[("exists a", "0")]);
}

#[test]
fn scripts_find_nothing_of_each_other() {
    let mut server = Server::new();
    let change = "string.format = nil table.insert(math, 1) redis.left = 1 KEYS.left = 1 \
                  rawset(_G, 'left', 1) return 1";
    assert_eq!(answer(&mut server, eval(change)), Answer::Integer(1));
    let look = "return {type(string.format), #math, tostring(redis.left), tostring(KEYS.left), \
                tostring(rawget(_G, 'left')), ('x'):format()}";
    assert_eq!(text(&answer(&mut server, eval(look))), "[function 0 nil nil nil x]");
    for hidden in ["load", "loadstring", "dofile", "require", "io", "debug", "collectgarbage"] {
        let call = eval(&format!("return {hidden}"));
        assert!(matches!(answer(&mut server, call), Answer::Error(_)), "{hidden}");
    }
    assert_eq!(text(&answer(&mut server, eval("return tostring(getmetatable(''))"))), "false");
}

#[test]
fn scripts_are_known_to_every_member_and_the_last_ones_that_ran_stay() {
    let mut server = Server::new();
    let digest = |server: &mut Server, body: &str| {
        text(&answer(server, eval(&format!("return redis.sha1hex([[{body}]])"))))
    };
    let (loaded, evaluated) =
        (digest(&mut server, "return 'loaded'"), digest(&mut server, "return 'evaluated'"));
    let load = vec!["script".into(), "load".into(), "return 'loaded'".into()];
    assert_eq!(text(&answer(&mut server, Call { database: 0, arguments: load })), loaded);
    assert_eq!(text(&answer(&mut server, eval("return 'evaluated'"))), "evaluated");
    let (known, ran) = (format!("evalsha {loaded} 0"), format!("evalsha {evaluated} 0"));
    server.expect(&[(&known, "loaded"), (&ran, "evaluated")]);
    // Another member, which only reads.
    let reader = Reader::open(&server.engine, GROUP).expect("it is readable");
    let arguments = vec!["evalsha_ro".into(), Bytes::from(loaded.clone()), "0".into()];
    let call = Call { database: 0, arguments };
    let read = redis_commands::read(&reader, &[call], &Surroundings::default());
    assert_eq!(read.expect("it works"), Ending::Done(vec![Answer::Text("loaded".into())]));
    drop(reader);
    // A new leader has no interpreter yet.
    server.term = clocks::Term(2);
    server.expect(&[(&known, "loaded")]);
    for number in 0..500 {
        answer(&mut server, eval(&format!("return {number}")));
    }
    server.expect(&[(&known, "loaded"), (&ran, "-NOSCRIPT")]);
}

#[test]
fn time_and_chance_belong_to_the_run() {
    let mut server = Server::new();
    server.expect(&[("set a 1 px 5000", "OK")]);
    let steady = "local before = {redis.call('time')[1], redis.call('pttl', 'a')} \
                  for i = 1, 1e6 do end \
                  return {before[1] == redis.call('time')[1], \
                  before[2] == redis.call('pttl', 'a')}";
    assert_eq!(text(&answer(&mut server, eval(steady))), "[1 1]");
    let draw = "return {math.random(1e9), math.random(1e9)}";
    let (one, other) = (answer(&mut server, eval(draw)), answer(&mut server, eval(draw)));
    assert_ne!(one, other);
    let seeded = "math.randomseed(7) return math.random(1e9)";
    assert_eq!(answer(&mut server, eval(seeded)), answer(&mut server, eval(seeded)));
    let range = "for i = 1, 1000 do local n = math.random(3) assert(n > 0 and n < 4) end \
                 return math.random(5, 5)";
    assert_eq!(answer(&mut server, eval(range)), Answer::Integer(5));
}

#[test]
fn a_confined_script_reaches_no_other_database() {
    let mut server = Server::new();
    let mut ask = |body: &str| {
        let mut call = eval(body);
        call.database |= Call::CONFINED;
        text(&answer(&mut server, call))
    };
    assert_eq!(ask("return redis.call('set', 'a', 1)"), "OK");
    for line in ["'select', 1", "'flushall'", "'swapdb', 0, 1", "'copy', 'a', 'b', 'db', 1"] {
        assert_eq!(ask(&format!("return redis.call({line})")), "-NOPERM", "{line}");
    }
    assert_eq!(ask("return redis.call('copy', 'a', 'b')"), "1");
}

#[test]
#[ignore = "slow"]
fn instructions_are_limited_without_a_clock() {
    let mut server = Server::new();
    assert_eq!(text(&answer(&mut server, eval("while true do end"))), "-ERR");
    assert_eq!(text(&answer(&mut server, eval("for i = 1, 1e6 do end return 1"))), "1");
    assert_eq!(text(&answer(&mut server, eval("return #string.rep('', 2e9)"))), "0");
}

#[test]
#[ignore = "slow"]
fn what_lua_calls_by_itself_counts_as_instructions() {
    // Without these calls, the loops would be far within the limit.
    let list = "local t = {} for i = 1, 1000 do t[i] = -i end";
    let script = format!("{list} for i = 1, 1e4 do table.sort(t) end return 1");
    assert_eq!(text(&answer(&mut Server::new(), eval(&script))), "-ERR");
}

#[test]
fn a_script_takes_more_arguments_than_the_stack_of_lua() {
    let mut call = eval("return #ARGV");
    call.arguments.extend(std::iter::repeat_n("argument".into(), 20_000));
    assert_eq!(text(&answer(&mut Server::new(), call)), "20000");
}

/// Each name costs little, but comparing it with this pattern takes long.
#[test]
#[ignore = "slow"]
fn long_patterns_take_from_what_a_program_may_read() {
    let mut server = Server::new();
    server.expect(&[("set short 1", "OK"), ("keys sh*t", "[short]")]);
    let names = "for i = 1, 3 do redis.call('set', string.rep('a', 50000) .. i, 1) end";
    answer(&mut server, eval(names));
    for look in ["'keys', slow", "'scan', 0, 'match', slow"] {
        let slow = "local slow = '*' .. string.rep('a', 25000) .. 'b*'";
        let calls = vec![eval(&format!("{slow} return redis.call({look})"))];
        let ending = server.run(&Program { wall_ms: 0, watched: vec![], calls });
        assert_eq!(ending, Ending::TooLarge, "{look}");
    }
}

/// All others wait for a program, not for a script.
#[test]
#[ignore = "slow"]
fn the_scripts_of_a_program_share_their_time() {
    let mut server = Server::new();
    let endless = || eval("redis.call('set', 'a', 1) while true do end");
    let half = || eval("for i = 1, 6e7 do end return 1");
    for calls in [vec![endless(), endless()], vec![half(), half()], vec![endless(), half()]] {
        let ending = server.run(&Program { wall_ms: 0, watched: vec![], calls });
        assert_eq!(ending, Ending::TooLarge);
    }
    assert_eq!(text(&answer(&mut server, half())), "1", "alone it may run");
    server.expect(&[("exists a", "0")]);
}

#[test]
fn scripts_that_take_long_to_compile_are_refused() {
    let mut server = Server::new();
    let branches = "elseif a then ".repeat(5000);
    for slow in [format!("if a then {branches} end"), " ".repeat(256 << 10) + "return 1"] {
        let load = vec!["script".into(), "load".into(), Bytes::from(slow.clone())];
        for call in [eval(&slow), Call { database: 0, arguments: load }] {
            assert_eq!(text(&answer(&mut server, call)), "-ERR");
        }
    }
}

#[test]
#[ignore = "slow"]
fn loaded_scripts_and_libraries_are_limited() {
    let mut server = Server::new();
    let padding = "-".repeat(200_000);
    for (kind, header) in [("script", ""), ("function", "#!lua name=l")] {
        let mut load = |number: usize| {
            let name = if header.is_empty() { String::new() } else { format!("{header}{number}") };
            let register = match header {
                "" => String::new(),
                _ => format!("redis.register_function('f{number}', function() end)"),
            };
            let body = format!("{name}\n{register} --{number}{padding}");
            let arguments = vec![kind.into(), "load".into(), Bytes::from(body)];
            text(&answer(&mut server, Call { database: 0, arguments }))
        };
        let loaded = (0..400).take_while(|number| !load(*number).starts_with('-')).count();
        assert_eq!(loaded, (64 << 20) / 200_300, "{kind}");
        server.expect(&[(&format!("{kind} flush"), "OK")]);
    }
}

#[test]
fn a_script_can_ask_for_the_version_and_the_keys() {
    let mut server = Server::new();
    server.expect(&[("set a 1", "OK")]);
    let version = "return string.match(redis.call('INFO', 'SERVER'), 'redis_version:([%d.]+)')";
    assert_eq!(text(&answer(&mut server, eval(version))), redis_commands::REDIS_VERSION);
    let keyspace = text(&answer(&mut server, eval("return redis.call('info', 'keyspace')")));
    assert_eq!(keyspace, "# Keyspace\r\ndb0:keys=1,expires=0,avg_ttl=0\r\n");
}

#[test]
fn functions_are_found_whatever_the_case_of_their_names() {
    let mut server = Server::new();
    let library = "#!lua name=greetings\nredis.register_function('Hello', function() return 1 end)";
    let arguments = vec!["function".into(), "load".into(), library.into()];
    answer(&mut server, Call { database: 0, arguments });
    server.expect(&[("fcall HELLO 0", "1"), ("fcall hello 0", "1"), ("fcall hell 0", "-ERR")]);
}

#[test]
fn answers_that_repeat_a_value_without_reading_it_are_limited() {
    let mut server = Server::new();
    server.call(&format!("rpush l{}", " 1".repeat(20_000)));
    server.call(&format!("rpush wide {}", "x".repeat(1 << 20)));
    let gets = " get #".repeat(20_000);
    for line in [format!("sort l{gets}"), format!("sort wide alpha{gets}")] {
        let calls = vec![super::call(&line)];
        assert!(server.run(&Program { wall_ms: 0, watched: vec![], calls }) == Ending::TooLarge);
    }
}

const LONG: &str = "local s = string.rep('a', 1e7)";
const DEEP: &str = "local t = {} for i = 1, 1e5 do t = {t} end";
const DEEP_MAP: &str = "local t = {} for i = 1, 1e5 do t = {map = {k = t}} end";
const CYCLE: &str = "local t = {} t[1] = t";
const MANY: &str = "local t = {} for i = 1, 7900 do t[i] = i end";

/// The values of a script, and what it does with them.
const EXTREME_CALLS: &[(&str, &str)] = &[
    ("", "return #string.rep('ab', 2^31)"),
    ("", "return #string.rep('ab', 2^62)"),
    ("", "return #string.rep('ab', -2^63)"),
    ("", "return #string.rep('ab', 0/0)"),
    (LONG, "return #string.rep(s, 100)"),
    (LONG, "return string.find(s, '.-b')"),
    (LONG, "return string.find(s, string.rep('a', 1e6) .. 'b', 1, true)"),
    (LONG, "return string.find(s, string.rep('a?', 1e6))"),
    (LONG, "return string.match(s, string.rep('(', 1e5) .. string.rep(')', 1e5))"),
    (LONG, "return string.match(s, '(a*)%1%1b')"),
    (LONG, "return string.find(s, '%bab', -2^62)"),
    (LONG, "return string.find(s, '[' .. string.rep('b', 1e6) .. ']')"),
    (LONG, "return string.gsub(s, 'a*a*a*b', '')"),
    (LONG, "for part in string.gmatch(s, 'a-b') do end"),
    (LONG, "return string.byte(s, 1, -1)"),
    (LONG, "return string.format(string.rep('%q', 8), s, s, s, s, s, s, s, s)"),
    (LONG, "local t = {} for i = 1, 1e4 do t[i] = s end return #table.concat(t, s)"),
    ("", "local function f() return string.gsub('a', 'a', f) end return f()"),
    (CYCLE, "local function f() pcall(string.gsub, 'a', 'a', f) cjson.encode(t) end f()"),
    ("", "return table.concat({}, 'x', -2^31, 2^31)"),
    ("", "return unpack({}, 1, 2^31 - 1)"),
    ("", "return unpack({}, -2^31, 2^31 - 1)"),
    ("", "return cjson.decode(string.rep('[', 1e6))"),
    ("", "return cjson.decode(string.rep('{\"a\":', 1e6))"),
    ("", "return cjson.decode(string.rep('[', 999) .. string.rep(']', 999))"),
    ("", "return #cjson.decode('[' .. string.rep('[],', 3e6) .. '1]')"),
    ("", "return cjson.decode(string.rep('9', 1e7))"),
    ("", "return cjson.encode({[2^40] = 1})"),
    ("", r"return cmsgpack.unpack(string.rep('\145', 1e6))"),
    ("", r"return cmsgpack.unpack(string.rep('\129\1', 1e6))"),
    ("", r"return cmsgpack.unpack(string.rep('\1', 1e6))"),
    ("", r"return cmsgpack.unpack('\221\255\255\255\255')"),
    ("", r"return cmsgpack.unpack('\219\255\255\255\255')"),
    ("", "return struct.pack('c2000000000', 'a')"),
    ("", "return struct.pack('i' .. string.rep('9', 30), 1)"),
    ("", "return struct.size(string.rep('c2000000000', 1e5))"),
    ("", "return struct.unpack(string.rep('b', 1e6), string.rep('a', 1e6))"),
    ("", "return struct.unpack('b', 'a', 2^62)"),
    ("", r"return struct.unpack('I8c0', string.rep('\255', 9))"),
    (MANY, "return #cmsgpack.pack(unpack(t))"),
    (MANY, "return #struct.pack(string.rep('d', #t), unpack(t))"),
    (MANY, "return bit.bor(unpack(t))"),
    (MANY, "return redis.call('mget', unpack(t))"),
];

/// A panic or an overflow of the stack would end the leader.
#[test]
#[ignore = "slow"]
fn libraries_answer_or_refuse_long_deep_and_many_arguments() {
    const CLOCKS: Clocks = Clocks { monotonic: fast, processor: fast };
    let mut server = Server::with(|| redis_commands::decider_with_clocks(CLOCKS));
    let copies = ["return t", "return cjson.encode(t)", "return cmsgpack.pack(t)", "error(t)"];
    let of_tables = [DEEP, DEEP_MAP, CYCLE].map(|values| copies.map(|copy| (values, copy)));
    for (values, call) in of_tables.into_iter().flatten().chain(EXTREME_CALLS.iter().copied()) {
        let calls = vec![eval(&format!("{values} {call}"))];
        let ending = server.run(&Program { wall_ms: 0, watched: vec![], calls });
        let broken = Ending::Done(vec![Answer::Error(redis_commands::BROKEN.to_owned())]);
        assert!(ending != broken, "{values} {call}");
        assert_eq!(answer(&mut server, eval("return 1")), Answer::Integer(1), "{call}");
    }
}

#[test]
fn a_long_set_of_a_pattern_counts_for_each_byte_that_it_is_compared_with() {
    let mut server = Server::new();
    // The first byte of the set fits, so this takes no time, and only the count can end it.
    let script = "return #string.rep('a', 1e5):match('[a' .. string.rep('b', 1e5) .. ']*')";
    assert!(
        matches!(answer(&mut server, eval(script)), Answer::Error(why) if why.contains("too long"))
    );
}
