"""deploy/helm: the chart passes `helm lint`, and an API server takes its variants and the overlays.

Usage: chart_objects.py QUORATE DIRECTORY FOLDERS. Prints `ok <name>` or `FAIL <name>: <why>`.

FOLDERS have helm, kubectl and kube-apiserver, and are separated as in PATH. No pod runs here;
`chart_scaling` runs them.
"""

import json
import pathlib
import subprocess
import sys

import yaml
from containers import ROOT
from control_plane import CHART, NAMESPACE, ControlPlane, Object, kubectl, use_programs
from namespaces import Network, begin, said
from report import equal, holds, title

QUORATE, DIRECTORY = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
OVERLAYS = ROOT / "deploy/kubernetes"
EVERYTHING: Object = {
    "image": {"repository": "registry.example.org/quorate", "tag": "1.2.3", "pullSecrets": [{"name": "pull"}]},
    "security": {"secret": "passwords", "certManager": {"enabled": True, "dnsNames": ["db.example.org"]}},
    "settings": {"postgres-version": 17, "quota-backend-bytes": 8 << 30, "auto-finalize": True},
    "env": [{"name": "QUORATE_LOG", "value": "info"}],
    "trustedProxies": ["10.1.0.0/16"],
    "storage": {"className": "fast"},
    "placement": {"nodeSelector": {"pool": "data"}, "tolerations": [{"operator": "Exists"}],
                  "priorityClassName": "high"},
    "podLabels": {"team": "shop"},
    "podAnnotations": {"example.org/note": "yes"},
    "proxy": {"enabled": True, "sendProxyProtocol": True, "oneSqlNode": True, "oneRedisNode": True,
              "tolerations": [{"operator": "Exists"}]},
    "outside": {"enabled": True, "domain": "example.org", "sourceRanges": ["192.0.2.0/24"]},
    "monitoring": {"podMonitor": True, "alerts": True, "labels": {"release": "prometheus"}},
    "archive": {"location": "s3://backups/shop", "env": [{"name": "AWS_REGION", "value": "eu-west-1"}],
                "serviceAccountAnnotations": {"example.org/role": "backups"}},
}
VARIANTS: dict[str, Object] = {
    "default": {},
    "everything": EVERYTHING,
    "stopped": {**EVERYTHING, "replicas": 0},
    "largest": {**EVERYTHING, "replicas": 32, "founders": 9},
    "open": {"replicas": 1, "founders": 1, "security": {"enabled": False},
             "networkPolicy": {"enabled": False}, "disruptionBudget": {"enabled": False}},
    "closed": {"proxy": {"enabled": True}, "networkPolicy": {"clients": [], "monitoring": []}},
    "own-issuer": {
        "security": {"certManager": {"enabled": True, "issuerRef": {"kind": "ClusterIssuer", "name": "ours"}}},
        "outside": {"enabled": True, "domain": "example.org", "type": "NodePort"},
        "archive": {"location": "gs://backups", "credentialsSecret": "keys", "verify": {"replay": False}}},
}
# Each with a part of the error that it must cause.
MISTAKES = {"replicas=33": "replicas", "replicas=-1": "replicas", "founders=10": "founders",
            "replica=5": "replica", "outside.enabled=true": "domain", "archive.location=/tmp": "location",
            "proxy.enabled=true,proxy.sendProxyProtocol=true": "trustedProxies"}


def helm(*words: object, values: Object) -> str:
    return said("helm", *words, CHART, "--namespace", NAMESPACE, "--values=-", given=json.dumps(values))


def rendered(values: Object, kind: str) -> list[Object]:
    objects = yaml.safe_load_all(helm("template", "quorate", values=values))
    return [found for found in objects if found and found["kind"] == kind]


def each_variant_passes_lint() -> None:
    for values in VARIANTS.values():
        helm("lint", "--strict", values=values)


def wrong_values_are_rejected() -> None:
    for mistake, cause in MISTAKES.items():
        done = subprocess.run(["helm", "template", "quorate", CHART, "--set", mistake],
                              capture_output=True, text=True, check=False)
        assert done.returncode != 0 and cause in done.stderr, f"{mistake}: {done.stderr}"


def scaling_changes_no_pod() -> None:
    templates = [rendered({**EVERYTHING, "replicas": count}, "StatefulSet")[0]["spec"]["template"]
                 for count in (0, 3, 5)]
    equal(templates, templates[:1] * 3)
    variables = {it["name"]: it.get("value") for it in templates[0]["spec"]["containers"][0]["env"]}
    equal(variables["QUORATE_QUOTA_BACKEND_BYTES"], str(8 << 30))


def a_stopped_release_has_no_hooks() -> None:
    equal(rendered(VARIANTS["stopped"], "Job"), [])


def the_packaged_chart_has_all_alerts() -> None:
    said("helm", "package", CHART, "--destination", DIRECTORY, "--version=1.2.3", "--app-version=1.2.3")
    text = said("helm", "template", "quorate", DIRECTORY / "quorate-1.2.3.tgz", "--set=monitoring.alerts=true")
    [rule] = (found for found in yaml.safe_load_all(text) if found["kind"] == "PrometheusRule")
    files = sorted((ROOT / "packaging/prometheus").glob("*.yaml"))
    equal(rule["spec"]["groups"], [group for file in files for group in yaml.safe_load(file.read_text())["groups"]])
    assert "image: quorate:1.2.3" in text


def the_overlays_are_current() -> None:
    said(OVERLAYS / "generate.sh", "--check")


def the_api_server_takes_each_variant_under_the_restricted_policy() -> None:
    """Without controllers, the hooks' Jobs would never end, so they are only validated."""
    for name, values in VARIANTS.items():
        kubectl("create", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "--filename=-",
                given=helm("template", name, values=values))
        helm("install", "--no-hooks", name, values=values)
        helm("upgrade", "--no-hooks", "--set=replicas=5", name, values=values)
        said("helm", "uninstall", name)


def each_overlay_applies_over_an_earlier_installation() -> None:
    released = pathlib.Path(__file__).with_name("released_objects.yaml").read_text()
    for overlay in ("base", "secure", "trial"):
        kubectl("apply", "--filename=-", given=released.replace("20Gi", "4Gi") if overlay == "trial" else released)
        for folder in (overlay, "proxy"):
            kubectl("apply", "--validate=strict", "--warnings-as-errors", "--kustomize", OVERLAYS / folder)
        for folder in (overlay, "proxy"):
            kubectl("delete", "--kustomize", OVERLAYS / folder)


def main() -> None:
    begin()
    use_programs(sys.argv[3])
    checks = [each_variant_passes_lint, wrong_values_are_rejected, scaling_changes_no_pod,
              a_stopped_release_has_no_hooks, the_packaged_chart_has_all_alerts, the_overlays_are_current,
              the_api_server_takes_each_variant_under_the_restricted_policy,
              each_overlay_applies_over_an_earlier_installation]
    with ControlPlane(Network(DIRECTORY, QUORATE, lambda _: [])) as api:
        api.start()
        results = [holds(title(check), check) for check in checks]
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
