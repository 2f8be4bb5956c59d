"""An S3 store in memory, on loopback. It can be away or full, lose objects, and hold a request."""

import contextlib
import http.server
import re
import threading
import urllib.parse
from collections.abc import Iterator
from typing import Any, Self

from nodes import HOST

LOCATION = "s3://backups/shop"


class Trap:
    """Holds the answers to the requests that match, once these have taken effect."""

    def __init__(self, pattern: str) -> None:
        self.pattern = re.compile(pattern)
        self.is_hit, self.is_released = threading.Event(), threading.Event()


class FaultyStore(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self) -> None:
        super().__init__((HOST, 0), Handler)
        self.endpoint = f"http://{HOST}:{self.server_port}"
        self.objects: dict[str, bytes] = {}
        self.fault: str | None = None
        self.trap: Trap | None = None

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def handle_error(self, *_: Any) -> None:
        """Clients are killed amid their requests."""

    @contextlib.contextmanager
    def being(self, fault: str) -> Iterator[None]:
        """`away` or `full`."""
        self.fault = fault
        try:
            yield
        finally:
            self.fault = None

    @contextlib.contextmanager
    def holding(self, pattern: str) -> Iterator[threading.Event]:
        """The pattern is searched in `METHOD name`. The event is set by the first match."""
        trap = self.trap = Trap(pattern)
        try:
            yield trap.is_hit
        finally:
            self.trap = None
            trap.is_released.set()

    def names(self, part: str) -> set[str]:
        return {name for name in self.objects.copy() if part in name}

    def lose(self, names: set[str]) -> None:
        assert names, "there is no such object"
        for name in names:
            del self.objects[name]


Answer = tuple[int, bytes, dict[str, str]]


def refusal(status: int, code: str) -> Answer:
    return status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>".encode(), {}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    server: FaultyStore

    def log_message(self, *_: Any) -> None:
        pass

    def serve(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        name = urllib.parse.unquote(url.path)[1:].partition("/")[2]
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.server.fault == "away":
            self.close_connection = True
            return
        query = dict(urllib.parse.parse_qsl(url.query))
        status, content, headers = self.on_object(name, body) if name else self.listing(query)
        if (trap := self.server.trap) and trap.pattern.search(f"{self.command} {name}"):
            trap.is_hit.set()
            trap.is_released.wait()
        self.send_response(status)
        headers |= {"ETag": '"0"', "Last-Modified": self.date_time_string(),
                    "Content-Length": str(len(content))}
        for header, value in headers.items():
            self.send_header(header, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else content)

    do_GET = do_HEAD = do_PUT = do_DELETE = serve

    def on_object(self, name: str, body: bytes) -> Answer:
        objects = self.server.objects
        if self.command == "PUT":
            if self.server.fault == "full" and name not in objects:
                return refusal(507, "XMinioStorageFull")
            is_new = objects.setdefault(name, body) is body
            return (200, b"", {}) if is_new else refusal(412, "PreconditionFailed")
        if self.command == "DELETE":
            objects.pop(name, None)
            return 204, b"", {}
        if (content := objects.get(name)) is None:
            return refusal(404, "NoSuchKey")
        if wanted := re.match(r"bytes=(\d+)-(\d+)", self.headers.get("Range", "")):
            first, last = int(wanted[1]), min(int(wanted[2]), len(content) - 1)
            span = {"Content-Range": f"bytes {first}-{last}/{len(content)}"}
            return 206, content[first:last + 1], span
        return 200, content, {}

    def listing(self, query: dict[str, str]) -> Answer:
        prefix, entries = query.get("prefix", ""), set()
        for name, content in self.server.objects.copy().items():
            if not name.startswith(prefix):
                continue
            if "delimiter" in query and (end := name.find("/", len(prefix)) + 1):
                entries.add(f"<CommonPrefixes><Prefix>{name[:end]}</Prefix></CommonPrefixes>")
            else:
                entries.add(f"<Contents><Key>{name}</Key><Size>{len(content)}</Size>"
                            "<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>")
        return 200, f"<ListBucketResult>{''.join(sorted(entries))}</ListBucketResult>".encode(), {}
