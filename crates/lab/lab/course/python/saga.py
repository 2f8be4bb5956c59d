"""The solution of the stage `saga`. One record holds both the debit and its message in the outbox."""

from typing import Any

from node import PRECONDITION_FAILED, Json, Node, run

OWNERS = {"x": "n1", "y": "n2", "z": "n3"}
HIGHEST_BALANCE = 10


class Saga(Node):
    def start(self, records: list[Any]) -> None:
        self.balance = 0
        # The transfers from this account that have no answer yet.
        self.outbox: dict[str, Json] = {}
        # Whether each transfer to this account was accepted.
        self.inbox: dict[str, bool] = {}
        for record in records:
            self.replay(record)
        self.set_timer("relay", self.heartbeat)

    def write(self, record: Json) -> None:
        self.append(record)
        self.replay(record)

    def replay(self, record: Json) -> None:
        name = record["saga"]
        if record["step"] == "debit":
            self.balance -= record["request"]["amount"]
            self.outbox[name] = record["request"]
        elif record["step"] == "credit":
            self.balance += record["amount"] if record["is_accepted"] else 0
            self.inbox[name] = record["is_accepted"]
        else:
            request = self.outbox.pop(name)
            # The compensation.
            self.balance += 0 if record["is_accepted"] else request["amount"]

    def owns(self, request: Json, account: str) -> bool:
        if OWNERS[account] != self.me:
            self.redirect(request, OWNERS[account])
        return OWNERS[account] == self.me

    def on_read(self, request: Json) -> None:
        if self.owns(request, request["key"]):
            self.reply(request, value=self.balance)

    def on_transfer(self, request: Json) -> None:
        if self.owns(request, request["from"]):
            name = f"{request['src']}#{request['msg_id']}"
            self.write({"step": "debit", "saga": name, "request": request})
            self.relay(name, request)

    def relay(self, name: str, request: Json) -> None:
        owner, amount = OWNERS[request["to"]], request["amount"]
        self.sync(lambda: self.send(owner, "credit", saga=name, amount=amount))

    def on_timer(self, name: str) -> None:
        for saga, request in self.outbox.items():
            self.relay(saga, request)
        self.set_timer("relay", 2 * self.heartbeat)

    def on_credit(self, message: Json) -> None:
        name, amount = message["saga"], message["amount"]
        if name not in self.inbox:
            fits = self.balance + amount <= HIGHEST_BALANCE
            self.write({"step": "credit", "saga": name, "amount": amount, "is_accepted": fits})
        is_accepted = self.inbox[name]
        self.sync(lambda: self.send(message["src"], "answer", saga=name, is_accepted=is_accepted))

    def on_answer(self, message: Json) -> None:
        if request := self.outbox.get(message["saga"]):
            is_accepted = message["is_accepted"]
            self.write({"step": "end", "saga": message["saga"], "is_accepted": is_accepted})
            if is_accepted:
                self.reply(request)
            else:
                self.fail(request, PRECONDITION_FAILED)


if __name__ == "__main__":
    run(Saga)
