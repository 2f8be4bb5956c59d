"""deploy/helm: a release scales, loses a volume and upgrades under load, and keeps all its writes.

Usage: chart_scaling.py QUORATE DIRECTORY FOLDERS. Prints `ok <name>` or `FAIL <name>: <why>`.

FOLDERS have helm, kubectl, kube-apiserver and kube-controller-manager, and are separated as in PATH.
Helm and Kubernetes' controllers are the real ones. `kubelet` runs the pods, those of the hooks
included, as processes in network namespaces.
"""

import json
import pathlib
import signal
import subprocess
import sys
import time
import urllib.request

import confluent_kafka.admin
from chart_load import PARTITIONS, PROXY, TOPIC, Load
from control_plane import (
    CHART,
    NAMESPACE,
    S3,
    ControlPlane,
    Object,
    kubectl,
    use_programs,
)
from kubelet import Kubelet
from namespaces import GATEWAY, Network, begin, said
from nodes import until
from proxy import servers_at
from report import equal, holds, title

QUORATE, DIRECTORY = sys.argv[1], pathlib.Path(sys.argv[2]).resolve()
OUTSIDE = "outside.test"
VALUES: Object = {
    "image": {"tag": "first"},
    "trustedProxies": ["10.77.0.0/16"],
    "proxy": {"enabled": True, "sendProxyProtocol": True, "oneSqlNode": True},
    "outside": {"enabled": True, "domain": OUTSIDE},
    "archive": {"location": "s3://backups/shop", "endpoint": f"http://{S3}", "credentialsSecret": "store",
                "env": [{"name": "AWS_EC2_METADATA_DISABLED", "value": "true"}]},
}
READY_SECONDS = 300


