"""A cluster of `quorate dev --secure` with the troubles that the console has to show."""

import asyncio
import json
import logging
import os
import pathlib
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from datetime import timedelta
from typing import Self

import boto3
import confluent_kafka
import psycopg
import redis
from temporalio import activity, workflow
from temporalio.client import Client, TLSConfig
from temporalio.common import RetryPolicy
from temporalio.exceptions import ApplicationError
from temporalio.worker import UnsandboxedWorkflowRunner, Worker

# What users wrote. If it became markup, the browser would find the element or see the request.
HOSTILE = '<img id=hostile src=//elsewhere.invalid onerror="alert(1)">'
SLOW_STATEMENT = "select item, pg_sleep(2) from stock where n < 1 limit 1"
FAILURE = "card service is down"
# The user ann may read only the topic `orders`. None of these words is hers to see.
SECRETS = ["wages", "stock", "pay-2", FAILURE, "session:", "/app/", "hostile", "payslips",
           "receipt-"]
ANNS_PASSWORD = "ann's own"


@activity.defn
async def charge(fails_with: str) -> None:
    if fails_with:
        raise ApplicationError(fails_with)


@workflow.defn
class Payment:
    @workflow.run
    async def run(self, fails_with: str) -> None:
        retries = RetryPolicy(initial_interval=timedelta(seconds=0.2))
        await workflow.execute_activity(
            charge, fails_with, start_to_close_timeout=timedelta(seconds=30), retry_policy=retries)
        await workflow.wait_condition(lambda: False)


@workflow.defn
class Receipt:
    @workflow.run
    async def run(self, fails: bool) -> None:
        if fails:
            raise ApplicationError("no paper")


