"""What every program of the course needs: messages, timers, a journal and reports.

Derive a class from `Node`, and pass it to `run`. The lab calls one handler at a time, in simulated
time. A run repeats only if your class keeps all of its state in attributes, reads the time from
`self.now` and takes its random numbers from `self.random`. `print` writes to the standard error.
"""

import json
import random
import sys
from collections.abc import Callable
from typing import Any

type Json = dict[str, Any]

NANOSECONDS = 10**9

# The codes for `fail`. Each one promises that the request has had no effect, and never will.
UNAVAILABLE = 11
ABORTED = 14
KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22


class Node:
    """A message of the type `abc` goes to the method `on_abc`.

    A message is a dictionary of its fields, with its `type`, and with its sender as `src`.
    """

    def __init__(self, init: Json) -> None:
        self.me: str = init["node_id"]
        self.nodes: list[str] = init["node_ids"]
        self.peers = [node for node in self.nodes if node != self.me]
        # Times are seconds. Each node has a clock of its own.
        self.now = 0.0
        self.heartbeat: float = init["heartbeat"] / NANOSECONDS
        self.timeout: float = init["timeout"] / NANOSECONDS
        # The largest number of log entries that one message may carry.
        self.batch: int = init["batch"]
        self.random = random.Random(init["seed"])
        self._output: list[str] = []
        # After a kill, the journal may hold records that are not durable yet.
        self._has_written = True
        # The callbacks of each sync that is under way, and those that need no sync.
        self._waiting: list[list[Callable[[], None]]] = []
        self._ready: list[Callable[[], None]] = []

    def start(self, records: list[Any]) -> None:
        """Runs at each start, also after a crash. `records` is what the journal holds."""

    def on_timer(self, name: str) -> None:
        """Runs when a timer fires."""

    def on_topology(self, message: Json) -> None:
        """In the stage `broadcast`, `message["topology"]` suggests neighbours for each node."""

    def send(self, to: str, kind: str, /, **fields: Any) -> None:
        """The message may be lost, delayed, repeated or overtaken, also if it goes to this node."""
        envelope = {"src": self.me, "dest": to, "body": {**fields, "type": kind}}
        # A set travels as a sorted list.
        self._output.append(json.dumps(envelope, default=sorted))

    def reply(self, request: Json, /, **fields: Any) -> None:
        """Tells a client that its request has succeeded. A read passes `value=...`."""
        self.send(request["src"], "ok", in_reply_to=request["msg_id"], **fields)

    def fail(self, request: Json, code: int) -> None:
        """Tells a client that its request has failed."""
        self.send(request["src"], "error", in_reply_to=request["msg_id"], code=code)

    def redirect(self, request: Json, to: str | None) -> None:
        """Sends a client to another node, or to any other node if `to` is None."""
        number = request["msg_id"]
        self.send(request["src"], "error", in_reply_to=number, code=UNAVAILABLE, redirect=to)

    def set_timer(self, name: str, seconds: float) -> None:
        """The timer fires once. Setting it again replaces the earlier time."""
        self.send("timer", "set", name=name, after=round(seconds * NANOSECONDS))

    def cancel_timer(self, name: str) -> None:
        self.send("timer", "cancel", name=name)

    def append(self, record: Any) -> None:
        """Adds a record to the journal. A power loss may take it until a sync has completed."""
        self._has_written = True
        self.send("disk", "append", record=record)

    def rewrite(self, records: list[Any]) -> None:
        """Replaces the whole journal atomically. It needs a sync too."""
        self._has_written = True
        self.send("disk", "rewrite", records=records)

    def sync(self, then: Callable[[], None]) -> None:
        """Calls `then` once all that was written so far is durable. Other handlers run meanwhile."""
        if self._has_written:
            self._has_written = False
            self._waiting.append([])
            self.send("disk", "sync")
        (self._waiting[-1] if self._waiting else self._ready).append(then)

    def report_leads(self, term: int) -> None:
        """Tells the lab that this node has won the election of a term."""
        self.send("lab", "leads", epoch=term)

    def report_executed(self, position: int, entry: Any, log: str = "") -> None:
        """Tells the lab that this node has applied an entry. `log` tells Raft groups apart."""
        text = json.dumps(entry, sort_keys=True)
        self.send("lab", "executed", position=position, entry=text, log=log)

    def report(self, name: str, /, **fields: Any) -> None:
        """Tells the lab a fact that the page of a stage asks for."""
        self.send("lab", "fact", name=name, value=fields)

    def _handle(self, message: Json) -> None:
        match message["type"], message["src"]:
            case "init", "c0":
                about = {"reusable": True, "views": True}
                self.send("c0", "init_ok", in_reply_to=0, stepped=True, about=about)
                self.start(message["records"])
            case "fire", "timer":
                self.on_timer(message["name"])
            case "sync_ok", "disk":
                self._ready += self._waiting.pop(0)
            case "show", "lab":
                self._show()
            case kind, _:
                getattr(self, f"on_{kind}")(message)
        while self._ready:
            self._ready.pop(0)()

    def _own_attributes(self) -> Json:
        given = "me", "nodes", "peers", "now", "heartbeat", "timeout", "batch", "random", "_output"
        return {name: value for name, value in vars(self).items() if name not in given}

    def _show(self) -> None:
        """The picture of a run shows your attributes at each step, and `role` as the label."""
        shown = {name: it for name, it in self._own_attributes().items() if name[0] != "_"}
        role = str(shown.pop("role", ""))
        fields = [[name, str(value)[:200]] for name, value in shown.items()]
        self.send("lab", "view", role=role, fields=fields)


def fingerprint(value: Any) -> Any:
    """A form of a value that is equal for equal states, which `quorate lab explore` needs."""
    if isinstance(value, Node):
        return "self"
    if isinstance(value, dict):
        return sorted([repr(key), fingerprint(it)] for key, it in value.items())
    if isinstance(value, set | frozenset):
        return sorted(repr(fingerprint(it)) for it in value)
    if isinstance(value, list | tuple):
        return [fingerprint(it) for it in value]
    if hasattr(value, "__code__"):
        captured = [cell.cell_contents for cell in value.__closure__ or ()]
        return [value.__code__.co_firstlineno, fingerprint([captured, value.__defaults__])]
    return fingerprint(vars(value)) if hasattr(value, "__dict__") else repr(value)


def run(program: type[Node]) -> None:
    """Serves the lab. Each `init` makes a new object, because the lab uses a process many times."""
    output, sys.stdout = sys.stdout, sys.stderr
    for line in sys.stdin:
        envelope = json.loads(line)
        message = envelope["body"] | {"src": envelope["src"]}
        if message["src"] == "c0" and message["type"] == "init":
            node, explores = program(message), message.get("explores", False)
        node.now = envelope["now"]["monotonic"] / NANOSECONDS
        node._handle(message)
        if explores:
            node.send("lab", "fingerprint", state=fingerprint(node._own_attributes()))
        print("\n".join([*node._output, "done"]), file=output, flush=True)
        node._output.clear()
