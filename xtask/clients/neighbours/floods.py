"""Floods each service in turn, while small requests go to all others, at a fast and a slow node.

Usage: floods.py QUORATE DIRECTORY FIRST_PORT disk|link|bursts [SERVICE…]. Prints `ok <name>` or
`FAIL <name>: <why>`.

The disks or the links are the limit on any machine, and one node's have half the speed. All nodes
share this machine's cores and disk, which a flood keeps busy. So the idle latencies are measured
while a twin cluster takes the same flood.
"""

import concurrent.futures
import contextlib
import gc
import json
import multiprocessing
import pathlib
import sys
import threading
import time
import urllib.request

import service_loads as loads
from nodes import PORTS, Cluster
from report import holds
from slow_links import SlowLinks

SECONDS, PAUSE = 15, 0.05
# A sync writes up to 1 MiB.
SYNC_MS = 40
LINK_BYTES_PER_SECOND = 25_000_000


def repeat(clients, pause, meanwhile=lambda: None):
    """Runs each client in a thread. Returns the seconds and the results of each one's requests."""
    # Python runs one thread at a time: a client that starts up would delay the others' requests.
    ready = threading.Barrier(len(clients) + 1, timeout=60)

    def requests(connect):
        request, done = connect(), []
        if pause:
            # The first one also connects.
            request()
        ready.wait()
        end = time.monotonic() + SECONDS
        while (begun := time.monotonic()) < end or not done:
            result = request()
            done.append((time.monotonic() - begun, result))
            time.sleep(pause)
        return done

    with concurrent.futures.ThreadPoolExecutor(len(clients)) as threads:
        running = [threads.submit(requests, connect) for connect in clients]
        ready.wait()
        meanwhile()
        return [one.result() for one in running]


def flood(service, at):
    """Returns bytes a second."""
    (count, connect), begun = loads.FLOODS[service], time.monotonic()
    done = repeat([lambda: connect(at)] * count, 0)
    return sum(size for client in done for _, size in client) / (time.monotonic() - begun)


def p99_of_small_requests(nodes, flooded, meanwhile):
    clients = {f"{service} at the {speed} node": lambda connect=connect, at=node.at: connect(at)
               for service, connect in loads.SMALL.items() if service != flooded
               for speed, node in nodes.items()}
    done = repeat(list(clients.values()), PAUSE, meanwhile)
    times = [sorted(seconds for seconds, _ in client) for client in done]
    return dict(zip(clients, (one[len(one) * 99 // 100] for one in times), strict=True))


def p99_beside_flood(nodes, service, flooded, meanwhile=lambda: None):
    """Returns the latencies at the nodes, and the bytes a second that the flooded one has taken."""
    flooding = []

    def start_flood(process):
        flooding.append(process.apply_async(flood, (service, flooded.at)))
        time.sleep(SECONDS / 2)
        meanwhile()

    with multiprocessing.get_context("spawn").Pool(1) as process:
        process.apply(time.monotonic)
        latencies = p99_of_small_requests(nodes, service, lambda: start_flood(process))
        return latencies, flooding[0].get(120)


def check_flood(nodes, twin, name, service):
    idle, beside, status, cluster = {}, {}, [], nodes["fast"].cluster

    def note_status():
        lines = cluster.run("status", "--endpoints", cluster.all("etcd")).splitlines()
        status.extend(line for line in lines if line.startswith("throttled:"))

    def no_errors():
        idle.update(p99_beside_flood(nodes, service, twin["fast"])[0])
        latencies, rate = p99_beside_flood(nodes, service, nodes["fast"], note_status)
        beside.update(latencies)
        print(f"{name}: {rate / 1e6:.1f} MB/s", *status, sep="\n  ")
        for client, p99 in beside.items():
            print(f"  {client}: p99 {p99 * 1000:.0f} ms, idle {idle[client] * 1000:.0f} ms")

    def low_latency():
        # Renewals share the Raft group of etcd's keys: they must only keep their leases.
        others = (one for one in beside if not (service == "etcd" and one.startswith("lease")))
        late = [client for client in others if beside[client] >= 3 * idle[client] + 0.05]
        assert not late, late

    return (holds(f"{name} causes no error and costs no lease", no_errors)
            and holds(f"{name} keeps each p99 below three idle ones and 50 ms", low_latency))


def burst(count, connect):
    requests, start = [connect() for _ in range(count)], threading.Barrier(count)
    with concurrent.futures.ThreadPoolExecutor(count) as threads:
        list(threads.map(lambda request: (start.wait(), request()), requests))


def check_bursts(at):
    return [holds("400 SETs of 500 kB at once", lambda: burst(400, lambda: loads.set_key(at, 500_000))),
            holds("100 commits of 1 MB at once", lambda: burst(100, lambda: loads.insert(at, 10**6))),
            holds("100 uploads of 1 MB at once", lambda: burst(100, lambda: loads.upload(at, 10**6))),
            holds("200 puts of 500 kB at once", lambda: burst(200, lambda: loads.put(at, 500_000)))]


def use_all_services(cluster):
    at = cluster.nodes[0].at
    cluster.run("topics", "create", "events", "--partitions", "3", "--endpoints", at["etcd"])
    loads.s3_client(at).create_bucket(Bucket="uploads")
    loads.sql_client(at).execute("create table notes (id uuid primary key, body bytea);"
                                 "create table pages (id uuid primary key, body text)")
    for service, connect in loads.SMALL.items():
        if service != "Kafka":
            connect(at)()


def slow_down(cluster, links):
    """Returns a fast node and the slow one."""
    slow = links.called_by_all() if links else 2
    for place, node in enumerate(cluster.nodes):
        slowdown = 2 if place == slow else 1
        if links:
            links.speeds[place] = LINK_BYTES_PER_SECOND // slowdown
            continue
        faults = json.dumps({"disk_delay_ms": SYNC_MS * slowdown, "lapse_after_ms": 600_000})
        request = urllib.request.Request(f"http://{node.at['admin']}/faults", faults.encode(),
                                         {"Content-Type": "application/json"})
        urllib.request.urlopen(request, timeout=10).close()
    return {"fast": cluster.nodes[slow - 1], "slow": cluster.nodes[slow]}


@contextlib.contextmanager
def slowed_cluster(binary, directory, first_port, limit):
    """Yields a fast node and the slow one, by these names."""
    directory.mkdir()
    cluster, links = Cluster(binary, directory, first_port, 3, "--enable-faults"), None
    cluster.faces = (*PORTS, "s3")
    if limit == "link":
        links = SlowLinks([node.at["peer"] for node in cluster.nodes])
        members = [f"{node.name}={at}" for node, at in zip(cluster.nodes, links.addresses, strict=True)]
        cluster.members = lambda: ",".join(members)
    with cluster:
        nodes = {"fast": cluster.nodes[0]} if limit == "bursts" else slow_down(cluster, links)
        use_all_services(cluster)
        yield nodes


def main():
    # A collection stops all clients, and would count as latency.
    gc.disable()
    binary, directory, first_port, limit, *services = sys.argv[1:]
    with slowed_cluster(binary, pathlib.Path(directory, "own"), int(first_port), limit) as nodes:
        if limit == "bursts":
            sys.exit(not all(check_bursts(nodes["fast"].at)))
        with slowed_cluster(binary, pathlib.Path(directory, "twin"), int(first_port) + 30, limit) as twin:
            results = [check_flood(nodes, twin, f"a flood of {one} on slow {limit}s", one)
                       for one in services or loads.FLOODS]
        sys.exit(not all(results))


if __name__ == "__main__":
    main()