class Scene:
    """Its processes end with the `with` statement."""

    def __init__(self, binary: str, directory: pathlib.Path, offset: str) -> None:
        self.binary, self.directory = binary, directory
        self.authority = str(directory / "tls/ca.pem")
        self.ended = threading.Event()
        self.threads: list[threading.Thread] = []
        self.command = [binary, "dev", "--secure", "--json", "--offset", offset, "--data-dir", directory]
        self.nodes: dict[str, dict] = {}
        self.password = ""

    def __enter__(self) -> Self:
        self.dev = subprocess.Popen(self.command, stdout=subprocess.PIPE, text=True)
        for line in map(json.loads, self.dev.stdout or []):
            if "ready" in line:
                self.password = (self.directory / "root-password").read_text().strip()
                return self
            self.nodes[line["name"]] = line
        raise AssertionError(f"the cluster did not start; its logs are in {self.directory}")

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        for thread in self.threads:
            thread.join(10)
        self.dev.send_signal(signal.SIGINT)
        self.dev.wait(60)

    def quorate(self, *words: str, check: bool = True) -> str:
        login = {"QUORATE_ENDPOINTS": self.nodes["n1"]["etcd"], "QUORATE_CACERT": self.authority,
                 "QUORATE_USER": "root", "QUORATE_PASSWORD": self.password}
        return subprocess.run([self.binary, *words], env=os.environ | login, check=check,
                              stdout=subprocess.PIPE, text=True).stdout

    def kill(self, name: str) -> None:
        os.kill(self.nodes[name]["pid"], signal.SIGKILL)

    def processor_seconds(self, name: str) -> float:
        fields = pathlib.Path(f"/proc/{self.nodes[name]['pid']}/stat").read_text().rsplit(")")[-1]
        return sum(map(int, fields.split()[11:13])) / os.sysconf("SC_CLK_TCK")

    def sql(self, name: str) -> psycopg.Connection:
        host, port = self.nodes[name]["postgres"].split(":")
        return psycopg.connect(host=host, port=port, user="root", password=self.password,
                               dbname="postgres", sslrootcert=self.authority, autocommit=True)

    def redis(self, name: str) -> redis.Redis:
        host, port = self.nodes[name]["redis"].split(":")
        return redis.Redis(host, int(port), username="root", password=self.password, ssl=True,
                           ssl_ca_certs=self.authority)

    def kafka_settings(self) -> dict[str, object]:
        return {"bootstrap.servers": self.nodes["n1"]["kafka"], "security.protocol": "SASL_SSL",
                "sasl.mechanism": "PLAIN", "sasl.username": "root", "log_level": 0,
                "sasl.password": self.password, "ssl.ca.location": self.authority}

    def fill(self) -> None:
        """Gives every service some data, with hostile text wherever it allows that."""
        self.quorate("user", "add", f"ann:{ANNS_PASSWORD}")
        for line in ["role add clerk", "role grant clerk topic:orders read",
                     "user grant-role ann clerk", "put /app/color blue", "put /app/limit 250",
                     "topics create orders --partitions 3", "topics create wages"]:
            self.quorate(*line.split())
        self.quorate("put", f"/app/{HOSTILE}", HOSTILE)
        self.quorate("topics", "produce", "wages", HOSTILE)
        with self.sql("n1") as sql:
            sql.execute("create table stock (id int primary key, item text, n int)")
            sql.execute("insert into stock select i, 'item ' || i, i % 50 "
                        "from generate_series(1, 500) i")
            sql.execute("insert into stock values (0, %s, 7)", [HOSTILE])
            quoted = HOSTILE.replace('"', '""')
            sql.execute(f'create table "{quoted}" (id int primary key)'.encode())
        keys = self.redis("n1")
        keys.hset("session:17", mapping={"user": "ann", HOSTILE: HOSTILE})
        keys.set(HOSTILE, "x" * (1 << 20))
        host, port = self.nodes["n1"]["redis-cluster"].split(":")
        redis.RedisCluster(host, int(port), username="root", password=self.password, ssl=True,
                           ssl_ca_certs=self.authority).set("visits", 1)
        key = dict(line.split("=") for line in self.quorate("access-key", "add", "root").split())
        s3 = boto3.client("s3", "any", endpoint_url=f"https://{self.nodes['n1']['s3']}",
                          verify=self.authority, aws_access_key_id=key["AWS_ACCESS_KEY_ID"],
                          aws_secret_access_key=key["AWS_SECRET_ACCESS_KEY"])
        s3.create_bucket(Bucket="payslips")
        for name in ["2024/ann.pdf", HOSTILE.replace("/", "")]:
            s3.put_object(Bucket="payslips", Key=name, Body=b"x" * 5000)

    def trouble(self) -> None:
        """Begins a lagging consumer, failing workflows, and a light load with slow statements."""
        for work in [self.lag, self.sell, lambda: asyncio.run(self.pay())]:
            self.threads.append(threading.Thread(target=work, daemon=True))
            self.threads[-1].start()

    def run_slow_statement(self, name: str) -> None:
        with self.sql(name) as sql:
            sql.execute(SLOW_STATEMENT)

    def repeat(self, step: Callable[[int], object], seconds: float) -> None:
        turn = 0
        while not self.ended.wait(seconds):
            step(turn := turn + 1)

    def lag(self) -> None:
        """The group `billing` reads a fifth of what arrives."""
        producer = confluent_kafka.Producer(self.kafka_settings())
        consumers = {
            name: confluent_kafka.Consumer(self.kafka_settings() | {
                "group.id": name, "auto.offset.reset": "earliest", "auto.commit.interval.ms": 1000})
            for name in ["billing", HOSTILE]}
        consumers["billing"].subscribe(["orders"])
        consumers[HOSTILE].subscribe(["wages"])

        def step(turn: int) -> None:
            for order in range(25 * turn, 25 * turn + 25):
                producer.produce("orders", json.dumps({"order": order, "cents": 990}), str(order))
            producer.poll(0)
            for consumer in consumers.values():
                consumer.consume(5, 0)

        self.repeat(step, 0.5)

    def sell(self) -> None:
        sql, keys = self.sql("n2"), self.redis("n1")

        def step(turn: int) -> None:
            # The cluster pauses when a node is killed.
            try:
                sql.execute("update stock set n = n + %s where id = %s", [1, 1 + turn % 40])
                keys.incr("visits")
                if turn % 8 == 1:
                    sql.execute(SLOW_STATEMENT, prepare=False)
            except (psycopg.Error, redis.RedisError):
                time.sleep(1)

        self.repeat(step, 0.5)

    async def pay(self) -> None:
        # The failures are meant.
        logging.getLogger("temporalio").setLevel(logging.ERROR)
        tls = TLSConfig(server_root_ca_cert=pathlib.Path(self.authority).read_bytes())
        client = await Client.connect(
            self.nodes["n1"]["temporal"], tls=tls, api_key=f"root:{self.password}")
        failures = {"pay-1": "", "pay-2": FAILURE, "pay-3": "", f"pay-4 {HOSTILE}": HOSTILE}
        async with Worker(client, task_queue="payments", workflows=[Payment, Receipt],
                          activities=[charge], workflow_runner=UnsandboxedWorkflowRunner()):
            for name, failure in failures.items():
                await client.start_workflow(Payment.run, failure, id=name, task_queue="payments")
            for name, fails in {"receipt-1": False, "receipt-2": True, HOSTILE: False}.items():
                await client.start_workflow(Receipt.run, fails, id=name, task_queue="payments")
            await asyncio.to_thread(self.ended.wait)
