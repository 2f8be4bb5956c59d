"""MinIO, and a proxy before it that counts bytes, delays them, refuses connections or hangs."""

import contextlib
import os
import queue
import shutil
import socket
import subprocess
import threading
import time

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from nodes import HOST, until
from scene import ACCESS_KEY, FIRST_PORT, MINIO, TIMEOUT, Archive, folder

BUCKET = "backups"
LOCATION = f"s3://{BUCKET}/shop"
MINIO_PORT, PROXY_PORT = FIRST_PORT, FIRST_PORT + 1


def certificates():
    """A folder with a private CA, and with a server's certificate under MinIO's names."""
    place = folder("certificates")
    create = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec",
              "-pkeyopt", "ec_paramgen_curve:P-256"]
    authority = ["-subj", "/CN=ca", "-keyout", "ca.key", "-out", "ca.pem",
                 "-addext", "keyUsage=critical,keyCertSign,cRLSign"]
    server = ["-subj", "/CN=minio", "-keyout", "private.key", "-out", "public.crt",
              "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", f"subjectAltName=IP:{HOST}",
              "-addext", "basicConstraints=CA:FALSE"]
    for options in (authority, server):
        subprocess.run([*create, *options], cwd=place, check=True, capture_output=True)
    return place


@contextlib.contextmanager
def minio(tls=None):
    """Yields an empty archive, with a client of its store in `s3`. `tls` is from `certificates`."""
    place, address = folder("minio"), f"{HOST}:{MINIO_PORT}"
    settings = {"MINIO_ROOT_USER": ACCESS_KEY[0], "MINIO_ROOT_PASSWORD": ACCESS_KEY[1],
                "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CALLHOME_ENABLE": "off",
                "MINIO_SCANNER_SPEED": "slowest", "HOME": str(place), "PATH": os.environ["PATH"]}
    command = [MINIO, "server", "--quiet", "--address", address,
               "--certs-dir", tls or place / "certs", place / "data"]
    archive = Archive(LOCATION, f"{'https' if tls else 'http'}://{address}")
    archive.s3 = boto3.client("s3", endpoint_url=archive.endpoint,
                              verify=tls and str(tls / "ca.pem"),
                              config=Config(retries={"total_max_attempts": 1}))

    def has_bucket():
        assert server.poll() is None, (place / "minio.log").read_text()
        with contextlib.suppress(BotoCoreError, ClientError):
            return archive.s3.create_bucket(Bucket=BUCKET)

    with open(place / "minio.log", "wb") as log:
        server = subprocess.Popen(command, env=settings, stdout=log, stderr=log)
    try:
        until(has_bucket, TIMEOUT, "MinIO does not serve")
        yield archive
    finally:
        server.kill()
        server.wait()
    shutil.rmtree(place / "data")


def objects(archive):
    """The sizes of MinIO's objects, by name."""
    pages = archive.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET)
    return {it["Key"]: it["Size"] for page in pages for it in page.get("Contents", [])}


class Proxy:
    """`archive` is reached through it. Connections that hang never get an answer."""

    def __init__(self, direct):
        self.archive = Archive(direct.location, f"http://{HOST}:{PROXY_PORT}", direct.key)
        self.lock, self.bytes = threading.Lock(), {"up": 0, "down": 0}
        self.listener, self.sockets, self.hangs = None, set(), False
        self.serve()

    def serve(self):
        self.hangs = False
        self.listen()

    def hang(self):
        self.hangs = True
        self.listen()

    def refuse(self):
        for each in [self.listener, *self.sockets]:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        self.listener = None

    def listen(self):
        if not self.listener:
            self.listener = socket.create_server((HOST, PROXY_PORT))
            threading.Thread(target=self.accept, args=[self.listener], daemon=True).start()

    def accept(self, listener):
        with listener, contextlib.suppress(OSError):
            while True:
                near, far = listener.accept()[0], socket.create_connection((HOST, MINIO_PORT))
                lost = threading.Event()
                for way in ((near, far, "up"), (far, near, "down")):
                    self.sockets.add(way[0])
                    way[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=self.copy, args=(*way, lost), daemon=True).start()

    def copy(self, source, sink, direction, lost):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if self.hangs:
                    lost.set()
                if not lost.is_set():
                    sink.sendall(data)
                    with self.lock:
                        self.bytes[direction] += len(data)
        self.sockets.discard(source)
        if direction == "up" or not lost.is_set():
            with contextlib.suppress(OSError):
                sink.shutdown(socket.SHUT_RDWR)


class RemoteProxy(Proxy):
    """Adds a round trip to each request, and limits no bandwidth."""

    def __init__(self, direct: Archive, round_trip_seconds: float) -> None:
        self.delay = round_trip_seconds / 2
        super().__init__(direct)

    def copy(self, source: socket.socket, sink: socket.socket, *_: object) -> None:
        line: queue.SimpleQueue[tuple[float, bytes] | None] = queue.SimpleQueue()

        def deliver() -> None:
            with contextlib.suppress(OSError):
                for due, data in iter(line.get, None):
                    time.sleep(max(0, due - time.monotonic()))
                    sink.sendall(data)
                sink.shutdown(socket.SHUT_RDWR)

        threading.Thread(target=deliver, daemon=True).start()
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                line.put((time.monotonic() + self.delay, data))
        line.put(None)
        self.sockets.discard(source)
