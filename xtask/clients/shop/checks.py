"""The shop's consumers go on if their coordinator freezes while they wait for a rebalance.

Usage: lost_coordinator.py BINARY DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import multiprocessing
import os
import sys

import totals
from confluent_kafka import Consumer, ConsumerGroupState
from confluent_kafka.admin import AdminClient
from nodes import Cluster, until
from report import run

cluster = Cluster(sys.argv[1], sys.argv[2], int(sys.argv[3]), 3)
BROKERS = {"bootstrap.servers": cluster.all("kafka"), "log_level": 2}
PATIENCE = 60


def member():
    consumer = Consumer(BROKERS | totals.SETTINGS)
    consumer.subscribe([totals.TOPIC])
    return consumer


def has_partitions(consumer):
    consumer.poll(0.1)
    return consumer.assignment()


def join_and_die():
    consumer = member()
    until(lambda: has_partitions(consumer), PATIENCE, "the first member has no partitions")
    os._exit(0)


def rebalancing(admin):
    group = admin.describe_consumer_groups([totals.GROUP])[totals.GROUP].result()
    return group.state == ConsumerGroupState.PREPARING_REBALANCING and group


def a_consumer_leaves_a_frozen_coordinator():
    with cluster:
        cluster.run("topics", "create", totals.TOPIC, "--endpoints", cluster.all("etcd"))
        # The next rebalance lasts until the session of this member has ended.
        first = multiprocessing.Process(target=join_and_die)
        first.start()
        first.join()
        assert first.exitcode == 0, "the first member has not joined"
        consumer, admin = member(), AdminClient(BROKERS)
        at = until(lambda: rebalancing(admin), PATIENCE, "no rebalance has begun").coordinator
        next(node for node in cluster.nodes if node.at["kafka"] == f"{at.host}:{at.port}").pause()
        until(lambda: has_partitions(consumer), PATIENCE, "it still waits for the frozen node")


if __name__ == "__main__":
    run([a_consumer_leaves_a_frozen_coordinator])
