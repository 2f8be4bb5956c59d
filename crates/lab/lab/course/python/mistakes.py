"""Checks that each solution passes its stages, and that each classic mistake fails its stage.

    python3 mistakes.py PATH_OF_QUORATE_LAB [STAGE...]

A mistake replaces one piece of text in a copy of the solutions.
"""

import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SOLUTIONS = Path(__file__).parent

# By stage: the name of a mistake, the right text and the wrong one.
MISTAKES: dict[str, list[tuple[str, str, str]]] = {
    "broadcast": [
        ("sends once", "messages=unconfirmed)", "messages=unconfirmed); unconfirmed.clear()"),
        ("does not pass messages on", "if neighbour != source:", 'if source.startswith("c"):'),
        ("tells every node", "self.peers if self.me == hub else [hub]", "self.peers"),
        ("waits too long for a batch", "PERIOD = 0.25", "PERIOD = 1.1"),
    ],
    "counter": [
        ("has one total for both signs", '("-" if request["delta"] < 0 else "+")', '""'),
        ("adds when it merges", "max(self.totals.get(name, 0), total, key=abs)",
         "(self.totals.get(name, 0) + total) % 1000"),
        ("takes the last message", "max(self.totals.get(name, 0), total, key=abs)", "total"),
        ("shares its totals among nodes", "own = self.me + (", "own = ("),
    ],
    "set": [
        ("buries an element for ever", 'f"{self.me}.{self.additions}"', 'str(request["element"])'),
        ("keeps no tombstones", "self.buried.update(buried)", "self.buried = set(buried[:0])"),
        ("has tags that are not unique", '{self.me}.{self.additions}', "{self.additions}"),
        ("does not gossip removals", "buried=self.buried)", "buried=[])"),
    ],
    "mapreduce": [
        ("never repeats a task", "self.set_timer(name, self.timeout)", "pass"),
        ("repeats a task at the same worker", '(task + job.attempts[f"{kind} {task}"])', "task"),
        ("keeps the output of a dead worker", "job.holders.pop(task, None)", "pass"),
        ("counts repeated output", " or task not in reduction.missing:", ":"),
    ],
    "election": [
        ("does not reset the timer at a heartbeat",
         'message["src"]\n        self.reset_election_timer()', 'message["src"]'),
        ("votes twice in a term", ' and self.voted_for in (None, message["src"])', ""),
        ("counts a vote twice", 'self.votes.add(message["src"])', "self.votes.add(len(self.votes))"),
        ("keeps leading in a later term", 'if message["term"] > self.term:',
         'if message["term"] > self.term and self.role != "leader":'),
    ],
    "replication": [
        ("commits an old term's entry by counting (Figure 8)",
         " and self.term_at(stored) == self.term", ""),
        ("votes for a stale log", "is_free and is_up_to_date", "is_free"),
        ("skips the consistency check",
         " or (index > self.applied and self.term_at(index) != term)", ""),
        ("keeps conflicting entries",
         'if is_new or (index > self.applied and self.term_at(index) != entry["term"]):',
         "if is_new:"),
        ("commits beyond the matching part", 'min(message["commit"], index)',
         'min(message["commit"], self.last_index())'),
        ("counts a response of an earlier term",
         'self.is_current(message) and self.role == "leader" and index >',
         '(self.is_current(message) or True) and self.role == "leader" and index >'),
        ("commits without a majority", "[len(self.peers) // 2]", "[-1]"),
    ],
    "persistence": [
        ("forgets its vote", "self.append(record)",
         'self.append(record | {"vote": None})'),
        ("answers before the sync", "self.sync(lambda: self.send(to, kind, term=term, **fields))",
         "self.send(to, kind, term=term, **fields)"),
        ("keeps the log in memory", "self.append(record)",
         '"entry" in record or self.append(record)'),
    ],
    "snapshots": [
        ("never compacts", "SNAPSHOT_ENTRIES = 20", "SNAPSHOT_ENTRIES = 10**6"),
        ("drops its log for an old snapshot", 'if snapshot["index"] > self.applied:',
         "self.log = []\n        if True:"),
        ("installs a snapshot without its state",
         'self.state, self.applied = copy.deepcopy(snapshot["state"]), snapshot["index"]',
         'self.applied = snapshot["index"]'),
        ("does not send snapshots", 'self.tell(peer, "install", snapshot=self.snapshot)', "pass"),
    ],
    "kv": [
        ("executes a repeated request", 'if request["msg_id"] > number:', "if True:"),
        ("leaves the sessions out of a snapshot", "state = copy.deepcopy(self.state)",
         'state = copy.deepcopy(self.state) | {"sessions": {}}'),
        ("reads without the log", "self.propose(request)",
         'self.apply(request) if request["type"] == "read" else self.propose(request)'),
    ],
    "shards": [
        ("serves a shard that it gave away", 'elif shard["owner"] == self.group:',
         'elif shard["owner"] == self.group or (shard["values"] and command["type"] == "read"):'),
        ("offers a shard once", 'self.state.get("shards", {}).items()', "[]"),
        ("installs an old handover", 'if version > shard["version"]:', "if True:"),
        ("leaves the sessions behind", "is_offered=False)", "is_offered=False, sessions={})"),
    ],
    "two-phase-commit": [
        ("aborts in doubt after a timeout",
         'self.send(prepare["src"], "ask", transaction=transaction)',
         'self.send(self.me, "outcome", transaction=transaction, commits=False)'),
        ("does not record the decision", 'self.write({"type": "decision", "transaction": name})',
         "self.commits.add(name)"),
        ("never asks for the outcome",
         'self.send(prepare["src"], "ask", transaction=transaction)', "pass"),
        ("does not record its vote", "self.write(message)\n        self.sync(",
         "self.in_doubt[name] = message\n        self.append = lambda _: None\n        self.sync("),
    ],
    "saga": [
        ("does not compensate", '0 if record["is_accepted"] else request["amount"]', "0"),
        ("keeps the outbox in memory", 'self.set_timer("relay", self.heartbeat)',
         'self.outbox.clear(); self.set_timer("relay", self.heartbeat)'),
        ("credits a repeated message", "if name not in self.inbox:", "if True:"),
        ("sends before the debit is durable",
         'self.sync(lambda: self.send(owner, "credit", saga=name, amount=amount))',
         'self.send(owner, "credit", saga=name, amount=amount)'),
    ],
}

