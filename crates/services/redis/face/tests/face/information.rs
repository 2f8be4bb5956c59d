//! What clients ask about the server and themselves.

use crate::client::Server;

#[test]
fn clients_learn_about_themselves() {
    let server = Server::start();
    let mut client = server.connect();
    assert_eq!(client.say("client setname ann"), "+OK");
    assert_eq!(client.say("client setinfo lib-name a-library"), "+OK");
    let info = client.say("client info");
    for field in [
        " addr=127.0.0.1:",
        " laddr=127.0.0.1:",
        " name=ann age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 ",
        " qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 ",
        " obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=client|info user=default redir=-1 resp=2 ",
        " lib-name=a-library ",
    ] {
        assert!(info.contains(field), "{field}: {info}");
    }
    assert_eq!(client.ask(&[b"hello", b"2", b"setname", b"a\nid=9"])[..4], *"-ERR");
    assert!(client.say(&format!("client setname {}", "a".repeat(1025))).starts_with("-ERR"));
    for wrong in ["client setname", "client setinfo lib-name", "client nonsense", "client"] {
        assert!(client.say(wrong).starts_with("-ERR"), "{wrong}");
    }
    assert_eq!(client.ask(&[b"client", b"setinfo", b"lib-name", b"a b"])[..4], *"-ERR");
}

#[test]
fn commands_are_listed_with_their_keys() {
    let server = Server::start();
    let mut client = server.connect();
    let all = client.say("command");
    assert!(all.matches("*[").count() > 100);
    let count = client.say("command count");
    let listed = client.say("command list");
    assert_eq!(format!(":{}", listed.split(' ').filter(|name| !name.contains('|')).count()), count);
    for name in ["get", "multi", "eval", "ping"] {
        assert!(listed.contains(name), "{name}");
    }
    assert_eq!(
        client.say("command info get nonsense"),
        "*[*[get :2 *[+readonly +fast] :1 :1 :1 *[+@read +@string +@fast] *[] \
         *[*[flags *[+RO +access] begin_search *[type index spec *[index :1]] \
         find_keys *[type range spec *[lastkey :0 keystep :1 limit :0]]]] *[]] $-1]"
    );
    assert!(client.say("command info xread").contains("*[+readonly +blocking +movablekeys]"));
    assert!(client.say("command info object").contains("*[object|encoding :3 *[+readonly] :2 :2"));
    assert_eq!(client.say("command getkeysandflags set a b"), "*[*[a *[+OW +update]]]");
    let too_many = client.say(&format!("command info{}", " cluster".repeat(10_000)));
    assert!(too_many.starts_with("-ERR the answer is too large"));
    assert_eq!(client.say("command getkeys mset a 1 b 2"), "*[a b]");
    assert_eq!(client.say("command getkeys eval x 2 a b c"), "*[a b]");
    assert_eq!(client.say("command list filterby pattern hget*"), "*[hget hgetall hgetdel hgetex]");
    for wrong in ["command getkeys dbsize x", "command getkeys nonsense a", "command nonsense"] {
        assert!(client.say(wrong).starts_with("-ERR"), "{wrong}");
    }
}

#[test]
fn commands_are_documented_and_in_categories() {
    let server = Server::start();
    let mut client = server.connect();
    let docs = client.say("command docs xadd nonsense");
    assert_eq!(docs, "*[xadd *[summary Adds an entry since 5.0.0 group stream]]");
    assert!(client.say("command docs").contains(" get *[summary "));
    assert!(client.say("acl cat").contains("sortedset"));
    assert!(client.say("acl cat geo").contains("geoadd"));
    assert!(client.say("acl cat nonsense").starts_with("-ERR Unknown category"));
    assert_eq!(client.say("acl whoami"), "default");
    assert!(client.say("acl setuser ann").starts_with("-ERR users and their permissions"));
}

#[test]
fn programs_that_watch_servers_find_their_fields() {
    let server = Server::start();
    let mut client = server.connect();
    client.say("set a 1");
    client.say("set b 1 ex 100");
    client.say("get a");
    client.say("get none");
    for read in ["mget a x y b z", "exists a x", "hgetall x", "llen x", "ttl x", "dbsize"] {
        client.say(read);
    }
    let info = client.say("info");
    for field in [
        "redis_version:7.",
        "uptime_in_seconds:",
        "connected_clients:1\r\n",
        "used_memory:",
        "total_commands_processed:",
        "keyspace_hits:4\r\n",
        "keyspace_misses:8\r\n",
        "role:master\r\n",
        "used_cpu_user:",
        "db0:keys=2,expires=1,avg_ttl=0\r\n",
    ] {
        assert!(info.contains(field), "{field}: {info}");
    }
    assert!(!info.contains("cmdstat_"));
    assert!(client.say("info commandstats").contains("cmdstat_get:calls=2,usec="));
    assert!(client.say("info latencystats").contains("latency_percentiles_usec_get:p50="));
    assert_eq!(client.say("wait 1 100"), ":0", "there is no other node");
    assert_eq!(client.say("waitaof 1 1 100"), "*[:1 :0]");
    assert_eq!(client.say("waitaof 1 1 -1"), "-ERR timeout is negative");
    assert!(client.say(&format!("config get{}", " a".repeat(1001))).contains("at most 1000"));
    assert_eq!(client.say("role"), "*[master :0 *[]]");
    assert_eq!(client.say("latency latest"), "*[]");
    assert_eq!([client.say("slowlog reset"), client.say("slowlog get 0")], ["+OK", "*[]"]);
    for refused in ["debug sleep 1", "cluster info", "module load x", "slowlog nonsense"] {
        assert!(client.say(refused).starts_with("-ERR"), "{refused}");
    }
}

#[test]
fn calls_and_errors_are_counted_by_their_names() {
    let server = Server::start();
    let mut client = server.connect();
    let lines = ["set a x", "incr a", "get", "nonsense", "multi", "incr a", "echo b", "exec"];
    for line in [&lines[..], &["blpop none 0.01"]].concat() {
        client.say(line);
    }
    client.ask(&[b"eval", b"return redis.error_reply('MINE x')", b"0"]);
    let info = client.say("info everything");
    for field in [
        "cmdstat_set:calls=1,usec=",
        "cmdstat_get:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0\r\n",
        "cmdstat_echo:calls=1,usec=",
        "cmdstat_blpop:calls=1,usec=",
        "errorstat_ERR:count=4\r\n",
        "errorstat_MINE:count=1\r\n",
        "total_error_replies:5\r\n",
    ] {
        assert!(info.contains(field), "{field}: {info}");
    }
    let of_incr = info.lines().find(|line| line.starts_with("cmdstat_incr:")).expect("it ran");
    assert!(of_incr.contains("calls=2,") && of_incr.ends_with("failed_calls=2"), "{of_incr}");
    let histogram = client.say("latency histogram incr nonsense get");
    assert!(histogram.starts_with("*[incr *[calls :2 histogram_usec *[:"), "{histogram}");
    assert!(histogram.ends_with(" :2]]]"), "{histogram}");

    assert_eq!(client.say("config resetstat"), "+OK");
    let info = client.say("info everything");
    assert!(!info.contains("cmdstat_set:") && !info.contains("errorstat_"), "{info}");
    assert!(info.contains("total_error_replies:0\r\n"), "{info}");
}
