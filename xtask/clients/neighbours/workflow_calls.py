"""Every call of workflows comes with its largest inputs, and another client must hardly notice.

Usage: workflow_calls.py QUORATE DIRECTORY FIRST_PORT [NAME...]. Prints `ok <name>` or
`FAIL <name>: <why>`. Names choose some of the checks.

The node may take 2 GiB of memory. Each call is sent as a valid request, and then with one field
after the other filled up to the limit of a message: with one long text, or with countless empty
elements. Further checks read and change the largest state that the limits allow. Meanwhile another
client starts, signals and describes workflows, and its longest wait is measured.
"""

import contextlib
import functools
import itertools
import pathlib
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from checks import LIMIT_BYTES
from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message
from nodes import HOST, Cluster, Node, memory_group, until
from report import run
from temporalio.api import operatorservice, workflowservice

# The table of all calls that are served.
SERVED = pathlib.Path(__file__).parents[3] / "crates/services/temporal/face/src/calls.rs"
MESSAGE_BYTES = 4 << 20
LONGEST_SECONDS = 2.0
# How deep within a request fields are filled.
DEPTH = 4
# Calls that wait for a worker or a task are left after this time.
WAITING = {"PollActivityTaskQueue", "PollWorkflowTaskQueue", "PollWorkflowExecutionUpdate",
           "QueryWorkflow", "UpdateWorkflowExecution", "ExecuteMultiOperation"}
WAIT_SECONDS, CALL_SECONDS = 2.0, 120.0
# Quorate's own calls. They name a namespace and a queue, as the first two fields of this type do.
OWN, OWN_TYPE = {"DescribeQueue", "LimitQueue", "List"}, workflowservice.v1.DescribeScheduleRequest
# None of these is an answer to a request that is merely too large.
BROKEN = {grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN, grpc.StatusCode.UNIMPLEMENTED,
          grpc.StatusCode.UNAVAILABLE}
# The responses to requests with certain fields, whatever their size.
UNSUPPORTED = {"completion callbacks are not supported",
               "a batch operation can only terminate, cancel, signal or delete workflows"}
HOUR = {"seconds": 3600}

Fields = dict[str, Any]
numbers = itertools.count()


class Client:
    """One connection."""

    def __init__(self, address: str, *options: tuple[str, int]) -> None:
        self.address = address
        own = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1),
               ("grpc.enable_http_proxy", 0)]
        self.channel = grpc.insecure_channel(address, [*own, *options])

    def send(self, name: str, request: bytes, seconds: float = CALL_SECONDS) -> bytes:
        return self.channel.unary_unary(path(name))(request, timeout=seconds)

    def call(self, name: str, /, **fields: Any) -> Any:
        answer = self.send(name, request(name, fields).SerializeToString())
        return None if name in OWN else getattr(service(name), f"{name}Response").FromString(answer)

    def outcome(self, name: str, request: bytes) -> grpc.StatusCode:
        """The call may be refused, but for a reason."""
        try:
            self.send(name, request, WAIT_SECONDS if name in WAITING else CALL_SECONDS)
        except grpc.RpcError as error:
            is_broken = error.code() in BROKEN and error.details() not in UNSUPPORTED
            assert not is_broken, f"{name}: {error.code()}: {error.details()[:200]}"
            return error.code()
        return grpc.StatusCode.OK


def service(name: str) -> Any:
    is_operator = hasattr(operatorservice.v1, f"{name}Request")
    return operatorservice.v1 if is_operator else workflowservice.v1


def path(name: str) -> str:
    if name in OWN:
        return f"/quorate.Workflows/{name}"
    kind = "Operator" if service(name) is operatorservice.v1 else "Workflow"
    return f"/temporal.api.{kind.lower()}service.v1.{kind}Service/{name}"


def request(name: str, fields: Fields) -> Message:
    kind = OWN_TYPE if name in OWN else getattr(service(name), f"{name}Request")
    has_namespace = "namespace" in kind.DESCRIPTOR.fields_by_name
    return kind(**({"namespace": "default"} if has_namespace else {}) | fields)


