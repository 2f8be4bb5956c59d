#!/usr/bin/env python3
"""A program of Maelstrom's kind for all ten workloads: one state machine, run in one of three ways.

shared  keeps the state in the service lin-kv, and is correct.
alone   keeps a state on each node, and garbles an echo.
leaky   is shared, but says of every third transaction that it was aborted.
"""

import copy
import json
import sys
from collections import deque

habit = sys.argv[1]
waiting = deque()
neighbours = None
transactions = 0


def apply(state, body):
    """Changes the state, and returns the fields of the reply."""
    kind, key = body["type"], str(body.get("key"))
    values, logs = state["values"], state["logs"]
    if kind == "echo":
        return {"echo": body["echo"] + ("!" if habit == "alone" else "")}
    if kind == "generate" or "delta" in body:
        state["sum"] += body.get("delta", 1)
        return {"id": state["sum"]}
    if kind in ("add", "broadcast"):
        state["set"].append(body["element" if kind == "add" else "message"])
    elif kind == "read" and "key" not in body:
        if neighbours is not None:
            return {"messages": state["set"]}
        return {"value": state["set" if sys.argv[2] == "g-set" else "sum"]}
    elif kind in ("read", "cas") and key not in values:
        return {"type": "error", "code": 20}
    elif kind == "read":
        return {"value": values[key]}
    elif kind == "cas" and values[key] != body["from"]:
        return {"type": "error", "code": 22}
    elif kind in ("write", "cas"):
        values[key] = body["value" if kind == "write" else "to"]
    elif kind == "txn":
        return {"txn": [access(values, *triple) for triple in body["txn"]]}
    elif kind == "send":
        logs.setdefault(key, []).append(body["msg"])
        return {"offset": len(logs[key]) - 1}
    elif kind == "poll":
        offsets = body["offsets"].items()
        return {"msgs": {key: list(enumerate(logs.get(key, [])))[at:] for key, at in offsets}}
    elif kind == "commit_offsets":
        values.update({key: max(at, values.get(key, 0)) for key, at in body["offsets"].items()})
    elif kind == "list_committed_offsets":
        return {"offsets": {key: values[key] for key in body["keys"] if key in values}}
    return {}


def access(values, function, key, value):
    name = f"{key:d}"
    if function == "r":
        return [function, key, values.get(name)]
    values[name] = value if function == "w" else [*values.get(name, []), value]
    return [function, key, value]


def send(to, body):
    print(json.dumps({"src": me, "dest": to, "body": body}), flush=True)


def receive():
    return json.loads(sys.stdin.readline() or sys.exit())


def ask_store(body):
    send("lin-kv", body | {"key": "state", "msg_id": 0})
    while (message := receive())["src"] != "lin-kv":
        waiting.append(message)
    return message["body"]


def apply_shared(body):
    while True:
        before = ask_store({"type": "read"}).get("value", own)
        after = copy.deepcopy(before)
        fields = apply(after, body)
        swap = {"type": "cas", "from": before, "to": after, "create_if_not_exists": True}
        if ask_store(swap)["type"] == "cas_ok":
            return fields


own = {"values": {}, "logs": {}, "set": [], "sum": 0}
while True:
    request = waiting.popleft() if waiting else receive()
    me, asked = request["dest"], request["body"]
    reply = {"type": asked["type"] + "_ok", "in_reply_to": asked["msg_id"]}
    if asked["type"] == "topology":
        neighbours = asked["topology"][me]
    elif asked["type"] != "init":
        reply |= apply(own, asked) if habit == "alone" else apply_shared(asked)
    if habit == "leaky" and asked["type"] == "txn":
        transactions += 1
        if transactions % 3 == 0:
            reply |= {"type": "error", "code": 30}
    send(request["src"], reply)
