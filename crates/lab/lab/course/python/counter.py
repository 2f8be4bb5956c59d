"""The solution of the stage `counter`: each node has two totals that only grow."""

from typing import Any

from node import Json, Node, run


class Counter(Node):
    def start(self, records: list[Any]) -> None:
        # By node and sign, such as "n1-".
        self.totals: dict[str, int] = {}
        self.set_timer("gossip", 2 * self.heartbeat)

    def on_add(self, request: Json) -> None:
        own = self.me + ("-" if request["delta"] < 0 else "+")
        self.totals[own] = self.totals.get(own, 0) + request["delta"]
        self.reply(request)

    def on_read(self, request: Json) -> None:
        self.reply(request, value=sum(self.totals.values()))

    def on_timer(self, name: str) -> None:
        for peer in self.peers:
            self.send(peer, "gossip", totals=self.totals)
        self.set_timer("gossip", 2 * self.heartbeat)

    def on_gossip(self, message: Json) -> None:
        for name, total in message["totals"].items():
            self.totals[name] = max(self.totals.get(name, 0), total, key=abs)


if __name__ == "__main__":
    run(Counter)
