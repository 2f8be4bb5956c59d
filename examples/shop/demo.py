"""Runs the shop on the cluster of `quorate dev`: places orders, audits them, and goes on serving.

run.py starts it with the binary, the cluster's directory, the shop's port, and "once" or "serve".
"""

import asyncio
import signal
import sys
import uuid
from pathlib import Path

import customers
import shop
from audit import Audit
from cluster import PROTOCOLS, Cluster
from run import answers, listeners

ORDERS = 20

GUIDE = """
The shop serves until Ctrl-C. Try:
  curl {url}/orders -H 'Idempotency-Key: first' \\
    -d '{{"customer": "ann", "address": "1 Main Street", "item": "tea", "quantity": 2}}'
  curl {url}/orders/first
  curl {url}/reports"""


async def main(binary: str, directory: str, port: str, mode: str) -> int:
    # Temporal's client does not start without its node, so nodes that are down are left out.
    addresses = {it: list(filter(answers, listeners(Path(directory), it))) for it in PROTOCOLS}
    cluster = Cluster(addresses, binary, Path(directory))
    async with shop.running(cluster, int(port), lambda service, key: None) as running:
        keys = [str(uuid.uuid4()) for _ in range(ORDERS)]
        print(f"the shop runs at {running.url}; {ORDERS} customers order", flush=True)
        for key in keys:
            await asyncio.to_thread(customers.browse, running.url, key, lambda: None)
            await asyncio.to_thread(customers.order, running.url, key, key[:8], lambda: None)
        await running.settle()
        agrees = await Audit(cluster, keys, keys).run()
        if mode == "serve":
            stop = asyncio.Event()
            for number in (signal.SIGINT, signal.SIGTERM):
                asyncio.get_running_loop().add_signal_handler(number, stop.set)
            print(GUIDE.format(url=running.url), flush=True)
            await stop.wait()
    return 0 if agrees else 1


if __name__ == "__main__":
    try:
        sys.exit(asyncio.run(main(*sys.argv[1:])))
    except KeyboardInterrupt:
        sys.exit(130)
