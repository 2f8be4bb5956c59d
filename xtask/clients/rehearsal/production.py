"""The nodes with their clients, and what must hold after each stage."""

import contextlib
import pathlib
import subprocess
import sys
import time
from collections.abc import Iterator

import ledger
from access import TIMEOUT_SECONDS, command
from load import SERVICES as SHOP_PARTS
from machines import start_machines
from nodes import until
from scene import DIRECTORY, LONG_TIMEOUT, TIMEOUT, figure, record, recorded

SHOP = [sys.executable, pathlib.Path(__file__).with_name("secure_shop.py"), *sys.argv[1:4]]


class Production:
    def __init__(self, cleanup: contextlib.ExitStack) -> None:
        self.nodes = start_machines(cleanup)
        self.ledger: ledger.Ledger | None = None
        self.shop: subprocess.Popen | None = None
        cleanup.callback(self.kill_clients)

    def start_clients(self) -> None:
        with self.fault("the clients start"):
            self.ledger = ledger.Ledger()
            self.ledger.advance()
            with open(DIRECTORY / "shop.log", "ab") as log:
                self.shop = subprocess.Popen([*SHOP, "load"], stdin=subprocess.PIPE, stderr=log)

    def kill_clients(self) -> None:
        if self.shop:
            self.shop.kill()
            self.shop.wait()
        if self.ledger:
            self.ledger.stop()
        self.shop = self.ledger = None

    def close_shop(self) -> None:
        """Lets the shop finish its orders, stops all clients, and runs its audit."""
        self.shop.stdin.close()
        assert self.shop.wait(LONG_TIMEOUT) == 0, "the shop has failed: see shop.log"
        self.kill_clients()
        for line in command(*SHOP, "audit").splitlines():
            figure(f"shop: {' '.join(line.split()[1:])}")

    def advance(self) -> None:
        """Returns once each service and each part of the shop has worked."""
        now = time.time()
        self.ledger.advance()

        def works() -> bool:
            time.sleep(1)
            assert self.shop.poll() is None, "the shop has ended: see shop.log"
            parts = {it["service"] for it in recorded("shop") if it["ok"] and it["at"] > now}
            return parts >= SHOP_PARTS

        until(works, TIMEOUT, "a part of the shop stands still")

    @contextlib.contextmanager
    def fault(self, name: str) -> Iterator[None]:
        """Clients may see errors until all of them work again."""
        began = time.time()
        try:
            yield
            self.advance()
        finally:
            record("faults", name=name, began=began)

    def check(self, since: float) -> None:
        for node in self.nodes.values():
            node.check_runs()
            assert not node.log.exists() or b"panicked" not in node.log.read_bytes(), node.log
        if self.ledger:
            self.advance()
        figure(f"all {ledger.audit()} acknowledged writes are there once")
        errors = [it for it in recorded("writes") if it["error"]]
        errors += [it for it in recorded("shop") if not it["ok"]]
        # A request that a fault has hit may fail only at its time limit.
        windows = [(it["began"], it["at"] + TIMEOUT_SECONDS) for it in recorded("faults")]
        stray = [it for it in errors if it["at"] > since
                 and not any(start <= it["at"] <= end for start, end in windows)]
        assert not stray, f"{len(stray)} errors without a fault: {stray[:3]}"
