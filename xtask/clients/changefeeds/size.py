"""A million rows are captured under pgbench, moves and a kill; then one UPDATE changes them all."""

import concurrent.futures
import contextlib
import subprocess
import threading
import time

import psycopg
from confluent_kafka import Consumer, TopicPartition
from feeds import Replay, await_delivery, await_state, pgbench, progress, query, url
from nodes import until
from report import equal
from scene import SHARE, kill_leader, quorate, run, scaled

SCALE = scaled(10)
ROWS = 100_000 * SCALE
TABLE = "pgbench_accounts"


def keep_writing(address, stop):
    """Returns how many transactions have failed. A killed node ends a run of pgbench early."""
    failed = 0
    while not stop.is_set():
        try:
            failed += pgbench(address, "-N", "-c", "4", "-R", "200", "-T", "5")[1]
        except AssertionError as error:
            print(f"pgbench has ended early: {str(error).splitlines()[0]}", flush=True)
    return failed


def capture(cluster, address):
    def await_share(share):
        until(lambda: progress(address, "f")[1] >= share * ROWS, 600, "the copy stands still")
        # A smaller table can be copied before all faults have happened.
        assert SHARE < 1 or progress(address, "f")[0] == "copying", "the copy has ended"

    started = time.monotonic()
    query(address, f"create changefeed f for table {TABLE}")
    await_share(0.02)
    query(address, f"alter table {TABLE} split at values ({ROWS * 9 // 10})")
    await_share(0.04)
    query(address, f"alter table {TABLE} move before values ({ROWS // 10})")
    await_share(0.06)
    node = kill_leader(cluster, "tables")
    time.sleep(2)
    node.start()
    until(node.is_ready, 120, "the node does not come back")
    await_state(address, "f", "live", 1200)
    print(f"{ROWS} rows were copied in {time.monotonic() - started:.0f} s", flush=True)


def send_delays(cluster, stop):
    """Seconds from each call of `quorate.send` to its record's arrival."""
    consumer = Consumer({"bootstrap.servers": cluster.all("kafka"), "group.id": "probe", "fetch.wait.max.ms": 50,
                         "log_level": 0})
    consumer.assign([TopicPartition("probe", 0, 0)])
    delays = []
    with contextlib.closing(consumer), psycopg.connect(url(cluster), autocommit=True) as session:
        while not stop.wait(0.2):
            sent = time.monotonic()
            session.execute("select quorate.send('probe', null, 'x')")
            assert consumer.poll(120), "a record does not arrive"
            delays.append(time.monotonic() - sent)
    return sorted(delays[1:])


def beside(work, other):
    """Runs `other` until `work` has ended, and returns its result."""
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(other, stop)
        try:
            work()
        finally:
            stop.set()
        return running.result()


def a_million_rows_and_one_update_of_them_all_arrive_whole():
    with quorate(3) as cluster:
        address = url(cluster)
        subprocess.run(["pgbench", "-i", "-I", "dtpg", "-q", "-s", str(SCALE), address], check=True,
                       capture_output=True)
        cluster.run("topics", "create", "probe", "--partitions", "1", "--endpoints", cluster.all("etcd"))
        failed = beside(lambda: capture(cluster, address), lambda stop: keep_writing(address, stop))
        replay = Replay(cluster, "f")
        replay.catch_up(cluster)
        replay.assert_equals(address, TABLE)
        print(f"{replay.counts}; {failed} transactions of pgbench have failed", flush=True)
        equal(replay.counts["r"], ROWS)
        updates, started = replay.counts["u"], time.monotonic()

        def update_all():
            query(address, f"update {TABLE} set abalance = abalance + 1")
            print(f"the UPDATE took {time.monotonic() - started:.0f} s", flush=True)
            first = replay.places[0]
            end = replay.consumer.get_watermark_offsets(first, timeout=30)[1]
            until(lambda: replay.consumer.get_watermark_offsets(first, timeout=30)[1] > end, 900, "nothing arrives")
            await_delivery(cluster)

        delays = beside(update_all, lambda stop: send_delays(cluster, stop))
        print(f"its records arrived after {time.monotonic() - started:.0f} s; {len(delays)} calls of quorate.send "
              f"took {delays[len(delays) // 2]:.2f} s in the median, and {delays[-1]:.2f} s at most", flush=True)
        replay.catch_up(cluster)
        equal(replay.counts["u"] - updates, ROWS)
        replay.assert_equals(address, TABLE)


def pgbench_runs_with_a_feed_in_one_group_and_in_two():
    with quorate(3) as cluster:
        address, rates = url(cluster), {}
        subprocess.run(["pgbench", "-i", "-I", "dtpg", "-q", address], check=True, capture_output=True)
        for groups in (1, 2):
            for has_feed in (False, True):
                if has_feed:
                    query(address, f"create changefeed f{groups} for table {TABLE}")
                    await_state(address, f"f{groups}", "live", 300)
                rates[groups, has_feed], failed = pgbench(address, "-N", "-c", "8", "-T", "10")
                equal(failed, 0)
            query(address, f"drop changefeed f{groups}")
            for table in (TABLE, "pgbench_history") if groups == 1 else ():
                moved = query(address, f"select groupid from quorate_shards where tablename = '{TABLE}'")[0][0]
                query(address, f"alter table {table} move" + ("" if table == TABLE else f" to group {moved}"))
            print(f"{groups} group(s): {rates[groups, False]:.0f} transactions a second, "
                  f"and {rates[groups, True]:.0f} with a feed", flush=True)


run([a_million_rows_and_one_update_of_them_all_arrive_whole, pgbench_runs_with_a_feed_in_one_group_and_in_two])
