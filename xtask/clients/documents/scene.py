"""A cluster with a web port and the available database 8."""

import json
import urllib.error
import urllib.request

import redis
from nodes import HOST, Cluster, Node, until

DATABASE = 8
TIMEOUT = 90


class Scene(Cluster):
    def __init__(self, binary: str, directory: str, first_port: int, count: int, *options: str,
                 declared: str = "available w=1") -> None:
        super().__init__(binary, directory, first_port, count, "--enable-faults", *options)
        self.faces, self.declared = ("etcd", "peer", "admin", "redis", "web"), declared
        for number, node in enumerate(self.nodes, 1):
            node.at["web"] = f"{HOST}:{first_port + 10 * number + 9}"

    def start(self) -> None:
        super().start()
        self.keys(self.nodes[0]).config_set(f"database-{DATABASE}", self.declared)
        for node in self.nodes:
            until(lambda node=node: self.has_database(node), TIMEOUT, "the database is unknown")

    def has_database(self, node: Node) -> bool:
        """Only an available database refuses lists."""
        try:
            self.keys(node).lpop("nothing")
        except redis.RedisError as error:
            return "is available" in str(error)
        return False

    def keys(self, node: Node) -> redis.Redis:
        host, port = node.at["redis"].split(":")
        return redis.Redis(host, int(port), DATABASE, socket_timeout=TIMEOUT)

    def cut_off(self, node: Node) -> None:
        members = self.nodes[0].call("cluster/member/list")["members"]
        others = [f"{int(one['ID']):x}" for one in members if one["name"] != node.name]
        post(node.at["admin"], "/faults", {"drop_to": others, "drop_from": others})

    def heal(self, node: Node) -> None:
        post(node.at["admin"], "/faults", {})


def post(address: str, path: str, body: object, token: str = "") -> tuple[int, str]:
    headers = {"Content-Type": "application/json"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    request = urllib.request.Request(f"http://{address}{path}", json.dumps(body).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=TIMEOUT) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def eventually(found, expected: object, what: str) -> None:
    """Waits until the function returns what is expected."""
    try:
        until(lambda: found() == expected, TIMEOUT, what)
    except AssertionError as error:
        raise AssertionError(f"{error}: {found()!r:.300} and not {expected!r:.300}") from None
