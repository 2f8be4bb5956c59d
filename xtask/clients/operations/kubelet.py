"""Runs the pods of a `ControlPlane` as processes, in place of a scheduler, a kubelet and a runtime.

It also provides volumes and DNS. Each pod has a network namespace, a new address, its user and its
volumes. Images, resource limits, placement and network policies have no effect, and the name of a
Service resolves to its pods.
"""

import base64
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import threading
import time
import traceback
import urllib.request
from collections import Counter

from control_plane import NAMESPACE, PORT, ControlPlane, Object, Rejected
from namespaces import GATEWAY, Host, Image, Network, end

MACHINE = "machine"
ENTRYPOINTS = {"quorate": ["quorate"], "haproxy": ["haproxy", "-db"]}
PERIOD_SECONDS, RESTART_SECONDS = 0.5, 3


class Kubelet:
    def __init__(self, network: Network, api: ControlPlane) -> None:
        self.network, self.api = network, api
        # By uid. The thread of `run` replaces these two instead of changing them.
        self.pods: dict[str, Pod] = {}
        self.services: dict[str, Object] = {}
        # How often the containers of each pod's name have started.
        self.starts: Counter[str] = Counter()
        self.volumes: set[pathlib.Path] = set()
        self.ending = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def start(self) -> None:
        self.api.call("POST", "/api/v1/nodes", {"metadata": {"name": MACHINE}})
        self.thread.start()
        self.api.callback(self.stop)

    def stop(self) -> None:
        self.ending.set()
        self.thread.join()
        for pod in self.pods.values():
            pod.thread.join()

    def pod(self, name: str) -> "Pod":
        """The running pod whose name begins so."""
        return next(pod for pod in self.pods.values() if pod.name.startswith(name) and pod.process)

    def addresses(self, name: str) -> list[str]:
        """Resolves SERVICE.NAMESPACE.svc and POD.SERVICE.NAMESPACE.svc."""
        name = name.removesuffix(".cluster.local").removesuffix(f".{NAMESPACE}.svc")
        wanted, _, service = name.rpartition(".")
        if not (spec := self.services.get(service, {}).get("spec")):
            return []
        return [pod.host.address for pod in self.pods.values()
                if spec["selector"].items() <= pod.labels.items() and wanted in ("", pod.name)
                and pod.process and (pod.is_ready or spec.get("publishNotReadyAddresses"))]

    def run(self) -> None:
        while not self.ending.wait(PERIOD_SECONDS):
            try:
                self.services = self.api.all("services")
                claims = self.api.all("persistentvolumeclaims")
                self.provide_volumes(claims)
                self.follow_pods(claims)
            except OSError as error:
                print(f"      the kubelet retries: {error}", flush=True)

    def volume(self, claim: Object) -> pathlib.Path:
        return self.network.directory / "volumes" / str(claim["metadata"]["uid"])

    def provide_volumes(self, claims: dict[str, Object]) -> None:
        """A volume's data is lost with its claim."""
        for name, claim in claims.items():
            if (folder := self.volume(claim)) not in self.volumes:
                uid, spec = claim["metadata"]["uid"], claim["spec"]
                self.api.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": uid}, "spec": {
                    "capacity": spec["resources"]["requests"], "accessModes": spec["accessModes"],
                    "hostPath": {"path": str(folder)},
                    "claimRef": {"namespace": NAMESPACE, "name": name, "uid": uid}}})
                folder.mkdir(parents=True)
                self.volumes.add(folder)
        for folder in self.volumes - set(map(self.volume, claims.values())):
            shutil.rmtree(folder)
            self.volumes.remove(folder)

    def follow_pods(self, claims: dict[str, Object]) -> None:
        listed = {pod["metadata"]["uid"]: pod for pod in self.api.all("pods").values()}
        for uid, pod in self.pods.items():
            if uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]:
                pod.deleted.set()
        self.pods = {uid: pod for uid, pod in self.pods.items() if uid in listed or pod.thread.is_alive()}
        for uid, found in listed.items():
            if uid in self.pods or "deletionTimestamp" in found["metadata"] or not has_volumes(found, claims):
                continue
            name = found["metadata"]["name"]
            self.api.call("POST", f"pods/{name}/binding",
                          {"metadata": {"name": name, "uid": uid}, "target": {"name": MACHINE}})
            self.pods = {**self.pods, uid: Pod(self, found)}
            self.pods[uid].thread.start()


def has_volumes(pod: Object, claims: dict[str, Object]) -> bool:
    names = [volume["persistentVolumeClaim"]["claimName"] for volume in pod["spec"].get("volumes", [])
             if "persistentVolumeClaim" in volume]
    return all(name in claims and claims[name]["status"]["phase"] == "Bound"
               and "deletionTimestamp" not in claims[name]["metadata"] for name in names)


