"""docs/operate/security.md takes hosts from nothing to a secure cluster, and keeps it running.

Usage: checks.py QUORATE DIRECTORY. Prints `ok <name>` or `FAIL <name>: <why>`. Takes root.
"""

import asyncio
import contextlib
import itertools
import os
import pathlib
import shutil
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import boto3
import psycopg
import redis
from botocore.config import Config
from hosts import NOBODY, OPERATOR_ADDRESS, Host, Operator, isolate
from nodes import until
from playwright.sync_api import Error as BrowserError
from playwright.sync_api import sync_playwright
from report import equal, holds, title
from strangers import STRANGERS, Polling, secure
from temporalio.client import Client, TLSConfig

FLAGS = ["--disable-background-networking", "--disable-component-update", "--disable-gpu"]


class Checks:
    def __init__(self, operator: Operator, hosts: list[Host]) -> None:
        self.operator, self.hosts, self.authority = operator, hosts, operator.authority

    def sql(self, host: Host) -> psycopg.Connection:
        return psycopg.connect(
            host=host.address, user="root", password=self.operator.password(), dbname="postgres",
            sslmode="verify-full", sslrootcert=self.authority, channel_binding="require",
            autocommit=True)

    def keys(self, host: Host) -> redis.Redis:
        return redis.Redis(host.address, username="root", password=self.operator.password(),
                           ssl=True, ssl_ca_certs=self.authority, ssl_check_hostname=True,
                           socket_timeout=60, retry=None)

    def await_health(self, count: int) -> None:
        status = "quorate status 2>&1 || true"
        until(lambda: f"healthy: {count} of {count}" in self.operator.run(status), 180,
              "the cluster is not healthy")

    def no_client_gets_in_without_a_password_while_three_hosts_start(self) -> None:
        self.operator.follow("quorate init 10.0.0.1")
        polling = Polling(self.authority, [host.address for host in self.hosts[:3]])
        for host in self.hosts[:3]:
            host.start()
            # One node, and then a majority, runs for a while without the rest.
            time.sleep(3)
        polling.check()
        self.await_health(3)
        self.operator.follow("operator/env")
        for host in self.hosts[:3]:
            assert host.node
            equal(os.stat(f"/proc/{host.node.pid}").st_uid, NOBODY)
            assert "open to the network" not in host.log.read_text()

    def the_clients_of_the_page_log_in(self) -> None:
        self.operator.follow("role grant")
        self.operator.follow("kcat")

    def boto3_verifies_the_certificate(self) -> None:
        lines = self.operator.run("quorate access-key add root").replace("=", " ").splitlines()
        key, secret = (line.split()[-1] for line in lines[:2])
        s3 = boto3.session.Session(key, secret, region_name="us-east-1").client(
            "s3", endpoint_url="https://10.0.0.2:9000", verify=self.authority,
            config=Config(retries={"total_max_attempts": 1}))
        s3.create_bucket(Bucket="files")
        s3.put_object(Bucket="files", Key="a", Body=b"content")
        equal(s3.get_object(Bucket="files", Key="a")["Body"].read(), b"content")

    def temporal_verifies_the_certificate(self) -> None:
        async def start() -> str:
            tls = TLSConfig(server_root_ca_cert=pathlib.Path(self.authority).read_bytes())
            client = await Client.connect("10.0.0.3:7233", tls=tls, api_key="ann:PASSWORD")
            handle = await client.start_workflow("Order", id="order-1", task_queue="orders")
            return (await handle.describe()).workflow_type

        equal(asyncio.run(start()), "Order")

    def sql_binds_the_channel_and_shows_tls_and_plain_addresses(self) -> None:
        with self.sql(self.hosts[0]) as near, self.sql(self.hosts[1]) as far:
            query = """select ssl, version, left(cipher, 4), bits >= 128, client_dn, host(client_addr)
                from pg_stat_ssl join pg_stat_activity using (pid) where pid = %s"""
            for session in (near, far):
                equal(near.execute(query, [session.info.backend_pid]).fetchall(),
                      [(True, "TLSv1.3", "TLS_", True, None, OPERATOR_ADDRESS)])
            equal(near.execute("select inet_client_addr() << '10.0.0.0/8'").fetchone(), (True,))

    def chromium_verifies_the_certificate(self) -> None:
        def log_in(home: str) -> None:
            with sync_playwright() as playwright:
                page = playwright.chromium.launch(executable_path=shutil.which("chromium"),
                                                  args=FLAGS, env={"HOME": home}).new_page()
                page.set_default_timeout(120_000)
                page.goto("https://10.0.0.1:2385/")
                page.get_by_label("User").fill("root")
                page.get_by_label("Password").fill(self.operator.password())
                page.get_by_role("button", name="Log in").click()
                page.get_by_text("n3").first.wait_for()

        with tempfile.TemporaryDirectory() as home:
            store = pathlib.Path(home, ".pki/nssdb")
            store.mkdir(parents=True)
            certutil = ["certutil", "-d", f"sql:{store}"]
            subprocess.run([*certutil, "-N", "--empty-password"], check=True)
            try:
                log_in(home)
                raise AssertionError("Chromium accepts a CA that it does not know")
            except BrowserError as error:
                assert "ERR_CERT_AUTHORITY_INVALID" in error.message, error.message
            subprocess.run([*certutil, "-A", "-t", "C,,", "-n", "quorate", "-i", self.authority],
                           check=True)
            log_in(home)

    def a_fourth_host_joins_and_is_never_open(self) -> None:
        fourth = self.hosts[3]
        self.operator.follow("init --add")
        polling = Polling(self.authority, [fourth.address])
        fourth.start()
        polling.check()
        self.await_health(4)
        equal(self.keys(fourth).get("color"), b"blue")

    def write_until(self, is_done: threading.Event, number: int) -> int:
        """Connects again for each write. Returns their number."""
        host = self.hosts[number]
        for count in itertools.count(1):
            with self.sql(host) as session, self.keys(host) as keys:
                session.execute("insert into writes values (%s)", [number])
                equal(keys.incr(f"writes-{number}"), count)
            if is_done.wait(0.2):
                break
        return count

    def shows_its_new_certificate(self, host: Host) -> bool:
        issued = (self.operator.folder.parent / host.name / "node.pem").read_text()
        for port in STRANGERS:
            with secure(self.authority, host.address, port) as connection:
                if connection.getpeercert(True) != ssl.PEM_cert_to_DER_cert(issued):
                    return False
        return True

    def certificates_are_renewed_under_load(self) -> None:
        def contents(name: str) -> list[bytes]:
            return [(host.home / host.name / name).read_bytes() for host in self.hosts]

        keys, old, is_done = contents("node-key.pem"), contents("node.pem"), threading.Event()
        with self.sql(self.hosts[0]) as session, ThreadPoolExecutor() as pool:
            session.execute("create table writes (writer int)")
            writers = [pool.submit(self.write_until, is_done, number) for number in range(4)]
            try:
                until(lambda: session.execute("table writes").rowcount >= 8, 120, "too few writes")
                self.operator.follow("init --renew")
                until(lambda: all(map(self.shows_its_new_certificate, self.hosts)), 60,
                      "a port shows its old certificate")
                wanted = session.execute("table writes").rowcount + 8
                until(lambda: session.execute("table writes").rowcount >= wanted, 120, "no writes")
            finally:
                is_done.set()
            written = sum(writer.result() for writer in writers)
            equal(session.execute("table writes").rowcount, written)
        equal(contents("node-key.pem"), keys)
        assert not set(contents("node.pem")) & set(old)

    def status_names_the_killed_nodes_and_they_come_back_closed(self) -> None:
        for host in self.hosts[1:]:
            host.kill()
        until(lambda: "no majority: writes wait; start n2, n3, n4"
              in self.operator.run("quorate status || true"), 60, "status does not name them")
        polling = Polling(self.authority, [host.address for host in self.hosts[1:]])
        for host in self.hosts[1:]:
            host.start()
        polling.check()
        self.await_health(4)

    def without_authentication_the_same_clients_get_in_and_the_log_warns(self) -> None:
        self.operator.run("quorate auth disable")
        first = self.hosts[0]
        until(lambda: "open to the network" in first.log.read_text(), 60, "there is no warning")
        equal([port for port, ask in STRANGERS.items() if not ask(self.authority, first.address)], [])
        first.kill()
        polling = Polling(self.authority, [first.address])
        first.start()
        polling.check()


def main() -> None:
    isolate()
    logs = pathlib.Path(sys.argv[2])
    with contextlib.ExitStack() as cleanup:
        # Other users may be unable to reach the checkout.
        root = pathlib.Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        operator = Operator(root, sys.argv[1])
        hosts = [Host(root, logs, number) for number in range(1, 5)]
        for host in hosts:
            cleanup.callback(host.kill)
        checks = Checks(operator, hosts)
        others = [
            checks.the_clients_of_the_page_log_in,
            checks.boto3_verifies_the_certificate,
            checks.temporal_verifies_the_certificate,
            checks.sql_binds_the_channel_and_shows_tls_and_plain_addresses,
            checks.chromium_verifies_the_certificate,
            checks.a_fourth_host_joins_and_is_never_open,
            checks.certificates_are_renewed_under_load,
            checks.status_names_the_killed_nodes_and_they_come_back_closed,
            checks.without_authentication_the_same_clients_get_in_and_the_log_warns,
        ]
        first = checks.no_client_gets_in_without_a_password_while_three_hosts_start
        results = [holds(title(first), first)]
        if all(results):
            results += [holds(title(check), check) for check in others]
        sys.exit(not all(results))


if __name__ == "__main__":
    main()
