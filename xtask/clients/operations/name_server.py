"""A DNS server for an isolated network. It knows only IPv4 addresses (RFC 1035, section 4)."""

import socket
import struct
import threading
from collections.abc import Callable

# Returns the addresses of a name; none if the name does not exist.
Lookup = Callable[[str], list[str]]

HEADER_BYTES = 12
TYPE_A = CLASS_INTERNET = 1
# An authoritative response of a server that offers recursion.
RESPONSE, NO_SUCH_NAME = 0x8580, 3
# A compressed name that points to the question.
SAME_NAME = 0xC000 | HEADER_BYTES


def serve_names(address: str, lookup: Lookup) -> None:
    """Answers on port 53 until the program ends."""
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((address, 53))

    def serve() -> None:
        while True:
            query, client = server.recvfrom(4096)
            server.sendto(response(query, lookup), client)

    threading.Thread(target=serve, daemon=True).start()


def response(query: bytes, lookup: Lookup) -> bytes:
    labels, at = [], HEADER_BYTES
    while length := query[at]:
        labels.append(query[at + 1:at + 1 + length].decode().lower())
        at += 1 + length
    question = query[HEADER_BYTES:at + 5]
    addresses = lookup(".".join(labels))
    flags = RESPONSE if addresses else RESPONSE | NO_SUCH_NAME
    if int.from_bytes(question[-4:-2]) != TYPE_A:
        addresses = []
    record = struct.pack("!HHHIH", SAME_NAME, TYPE_A, CLASS_INTERNET, 1, 4)
    return b"".join([query[:2], struct.pack("!HHHHH", flags, 1, len(addresses), 0, 0), question,
                     *(record + socket.inet_aton(address) for address in addresses)])