class Pod:
    """A pod with one container, and the thread that runs it."""

    def __init__(self, kubelet: Kubelet, found: Object) -> None:
        self.kubelet, self.api, self.spec = kubelet, kubelet.api, found["spec"]
        self.name, self.uid, self.labels = (found["metadata"][key] for key in ("name", "uid", "labels"))
        [self.container] = self.spec["containers"]
        self.user = self.spec["securityContext"]["runAsUser"]
        self.host = Host(kubelet.network, self.name)
        self.process: subprocess.Popen[bytes] | None = None
        self.is_ready, self.deleted = False, threading.Event()
        self.thread = threading.Thread(target=self.run)

    def goes_on(self, seconds: float) -> bool:
        return not self.deleted.wait(seconds) and not self.kubelet.ending.is_set()

    def run(self) -> None:
        try:
            self.run_container()
        except Exception:  # noqa: BLE001 (a check then fails for lack of this pod)
            traceback.print_exc()
        if self.process:
            end(self.process)
        self.process, self.is_ready = None, False
        self.host.remove()
        while self.goes_on(PERIOD_SECONDS):
            pass
        with contextlib.suppress(Rejected):
            self.api.call("DELETE", f"pods/{self.name}",
                          {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def run_container(self) -> None:
        image = self.image()
        while self.goes_on(0):
            self.kubelet.starts[self.name] += 1
            self.process = process = self.host.start(image)
            self.report("Running", is_ready=False)
            while process.poll() is None and self.goes_on(1):
                if (is_ready := self.passes_probe()) != self.is_ready:
                    self.report("Running", is_ready)
            if process.poll() is None and self.deleted.is_set():
                self.terminate(process, image)
            if self.spec["restartPolicy"] == "Never" or self.deleted.is_set():
                return self.report("Succeeded" if process.poll() == 0 else "Failed", is_ready=False)
            self.report("Running", is_ready=False)
            self.goes_on(RESTART_SECONDS)

    def terminate(self, process: subprocess.Popen[bytes], image: Image) -> None:
        give_up = time.monotonic() + self.spec["terminationGracePeriodSeconds"]
        self.is_ready = False
        if hook := self.container.get("lifecycle", {}).get("preStop"):
            self.host.start(image._replace(command=hook["exec"]["command"])).wait()
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(give_up - time.monotonic())
        end(process)

    def passes_probe(self) -> bool:
        if not (probe := self.container.get("readinessProbe")):
            return True
        ports = {port["name"]: port["containerPort"] for port in self.container["ports"]}
        url = f"http://{self.host.address}:{ports[probe['httpGet']['port']]}{probe['httpGet']['path']}"
        with contextlib.suppress(OSError), urllib.request.urlopen(url, timeout=probe["timeoutSeconds"]):
            return True
        return False

    def report(self, phase: str, is_ready: bool) -> None:
        self.is_ready = is_ready
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
        # The pod may be gone.
        with contextlib.suppress(Rejected):
            self.api.call("PATCH", f"pods/{self.name}/status", {
                "metadata": {"uid": self.uid},
                "status": {"phase": phase, "podIP": self.host.address, "conditions": [ready]}})

    def image(self) -> Image:
        variables = {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for source in self.container.get("envFrom", []):
            variables |= {key: it.decode() for key, it in self.files("secret", source["secretRef"]).items()}
        fields = {"metadata.name": self.name, "metadata.namespace": NAMESPACE}
        for variable in self.container.get("env", []):
            field = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            variables[variable["name"]] = fields[field] if field else expanded(variable.get("value", ""), variables)
        command = self.container.get("command") or ENTRYPOINTS[self.container["image"].split(":")[0]]
        words = [expanded(word, variables) for word in [*command, *self.container.get("args", [])]]
        folders = {volume["name"]: self.folder(volume) for volume in self.spec["volumes"]}
        mounts = {mount["mountPath"]: folders[mount["name"]] for mount in self.container["volumeMounts"]}
        return Image(words, variables, self.user, mounts)

    def folder(self, volume: Object) -> pathlib.Path:
        folder = self.kubelet.network.directory / "pods" / self.uid / volume["name"]
        if claim := volume.get("persistentVolumeClaim"):
            folder = self.kubelet.volume(self.api.call("GET", f"persistentvolumeclaims/{claim['claimName']}"))
        folder.mkdir(parents=True, exist_ok=True)
        if claim or "emptyDir" in volume:
            os.chown(folder, 0, self.spec["securityContext"]["fsGroup"])
            folder.chmod(0o2770)
            return folder
        [(kind, source)] = ((kind, source) for kind, source in volume.items() if kind != "name")
        for part in source["sources"] if kind == "projected" else [{kind: source}]:
            for name, content in self.files(*next(iter(part.items()))).items():
                (folder / name).write_bytes(content)
                os.chown(folder / name, 0, self.spec["securityContext"].get("fsGroup", 0))
                (folder / name).chmod(source["defaultMode"])
        return folder

    def files(self, kind: str, source: Object) -> dict[str, bytes]:
        """The contents of a volume's source, by file name."""
        if kind == "downwardAPI":
            return {"namespace": NAMESPACE.encode()}
        if kind == "serviceAccountToken":
            issued = self.api.call("POST", f"serviceaccounts/{self.spec['serviceAccountName']}/token", {"spec": {}})
            return {source["path"]: issued["status"]["token"].encode()}
        name = source.get("name") or source["secretName"]
        while not (found := self.api.all(f"{kind.lower()}s?fieldSelector=metadata.name={name}")):
            if source.get("optional") or not self.goes_on(1):
                return {}
        decode = base64.b64decode if kind == "secret" else str.encode
        data = found[name]["data"]
        items = source.get("items") or [{"key": key, "path": key} for key in data]
        return {item["path"]: decode(data[item["key"]]) for item in items}


def expanded(text: str, variables: dict[str, str]) -> str:
    """Replaces `$(NAME)` and `$$` as Kubernetes does."""
    return re.sub(r"\$\$|\$\(([^)]*)\)",
                  lambda used: "$" if used[0] == "$$" else variables.get(used[1], used[0]), text)
