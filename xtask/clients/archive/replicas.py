"""Five replicas under a load on all services, and active-active databases that need all nodes."""

import asyncio
import itertools
import json
import threading
import time
import urllib.error
import urllib.request

import redis
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic
from nodes import until
from report import equal
from scene import TIMEOUT, FullCluster, folder, restored, run, scaled
from temporalio.client import Client
from workload import KAFKA, Workload, contents


def database(at, number):
    return redis.Redis.from_url(f"redis://{at['redis']}/{number}", retry=None, socket_timeout=60)


class Workflows:
    def __init__(self, at):
        self.wait = asyncio.new_event_loop().run_until_complete
        self.client = self.wait(Client.connect(at["temporal"]))

    def start(self, key):
        started = self.client.start_workflow("Job", id=key, task_queue="jobs")
        self.wait(asyncio.wait_for(started, 5))

    def ids(self):
        async def listed():
            return [workflow.id async for workflow in self.client.list_workflows()]

        return self.wait(listed())


class AllServices(Workload):
    """Also starts workflows, and writes to a majority of an active-active database."""

    def __init__(self, cluster):
        super().__init__(cluster, pause=0.1)
        database(self.nodes[0].at, 0).config_set("database-8", "available w=3")
        kinds = {"workflow": (Workflows, Workflows.start),
                 "like": (lambda at: database(at, 8), lambda likes, key: likes.sadd("likes", key))}
        writer = (len(self.threads), kinds)
        self.threads.append(threading.Thread(target=self.write, args=writer, daemon=True))
        self.last_success |= dict.fromkeys(kinds, 0)

    def advance(self):
        """A write that was acknowledged just before a fault must not count."""
        super().advance()
        super().advance()

    def audit(self, node):
        found, anomalies = contents(node)
        found |= {("workflow", key) for key in Workflows(node.at).ids()}
        found |= {("like", key.decode()) for key in database(node.at, 8).smembers("likes")}
        equal(anomalies, [])
        equal(set(self.acknowledged) - found, set())


def survives(cluster, nodes):
    def says_so(done):
        return (json.loads(done.stdout)["tolerance"] or {}).get("nodes") == nodes

    cluster.says(("status", "--json"), says_so)


def quorum_check(node):
    try:
        with urllib.request.urlopen(f"http://{node.at['admin']}/readyz/quorum") as answer:
            return answer.read().decode()
    except urllib.error.HTTPError as failure:
        return failure.read().decode()


