"""PostgreSQL 15 as Debian installs it, in a temporary directory. By default no port reaches it."""

import contextlib
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

BINARIES = pathlib.Path("/usr/lib/postgresql/15/bin")


def as_server(*command):
    """Debian's packages make the user; the server refuses to run as root."""
    ended = subprocess.run(
        ["runuser", "-u", "postgres", "--", *command], capture_output=True, text=True, check=False
    )
    assert ended.returncode == 0, ended.stdout + ended.stderr


@contextlib.contextmanager
def stock_server(options="", binaries=BINARIES, ctype="C"):
    """Gives the directory of its socket. It ends with this program, also when a time limit ends it."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as directory:
        shutil.chown(directory, "postgres")
        control = [str(binaries / "pg_ctl"), "-D", f"{directory}/data", "-w", "-l", f"{directory}/log"]
        locale = ["-E", "UTF8", "--locale", "C", "--lc-ctype", ctype]
        as_server(str(binaries / "initdb"), "-D", f"{directory}/data", "-A", "trust", *locale)
        as_server(*control, "-o", f"-k {directory} -c listen_addresses= -c fsync=off {options}", "start")
        try:
            yield directory
        finally:
            as_server(*control, "-m", "fast", "stop")
