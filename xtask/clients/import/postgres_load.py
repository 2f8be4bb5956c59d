"""`pgbench -s 50` moves in under load, with the importer and a leader killed in each phase."""

import re
import signal
import subprocess
import time

from nodes import until
from postgres_servers import Postgres, assert_clean, assert_same, databases, sql
from report import equal
from scene import Importer, kill_leader, mentions, quorate, run, scaled

SCALE = scaled(50)
RATE = max(30, scaled(500))
TABLES = [f"pgbench_{name}" for name in ("accounts", "branches", "tellers", "history")]


def number(url, query):
    """0 if the importer or the cluster is not ready for the question."""
    try:
        return int(sql(url, query) or 0)
    except AssertionError:
        return 0


def fail_over(cluster, importer, progress):
    """The importer must go on without the leader of the tables, and then without its own node."""
    for kill in (lambda: kill_leader(cluster, "tables"), lambda: cluster.nodes[0].kill() or cluster.nodes[0]):
        node, before = kill(), progress()
        importer.wait_for(lambda before=before: progress() > before)
        node.start()
        until(node.is_ready, 120, "the node does not come back")


def pgbench_moves_in_under_load_through_kills_and_the_checksums_agree():
    with Postgres() as server, quorate(3) as cluster:
        old, new = databases(server, cluster)
        subprocess.run(["pgbench", "-i", "-q", "-s", str(SCALE), old], check=True, capture_output=True)
        sql(old, "alter table pgbench_history replica identity full")
        command = ["pgbench", "-n", "-c", "4", "-R", str(RATE), "-T", "100000", old]
        load = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        try:
            started = time.monotonic()
            copied = move_under_load(cluster, old, new, load)
        finally:
            load.kill()
            load.wait()
        history = int(sql(old, "select count(*) from pgbench_history"))
        print(f"scale {SCALE}: copied after {copied - started:.0f} s; {history} transactions at {RATE} a second")
        assert_same(old, new, TABLES)
        sums = [f"(select sum({it[0]}balance) from pgbench_{it})" for it in ("accounts", "branches", "tellers")]
        equal(sql(new, f"select (select sum(delta) from pgbench_history) = all (array[{', '.join(sums)}])"), "t")
        assert_clean(old, new)


def move_under_load(cluster, old, new, load):
    """Returns when the copy was done."""
    def chunks():
        return number(new, "select max(chunks) from quorate_import.tables")

    def applied():
        return number(new, "select transactions from quorate_import.state")

    with Importer("postgres", old, new) as importer:
        importer.wait_for(lambda: chunks() > SCALE // 5)
        assert "following" not in importer.said(), "the copy was over before the kill"
    with Importer("postgres", old, new) as importer:
        importer.wait_for("copying")
        importer.wait_for(lambda: 1 < chunks() <= max(2, SCALE // 5))
        fail_over(cluster, importer, lambda: chunks() + applied())
        importer.wait_for("following", 1800)
        copied = time.monotonic()
        importer.wait_for(lambda: applied() > RATE)
    with Importer("postgres", old, new) as importer:
        fail_over(cluster, importer, applied)
        assert "copying" not in importer.said(), "a finished copy was repeated"
        importer.wait_for(lambda: re.search(r"lag [^;]*\([0-2]\.\d s\)", importer.said()), 1200)
        assert load.poll() is None, "pgbench has ended"
        load.send_signal(signal.SIGTERM)
        load.wait()
        stopped = time.monotonic()
        with Importer("postgres", old, new, "--finish") as finish:
            mentions(finish.end(0, 900), "the checksums agree: 4 tables")
        print(f"writers paused for {time.monotonic() - stopped:.0f} s; the importer took {importer.peak_mib} MiB")
        mentions(importer.end(0), "has ended the import")
    return copied


run([pgbench_moves_in_under_load_through_kills_and_the_checksums_agree])
