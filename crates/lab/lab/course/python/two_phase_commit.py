"""The solution of the stage `two-phase-commit`, with presumed abort.

The coordinator records only its commits. It answers "abort" for any transaction that it does not
know, and a participant in doubt asks until it has an answer.
"""

from typing import Any

from node import ABORTED, PRECONDITION_FAILED, Json, Node, run

OWNERS = {"x": "n1", "y": "n2", "z": "n3"}
LOWEST_BALANCE = -10


class TwoPhaseCommit(Node):
    def start(self, records: list[Any]) -> None:
        # As a coordinator: the requests that await votes, and who has not voted yet.
        self.requests: dict[str, Json] = {}
        self.silent: dict[str, set[str]] = {}
        self.commits: set[str] = set()
        # As a participant.
        self.balance = 0
        self.in_doubt: dict[str, Json] = {}
        self.finished: set[str] = set()
        for record in records:
            self.replay(record)
        for name in self.in_doubt:
            self.vote(name)
        self.set_timer("ask", self.timeout)

    def write(self, record: Json) -> None:
        self.append(record)
        self.replay(record)

    def replay(self, record: Json) -> None:
        name = record["transaction"]
        if record["type"] == "decision":
            self.commits.add(name)
        elif record["type"] == "prepare":
            self.in_doubt[name] = record
        else:
            change = self.in_doubt.pop(name)["change"]
            self.balance += change if record["commits"] else 0
            self.finished.add(name)

    def on_timer(self, name: str) -> None:
        if name != "ask":
            self.abort(name, ABORTED)
            return
        for transaction, prepare in self.in_doubt.items():
            self.send(prepare["src"], "ask", transaction=transaction)
        self.set_timer("ask", self.timeout)

    def on_read(self, request: Json) -> None:
        if OWNERS[request["key"]] == self.me:
            self.reply(request, value=self.balance)
        else:
            self.redirect(request, OWNERS[request["key"]])

    # The coordinator.

    def on_transfer(self, request: Json) -> None:
        name, amount = f"{request['src']}#{request['msg_id']}", request["amount"]
        changes = {OWNERS[request["from"]]: -amount, OWNERS[request["to"]]: amount}
        self.requests[name], self.silent[name] = request, set(changes)
        for owner, change in changes.items():
            self.send(owner, "prepare", transaction=name, change=change, participants=set(changes))
        self.set_timer(name, self.timeout)

    def on_vote(self, message: Json) -> None:
        name = message["transaction"]
        if name not in self.requests:
            return
        if not message["is_yes"]:
            self.abort(name, PRECONDITION_FAILED)
            return
        self.silent[name].discard(message["src"])
        if not self.silent[name]:
            self.write({"type": "decision", "transaction": name})
            request = self.announce(name)
            self.sync(lambda: self.reply(request))

    def abort(self, name: str, code: int) -> None:
        self.fail(self.announce(name), code)

    def announce(self, name: str) -> Json:
        request = self.requests.pop(name)
        del self.silent[name]
        self.cancel_timer(name)
        for account in request["from"], request["to"]:
            self.send_outcome(OWNERS[account], name)
        return request

    def on_ask(self, message: Json) -> None:
        if message["transaction"] not in self.requests:
            self.send_outcome(message["src"], message["transaction"])

    def send_outcome(self, to: str, name: str) -> None:
        self.sync(lambda: self.send(to, "outcome", transaction=name, commits=name in self.commits))

    # A participant.

    def on_prepare(self, message: Json) -> None:
        name = message["transaction"]
        if name in self.in_doubt or name in self.finished:
            return
        reserved = sum(min(prepare["change"], 0) for prepare in self.in_doubt.values())
        if message["change"] < 0 and self.balance + reserved + message["change"] < LOWEST_BALANCE:
            self.send(message["src"], "vote", transaction=name, is_yes=False)
            return
        self.write(message)
        self.sync(lambda: self.vote(name))

    def vote(self, name: str) -> None:
        if prepare := self.in_doubt.get(name):
            self.report("prepared", transaction=name, participants=prepare["participants"])
            self.sync(lambda: self.send(prepare["src"], "vote", transaction=name, is_yes=True))

    def on_outcome(self, message: Json) -> None:
        name = message["transaction"]
        if name in self.in_doubt:
            self.write(message)
            self.report("committed" if message["commits"] else "aborted", transaction=name)


if __name__ == "__main__":
    run(TwoPhaseCommit)
