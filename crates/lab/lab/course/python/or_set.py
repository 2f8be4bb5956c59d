"""The solution of the stage `set`: each addition has a tag, and a removal buries the tags it saw."""

from typing import Any

from node import KEY_DOES_NOT_EXIST, Json, Node, run


class OrSet(Node):
    def start(self, records: list[Any]) -> None:
        self.additions = 0
        # The element of each tag that is not buried.
        self.elements: dict[str, int] = {}
        self.buried: set[str] = set()
        self.set_timer("gossip", 2 * self.heartbeat)

    def on_add(self, request: Json) -> None:
        self.additions += 1
        self.merge({f"{self.me}.{self.additions}": request["element"]}, [])
        self.reply(request)

    def on_remove(self, request: Json) -> None:
        if tags := [tag for tag, it in self.elements.items() if it == request["element"]]:
            self.merge({}, tags)
            self.reply(request)
        else:
            self.fail(request, KEY_DOES_NOT_EXIST)

    def on_read(self, request: Json) -> None:
        self.reply(request, value=set(self.elements.values()))

    def on_timer(self, name: str) -> None:
        for peer in self.peers:
            self.send(peer, "gossip", elements=self.elements, buried=self.buried)
        self.set_timer("gossip", 2 * self.heartbeat)

    def on_gossip(self, message: Json) -> None:
        self.merge(message["elements"], message["buried"])

    def merge(self, elements: dict[str, int], buried: list[str]) -> None:
        self.buried.update(buried)
        both = self.elements | elements
        self.elements = {tag: it for tag, it in both.items() if tag not in self.buried}


if __name__ == "__main__":
    run(OrSet)
