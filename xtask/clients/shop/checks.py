"""Checks of the shop's parts: its set-up, its audit, and consumers whose coordinator freezes.

Usage: checks.py BINARY DIRECTORY FIRST_PORT. Prints `ok <name>` or `FAIL <name>: <why>`.
"""

import multiprocessing
import os
import pathlib
import sys

import audit
import cluster as clients
import psycopg
import shop
import totals
from confluent_kafka import Consumer, ConsumerGroupState, Producer
from confluent_kafka.admin import AdminClient
from nodes import Cluster, until
from report import equal, run

cluster = Cluster(sys.argv[1], sys.argv[2], int(sys.argv[3]), 3)
BROKERS = {"bootstrap.servers": cluster.all("kafka"), "log_level": 2}
TIMEOUT = 60


def single_node(name, port_offset):
    """A node with all protocols of the shop, and the shop's clients for it."""
    directory = pathlib.Path(sys.argv[2], name)
    directory.mkdir()
    node = Cluster(sys.argv[1], directory, int(sys.argv[3]) + port_offset, 1)
    node.faces += ("temporal",)
    addresses = {protocol: [node.all(protocol)] for protocol in clients.PROTOCOLS}
    return node, clients.Cluster(addresses, sys.argv[1], directory)


def the_set_up_retries_after_a_connection_times_out():
    node, of_shop = single_node("set-up", 40)

    def times_out_once(*_):
        of_shop.sql.connect = clients.open_sql
        raise psycopg.errors.ConnectionTimeout("connection timeout expired")

    of_shop.sql.connect = times_out_once
    with node:
        shop.set_up(of_shop)
        equal(len(of_shop.rows("select * from totals")), shop.PARTITIONS)


def the_audit_leaves_no_consumer_group():
    node, of_shop = single_node("audit", 50)
    with node:
        of_shop.quorate("topics", "create", clients.TOPIC)
        producer = Producer(of_shop.kafka)
        producer.produce(clients.TOPIC, b'{"id": "first"}')
        equal(producer.flush(TIMEOUT), 0)
        equal(audit.events(of_shop), {"first": 1})
        admin = AdminClient(of_shop.kafka)
        groups = admin.list_consumer_groups(request_timeout=TIMEOUT).result()
        equal(([group.group_id for group in groups.valid], groups.errors), ([], []))


def member():
    consumer = Consumer(BROKERS | totals.SETTINGS)
    consumer.subscribe([totals.TOPIC])
    return consumer


def has_partitions(consumer):
    consumer.poll(0.1)
    return consumer.assignment()


def join_and_die():
    consumer = member()
    until(lambda: has_partitions(consumer), TIMEOUT, "the first member has no partitions")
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
        at = until(lambda: rebalancing(admin), TIMEOUT, "no rebalance has begun").coordinator
        next(node for node in cluster.nodes if node.at["kafka"] == f"{at.host}:{at.port}").pause()
        until(lambda: has_partitions(consumer), TIMEOUT, "it still waits for the frozen node")


if __name__ == "__main__":
    run([a_consumer_leaves_a_frozen_coordinator, the_set_up_retries_after_a_connection_times_out,
         the_audit_leaves_no_consumer_group])
