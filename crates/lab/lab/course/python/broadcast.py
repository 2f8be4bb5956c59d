"""The solution of the stage `broadcast`: a star around n1, with batches and acknowledgements."""

from typing import Any

from node import Json, Node, run

PERIOD = 0.25


class Broadcast(Node):
    def start(self, records: list[Any]) -> None:
        self.messages: set[int] = set()
        hub = self.nodes[0]
        neighbours = self.peers if self.me == hub else [hub]
        self.unconfirmed: dict[str, set[int]] = {node: set() for node in neighbours}
        self.set_timer("gossip", PERIOD)

    def learn(self, messages: set[int], source: str) -> None:
        for neighbour, unconfirmed in self.unconfirmed.items():
            if neighbour != source:
                unconfirmed |= messages - self.messages
        self.messages |= messages

    def on_broadcast(self, request: Json) -> None:
        self.learn({request["message"]}, request["src"])
        self.reply(request)

    def on_read(self, request: Json) -> None:
        self.reply(request, value=self.messages)

    def on_timer(self, name: str) -> None:
        for neighbour, unconfirmed in self.unconfirmed.items():
            if unconfirmed:
                self.send(neighbour, "gossip", messages=unconfirmed)
        self.set_timer("gossip", PERIOD)

    def on_gossip(self, message: Json) -> None:
        self.learn(set(message["messages"]), message["src"])
        self.send(message["src"], "confirm", messages=message["messages"])

    def on_confirm(self, message: Json) -> None:
        self.unconfirmed[message["src"]] -= set(message["messages"])


if __name__ == "__main__":
    run(Broadcast)
