"""Hosts that are network namespaces on one bridge, and containers that are processes in them.

Unlike in `containers`, a manifest's addresses and paths stay as they are: a container has a root
directory of its own, which holds this machine's programs and its volumes. That takes root. All
namespaces and mounts belong to the program, and disappear with it.
"""

import itertools
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterable
from typing import NamedTuple

from containers import isolate
from name_server import Lookup, serve_names

GATEWAY = "10.77.0.1"
# What a container sees of this machine.
SHARED = ("/usr", "/bin", "/sbin", "/lib", "/lib64", "/dev", "/proc", "/etc/alternatives",
          "/etc/group", "/etc/ld.so.cache", "/etc/passwd", "/etc/ssl")


def said(*command: object, given: str | None = None) -> str:
    """The output of a command that must succeed."""
    done = subprocess.run(list(map(str, command)), input=given, capture_output=True, text=True,
                          check=False)
    assert done.returncode == 0, f"{command[0]}: {done.stdout}{done.stderr}"
    return done.stdout


def begin() -> None:
    """Leaves the machine's network. A timeout then unwinds the program, which ends its processes."""
    isolate()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("it took too long"))


def end(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()


class Network:
    """This program is at `GATEWAY`, where it also serves the names. No route leads elsewhere."""

    def __init__(self, directory: pathlib.Path, quorate: str, lookup: Lookup) -> None:
        self.directory, self.numbers = directory, itertools.count(2)
        self.programs = directory / "programs"
        self.programs.mkdir()
        # The containers' users must be able to run it, wherever it was built.
        shutil.copyfile(quorate, self.programs / "quorate")
        (self.programs / "quorate").chmod(0o755)
        os.makedirs("/run/netns", exist_ok=True)
        said("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
        said("ip", "link", "add", "bridge0", "address", "02:00:00:00:00:01", "type", "bridge")
        said("ip", "address", "add", f"{GATEWAY}/16", "dev", "bridge0")
        said("ip", "link", "set", "bridge0", "up")
        self.resolver = directory / "resolver.conf"
        self.resolver.write_text(f"nameserver {GATEWAY}\n")
        serve_names(GATEWAY, lookup)

    def share_names(self) -> None:
        """Lets this program resolve the hosts' names too."""
        said("mount", "--bind", self.resolver, "/etc/resolv.conf")


class Image(NamedTuple):
    """What a container runs, and with which user and volumes."""

    command: list[str]
    variables: dict[str, str]
    user: int
    # The source of each path.
    volumes: dict[str, pathlib.Path]


class Host:
    """A network namespace with an address that no earlier host had."""

    def __init__(self, network: Network, name: str) -> None:
        number = next(network.numbers)
        self.network, self.namespace = network, f"host{number}"
        self.address = f"10.77.{number // 256}.{number % 256}"
        self.log = network.directory / f"{name}.log"
        said("ip", "netns", "add", self.namespace)
        said("ip", "link", "add", self.namespace, "master", "bridge0", "up", "type", "veth",
             "peer", "name", "eth0", "netns", self.namespace)
        said("ip", "-netns", self.namespace, "-batch", "-",
             given=f"address add {self.address}/16 dev eth0\nlink set eth0 up\nlink set lo up\n")

    def remove(self) -> None:
        said("ip", "link", "delete", self.namespace)
        said("ip", "netns", "delete", self.namespace)

    def enter(self, mounts: Iterable[tuple[object, object]] = ()) -> list[str]:
        """The words before a command that runs here, in the same process."""
        steps = [shlex.join(["mount", "--rbind", str(source), str(place)])
                 for source, place in [(self.network.resolver, "/etc/resolv.conf"), *mounts]]
        return ["nsenter", f"--net=/run/netns/{self.namespace}", "unshare", "--mount",
                "sh", "-ec", "; ".join([*steps, 'exec "$@"']), "sh"]

    def start(self, image: Image) -> subprocess.Popen[bytes]:
        """The user can write only to those volumes that belong to it."""
        root = self.network.directory / "roots" / self.namespace
        sources = {path: pathlib.Path(path) for path in SHARED if os.path.exists(path)}
        sources |= {"/etc/resolv.conf": self.network.resolver, "/opt/bin": self.network.programs}
        mounts = [(source, root / path.lstrip("/")) for path, source in (sources | image.volumes).items()]
        for source, place in mounts:
            place.parent.mkdir(parents=True, exist_ok=True)
            place.mkdir(exist_ok=True) if source.is_dir() else place.touch()
        (root / "etc/hosts").write_text("127.0.0.1 localhost\n")
        variables = {"PATH": "/opt/bin:/usr/sbin:/usr/bin:/sbin:/bin", **image.variables}
        command = [*self.enter(mounts), "chroot", f"--userspec={image.user}:{image.user}", str(root)]
        with open(self.log, "ab") as log:
            return subprocess.Popen([*command, *image.command], env=variables,
                                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)
