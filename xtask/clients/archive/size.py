"""3 GB are archived and restored, with 1 GiB for each node and each restore. Takes root."""

import contextlib
import pathlib
import re
import subprocess
import time

from bulk_data import BulkData
from nodes import IN_GROUP, Node, memory_group
from object_stores import minio, objects
from report import equal
from scene import BINARY, FullCluster, run, scaled

LIMIT_BYTES = 1 << 30
HALF_BYTES = scaled(1500, 20) * 1_000_000
UPLOAD_SECONDS_MAX = 1200


class LimitedNode(Node):
    """It has a control group of its own."""

    def __init__(self, cluster, number, group):
        super().__init__(cluster, number)
        self.group = group

    def launch(self, *order):
        self.cluster.group = self.group
        super().launch(*order)


def limited_cluster(groups):
    cluster = FullCluster(0)
    cluster.nodes = [LimitedNode(cluster, *numbered) for numbered in enumerate(groups, 1)]
    return cluster


def peak_mib(process):
    """Zero once it has ended."""
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
    return sum(int(kib) >> 10 for kib in re.findall(r"VmHWM:\s*(\d+) kB", status))


def tell(what, size, began, peaks):
    seconds = time.monotonic() - began
    print(f"{what}: {size / 1e6:.0f} MB in {seconds:.1f} s, {size / 1e6 / seconds:.0f} MB/s; "
          f"peak memory {', '.join(map(str, peaks))} MiB")
    assert max(peaks) < LIMIT_BYTES >> 20, "that is too much memory"


@contextlib.contextmanager
def measured(what, size, cluster):
    began = time.monotonic()
    try:
        yield
    finally:
        for node in cluster.nodes:
            node.check_runs()
    tell(what, size, began, [peak_mib(node.process) for node in cluster.nodes])


def restore(node, source):
    command = [*IN_GROUP, node.group / "cgroup.procs", BINARY,
               *node.cluster.restore_command(node, source)]
    began, peak = time.monotonic(), 0
    with subprocess.Popen(command, stdout=subprocess.DEVNULL) as process:
        while process.poll() is None:
            peak = max(peak, peak_mib(process))
            time.sleep(0.05)
    equal(process.returncode, 0)
    tell(f"restore of {node.name}", 2 * HALF_BYTES, began, [peak])


def gigabytes_are_archived_and_restored_within_1_gib():
    with minio() as archive, contextlib.ExitStack() as stack:
        groups = [stack.enter_context(memory_group(f"n{n}", LIMIT_BYTES)) for n in (1, 2, 3)]
        with limited_cluster(groups) as cluster:
            data = BulkData(cluster)
            with measured("writes without the archive", HALF_BYTES, cluster):
                data.add(HALF_BYTES)
            with measured("rolling restart and first upload", HALF_BYTES, cluster):
                cluster.options = archive.options
                cluster.restart(cluster.nodes)
                cluster.mark("half", UPLOAD_SECONDS_MAX)
            with measured("writes until they are archived", HALF_BYTES, cluster):
                data.add(HALF_BYTES)
                mark = cluster.mark("all", UPLOAD_SECONDS_MAX)
        stored = objects(archive)
        bases = sum(size for name, size in stored.items() if "/base/" in name)
        print(f"the archive has {sum(stored.values()) / 1e6:.0f} MB in {len(stored)} objects, "
              f"{bases / 1e6:.0f} MB of it in bases, and {len(archive.extent()['gaps'])} gaps")
        copy = limited_cluster(groups)
        for node in copy.nodes:
            restore(node, archive.at(mark))
        with copy, measured("comparison", 2 * HALF_BYTES, copy):
            data.compare(copy.nodes[1])
    assert bases > HALF_BYTES / 2, "the restore has hardly used bases"


if __name__ == "__main__":
    run(gigabytes_are_archived_and_restored_within_1_gib)
