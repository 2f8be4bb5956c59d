"""The solution of the stage `shards`. Each key is a shard, with its own sessions and a version.

A group gives a shard away by an entry of its log, and offers it until the other group confirms it.
"""

import copy
from typing import Any

from node import Json, run
from raft import Raft


class Shards(Raft):
    def start(self, records: list[Any]) -> None:
        groups = {1: self.nodes[:3], 2: self.nodes[3:]}
        self.group = 1 if self.me in groups[1] else 2
        self.peers = [node for node in groups[self.group] if node != self.me]
        self.others = groups[3 - self.group]
        super().start(records)
        self.set_timer("offer", self.timeout / 2)

    def report_leads(self, term: int) -> None:
        super().report_leads(2 * term + self.group)

    def report_executed(self, position: int, entry: Any, log: str = "") -> None:
        super().report_executed(position, entry, f"group {self.group}")

    def shard(self, key: str) -> Json:
        first = {"owner": 1, "version": 0, "is_offered": False, "values": {}, "sessions": {}}
        return self.state.setdefault("shards", {}).setdefault(key, first)

    def on_timer(self, name: str) -> None:
        if name != "offer":
            super().on_timer(name)
            return
        for key, shard in self.state.get("shards", {}).items():
            if shard["is_offered"]:
                self.tell_others("handover", key=key, shard=shard)
        self.set_timer("offer", self.timeout / 2)

    def tell_others(self, kind: str, **fields: Any) -> None:
        if self.role == "leader":
            for node in self.others:
                self.send(node, kind, **fields)

    def on_move(self, request: Json) -> None:
        self.on_request(request)

    def on_handover(self, message: Json) -> None:
        if self.role == "leader":
            self.propose(message)

    on_received = on_handover

    def apply(self, command: Json) -> None:
        if command["type"] == "nothing":
            return
        key, shard = command["key"], self.shard(command["key"])
        if command["type"] == "handover":
            version = command["shard"]["version"]
            if version > shard["version"]:
                shard.update(copy.deepcopy(command["shard"]), is_offered=False)
            self.tell_others("received", key=key, version=version)
        elif command["type"] == "received":
            if command["version"] == shard["version"]:
                shard["is_offered"] = False
        elif shard["owner"] == self.group:
            self.apply_once(shard, command)
            if shard["is_offered"]:
                self.tell_others("handover", key=key, shard=shard)
        elif self.role == "leader":
            self.redirect(command, self.random.choice(self.others))

    def execute(self, store: Json, request: Json) -> Json:
        if request["type"] != "move":
            return super().execute(store, request)
        if request["group"] != self.group:
            store.update(owner=request["group"], version=store["version"] + 1, is_offered=True)
        return {}


if __name__ == "__main__":
    run(Shards)
