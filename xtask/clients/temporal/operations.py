"""What operators do with Temporal's command line and SDK: batches, jitter, priority, namespaces, searches.

Usage: operations.py QUORATE TEMPORAL ADDRESS=PID=ADMIN… It turns authentication on, and
kills a leader, which something else has to start again.
"""

import asyncio
import json
import subprocess
import sys
import time
from collections.abc import Callable
from datetime import timedelta

from nodes import Nodes
from report import equal, run
from temporalio import activity, workflow
from temporalio.client import Client
from temporalio.common import Priority, RetryPolicy
from temporalio.exceptions import ApplicationError, ApplicationErrorCategory
from temporalio.service import RPCError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

QUORATE, TEMPORAL = sys.argv[1:3]
NODES = Nodes(sys.argv[3:])
# A local cluster shifts all ports of a node by the same offset.
ETCD = f"127.0.0.1:{int(NODES.addresses[0].split(':')[1]) - 7233 + 2379}"
CALLS: list[int] = []


def attempt(line: str, *words: str) -> subprocess.CompletedProcess[str]:
    command = [TEMPORAL, *line.split(), *words, "--address", NODES.addresses[0], "--tls=false"]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def temporal(line: str, *words: str) -> str:
    done = attempt(line, *words)
    assert done.returncode == 0, f"{line}: {done.stderr}"
    return done.stdout


def until(is_so: Callable[[], object]) -> None:
    give_up = time.monotonic() + 90
    while not is_so():
        assert time.monotonic() < give_up, "it takes too long"
        time.sleep(0.5)


def batch(line: str, kind: str) -> str:
    said = temporal(f"workflow {line} --yes --reason test --query", f"WorkflowType = '{kind}'")
    return said.split()[-1]


def described(job: str) -> dict:
    return json.loads(attempt(f"batch describe -o json --job-id {job}").stdout or "{}")


def completed(job: str) -> int:
    until(lambda: described(job).get("state") == "BATCH_OPERATION_STATE_COMPLETED")
    return int(described(job)["completeOperationCount"])


async def start(kind: str, count: int, namespace: str = "default") -> Client:
    client = await Client.connect(NODES.addresses[0], namespace=namespace)
    await asyncio.gather(*[client.start_workflow(kind, id=f"{kind}-{number}", task_queue="idle")
                           for number in range(count)])
    return client


@activity.defn
async def call(key: int) -> None:
    CALLS.append(key)
    raise ApplicationError("down", category=ApplicationErrorCategory.BENIGN)


@workflow.defn
class Calls:
    @workflow.run
    async def run(self, keys: list[int]) -> None:
        policy = RetryPolicy(initial_interval=timedelta(seconds=1000))
        await asyncio.gather(*[
            workflow.execute_activity(call, key, task_queue="calls", priority=Priority(key),
                                      retry_policy=policy, start_to_close_timeout=timedelta(minutes=1))
            for key in keys])


async def activities_go_by_priority_and_jitter_spreads_their_retries() -> None:
    temporal("operator namespace update -n default --data activityRetryJitter=50%")
    client, keys = await Client.connect(NODES.addresses[0]), [5, 3, 1, 4, 2] * 6
    async with Worker(client, task_queue="q", workflows=[Calls],
                      workflow_runner=UnsandboxedWorkflowRunner()):
        handle = await client.start_workflow(Calls.run, keys, id="calls", task_queue="q")

        async def pending(number: int) -> list:
            while True:
                found = (await handle.describe()).raw_description.pending_activities
                if {one.attempt for one in found} == {number}:
                    return list(found)
                await asyncio.sleep(0.2)

        await pending(1)
        begun = int(time.time())
        async with Worker(client, task_queue="calls", activities=[call], max_concurrent_activities=1):
            due = [one.next_attempt_schedule_time.seconds for one in await pending(2)]
    equal(CALLS, sorted(keys))
    assert begun + 499 <= min(due) < max(due) - 200 < time.time() + 801, due


async def batches_cancel_terminate_delete_and_stop() -> None:
    client = await start("Mistake", 30)
    slow = batch("cancel --rps 0.1", "Mistake")
    temporal(f"batch terminate --reason enough --job-id {slow}")
    equal(described(slow)["state"], "BATCH_OPERATION_STATE_FAILED")
    assert slow in temporal("batch list")
    for line, terminated in [("cancel", 0), ("terminate", 30), ("delete", 0)]:
        equal(completed(batch(line, "Mistake")), 30)
        equal((await client.count_workflows("ExecutionStatus = 'Terminated'")).count, terminated)


