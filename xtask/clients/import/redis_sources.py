"""`quorate import redis` and MIGRATE from every kind of source, and what they refuse."""

import contextlib
import random
import re
import time

import redis
from nodes import HOST, until
from redis_servers import Server, assert_same, client, fields, keys_of
from report import equal
from scene import (
    OLD_PORTS,
    certificate,
    fails,
    folder,
    mentions,
    quorate,
    run,
    succeeds,
)

LIBRARY = "#!lua name=greetings\nredis.register_function('hello', function() return 'hi' end)"
DATE_MS = 4_000_000_000_000


def fill(say, has_field_ttls=True):
    """Every type in its packed and its plain encoding."""
    texts = [b"", b"0", b"-1", b"127", b"-4097", b"40000", b"-8388609", str(2**63 - 1).encode(), b"007",
             b"\x00\xff\r\n", b"x" * 63, b"y" * 64, b"ab" * 3000, random.Random(1).randbytes(5000)]
    for number, text in enumerate(texts):
        say("SET", b"string %d \xfe" % number, text)
    for size, values in (("small", texts[:11]), ("large", texts + [b"v%d" % n for n in range(2500)])):
        say("RPUSH", f"list {size}", *values, *values)
        say("SADD", f"set {size}", *values)
        say("HSET", f"hash {size}", *(part for value in values for part in (value, value[::-1])))
        scores = ["inf", "-inf", "1e300", "-0.1", "3", "5e-324", "12345678901234567890"]
        say("ZADD", f"zset {size}", *(p for n, value in enumerate(values) for p in (scores[n % 7], value)))
        if has_field_ttls:
            say("HSET", f"expiring {size}", *(part for value in values for part in (value, "v")))
            say("HPEXPIREAT", f"expiring {size}", DATE_MS, "FIELDS", 2, "0", "-1")
            say("HPEXPIREAT", f"expiring {size}", DATE_MS + 7, "FIELDS", 1, "127")
    for width in (7, 20, 40):
        say("SADD", f"integers {width}", 1, -(2**width), 2**width)
    # In a listpack, the length of one of these just fills two bytes.
    for length in range(16_376, 16_381):
        say("XADD", "edges", "*", "f", b"e" * length, "g", "end")
    say("PFADD", "visitors", *range(3000))
    say("SETBIT", "bits", 8_000_000, 1)
    fill_streams(say)
    for key in ("string 1 \xfe".encode("latin-1"), "list large", "events"):
        say("PEXPIREAT", key, DATE_MS)


def fill_streams(say):
    for number in range(1, 301):
        say("XADD", "events", f"{number}-{number % 3}", *(("kind", number) if number % 7 else ("a", "", "a", "b")))
    say("XGROUP", "CREATE", "events", "late", "$")
    say("XGROUP", "CREATE", "events", "workers", 0)
    for consumer in ("bob", "ann", "bob"):
        say("XREADGROUP", "GROUP", "workers", consumer, "COUNT", 40, "STREAMS", "events", ">")
    say("XGROUP", "CREATECONSUMER", "events", "workers", "idle")
    say("XCLAIM", "events", "workers", "ann", 0, "2-2", "IDLE", 3_600_000, "RETRYCOUNT", 9)
    say("XACK", "events", "workers", "3-0")
    # Both leave entries pending that the stream no longer has.
    say("XDEL", "events", "50-2", "300-0")
    say("XTRIM", "events", "MINID", 10)
    say("XADD", "drained", "MAXLEN", 0, "5-5", "f", "v")
    say("XGROUP", "CREATE", "unused", "group", "$", "MKSTREAM")


def emptied(face="redis"):
    address = CLUSTER.nodes[0].at[face]
    client(address).execute_command("FLUSHALL")
    return f"redis://{address}"


def new(database=0):
    return client(CLUSTER.nodes[1].at["redis"], database).execute_command


def anywhere(address):
    """Follows the redirects of a cluster."""
    clients = {}

    def say(*words):
        at = address
        for _ in range(10):
            try:
                return clients.setdefault(at, client(at)).execute_command(*words)
            except redis.exceptions.MovedError as moved:
                at = f"{moved.host}:{moved.port}"
        raise AssertionError("the redirects do not end")

    return say