class Release:
    """Each check continues from the state that the one before has left."""

    def __init__(self) -> None:
        self.network = Network(DIRECTORY, QUORATE, self.addresses)
        self.api = ControlPlane(self.network)
        self.kubelet = Kubelet(self.network, self.api)
        self.secret = DIRECTORY / "quorate-cluster/n1"
        said(QUORATE, "init", "--dir", self.secret.parent, f"quorate.{NAMESPACE}.svc",
             "--san", f"*.quorate-members.{NAMESPACE}.svc,{PROXY},*.{OUTSIDE}")
        self.load = Load(self.secret, f"quorate-0.{OUTSIDE}:9094,quorate-1.{OUTSIDE}:9094")

    def addresses(self, name: str) -> list[str]:
        return self.kubelet.addresses(name.replace(f".{OUTSIDE}", "-outside"))

    def the_installation_founds_a_cluster(self) -> None:
        kubectl("create", "secret", "generic", "quorate", "--from-file", self.secret)
        kubectl("create", "secret", "generic", "store", "--from-literal=AWS_ACCESS_KEY_ID=test",
                "--from-literal=AWS_SECRET_ACCESS_KEY=test", "--from-literal=AWS_REGION=us-east-1")
        said(QUORATE, "archive", "keygen", DIRECTORY / "archive.key")
        kubectl("create", "secret", "generic", "quorate-archive", "--from-file", DIRECTORY / "archive.key")
        urllib.request.urlopen(urllib.request.Request(f"http://{S3}/backups", method="PUT"), timeout=60).close()
        said("helm", "install", "quorate", CHART, "--values=-", given=json.dumps(VALUES))
        self.await_nodes(3)
        self.quorate("topics", "create", TOPIC, "--partitions", PARTITIONS)
        self.load.start()

    def the_proxy_names_the_client_and_sends_sql_to_the_leader(self) -> None:
        def leader_alone_is_up() -> bool:
            groups = json.loads(self.quorate("shards", "--json"))
            leader = next(group["leader"] for group in groups if group["holds"] == "tables")
            states = sorted(row["status"] for row in servers_at(PROXY, "sql-leader").values())
            with self.load.session() as session:
                equal(session.execute(query).fetchall(), [(GATEWAY,)])
                connected = said("nsenter", f"--net=/run/netns/{self.kubelet.pod(leader).host.namespace}",
                                 "ss", "--no-header", "--tcp", "state", "established", "sport = 5432")
            return states == ["NOLB", "NOLB", "UP"] and bool(connected)

        query = "select host(client_addr) from pg_stat_activity where pid = pg_backend_pid()"
        until(leader_alone_is_up, 60, "the proxy does not follow the leader")

    def two_pods_join_and_no_other_restarts(self) -> None:
        before = self.kubelet.starts.copy()
        self.upgrade("replicas=5")
        self.await_nodes(5)
        equal(sorted(name for name in self.kubelet.starts - before if "scaling" not in name),
              ["quorate-3", "quorate-4"])
        admin = confluent_kafka.admin.AdminClient(self.load.kafka)
        until(lambda: {(it.host, it.port) for it in admin.list_topics(timeout=30).brokers.values()}
              == {(f"quorate-{number}.{OUTSIDE}", 9094) for number in range(5)}, 60, "Kafka lacks a broker")

    def a_stopped_cluster_keeps_its_volumes_and_starts_only_with_all(self) -> None:
        claims, members = self.claims(), self.members()
        self.upgrade("replicas=0")
        until(lambda: not self.node_pods(), READY_SECONDS, "a pod still runs")
        self.upgrade_fails("replicas=3", hook_says="Set replicas to 5 first")
        equal((self.node_pods(), self.claims()), ({}, claims))
        self.upgrade("replicas=5")
        self.await_nodes(5)
        equal((self.members(), self.claims()), (members, claims))

    def without_a_majority_an_upgrade_removes_nothing(self) -> None:
        claims, members = self.claims(), self.members()
        paused = [self.kubelet.pod(f"quorate-{number}").process for number in (1, 2, 3)]
        try:
            for process in filter(None, paused):
                process.send_signal(signal.SIGSTOP)
            self.upgrade_fails("replicas=3", hook_says="No node was removed")
            # The hooks let through an upgrade that removes no node, since it may be the repair.
            self.upgrade("replicas=5")
        finally:
            for process in filter(None, paused):
                process.send_signal(signal.SIGCONT)
        self.await_nodes(5)
        equal((self.members(), self.claims()), (members, claims))

    def a_rollback_reverts_an_upgrade_that_failed_after_a_removal(self) -> None:
        claims, revision = self.claims(), json.loads(said("helm", "status", "quorate", "--output=json"))["version"]
        # The first hook succeeds, and the API server then rejects the StatefulSet.
        self.upgrade_fails("replicas=4,storage.size=1Gi", hook_says="")
        starts = self.kubelet.starts["quorate-4"]
        until(lambda: self.kubelet.starts["quorate-4"] > starts + 1, 60, "the removed node does not exit")
        equal((list(self.members()), self.claims()), (names(4), claims))
        said("helm", "rollback", "quorate", revision)
        self.await_nodes(5)
        equal(changed(claims, self.claims()), ["data-quorate-4"])

    def two_nodes_leave_and_their_claims_are_deleted(self) -> None:
        claims, before = self.claims(), self.kubelet.starts.copy()
        self.upgrade("replicas=3")
        equal(self.claims(), {name: claims[name] for name in sorted(claims)[:3]})
        self.await_nodes(3)
        equal([name for name in self.kubelet.starts - before if name in names(3)], [])

    def a_founder_that_lost_its_volume_replaces_itself(self) -> None:
        claims, members = self.claims(), self.members()
        lost = self.kubelet.pod("quorate-0")
        kubectl("delete", "--wait=false", "pvc/data-quorate-0", "pod/quorate-0")
        assert lost.process
        lost.process.kill()
        lost.thread.join()
        self.await_nodes(3)
        equal((changed(claims, self.claims()), changed(members, self.members())), (["data-quorate-0"], ["quorate-0"]))

    def a_new_image_restarts_the_pods_in_turn(self) -> None:
        def all_are_new() -> bool:
            pods = [pod for pod in self.kubelet.pods.values() if pod.name in members and not pod.deleted.is_set()]
            assert len(pods) >= 2, "two pods are down at once"
            return [pod.container["image"] for pod in pods if pod.is_ready] == ["quorate:second"] * 3

        members = self.members()
        self.upgrade("image.tag=second")
        until(all_are_new, 3 * READY_SECONDS, "a pod has the old image")
        self.await_nodes(3)
        equal(self.members(), members)

    def no_acknowledged_write_is_lost(self) -> None:
        self.load.finish()

    def the_scheduled_job_verifies_the_archive(self) -> None:
        self.quorate("archive", "mark", "end")
        kubectl("create", "job", "verify", "--from=cronjob/quorate-verify")
        ended = until(lambda: kubectl("get", "job/verify", "--output=jsonpath={.status.conditions[*].type}"),
                      READY_SECONDS, "the Job does not end")
        assert "Fail" not in ended, next(DIRECTORY.glob("verify-*.log")).read_text()

    def an_installation_over_retained_volumes_needs_them_all(self) -> None:
        claims = self.claims()
        said("helm", "uninstall", "quorate")
        until(lambda: not self.node_pods(), READY_SECONDS, "a pod still runs")
        self.helm_fails("install", "quorate", CHART, "--set=replicas=1,founders=1", hook_says="Set replicas to 3 first")
        said("helm", "uninstall", "quorate")
        equal(self.claims(), claims)

    def one_node_runs_with_an_issued_certificate_and_node_ports(self) -> None:
        """The check issues the certificate in place of cert-manager."""
        values = f"--set=replicas=1,security.secret=quorate,security.certManager.enabled=true,outside.domain={OUTSIDE}"
        install = ("install", "one", CHART, values, "--set=outside.enabled=true,outside.type=NodePort")
        self.helm_fails(*install, hook_says="needs all its 3 founders")
        said("helm", "uninstall", "one")
        said("helm", *install, "--set=founders=1")
        first, *others = json.loads(kubectl("get", "certificate/one", "--output=json"))["spec"]["dnsNames"]
        said(QUORATE, "init", "--dir", DIRECTORY / "issued", first, "--san", ",".join(others))
        files = {"ca.crt": "ca.pem", "tls.crt": "node.pem", "tls.key": "node-key.pem"}
        kubectl("create", "secret", "generic", "one-tls",
                *(f"--from-file={key}={DIRECTORY / 'issued/n1' / name}" for key, name in files.items()))
        until(lambda: self.kubelet.addresses("one"), READY_SECONDS, "the pod is not ready")
        admin = confluent_kafka.admin.AdminClient({**self.load.kafka, "bootstrap.servers": f"one-0.{OUTSIDE}:9094",
                                                   "ssl.ca.location": str(DIRECTORY / "issued/n1/ca.pem")})
        equal([(it.host, it.port) for it in admin.list_topics(timeout=60).brokers.values()],
              [(f"one-0.{OUTSIDE}", 31000)])

    def upgrade(self, values: str) -> None:
        said("helm", "upgrade", "quorate", CHART, "--reuse-values", "--timeout=10m", "--set", values)

    def upgrade_fails(self, values: str, hook_says: str) -> None:
        self.helm_fails("upgrade", "quorate", CHART, "--reuse-values", "--timeout=10m", "--set", values,
                        hook_says=hook_says)

    def helm_fails(self, *words: object, hook_says: str) -> None:
        done = subprocess.run(["helm", *map(str, words)], capture_output=True, text=True, check=False)
        assert done.returncode != 0, f"helm {words[0]} succeeds"
        log = max(DIRECTORY.glob("*-scaling-before-*.log"), key=lambda path: path.stat().st_mtime).read_text()
        assert hook_says in log and bool(hook_says) == ("scaling-before" in done.stderr), log + done.stderr

    def quorate(self, *words: object) -> str:
        return said(QUORATE, *words, "--endpoints", f"quorate.{NAMESPACE}.svc:2379",
                    "--cacert", self.load.authority, "--user", f"root:{self.load.password}")

    def members(self) -> dict[str, str]:
        """The id of each voter."""
        return {it["name"]: it["id"] for it in json.loads(self.quorate("member", "list", "--json")) if it["voter"]}

    def claims(self) -> dict[str, str]:
        return {name: claim["metadata"]["uid"] for name, claim in self.api.all("persistentvolumeclaims").items()}

    def node_pods(self) -> dict[str, Object]:
        return self.api.all("pods?labelSelector=app.kubernetes.io/name=quorate")

    def await_nodes(self, count: int) -> None:
        """Waits until so many pods are ready, vote and get the proxy's connections, and writes go on."""
        def passing() -> int:
            return sum(row["check_status"].endswith("L7OK") for row in servers_at(PROXY, "ready").values())

        until(lambda: len(self.kubelet.addresses("quorate")) == count, READY_SECONDS, "a pod is not ready")
        until(lambda: list(self.members()) == names(count), READY_SECONDS, "a pod does not vote")
        until(lambda: passing() == count, 60, "the proxy lacks a pod")
        if self.load.threads[0].is_alive():
            self.load.await_writes()


