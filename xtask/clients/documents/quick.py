"""pycrdt at one node: edits, bad input, origins, tickets and the node's children.

Usage: quick.py QUORATE DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import sys

import websockets
from editors import (
    PythonEditor,
    closing,
    number,
    plain_socket,
    sized,
    stored_text,
    update_message,
    url,
)
from nodes import until
from report import equal, run
from scene import DATABASE, TIMEOUT, Scene, eventually, post

DEPTH = 100_000
# One block of client 1 at clock 0, in the root named "a", and no deletions.
NESTED_ARRAYS = b"\1\1\1\0\x08\1\1a\1" + b"\x75\1" * DEPTH + b"\x7e\0"
FALSE_COUNT = b"\xff\xff\xff\x7f"


def nested_types_that_are_deleted() -> bytes:
    """Each array lies in the one before it, and the outermost one is deleted."""
    inner = b"".join(b"\7\0\1" + number(parent) + b"\0" for parent in range(DEPTH - 1))
    return b"\1" + number(DEPTH) + b"\1\0" + b"\7\1\1a\0" + inner + b"\1\1\1\0\1"


def children() -> list[int]:
    found = []
    for thread in os.listdir(f"/proc/{node.process.pid}/task"):
        # The thread may have ended.
        with contextlib.suppress(OSError):
            listed = pathlib.Path(f"/proc/{node.process.pid}/task/{thread}/children").read_text()
            found += map(int, listed.split())
    return found


def is_running(process: int) -> bool:
    try:
        return ") Z " not in pathlib.Path(f"/proc/{process}/stat").read_text()
    except OSError:
        return False


def edit_reaches_the_other(string: str) -> None:
    ann.insert(0, string)
    eventually(bob.text, ann.text(), "the edit does not arrive")


def two_clients_edit_one_text() -> None:
    equal((stored_text(node, "notes"), scene.keys(node).keys()), ("", []))
    edit_reaches_the_other("world")
    bob.insert(0, "hello ")
    eventually(ann.text, "hello world", "the edit does not arrive")


def bad_updates_close_only_their_own_connections() -> None:
    with plain_socket(url(node, "bad")) as bystander:
        for bad in (NESTED_ARRAYS, FALSE_COUNT):
            equal(closing(plain_socket(url(node, "bad")), update_message(bad))[0], 4400)
        equal(scene.keys(node).exists("doc:bad"), 0)
        assert bystander.ping().wait(TIMEOUT)
    with plain_socket(url(node, "deep")) as socket:
        socket.send(update_message(nested_types_that_are_deleted()))
    until(lambda: sum(node.metrics("quorate_documents_fatal").values()) >= 2, TIMEOUT,
          "its compaction has not ended a child")
    eventually(lambda: [name[:2] for name in scene.keys(node).hkeys("doc:deep")] in ([b"m:"], [b"u:"]),
               True, "the update is not kept")
    edit_reaches_the_other("still ")


def wrong_requests_are_told_why() -> None:
    scene.keys(node).set("doc:string", "text")
    for address, message, code in [
        (url(node, "notes"), "text", 4400),
        (url(node, "notes"), b"\0\2\5ab", 4400),
        (url(node, "notes"), b"\1" + sized(b"\1\1\1" + sized(b"1" * 5000)), 4413),
        (url(node, "n" * 257), b"\0\0\1\0", 4413),
        (url(node, "string"), b"\0\0\1\0", 4404),
        (f"ws://{node.at['web']}/yjs/0/notes", b"\0\0\1\0", 4404),
    ]:
        equal(closing(plain_socket(address), message)[0], code)
    with plain_socket(f"ws://{node.at['web']}/hocuspocus/{DATABASE}") as flooding:
        with contextlib.suppress(websockets.ConnectionClosed):
            for _ in range(1000):
                flooding.pong()
        equal(closing(flooding), (4400, "too many pings"))


def status_for(origin: str, path: str = f"/yjs/{DATABASE}/notes") -> int:
    try:
        with plain_socket(f"ws://{node.at['web']}{path}", origin=origin):
            return 101
    except websockets.InvalidStatus as refused:
        return refused.response.status_code


def only_named_origins_open_documents() -> None:
    own = f"http://{node.at['web']}"
    origins = ["https://app.example", own, "https://other.example", "http://127.0.0.1:8000", "null"]
    equal([status_for(origin) for origin in origins], [101, 101, 403, 403, 403])
    equal(status_for("https://other.example", f"/hocuspocus/{DATABASE}"), 403)
    equal([status_for(own, path) for path in ("/", "/api/session")], [404, 404])


def children_are_started_again_after_an_upgrade_has_replaced_the_binary() -> None:
    pathlib.Path(scene.binary).unlink()
    pathlib.Path(scene.binary).write_text("another version")
    scene.binary = sys.argv[1]
    ended = children()
    assert ended
    for child in ended:
        os.kill(child, signal.SIGKILL)
    until(lambda: not any(map(is_running, ended)), TIMEOUT, "a child is left")
    edit_reaches_the_other("again ")
    equal(stored_text(node, "notes"), ann.text())


def ask_for_ticket(user: str, **request: object) -> tuple[int, str]:
    login = json.loads(post(node.at["web"], "/api/login", {"name": user, "password": user})[1])
    request = {"database": DATABASE, "document": "notes", **request}
    status, body = post(node.at["web"], "/api/tickets", request, login["token"])
    return status, json.loads(body).get("ticket")


def a_ticket_opens_one_document_while_it_and_its_user_hold() -> None:
    for name, right in (("root", None), ("writer", "readwrite"), ("reader", "read")):
        node.call("auth/user/add", name=name, password=name)
        node.call("auth/role/add", name=name)
        node.call("auth/user/grant", user=name, role=name)
        if right:
            scene.run("role", "grant", name, f"database:{DATABASE}", right, "--endpoints",
                      node.at["etcd"])
    node.call("auth/enable")
    equal(post(node.at["web"], "/api/tickets", {})[0], 401)
    equal(ask_for_ticket("reader", access="write")[0], 403)
    equal(ask_for_ticket("writer", access="write", database=7)[0], 403)
    equal(ask_for_ticket("writer", access="write", seconds=86_401)[0], 400)
    ticket = ask_for_ticket("writer", access="write")[1]
    with plain_socket(url(node, "notes", ticket), origin="https://other.example") as socket:
        socket.send(b"\0\0\1\0")
        assert socket.recv(TIMEOUT).startswith(b"\0\0")
    short = ask_for_ticket("reader", access="read", seconds=1)[1]
    # A slow machine connects only after the ticket has expired.
    assert closing(plain_socket(url(node, "notes", short)))[0] in (1013, 4401)
    for name, shown, code in [("notes", "", 4401), ("notes", ticket[1:], 4401),
                              ("other", ticket, 4403), ("notes", short, 4401)]:
        equal(closing(plain_socket(url(node, name, shown)))[0], code)
    scene.run("user", "delete", "writer", "--user", "root:root", "--endpoints", node.at["etcd"])
    equal(closing(plain_socket(url(node, "notes", ticket)))[0], 4403)
    assert ticket not in node.log.read_text()


def children_end_with_their_node() -> None:
    left = children()
    assert left
    node.kill()
    until(lambda: not any(map(is_running, left)), TIMEOUT, "a child is left")


def own_name_for(binary: str, directory: str) -> str:
    """A check replaces this file."""
    link = f"{directory}/quorate"
    try:
        os.link(binary, link)
    except OSError:
        shutil.copy(binary, link)
    return link


signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
with Scene(own_name_for(*sys.argv[1:3]), sys.argv[2], int(sys.argv[3]), 1, "--bcrypt-cost", "4",
           "--web-serves", "documents", "--web-origins", "https://app.example") as scene:
    node, = scene.nodes
    ann, bob = (PythonEditor().connect(node, "notes") for _ in range(2))
    checks = [
        two_clients_edit_one_text,
        bad_updates_close_only_their_own_connections,
        wrong_requests_are_told_why,
        only_named_origins_open_documents,
        children_are_started_again_after_an_upgrade_has_replaced_the_binary,
        a_ticket_opens_one_document_while_it_and_its_user_hold,
        children_end_with_their_node,
    ]
    run(checks)