def payloads(size: int) -> Fields:
    return {"payloads": [{"data": b"x" * size}]}


def activity(name: str, **more: Any) -> Fields:
    step = {"activity_id": name, "activity_type": {"name": "Step"}, "start_to_close_timeout": HOUR}
    return {"schedule_activity_task_command_attributes": step | more}


class Scene:
    """What a valid request names. Each part is made when a request first needs it."""

    def __init__(self, client: Client) -> None:
        self.client, self.name = client, f"scene-{next(numbers)}"
        self.queue = {"name": self.name}
        self.start = {"workflow_id": self.name, "workflow_type": {"name": "Order"},
                      "task_queue": self.queue, "workflow_task_timeout": {"seconds": 120}}
        self.schedule = {"spec": {"interval": [{"interval": HOUR}]},
                         "action": {"start_workflow": self.start}, "state": {"paused": True}}

    @functools.cached_property
    def task(self) -> bytes:
        started = self.client.call("StartWorkflowExecution", **self.start,
                                   request_eager_execution=True)
        return started.eager_workflow_task.task_token

    def complete(self, *commands: Fields) -> Any:
        return self.client.call("RespondWorkflowTaskCompleted", task_token=self.task,
                                commands=commands)

    @functools.cached_property
    def attempt(self) -> bytes:
        completed = self.complete(activity("1", request_eager_execution=True))
        return completed.activity_tasks[0].task_token

    @property
    def execution(self) -> Fields:
        assert self.attempt
        return {"workflow_id": self.name}

    @property
    def by_id(self) -> Fields:
        return self.execution | {"activity_id": "1"}

    @property
    def update(self) -> Fields:
        return {"namespace": "default", "workflow_execution": self.execution,
                "request": {"meta": {"update_id": "u"}, "input": {"name": "add"}},
                "wait_policy": {"lifecycle_stage": 1}}

    @property
    def batch(self) -> Fields:
        return {"job_id": self.name, "reason": "check", "signal_operation": {"signal": "go"},
                "visibility_query": f"WorkflowId = '{self.execution['workflow_id']}'"}

    def batched(self) -> Fields:
        self.client.call("StartBatchOperation", **self.batch)
        return {"job_id": self.name}

    def updated(self) -> Fields:
        self.client.call("UpdateWorkflowExecution", **self.update)
        return {"workflow_execution": self.execution, "update_id": "u"}

    def question(self) -> bytes:
        asked = request("QueryWorkflow", {"execution": self.execution, "query": {}})
        ask = self.client.channel.unary_unary(path("QueryWorkflow"))
        self.caller = ask.future(asked.SerializeToString(), timeout=CALL_SECONDS)
        return self.client.call("PollWorkflowTaskQueue", task_queue=self.queue).task_token

    def queued(self) -> Fields:
        """A queue with a task of each kind."""
        self.complete(activity("1"))
        self.client.call("SignalWorkflowExecution", workflow_execution={"workflow_id": self.name},
                         signal_name="go")
        return {"task_queue": self.queue}

    def scheduled(self) -> Fields:
        self.client.call("CreateSchedule", schedule_id=self.name, schedule=self.schedule)
        return {"schedule_id": self.name}

    def deployed(self) -> Fields:
        options = {"deployment_name": self.name, "build_id": "1", "worker_versioning_mode": 2}
        poll = request("PollActivityTaskQueue",
                       {"task_queue": self.queue, "deployment_options": options})
        with contextlib.suppress(grpc.RpcError):
            self.client.channel.unary_unary(path("PollActivityTaskQueue"))(
                poll.SerializeToString(), timeout=0.3)
        return {"deployment_name": self.name}

    def heard(self) -> Fields:
        worker = {"worker_instance_key": self.name}
        self.client.call("RecordWorkerHeartbeat", worker_heartbeat=[worker])
        return worker

    def registered(self) -> Fields:
        self.client.call("RegisterNamespace", namespace=self.name,
                         workflow_execution_retention_period=HOUR)
        return {"namespace": self.name}


