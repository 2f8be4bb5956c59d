"""Backup files of five loaded nodes are of one instant."""

import signal
import subprocess
import time

from bulk_data import checksums, fill_topic
from report import equal
from scene import BINARY, TIMEOUT, FullCluster, folder, quorate, restored, run, scaled
from workload import Workload, records

BACKUPS = 100
SHORT_RELAYS = [("row", "member"), ("row", "key"), ("member", "slot"), ("key", "member")] * 2
# More than the buffers between a node and a paused command hold.
BALLAST_RECORDS, RECORD_BYTES = 120, 500_000


def save_command(node, file):
    return ("snapshot", "save", file, "--strict", "--endpoints", node.at["etcd"])


def backups_of_five_loaded_nodes_have_no_anomaly():
    files, saved, wrong = folder("backups"), [], 0
    with FullCluster(5) as cluster, Workload(cluster, 0, SHORT_RELAYS) as load:
        for number in range(scaled(BACKUPS)):
            if number % 10 == 9:
                load.advance()
            file, began = files / f"{number}.db", time.time()
            quorate(*save_command(cluster.nodes[number % 5], file))
            saved.append((file, began, time.time()))
    print(f"{len(saved)} backups in {saved[-1][2] - saved[0][1]:.0f} s, beside "
          f"{len(load.acknowledged)} writes and {len(load.failures)} failures", *load.failures[:3])
    for file, began, ended in saved:
        try:
            load.check(restored([file]), began, ended)
            file.unlink()
        except AssertionError as anomaly:
            print(f"{file.name}: {anomaly}")
            wrong += 1
    assert not wrong, f"{wrong} of {len(saved)} backups have anomalies"


def a_save_survives_orderly_restarts_of_the_other_nodes():
    file = folder("backups") / "backup.db"
    with FullCluster(5) as cluster, Workload(cluster, pause=0.5) as load:
        first, *others = cluster.nodes
        cluster.admin("topics", "create", "ballast", "--partitions", "6")
        ballast = fill_topic(first, "ballast", BALLAST_RECORDS, RECORD_BYTES)
        began = time.time()
        save = subprocess.Popen([BINARY, *save_command(first, file)], text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        try:
            while save.poll() is None and not written(file.parent):
                time.sleep(0.002)
            save.send_signal(signal.SIGSTOP)
            assert written(file.parent) < BALLAST_RECORDS * RECORD_BYTES / 2, "it paused too late"
            cluster.restart(others)
            save.send_signal(signal.SIGCONT)
            print(save.communicate(timeout=TIMEOUT)[0], end="")
            equal(save.returncode, 0)
        finally:
            save.kill()
    load.check(restored([file]), began)
    with restored([file]) as copy:
        assert checksums(records(copy.nodes[0], "ballast")) == ballast, "the records differ"
    file.unlink()


def written(directory):
    return sum(file.stat().st_size for file in directory.iterdir())


if __name__ == "__main__":
    run(backups_of_five_loaded_nodes_have_no_anomaly,
        a_save_survives_orderly_restarts_of_the_other_nodes)
