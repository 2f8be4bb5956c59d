"""What happens to the cluster, in order. An interrupted stage can be run again."""

import asyncio
import contextlib
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator

import access
import bulk
import ledger
from access import PASSWORD, PORTS, PROXY, ask, command, quorate
from machines import Node, founding
from nodes import until
from production import Production
from report import equal
from scene import (
    DATA,
    DIRECTORY,
    LONG_TIMEOUT,
    NEW,
    OLD,
    TIMEOUT,
    figure,
    remember,
    remembered,
    scaled,
    timed,
)
from stock_server import stock_server

FOUNDERS = ("n1", "n2", "n3")
ARCHIVE_KEY = ("--archive-key", DIRECTORY / "archive.key")
ARCHIVE = DATA / "archive"
ARCHIVED = ("--archive", ARCHIVE, *ARCHIVE_KEY)
# The proxy's address has its own listener on PostgreSQL's port.
OLD_SERVER = "host=127.0.0.2 user=postgres dbname=postgres"
BANK = access.sql_address("bank", "root")
BALANCES = "select count(*), sum(aid::bigint * abalance) from pgbench_accounts"
FAULT_SECONDS, REST_SECONDS = max(8, scaled(45)), max(30, scaled(300))
# Deleted objects keep their space for 15 minutes, and the engine has to merge afterwards.
CLEANUP_SECONDS = scaled(20 * 60)


def restart_all(production: Production, binary: str, *options: object) -> None:
    for node in map(production.nodes.get, FOUNDERS):
        with production.fault(f"{node.name} restarts"):
            node.stop(is_orderly=True)
            node.start(binary, *founding(*FOUNDERS), *options)
            node.wait_until_serving()


def join(node: Node, *options: str) -> None:
    if not node.process:
        node.start(NEW, "join", "--from", f"https://{PROXY}:{PORTS['etcd']}", *options, *ARCHIVED)
    node.wait_until_serving()


def wait_for_replicas(count: int) -> None:
    until(lambda: quorate("replicas", count), LONG_TIMEOUT, f"some groups lack {count} replicas")


@contextlib.contextmanager
def running(name: str, *words: object) -> Iterator[subprocess.Popen]:
    with open(DIRECTORY / f"{name}.log", "wb") as log:
        process = subprocess.Popen(list(map(str, words)), stdout=log, stderr=log)
    try:
        yield process
    finally:
        process.terminate()
        process.wait()


def wait_for_line(name: str, process: subprocess.Popen, pattern: str) -> re.Match:
    def found() -> re.Match | None:
        said = (DIRECTORY / f"{name}.log").read_text()
        assert process.poll() is None, said[-500:]
        return re.search(pattern, said)

    return until(found, LONG_TIMEOUT, f"{name}.log lacks {pattern}")


def check_bank() -> None:
    equal(command("psql", "-XAtc", BALANCES, BANK), remembered("balances"))


def the_last_release_starts(production: Production) -> None:
    for name in FOUNDERS:
        production.nodes[name].start(OLD, *founding(*FOUNDERS))
    for name in FOUNDERS:
        production.nodes[name].wait_until_serving()
    access.enable_authentication()
    ledger.create()
    production.start_clients()
    # The shop's transactions then span two groups.
    ask("alter table stock move")


def it_is_upgraded_and_rolled_back(production: Production) -> None:
    restart_all(production, NEW)
    time.sleep(FAULT_SECONDS)
    restart_all(production, OLD)


def the_upgrade_is_finalized_and_archived(production: Production) -> None:
    restart_all(production, NEW)
    quorate("upgrade", "finalize")
    if not ARCHIVE_KEY[1].exists():
        ARCHIVE.mkdir(exist_ok=True)
        command(NEW, "archive", "keygen", ARCHIVE_KEY[1])
    restart_all(production, NEW, *ARCHIVED)
    until(lambda: quorate("archive", "status"), TIMEOUT, "the archive has not begun")


