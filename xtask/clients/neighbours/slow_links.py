"""Relays in front of the peer ports of a cluster, which carry a limited number of bytes a second."""

import contextlib
import multiprocessing
import socket
import threading
import time

from nodes import HOST

BUFFER_BYTES = 32 << 10


class SlowLinks:
    """`speeds[i]` limits each direction of each connection that node i has accepted; 0 does not."""

    def __init__(self, targets):
        self.targets = targets
        self.speeds, self.open = (multiprocessing.Array("q", len(targets)) for _ in range(2))
        self.listeners = [small_buffers(socket.create_server((HOST, 0))) for _ in targets]
        self.addresses = [f"{HOST}:{one.getsockname()[1]}" for one in self.listeners]
        multiprocessing.Process(target=self.serve, daemon=True).start()

    def called_by_all(self):
        """The place of the node whose relay carries all its connections."""
        return max(range(len(self.targets)), key=self.open.__getitem__)

    def serve(self):
        for place in range(len(self.targets)):
            threading.Thread(target=self.accept, args=(place,), daemon=True).start()
        threading.Event().wait()

    def accept(self, place):
        host, port = self.targets[place].split(":")
        while True:
            ends = [self.listeners[place].accept()[0], small_buffers(socket.socket())]
            if ends[1].connect_ex((host, int(port))):
                ends[0].close()
                continue
            for pair in (ends, ends[::-1]):
                threading.Thread(target=self.carry, args=(place, *pair), daemon=True).start()

    def carry(self, place, source, target):
        self.count(place, 1)
        with contextlib.suppress(OSError):
            while data := source.recv(BUFFER_BYTES):
                target.sendall(data)
                if speed := self.speeds[place]:
                    time.sleep(len(data) / speed)
            target.shutdown(socket.SHUT_RDWR)
        self.count(place, -1)

    def count(self, place, change):
        with self.open.get_lock():
            self.open[place] += change


def small_buffers(end):
    end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2 * BUFFER_BYTES)
    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return end