# A valid request for each call.
REQUESTS: dict[str, Callable[[Scene], Fields]] = {
    "AddSearchAttributes": lambda s: s.registered(),
    "CountSchedules": lambda s: {},
    "CountWorkflowExecutions": lambda s: {},
    "CreateSchedule": lambda s: {"schedule_id": s.name, "schedule": s.schedule},
    "DeleteNamespace": lambda s: s.registered(),
    "DeleteSchedule": lambda s: s.scheduled(),
    "DeleteWorkflowExecution": lambda s: {"workflow_execution": s.execution},
    "DescribeBatchOperation": lambda s: s.batched(),
    "DescribeNamespace": lambda s: {},
    "DescribeQueue": lambda s: {"schedule_id": s.name},
    "DescribeSchedule": lambda s: s.scheduled(),
    "DescribeTaskQueue": lambda s: s.queued() | {"api_mode": 1},
    "DescribeWorker": lambda s: s.heard(),
    "DescribeWorkerDeployment": lambda s: s.deployed(),
    "DescribeWorkerDeploymentVersion":
        lambda s: {"deployment_version": s.deployed() | {"build_id": "1"}},
    "DescribeWorkflowExecution": lambda s: {"execution": s.execution},
    "ExecuteMultiOperation": lambda s: {"operations": [
        {"start_workflow": s.start | {"workflow_id_conflict_policy": 2}},
        {"update_workflow": s.update}]},
    "GetClusterInfo": lambda s: {},
    "GetSystemInfo": lambda s: {},
    "GetWorkflowExecutionHistory": lambda s: {"execution": s.execution},
    "GetWorkflowExecutionHistoryReverse": lambda s: {"execution": s.execution},
    "LimitQueue": lambda s: {"schedule_id": s.name},
    "List": lambda s: {},
    "ListBatchOperations": lambda s: {},
    "ListNamespaces": lambda s: {},
    "ListScheduleMatchingTimes": lambda s: s.scheduled() | {"end_time": {"seconds": 1 << 35}},
    "ListSchedules": lambda s: {},
    "ListSearchAttributes": lambda s: {},
    "ListWorkerDeployments": lambda s: {},
    "ListWorkers": lambda s: {},
    "ListWorkflowExecutions": lambda s: {},
    "PatchSchedule": lambda s: s.scheduled(),
    "PauseActivity": lambda s: {"execution": s.execution, "id": "1"},
    "PollActivityTaskQueue": lambda s: s.queued(),
    "PollWorkflowExecutionUpdate": lambda s: {"update_ref": s.updated()},
    "PollWorkflowTaskQueue": lambda s: s.queued(),
    "QueryWorkflow": lambda s: {"execution": s.execution, "query": {"query_type": "q"}},
    "RecordActivityTaskHeartbeat": lambda s: {"task_token": s.attempt},
    "RecordActivityTaskHeartbeatById": lambda s: s.by_id,
    "RecordWorkerHeartbeat": lambda s: {},
    "RegisterNamespace":
        lambda s: {"namespace": s.name, "workflow_execution_retention_period": HOUR},
    "RemoveSearchAttributes": lambda s: s.registered(),
    "RequestCancelWorkflowExecution": lambda s: {"workflow_execution": s.execution},
    "ResetActivity": lambda s: {"execution": s.execution, "id": "1"},
    "ResetStickyTaskQueue": lambda s: {"execution": s.execution},
    "ResetWorkflowExecution":
        lambda s: {"workflow_execution": s.execution, "workflow_task_finish_event_id": 4},
    "RespondActivityTaskCanceled": lambda s: {"task_token": s.attempt},
    "RespondActivityTaskCanceledById": lambda s: s.by_id,
    "RespondActivityTaskCompleted": lambda s: {"task_token": s.attempt},
    "RespondActivityTaskCompletedById": lambda s: s.by_id,
    "RespondActivityTaskFailed": lambda s: {"task_token": s.attempt},
    "RespondActivityTaskFailedById": lambda s: s.by_id,
    "RespondQueryTaskCompleted": lambda s: {"task_token": s.question(), "completed_type": 1},
    "RespondWorkflowTaskCompleted": lambda s: {"task_token": s.task},
    "RespondWorkflowTaskFailed": lambda s: {"task_token": s.task},
    "SetWorkerDeploymentCurrentVersion": lambda s: s.deployed() | {"build_id": "1"},
    "SetWorkerDeploymentManager": lambda s: s.deployed() | {"manager_identity": "m"},
    "SetWorkerDeploymentRampingVersion": lambda s: s.deployed() | {"build_id": "1"},
    "ShutdownWorker": lambda s: {"sticky_task_queue": s.name},
    "SignalWithStartWorkflowExecution": lambda s: s.start | {"signal_name": "go"},
    "SignalWorkflowExecution": lambda s: {"workflow_execution": s.execution, "signal_name": "go"},
    "StartBatchOperation": lambda s: s.batch,
    "StartWorkflowExecution": lambda s: s.start,
    "StopBatchOperation": lambda s: s.batched() | {"reason": "check"},
    "TerminateWorkflowExecution": lambda s: {"workflow_execution": s.execution},
    "UnpauseActivity": lambda s: {"execution": s.execution, "id": "1"},
    "UpdateActivityOptions": lambda s: {"execution": s.execution, "id": "1"},
    "UpdateNamespace": lambda s: s.registered(),
    "UpdateSchedule": lambda s: s.scheduled() | {"schedule": s.schedule},
    "UpdateWorkflowExecution": lambda s: s.update,
    "UpdateWorkflowExecutionOptions": lambda s: {
        "workflow_execution": s.execution, "update_mask": {"paths": ["versioning_override"]}},
}


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, content: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(content)) + content


