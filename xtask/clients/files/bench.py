"""Files at three members, beside three synced nodes of Garage. BINARY DIRECTORY [--quick]

Clients share the machine with the servers, so the figures are per second of the servers' processor
time. FILES_PROGRAMS is the folder with garage.
"""

import contextlib
import json
import multiprocessing
import os
import pathlib
import secrets
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from file_cluster import MIB, FileCluster, client, read
from nodes import HOST, until

BINARY, DIRECTORY, *OPTIONS = sys.argv[1:]
FIRST_PORT = int(os.environ.get("FILES_PORT", "4100"))
LARGE_FILES, SMALL_FILES, PUTS = (3, 100, 20) if OPTIONS else (64, 4000, 100)
LARGE_BYTES, SMALL_BYTES, CLIENTS = 16 * MIB, 4 << 10, 8
GARAGE = pathlib.Path(os.environ["FILES_PROGRAMS"], "garage")


def processor_seconds(pids: list[int]) -> float:
    stats = (pathlib.Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1] for pid in pids)
    return sum(sum(map(int, stat.split()[11:13])) for stat in stats) / os.sysconf("SC_CLK_TCK")


def disk_bytes(pids: list[int]) -> int:
    counters = (pathlib.Path(f"/proc/{pid}/io").read_text() for pid in pids)
    return sum(int(text.partition("\nwrite_bytes:")[2].split()[0]) for text in counters)


def measure(pids: list[int], clients: list[Any]) -> dict[str, float]:
    def cost(count: int, call: Callable[[Any, int], object]) -> float:
        """Includes what the servers do in the seconds after the last answer."""
        before = processor_seconds(pids)
        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(lambda number: call(clients[number % len(clients)], number),
                          range(count)))
        time.sleep(3)
        return processor_seconds(pids) - before

    def put(prefix: str, length: int) -> Callable[[Any, int], object]:
        return lambda s3, n: s3.put_object(Bucket="lake", Key=f"{prefix}{n}",
                                           Body=os.urandom(length))

    total, written = LARGE_FILES * LARGE_BYTES, disk_bytes(pids)
    return {
        "upload MB per CPU second": total / 1e6 / cost(LARGE_FILES, put("large", LARGE_BYTES)),
        "disk bytes per byte": (disk_bytes(pids) - written) / total,
        "download MB per CPU second":
            total / 1e6 / cost(LARGE_FILES, lambda s3, n: len(read(s3, "lake", f"large{n}"))),
        "puts of 4 KiB per CPU second": SMALL_FILES / cost(SMALL_FILES, put("small", SMALL_BYTES)),
    }


@contextlib.contextmanager
def garage() -> Iterator[tuple[list[int], list[Any]]]:
    def command(number: int, *words: str) -> list[str]:
        return [str(GARAGE), "-c", f"{DIRECTORY}/garage{number}.toml", *words]

    def say(number: int, *words: str) -> str:
        done = subprocess.run(command(number, *words), check=False, capture_output=True, text=True)
        return (done.stdout or "done") if done.returncode == 0 else ""

    ports, secret = [FIRST_PORT + 50 + 10 * number for number in range(3)], secrets.token_hex(32)
    with contextlib.ExitStack() as stack:
        pids = []
        for number, port in enumerate(ports):
            pathlib.Path(f"{DIRECTORY}/garage{number}.toml").write_text(
                f'metadata_dir = "{DIRECTORY}/meta{number}"\n'
                f'data_dir = "{DIRECTORY}/data{number}"\n'
                "replication_factor = 3\ndata_fsync = true\nmetadata_fsync = true\n"
                f'rpc_bind_addr = "{HOST}:{port}"\nrpc_public_addr = "{HOST}:{port}"\n'
                f'rpc_secret = "{secret}"\n[s3_api]\ns3_region = "us-east-1"\n'
                f'api_bind_addr = "{HOST}:{port + 1}"\n')
            server = stack.enter_context(
                subprocess.Popen(command(number, "server"), stderr=subprocess.DEVNULL))
            stack.callback(server.kill)
            pids.append(server.pid)
        for number in range(3):
            node = until(lambda n=number: say(n, "status") and say(n, "node", "id", "-q"), 60,
                         "Garage does not start").strip()
            say(0, "node", "connect", node)
            assign = ["layout", "assign", "-z", f"z{number}", "-c", "100G", node[:16]]
            until(lambda words=assign: say(0, *words), 60, "Garage takes no layout")
        key = (f"GK{secrets.token_hex(12)}", secrets.token_hex(32))
        for words in (["layout", "apply", "--version", "1"], ["key", "import", "--yes", *key],
                      ["bucket", "create", "lake"],
                      ["bucket", "allow", "--read", "--write", "lake", "--key", key[0]]):
            until(lambda words=words: say(0, *words), 60, f"Garage refuses {words[:2]}")
        yield pids, [client(f"{HOST}:{port + 1}", key, attempts=5) for port in ports]


