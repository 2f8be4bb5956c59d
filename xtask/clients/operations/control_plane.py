"""Kubernetes' API server and controller manager in an isolated network, with RBAC.

A Quorate node stores their state, and also serves S3 for an archive. `kubelet` runs the pods.
"""

import contextlib
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import urllib.request
from typing import Any

from containers import ROOT
from namespaces import GATEWAY, Network, end, said
from nodes import until

CHART = ROOT / "deploy/helm/quorate"
NAMESPACE = "shop"
PORT, TOKEN = 36443, "for-checks-in-an-isolated-network"
ETCD, S3 = "127.0.0.1:32379", f"{GATEWAY}:39000"
CONTROLLERS = ("daemonset", "garbagecollector", "job", "persistentvolume-binder", "pvc-protection",
               "root-ca-cert-publisher", "serviceaccount", "statefulset")
# Stand-ins for the definitions that cert-manager and the Prometheus operator install.
CUSTOM_KINDS = {"cert-manager.io": ("Certificate", "Issuer"),
                "monitoring.coreos.com": ("PodMonitor", "PrometheusRule")}

Object = dict[str, Any]


class Rejected(OSError):
    """The API server has responded with an error."""


class ControlPlane(contextlib.ExitStack):
    """Once it has started, `kubectl` and `helm` use it, in `NAMESPACE`."""

    def __init__(self, network: Network) -> None:
        super().__init__()
        self.quorate, self.directory = network.programs / "quorate", network.directory / "control"
        self.authority, self.key = self.directory / "apiserver.crt", self.directory / "account.key"
        self.configuration = self.directory / "kubeconfig"

    def start(self) -> None:
        self.directory.mkdir()
        self.launch(self.quorate, "start", data_dir=self.directory / "store", etcd=ETCD, s3=S3,
                    peer="127.0.0.1:32380", admin="127.0.0.1:32381")
        until(lambda: urllib.request.urlopen(f"http://{ETCD}/readyz", timeout=5), 60, "the store is not ready")
        said("openssl", "genrsa", "-out", self.key, "2048")
        (self.directory / "tokens.csv").write_text(f'{TOKEN},admin,1,"system:masters"\n')
        self.launch("kube-apiserver", etcd_servers=f"http://{ETCD}", bind_address=GATEWAY,
                    advertise_address=GATEWAY, secure_port=PORT, cert_dir=self.directory,
                    token_auth_file=self.directory / "tokens.csv", authorization_mode="RBAC",
                    service_cluster_ip_range="10.96.0.0/24", endpoint_reconciler_type="none",
                    service_account_issuer="https://kubernetes.default.svc",
                    service_account_key_file=self.key, service_account_signing_key_file=self.key,
                    disable_admission_plugins="TaintNodesByCondition")
        until(lambda: self.call("GET", "/readyz") == {}, 180, "the API server is not ready")
        self.configure_clients()
        kubectl("create", "namespace", NAMESPACE)
        kubectl("label", "namespace", NAMESPACE,
                *(f"pod-security.kubernetes.io/{mode}=restricted" for mode in ("enforce", "warn")))
        for group, kinds in CUSTOM_KINDS.items():
            for kind in kinds:
                kubectl("create", "--filename=-", given=json.dumps(definition(group, kind)))
        kubectl("wait", "--for=condition=Established", "customresourcedefinitions", "--all")

    def start_controllers(self) -> None:
        self.launch("kube-controller-manager", kubeconfig=self.configuration, secure_port=0,
                    controllers=",".join(CONTROLLERS), leader_elect="false",
                    root_ca_file=self.authority, pvclaimbinder_sync_period="2s",
                    flex_volume_plugin_dir=self.directory / "plugins")

    def launch(self, program: str | pathlib.Path, *words: str, **options: object) -> None:
        flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        with open(self.directory / f"{os.path.basename(program)}.log", "wb") as log:
            self.callback(end, subprocess.Popen([program, *words, *flags], stdout=log, stderr=log))

    def configure_clients(self) -> None:
        cluster = {"server": f"https://{GATEWAY}:{PORT}", "certificate-authority": str(self.authority)}
        self.configuration.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": NAMESPACE}}],
        }))
        self.configuration.chmod(0o600)
        os.environ["KUBECONFIG"] = str(self.configuration)
        for name in ("KUBECACHEDIR", "HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"):
            os.environ[name] = str(self.directory / name.lower())

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        """A path without a leading slash is one of the core group, in `NAMESPACE`."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.authority)
        path = path if path.startswith("/") else f"/api/v1/namespaces/{NAMESPACE}/{path}"
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection = http.client.HTTPSConnection(GATEWAY, PORT, timeout=60, context=context)
        with contextlib.closing(connection):
            connection.request(method, path, json.dumps(body) if body else None,
                               {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
            response = connection.getresponse()
            text = response.read()
        if response.status >= 300:
            raise Rejected(f"{method} {path}: {response.status} {text[:300]!r}")
        return json.loads(text) if text.startswith(b"{") else {}

    def all(self, resource: str) -> dict[str, Object]:
        return {item["metadata"]["name"]: item for item in self.call("GET", resource)["items"]}


def definition(group: str, kind: str) -> Object:
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{group}"},
            "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}}


def kubectl(*words: object, given: str | None = None) -> str:
    return said("kubectl", *words, given=given)


def use_programs(folders: str) -> None:
    """Prefers the programs in these folders, which are separated as in PATH."""
    os.environ["PATH"] = f"{folders}{os.pathsep}{os.environ['PATH']}"
