"""CPU time of the busiest node, and of all nodes, for each request, on 3, 6 and 9 nodes.

Usage: bench_scale.py BINARY DIRECTORY FIRST_PORT [SHARE], with xtask/clients/shared in PYTHONPATH.
Writes figures.json into DIRECTORY. SHARE scales the number of requests. Needs psql, pgbench and
redis-benchmark. With a machine for each node, the busiest one limits throughput, so its CPU time shows the capacity
that a single machine hides. Each node has the same number of clients in every cluster, because fewer would mean
smaller batches. An idle cluster's time is subtracted.
"""

import json
import random
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confluent_kafka import KafkaError, Message, Producer
from nodes import FACES, Cluster, Node, until

SHARE = float(sys.argv[4]) if len(sys.argv) > 4 else 1.0
SIZES = (3, 6, 9)
CLIENTS_PER_NODE = 6
ROWS, PARTITIONS = 9000, 18
# A multiple of each size, so that all groups get the same number of tenants, and all tenants of clients.
TENANTS, TENANT_ROWS = 18, 500
REPLICAS = 3
# A load is repeated if a leader or replica has moved meanwhile.
ATTEMPTS = 5

SCHEMA = f"""
create table customers (id int primary key, name text);
create table items (id int primary key, name text, price int);
create table orders (id serial primary key, customer int references customers, item int references items, note text);
create index on orders (customer);
create table counters (id int primary key, n int not null);
insert into customers select g, 'customer ' || g from generate_series(1, 2000) g;
insert into items select g, 'item ' || g, g % 90 from generate_series(1, 2000) g;
insert into orders (customer, item, note)
  select g * 7919 % 2000 + 1, g * 1237 % 2000 + 1, repeat('x', 100) from generate_series(1, {ROWS}) g;
insert into counters select g, 0 from generate_series(1, {ROWS}) g;
analyze
"""
DRAW = f"\\set user random(1, 2000)\n\\set row random(100, {ROWS})\n"
POINT_READ = "select * from customers where id = :user;"
PAGE = f"""{POINT_READ}
select i.name, c.name from orders o join customers c on c.id = o.customer join items i on i.id = o.item
  where o.id < :row order by o.id desc limit 25;
select * from items where id between :user and :user + 24;
select count(*) from orders where customer = :user;"""
INSERT = "insert into orders (customer, item, note) values (:user, :user, 'new');"
UPDATE = "update counters set n = n + 1 where id = :row;"

TENANT_SCHEMA = f"""
create table customers (id int primary key, orders int not null);
create table stock (id int primary key, price int not null, quantity int not null);
create table orders (id serial primary key, customer int not null);
create table lines (order_id int references orders, item int, price int, primary key (order_id, item));
insert into customers select g, 0 from generate_series(1, {TENANT_ROWS}) g;
insert into stock select g, g % 90, 1000000 from generate_series(1, {TENANT_ROWS}) g;
analyze
"""
TENANT_DRAW = f"\\set user random(1, {TENANT_ROWS})\n\\set item random(1, {TENANT_ROWS - 3})\n"
TENANT_UPDATE = "update stock set quantity = quantity + 1 where id = :item;"
ORDER_LINE = """\\set item :item + 1
select price from stock where id = :item \\gset
update stock set quantity = quantity - 1 where id = :item;
insert into lines values (:id, :item, :price);
"""
# It has 14 statements, and locks its items in ascending order, so it cannot deadlock.
ORDER = f"""begin;
select orders from customers where id = :user;
update customers set orders = orders + 1 where id = :user;
insert into orders (customer) values (:user) returning id \\gset
{ORDER_LINE * 3}commit;"""

