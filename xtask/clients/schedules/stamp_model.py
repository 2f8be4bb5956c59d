"""Random interleavings of stamps, commits and snapshots, as the crate `sql_rows` orders them.

Usage: stamp_model.py RUNS. The rules must pass all runs, and each planted bug must be caught.

Three groups hold a spread database. The last one is also the home of a whole database, whose
commits take no stamps and may write an outbox row in the first group. Each `yield` is a message,
and what lies between two is one log entry, or one read after a barrier. Raft, locks, conflicts,
moves, schema changes and horizons are left to the simulator.
"""

from __future__ import annotations

import itertools
import random
import sys
from collections import defaultdict
from collections.abc import Generator
from dataclasses import dataclass, field

type Key = tuple[int, str]
type Task[T] = Generator[None, None, T]

GROUPS, HOME, STEP, BLOCK = 3, 2, 4, 16
SPREAD = [(group, name) for group in range(GROUPS) for name in "ab"]
WHOLE, OUTBOX = [(HOME, "x"), (HOME, "y")], (0, "outbox")
STEPS_MAX = 20_000
BUGS = {
    "no_stamp": "a commit in one group of a spread database takes no stamp",
    "stamp_at_begin": "the stamp is taken before COMMIT arrives",
    "largest_clock": "there are no stamps, and a wide snapshot takes the largest clock",
    "clock_passes_step": "a group lets a stamped commit pass the next stamp",
    "counter_restarts": "a new counter begins within the last block",
    "deposed_counts": "a counter goes on after another one has logged a block",
    "counter_needs_stamp": "the counter's own entry is rejected if it reaches the next stamp",
    "stamp_below_parts": "a two-phase commit takes a stamp below its prepared parts",
    "shared_is_last_stamp": "snapshots share the last stamp, and not the time before the next one",
    "no_advance": "a wide snapshot reads a group that is behind",
    "narrow_ignores_prepared": "a narrow snapshot reads past a prepared part",
    "narrow_keeps_timestamp": "a narrow snapshot waits for a prepared part, and reads on",
    "narrow_reads_two_groups": "a narrow snapshot goes on in a second group",
    "decided_elsewhere": "the first group decides for a whole database",
}


@dataclass(eq=False)
class Operation:
    """A commit or a snapshot."""

    kind: str
    keys: list[Key]
    began: int
    ended: int = 0
    # When a snapshot got its timestamp.
    fixed: int = 0
    # The commits that a snapshot got for each key.
    seen: dict[Key, set[Operation]] = field(default_factory=dict)


@dataclass
class Counter:
    """That of one leader of the first group."""

    last: int = 0
    reserved: int = -1


