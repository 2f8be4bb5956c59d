"""The arguments of the rehearsal, and what it stores so that it can resume."""

import contextlib
import json
import os
import pathlib
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

OLD, NEW, DIRECTORY = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3]).resolve()
DATA = DIRECTORY / "data"
SHARE = float(os.environ.get("REHEARSAL_SHARE", "1"))
TIMEOUT, LONG_TIMEOUT = 180, 1800
Entry = dict[str, Any]

journal_lock = threading.Lock()


def scaled(full: int) -> int:
    return max(1, round(full * SHARE))


def record(journal: str, **fields: object) -> None:
    with journal_lock, open(DIRECTORY / f"{journal}.jsonl", "a") as file:
        file.write(json.dumps({"at": time.time(), **fields}) + "\n")


def recorded(journal: str) -> list[Entry]:
    """Another process may just be writing the last line."""
    path = DIRECTORY / f"{journal}.jsonl"
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def remember(name: str, value: object = True) -> None:
    record("state", name=name, value=value)


def remembered(name: str, default: object = None) -> Any:
    return {entry["name"]: entry["value"] for entry in recorded("state")}.get(name, default)


def figure(text: str) -> None:
    print(f"  {text}")
    record("figures", text=text)


@contextlib.contextmanager
def timed(what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    figure(f"{what}: {time.monotonic() - began:.0f} s")
