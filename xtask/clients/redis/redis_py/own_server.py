"""A plugin for pytest that keeps redis-py's tests at the server in REDIS_ADDRESS.

Many of them connect to Redis' usual port, and some to other hosts. The usual port leads to the server.
The ports in OTHER_PORTS and the tests' own listeners are reachable, and nothing else is.
"""

import errno
import os
import socket
import weakref
from typing import Any

USUAL_PORT = 6379
HOST, PORT = os.environ["REDIS_ADDRESS"].split(":")
PORTS = {int(port) for port in [PORT, *os.environ["OTHER_PORTS"].split()]}
LOCAL = {"localhost", "127.0.0.1", "::1", "0.0.0.0", "", None}

listeners: weakref.WeakSet[socket.socket] = weakref.WeakSet()
plain_connect, plain_listen = socket.socket.connect, socket.socket.listen
plain_lookup = socket.getaddrinfo


def listen(self: socket.socket, *backlog: int) -> None:
    plain_listen(self, *backlog)
    listeners.add(self)


def connect(self: socket.socket, address: Any) -> None:
    own = [listener.getsockname() for listener in listeners if listener.fileno() >= 0]
    if self.family == socket.AF_INET and address[0] in LOCAL:
        port = int(PORT) if address[1] == USUAL_PORT else address[1]
        if port in PORTS or any(name[1] == port for name in own):
            return plain_connect(self, (HOST, port))
    elif address in own:
        return plain_connect(self, address)
    raise ConnectionRefusedError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED))


def lookup(host: Any, *arguments: Any, **options: Any) -> Any:
    if host not in LOCAL:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
    return plain_lookup(host, *arguments, **options)


for name, guarded in [("listen", listen), ("connect", connect)]:
    setattr(socket.socket, name, guarded)
socket.getaddrinfo = lookup
