"""Editors with the three stock clients, and a connection that sends whatever it is given."""

import asyncio
import contextlib
import itertools
import json
import pathlib
import subprocess
import threading
from typing import Self

import pycrdt
import websockets
import websockets.sync.client
from nodes import Node
from scene import DATABASE, TIMEOUT, eventually


def url(node: Node, name: str, ticket: str = "") -> str:
    return f"ws://{node.at['web']}/yjs/{DATABASE}/{name}?ticket={ticket}"


class Channel:
    """A WebSocket as pycrdt's provider wants it."""

    def __init__(self, socket: websockets.ClientConnection) -> None:
        self.path, self.send, self.recv = "", socket.send, socket.recv

    def __aiter__(self) -> "Channel":
        return self

    async def __anext__(self) -> bytes:
        try:
            return await self.recv()
        except websockets.ConnectionClosed:
            raise StopAsyncIteration from None


class PythonEditor:
    """pycrdt's provider. Its document lives on a thread of its own."""

    def __init__(self) -> None:
        self.loop, self.session = asyncio.new_event_loop(), None
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.doc = self.do(lambda: pycrdt.Doc(allow_multithreading=True))
        self.shared = self.do(lambda: self.doc.get("text", type=pycrdt.Text))

    def do(self, work):
        async def there():
            return work()
        return asyncio.run_coroutine_threadsafe(there(), self.loop).result(TIMEOUT)

    def connect(self, node: Node, name: str) -> "PythonEditor":
        async def stay_connected() -> None:
            while True:
                with contextlib.suppress(OSError, websockets.WebSocketException, ExceptionGroup):
                    async with (websockets.connect(url(node, name), max_size=None) as socket,
                                pycrdt.Provider(self.doc, Channel(socket))):
                        await socket.wait_closed()
                await asyncio.sleep(0.2)
        self.session = asyncio.run_coroutine_threadsafe(stay_connected(), self.loop)
        return self

    def disconnect(self) -> None:
        self.session.cancel()

    def text(self) -> str:
        return self.do(lambda: str(self.shared))

    def insert(self, at: int, string: str) -> None:
        self.do(lambda: self.shared.insert(at, string))

    def add_word(self, nth: int, word: str) -> None:
        def add() -> None:
            words = str(self.shared).split()
            before = words[:nth % (len(words) + 1)]
            self.shared.insert(sum(len(one) + 1 for one in before), f"{word} ")
        self.do(add)

    def remove_word(self, nth: int) -> str:
        def remove() -> str:
            words = str(self.shared).split()
            if not words:
                return ""
            at, word = sum(len(one) + 1 for one in words[:nth % len(words)]), words[nth % len(words)]
            del self.shared[at:at + len(word) + 1]
            return word
        return self.do(remove)


class JavaScript:
    """The process of providers.mjs, in the folder with its packages."""

    def __init__(self, folder: str) -> None:
        self.process = subprocess.Popen(["node", pathlib.Path(folder) / "providers.mjs"], text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.numbers = itertools.count(1)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()

    def editor(self, kind: str) -> "JavaScriptEditor":
        return JavaScriptEditor(self.process, next(self.numbers), kind)


class JavaScriptEditor:
    """`kind` is y-websocket or hocuspocus."""

    def __init__(self, process: subprocess.Popen, number: int, kind: str) -> None:
        self.process, self.number, self.kind = process, number, kind

    def call(self, *words: object):
        print(json.dumps([self.number, *words]), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())

    def connect(self, node: Node, name: str, ticket: str = "", **options: object):
        self.call("connect", {"kind": self.kind, "base": f"ws://{node.at['web']}", "name": name,
                              "database": DATABASE, "ticket": ticket, **options})
        return self

    def disconnect(self) -> None:
        self.call("disconnect")

    def text(self) -> str:
        return self.call("text")

    def insert(self, at: int, string: str) -> None:
        self.call("insert", at, string)

    def add_word(self, nth: int, word: str) -> None:
        self.call("addWord", nth, word)

    def remove_word(self, nth: int) -> str:
        return self.call("removeWord", nth)

    def state(self, name: str):
        return self.call("state").get(name)

    def wait_until_saved(self) -> None:
        """Only Hocuspocus knows that."""
        eventually(lambda: (self.state("synced"), self.state("unsaved")), (True, 0), "not saved")


def number(value: int) -> bytes:
    """As lib0 writes it."""
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + number(value >> 7)


def sized(content: bytes) -> bytes:
    return number(len(content)) + content


def update_message(update: bytes) -> bytes:
    return b"\0\2" + sized(update)


def plain_socket(address: str, **options: object) -> websockets.sync.client.ClientConnection:
    return websockets.sync.client.connect(address, max_size=None, open_timeout=TIMEOUT, **options)


def closing(socket: websockets.sync.client.ClientConnection, *messages: bytes | str) -> tuple:
    """Sends messages, and returns the code and the reason with which the node then closes."""
    try:
        with socket as connection:
            for message in messages:
                connection.send(message)
            while True:
                connection.recv(TIMEOUT)
    except websockets.ConnectionClosed as closed:
        return (closed.rcvd.code, closed.rcvd.reason) if closed.rcvd else (1006, "")


def stored_text(node: Node, name: str) -> str:
    """What a new client gets. It sends nothing but its empty state vector."""
    with plain_socket(url(node, name)) as socket:
        socket.send(b"\0\0\1\0")
        while not (message := socket.recv(TIMEOUT)).startswith(b"\0\1"):
            pass
    doc = pycrdt.Doc()
    doc.apply_update(pycrdt.read_message(message[2:]))
    return str(doc.get("text", type=pycrdt.Text))
