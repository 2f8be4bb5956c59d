"""Runs the shop on a local cluster, or with `chaos` under faults. Needs only Python 3.11."""

import argparse
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import venv
from pathlib import Path

HERE = Path(__file__).resolve().parent
TARGET = HERE.parent.parent / "target"
FAULTS = "kill,partition,clock,dependency"


def options() -> tuple[argparse.Namespace, list[str]]:
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog="Other options go to `quorate dev` or `quorate chaos`, such as --regions 3.",
        allow_abbrev=False,
    )
    parser.add_argument("--quorate", help="the binary [default: target/release, PATH, target/debug]")
    parser.add_argument("--python", help="an interpreter that has requirements.txt installed")
    if sys.argv[1:2] != ["chaos"]:
        parser.add_argument("--data-dir", default="quorate-data", help="that of `quorate dev`")
        parser.add_argument("--port", type=int, default=8080, help="of the shop [default: 8080]")
        parser.add_argument("--once", action="store_true", help="end after the audit")
        return parser.parse_known_args()
    parser.add_argument("--two-writes", action="store_true", help="do without the outbox")
    parser.add_argument("--faults", default=FAULTS, help=f"[default: {FAULTS}]")
    parser.add_argument("--for", dest="duration", default="40s", help="[default: 40s]")
    parser.add_argument("--offset", default="1000", help="added to every port [default: 1000]")
    return parser.parse_known_args(sys.argv[2:])


def find_binary(named: str | None) -> str:
    usual = [str(TARGET / "release/quorate"), "quorate", str(TARGET / "debug/quorate")]
    found = next(filter(None, map(shutil.which, [named] if named else usual)), None)
    if not found:
        sys.exit(f"{named or 'quorate'} is not there: run `cargo build`, or pass --quorate")
    return os.path.abspath(found)


def install_clients() -> str:
    """Returns the interpreter of a virtual environment."""
    place, wanted = TARGET / "shop-clients", HERE / "requirements.txt"
    python, installed = str(place / "bin/python3"), place / wanted.name
    if not installed.exists() or installed.read_text() != wanted.read_text():
        print(f"installing the clients into {place}", flush=True)
        venv.create(place, with_pip=True, symlinks=True)
        pip = [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
        if subprocess.call([*pip, "--requirement", str(wanted)]):
            sys.exit("pip could not install the clients")
        shutil.copy(wanted, installed)
    return python


def listeners(directory: Path, protocol: str) -> list[str]:
    """Where the nodes of `quorate dev` in this directory serve a protocol."""
    files = sorted(directory.glob("*/addresses"))
    lines = [line.split() for file in files for line in file.read_text().splitlines()]
    return [words[1] for words in lines if words[:1] == [protocol]]


def answers(address: str) -> bool:
    host, port = address.rsplit(":", 1)
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) == 0


def demonstrate(binary: str, python: str, own: argparse.Namespace, others: list[str]) -> int:
    """Uses the cluster that runs in the directory, or starts one and stops it in the end."""
    if own.port and answers(f"127.0.0.1:{own.port}"):
        sys.exit(f"port {own.port} is in use: say --port")
    dev = None
    try:
        if not any(map(answers, listeners(Path(own.data_dir), "etcd"))):
            print(f"starting a cluster in {own.data_dir}", flush=True)
            command = [binary, "dev", "--json", "--data-dir", own.data_dir, *others]
            # Ctrl-C must stop the shop first, so the cluster gets a session of its own.
            dev = subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
            if b'{"ready":true}\n' not in (dev.stdout or []):
                return dev.wait() or 1
        elif others:
            sys.exit(f"a cluster runs in {own.data_dir} already: leave out {shlex.join(others)}")
        mode = "once" if own.once else "serve"
        demo = subprocess.Popen(
            [python, HERE / "demo.py", binary, own.data_dir, str(own.port), mode]
        )
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, lambda *_: demo.terminate())
        return demo.wait()
    finally:
        if dev:
            dev.terminate()
            dev.wait()


def main() -> int:
    own, others = options()
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
    binary, python = find_binary(own.quorate), own.python or install_clients()
    if "faults" not in own:
        return demonstrate(binary, python, own, others)
    python, here = (os.path.relpath(it) if os.sep in it else it for it in (python, str(HERE)))
    load = [python, f"{here}/load.py"] + ["--two-writes"] * own.two_writes
    commands = ["--load", shlex.join(load), "--check", shlex.join([python, f"{here}/audit.py"])]
    faults = ["--faults", own.faults, "--for", own.duration, "--offset", own.offset]
    os.execv(binary, [binary, "chaos", *commands, *faults, *others])


if __name__ == "__main__":
    sys.exit(main())