def names(count: int) -> list[str]:
    return [f"quorate-{number}" for number in range(count)]


def changed(before: dict[str, str], after: dict[str, str]) -> list[str]:
    equal(after.keys(), before.keys())
    return [name for name in before if before[name] != after[name]]


def main() -> None:
    begin()
    use_programs(sys.argv[3])
    release = Release()
    release.network.share_names()
    checks = [
        release.the_installation_founds_a_cluster,
        release.the_proxy_names_the_client_and_sends_sql_to_the_leader,
        release.two_pods_join_and_no_other_restarts,
        release.a_stopped_cluster_keeps_its_volumes_and_starts_only_with_all,
        release.without_a_majority_an_upgrade_removes_nothing,
        release.a_rollback_reverts_an_upgrade_that_failed_after_a_removal,
        release.two_nodes_leave_and_their_claims_are_deleted,
        release.a_founder_that_lost_its_volume_replaces_itself,
        release.a_new_image_restarts_the_pods_in_turn,
        release.no_acknowledged_write_is_lost,
        release.the_scheduled_job_verifies_the_archive,
        release.an_installation_over_retained_volumes_needs_them_all,
        release.one_node_runs_with_an_issued_certificate_and_node_ports,
    ]
    with release.api:
        release.api.start()
        release.api.start_controllers()
        release.kubelet.start()
        for check in checks:
            began = time.monotonic()
            if not holds(title(check), check):
                sys.exit(1)
            print(f"      that took {time.monotonic() - began:.0f} s", flush=True)


if __name__ == "__main__":
    main()
