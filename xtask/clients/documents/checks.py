"""y-websocket, Hocuspocus' provider and pycrdt at real nodes.

Usage: checks.py QUORATE DIRECTORY FIRST_PORT JAVASCRIPT_FOLDER CHECK [KEYSTROKES]
Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import itertools
import json
import random
import signal
import sys
import time

from editors import (
    JavaScript,
    PythonEditor,
    closing,
    plain_socket,
    stored_text,
    update_message,
    url,
)
from nodes import until
from report import equal, run
from scene import DATABASE, TIMEOUT, Scene, eventually, post

PLACE, FOLDER, CHECK = (sys.argv[1], sys.argv[2], int(sys.argv[3])), sys.argv[4], sys.argv[5]
KEYSTROKES = int(sys.argv[6]) if len(sys.argv) > 6 else 100_000
MIB = 1 << 20


class Words:
    """Edits at random. Each insertion is a word that occurs once."""

    def __init__(self) -> None:
        self.random, self.numbers = random.Random(1), itertools.count()
        self.inserted, self.deleted = set(), set()

    def edit(self, editors: list, edits: int) -> None:
        for _ in range(edits):
            editor, place = self.random.choice(editors), self.random.randrange(10_000)
            if self.random.random() < 0.25:
                self.deleted.add(editor.remove_word(place))
            else:
                self.inserted.add(word := f"w{next(self.numbers)}")
                editor.add_word(place, word)

    def check(self, text: str) -> None:
        """Each word is there once, unless it was deleted."""
        equal(sorted(text.split()), sorted(self.inserted - self.deleted))


def agree(editors: list) -> str:
    eventually(lambda: len({editor.text() for editor in editors}), 1, "the texts differ")
    return editors[0].text()


def three_clients_edit_at_three_nodes_through_a_cut_and_a_kill_of_all_nodes() -> None:
    with Scene(*PLACE, 3) as scene, JavaScript(FOLDER) as script:
        editors, words = [], Words()
        for node in scene.nodes:
            kinds = [script.editor("hocuspocus"), script.editor("y-websocket"), PythonEditor()]
            editors += [editor.connect(node, "notes") for editor in kinds]
        words.edit(editors, 600)
        words.check(agree(editors))

        scene.cut_off(scene.nodes[2])
        words.edit(editors, 1800)
        assert agree(editors[:6]) != agree(editors[6:]), "nothing was cut"
        for node in scene.nodes[1:]:
            compactions = node.metrics('quorate_call_duration_seconds_count{protocol="documents",'
                                       'call="compact"')
            assert sum(compactions.values()) > 0, f"{node.name} has not compacted"
        scene.heal(scene.nodes[2])
        words.check(agree(editors))

        # No other client has these words, so only a disk can keep them.
        lone = [script.editor("hocuspocus").connect(node, node.name) for node in scene.nodes]
        words.edit(editors, 300)
        for editor in lone:
            editor.insert(0, "saved")
        for editor in lone:
            editor.wait_until_saved()
        for node in scene.nodes:
            node.kill()
        for editor in lone:
            editor.disconnect()
        words.edit(editors, 300)
        scene.start()
        words.check(text := agree(editors))
        for editor in editors:
            editor.disconnect()
        for node in scene.nodes:
            eventually(lambda node=node: [stored_text(node, one.name) for one in scene.nodes],
                       ["saved"] * 3, "a saved edit is lost")
            equal(stored_text(node, "notes"), text)


def cursors_cross_nodes_and_idle_clients_stay_connected() -> None:
    with Scene(*PLACE, 3) as scene, JavaScript(FOLDER) as script:
        first, second, third = scene.nodes
        # Nothing but the node's own messages reaches these two.
        idle = [script.editor(kind).connect(first, "idle") for kind in ("y-websocket", "hocuspocus")]
        began = time.monotonic()
        ann = script.editor("y-websocket").connect(first, "notes", user="ann")
        bob = script.editor("hocuspocus").connect(second, "notes", user="bob")
        cid = script.editor("hocuspocus").connect(second, "notes", user="cid", beside=bob.number)
        for editor in (ann, bob, cid):
            eventually(lambda it=editor: it.state("present"), ["ann", "bob", "cid"], "one is missing")
        cid.insert(0, "over one socket")
        equal(agree([cid, bob, ann]), "over one socket")
        ann.disconnect()
        eventually(lambda: bob.state("present"), ["bob", "cid"], "a client stays")
        scene.cut_off(third)
        apart = [script.editor("y-websocket").connect(third, "notes", user=name) for name in "de"]
        eventually(lambda: {"d", "e"} <= set(apart[0].state("present")), True, "one is missing")
        # Clients give up after 30 seconds, and look every three.
        time.sleep(max(0, began + 40 - time.monotonic()))
        equal([(one.state("connections"), one.state("closings")) for one in idle], [(1, [])] * 2)


def an_edit_is_saved_only_with_its_copies() -> None:
    with Scene(*PLACE, 3, declared="available w=2") as scene, JavaScript(FOLDER) as script:
        ann = script.editor("hocuspocus").connect(scene.nodes[2], "notes")
        ann.wait_until_saved()
        scene.cut_off(scene.nodes[2])
        ann.insert(0, "alone")
        eventually(lambda: ann.state("closings")[:1], [1013], "the node does not give up")
        assert ann.state("unsaved") > 0
        scene.heal(scene.nodes[2])
        ann.wait_until_saved()
        assert "alone" in [stored_text(node, "notes") for node in scene.nodes[:2]]


def stock_clients_show_tickets_and_readers_change_nothing() -> None:
    with Scene(*PLACE, 1) as scene, JavaScript(FOLDER) as script:
        node, = scene.nodes
        node.call("auth/user/add", name="root", password="root")
        node.call("auth/role/add", name="root")
        node.call("auth/user/grant", user="root", role="root")
        node.call("auth/enable")
        login = json.loads(post(node.at["web"], "/api/login", {"name": "root", "password": "root"})[1])

        def ticket(access: str, seconds: int) -> str:
            request = {"database": DATABASE, "document": "notes", "access": access, "seconds": seconds}
            return json.loads(post(node.at["web"], "/api/tickets", request, login["token"])[1])["ticket"]

        def editor(kind: str, access: str, seconds: int = 600):
            made = script.editor(kind)
            made.insert(0, access[0])
            return made.connect(node, "notes", ticket(access, seconds))

        kinds = ("y-websocket", "hocuspocus")
        writers, readers = ([editor(kind, access) for kind in kinds] for access in ("write", "read"))
        for reader in readers:
            eventually(lambda it=reader: sorted(it.text()), ["r", "w", "w"], "a reader gets nothing")
            equal(reader.state("closings"), [])
        equal([writers[1].state("scope"), readers[1].state("scope")], ["read-write", "readonly"])
        equal(agree(writers), "ww")
        for kind, refusal in zip(kinds, (4401, "the ticket has expired"), strict=True):
            short = editor(kind, "read", 5)
            eventually(lambda it=short: it.state("closings")[:2], [1013, refusal],
                       "a ticket does not expire")
        renewed = editor("y-websocket", "write", 5)
        eventually(lambda: renewed.state("synced"), True, "a writer does not sync")
        renewed.call("renew", ticket("write", 600))
        eventually(lambda: renewed.state("closings"), [1013], "a ticket does not expire")
        renewed.insert(0, "later")
        eventually(lambda: "later" in writers[0].text(), True, "a new ticket is not used")
        stranger = script.editor("hocuspocus").connect(node, "notes")
        eventually(lambda: stranger.state("closings")[:1], ["a ticket of this cluster is needed"],
                   "a stranger is not refused")
        equal(stranger.text(), "")


def stored_bytes(scene: Scene, name: str) -> int:
    return sum(map(len, scene.keys(scene.nodes[0]).hvals(f"doc:{name}")))


def a_typed_document_takes_at_most_twice_the_bytes_of_its_encoding() -> None:
    with Scene(*PLACE, 1) as scene, JavaScript(FOLDER) as script:
        node, = scene.nodes
        ann = script.editor("hocuspocus").connect(node, "notes")
        ann.wait_until_saved()
        began = time.monotonic()
        ann.call("type", KEYSTROKES)
        until(lambda: ann.state("unsaved") == 0, 10 * TIMEOUT, "the keystrokes are not saved")
        took, own, meanwhile = time.monotonic() - began, ann.call("encodedBytes"), stored_bytes(scene, "notes")
        equal(ann.state("closings"), [])
        ann.disconnect()
        eventually(lambda: sum(node.metrics("quorate_documents_open").values()), 0, "it stays open")
        stored = stored_bytes(scene, "notes")
        print(f"{KEYSTROKES} keystrokes were saved in {took:.1f} s. Yjs encodes them in {own} bytes; "
              f"the node stored {meanwhile}, and {stored} after the client had left")
        assert stored <= 2 * own, (stored, own)
        equal(stored_text(node, "notes"), ann.text())


def content_of_every_kind_comes_back_as_yjs_wrote_it() -> None:
    with Scene(*PLACE, 1) as scene, JavaScript(FOLDER) as script:
        node, = scene.nodes
        ann, returning = script.editor("hocuspocus"), script.editor("y-websocket")
        for seed in (1, 2):
            ann.connect(node, "notes").wait_until_saved()
            ann.call("editContent", seed, 300)
            ann.wait_until_saved()
            written = ann.call("content")
            ann.disconnect()
            eventually(lambda: [name[:2] for name in scene.keys(node).hkeys("doc:notes")], [b"m:"],
                       "the document is not rebuilt")
            # One lacks everything, and the other only the last edits.
            for reader in (script.editor("y-websocket"), returning):
                reader.connect(node, "notes")
                eventually(lambda it=reader: it.state("synced"), True, "a reader does not sync")
                assert reader.call("content") == written, "the content has changed"
                reader.disconnect()


def a_full_document_reaches_other_nodes_and_stays_readable() -> None:
    with Scene(*PLACE, 2) as scene, JavaScript(FOLDER) as script:
        first, second = scene.nodes
        ann = script.editor("y-websocket").connect(first, "notes")
        bob = script.editor("y-websocket").connect(second, "notes")
        for megabytes in (1, 7):
            ann.insert(0, "x" * (megabytes * MIB - 1000))
            eventually(lambda: len(bob.text()), len(ann.text()), "a long edit does not arrive")
        ann.insert(0, "y" * 10_000)
        eventually(lambda: ann.state("closings"), [4413], "a full document takes more")
        assert stored_text(second, "notes") == bob.text() and "y" not in bob.text()
        assert 'the document "notes" in database 8 would be too large' in first.log.read_text()
        for name, bytes_more in (("notes", 10_000), ("pasted", 9 * MIB)):
            cy = script.editor("hocuspocus").connect(first, name)
            cy.wait_until_saved()
            cy.insert(0, "z" * bytes_more)
            eventually(lambda it=cy: "edits are no longer saved" in str(it.state("closings")), True,
                       "Hocuspocus is not told")
            cy.disconnect()
        code, _ = closing(plain_socket(url(first, "other")), update_message(bytes(9 * MIB)))
        assert code in (4413, 1006), code
        first.check_runs()


CHECKS = {
    "faults": three_clients_edit_at_three_nodes_through_a_cut_and_a_kill_of_all_nodes,
    "cursors": cursors_cross_nodes_and_idle_clients_stay_connected,
    "copies": an_edit_is_saved_only_with_its_copies,
    "tickets": stock_clients_show_tickets_and_readers_change_nothing,
    "keystrokes": a_typed_document_takes_at_most_twice_the_bytes_of_its_encoding,
    "content": content_of_every_kind_comes_back_as_yjs_wrote_it,
    "full": a_full_document_reaches_other_nodes_and_stays_readable,
}

signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))
run([CHECKS[CHECK]])
