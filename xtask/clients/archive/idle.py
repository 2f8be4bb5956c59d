"""What a cluster uploads while nothing changes. ARCHIVE_NODES sets the number of its nodes."""

import asyncio
import os
import time

import redis
from all_protocols import BATCH, CLIENTS
from object_stores import Proxy, minio, objects
from report import equal
from scene import TIMEOUT, FullCluster, restored, run, scaled
from service_loads import redis_client, sql_client
from temporalio import workflow
from temporalio.client import Client, WorkflowExecutionStatus
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

HOUR, DAY = 3600, 86_400
HOURLY_BYTES_MAX = 1_000_000
# The services clean up after the last request.
SETTLE_SECONDS = 20


@workflow.defn
class Sleep:
    @workflow.run
    async def run(self):
        await asyncio.sleep(DAY)


async def start_sleeper(node):
    client = await Client.connect(node.at["temporal"])
    async with asyncio.timeout(TIMEOUT), Worker(client, task_queue="sleep", workflows=[Sleep],
                                                 workflow_runner=UnsandboxedWorkflowRunner()):
        sleeper = await client.start_workflow(Sleep.run, id="sleeper", task_queue="sleep")
        async for event in sleeper.fetch_history_events(wait_new_event=True):
            if event.HasField("timer_started_event_attributes"):
                return


async def sleeper_status(node):
    client = await Client.connect(node.at["temporal"])
    return (await client.get_workflow_handle("sleeper").describe()).status


def with_ttls(node):
    """Clients of each kind of Redis database."""
    return [redis_client(node.at), redis.Redis.from_url(f"redis://{node.at['redis']}/8"),
            redis.RedisCluster.from_url(f"redis://{node.at['redis-cluster']}")]


def use_all_services(node):
    for client in CLIENTS:
        client(node, BATCH)
    sql_client(node.at).execute("select quorate.send('records', 'key', 'value')")
    redis_client(node.at).config_set("database-8", "available w=1")
    for client in with_ttls(node):
        client.set("session", "open", ex=DAY)
    node.call("kv/put", key=b"leased", lease=node.call("lease/grant", TTL=DAY)["ID"])
    asyncio.run(start_sleeper(node))


def an_hour_without_changes_uploads_under_1_mb():
    seconds, count = scaled(HOUR, 120), int(os.environ.get("ARCHIVE_NODES", "3"))
    with minio() as archive:
        proxy = Proxy(archive)
        with FullCluster(count, *proxy.archive.options) as cluster:
            use_all_services(cluster.nodes[0])
            cluster.mark("used")
            time.sleep(SETTLE_SECONDS)
            before, sent_before = objects(archive), proxy.bytes["up"]
            time.sleep(seconds)
            sent = proxy.bytes["up"] - sent_before
            new = [size for name, size in objects(archive).items() if name not in before]
            hourly = sent * HOUR // seconds
            print(f"in {seconds} s, {count} nodes stored {sum(new)} bytes in {len(new)} objects, "
                  f"and sent {sent} bytes with headers: {hourly} an hour")
            cluster.admin("archive", "status")
        with restored(archive.source) as copy:
            (node,) = copy.nodes
            ttls = [client.ttl("session") for client in with_ttls(node)]
            assert all(0 < ttl <= DAY - seconds for ttl in ttls), f"the TTLs are {ttls}"
            assert node.call("kv/range", key=b"leased")["kvs"][0]["lease"]
            equal(asyncio.run(sleeper_status(node)), WorkflowExecutionStatus.RUNNING)
    assert 0 < hourly < HOURLY_BYTES_MAX, f"{hourly} bytes an hour"


if __name__ == "__main__":
    run(an_hour_without_changes_uploads_under_1_mb)