def assert_filled(old, say, has_field_ttls=True):
    assert_same(old.say, say, keys_of(old.say))
    equal(say("PEXPIRETIME", "events") // 100_000, DATE_MS // 100_000)
    idle_ms = say("XPENDING", "events", "workers", "2-2", "2-2", 1)[0][2]
    assert 3_590_000 < idle_ms < 4_500_000, idle_ms
    equal(say("PFCOUNT", "visitors"), old.say("PFCOUNT", "visitors"))
    equal(say("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 1, "STREAMS", "events", ">")[0][1][0][0], b"121-1")
    if has_field_ttls:
        for key in ("expiring small", "expiring large"):
            equal(say("HPEXPIRETIME", key, "FIELDS", 3, "0", "127", "007"), [DATE_MS, DATE_MS + 7, -1])
        counters = [b"entries-added", b"max-deleted-entry-id"]
        found, expected = (fields(one("XINFO", "STREAM", "events")) for one in (say, old.say))
        equal([found[name] for name in counters], [expected[name] for name in counters])


def imports_in_every_way(kind):
    is_current = kind != "OLD_REDIS"
    with Server(kind, "--list-compress-depth", 1, "--maxmemory-policy", "allkeys-lfu") as old:
        fill(old.say, is_current)
        client(old.address, 15).execute_command("SET", "elsewhere", "15")
        if is_current:
            old.say("FUNCTION", "LOAD", LIBRARY)
        if kind == "REDIS":
            old.say("XNACK", "events", "workers", "FAIL", "IDS", 2, "45-0", "20-2")
            old.say("XADD", "once", "IDMP", "producer", "first", "*", "f", "v")
        old.say("ACL", "SETUSER", "managed", "on", ">secret", "~*", "+@all", "-sync", "-psync", "-replconf")
        old.say("SET", "gone", "soon", "PX", 500)
        file = old.save()
        until(lambda: not old.say("EXISTS", "gone"), 10, "the key does not expire")
        for source, expected in ((file, "without 1 expired key"), (old.url, "for a snapshot"),
                                 (f"redis://managed:secret@{old.address}", "refuses SYNC")):
            new()("FUNCTION", "FLUSH")
            said = succeeds("redis", source, emptied())
            mentions(said, expected, "imported and compared", *["IDMP"] * (kind == "REDIS"))
            equal(("refuses SYNC" in said, keys_of(new())), (expected == "refuses SYNC", keys_of(old.say)))
            assert_filled(old, new(), is_current)
            equal(new(15)("GET", "elsewhere"), b"15")
            assert not is_current or new()("FCALL", "hello", 0) == b"hi"
        emptied()
        host, port = CLUSTER.nodes[0].at["redis"].split(":")
        equal(old.say("MIGRATE", host, port, "", 0, 60_000, "COPY", "KEYS", *keys_of(old.say)), b"OK")
        assert_filled(old, new(), is_current)


def redis_8_moves_in_by_file_by_sync_by_scan_and_by_migrate():
    imports_in_every_way("REDIS")


def valkey_9_moves_in_by_file_by_sync_by_scan_and_by_migrate():
    imports_in_every_way("VALKEY")


def redis_6_moves_in_by_file_by_sync_by_scan_and_by_migrate():
    imports_in_every_way("OLD_REDIS")


def a_cluster_moves_to_either_port():
    for kind in ("REDIS", "VALKEY"):
        with contextlib.ExitStack() as stack:
            buses = [next(OLD_PORTS) for _ in range(2)]
            masters = [stack.enter_context(Server(kind, "--cluster-enabled", "yes", "--cluster-port", bus)) for bus in buses]
            for epoch, (master, slots) in enumerate(zip(masters, [(0, 8000), (8001, 16383)], strict=True)):
                master.say("CLUSTER", "SET-CONFIG-EPOCH", epoch + 1)
                master.say("CLUSTER", "ADDSLOTSRANGE", *slots)
            masters[0].say("CLUSTER", "MEET", *masters[1].address.split(":"), buses[1])
            until(lambda all=masters: [b"cluster_state:ok" in it.say("CLUSTER", "INFO") for it in all] == [True] * 2,
                  30, "the cluster does not form")
            moves_from(masters)


def moves_from(masters):
    old, sharded = anywhere(masters[0].address), CLUSTER.nodes[0].at["redis-cluster"]
    fill(old)
    keys = keys_of(masters[0].say) | keys_of(masters[1].say)
    succeeds("redis", masters[1].url, emptied())
    assert_same(old, new(), keys)
    succeeds("redis", *(master.save() for master in masters), emptied("redis-cluster"))
    assert_same(old, anywhere(sharded), keys)
    mentions(fails("redis", masters[0].url, f"redis://{sharded}"), f"has {len(keys)} keys")
    emptied("redis-cluster")
    for master in masters:
        # One by one, since a node of a cluster takes the keys of one slot at a time.
        for key in keys_of(master.say):
            equal(master.say("MIGRATE", *sharded.split(":"), key, 0, 60_000, "COPY"), b"OK")
    assert_same(old, anywhere(sharded), keys)
    masters[0].say("CLUSTER", "SETSLOT", 1, "MIGRATING", masters[1].say("CLUSTER", "MYID"))
    mentions(fails("redis", masters[0].url, emptied()), "slots are moving")


def a_damaged_file_names_key_and_offset_and_nothing_is_written():
    with Server("REDIS", "--rdbcompression", "no") as old:
        old.say("RPUSH", "queue", *(f"job {number}" for number in range(50)))
        sound = old.save().read_bytes()
    at, file, url = sound.index(b"job 30"), folder("damaged") / "dump.rdb", emptied()
    for damaged, expected in (
        (sound[:at], f'key "queue", offset {at}: the file is truncated'),
        (sound[:-3], f'after key "queue", offset {len(sound) - 3}: the file is truncated'),
        (sound[:at] + b"J" + sound[at + 1:], "its checksum is wrong"),
        (sound[:at - 1] + b"\x87" + sound[at:], 'key "queue", offset'),
        (b"SET a b\r\nSET c d\r\n", "no RDB file"),
        (b"", "truncated"),
    ):
        file.write_bytes(damaged)
        mentions(fails("redis", file, url), str(file), expected)
    equal(new()("DBSIZE"), 0)


def what_cannot_be_stored_is_listed_and_left_out_only_on_request():
    with Server("REDIS", "--databases", 32) as old:
        old.say("SET", "fine", "yes")
        old.say("VADD", "vectors", "VALUES", 2, 1, 2, "element")
        old.say("ARSET", "array", 0, "text", 7, 2.5)
        old.say("SETRANGE", "huge", 12 << 20, "x")
        old.say("SETRANGE", "largest", (12 << 20) - 1, "x")
        old.say("SADD", "wordy", "w" * 60_001)
        old.say("HSET", "k" * 60_000, "f" * 60_000, b"v" * (12 << 20))
        client(old.address, 16).execute_command("SET", "far", "away")
        url, reasons = emptied(), ["module type vectorset", "an array", "12582913 bytes", "60001 bytes", "database 16"]
        for options in ([], ["--check"]):
            said = fails("redis", old.save(), url, *options)
            mentions(said, *reasons, "5 obstacles")
            assert re.search(r'key "vectors", offset \d+', said), said
        equal(new()("DBSIZE"), 0)
        mentions(succeeds("redis", old.url, url, "--skip-unsupported"), *reasons, "5 parts")
        equal(keys_of(new()), {b"fine", b"largest", b"k" * 60_000})
        assert_same(old.say, new(), keys_of(new()))
        try:
            new()("RESTORE", "vectors", 0, old.say("DUMP", "vectors"))
            raise AssertionError("RESTORE takes a module's type")
        except redis.ResponseError as error:
            mentions(str(error), "module type vectorset")


def keys_are_overwritten_only_on_request():
    with Server("REDIS") as old:
        old.say("RPUSH", "queue", "a", "b")
        url = emptied()
        mentions(succeeds("redis", old.url, url, "--check"), "nothing stands in the way of 1 key")
        equal(new()("DBSIZE"), 0)
        new()("MSET", "queue", "mine", "other", "mine")
        mentions(fails("redis", old.url, url), "database 0 has 2 keys", "--replace")
        equal(new()("GET", "queue"), b"mine")
        for _ in range(2):
            mentions(succeeds("redis", old.url, url, "--replace"), 'only Quorate has key "other"', "keeps 1 key")
        equal([new()("LRANGE", "queue", 0, -1), new()("GET", "other")], [[b"a", b"b"], b"mine"])
        old.say("DEL", "queue")
        mentions(succeeds("redis", old.url, url, "--replace"), 'only Quorate has key "queue"', "keeps 2 keys")


def two_servers_move_into_separate_databases():
    with Server("REDIS") as cache, Server("REDIS") as queue:
        cache.say("SET", "state", "cached")
        queue.say("SET", "state", "queued")
        client(queue.address, 3).execute_command("SET", "state", "third")
        for server in (cache, queue):
            server.say("RPUSH", "equal", "a", "b")
        url = emptied()
        mentions(fails("redis", cache.url, queue.url, url, "--check"), 'key "state" is in database 0 of', "1 obstacle")
        mentions(fails("redis", queue.url, f"{url}/2"), "and in database 3 of", "nothing was written")
        for source, database in ((cache.url, 1), (f"{queue.url}/0", 2), (f"{queue.url}/3", 0)):
            succeeds("redis", source, f"{url}/{database}")
        equal([new(database)("GET", "state") for database in range(4)], [b"third", b"cached", b"queued", None])
        cache.say("DEL", "state")
        succeeds("redis", cache.url, f"{queue.url}/0", f"{url}/4")
        equal(new(4)("LRANGE", "equal", 0, -1), [b"a", b"b"])


def keys_and_fields_that_expire_meanwhile_are_no_difference():
    with Server("REDIS") as old:
        now_ms = int(time.time() * 1000)
        for number in range(600):
            old.say("SET", f"string {number}", "v", "PXAT", now_ms + 1000 + 5 * number)
            old.say("HSETEX", f"hash {number}", "PXAT", now_ms + 1000 + 5 * number, "FIELDS", 1, "f", "v")
        file = old.save()
    while time.time() * 1000 < now_ms + 4000:
        succeeds("redis", file, emptied())
    until(lambda: new()("DBSIZE") == 0, 30, "keys have lost their TTLs")


def the_comparison_finds_evicted_keys():
    with Server("REDIS") as old:
        for number in range(300):
            old.say("SET", f"key {number}", b"v" * 20_000)
        url = emptied()
        new()("CONFIG", "SET", "maxmemory", "2mb", "maxmemory-policy", "allkeys-random")
        try:
            mentions(fails("redis", old.url, url), "Quorate differs in its value", "evict")
        finally:
            new()("CONFIG", "SET", "maxmemory", "0", "maxmemory-policy", "noeviction")


def a_server_with_tls_and_a_password_is_verified():
    (cert, key), (other, _), port = certificate(), certificate(), next(OLD_PORTS)
    with Server("REDIS", "--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key,
                "--tls-auth-clients", "no") as old:
        old.say("SET", "greeting", "hello")
        old.say("CONFIG", "SET", "requirepass", "p@ss/word")
        url = f"rediss://{HOST}:{port}"
        mentions(fails("redis", f"{url}?ssl_ca_certs={other}", emptied(), REDISCLI_AUTH="p@ss/word"), "TLS fails")
        said = fails("redis", f"rediss://:wrong-one@{HOST}:{port}?ssl_cert_reqs=none", emptied())
        assert "WRONGPASS" in said and "wrong-one" not in said, said
        succeeds("redis", f"{url}?ssl_ca_certs={cert}", emptied(), REDISCLI_AUTH="p@ss/word")
        equal(new()("GET", "greeting"), b"hello")


with quorate(3) as CLUSTER:
    run([
        redis_8_moves_in_by_file_by_sync_by_scan_and_by_migrate,
        valkey_9_moves_in_by_file_by_sync_by_scan_and_by_migrate,
        redis_6_moves_in_by_file_by_sync_by_scan_and_by_migrate,
        a_cluster_moves_to_either_port,
        a_damaged_file_names_key_and_offset_and_nothing_is_written,
        what_cannot_be_stored_is_listed_and_left_out_only_on_request,
        keys_are_overwritten_only_on_request,
        two_servers_move_into_separate_databases,
        keys_and_fields_that_expire_meanwhile_are_no_difference,
        the_comparison_finds_evicted_keys,
        a_server_with_tls_and_a_password_is_verified,
    ])