def median_put_ms(cluster: FileCluster, load: Callable[[], object] | None) -> float:
    """Of etcd's puts, while `load` is repeated by several clients."""
    done = threading.Event()

    def repeat() -> None:
        while load and not done.is_set():
            load()

    def put_ms() -> float:
        # Without a pause, most puts would fall into the gaps of the load.
        time.sleep(0.02)
        began = time.monotonic()
        cluster.nodes[0].call("kv/put", key=b"key", value=b"value")
        return (time.monotonic() - began) * 1000

    def time_puts() -> None:
        time.sleep(2)
        median.value = statistics.median(put_ms() for _ in range(PUTS))

    # A thread would wait for the interpreter, which the uploads keep busy.
    forks = multiprocessing.get_context("fork")
    median, timer = forks.Value("d"), forks.Process(target=time_puts)
    timer.start()
    with ThreadPoolExecutor(4) as pool:
        loads = [pool.submit(repeat) for _ in range(4)]
        timer.join()
        done.set()
    for one in loads:
        one.result()
    assert timer.exitcode == 0, "a put has failed"
    return float(median.value)


def beside_etcd(cluster: FileCluster, s3: Any) -> dict[str, float]:
    body, record = os.urandom(LARGE_BYTES), cluster.directory / "record"
    record.write_bytes(body[:1_000_000])
    cluster.admin("topics", "create", "load")
    # Four producers with eight records of 1 MB each.
    produce = ["kcat", "-P", "-b", cluster.nodes[0].at["kafka"], "-t", "load", "-X",
               "message.max.bytes=1048000", "-X", "max.in.flight=8", "-X",
               "queue.buffering.max.kbytes=16384", *[str(record)] * LARGE_FILES * 4]
    return {
        "alone": median_put_ms(cluster, None),
        "beside uploads":
            median_put_ms(cluster, lambda: s3.put_object(Bucket="lake", Key="x", Body=body)),
        "beside Kafka's records":
            median_put_ms(cluster, lambda: subprocess.run(produce, check=True)),
    }


def main() -> None:
    with FileCluster(BINARY, DIRECTORY, FIRST_PORT, 3, "--bcrypt-cost=4") as cluster:
        key = cluster.guard()
        clients = [client(node.at["s3"], key, attempts=5) for node in cluster.nodes]
        clients[0].create_bucket(Bucket="lake")
        ours = measure([node.process.pid for node in cluster.nodes], clients)
        cluster.admin("auth", "disable")
        cluster.login = []
        puts = beside_etcd(cluster, clients[0])
    with garage() as (pids, clients):
        theirs = measure(pids, clients)
    for name, value in ours.items():
        print(f"{name}: {value:.1f}, Garage {theirs[name]:.1f}, ratio {value / theirs[name]:.2f}")
    for name, value in puts.items():
        print(f"median of etcd's put {name}: {value:.1f} ms")
    figures = {"quorate": ours, "garage": theirs, "put_ms": puts}
    pathlib.Path(DIRECTORY, "figures.json").write_text(json.dumps(figures))


main()
