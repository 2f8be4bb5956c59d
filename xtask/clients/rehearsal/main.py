"""Runs the stages of the rehearsal that have not passed yet, and writes its report.

Usage: main.py OLD NEW DIRECTORY, as root and in a network namespace of its own. OLD is the binary of
the last release. REHEARSAL_SHARE=0.1 shrinks sizes and pauses to a tenth.
"""

import contextlib
import shutil
import signal
import sys
import time
from collections.abc import Callable

import report
from charts import REPORT, write_report
from production import Production
from scene import DATA, DIRECTORY, SHARE, record, recorded, remember, remembered, scaled
from stages import STAGES

# After each stage, the clients run so long without a fault.
CALM_SECONDS = scaled(60)
Stage = Callable[[Production], None]


def due_stages() -> tuple[Stage, ...]:
    """After a finished rehearsal, all stages are due again."""
    passed = sum(stage["passed"] for stage in recorded("stages")) % len(STAGES)
    if not passed:
        if remembered("share"):
            shutil.rmtree(DIRECTORY)
        DATA.mkdir(parents=True)
        remember("share", SHARE)
    if remembered("share") != SHARE:
        sys.exit(f"set REHEARSAL_SHARE={remembered('share')} to resume, or delete {DIRECTORY}")
    return STAGES[passed:]


def passes(stage: Stage, production: Production) -> bool:
    def run() -> None:
        if stage is not STAGES[0] and not production.ledger:
            production.start_clients()
        stage(production)
        time.sleep(CALM_SECONDS)
        production.check(since=began)

    name, began = report.title(stage), time.time()
    passed = report.holds(name, run)
    record("stages", name=name, began=began, passed=passed)
    return passed


def main() -> None:
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    stages = due_stages()
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(print, f"the report is {REPORT}")
        cleanup.callback(write_report)
        production = Production(cleanup)
        if not all(passes(stage, production) for stage in stages):
            sys.exit("run it again to resume with this stage")
    shutil.rmtree(DATA)


main()
