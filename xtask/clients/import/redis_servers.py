"""Stock Redis and Valkey servers, and a comparison of keys that shares no code with the importer.

IMPORT_REDIS, IMPORT_OLD_REDIS and IMPORT_VALKEY name the programs.
"""

import contextlib
import os
import subprocess

import redis
from nodes import HOST, until
from report import equal
from scene import OLD_PORTS, folder

PAGE = 5000


def client(address, database=0):
    """Its replies are as the server sends them."""
    host, port = address.split(":")
    connection = redis.Redis(host, int(port), database, protocol=2, socket_timeout=120)
    connection.response_callbacks.clear()
    return connection


class Server(contextlib.AbstractContextManager):
    def __init__(self, kind, *options):
        self.address, self.directory = f"{HOST}:{next(OLD_PORTS)}", folder(kind.lower())
        self.url, self.file = f"redis://{self.address}", self.directory / "dump.rdb"
        command = [os.environ[f"IMPORT_{kind}"], "--bind", HOST, "--port", self.address.split(":")[1],
                   "--save", "", "--logfile", "log", "--repl-diskless-sync-delay", "0", *map(str, options)]
        self.process = subprocess.Popen(command, cwd=self.directory)
        self.say = client(self.address).execute_command
        until(self.answers, 30, f"{kind} does not start")

    def answers(self):
        with contextlib.suppress(redis.ConnectionError):
            return self.say("PING")

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def save(self):
        self.say("SAVE")
        return self.file


def fields(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


def keys_of(say, *options):
    cursor, keys = None, set()
    while cursor != b"0":
        cursor, found = say("SCAN", cursor or 0, "COUNT", PAGE, *options)
        keys.update(found)
    return keys


def contents(say, key):
    """Everything that clients can see of a key, in a form that all servers share."""
    kind = say("TYPE", key)
    ttl = say("PTTL", key)
    return kind, ttl > 0, READERS[kind](say, key)


def paged(say, key, counter, command, *options):
    starts = range(0, say(counter, key), PAGE)
    return [part for start in starts for part in say(command, key, start, start + PAGE - 1, *options)]


def scanned(say, key, command):
    cursor, parts = None, []
    while cursor != b"0":
        cursor, found = say(command, key, cursor or 0, "COUNT", PAGE)
        parts += found
    return parts


def sorted_set(say, key):
    parts = paged(say, key, "ZCARD", "ZRANGE", "WITHSCORES")
    return parts[::2], [float(score) for score in parts[1::2]]


def stream(say, key):
    entries = say("XRANGE", key, "-", "+", "COUNT", PAGE)
    while entries and (more := say("XRANGE", key, b"(" + entries[-1][0], "+", "COUNT", PAGE)):
        entries += more
    groups = {}
    for group in map(fields, say("XINFO", "GROUPS", key)):
        name = group[b"name"]
        pending = [(entry, owner, count) for entry, owner, _, count in say("XPENDING", key, name, "-", "+", 10**6)]
        # Released entries get a consumer without a name.
        consumers = {fields(one)[b"name"] for one in say("XINFO", "CONSUMERS", key, name)} - {b""}
        groups[name] = group[b"last-delivered-id"], pending, consumers
    return entries, fields(say("XINFO", "STREAM", key))[b"last-generated-id"], groups


READERS = {
    b"none": lambda say, key: None,
    b"string": lambda say, key: say("GET", key),
    b"list": lambda say, key: paged(say, key, "LLEN", "LRANGE"),
    b"set": lambda say, key: set(scanned(say, key, "SSCAN")),
    b"hash": lambda say, key: fields(scanned(say, key, "HSCAN")),
    b"zset": sorted_set,
    b"stream": stream,
}


def assert_same(old, new, keys):
    assert keys, "there is nothing to compare"
    differing = [key for key in sorted(keys) if contents(old, key) != contents(new, key)]
    equal(differing[:10], [])
