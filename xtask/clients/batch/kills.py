"""Jobs on three nodes whose workers and members are killed. BINARY DIRECTORY FIRST_PORT [BYTES]"""

import pathlib
import shutil
import subprocess
import sys
import time

import report
import texts
from nodes import PORTS, Cluster, until
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1], pathlib.Path(sys.argv[2]), int(sys.argv[3])
BYTES = int(sys.argv[4]) if len(sys.argv) > 4 else 10**9
USERS = 60_000

GRAPH = r"""
[stage.clicks]
inputs = ["topic:clicks"]
command = "sleep 2; awk -F'\t' '{ print $2 \"\t1click\" }'"
[stage.users]
inputs = ["table:postgres.users"]
command = "sleep 2; cut -f1,2"
[stage.totals]
needs = ["clicks", "users"]
grouped = true
command = "awk -F'\t' '$2 == \"1click\" { n[$1]++; next } { print $2 \"\t\" n[$1] + 0 }'"
output = "table:postgres.totals"
[stage.news]
needs = ["totals"]
output = "topic:news"
"""


class Site(Cluster):
    """Three nodes with a worker each, and the commands of one user."""

    def __init__(self, name):
        super().__init__(BINARY, DIRECTORY / name, FIRST_PORT, 3)
        self.faces, self.processes, self.workers = PORTS, [], []
        self.store, self.said = self.directory / "store", self.directory / "job.log"
        self.store.mkdir(parents=True)

    def __exit__(self, *failure):
        self.kill_clients()
        super().__exit__()
        if not any(failure):
            shutil.rmtree(self.directory)

    def spawn(self, log, *words):
        command = [BINARY, *words, "--temporal", self.all("temporal"), "--endpoints",
                   self.all("etcd"), "--store", self.store]
        with open(log, "ab") as file:
            self.processes.append(subprocess.Popen(command, stdout=file, stderr=file))
        return self.processes[-1]

    def start_workers(self):
        self.workers = [self.spawn(self.directory / "workers.log", "worker", "--slots", "1",
                                   "--machine", node.name, "--scratch", self.directory,
                                   "--allow-anyone", "--allow-root") for node in self.nodes]

    def kill_clients(self):
        for process in self.processes:
            process.kill()
            process.wait()

    def kill_everything(self):
        for node in self.nodes:
            node.process.kill()
        self.kill_clients()
        for node in self.nodes:
            node.kill()

    def finish(self, job):
        assert job.wait(timeout=1200) == 0, self.said.read_text()[-1000:]
        equal(list(self.store.iterdir()), [])

    def sql(self, text):
        url = f"postgres://postgres@{self.nodes[0].at['postgres']}/postgres"
        done = subprocess.run(["psql", "-XAtq", "-v", "ON_ERROR_STOP=1", url, "-c", text],
                              check=False, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def topics(self, *words):
        return self.run("topics", *words, "--endpoints", self.all("etcd"))

    def records(self, topic, *options):
        command = ["kcat", "-C", "-b", self.all("kafka"), "-t", topic, "-e", "-q", "-f", "%k %s\n",
                   *options]
        return subprocess.run(command, check=True, capture_output=True, text=True).stdout


def word_count_equals_the_shells_with_a_worker_and_the_leader_killed():
    with Site("words") as site:
        text, output = site.directory / "text", site.directory / "counts"
        texts.write_words(text, BYTES)
        site.start_workers()
        job = site.spawn(site.said, "mapreduce", "--input", text, "--mapper", texts.MAPPER,
                         "--reducer", "uniq -c", "--output", output,
                         "--split-bytes", str(BYTES // 30))
        until(lambda: len(list(site.store.glob("*/*.run*"))) >= 4, 300, "no maps have ended")
        site.workers[0].kill()
        [(leader, _)] = site.groups(site.nodes[0], "workflows").values()
        next(node for node in site.nodes if node.name == leader).kill()
        assert job.poll() is None, "the job ended before the kills"
        site.finish(job)
        shell = subprocess.run(f"export LC_ALL=C; {texts.MAPPER} < text | sort -T . | uniq -c",
                               shell=True, cwd=site.directory, check=True, capture_output=True,
                               text=True)
        assert texts.counts(texts.parts(output)) == texts.counts(shell.stdout), "the counts differ"


def a_graph_writes_each_row_and_record_once_although_everything_is_killed():
    with Site("graph") as site:
        site.topics("create", "clicks", "--partitions", "3")
        site.topics("create", "news", "--partitions", "2")
        site.sql("create table users (id int primary key, name text)")
        site.sql("create table totals (name text, clicks int)")
        site.sql(f"insert into users select n, 'user' || n from generate_series(1, {USERS}) n")
        site.sql("select quorate.send('clicks', n::text, (n % 500 + 1)::text) "
                 "from generate_series(1, 2000) n")
        until(lambda: len(site.records("clicks").splitlines()) == 2000, 60, "clicks are missing")
        # Compressed batches, and a transaction whose marker is the last offset of a partition.
        subprocess.run(["kcat", "-P", "-b", site.all("kafka"), "-t", "clicks", "-z", "gzip", "-X",
                        "transactional.id=clicks"], input=b"1\n" * 100, check=True,
                       capture_output=True)
        path = site.directory / "job.toml"
        path.write_text(GRAPH)

        def pieces():
            return int(site.sql("select count(*) from quorate_batch_pieces"))

        # While commands run, between the pieces of the table, and between those of the topic.
        moments = [lambda: list(site.store.glob("*/*.run*")), lambda: pieces() >= 1,
                   lambda: site.records("news", "-c", "1")]
        for has_come in moments:
            site.start_workers()
            job = site.spawn(site.said, "batch", "run", path)
            until(has_come, 300, "the job does not get on")
            site.kill_everything()
            # Once a command has seen its job end, the same command starts another one.
            assert job.returncode != 0, "the job ended before the kills"
            site.start()
        site.start_workers()
        site.finish(site.spawn(site.said, "batch", "run", path))
        expected = sorted(f"user{n} {104 if n == 1 else 4 if n <= 500 else 0}"
                          for n in range(1, USERS + 1))
        rows = site.sql("select name || ' ' || clicks from totals").splitlines()
        assert sorted(rows) == expected, f"{len(rows)} rows differ from those expected"
        # The outbox keeps its order, so no record of the job follows this one in its partition.
        site.sql("select quorate.send('news', 'last', 'one')")
        until(lambda: "last one" in site.records("news"), 120, "the outbox does not drain")
        records = sorted(site.records("news").splitlines())
        assert records == ["last one", *expected], f"{len(records)} records differ"


def a_job_is_cancelled_although_the_machine_of_its_output_is_gone():
    with Site("cancel") as site:
        text, begun, go = (site.directory / name for name in ("text", "begun", "go"))
        text.write_text("line\n")
        site.start_workers()
        mapper = f"echo $mapreduce_job_id > {begun}; until test -e {go}; do sleep 0.1; done; cat"
        first, second = (node.name for node in site.nodes[:2])
        job = site.spawn(site.said, "mapreduce", "--input", f"{first}:{text}", "--mapper", mapper,
                         "--output", f"{second}:{site.directory}/out")
        until(lambda: begun.exists() and begun.read_text(), 60, "the mapper does not begin")
        site.workers[1].kill()
        go.touch()
        until(lambda: list(site.store.glob("*/*.lines")), 60, "the mapper does not end")
        time.sleep(2)  # The output's task waits for the dead worker.
        site.run("batch", "cancel", begun.read_text().strip(), "--endpoints", site.all("etcd"))
        equal(job.wait(timeout=60), 1)
        assert not (site.directory / "out").exists()


report.run([word_count_equals_the_shells_with_a_worker_and_the_leader_killed,
            a_graph_writes_each_row_and_record_once_although_everything_is_killed,
            a_job_is_cancelled_although_the_machine_of_its_output_is_gone])