# The same tenants in one database.
SHARED_SCHEMA = f"""
create table customers (tenant int, id int, orders int not null, primary key (tenant, id));
create table stock (tenant int, id int, price int not null, quantity int not null, primary key (tenant, id));
create table orders (tenant int, id int, customer int not null, primary key (tenant, customer, id));
create table lines (tenant int, customer int, order_id int, item int, price int,
  primary key (tenant, customer, order_id, item), foreign key (tenant, customer, order_id) references orders);
insert into customers select t, g, 0 from generate_series(0, {TENANTS - 1}) t, generate_series(1, {TENANT_ROWS}) g;
insert into stock select tenant, id, id % 90, 1000000 from customers;
analyze
"""
SHARED_LINE = """\\set item :item + 1
select price from stock where tenant = :tenant and id = :item \\gset
update stock set quantity = quantity - 1 where tenant = :tenant and id = :item;
insert into lines values (:tenant, :user, :orders, :item, :price);
"""
SHARED_ORDER = f"""begin;
select orders from customers where tenant = :tenant and id = :user;
update customers set orders = orders + 1 where tenant = :tenant and id = :user returning orders \\gset
insert into orders values (:tenant, :orders, :user);
{SHARED_LINE * 3}commit;"""

# A load runs its requests, and returns their number.
Load = Callable[[], int]
# The leader and the voters of each group, by what the groups hold and by their numbers.
Placement = dict[str, dict[int, tuple[str | None, list[str]]]]


def run(*command: str, stdin: str = "") -> str:
    return subprocess.check_output(command, input=stdin, text=True).strip()


def scaled(requests: int) -> int:
    return max(int(requests * SHARE), 1)


def url(node: Node, database: str = "postgres") -> str:
    return f"postgres://postgres@{node.at['postgres']}/{database}"


def psql(address: str, script: str) -> None:
    run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", address, stdin=script)


def at_each(nodes: list[Node], client: Callable[[Node], int]) -> Load:
    def load() -> int:
        with ThreadPoolExecutor(len(nodes)) as pool:
            return sum(pool.map(client, nodes))

    return load


def pgbench(address: str, script: str, clients: int, each: int) -> int:
    said = run(*f"pgbench -n -M prepared -f - -c {clients} -t {each} {address}".split(), stdin=script)
    if f"actually processed: {clients * each}/" not in said:
        sys.exit(f"transactions have failed: {said}")
    return clients * each


def sql(nodes: list[Node], script: str, each: int) -> Load:
    return at_each(nodes, lambda node: pgbench(url(node), DRAW + script, CLIENTS_PER_NODE, scaled(each)))