def a_database_is_imported(_: Production) -> None:
    ask("drop database if exists bank", user="root")
    ask("create database bank", user="root")
    if not ask("select 1 from pg_roles where rolname = 'postgres'"):
        ask("create role postgres", user="root")
    importer, scale = (NEW, "import", "postgres", OLD_SERVER, BANK), scaled(10)
    with stock_server("-c listen_addresses=127.0.0.2 -c wal_level=logical"):
        command("pgbench", "--initialize", "--scale", scale, OLD_SERVER)
        command("psql", "-Xc", "alter table pgbench_history replica identity full", OLD_SERVER)
        with (timed(f"pgbench's scale {scale} copied under writes"),
              running("pgbench", "pgbench", "-n", "--rate=50", "--time=9999", OLD_SERVER),
              running("import", *importer) as copy):
            wait_for_line("import", copy, r"applied [1-9]\d* transactions")
        with timed("cutover, with checksums"):
            command(*importer, "--finish")
        remember("balances", command("psql", "-XAtc", BALANCES, OLD_SERVER))
    check_bank()


def the_data_outgrows_the_memory(_: Production) -> None:
    bulk.fill()
    bulk.audit()


def an_index_and_a_changefeed_are_added(_: Production) -> None:
    ask("drop index if exists by_kind")
    with timed(f"an index of {bulk.ROWS} rows"):
        ask("create index concurrently by_kind on events (kind)")
    assert "by_kind" in str(ask("explain select count(*) from events where kind = 7"))
    if not ask("select name from quorate_changefeeds"):
        ask("create changefeed ledger_changes for table ledger")
    until(lambda: ask("select state from quorate_changefeeds") == [("live",)], LONG_TIMEOUT,
          "the changefeed is not live")
    remember("changefeed")


def nodes_are_killed_and_paused(production: Production) -> None:
    founders = [production.nodes[name] for name in FOUNDERS]
    for node in founders:
        with production.fault(f"{node.name} is killed"):
            node.stop()
            production.advance()
            time.sleep(FAULT_SECONDS)
            node.start()
            node.wait_until_serving()
        with production.fault(f"{node.name} is paused"):
            node.process.send_signal(signal.SIGSTOP)
            production.advance()
            time.sleep(FAULT_SECONDS)
            node.process.send_signal(signal.SIGCONT)
            node.wait_until_serving()
    with timed("all serve after all nodes were killed"), production.fault("all nodes are killed"):
        for step in (Node.stop, Node.start, Node.wait_until_serving):
            for node in founders:
                step(node)


def a_lost_node_is_replaced(production: Production) -> None:
    node = production.nodes["n2"]
    with production.fault("n2 is lost"):
        node.lose()
    with timed("its replacement has all data"):
        join(node, "--replace", node.name)
        wait_for_replicas(3)


def it_grows_to_five_replicas(production: Production) -> None:
    with timed("two more nodes have all data"):
        for name in ("n4", "n5"):
            join(production.nodes[name])
        wait_for_replicas(5)


def two_of_five_nodes_are_lost(production: Production) -> None:
    lost = ("n1", "n3")
    with timed("all serve again"), production.fault("n1 and n3 are lost"):
        for name in lost:
            production.nodes[name].stop()
    for name in lost:
        production.nodes[name].lose()
    bulk.audit()
    quorate("replicas", 3, "--no-wait")
    for name in set(lost) & set(quorate("member", "list").split()):
        until(lambda name=name: quorate("member", "remove", name), TIMEOUT, f"{name} stays")
    wait_for_replicas(3)


def a_dropped_table_comes_back(_: Production) -> None:
    until(lambda: quorate("archive", "status"), LONG_TIMEOUT, "the archive is behind")
    ask("drop table if exists pgbench_accounts", "bank", "root")
    event = r"DROP TABLE public\.pgbench_accounts .*last cut before it: (cut:\d+)"
    cut = until(lambda: re.search(event, quorate("archive", "events")), TIMEOUT, "no event")[1]
    place = DATA / "clone"
    shutil.rmtree(place, ignore_errors=True)
    dev = (NEW, "dev", "--from", ARCHIVE, *ARCHIVE_KEY, "--at", cut, "--only", "tables")
    with timed("the table is back"), running("clone", *dev, "--data-dir", place) as clone:
        address = wait_for_line("clone", clone, r"(?i)postgres.*?(127\.0\.0\.1:\d+)")[1]
        source = f"postgresql://root:{PASSWORD}@{address}/bank"
        dump = command("pg_dump", "--table", "pgbench_accounts", source)
        command("psql", "-X1", "-v", "ON_ERROR_STOP=1", BANK, stdin=dump)
    shutil.rmtree(place)
    check_bank()


