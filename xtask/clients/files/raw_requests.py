"""Requests that no stock client would send, signed by botocore."""

import hashlib
import http.client
import socket
from dataclasses import dataclass

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from file_cluster import REGION, Key

EMPTY_SHA256 = hashlib.sha256().hexdigest()


@dataclass
class Answer:
    status: int
    headers: dict[str, str]
    body: bytes

    def code(self) -> str:
        return self.body.partition(b"<Code>")[2].partition(b"<")[0].decode()


class RawRequest:
    def __init__(self, address: str, key: Key, method: str, target: str,
                 headers: dict[str, str] | None = None) -> None:
        self.address, self.method, self.target = address, method, target
        headers = {"host": address, "x-amz-content-sha256": "UNSIGNED-PAYLOAD"} | (headers or {})
        self.request = AWSRequest(method, f"http://{address}{target}", headers)
        self.signer = SigV4Auth(Credentials(*key), "s3", REGION)
        self.signer.add_auth(self.request)
        self.signature = self.request.headers["Authorization"].rpartition("=")[2]

    def sign(self, kind: str, *digests: str) -> str:
        """The next signature of a chunked body."""
        scope = self.signer.credential_scope(self.request)
        lines = [f"AWS4-HMAC-SHA256-{kind}", self.request.context["timestamp"], scope]
        text = "\n".join([*lines, self.signature, *digests])
        self.signature = self.signer.signature(text, self.request)
        return str(self.signature)

    def chunk(self, payload: bytes) -> bytes:
        signature = self.sign("PAYLOAD", EMPTY_SHA256, hashlib.sha256(payload).hexdigest())
        line = f"{len(payload):x};chunk-signature={signature}\r\n".encode()
        return line + payload + (b"\r\n" if payload else b"")

    def begin(self, length: int, more: str = "") -> socket.socket:
        """Sends the head. `more` are lines that are not signed."""
        host, port = self.address.split(":")
        connection = socket.create_connection((host, int(port)), timeout=60)
        lines = "".join(f"{name}: {value}\r\n" for name, value in self.request.headers.items())
        head = f"{self.method} {self.target} HTTP/1.1\r\n{lines}{more}"
        connection.sendall(f"{head}content-length: {length}\r\n\r\n".encode())
        return connection

    def send(self, body: bytes = b"", more: str = "") -> Answer:
        with self.begin(len(body), more) as connection:
            connection.sendall(body)
            return self.answer(connection)

    def answer(self, connection: socket.socket) -> Answer:
        response = http.client.HTTPResponse(connection, method=self.method)
        response.begin()
        headers = {name.lower(): value for name, value in response.getheaders()}
        return Answer(response.status, headers, response.read())