class Run:
    def __init__(self, seed: int, bug: str | None) -> None:
        self.random, self.bug, self.time = random.Random(seed), bug, itertools.count(1)
        self.clock, self.known, self.reserved = [0] * GROUPS, [0] * GROUPS, 0
        self.counters, self.leader = [Counter(), Counter()], 0
        self.versions = defaultdict[Key, list[tuple[int, Operation]]](list)
        self.prepared: dict[Key, int] = {}
        self.operations: list[Operation] = []
        self.faults: list[str] = []
        self.tasks = [self.client() for _ in range(4)]
        for _ in range(STEPS_MAX):
            if not self.tasks:
                return
            task = self.random.choice(self.tasks)
            if any(next(task, True) for _ in range(self.random.choice([1, 1, 2, 12]))):
                self.tasks.remove(task)
        self.faults.append("the clients wait for ever")

    def begin(self, kind: str, keys: list[Key]) -> Operation:
        self.operations.append(Operation(kind, keys, next(self.time)))
        return self.operations[-1]

    def stamp(self, above: int = 0, may_share: bool = False) -> Task[int]:
        """Whether commits are under way is a guess by time, so any snapshot may share."""
        is_shared = may_share and self.random.random() < 0.5
        while True:
            yield
            self.leader ^= self.random.random() < 0.05
            counter, floor = self.counters[self.leader], max(above, self.clock[0])
            last = max(counter.last, floor - floor % STEP) + (0 if is_shared else STEP)
            is_valid = counter.reserved == self.reserved or self.bug == "deposed_counts"
            if is_valid and last + STEP <= counter.reserved:
                counter.last = last
                yield
                return last + STEP - 1 if is_shared and self.bug != "shared_is_last_stamp" else last
            yield from self.reserve(counter, above)

    def reserve(self, counter: Counter, above: int) -> Task[None]:
        """The counter's own entry, which no clock keeps out."""
        yield
        if self.bug == "counter_needs_stamp" and self.clock[0] + 1 >= self.known[0] + STEP:
            return
        floor = max(self.reserved, self.clock[0], above)
        start = floor - floor % STEP
        self.reserved = counter.reserved = start + BLOCK
        if self.bug != "counter_restarts":
            counter.last = start

    def unheld(self, keys: list[Key], at: float = float("inf")) -> Task[None]:
        while any(self.prepared[key] <= at for key in keys if key in self.prepared):
            yield

    def resolve(self, commit: Operation, group: int, at: int) -> None:
        self.clock[group] = max(self.clock[group], at)
        for key in (key for key in commit.keys if key[0] == group):
            self.prepared.pop(key, None)
            self.versions[key].append((at, commit))

    def commit(self, keys: list[Key]) -> Task[None]:
        groups = sorted({group for group, _ in keys})
        skips = self.bug == "largest_clock" or (self.bug == "no_stamp" and len(groups) == 1)
        needs_stamp = keys[0] not in WHOLE and not skips
        early = (yield from self.stamp()) if needs_stamp and self.bug == "stamp_at_begin" else 0
        commit = self.begin("commit", keys)
        if len(groups) == 1:
            yield from self.commit_in(commit, groups[0], needs_stamp, early)
        else:
            yield from self.commit_in_several(commit, groups, needs_stamp)
        yield
        commit.ended = next(self.time)

    def commit_in(self, commit: Operation, group: int, needs_stamp: bool, stamp: int) -> Task[None]:
        above = 0
        while True:
            if needs_stamp and not stamp:
                stamp = yield from self.stamp(above)
            yield
            yield from self.unheld(commit.keys)
            self.known[group] = max(self.known[group], stamp)
            at = max(self.clock[group], stamp) + 1
            if not stamp or at < self.known[group] + STEP or self.bug == "clock_passes_step":
                return self.resolve(commit, group, at)
            above, stamp = at - 1, 0

    def commit_in_several(self, commit: Operation, groups: list[int], stamped: bool) -> Task[None]:
        at = stamp = 0
        for group in groups:
            part = [key for key in commit.keys if key[0] == group]
            yield
            yield from self.unheld(part)
            self.clock[group] += 1
            self.prepared.update(dict.fromkeys(part, self.clock[group]))
            at = max(at, self.clock[group])
        if stamped:
            stamp = yield from self.stamp(0 if self.bug == "stamp_below_parts" else at)
            at = stamp + 1

        def tell(group: int) -> Task[None]:
            yield
            self.known[group] = max(self.known[group], stamp)
            self.resolve(commit, group, at)

        is_at_home = commit.keys[0] in WHOLE and self.bug != "decided_elsewhere"
        decider = HOME if is_at_home else groups[0]
        yield from tell(decider)
        self.tasks += [tell(group) for group in groups if group != decider]

    def read(self, view: Operation, key: Key, at: int) -> None:
        seen = {commit for written, commit in self.versions[key] if written <= at}
        if view.seen.setdefault(key, seen) != seen:
            self.faults.append("a snapshot has changed")

    def snapshot(self, view: Operation, at: int) -> Task[None]:
        """Reads each key twice, as a long transaction may."""
        view.fixed = next(self.time)
        for key in view.keys * 2:
            yield
            if self.bug != "no_advance":
                self.clock[key[0]] = max(self.clock[key[0]], at)
            yield from self.unheld([key], at)
            self.read(view, key, at)
        view.ended = next(self.time)

    def wide(self, keys: list[Key]) -> Task[None]:
        view, at = self.begin("wide", keys), 0
        if self.bug == "largest_clock":
            for group in range(GROUPS):
                yield
                at = max(at, self.clock[group])
        else:
            at = yield from self.stamp(may_share=True)
        yield from self.snapshot(view, at)

    def home(self) -> Task[None]:
        view = self.begin("home", WHOLE)
        yield
        yield from self.snapshot(view, self.clock[HOME])

    def narrow(self, keys: list[Key]) -> Task[None]:
        """It restarts as a wide one if it meets a prepared part."""
        view = self.begin("narrow", keys)
        for group in sorted({group for group, _ in keys}):
            part = [key for key in keys if key[0] == group]
            yield
            at = self.clock[group]
            if self.bug == "narrow_keeps_timestamp":
                yield from self.unheld(part)
            elif self.bug != "narrow_ignores_prepared" and self.prepared.keys() & part:
                self.operations.remove(view)
                return (yield from self.wide(keys))
            for key in part:
                self.read(view, key, at)
        yield
        view.ended = next(self.time)

    def client(self) -> Task[None]:
        pick = self.random
        for _ in range(6):
            group = pick.randrange(GROUPS)
            near = [key for key in SPREAD if key[0] == group]
            yield from pick.choice(
                [
                    self.commit([pick.choice(SPREAD)]),
                    self.commit([pick.choice(SPREAD)]),
                    self.commit(pick.sample(SPREAD, 2)),
                    self.busy_home(),
                    self.wide(pick.sample(SPREAD, 6)),
                    self.narrow(SPREAD if self.bug == "narrow_reads_two_groups" else near),
                    self.home(),
                ]
            )

    def busy_home(self) -> Task[None]:
        """Its commits take the clocks of their groups past the counter."""
        for _ in range(self.random.choice([1, 1, 6])):
            yield from self.commit([self.random.choice(WHOLE)] + [OUTBOX] * self.random.randrange(2))

    def has_order(self, *kinds: str) -> bool:
        """Whether one serial order in real time explains the commits and these snapshots."""
        chosen = [one for one in self.operations if one.kind in ("commit", *kinds)]
        chosen = [one for one in chosen if (one.keys[0] in WHOLE) == ("home" in kinds)]
        ends = {one: one.ended if "narrow" in kinds else one.fixed or one.ended for one in chosen}
        before = {one: {other for other in chosen if ends[other] < one.began} for one in chosen}
        for key in WHOLE if "home" in kinds else SPREAD:
            writers = [commit for _, commit in sorted(self.versions[key], key=lambda it: it[0])]
            for earlier, later in itertools.pairwise(writers):
                before[later].add(earlier)
            for view in (one for one in chosen if key in one.seen):
                before[view] |= view.seen[key]
                for missed in set(writers) - view.seen[key]:
                    before[missed].add(view)
        while free := {one for one, earlier in before.items() if not earlier}:
            before = {one: earlier - free for one, earlier in before.items() if one not in free}
        return not before

    def fault(self) -> str | None:
        if self.faults:
            return self.faults[0]
        views = [one for one in self.operations if one.kind != "commit"]
        for earlier, later in itertools.permutations(views, 2):
            known = [commit for seen in earlier.seen.values() for commit in seen]
            keys = ((commit, key) for commit in known for key in commit.keys if key in later.seen)
            if earlier.ended < later.began and any(it not in later.seen[key] for it, key in keys):
                return "a snapshot lacks what an earlier one has seen"
        kinds = (kind for kind in ("home", "wide", "narrow") if not self.has_order(kind))
        return next((f"there is no serial order with {kind} snapshots" for kind in kinds), None)


def first_fault(bug: str | None, runs: int) -> str | None:
    faults = ((seed, Run(seed, bug).fault()) for seed in range(runs))
    return next((f"seed {seed}: {fault}" for seed, fault in faults if fault), None)


def main() -> None:
    runs, is_right = int(sys.argv[1]), True
    for bug, what in [(None, "the rules hold"), *BUGS.items()]:
        fault = first_fault(bug, runs)
        if bool(fault) == bool(bug):
            print(f"ok {f'it shows that {what}' if bug else what}", flush=True)
        else:
            print(f"FAIL {what}: {fault or 'no run shows it'}", flush=True)
            is_right = False
    sys.exit(not is_right)


if __name__ == "__main__":
    main()
