"""Clients without a password, one for each port.

Each returns whether it was served. It raises `OSError` if the port did not answer.
"""

import asyncio
import http.client
import pathlib
import socket
import ssl
import struct
import threading
import time
from collections.abc import Callable
from datetime import timedelta

from temporalio.api.workflowservice.v1 import DescribeNamespaceRequest
from temporalio.client import Client, TLSConfig
from temporalio.service import RPCError, RPCStatusCode

TIMEOUT = 30
# How often each client must have been refused.
REFUSALS = 3
POSTGRES_PORT = 5432


def secure(authority: str, host: str, port: int) -> ssl.SSLSocket:
    """With the checks that Python makes from 3.13 on."""
    plain = socket.create_connection((host, port), TIMEOUT)
    if port == POSTGRES_PORT:
        plain.sendall(struct.pack("!II", 8, 80877103))
        plain.recv(1)
    context = ssl.create_default_context(cafile=authority)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context.wrap_socket(plain, server_hostname=host)


def exchange(authority: str, host: str, port: int, request: bytes) -> bytes:
    with secure(authority, host, port) as connection:
        connection.sendall(request)
        return connection.recv(4096)


def over_http(port: int, method: str, path: str, body: str = "") -> Callable[[str, str], bool]:
    def ask(authority: str, host: str) -> bool:
        connection = http.client.HTTPConnection(host, port)
        with secure(authority, host, port) as connection.sock:
            connection.request(method, path, body)
            return connection.getresponse().status == 200

    return ask


def over_resp(port: int) -> Callable[[str, str], bool]:
    return lambda *place: not exchange(*place, port, b"info server\r\n").startswith(b"-NOAUTH")


def postgres(authority: str, host: str) -> bool:
    startup = struct.pack("!I", 3 << 16) + b"user\0postgres\0database\0postgres\0\0"
    answer = exchange(authority, host, POSTGRES_PORT, struct.pack("!I", 4 + len(startup)) + startup)
    return b"SCRAM-SHA-256" not in answer


def kafka(authority: str, host: str) -> bool:
    metadata = struct.pack("!hhihi", 3, 1, 7, 0, -1)
    return exchange(authority, host, 9092, struct.pack("!I", len(metadata)) + metadata) != b""


def temporal(authority: str, host: str) -> bool:
    async def ask() -> None:
        tls = TLSConfig(server_root_ca_cert=pathlib.Path(authority).read_bytes())
        client = await Client.connect(f"{host}:7233", tls=tls, lazy=True)
        await client.workflow_service.describe_namespace(
            DescribeNamespaceRequest(namespace="default"), timeout=timedelta(seconds=TIMEOUT))

    secure(authority, host, 7233).close()
    try:
        asyncio.run(ask())
    except RPCError as error:
        return error.status not in (RPCStatusCode.UNAUTHENTICATED, RPCStatusCode.PERMISSION_DENIED)
    except RuntimeError as error:
        # The SDK's own first call was refused.
        return "Unauthenticated" not in str(error)
    return True


STRANGERS: dict[int, Callable[[str, str], bool]] = {
    2379: over_http(2379, "POST", "/v3/kv/range", '{"key": "YQ==", "serializable": true}'),
    2385: over_http(2385, "GET", "/api/session"),
    POSTGRES_PORT: postgres,
    6379: over_resp(6379),
    7000: over_resp(7000),
    7233: temporal,
    9000: over_http(9000, "GET", "/"),
    9092: kafka,
    26379: over_resp(26379),
}


class Polling:
    """Tries every port of these hosts from now on, until each has refused a few times."""

    def __init__(self, authority: str, hosts: list[str]) -> None:
        self.answers: dict[tuple[str, int], list[bool]] = {
            (host, port): [] for host in hosts for port in STRANGERS}
        self.threads = [threading.Thread(target=self.poll, args=(authority, *place), daemon=True)
                        for place in self.answers]
        for thread in self.threads:
            thread.start()

    def poll(self, authority: str, host: str, port: int) -> None:
        while len(self.answers[host, port]) < REFUSALS:
            try:
                self.answers[host, port].append(STRANGERS[port](authority, host))
            except OSError:
                time.sleep(0.02)

    def check(self) -> None:
        give_up = time.monotonic() + 120
        for thread in self.threads:
            thread.join(max(0, give_up - time.monotonic()))
        wrong = {place: it for place, it in self.answers.items() if it != [False] * REFUSALS}
        assert not wrong, f"served (True), or too few answers: {wrong}"