def by_client(nodes: list[Node], client: Callable[[Node, int], int]) -> Load:
    """A client gets its node and its tenant. The node is chosen without regard to leaders, as by round robin."""
    def load() -> int:
        clients = CLIENTS_PER_NODE * len(nodes)
        with ThreadPoolExecutor(clients) as pool:
            return sum(pool.map(lambda number: client(nodes[number // CLIENTS_PER_NODE], number % TENANTS), range(clients)))

    return load


def tenants(nodes: list[Node], script: str, each: int) -> Load:
    """A client keeps its tenant's database."""
    return by_client(nodes, lambda node, tenant: pgbench(url(node, f"tenant{tenant}"), TENANT_DRAW + script, 1, scaled(each)))


def shared_orders(nodes: list[Node], each: int, *, is_pooled: bool) -> Load:
    """Behind a connection pool, each transaction has another tenant."""
    def client(node: Node, tenant: int) -> int:
        drawn = f"random(0, {TENANTS - 1})" if is_pooled else tenant
        return pgbench(url(node, "shared"), f"\\set tenant {drawn}\n{TENANT_DRAW}{SHARED_ORDER}", 1, scaled(each))

    return by_client(nodes, client)


def redis_benchmark(address: str, test: str, clients: int, requests: int, *options: str) -> int:
    host, port = address.split(":")
    run(*f"redis-benchmark -h {host} -p {port} -c {clients} -n {requests} -r 10000 -d 100 -t {test} --csv".split(), *options)
    return requests


def redis(nodes: list[Node], test: str, each: int) -> Load:
    clients = CLIENTS_PER_NODE
    return at_each(nodes, lambda node: redis_benchmark(node.at["redis"], test, clients, clients * scaled(each)))


def redis_cluster(nodes: list[Node], test: str, each: int) -> Load:
    clients = CLIENTS_PER_NODE * len(nodes)
    return lambda: redis_benchmark(nodes[0].at["redis-cluster"], test, clients, clients * scaled(each), "--cluster")


def kafka(nodes: list[Node], each: int) -> Load:
    """Each producer keeps a few records of 1 KB under way, and sends each in a request of its own."""
    settings = {"bootstrap.servers": nodes[0].at["kafka"], "batch.num.messages": 1, "enable.metrics.push": False}
    failures: list[KafkaError] = []

    def delivered(error: KafkaError | None, _: Message) -> None:
        failures.extend([error] if error else [])

    def client(_: Node) -> int:
        producer, records = Producer(settings), CLIENTS_PER_NODE * scaled(each)
        for _number in range(records):
            producer.produce("events", b"x" * 1000, partition=random.randrange(PARTITIONS), on_delivery=delivered)
            while len(producer) >= CLIENTS_PER_NODE:
                producer.poll(0.1)
        if producer.flush(60) or failures:
            sys.exit(f"records were not written: {failures[:1]}")
        return records

    return at_each(nodes, client)


def placement(cluster: Cluster) -> Placement:
    """Leaves out the groups in which all nodes vote, which serve none of the loads."""
    found: Placement = {}
    for group in json.loads(cluster.run("shards", "--json", "--endpoints", cluster.nodes[0].at["etcd"])):
        if group["holds"] not in ("cluster", "keys"):
            found.setdefault(group["holds"], {})[group["group"]] = (group["leader"], group["voters"])
    return found


def is_level(placed: Placement, nodes: list[Node]) -> bool:
    """Whether no node leads, or votes in, two groups of a service more than another node."""
    def is_even(names: Counter[str | None]) -> bool:
        counts = [names[node.name] for node in nodes]
        return max(counts) - min(counts) <= 1

    return all(
        all(leader in voters and len(voters) == REPLICAS for leader, voters in groups.values())
        and is_even(Counter(leader for leader, _ in groups.values()))
        and is_even(Counter(voter for _, voters in groups.values() for voter in voters))
        for groups in placed.values())


def level_placement(cluster: Cluster) -> Placement:
    """Waits for it. A quiet cluster need not be level: a leader waits a while before it hands its group over."""
    def if_level() -> Placement | None:
        placed = placement(cluster)
        return placed if is_level(placed, cluster.nodes) else None

    return until(if_level, 300, "the leaders and replicas are not level")


def create_tenants(node: Node) -> None:
    for tenant in range(TENANTS):
        psql(url(node), f"create database tenant{tenant}")
        psql(url(node, f"tenant{tenant}"), TENANT_SCHEMA)


def spread_tenants(cluster: Cluster) -> None:
    groups = sorted(level_placement(cluster)["tables"])
    if len(groups) != len(cluster.nodes):
        sys.exit(f"{len(cluster.nodes)} nodes have {len(groups)} groups of tables")
    for tenant in range(TENANTS):
        psql(url(cluster.nodes[0]), f"alter database tenant{tenant} move to group {groups[tenant % len(groups)]}")


def split_by_tenant(cluster: Cluster) -> None:
    groups = sorted(level_placement(cluster)["tables"])
    share = TENANTS // len(groups)
    for part, group in enumerate(groups):
        psql(url(cluster.nodes[0], "shared"),
             f"alter database shared move by tenant from values ({part * share}) before values ({(part + 1) * share}) to group {group}")


def loads(cluster: Cluster) -> Iterator[tuple[str, Load]]:
    """Creates each service just before its loads."""
    nodes = cluster.nodes
    psql(url(nodes[0]), SCHEMA)
    redis_benchmark(nodes[0].at["redis"], "set", 18, 20_000)
    yield "SQL point read", sql(nodes, POINT_READ, 4000)
    yield "SQL page of four statements", sql(nodes, PAGE, 400)
    yield "Redis GET", redis(nodes, "get", 6000)
    yield "SQL insert", sql(nodes, INSERT, 500)
    yield "SQL update", sql(nodes, UPDATE, 500)
    yield "Redis SET", redis(nodes, "set", 2000)
    create_tenants(nodes[0])
    yield "Tenants in one group: update", tenants(nodes, TENANT_UPDATE, 500)
    yield "Tenants in one group: order", tenants(nodes, ORDER, 100)
    psql(url(nodes[0]), "create database shared")
    psql(url(nodes[0], "shared"), SHARED_SCHEMA)
    yield "One database: order", shared_orders(nodes, 100, is_pooled=False)
    # The first split founds a group of tables for each node.
    for part in range(1, len(nodes)):
        psql(url(nodes[0]), f"alter table counters split at values ({part * ROWS // len(nodes)})")
    yield "SQL update, split table", sql(nodes, UPDATE, 300)
    spread_tenants(cluster)
    yield "Tenants spread: update", tenants(nodes, TENANT_UPDATE, 500)
    yield "Tenants spread: order", tenants(nodes, ORDER, 100)
    split_by_tenant(cluster)
    yield "Split by tenant: order", shared_orders(nodes, 100, is_pooled=False)
    yield "Split by tenant: pooled order", shared_orders(nodes, 100, is_pooled=True)
    cluster.run("topics", "create", "events", "--partitions", str(PARTITIONS), "--endpoints", nodes[0].at["etcd"])
    run("redis-cli", "-c", "-u", f"redis://{nodes[0].at['redis-cluster']}", "set", "first", "1")
    yield "Redis Cluster SET", redis_cluster(nodes, "set", 1000)
    yield "Kafka produce, 1 KB", kafka(nodes, 800)


def cpu_seconds(nodes: list[Node], work: Callable[[], object]) -> tuple[list[float], float]:
    """The CPU time of each node during the work, and how long it took."""
    before, began = [node.processor_seconds() for node in nodes], time.monotonic()
    work()
    return [node.processor_seconds() - one for node, one in zip(nodes, before, strict=True)], time.monotonic() - began


def microseconds_by_node(nodes: list[Node], load: Load) -> list[float]:
    idle, idle_seconds = cpu_seconds(nodes, lambda: time.sleep(2))
    requests: list[int] = []
    used, seconds = cpu_seconds(nodes, lambda: requests.append(load()))
    return [(one - rest * seconds / idle_seconds) / requests[0] * 1e6 for one, rest in zip(used, idle, strict=True)]


def measure(cluster: Cluster, load: Load) -> list[float]:
    """Each node's CPU time for a request, from a run during which the placement was level and stayed the same."""
    for _ in range(ATTEMPTS):
        before = level_placement(cluster)
        microseconds = microseconds_by_node(cluster.nodes, load)
        if placement(cluster) == before:
            return microseconds
        print("a leader or replica has moved, so the load is repeated", flush=True)
    sys.exit(f"leaders or replicas have moved in each of {ATTEMPTS} runs")


def main() -> None:
    busiest: dict[str, dict[int, float]] = {}
    total: dict[str, dict[int, float]] = {}
    for size in SIZES:
        with tempfile.TemporaryDirectory(dir=sys.argv[2]) as directory:
            cluster = Cluster(sys.argv[1], directory, int(sys.argv[3]), size, "--spread-tables=false")
            cluster.faces = (*FACES, "redis-cluster")
            with cluster:
                for name, load in loads(cluster):
                    microseconds = measure(cluster, load)
                    busiest.setdefault(name, {})[size] = round(max(microseconds), 1)
                    total.setdefault(name, {})[size] = round(sum(microseconds), 1)
                    print(f"{size} nodes, {name}: {busiest[name][size]} µs, all nodes {total[name][size]} µs", flush=True)
    figures = {"busiest_node_microseconds": busiest, "all_nodes_microseconds": total,
               "clients_per_node": CLIENTS_PER_NODE, "tenants": TENANTS}
    (Path(sys.argv[2]) / "figures.json").write_text(json.dumps(figures))


if __name__ == "__main__":
    main()
