"""Replaces aiokafka's `conftest.py`, which starts Kafka in Docker, with the one server in BROKERS.

Some tests name other hosts and ports, which they do not expect to answer. They are never contacted.
"""

import asyncio
import os
import socket
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from aiokafka import AIOKafkaClient
from aiokafka.protocol.admin import AlterConfigsRequest

BROKERS = os.environ["BROKERS"].split(",")
HOST, PORT = BROKERS[0].split(":")
BROKER_RESOURCE = 4


def refuse_others(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "socket.getaddrinfo" and arguments[0] != HOST:
        raise socket.gaierror(f"{arguments[0]} is no broker")
    if event == "socket.connect" and f"{arguments[1][0]}:{arguments[1][1]}" not in BROKERS:
        raise ConnectionRefusedError(f"{arguments[1]} is no broker")


async def set_default_partitions() -> None:
    """The tests expect two in a topic that they have not created."""
    client = AIOKafkaClient(bootstrap_servers=BROKERS)
    await client.bootstrap()
    change = AlterConfigsRequest([(BROKER_RESOURCE, "", [("num.partitions", "2")])])
    answer = await client.send(client.get_random_node(), change)
    await client.close()
    assert answer.resources[0][0] == 0, answer


def pytest_sessionstart() -> None:
    sys.addaudithook(refuse_others)
    asyncio.run(set_default_partitions())


@pytest.fixture(scope="class")
def setup_test_class(request: pytest.FixtureRequest) -> Iterator[None]:
    tests = request.cls
    assert tests
    tests.hosts, tests.kafka_host, tests.kafka_port = BROKERS, HOST, int(PORT)
    tests.kafka_version = "4.0.0"
    tests.loop = asyncio.new_event_loop()
    asyncio.set_event_loop(tests.loop)
    yield
    tests.loop.close()
    asyncio.set_event_loop(None)
