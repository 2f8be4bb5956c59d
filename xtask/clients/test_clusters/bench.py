"""Time and memory from nothing to one answered write in each of six protocols.

Usage: bench.py QUORATE DIRECTORY ROUNDS ETCD MINIO TEMPORAL KAFKA_CLASS_PATH

The six servers start side by side and without data, as their containers would. Needs root, to run
PostgreSQL as its user. The clients are loaded before the clock starts.
"""

import concurrent.futures
import json
import os
import pathlib
import shlex
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time

from first_writes import SECONDS, WRITES, Variables, s3_client

BINARY, PLACE, ROUNDS, ETCD, MINIO, TEMPORAL, CLASS_PATH = sys.argv[1:]
POSTGRES = "/usr/lib/postgresql/15/bin"
# Away from other servers, and below the ports of outgoing connections.
PG, KAFKA, CONTROLLER, REDIS, S3, KEYS, PEER, WORKFLOWS = range(23_900, 23_908)
HOST = "127.0.0.1"
KAFKA_SETTINGS = f"""process.roles=broker,controller
node.id=1
controller.quorum.voters=1@{HOST}:{CONTROLLER}
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://{HOST}:{KAFKA},CONTROLLER://{HOST}:{CONTROLLER}
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=kafka
offsets.topic.replication.factor=1
"""
# What Kafka's start script gives a broker.
JAVA = f"java -Xms1G -Xmx1G -server -XX:+UseG1GC -cp {shlex.quote(CLASS_PATH)}"
AS_POSTGRES = "setpriv --reuid postgres --regid postgres --clear-groups"
SERVERS = [
    f"{AS_POSTGRES} {POSTGRES}/initdb -A trust pg && exec {AS_POSTGRES} {POSTGRES}/postgres -D pg -p {PG} -k ''",
    (
        f"{JAVA} kafka.tools.StorageTool format -t 5L6g3nShT-eMCtK--X86sw -c kafka.properties"
        f" && exec {JAVA} kafka.Kafka kafka.properties"
    ),
    f"exec redis-server --bind {HOST} --port {REDIS}",
    (
        "MINIO_ROOT_USER=quorate MINIO_ROOT_PASSWORD=quorate-secret MINIO_UPDATE=off MINIO_BROWSER=off"
        f" exec {shlex.quote(MINIO)} server minio --address {HOST}:{S3}"
    ),
    (
        f"exec {shlex.quote(ETCD)} --listen-client-urls http://{HOST}:{KEYS}"
        f" --advertise-client-urls http://{HOST}:{KEYS} --listen-peer-urls http://{HOST}:{PEER}"
    ),
    (
        f"TEMPORAL_VERSION_CHECK_DISABLED=1 exec {shlex.quote(TEMPORAL)} server start-dev --headless"
        f" --ip {HOST} --port {WORKFLOWS}"
    ),
]
SERVERS_VARIABLES = {
    "DATABASE_URL": f"postgresql://postgres@{HOST}:{PG}/postgres",
    "PGPORT": str(PG),
    "KAFKA_BOOTSTRAP_SERVERS": f"{HOST}:{KAFKA}",
    "REDIS_URL": f"redis://{HOST}:{REDIS}",
    "AWS_ENDPOINT_URL": f"http://{HOST}:{S3}",
    "ETCD_ENDPOINTS": f"{HOST}:{KEYS}",
    "TEMPORAL_ADDRESS": f"{HOST}:{WORKFLOWS}",
}


def first_write(server: str, variables: Variables, begun: float) -> float:
    variable, write = WRITES[server]
    while True:
        try:
            # Clients back off after a refused connection, which would count against the server.
            socket.create_connection((HOST, int(variables[variable].split(":")[-1]))).close()
            write(variables)
            return time.monotonic() - begun
        except Exception:
            if time.monotonic() - begun > 3 * SECONDS:
                raise
            time.sleep(0.02)


def measure(variables: Variables, begun: float) -> dict[str, float]:
    with concurrent.futures.ThreadPoolExecutor(len(WRITES)) as threads:
        times = list(threads.map(lambda server: first_write(server, variables, begun), WRITES))
    return {**dict(zip(WRITES, times, strict=True)), "All six": max(times), **usage_below(os.getpid())}


def usage_below(root: int) -> dict[str, float]:
    """Memory is the proportional set size, so shared pages count once."""
    stats = {}
    for path in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            stats[int(path.name)] = (path / "stat").read_text().rsplit(")", 1)[1].split()
        except OSError:
            continue
    below, kib, ticks = [root], 0, 0
    for parent in below:
        below += [process for process, fields in stats.items() if int(fields[1]) == parent]
    for process in below[1:]:
        ticks += sum(map(int, stats[process][11:15]))
        try:
            lines = pathlib.Path(f"/proc/{process}/smaps_rollup").read_text().splitlines()
        except OSError:
            continue
        kib += sum(int(line.split()[1]) for line in lines if line.startswith("Pss:"))
    return {"CPU s": ticks / os.sysconf("SC_CLK_TCK"), "MiB": kib / 1024}


def quorate() -> dict[str, float]:
    words = [BINARY, "dev", "--", "sh", "-c", "env | grep -E '^[A-Z_]+='; echo; exec cat"]
    begun = time.monotonic()
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as dev:
        assert dev.stdout
        lines = iter(lambda: dev.stdout.readline().strip(), "")
        return measure(dict(line.split("=", 1) for line in lines), begun)


def six_servers() -> dict[str, float]:
    with tempfile.TemporaryDirectory() as directory, open(f"{PLACE}/servers.log", "w") as log:
        shutil.chown(directory, "postgres")
        pathlib.Path(directory, "kafka.properties").write_text(KAFKA_SETTINGS)
        begun = time.monotonic()
        servers = [
            subprocess.Popen(["sh", "-c", line], cwd=directory, stdout=log, stderr=log, process_group=0)
            for line in SERVERS
        ]
        try:
            return measure(SERVERS_VARIABLES, begun)
        finally:
            # PostgreSQL's processes have groups of their own, and SIGQUIT ends them at once.
            for server, number in zip(servers, [signal.SIGQUIT] + 5 * [signal.SIGKILL], strict=True):
                os.killpg(server.pid, number)
                server.wait()


os.makedirs(PLACE, exist_ok=True)
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
# The first client reads the description of S3's API.
s3_client(SERVERS_VARIABLES["AWS_ENDPOINT_URL"])
rounds = [{"quorate dev": quorate(), "Six servers": six_servers()} for _ in range(int(ROUNDS))]
figures = {
    side: {name: round(statistics.median(one[side][name] for one in rounds), 2) for name in cells}
    for side, cells in rounds[0].items()
}
print(f"{'First write, s':16}" + "".join(f"{name:>12}" for name in figures["quorate dev"]))
for side, cells in figures.items():
    print(f"{side:16}" + "".join(f"{value:12.{0 if name == 'MiB' else 2}f}" for name, value in cells.items()))
pathlib.Path(PLACE, "figures.json").write_text(json.dumps(figures))
