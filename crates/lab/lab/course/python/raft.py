"""The solution of the stages from `election` to `kv`: Raft, with a key-value store on top.

No message leaves before all that the node has written is durable (`tell`).
"""

import copy
from typing import Any

from node import KEY_DOES_NOT_EXIST, PRECONDITION_FAILED, Json, Node, run

SNAPSHOT_ENTRIES = 20


class Raft(Node):
    def start(self, records: list[Any]) -> None:
        self.role, self.term = "follower", 0
        self.voted_for: str | None = None
        self.leader: str | None = None
        self.snapshot: Json = {"index": 0, "term": 0, "state": {"values": {}, "sessions": {}}}
        # The entries after the snapshot.
        self.log: list[Json] = []
        for record in records:
            self.replay(record)
        self.state: Json = copy.deepcopy(self.snapshot["state"])
        self.applied: int = self.snapshot["index"]
        self.votes: set[str] = set()
        self.next_index: dict[str, int] = {}
        self.match_index: dict[str, int] = {}
        self.reset_election_timer()

    def on_timer(self, name: str) -> None:
        if name == "election":
            self.campaign()
        elif self.role == "leader":
            self.send_heartbeats()

    def tell(self, to: str, kind: str, **fields: Any) -> None:
        term = self.term
        self.sync(lambda: self.send(to, kind, term=term, **fields))

    def is_majority(self, count: int) -> bool:
        return 2 * count > len(self.peers) + 1

    # The log and the journal.

    def last_index(self) -> int:
        return self.snapshot["index"] + len(self.log)

    def entry(self, index: int) -> Json:
        return self.log[index - self.snapshot["index"] - 1]

    def term_at(self, index: int) -> int:
        return (self.snapshot if index == self.snapshot["index"] else self.entry(index))["term"]

    def write(self, record: Json) -> None:
        self.append(record)
        self.replay(record)

    def replay(self, record: Json) -> None:
        if "snapshot" in record:
            self.snapshot, self.log = record["snapshot"], record["log"]
        elif "entry" in record:
            # An entry replaces the one at its index, and all later ones.
            del self.log[record["index"] - self.snapshot["index"] - 1 :]
            self.log.append(record["entry"])
        else:
            self.term, self.voted_for = record["term"], record["vote"]

    # Elections.

    def reset_election_timer(self) -> None:
        self.set_timer("election", self.timeout * self.random.uniform(1, 2))

    def is_current(self, message: Json) -> bool:
        """Follows a later term. Returns false for a message of an earlier one."""
        if message["term"] > self.term:
            if self.role == "leader":
                self.reset_election_timer()
            self.role, self.leader = "follower", None
            self.write({"term": message["term"], "vote": None})
        return message["term"] == self.term

    def campaign(self) -> None:
        self.role, self.leader, self.votes = "candidate", None, set()
        self.write({"term": self.term + 1, "vote": self.me})
        self.reset_election_timer()
        term, last = self.term, [self.term_at(self.last_index()), self.last_index()]
        self.sync(lambda: self.on_vote({"src": self.me, "term": term, "granted": True}))
        for peer in self.peers:
            self.tell(peer, "request_vote", last=last)

    def on_request_vote(self, message: Json) -> None:
        is_free = self.is_current(message) and self.voted_for in (None, message["src"])
        is_up_to_date = message["last"] >= [self.term_at(self.last_index()), self.last_index()]
        granted = is_free and is_up_to_date
        if granted:
            self.write({"term": self.term, "vote": message["src"]})
            self.reset_election_timer()
        self.tell(message["src"], "vote", granted=granted)

    def on_vote(self, message: Json) -> None:
        if self.is_current(message) and self.role == "candidate" and message["granted"]:
            self.votes.add(message["src"])
            if self.is_majority(len(self.votes)):
                self.lead()

    def lead(self) -> None:
        self.role, self.leader = "leader", self.me
        self.report_leads(self.term)
        self.cancel_timer("election")
        self.next_index = dict.fromkeys(self.peers, self.last_index() + 1)
        self.match_index = dict.fromkeys([self.me, *self.peers], 0)
        # Entries of earlier terms commit together with this one.
        self.propose({"type": "nothing"})
        self.set_timer("heartbeat", self.heartbeat)

    def on_leader(self, request: Json) -> None:
        if self.role == "leader":
            self.reply(request, value=self.me)
        else:
            self.redirect(request, self.leader)

    # Replication: the leader.

    def propose(self, command: Json) -> None:
        index, term = self.last_index() + 1, self.term
        self.write({"index": index, "entry": {"term": term, "command": command}})
        self.sync(lambda: self.note_stored(self.me, index, term))
        for peer in self.peers:
            self.replicate(peer)

    def send_heartbeats(self) -> None:
        for peer in self.peers:
            self.replicate(peer)
        self.set_timer("heartbeat", self.heartbeat)

    def replicate(self, peer: str) -> None:
        previous = self.next_index[peer] - 1
        if previous < self.snapshot["index"]:
            self.tell(peer, "install", snapshot=self.snapshot)
            return
        entries = self.log[previous - self.snapshot["index"] :][: self.batch]
        follows = [previous, self.term_at(previous)]
        kind = "append" if entries else "heartbeat"
        self.tell(peer, kind, follows=follows, entries=entries, commit=self.applied)

    def on_stored(self, message: Json) -> None:
        peer, index = message["src"], message["index"]
        if self.is_current(message) and self.role == "leader" and index > self.match_index[peer]:
            self.next_index[peer] = index + 1
            self.note_stored(peer, index, self.term)
            # The end of a full batch, or of a snapshot.
            if index + self.batch <= self.last_index():
                self.replicate(peer)

    def on_mismatch(self, message: Json) -> None:
        if self.is_current(message) and self.role == "leader":
            peer = message["src"]
            retry = max(message["retry"], self.match_index[peer] + 1)
            if retry < self.next_index[peer]:
                self.next_index[peer] = retry
                self.replicate(peer)

    def note_stored(self, node: str, index: int, term: int) -> None:
        if self.role != "leader" or term != self.term:
            return
        self.match_index[node] = max(self.match_index[node], index)
        stored = sorted(self.match_index.values())[len(self.peers) // 2]
        if stored > self.applied and self.term_at(stored) == self.term:
            self.apply_up_to(stored)

    # Replication: a follower.

    def accepts(self, message: Json) -> bool:
        """Whether the sender is the current leader. An older one learns of the later term."""
        if not self.is_current(message):
            self.tell(message["src"], "vote", granted=False)
            return False
        self.role, self.leader = "follower", message["src"]
        self.reset_election_timer()
        return True

    def on_append(self, message: Json) -> None:
        if not self.accepts(message):
            return
        index, term = message["follows"]
        if index > self.last_index() or (index > self.applied and self.term_at(index) != term):
            self.tell(message["src"], "mismatch", retry=self.applied + 1)
            return
        for entry in message["entries"]:
            index += 1
            is_new = index > self.last_index()
            if is_new or (index > self.applied and self.term_at(index) != entry["term"]):
                self.write({"index": index, "entry": entry})
        self.apply_up_to(min(message["commit"], index))
        self.tell(message["src"], "stored", index=index)

    on_heartbeat = on_append

    # Snapshots.

    def on_install(self, message: Json) -> None:
        if not self.accepts(message):
            return
        snapshot = message["snapshot"]
        if snapshot["index"] > self.applied:
            self.state, self.applied = copy.deepcopy(snapshot["state"]), snapshot["index"]
            self.compact(snapshot)
        self.tell(message["src"], "stored", index=snapshot["index"])

    def compact(self, snapshot: Json) -> None:
        index, first = snapshot["index"], self.snapshot["index"]
        is_prefix = first <= index <= self.last_index() and self.term_at(index) == snapshot["term"]
        self.snapshot, self.log = snapshot, self.log[index - first :] if is_prefix else []
        vote = {"term": self.term, "vote": self.voted_for}
        self.rewrite([vote, {"snapshot": self.snapshot, "log": self.log}])

    # The key-value store.

    def on_request(self, request: Json) -> None:
        if self.role == "leader":
            self.propose(request)
        else:
            self.redirect(request, self.leader)

    on_read = on_write = on_cas = on_request

    def apply_up_to(self, commit: int) -> None:
        while self.applied < commit:
            self.applied += 1
            self.report_executed(self.applied, self.entry(self.applied))
            self.apply(self.entry(self.applied)["command"])
        if self.applied - self.snapshot["index"] >= SNAPSHOT_ENTRIES:
            state = copy.deepcopy(self.state)
            self.compact({"index": self.applied, "term": self.term_at(self.applied), "state": state})

    def apply(self, command: Json) -> None:
        if command["type"] != "nothing":
            self.apply_once(self.state, command)

    def apply_once(self, store: Json, request: Json) -> None:
        """A client has one request open at a time, so its last result is enough to remember."""
        number, result = store["sessions"].get(request["src"], (-1, None))
        if request["msg_id"] > number:
            number, result = request["msg_id"], self.execute(store, request)
            store["sessions"][request["src"]] = [number, result]
        if self.role == "leader" and request["msg_id"] == number:
            if "code" in result:
                self.fail(request, result["code"])
            else:
                self.reply(request, **result)

    def execute(self, store: Json, request: Json) -> Json:
        values, key = store["values"], request["key"]
        if request["type"] == "read":
            return {"value": values.get(key)}
        if request["type"] == "cas" and values.get(key) != request["from"]:
            return {"code": PRECONDITION_FAILED if key in values else KEY_DOES_NOT_EXIST}
        values[key] = request["to" if request["type"] == "cas" else "value"]
        return {}


if __name__ == "__main__":
    run(Raft)