def set_factor(cluster, load, factor):
    began, failures = time.monotonic(), len(load.failures)
    cluster.admin("replicas", str(factor))
    groups = cluster.groups(cluster.nodes[0])
    equal({len(voters) for group, (_, voters) in groups.items() if int(group) > 1}, {factor})
    load.advance()
    print(f"{len(groups)} groups reached the factor {factor} in {time.monotonic() - began:.0f} s")
    equal(load.failures[failures:], [])
    survives(cluster, factor // 2)


def all_services_survive_each_pair_of_five_nodes():
    with FullCluster(5) as cluster:
        with AllServices(cluster) as load:
            cluster.admin("replicas", "3")
            set_factor(cluster, load, 5)
            for pair in list(itertools.combinations(cluster.nodes, 2))[:scaled(10)]:
                for node in pair:
                    node.kill()
                began = time.monotonic()
                load.advance()
                print(f"without {pair[0].name} and {pair[1].name}, all services wrote twice in "
                      f"{time.monotonic() - began:.1f} s")
                survives(cluster, 0)
                for node in pair:
                    node.start()
                survives(cluster, 2)
            load.advance()
            set_factor(cluster, load, 3)
        load.audit(cluster.nodes[0])
        print(f"all {len(load.acknowledged)} acknowledged writes are there")


def kafka_health_and_backups_agree_with_the_factor():
    def create(name, factor, in_sync=1):
        topic = NewTopic(name, 1, factor, config={"min.insync.replicas": str(in_sync)})
        return str(admin.create_topics([topic])[name].exception() or "")

    def replicas(topic):
        return len(admin.list_topics(topic, TIMEOUT).topics[topic].partitions[0].replicas)

    def is_written(topic):
        errors, producer = [], Producer(settings | {"message.timeout.ms": 20_000})
        producer.produce(topic, "x", on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        return errors[0] is None

    file = folder("backup") / "backup.db"
    with FullCluster(5) as cluster:
        settings = KAFKA | {"bootstrap.servers": cluster.all("kafka")}
        admin, survivor, pair = AdminClient(settings), cluster.nodes[0], cluster.nodes[3:]
        assert "3 or 5, not 4" in cluster.ask("replicas", "4").stderr
        assert "INVALID_REPLICATION_FACTOR" in create("majority", 5)
        equal(create("old", 1), "")
        cluster.admin("replicas", "3")
        equal((replicas("old"), quorum_check(survivor)), (3, "ok\n"))
        groups = cluster.groups(survivor, "topics")
        lost = [group for group, (_, voters) in groups.items() if {"n4", "n5"} < set(voters)]
        for node in pair:
            node.kill()
        named = "no majority in " + ", ".join(f"topics (group {group})" for group in lost) + "\n"
        until(lambda: named in quorum_check(survivor), TIMEOUT, f"it does not say: {named}")
        assert "3 respond" in cluster.ask("replicas", "5").stderr
        for node in pair:
            node.start()
        cluster.succeeds("replicas", "5")
        equal([create("majority", 5, 3), create("four", 5, 4), create("small", 2)], [""] * 3)
        equal([replicas(topic) for topic in ("old", "majority", "small")], [5] * 3)
        assert is_written("four")
        cluster.admin("snapshot", "save", file, "--strict")
        for node in pair:
            node.kill()
        equal([is_written("majority"), is_written("four")], [True, False])
        equal(quorum_check(survivor), "ok\n")
    with restored([file], 5, cluster.first_port) as copy:
        survives(copy, 2)


def all_nodes_are_read_and_written_but_not_in_a_partition():
    def drop_messages(members):
        faults = json.dumps({"drop_to": members, "drop_from": members}).encode()
        url, headers = f"http://{last['admin']}/faults", {"Content-Type": "application/json"}
        urllib.request.urlopen(urllib.request.Request(url, faults, headers)).close()

    def works(at, number, *command):
        try:
            database(at, number).execute_command(*command)
        except redis.ResponseError as error:
            assert str(error).startswith("NOREPLICAS"), error
            return False
        return True

    with FullCluster(3, "--enable-faults") as cluster:
        first, _, last = (node.at for node in cluster.nodes)
        for number, kind in enumerate(["available w=1", "available w=all", "view-of 8 w=all r=all",
                                       "view-of 8 w=all r=quorum"], 8):
            database(first, 0).config_set(f"database-{number}", kind)
        for written, read in [(8, 10), (9, 9), (10, 8), (11, 8)]:
            writer, reader = database(last, written), database(first, read)
            for value in range(200):
                writer.set("key", value)
                equal(int(reader.get("key")), value)
        members = json.loads(cluster.admin("status", "--json"))["members"]
        drop_messages([member["id"] for member in members[:2]])
        of_all = [(9, "incr", "key"), (10, "get", "key"), (11, "set", "key", 1)]
        equal([works(at, *call) for at in (first, last) for call in of_all], [False] * 6)
        assert works(first, 11, "get", "key") and works(last, 8, "set", "key", 2)
        drop_messages([])
        until(lambda: all(works(first, *call) for call in of_all), TIMEOUT, "they still fail")


if __name__ == "__main__":
    run(all_services_survive_each_pair_of_five_nodes,
        kafka_health_and_backups_agree_with_the_factor,
        all_nodes_are_read_and_written_but_not_in_a_partition)