def a_standby_is_promoted(production: Production) -> None:
    standby, own_archive = production.nodes["standby"], DATA / "standby-archive"
    admin = ("--admin", f"{standby.host}:{PORTS['admin']}")
    if not standby.process:
        own_archive.mkdir(exist_ok=True)
        standby.start(NEW, *founding("standby"), "--standby-of", ARCHIVE,
                      "--archive", own_archive, *ARCHIVE_KEY)
    if not remembered("promoted"):
        with timed("the standby has caught up"):
            until(lambda: standby.check_runs() or command(NEW, "standby", "status", *admin),
                  LONG_TIMEOUT, "the standby does not follow")
    with production.fault("the standby is promoted"):
        if not remembered("promoted"):
            with timed("the promotion"):
                command(NEW, "promote", "--planned", "--timeout", TIMEOUT, *admin, *ARCHIVE_KEY)
            remember("promoted")
        standby.wait_until_serving()
        # As the manual says, clients connect and log in again.
        production.kill_clients()
        for node in production.nodes.values():
            if node is not standby:
                node.lose()
        production.start_clients()
    shutil.rmtree(ARCHIVE, ignore_errors=True)
    bulk.audit()
    check_bank()


def most_data_is_deleted(production: Production) -> None:
    remember("disk", remembered("disk", production.nodes["standby"].usage()["disk"]))
    with timed("the deletions"):
        bulk.delete()
        ask("drop database if exists bank", user="root")


def start_new_cluster(node: Node) -> None:
    """With the same settings, and with each service used once."""
    archive = DATA / "new-archive"
    node.lose()
    shutil.rmtree(archive, ignore_errors=True)
    archive.mkdir()
    node.start(NEW, *founding(node.name), "--archive", archive, *ARCHIVE_KEY)
    node.wait_until_serving()
    access.enable_authentication(node.host)
    ledger.create(node.host)
    for service in ledger.SERVICES.values():
        service(node.host).write(0)


def it_rests(production: Production) -> None:
    async def delete_schedules() -> None:
        async for schedule in await temporal.list_schedules():
            await temporal.get_schedule_handle(schedule.id).delete()

    production.close_shop()
    temporal = ledger.Workflows(PROXY).client
    asyncio.run(delete_schedules())
    both = (production.nodes["standby"], production.nodes["new"])
    start_new_cluster(both[1])
    time.sleep(CLEANUP_SECONDS)
    before = [node.usage() for node in both]
    time.sleep(REST_SECONDS)
    after = [node.usage() for node in both]
    for name, unit, factor in (("cpu", "% of a core", 100), ("written", "kB written a second", 1e-3)):
        aged, new = (factor * (end[name] - start[name]) / REST_SECONDS
                     for start, end in zip(before, after, strict=True))
        figure(f"{aged:.1f} {unit}; a new cluster: {new:.1f} (goal: at most twice that)")
    figure(f"{after[0]['disk'] >> 20} MiB on disk; before the deletions: {remembered('disk') >> 20}; "
           f"a new cluster: {after[1]['disk'] >> 20}")


STAGES = (
    the_last_release_starts,
    it_is_upgraded_and_rolled_back,
    the_upgrade_is_finalized_and_archived,
    a_database_is_imported,
    the_data_outgrows_the_memory,
    an_index_and_a_changefeed_are_added,
    nodes_are_killed_and_paused,
    a_lost_node_is_replaced,
    it_grows_to_five_replicas,
    two_of_five_nodes_are_lost,
    a_dropped_table_comes_back,
    a_standby_is_promoted,
    most_data_is_deleted,
    it_rests,
)
