"""Visitors watch a film at a node with 1 GiB, while the application works. Needs root.

BINARY DIRECTORY FIRST_PORT
"""

import asyncio
import contextlib
import pathlib
import socket
import sys
import time

import report
from file_cluster import MIB, FileCluster, client, noise, read
from nodes import memory_group
from report import equal

BINARY, DIRECTORY, FIRST_PORT = sys.argv[1:]
VISITORS = 500
FILM = b"".join(noise(8))
# Each visitor takes 32 KiB a second, for longer than a silent client is kept.
SLOW_SECONDS, PIECE_BYTES = 70, 32 << 10
# Then one in so many takes the rest at once, and the others leave.
FINISHING = 10
STALLED_VISITORS = 300


async def watch(number: int, begun: list[float]) -> None:
    loop, (host, port) = asyncio.get_running_loop(), AT.split(":")
    with socket.socket() as visitor:
        # Otherwise this side's kernel would take most of the film.
        visitor.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 10)
        visitor.setblocking(False)
        await loop.sock_connect(visitor, (host, int(port)))
        asked = time.monotonic()
        await loop.sock_sendall(visitor, f"GET /web/film HTTP/1.1\r\nhost: {AT}\r\n\r\n".encode())
        head, _, first = (await loop.sock_recv(visitor, PIECE_BYTES)).partition(b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 200") and FILM.startswith(first), head + first[:300]
        begun.append(time.monotonic() - asked)
        seen = len(first)
        while (is_slow := time.monotonic() < asked + SLOW_SECONDS) or number % FINISHING == 0:
            piece = await loop.sock_recv(visitor, PIECE_BYTES)
            assert piece and piece == FILM[seen:seen + len(piece)], f"it breaks at byte {seen}"
            seen += len(piece)
            if seen == len(FILM):
                return
            await asyncio.sleep(len(piece) / PIECE_BYTES if is_slow else 0)


def work() -> None:
    s3.put_object(Bucket="web", Key="new", Body=FILM[:2 * MIB])
    assert read(s3, "web", "new") == FILM[:2 * MIB]
    equal(s3.list_objects_v2(Bucket="web")["KeyCount"], 2)


async def slow_downloads_fit_into_a_small_node() -> None:
    begun: list[float] = []
    visits = asyncio.gather(*(watch(number, begun) for number in range(VISITORS)))
    while not visits.done():
        await asyncio.to_thread(work)
        await asyncio.wait([visits], timeout=10)
    await visits
    status = pathlib.Path(f"/proc/{cluster.nodes[0].process.pid}/status").read_text()
    most = int(status.partition("VmHWM:")[2].split()[0]) >> 10
    print(f"{len(begun)} downloads began within {max(begun):.1f} s; the node took {most} MiB")


def visitors_leave_room_for_signed_downloads() -> None:
    """More visitors than `clients-mib` has room for ask for the film, and take none of it."""
    with FileCluster(BINARY, DIRECTORY, int(FIRST_PORT) + 10, 1, "--bcrypt-cost=4", "--clients-mib=32") as small:
        at = small.nodes[0].at["s3"]
        signed, (host, port) = client(at, small.guard()), at.split(":")
        signed.create_bucket(Bucket="web")
        signed.put_object(Bucket="web", Key="film", Body=FILM, ACL="public-read")
        with contextlib.ExitStack() as stack:
            visitors = [stack.enter_context(socket.socket()) for _ in range(STALLED_VISITORS)]
            for visitor in visitors:
                visitor.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 10)
                visitor.settimeout(60)
                visitor.connect((host, int(port)))
                visitor.sendall(f"GET /web/film HTTP/1.1\r\nhost: {at}\r\n\r\n".encode())
            equal({visitor.recv(12) for visitor in visitors}, {b"HTTP/1.1 200", b"HTTP/1.1 503"})
            assert read(signed, "web", "film") == FILM


with memory_group("downloads", 1 << 30) as group:
    cluster = FileCluster(BINARY, DIRECTORY, int(FIRST_PORT), 1, "--bcrypt-cost=4")
    cluster.group = group
    with cluster:
        AT = cluster.nodes[0].at["s3"]
        s3 = client(AT, cluster.guard())
        s3.create_bucket(Bucket="web")
        s3.put_object(Bucket="web", Key="film", Body=FILM, ACL="public-read")
        report.run([slow_downloads_fit_into_a_small_node, visitors_leave_room_for_signed_downloads], 600)
