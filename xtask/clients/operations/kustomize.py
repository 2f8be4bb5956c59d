"""deploy/kubernetes: its pods form a cluster as processes, and an API server takes all its objects.

Usage: kustomize.py QUORATE DIRECTORY API-SERVER. Prints `ok <name>` or `FAIL <name>: <why>`.

The API server keeps its state in that cluster.
"""

import contextlib
import functools
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.request
from typing import Any

import api_server
import yaml
from all_protocols import BATCH, CLIENTS
from containers import ROOT, Container, advertised, isolate, name_hosts
from name_server import serve_names
from nodes import until
from proxy import PORTS, Proxy
from report import equal, holds

QUORATE, DIRECTORY, API_SERVER = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]
FOLDER = ROOT / "deploy/kubernetes"
NAMESPACE = "shop"


def said(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def variables_of(name: str, container: dict[str, Any]) -> dict[str, str]:
    fields = {"metadata.name": name, "metadata.namespace": NAMESPACE}
    variables: dict[str, str] = {}
    for variable in container["env"]:
        value = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        variables[variable["name"]] = re.sub(r"\$\((\w+)\)", lambda used: variables[used[1]], value)
    return variables


class Pod(Container):
    def __init__(self, name: str, address: str, template: dict[str, Any]) -> None:
        super().__init__(DIRECTORY, name, address)
        [self.spec] = template["spec"]["containers"]
        self.command = [QUORATE, *self.spec["args"]]
        self.variables = variables_of(name, self.spec)
        self.at = advertised(self.variables)
        self.ports = {port["name"]: port["containerPort"] for port in self.spec["ports"]}
        for volume in self.spec["volumeMounts"]:
            self.mount(volume["mountPath"])

    def is_ready(self) -> bool:
        self.check_runs()
        probe = self.spec["readinessProbe"]
        url = f"http://{self.address}:{self.ports[probe['httpGet']['port']]}"
        with urllib.request.urlopen(url + probe["httpGet"]["path"],
                                    timeout=probe["timeoutSeconds"]) as answer:
            return answer.status == 200

    def await_ready(self) -> None:
        until(self.is_ready, 120, f"{self.name} is not ready")


def pods_of(objects: list[dict[str, Any]]) -> list[Pod]:
    [stateful] = (found for found in objects if found["kind"] == "StatefulSet")
    spec = stateful["spec"]
    names = [f"{stateful['metadata']['name']}-{number}" for number in range(spec["replicas"])]
    domain = f"{spec['serviceName']}.{NAMESPACE}.svc"
    hosts = name_hosts(DIRECTORY, (f"{name}.{domain}" for name in names))
    return [Pod(name, address, spec["template"]) for name, address in zip(names, hosts.values())]


def pods_serve(pods: list[Pod], objects: list[dict[str, Any]]) -> None:
    for pod in pods:
        pod.await_ready()
    for number, client in enumerate(CLIENTS):
        client(pods[number % len(pods)], BATCH)
    for service in (found for found in objects if found["kind"] == "Service"):
        for port in service["spec"]["ports"]:
            setting = pods[0].variables["QUORATE_" + port["name"].upper().replace("-", "_")]
            equal(setting, f"0.0.0.0:{pods[0].ports[port['targetPort']]}")


def proxy_reaches_all_pods(pods: list[Pod]) -> None:
    objects = yaml.safe_load_all(said("kubectl", "kustomize", FOLDER / "proxy"))
    by_kind = {found["kind"]: found for found in objects}
    equal({port["name"]: port["port"] for port in by_kind["Service"]["spec"]["ports"]}, PORTS)
    [spec] = by_kind["DaemonSet"]["spec"]["template"]["spec"]["containers"]
    names = {f"quorate-members.{NAMESPACE}.svc.cluster.local": [pod.address for pod in pods]}
    serve_names("127.0.0.1", lambda name: names.get(name, []))
    proxy = Proxy(DIRECTORY, "proxy", "127.0.2.1")
    proxy.command, proxy.variables = [proxy.program, *spec["args"]], variables_of("proxy", spec)
    folder = spec["volumeMounts"][0]["mountPath"]
    proxy.mount(folder)
    for name, text in by_kind["ConfigMap"]["data"].items():
        pathlib.Path(proxy.moved(folder), name).write_text(text)
    with proxy:
        until(lambda: len(proxy.servers("ready")) == len(pods), 60, "the proxy does not find all pods")
        proxy.await_nodes()
        has_the_keys(proxy)


def has_the_keys(pod: Container) -> None:
    equal(len(pod.call("kv/range", key=b"0/", range_end=b"00")["kvs"]), BATCH)


def pods_restart_in_turn(pods: list[Pod]) -> None:
    for pod in reversed(pods):
        pod.process.terminate()
        # Kubernetes waits 30 seconds, of which the hook takes five.
        equal(pod.process.wait(25), 0)
        pod.start()
        pod.await_ready()
        has_the_keys(pod)


def lost_volume_is_replaced(pod: Pod, other: Pod) -> None:
    """As docs/operate/containers.md says for pods without TLS, which may not replace themselves."""
    pod.kill()
    shutil.rmtree(pod.moved(pod.variables["QUORATE_DATA_DIR"]))
    pod.start()
    peer = f"{pod.variables['ADDRESS']}:2380"
    for order in [("remove", pod.name), ("add", pod.name, "--peer", peer)]:
        said(QUORATE, "member", *order, "--endpoints", other.at["etcd"])
    pod.await_ready()
    has_the_keys(pod)


def objects_are_accepted(pods: list[Pod]) -> None:
    server = api_server.start(API_SERVER, DIRECTORY / "api", [pod.at["etcd"] for pod in pods])
    try:
        kubectl = functools.partial(
            said, "kubectl", "--kubeconfig=/dev/null", f"--cache-dir={DIRECTORY / 'kubectl'}",
            f"--server=https://127.0.0.1:{api_server.PORT}", f"--token={api_server.TOKEN}",
            f"--certificate-authority={DIRECTORY / 'api/apiserver.crt'}", "--warnings-as-errors")
        kubectl("create", "namespace", NAMESPACE)
        kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/warn=restricted")
        for folder in sorted(path for path in FOLDER.iterdir() if path.is_dir()):
            taken = kubectl("apply", "--namespace", NAMESPACE, "--dry-run=server",
                            "--validate=strict", "--kustomize", folder)
            equal(taken.count("created (server dry run)"), {"proxy": 3, "secure": 5}.get(folder.name, 4))
    finally:
        server.kill()
        server.wait()


def secure_pods_need_a_password() -> None:
    """With the Secret that docs/operate/containers.md makes."""
    made = DIRECTORY / "quorate-cluster"
    said(QUORATE, "init", "--dir", made, f"quorate.{NAMESPACE}.svc",
         "--san", f"*.quorate-members.{NAMESPACE}.svc")
    login = ("--user", "root:" + (made / "n1/root-password").read_text().strip())
    for number in range(3):
        shutil.rmtree(DIRECTORY / f"quorate-{number}", ignore_errors=True)
    pods = pods_of(list(yaml.safe_load_all(said("kubectl", "kustomize", FOLDER / "secure"))))
    with contextlib.ExitStack() as stack:
        for pod in pods:
            shutil.copytree(made / "n1", pod.moved("/etc/quorate"), dirs_exist_ok=True)
            stack.enter_context(pod)
        for pod in pods:
            pod.await_ready()
        status = [QUORATE, "status", "--endpoints", pods[0].at["etcd"], "--cacert",
                  made / "n1/ca.pem"]
        assert "3 of 3" in said(*status, *login)
        refusal = subprocess.run(status, capture_output=True, text=True, check=False).stderr
        assert "user name is empty" in refusal, refusal


def main() -> None:
    isolate()
    objects = list(yaml.safe_load_all(said("kubectl", "kustomize", FOLDER / "base")))
    with contextlib.ExitStack() as stack:
        pods = [stack.enter_context(pod) for pod in pods_of(objects)]
        checks = [
            ("the pods become ready and serve all protocols", lambda: pods_serve(pods, objects)),
            ("the proxy reaches all pods", lambda: proxy_reaches_all_pods(pods)),
            ("the pods restart in turn", lambda: pods_restart_in_turn(pods)),
            ("a pod with a lost volume is replaced", lambda: lost_volume_is_replaced(*pods[1:])),
            ("the API server takes all objects under the restricted policy",
             lambda: objects_are_accepted(pods)),
        ]
        has_held = all(holds(name, check) for name, check in checks)
    sys.exit(not (has_held and holds("the secure pods need a password", secure_pods_need_a_password)))


if __name__ == "__main__":
    main()
