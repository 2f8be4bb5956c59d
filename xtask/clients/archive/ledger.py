"""A small ledger in several services, and its exact audit."""

import base64

import psycopg
import redis
from nodes import HOST, Node, until
from report import equal
from scene import TIMEOUT

# Such a value gets an object of its own in the archive.
RECEIPT_BYTES = 300_000
TRANSFER = "update accounts set money = money + case id when 1 then -10 else 10 end"


def sql(node: Node) -> psycopg.Connection:
    return psycopg.connect(f"postgresql://postgres@{node.at['postgres']}", autocommit=True)


def ask(node: Node, statement: str) -> list[tuple]:
    with sql(node) as connection:
        cursor = connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description else []


def cache(node: Node, database: int = 0) -> redis.Redis:
    port = int(node.at["redis"].split(":")[1])
    return redis.Redis(HOST, port, database, retry=None, socket_timeout=TIMEOUT)


class Ledger:
    """Each entry is a transfer with an order and an outbox message, two Redis writes and a key."""

    def __init__(self, node: Node) -> None:
        self.entries = 0
        ask(node, """create table accounts (id int primary key, money int);
                     create table orders (id int primary key);
                     insert into accounts values (1, 0), (2, 0)""")
        cache(node).config_set("database-8", "available w=1")
        self.add(node)

    def add(self, node: Node) -> None:
        number = self.entries + 1
        ask(node, f"""{TRANSFER}; insert into orders values ({number});
                      select quorate.put('sent/{number}', 'yes')""")
        cache(node).rpush("orders", number)
        cache(node, 8).incr("orders")
        node.call("kv/put", key=f"receipt/{number}".encode(), value=b"r" * RECEIPT_BYTES)
        until(lambda: versions(node, "sent").get(number), TIMEOUT, "the outbox is stuck")
        self.entries = number

    def audit(self, node: Node, entries: int | None = None) -> None:
        """The node has exactly the first entries, each once. By default, all."""
        count = self.entries if entries is None else entries
        numbers = list(range(1, count + 1))
        equal(ask(node, "select money from accounts order by id"), [(-10 * count,), (10 * count,)])
        equal(ask(node, "select id from orders order by id"), [(it,) for it in numbers])
        equal(cache(node).lrange("orders", 0, -1), [b"%d" % it for it in numbers])
        equal(cache(node, 8).get("orders"), b"%d" % count)
        for folder in ("sent", "receipt"):
            equal(versions(node, folder), dict.fromkeys(numbers, 1))

    def goes_on(self, node: Node, entries: int | None = None) -> None:
        """Audits a cluster that has taken over, before and after a new entry."""
        until(node.is_ready, TIMEOUT, f"{node.name} does not serve")
        self.entries = self.entries if entries is None else entries
        self.audit(node)
        self.add(node)
        self.audit(node)


def versions(node: Node, folder: str) -> dict[int, int]:
    found = node.call("kv/range", key=f"{folder}/".encode(), range_end=f"{folder}0".encode(),
                      keys_only=True)
    return {int(base64.b64decode(it["key"]).split(b"/")[1]): int(it["version"])
            for it in found.get("kvs", [])}
