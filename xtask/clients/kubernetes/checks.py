"""Kubernetes' API server on a running cluster whose nodes are killed one after the other.

Usage: checks.py API-SERVER DIRECTORY ENDPOINT=PROCESS… Prints `ok <name>` or `FAIL <name>: <why>`.
The cluster must start killed nodes again by itself.
"""

import concurrent.futures
import http.client
import json
import os
import pathlib
import signal
import ssl
import sys
import threading
import time

from api_server import PORT, TOKEN, call, start
from report import holds

MAPS = "/api/v1/namespaces/default/configmaps"
SECONDS = 30
WORKERS = 8


def create(number, end, created):
    """Creates maps until the time is over; one that may exist is asked for again."""
    count = 0
    while time.monotonic() < end:
        name = f"m-{number}-{count}"
        body = {"metadata": {"name": name, "labels": {"of": "checks"}}, "data": {"n": str(count)}}
        try:
            status, _ = call("POST", MAPS, body)
        except OSError:
            continue
        # 409: an earlier try took effect without an answer.
        if status in (201, 409):
            created.append(name)
            count += 1


def watch(version, seen, stopping):
    """Follows changes from a version on; begins again behind the last one when it breaks."""
    while not stopping.is_set():
        context = ssl._create_unverified_context()
        connection = http.client.HTTPSConnection("127.0.0.1", PORT, timeout=3, context=context)
        path = f"{MAPS}?watch=1&labelSelector=of%3Dchecks&resourceVersion={version}"
        try:
            connection.request("GET", path, headers={"Authorization": f"Bearer {TOKEN}"})
            response = connection.getresponse()
            while not stopping.is_set():
                line = response.readline()
                if not line:
                    break
                event = json.loads(line)
                assert event["type"] != "ERROR", event
                version = event["object"]["metadata"]["resourceVersion"]
                seen.append((event["type"], event["object"]["metadata"]["name"]))
        except (OSError, http.client.HTTPException):
            pass
        finally:
            connection.close()


def listed():
    status, answer = call("GET", f"{MAPS}?labelSelector=of%3Dchecks")
    assert status == 200, answer
    return answer


def work_while_nodes_are_killed(processes):
    seen, created, stopping = [], [], threading.Event()
    version = listed()["metadata"]["resourceVersion"]
    watching = threading.Thread(target=watch, args=(version, seen, stopping))
    watching.start()
    end = time.monotonic() + SECONDS
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as workers:
        for number in range(WORKERS):
            workers.submit(create, number, end, created)
        for process in processes:
            time.sleep(SECONDS / (len(processes) + 1))
            os.kill(process, signal.SIGKILL)
    there = {item["metadata"]["name"] for item in listed()["items"]}
    lost = set(created) - there
    assert len(created) > 100, f"only {len(created)} maps were created"
    assert not lost, f"{len(lost)} of {len(created)} created maps are lost"
    give_up = time.monotonic() + 30
    while len(seen) < len(there) and time.monotonic() < give_up:
        time.sleep(0.1)
    stopping.set()
    watching.join()
    names = [name for kind, name in seen if kind == "ADDED"]
    assert len(names) == len(set(names)), "a map was announced twice"
    assert set(names) == there, f"{len(names)} announced, {len(there)} there"
    print(f"{len(created)} maps created", flush=True)


def everything_is_deleted():
    status, answer = call("DELETE", f"{MAPS}?labelSelector=of%3Dchecks", timeout=60)
    assert status == 200, answer
    assert listed()["items"] == []


def main():
    binary, directory = sys.argv[1], pathlib.Path(sys.argv[2])
    members = [argument.rsplit("=", 1) for argument in sys.argv[3:]]
    server = start(binary, directory, [endpoint for endpoint, _ in members])
    processes = [int(process) for _, process in members]
    checks = [
        ("nothing that was created is lost, and watches tell of it once",
         lambda: work_while_nodes_are_killed(processes)),
        ("everything is deleted", everything_is_deleted),
    ]
    results = [holds(name, check) for name, check in checks]
    server.terminate()
    server.wait()
    sys.exit(not all(results))


main()
