"""Hosts that are network namespaces on one bridge, and an operator who follows the manual.

The program gets a network of its own, which has no way out. Neither the nodes nor the operator's
commands run as root.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys

from nodes import until

PAGE = pathlib.Path(__file__).resolve().parents[3] / "docs/operate/security.md"
NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
OPERATOR_ADDRESS = "10.0.0.100"
ISOLATED = "HAS_OWN_NETWORK"
# A host's home directory is named after its address.
SCP = """scp() { for to; do :; done; cp -r "$2" "../${to%%:*}/${to#*:}"; }\n"""


def ip(*words: object, inside: list[str] | None = None) -> None:
    subprocess.run([*(inside or []), "ip", *map(str, words)], check=True)


def isolate() -> None:
    """Restarts this program in its own network, unless it is there."""
    if ISOLATED not in os.environ:
        kept = {name: os.environ[name] for name in ("PATH", "PYTHONPATH", "TRACE") if name in os.environ}
        os.execvpe("unshare", ["unshare", "--net", sys.executable, *sys.argv],
                   {**kept, ISOLATED: "1", "AWS_EC2_METADATA_DISABLED": "true"})
    ip("link", "set", "lo", "up")
    ip("link", "add", "bridge0", "up", "type", "bridge")
    ip("address", "add", f"{OPERATOR_ADDRESS}/24", "dev", "bridge0")


def home(root: pathlib.Path, name: str) -> pathlib.Path:
    (root / name).mkdir()
    shutil.chown(root / name, NOBODY, NOBODY)
    return root / name


class Operator:
    def __init__(self, root: pathlib.Path, binary: str) -> None:
        root.chmod(0o755)
        shutil.copy(binary, root / "quorate")
        self.home = home(root, "operator")
        self.folder = self.home / "quorate-cluster/operator"
        self.authority = str(self.folder / "ca.pem")
        self.variables = {"PATH": f"{root}:{os.environ['PATH']}", "HOME": str(self.home)}

    def password(self) -> str:
        return (self.folder / "root-password").read_text().strip()

    def run(self, script: str) -> str:
        """In a shell that has read the client settings. New users get the password PASSWORD."""
        settings = f". {self.folder}/env\n" if self.folder.exists() else ""
        done = subprocess.run([*AS_NOBODY, "bash", "-e", "-o", "pipefail", "-c", SCP + settings + script],
                              cwd=self.home, env=self.variables, input="PASSWORD\n", text=True,
                              capture_output=True, timeout=300, check=False)
        assert done.returncode == 0, f"{script}: {done.stdout} {done.stderr}"
        return done.stdout

    def follow(self, words: str) -> str:
        """Runs the page's first sample that has these words."""
        samples = re.findall(r"^```sh.*?\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL)
        return self.run(next(sample for sample in samples if words in sample))


class Host:
    def __init__(self, root: pathlib.Path, logs: pathlib.Path, number: int) -> None:
        self.name, self.address = f"n{number}", f"10.0.0.{number}"
        self.home, self.log = home(root, self.address), logs / f"{self.name}.log"
        self.binary = root / "quorate"
        self.node: subprocess.Popen[bytes] | None = None
        # The namespace lasts as long as this process, which ends with its input.
        self.keeper = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE)
        own, theirs = "/proc/self/ns/net", f"/proc/{self.keeper.pid}/ns/net"
        until(lambda: os.readlink(own) != os.readlink(theirs), 30, "the host has no network")
        self.inside = ["nsenter", f"--net={theirs}"]
        ip("link", "add", self.name, "up", "master", "bridge0", "type", "veth",
           "peer", "name", "eth0", "netns", self.keeper.pid)
        ip("address", "add", f"{self.address}/24", "dev", "eth0", inside=self.inside)
        for device in ("lo", "eth0"):
            ip("link", "set", device, "up", inside=self.inside)

    def start(self) -> None:
        command = [str(self.binary), "start", "--config", f"{self.name}/quorate.toml"]
        with open(self.log, "ab") as log:
            self.node = subprocess.Popen([*self.inside, *AS_NOBODY, *command], cwd=self.home,
                                         stdout=log, stderr=log)

    def kill(self) -> None:
        if self.node:
            self.node.kill()
            self.node.wait()