FILES = {"set": "or_set", "two-phase-commit": "two_phase_commit"} | dict.fromkeys(
    ["election", "replication", "persistence", "snapshots", "kv"], "raft"
)


def check(lab: Path, stage: str, right: str = "", wrong: str = "") -> tuple[int, str]:
    """Returns the lab's exit code and output."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(SOLUTIONS, folder, dirs_exist_ok=True)
        program = Path(folder, FILES.get(stage, stage) + ".py")
        if right and program.read_text().count(right) != 1:
            return 2, f"{program.name} does not have this text exactly once: {right}"
        program.write_text(program.read_text().replace(right, wrong))
        command = [str(lab), "course", "check", stage, "--no-shrink"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout + done.stderr


def main() -> int:
    lab, faults = Path(sys.argv[1]).resolve(), 0
    for stage in sys.argv[2:] or MISTAKES:
        began = time.monotonic()
        code, output = check(lab, stage)
        faults += code != 0
        result = f"passes in {time.monotonic() - began:.0f} s" if code == 0 else f"FAILS\n{output}"
        print(f"{stage}: the solution {result}", flush=True)
        for name, right, wrong in MISTAKES[stage]:
            code, output = check(lab, stage, right, wrong)
            # An exception would show that the mistake is planted badly, not that the stage finds it.
            is_found = code == 1 and "Traceback" not in output
            faults += not is_found
            result = " ".join(output.partition("FAILED ")[2].splitlines()[:2])[:150]
            print(f"  {name}: {result if is_found else f'NOT FOUND\n{output}'}", flush=True)
    return min(faults, 1)


if __name__ == "__main__":
    sys.exit(main())
