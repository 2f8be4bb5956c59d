"""Every Redis command with the largest input that its limits allow: directly, in MULTI, in a script.

Usage: redis_commands.py QUORATE DIRECTORY FIRST_PORT [PART/PARTS | COMMAND…]. Prints `ok <name>` or
`FAIL <name>: <why>`.

The node may take 2 GiB of memory, and must live. Meanwhile another client writes and reads a key. It
may wait twice the CPU time that the idle node takes to fill a sorted set with as many elements, or
2 s. On a busy machine, only the node's CPU time during the wait counts.
The node names its commands itself, so a new one fails here until largest_calls.py has it.
"""

import contextlib
import dataclasses
import hashlib
import multiprocessing
import re
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from multiprocessing.sharedctypes import SynchronizedArray

from checks import LIMIT_BYTES, PLACE, address, taken
from largest_calls import LARGEST
from nodes import Cluster, Node, memory_group, until
from report import run

Call = list[bytes]

LONGEST_WAIT, RATIO = 2.0, 2
ELEMENTS = 200_000
# What the limits allow. Each argument counts with 32 bytes more than it has.
REQUEST_BYTES, ARGUMENT_BYTES = (15 << 20) - 4096, 32
QUEUED, UNPACKED = 100_000, 7_900
END = b"this-is-the-end"

ENDLESS = b"while true do end"
LONG = {
    "<value>": b"x" * (12 << 20),
    "<name>": b"a" * 60_000,
    "<pattern>": b"*" + b"a" * 30_000 + b"b*",
    "<message>": b"x" * 1_000_000,
    "<script>": b"local t = {" + b"1," * 130_000 + b"} return ARGV",
    "<copies>": b"local s, t = string.rep('x', 1e6), {} for i = 1, 1e5 do t[i] = s end return t",
    "<endless>": ENDLESS,
    "<digest>": hashlib.sha1(ENDLESS).hexdigest().encode(),
    "<library>": b"#!lua name=large\nfor i = 1, 50000 do redis.register_function('f' .. i, "
                 b"function() end) end",
}
LIBRARY = (b"#!lua name=endless\nredis.register_function{function_name='endless', "
           b"callback=function() while true do end end, flags={'no-writes'}}")
REPEATING = b"while true do redis.pcall(unpack(ARGV)) end"


def encode(call: Call) -> bytes:
    return b"*%d\r\n" % len(call) + b"".join(b"$%d\r\n%s\r\n" % (len(one), one) for one in call)


def words(line: str) -> Call:
    return [LONG.get(word) or word.encode() for word in line.split()]


def weight(call: Call) -> int:
    return sum(len(argument) + ARGUMENT_BYTES for argument in call)


