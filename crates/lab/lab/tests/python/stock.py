#!/usr/bin/env python3
"""A program of Maelstrom's kind. Its argument says where it keeps data, or how it misbehaves."""

import json
import os
import sys
import time
from pathlib import Path

habit = sys.argv[1]
callers = []
counter = Path("counter")
count = int(counter.read_text()) if habit == "file" and counter.exists() else 0


def send(to, body):
    print(json.dumps({"src": me, "dest": to, "body": body}), flush=True)


for line in sys.stdin:
    message = json.loads(line)
    me, sender, body = message["dest"], message["src"], message["body"]
    reply = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    if habit == "flood":
        while True:
            send(sender, reply | {"stepped": True})
    elif habit == "early" and body["type"] == "init":
        callers.append((sender, reply))
        send("lin-tso", {"type": "ts", "msg_id": 1})
    elif habit == "early" and sender == "lin-tso":
        send(*callers.pop())
        habit = "echo"
    elif body["type"] == "init":
        send(sender, reply)
    elif habit == "proxy" and sender == "lin-kv":
        client, number = callers.pop(0)
        send(client, body | {"in_reply_to": number})
    elif habit == "proxy":
        callers.append((sender, body["msg_id"]))
        send("lin-kv", body)
    elif habit in ("file", "memory"):
        count += 1
        Path("next").write_text(str(count))
        os.replace("next", counter)
        send(sender, reply | {"id": [me, count]})
    elif habit == "echo":
        send(sender, reply | {"echo": body["echo"]})
    elif habit == "shout":
        send(sender, reply | {"echo": body["echo"].upper()})
    elif habit == "garbage":
        print("hello", flush=True)
    elif habit == "exit":
        sys.exit("out of ideas")
    elif habit == "stay":
        Path(sys.argv[2], str(os.getpid())).touch()
        time.sleep(600)
