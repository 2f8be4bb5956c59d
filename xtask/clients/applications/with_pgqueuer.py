"""PgQueuer: a queue over asyncpg, with triggers and notifications."""

import asyncio
import os
from datetime import timedelta

import asyncpg
from pgqueuer import PgQueuer
from pgqueuer.db import AsyncpgDriver
from pgqueuer.queries import Queries


async def main():
    connection = await asyncpg.connect(host=os.environ["PGHOST"], port=os.environ["PGPORT"])
    queries = Queries(AsyncpgDriver(connection))
    await queries.install()
    await queries.upgrade()
    worker_connection = await asyncpg.connect(host=os.environ["PGHOST"], port=os.environ["PGPORT"])
    worker = PgQueuer(AsyncpgDriver(worker_connection))
    done = []

    @worker.entrypoint("note")
    async def note(job):
        done.append(int(job.payload))

    running = asyncio.create_task(worker.run(dequeue_timeout=timedelta(seconds=1), batch_size=10))
    await queries.enqueue(["note"] * 50, [str(n).encode() for n in range(50)], [0] * 50)
    await asyncio.sleep(1)
    await queries.enqueue("note", b"50", 1)
    for _ in range(150):
        if len(done) >= 51:
            break
        await asyncio.sleep(0.2)
    assert sorted(done) == list(range(51)), sorted(done)
    assert not await queries.queue_size()
    assert sum(line.count for line in await queries.log_statistics(100))
    worker.shutdown.set()
    await running
    await queries.uninstall()
    await queries.install()


asyncio.run(main())