async def a_batch_signals_each_workflow_once_although_its_leader_is_killed() -> None:
    client = await start("Order", 200)
    job = batch("signal --name go --rps 20", "Order")
    until(lambda: described(job).get("completeOperationCount"))
    equal(described(job)["state"], "BATCH_OPERATION_STATE_RUNNING")
    NODES.kill_leader()
    equal(completed(job), 200)
    for number in range(200):
        events = (await client.get_workflow_handle(f"Order-{number}").fetch_history()).events
        equal(sum(it.HasField("workflow_execution_signaled_event_attributes") for it in events), 1)


async def a_deleted_namespace_comes_back_empty() -> None:
    temporal("operator namespace create -n team")
    client = await start("Order", 50, "team")
    temporal("operator namespace delete -n team --yes")
    assert "not found" in attempt("workflow list -n team").stderr
    temporal("operator namespace create -n team")
    equal((await client.count_workflows()).count, 0)


def the_legacy_mode_describes_a_queue() -> None:
    temporal("workflow start --type Order --task-queue legacy --workflow-id legacy")
    described = json.loads(temporal("task-queue describe --legacy-mode --task-queue legacy -o json"))
    equal(described["taskQueues"][0]["backlog_count_hint"], 1)
    temporal("task-queue describe --legacy-mode --task-queue legacy")


async def long_deep_and_many_terms_of_a_search_are_answered_or_rejected() -> None:
    client = await Client.connect(NODES.addresses[0])
    await client.start_workflow("Order", id="wide", task_queue="wide", search_attributes={"Wide": [7] * 200_000})
    digits, ids = "1" * (3 << 20), ",".join(f"'w{number}'" for number in range(9000))
    for query, expected in [
        ("(" * 31 + "Wide = 7" + ")" * 31, "1"),
        ("NOT (" * 5000 + "Wide = 7" + ")" * 5000, "nested too deeply"),
        ("(" * (3 << 20), "names, values and signs"),
        (f"WorkflowId IN ({ids}, 'wide')", "1"),
        (f"WorkflowId IN ({','.join([ids] * 40)})", "names, values and signs"),
        (f"Wide = '{digits}'", "one request may"),
        (f"Wide NOT IN ({ids})", "one request may"),
        (f"WorkflowId = '{digits}'", "0"),
    ]:
        try:
            said = str((await client.count_workflows(query, rpc_timeout=timedelta(seconds=30))).count)
        except RPCError as error:
            said = error.message
        assert said.endswith(expected), f"{query:.60}: {said:.200}"
    await client.get_workflow_handle("wide").terminate()


def each_call_needs_its_permission() -> None:
    for line in ["user add root:r", "user add ann:a", "role add app", "user grant-role ann app",
                 "role grant app namespace:default read", "role grant app namespace:team readwrite",
                 "auth enable"]:
        subprocess.run([QUORATE, *line.split(), "--endpoints", ETCD], check=True, capture_output=True)
    terminate = "workflow terminate --yes --reason test --query WorkflowType='Order'"
    for line, needs in [(terminate, "write namespace:default"),
                        ("batch terminate --reason r --job-id j", "write namespace:default"),
                        ("batch list -n other", "read namespace:other"),
                        ("batch describe -n other --job-id j", "read namespace:other"),
                        ("operator namespace delete -n team --yes", "write namespace:*")]:
        said = attempt(f"{line} --api-key ann:a").stderr
        assert needs in said, f"{line}: {said}"
    temporal("batch list --api-key ann:a")
    temporal(f"{terminate} -n team --api-key ann:a")
    temporal("operator namespace delete -n team --yes --api-key root:r")


run([
    activities_go_by_priority_and_jitter_spreads_their_retries,
    batches_cancel_terminate_delete_and_stop,
    a_batch_signals_each_workflow_once_although_its_leader_is_killed,
    a_deleted_namespace_comes_back_empty,
    the_legacy_mode_describes_a_queue,
    long_deep_and_many_terms_of_a_search_are_answered_or_rejected,
    each_call_needs_its_permission,
], seconds=180)