def largest(line: str, arguments_max: int = 1 << 20) -> Call:
    before, *rest = re.split("[{}]", line)
    if not rest:
        return words(line)
    repeated, behind = rest
    one = words(repeated.replace("#", "999999"))
    fixed = words(before + behind)
    count = min((REQUEST_BYTES - weight(fixed)) // weight(one), arguments_max // len(one))
    middle = " ".join(repeated.replace("#", str(number)) for number in range(1, count + 1))
    return words(f"{before.replace('COUNT#', str(count))} {middle} {behind}")


def exchange(at: tuple[str, int], requests: bytes, kept: int = 1 << 16) -> bytes:
    """Takes all answers, and returns their first bytes."""
    with socket.create_connection(at, 300) as client:
        def send() -> None:
            with contextlib.suppress(OSError):
                client.sendall(requests + encode([b"RESET"]) + encode([b"ECHO", END]))

        sender = threading.Thread(target=send)
        sender.start()
        first, last = b"", b""
        with contextlib.suppress(ConnectionError):
            while END not in last and (more := client.recv(1 << 20)):
                first += more[:kept - len(first)]
                last = last[-100:] + more[-100:]
        sender.join()
        return first


def ask(at: tuple[str, int], call: Call) -> bytes:
    return exchange(at, encode(call), 16 << 20).split(b"+RESET\r\n")[0]


def in_parts(at: tuple[str, int], start: str, element: str) -> None:
    for first in range(1, ELEMENTS + 1, 20_000):
        part = " ".join(element.replace("#", str(number)) for number in range(first, first + 20_000))
        assert ask(at, words(f"{start} {part}"))[:1] != b"-", f"{start} is refused"


def fill_stream(at: tuple[str, int]) -> None:
    ask(at, words("xgroup create stream g 0 mkstream"))
    for first in range(1, ELEMENTS + 1, 10_000):
        added = (words(f"xadd stream {number}-1 a 1") for number in range(first, first + 10_000))
        exchange(at, b"".join(map(encode, added)))
        ask(at, words("xreadgroup group g c streams stream >"))


@dataclasses.dataclass
class Key:
    """What the commands work on. It is filled again once `measure` has another answer."""

    measure: str
    fill: Callable[[tuple[str, int]], object]
    expected: bytes | None = None


KEYS = {
    "text": Key("strlen text", lambda at: ask(at, words("set text <value>"))),
    "short": Key("strlen short", lambda at: ask(at, [b"set", b"short", b"ab" * 2040])),
    "counter": Key("exists counter", lambda at: in_parts(at, "pfadd counter", "#")),
    "wide": Key("hlen wide", lambda at: ask(at, words("hset wide a <value>"))),
    "list": Key("llen list", lambda at: in_parts(at, "rpush list", "#")),
    "set": Key("scard set", lambda at: in_parts(at, "sadd set", "#")),
    "hash": Key("hlen hash", lambda at: in_parts(at, "hset hash", "# v")),
    "sorted": Key("zcard sorted", lambda at: in_parts(at, "zadd sorted", "# #")),
    "stream": Key("xinfo groups stream", fill_stream),
}


def prepare(at: tuple[str, int], line: str) -> None:
    """Fills the keys that a call names."""
    named = set(re.split("[ {}]", line)[1:])
    if "<dump>" in named and "<dump>" not in LONG:
        prepare(at, "dump set")
        LONG["<dump>"] = ask(at, words("dump set")).split(b"\r\n", 1)[1][:-2]
    for name, key in KEYS.items():
        if name in named and ask(at, words(key.measure)) != key.expected:
            ask(at, words(f"del {name}"))
            key.fill(at)
            key.expected = ask(at, words(key.measure))
    calls = [words("del new"), words("script load <endless>"),
             [b"function", b"load", b"replace", LIBRARY], [b"set", b"a" * 59_999, b"1"]]
    exchange(at, b"".join(map(encode, calls)))


def ways(line: str) -> Iterator[tuple[str, bytes]]:
    call = largest(line)
    yield "directly", encode(call)
    times = max(1, min(QUEUED, REQUEST_BYTES // weight(call) - 1))
    yield "in MULTI", (encode([b"MULTI"]) + encode(words("set written 1"))
                       + encode(call) * (times - (times == QUEUED)) + encode([b"EXEC"]))
    yield "in a script", encode([b"EVAL", REPEATING, b"0", *largest(line, UNPACKED)])


def neighbour(node: Node, longest: SynchronizedArray) -> None:
    """Notes its longest wait, and the processor time that the node took during that one."""
    with socket.create_connection(address(node, "redis"), 300) as client:
        answers = client.makefile("rb")
        while True:
            for request in (b"SET neighbour 1\r\n", b"EXISTS neighbour\r\n"):
                begun, before = time.monotonic(), node.processor_seconds()
                client.sendall(request)
                is_refused = answers.readline()[:1] in (b"-", b"")
                waited, worked = time.monotonic() - begun, node.processor_seconds() - before
                with longest.get_lock():
                    if min(waited, worked) > min(longest[0], longest[1]):
                        longest[0], longest[1] = waited, worked
                    longest[2] += is_refused
                    longest[3] += 1
            time.sleep(0.02)


def allowed_wait(node: Node) -> float:
    before = node.processor_seconds()
    prepare(address(node, "redis"), "zcard sorted")
    seconds = max(LONGEST_WAIT, RATIO * (node.processor_seconds() - before))
    print(f"another client may wait for {seconds:.1f} s", flush=True)
    return seconds


def check_of(name: str, node: Node, longest: SynchronizedArray, allowed: float) -> Callable[[], None]:
    def check() -> None:
        at, late = address(node, "redis"), []
        assert name in LARGEST, "largest_calls.py lacks it"
        for line in (f"{name} {arguments}" for arguments in LARGEST[name]):
            prepare(at, line)
            for way, requests in ways(line):
                prepare(at, line)
                longest[:] = [0, 0, 0, 0]
                said = exchange(at, requests)
                node.check_runs()
                seen = longest[3]
                until(lambda seen=seen: longest[3] > seen, 60, "the other client gets no answer")
                waited, worked, refused, _ = longest[:]
                print(f"{line} {way}: {waited:.2f} s, {worked:.2f} s of the processor, "
                      f"{taken(node)} MiB", flush=True)
                is_wrong = re.match(rb"-ERR (wrong number|syntax error)", said)
                assert not is_wrong, f"{line}: {said[:80]!r}"
                assert b"internal error" not in said, f"{line} {way}: an internal error"
                if refused or min(waited, worked) > allowed:
                    late.append(f"{line} {way}: waits {waited:.1f} s, {refused:.0f} errors")
        assert not late, f"another client {'; '.join(late)}"

    check.__name__ = f"the largest {name.upper()} holds up no other client"
    return check


def chosen(names: list[str], wanted: list[str]) -> list[str]:
    if wanted and "/" in wanted[0]:
        part, parts = map(int, wanted[0].split("/"))
        return names[(part - 1) * len(names) // parts:part * len(names) // parts]
    return wanted or names


def main() -> None:
    with (memory_group("neighbours", LIMIT_BYTES) as group,
          Cluster(*PLACE, 1, group=group) as cluster):
        node = cluster.nodes[0]
        listed = ask(address(node, "redis"), words("command list")).decode().split("\r\n")[2::2]
        names = chosen(sorted({name.split("|")[0] for name in listed if name}), sys.argv[4:])
        assert names, "the node lists no commands"
        ask(address(node, "redis"), words("set neighbour 1"))
        longest, allowed = multiprocessing.Array("d", 4), allowed_wait(node)
        other = multiprocessing.get_context("fork").Process(target=neighbour, args=(node, longest))
        other.start()
        try:
            run([check_of(name, node, longest, allowed) for name in names])
        finally:
            other.kill()


if __name__ == "__main__":
    main()
