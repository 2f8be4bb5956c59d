"""What the archive costs etcd's puts. MinIO shares the machine, and the ratios are only printed."""

import json
import statistics
import time

from object_stores import minio
from report import equal
from scene import Archive, FullCluster, run, scaled

PAIRS, SECONDS = scaled(4), scaled(6, 3)


def measure(options):
    with FullCluster(3, *options) as cluster:
        if options:
            cluster.mark("before")
        pids = ",".join(str(node.process.pid) for node in cluster.nodes)
        result = json.loads(cluster.admin("bench", "put", "--json", "--skip-fill", "--pids", pids,
                                          "--duration", str(SECONDS)))
        ended = time.monotonic()
        if options:
            cluster.mark("after")
        state = f"on, complete {time.monotonic() - ended:.1f} s later" if options else "off"
    equal(result["failures"], {})
    figures = {"puts a second": result["per_second"], "p99 in µs": result["latency"]["p99"],
               "puts a CPU second of the nodes": result["per_cpu_second"]}
    print(", ".join(f"{name} {value:.0f}" for name, value in figures.items()), f"(archive {state})")
    return figures


def puts_are_measured_with_and_without_the_archive():
    off, on = [], []
    with minio() as store:
        for pair in range(PAIRS):
            archive = Archive(f"{store.location}-{pair}", store.endpoint, store.key)
            turns = [(off, ()), (on, archive.options)]
            for results, options in reversed(turns) if pair % 2 else turns:
                results.append(measure(options))
    for name in off[0]:
        ratios = [one[name] / other[name] for one, other in zip(on, off, strict=True)]
        print(f"on / off, {name}: median {statistics.median(ratios):.2f}, "
              f"from {min(ratios):.2f} to {max(ratios):.2f}")
    print("the goal for puts a second is over 0.90")


if __name__ == "__main__":
    run(puts_are_measured_with_and_without_the_archive)
