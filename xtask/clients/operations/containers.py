"""Runs what a manifest would run in containers as processes, each at a loopback address of its own.

The program gets a network and a file of host names of its own, so names and ports stay as the
manifest has them. Two things change: `0.0.0.0` becomes the container's address, and a volume a
directory. That takes root.
"""

import os
import pathlib
import socket
import subprocess
import sys
import threading
from collections.abc import Iterable
from typing import Self

from nodes import Node

ROOT = pathlib.Path(__file__).resolve().parents[3]
ISOLATED = "HAS_OWN_NETWORK"


def isolate() -> None:
    """Restarts this program in a network without other hosts, unless it is there."""
    if ISOLATED not in os.environ:
        os.execvpe("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv],
                   {**os.environ, ISOLATED: "1"})
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def name_hosts(directory: pathlib.Path, names: Iterable[str]) -> dict[str, str]:
    """Gives each name an address, and returns them."""
    assert ISOLATED in os.environ, "it would change the names of the whole machine"
    addresses = {name: f"127.0.1.{number}" for number, name in enumerate(names, 1)}
    lines = [f"{address} {name}\n" for name, address in addresses.items()]
    (directory / "hosts").write_text("".join(["127.0.0.1 localhost\n", *lines]))
    subprocess.run(["mount", "--bind", directory / "hosts", "/etc/hosts"], check=True)
    return addresses


class Container(Node):
    """One process. `at` has the addresses at which its clients reach it."""

    def __init__(self, directory: pathlib.Path, name: str, address: str) -> None:
        self.name, self.address, self.log = name, address, directory / f"{name}.log"
        self.files = directory / name
        self.command: list[str] = []
        self.variables: dict[str, str] = {}
        self.at: dict[str, str] = {}
        self.process = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def mount(self, path: str, source: pathlib.Path | None = None) -> None:
        """Without a source, the volume is new."""
        place = self.files / path.lstrip("/")
        place.parent.mkdir(parents=True, exist_ok=True)
        if source:
            place.symlink_to(source.resolve(strict=True))
        else:
            place.mkdir()

    def start(self) -> None:
        program, *arguments = self.command
        variables = {name: self.moved(value) for name, value in self.variables.items()}
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen([program, *map(self.moved, arguments)], env=variables,
                                            stdout=log, stderr=log)

    def moved(self, setting: str) -> str:
        """The setting with this container's address and files."""
        if setting.startswith("/"):
            return f"{self.files}{setting}"
        return setting.replace("=/", f"={self.files}/").replace("0.0.0.0", self.address)

    def publish(self, mapping: str) -> None:
        """Forwards a port as in `127.0.0.1:19092:9092`, until the program ends."""
        host, outer, inner = mapping.split(":")
        listener = socket.create_server((host, int(outer)))
        threading.Thread(target=forward, args=(listener, (self.address, int(inner))),
                         daemon=True).start()


def forward(listener: socket.socket, to: tuple[str, int]) -> None:
    while True:
        client, _ = listener.accept()
        try:
            server = socket.create_connection(to)
        except OSError:
            client.close()
            continue
        for ends in [(client, server), (server, client)]:
            threading.Thread(target=copy, args=ends, daemon=True).start()


def copy(source: socket.socket, sink: socket.socket) -> None:
    try:
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)
    except OSError:
        sink.close()


def advertised(variables: dict[str, str]) -> dict[str, str]:
    """The addresses that a member tells the clients of its unnamed listeners, by protocol."""
    prefix = "QUORATE_ADVERTISE_"
    return {name.removeprefix(prefix).lower().replace("_", "-"):
            value.split(",")[0].removeprefix("http://")
            for name, value in variables.items() if name.startswith(prefix)}
