"""COMMAND answers as a real Redis does, for every command that both have.

Usage: command_table.py REDIS_SERVER HOST:PORT
With UPDATE_GOLDENFILES=1 it records Redis' answers in the face's table instead. To add a command, first
add a line with its name there.
"""

import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any

import redis
from nodes import until
from report import equal, holds

TABLE = pathlib.Path(__file__).resolve().parents[3] / "crates/services/redis/face/src/command_info/table.txt"
CALLS = """eval x 0; eval x 2 a b c; get; get a; ping a; spublish a b; watch a b; object encoding a; object help;
object foo a; set a b; set a b get; set a b ifeq c; sort a store b; sort_ro a; bitfield a get u8 0;
bitfield a set u8 0 1; delex a; delex a ifeq b; lmove a b left left; georadius a 1 1 1 m store b; zunion 0 a;
xread streams a; xread count 1 streams a b 0 0; xreadgroup group g c streams a >; msetex 2 a 1 b 2 nx;
msetex 3 a 1; mset a 1 b 2; blpop a b 0; zunionstore a 2 b c; blmpop 0 2 a b left; nonsense a"""


@contextlib.contextmanager
def real_server(program: str) -> Iterator[str]:
    with tempfile.TemporaryDirectory() as folder:
        socket = pathlib.Path(folder) / "socket"
        command = [program, "--port", "0", "--unixsocket", str(socket), "--save", ""]
        with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as process:
            try:
                until(socket.exists, 30, "Redis does not listen")
                yield f"unix://{socket}"
            finally:
                process.kill()


def ask(url: str, *words: str) -> Any:
    """The reply as it is, or the text of its error."""
    with redis.Redis.from_url(url, protocol=2, decode_responses=True) as client:
        connection = client.connection_pool.get_connection()
        connection.send_command(*words)
        try:
            return connection.read_response()
        except redis.ResponseError as error:
            return str(error)


def without_notes(entry: list[Any]) -> list[Any]:
    """Notes are prose, and subcommands have no order."""
    specs = [spec[2:] if spec[0] == "notes" else spec for spec in entry[8]]
    return [*entry[:8], specs, sorted(map(without_notes, entry[9]))]


def commands(url: str) -> dict[str, list[Any]]:
    return {entry[0]: without_notes(entry) for entry in ask(url, "COMMAND")}


def lines_of(entry: list[Any]) -> list[str]:
    def listed(words: list[Any]) -> str:
        return ",".join(map(str, words)) or "-"

    def spec_field(spec: list[Any]) -> str:
        searches = [listed([search[1], *search[3][1::2]]) for search in (spec[3], spec[5])]
        return "/".join([listed(spec[1]), *searches])

    fields = [entry[0], str(entry[1]), *map(listed, [entry[2], entry[3:6], entry[6], entry[7]])]
    own = " ".join(fields + [spec_field(spec) for spec in entry[8]])
    return [own, *(line for subcommand in entry[9] for line in lines_of(subcommand))]


def record(real: str) -> None:
    """Lines of commands that Redis lacks stay as they are."""
    known = commands(real)
    old = {line.split()[0]: line for line in TABLE.read_text().splitlines() if "|" not in line}
    new = [lines_of(known[name]) if name in known else [line] for name, line in sorted(old.items())]
    TABLE.write_text("".join(f"{line}\n" for lines in new for line in lines))


def compare_commands(real: str, own: str) -> None:
    expected = commands(real)
    shared = {name: entry for name, entry in commands(own).items() if name in expected}
    assert len(shared) > 200, f"only {len(shared)} commands are listed"
    for name, entry in shared.items():
        equal(entry, expected[name])


def compare_keys(real: str, own: str) -> None:
    for call in CALLS.split(";"):
        for subcommand in ["GETKEYS", "GETKEYSANDFLAGS"]:
            words = ["COMMAND", subcommand, *call.split()]
            equal((call, ask(own, *words)), (call, ask(real, *words)))


def main() -> bool:
    with real_server(sys.argv[1]) as real:
        if "UPDATE_GOLDENFILES" in os.environ:
            record(real)
            return True
        own = f"redis://{sys.argv[2]}"
        return all([
            holds("COMMAND answers as Redis does", lambda: compare_commands(real, own)),
            holds("COMMAND GETKEYS answers as Redis does", lambda: compare_keys(real, own)),
        ])


sys.exit(not main())
