"""The solution of the stage `mapreduce`. Tasks are deterministic, so any of them may run twice."""

import zlib
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from node import Json, Node, run

PARTS = 3


@dataclass
class Job:
    request: Json
    # The worker that holds the output of each finished map task.
    holders: dict[int, str] = field(default_factory=dict)
    results: dict[int, list[str]] = field(default_factory=dict)
    attempts: Counter[str] = field(default_factory=Counter)


@dataclass
class Reduction:
    missing: set[int]
    counts: Counter[str] = field(default_factory=Counter)


class MapReduce(Node):
    def start(self, records: list[Any]) -> None:
        self.coordinator, *self.workers = self.nodes
        self.jobs: dict[str, Job] = {}
        # By job and map task: the counts for each part.
        self.outputs: dict[tuple[str, int], list[Counter[str]]] = {}
        # By job and part, such as "c1#4/2".
        self.reductions: dict[str, Reduction] = {}

    def on_timer(self, name: str) -> None:
        if name in self.jobs:
            self.assign_tasks(name)
        elif reduction := self.reductions.pop(name, None):
            self.send(self.coordinator, "lost", job=name.split("/")[0], tasks=reduction.missing)

    # The coordinator.

    def on_count(self, request: Json) -> None:
        name = f"{request['src']}#{request['msg_id']}"
        if self.me != self.coordinator:
            self.redirect(request, self.coordinator)
        elif name not in self.jobs:
            self.jobs[name] = Job(request)
            self.assign_tasks(name)

    def assign_tasks(self, name: str) -> None:
        """Gives each unfinished task of the current phase to its next worker."""
        job = self.jobs[name]
        documents = job.request["documents"]

        def assign(kind: str, task: int, **fields: Any) -> None:
            job.attempts[f"{kind} {task}"] += 1
            worker = self.workers[(task + job.attempts[f"{kind} {task}"]) % len(self.workers)]
            self.send(worker, kind, job=name, task=task, **fields)

        unmapped = [task for task in range(len(documents)) if task not in job.holders]
        for task in unmapped:
            assign("map", task, document=documents[task])
        if not unmapped:
            for part in sorted(set(range(PARTS)) - set(job.results)):
                assign("reduce", part, holders=sorted(job.holders.items()))
        self.set_timer(name, self.timeout)

    def on_mapped(self, message: Json) -> None:
        job = self.jobs.get(message["job"])
        if job and message["task"] not in job.holders:
            job.holders[message["task"]] = message["src"]
            if len(job.holders) == len(job.request["documents"]):
                self.assign_tasks(message["job"])

    def on_lost(self, message: Json) -> None:
        if job := self.jobs.get(message["job"]):
            for task in message["tasks"]:
                job.holders.pop(task, None)

    def on_reduced(self, message: Json) -> None:
        if job := self.jobs.get(message["job"]):
            job.results[message["part"]] = message["lines"]
            if len(job.results) == PARTS:
                self.reply(job.request, value=[it for part in job.results.values() for it in part])
                del self.jobs[message["job"]]
                self.cancel_timer(message["job"])

    # A worker.

    def on_map(self, message: Json) -> None:
        parts: list[Counter[str]] = [Counter() for _ in range(PARTS)]
        for word in message["document"].split():
            parts[zlib.crc32(word.encode()) % PARTS][word] += 1
        self.outputs[message["job"], message["task"]] = parts
        self.report("mapped")
        self.send(self.coordinator, "mapped", job=message["job"], task=message["task"])

    def on_reduce(self, message: Json) -> None:
        job, part = message["job"], message["task"]
        self.reductions[f"{job}/{part}"] = Reduction({task for task, _ in message["holders"]})
        for task, holder in message["holders"]:
            self.send(holder, "fetch", job=job, task=task, part=part)
        self.set_timer(f"{job}/{part}", self.timeout / 2)

    def on_fetch(self, message: Json) -> None:
        job, task, part = message["job"], message["task"], message["part"]
        if parts := self.outputs.get((job, task)):
            self.send(message["src"], "output", job=job, task=task, part=part, counts=parts[part])

    def on_output(self, message: Json) -> None:
        job, task, part = message["job"], message["task"], message["part"]
        reduction = self.reductions.get(f"{job}/{part}")
        if not reduction or task not in reduction.missing:
            return
        reduction.missing.discard(task)
        reduction.counts.update(message["counts"])
        if not reduction.missing:
            del self.reductions[f"{job}/{part}"]
            self.cancel_timer(f"{job}/{part}")
            self.report("reduced")
            lines = [f"{word} {count}" for word, count in reduction.counts.items()]
            self.send(self.coordinator, "reduced", job=job, part=part, lines=lines)


if __name__ == "__main__":
    run(MapReduce)
