"""The store is away for five minutes: first it hangs, then it refuses, then it hangs again."""

import time

from nodes import until
from object_stores import Proxy, minio
from report import equal
from scene import TIMEOUT, FullCluster, instant, restored, run, scaled
from workload import Workload

OUTAGE_SECONDS = scaled(300, 30)
# An archive that is no older has caught up. A restored cut may be so much older than asked for.
LAG_SECONDS_MAX = 5


def gauge(cluster, name):
    """Its value at each node."""
    return [max(node.metrics(f"quorate_archive_{name}").values()) for node in cluster.nodes]


def is_shown(cluster, began):
    away, ages = time.time() - began, gauge(cluster, "age_seconds")
    assert min(ages) > away - LAG_SECONDS_MAX, f"after {away:.0f} s, the ages are {ages}"
    said = cluster.says(["status"], lambda done: "the archive has a problem" in done.stdout)
    problem = next(line for line in said.splitlines() if "the archive has a problem" in line)
    print(f"after {time.time() - began:.0f} s: {problem}")
    assert max(gauge(cluster, "problems")) > 0, "the metric has no problem"


def writes_go_on_and_the_archive_catches_up():
    with minio() as archive:
        proxy, instants = Proxy(archive), []
        with FullCluster(3, *proxy.archive.options) as cluster, Workload(cluster, pause=2) as load:
            cluster.mark("before")
            began, coordinator = time.time(), cluster.coordinator()
            for fault in (proxy.hang, proxy.refuse, proxy.hang):
                fault()
                instants.append(time.time() + OUTAGE_SECONDS / 6)
                time.sleep(OUTAGE_SECONDS / 3)
                is_shown(cluster, began)
            assert cluster.ask("archive", "status").returncode != 0, "archive status succeeds"
            proxy.serve()
            ended = time.time()
            until(lambda: max(gauge(cluster, "age_seconds")) <= LAG_SECONDS_MAX, TIMEOUT,
                  "the archive is still behind")
            print(f"after {ended - began:.0f} s without the store, the archive caught up in "
                  f"{time.time() - ended:.1f} s")
            cluster.succeeds("archive", "status")
            if cluster.coordinator() is not coordinator:
                print("the leader of group 0 has changed, which loses the waiting cuts")
        slowest = max(at - load.begun[it] for it, at in load.acknowledged.items() if at > began)
        print(f"{len(load.acknowledged)} writes; the slowest took {slowest:.2f} s")
        equal(load.failures, [])
        equal(archive.extent()["gaps"], [])
        for at in instants:
            load.check(restored(archive.at(instant(at))), at - LAG_SECONDS_MAX, at)
        archive.verify()


if __name__ == "__main__":
    run(writes_go_on_and_the_archive_catches_up)
