"""The sections on failed nodes in docs/operate/troubleshooting.md, row by row, on a running cluster.

Usage: troubles.py WHICH QUORATE DIRECTORY FIRST_PORT, where WHICH is `all`. Not here: full disks,
lost majorities, older copies and restored clusters, which `checks.py` and the tests try.
"""

import shutil
import subprocess
import sys

from nodes import Cluster, until
from report import holds, title

PLACE = (sys.argv[2], sys.argv[3], int(sys.argv[4]))
REMOVED = 3


def last_words(node):
    """What the log of a node that has ended says, and its exit code."""
    until(lambda: node.process.poll() is not None, 30, f"{node.name} goes on")
    lines = node.log.read_text(errors="replace").splitlines()
    return lines[-1] if lines else "", node.process.returncode


def expect(said, *words):
    for word in words:
        assert word in said, f"{word!r} is not in {said!r}"


def comes_back(node):
    node.start()
    until(node.is_ready, 60, f"{node.name} does not serve")


def status(cluster, node):
    command = [cluster.binary, "status", "--endpoints", node.at["etcd"]]
    return subprocess.run(command, check=False, capture_output=True, text=True).stdout


def a_member_that_is_down_is_unreachable(cluster, first, late):
    late.kill()
    # Until another one leads, the verdict is to ask again.
    until(lambda: f"start {late.name}" in status(cluster, first), 30, "no status names it")
    expect(status(cluster, first), "unreachable")
    comes_back(late)
    until(lambda: "healthy: 3 of 3" in status(cluster, first), 30, "not all serve")


def a_directory_or_address_in_use_is_refused(cluster, first, late):
    twice = [cluster.binary, "start", "--name", late.name, "--initial-cluster", cluster.members()]
    options = [word for face in cluster.faces for word in (f"--{face}", late.at[face])]
    for data in (late.data, cluster.directory / "other"):
        done = subprocess.run([*twice, "--data-dir", data, *options], check=False,
                              capture_output=True, text=True, timeout=60)
        expect(done.stderr, "in use")
        assert done.returncode == 1, done.returncode
    assert late.is_ready()


def a_directory_of_another_member_is_refused(_, first, late):
    late.kill()
    own, late.data = late.data, first.data.with_name("swapped")
    # Its own process may go on.
    shutil.copytree(first.data, late.data)
    late.start()
    expect(last_words(late)[0], "nodes cannot share or swap directories")
    shutil.rmtree(late.data)
    late.data = own
    comes_back(late)


def a_rotten_log_is_repaired(_, first, late):
    for number in range(2000):
        first.call("kv/put", key=b"key %d" % (number % 10), value=b"value" * 200)
    late.kill()
    value = b"value" * 200
    rotten = max((late.data / "log").iterdir(), key=lambda file: file.read_bytes().count(value))
    content = bytearray(rotten.read_bytes())
    content[content.index(value, content.rindex(value) // 2)] ^= 0xFF
    rotten.write_bytes(content)
    comes_back(late)
    expect(late.log.read_text(errors="replace"), rotten.name)
    of = lambda node: node.call("maintenance/hash")["hash"]
    until(lambda: of(late) == of(first), 60, "the repaired member has another state")


def an_emptied_directory_is_refused_and_the_member_replaced(_, first, late):
    late.kill()
    shutil.rmtree(late.data)
    late.start()
    expect(last_words(late)[0], "by another data directory")
    shutil.rmtree(late.data, ignore_errors=True)
    late.join(first, replaces=late.name)
    until(late.votes, 120, "the new member does not vote")


def a_removed_member_stops_and_joins_again(_, first, late):
    members = first.call("cluster/member/list")["members"]
    identity, = (member["ID"] for member in members if member["name"] == late.name)
    first.call("cluster/member/remove", ID=identity)
    said, code = last_words(late)
    expect(said, "removed")
    assert code == REMOVED, code
    late.data = late.data.with_name("again")
    late.launch("join", "--from", first.at["etcd"])
    until(late.is_ready, 60, "it does not join again")


def main():
    with Cluster(*PLACE, 3) as cluster:
        first, _, late = cluster.nodes
        for row in (a_member_that_is_down_is_unreachable, a_directory_or_address_in_use_is_refused,
                    a_directory_of_another_member_is_refused, a_rotten_log_is_repaired,
                    an_emptied_directory_is_refused_and_the_member_replaced,
                    a_removed_member_stops_and_joins_again):
            # Each row goes on from the state that the last one has left.
            if not holds(title(row), lambda row=row: row(cluster, first, late)):
                sys.exit(1)


main()