def fillings(kind: Descriptor, seen: set[str], depth: int) -> Iterator[Callable[[int], bytes]]:
    """For each field that can grow, what fills it with so many bytes. A reader merges that into
    the request before it. A type that the request has several times is filled at one place."""
    for one in kind.fields:
        is_text = one.type in (FieldDescriptor.TYPE_STRING, FieldDescriptor.TYPE_BYTES)
        if one.message_type and one.message_type.GetOptions().map_entry:
            yield lambda size, n=one.number: b"".join(
                field(n, field(1, b"%06x" % key)) for key in range(size // 11))
        elif one.is_repeated and (is_text or one.message_type):
            yield lambda size, n=one.number: field(n, b"") * (size // len(field(n, b"")))
        elif one.is_repeated:
            yield lambda size, n=one.number: field(n, b"\1" * size)
        elif is_text and (depth == DEPTH or one.name in ("data", "message", "name")):
            yield lambda size, n=one.number: field(n, b"x" * size)
        if one.message_type and depth > 1 and one.message_type.full_name not in seen:
            seen.add(one.message_type.full_name)
            for inner in fillings(one.message_type, seen, depth - 1):
                yield lambda size, n=one.number, inner=inner: field(n, inner(size))


def largest_requests(name: str, client: Client) -> None:
    valid = request(name, REQUESTS[name](Scene(client)))
    code = client.outcome(name, valid.SerializeToString())
    waits = name == "QueryWorkflow" and code == grpc.StatusCode.DEADLINE_EXCEEDED
    assert code == grpc.StatusCode.OK or waits, f"the valid request gets {code}"
    unknown = [lambda size: field(999, b"x" * size)]
    for fill in [*unknown, *fillings(valid.DESCRIPTOR, set(), DEPTH)]:
        scene = Scene(client)
        begin = request(name, REQUESTS[name](scene)).SerializeToString()
        client.outcome(name, begin + fill(MESSAGE_BYTES - len(begin) - 64))
        # What the call has stored is read again.
        for read in ("GetWorkflowExecutionHistory", "DescribeWorkflowExecution"):
            asked = request(read, {"execution": {"workflow_id": scene.name}})
            client.outcome(read, asked.SerializeToString())


def at_once(client: Client, count: int, name: str, fields: Fields) -> None:
    asked = request(name, fields).SerializeToString()
    with ThreadPoolExecutor(count) as threads:
        codes = set(threads.map(lambda _: client.outcome(name, asked), range(count)))
    assert grpc.StatusCode.DEADLINE_EXCEEDED not in codes, f"{name} takes for ever"


def lists_of_large_memos(client: Client) -> None:
    large = {"text": {"data": b'"' + b"x" * 1_000_000 + b'"'}}
    for _ in range(100):
        scene, more = Scene(client), {"memo": {"fields": large},
                                      "search_attributes": {"indexed_fields": large}}
        client.call("StartWorkflowExecution", **scene.start, **more)
        client.call("CreateSchedule", schedule_id=scene.name, schedule=scene.schedule, **more)
    for query in ("", " OR ".join(["text = 'y'"] * 290_000)):
        for name in ("ListWorkflowExecutions", "CountWorkflowExecutions", "ListSchedules",
                     "CountSchedules"):
            at_once(client, 16, name, {"query": query})


def schedules_that_never_fire(client: Client) -> None:
    skipped = {"second": "0-58", "minute": "*", "hour": "*"}
    spec = {"cron_string": ["0-58 * * * * * *"] * 500 + ["0 0 30 2 *"] * 499,
            "exclude_calendar": [skipped], "timezone_name": "Europe/Berlin"}
    scene, ever = Scene(client), {"end_time": {"seconds": 1 << 35}}
    client.call("CreateSchedule", schedule_id=scene.name, schedule=scene.schedule | {"spec": spec})
    for name, fields in (("DescribeSchedule", {}), ("ListScheduleMatchingTimes", ever),
                         ("PatchSchedule", {"patch": {"backfill_request": [ever] * 1000}})):
        at_once(client, 1, name, {"schedule_id": scene.name} | fields)
    client.call("DeleteSchedule", schedule_id=scene.name)


def tasks_with_countless_commands(client: Client) -> None:
    child = {"workflow_id": "child", "workflow_type": {"name": "Part"}}
    other = {"execution": {"workflow_id": "none"}, "signal_name": "go"}
    large = {"upserted_memo": {"fields": {"text": {"data": b"x" * 2_000_000}}}}
    for commands in (
        [activity(str(n), request_eager_execution=True, input=payloads(2000)) for n in range(2000)],
        [{"start_child_workflow_execution_command_attributes": child}] * 2000,
        [{"signal_external_workflow_execution_command_attributes": other}] * 200_000,
        [{"record_marker_command_attributes": {"marker_name": "m"}}] * 500_000,
        [{"modify_workflow_properties_command_attributes": one}
         for one in [large] + [{}] * 300_000],
    ):
        name = "RespondWorkflowTaskCompleted"
        at_once(client, 1, name, {"task_token": Scene(client).task, "commands": commands})


def a_run_with_large_activities(client: Client) -> None:
    scene = Scene(client)
    scene.complete(*[activity(str(number)) for number in range(2000)])
    for _ in range(150):
        token = client.call("PollActivityTaskQueue", task_queue=scene.queue).task_token
        client.call("RecordActivityTaskHeartbeat", task_token=token, details=payloads(4_000_000))
    execution = {"workflow_id": scene.name}
    at_once(client, 16, "DescribeWorkflowExecution", {"execution": execution})
    at_once(client, 1, "List", {})
    at_once(client, 1, "ResetActivity",
            {"execution": execution, "match_all": True, "restore_original_options": True})
    client.call("TerminateWorkflowExecution", workflow_execution=execution)


def a_batch_of_large_signals(client: Client) -> None:
    """One request writes 400 MB, and another deletes them."""
    runs, namespace = 200, Scene(client).registered()
    for _ in range(runs):
        client.call("StartWorkflowExecution", **namespace, **Scene(client).start)
    job = namespace | {"job_id": "large"}
    client.call("StartBatchOperation", **job, reason="check",
                visibility_query="WorkflowType = 'Order'",
                signal_operation={"signal": "go", "input": payloads(2_000_000)})
    until(lambda: client.call("DescribeBatchOperation", **job).complete_operation_count == runs,
          CALL_SECONDS, "the batch has not signalled all runs")
    client.call("DeleteNamespace", **namespace)
    # The runs are deleted in the background.
    time.sleep(5)


def the_longest_history(client: Client) -> None:
    execution = Scene(client).execution
    for _ in range(12):
        client.call("SignalWorkflowExecution", workflow_execution=execution, signal_name="go",
                    input=payloads(4_000_000))
    at_once(client, 1, "ResetWorkflowExecution",
            {"workflow_execution": execution, "workflow_task_finish_event_id": 4})
    # This client lets the node send only the beginning of each answer.
    deaf = Client(client.address, ("grpc.http2.bdp_probe", 0), ("grpc.http2.lookahead_bytes", 1))
    name = "GetWorkflowExecutionHistoryReverse"
    asked = request(name, {"execution": execution}).SerializeToString()
    unread = [deaf.channel.unary_stream(path(name))(asked) for _ in range(700)]
    time.sleep(20)
    for call in unread:
        call.cancel()


class Neighbour:
    """An ordinary client, and the longest that one of its calls has taken."""

    def __init__(self, address: str) -> None:
        self.client, self.longest, self.failure = Client(address), 0.0, ""
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()

    def work(self) -> None:
        while not self.failure:
            scene = Scene(self.client)
            execution = {"workflow_id": scene.name}
            self.call("StartWorkflowExecution", scene.start)
            self.call("SignalWorkflowExecution",
                      {"workflow_execution": execution, "signal_name": "go"})
            self.call("DescribeWorkflowExecution", {"execution": execution})
            if self.stopped.wait(0.1):
                return

    def call(self, name: str, fields: Fields) -> None:
        begun = time.monotonic()
        try:
            self.client.call(name, **fields)
        except grpc.RpcError as error:
            self.failure = self.failure or f"another client's {name} fails: {error.details()}"
        self.longest = max(self.longest, time.monotonic() - begun)

    def end(self) -> float:
        self.stopped.set()
        self.thread.join()
        assert not self.failure, self.failure
        return self.longest


def peak_mib(node: Node) -> int:
    status = pathlib.Path(f"/proc/{node.process.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) // 1024 for line in status if line.startswith("VmHWM"))


def check_of(name: str, ask: Callable[[Client], None], node: Node) -> Callable[[], None]:
    def check() -> None:
        neighbour = Neighbour(node.at["temporal"])
        try:
            ask(Client(node.at["temporal"]))
        finally:
            node.check_runs()
            longest = neighbour.end()
        print(f"{name}: {longest * 1000:.0f} ms, {peak_mib(node)} MiB so far", flush=True)
        assert longest < LONGEST_SECONDS, f"another client has waited {longest:.1f} s"

    check.__name__ = f"others go on beside {name}"
    return check


def every_served_call_is_sent() -> None:
    served = set(re.findall(r'(?:served\(\s*|name: )"(\w+)"', SERVED.read_text()))
    assert served == set(REQUESTS), f"these differ: {sorted(served ^ set(REQUESTS))}"


def main() -> None:
    binary, directory, first_port, *chosen = sys.argv[1:]
    asks = {name: functools.partial(largest_requests, name) for name in REQUESTS}
    for ask in (lists_of_large_memos, schedules_that_never_fire, tasks_with_countless_commands,
                a_run_with_large_activities, a_batch_of_large_signals, the_longest_history):
        asks[ask.__name__] = ask
    address = f"{HOST}:{int(first_port) + 19}"
    with (memory_group("neighbours", LIMIT_BYTES) as group,
          Cluster(binary, directory, int(first_port), 1, "--temporal", address,
                  group=group) as cluster):
        node = cluster.nodes[0]
        node.at["temporal"] = address
        # The first call founds the group.
        Client(address).call("DescribeNamespace")
        checks = [check_of(name, asks[name], node) for name in chosen or asks]
        run([every_served_call_is_sent, *checks])


if __name__ == "__main__":
    main()
