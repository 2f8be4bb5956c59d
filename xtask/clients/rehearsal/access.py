"""Stock clients with TLS and a login. None of them retries a write."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import boto3
import psycopg
import redis
from botocore.config import Config
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from etcd3gw.client import Etcd3Client
from redis.backoff import NoBackoff
from redis.retry import Retry
from scene import DIRECTORY, LONG_TIMEOUT, NEW, TIMEOUT, remember, remembered
from temporalio.client import TLSConfig

PROXY = "127.0.0.1"
PORTS = {"etcd": 2379, "peer": 2380, "admin": 2381, "web": 2385, "postgres": 5432, "redis": 6379,
         "redis-cluster": 7000, "temporal": 7233, "s3": 9000, "kafka": 9092}
AUTHORITY = DIRECTORY / "ca.pem"
USER, PASSWORD = "app", "rehearsal-password"
GRANTS = ("key:*", "topic:*", "database:*", "slots:*", "namespace:*", "bucket:*")
# A request that takes longer counts as an error.
TIMEOUT_SECONDS = 10

for variable in [name for name in os.environ if name.startswith(("AWS_", "QUORATE_", "PG"))]:
    del os.environ[variable]
os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.devnull,
               "AWS_SHARED_CREDENTIALS_FILE": os.devnull, "no_proxy": "*",
               "QUORATE_CACERT": str(AUTHORITY), "QUORATE_USER": f"root:{PASSWORD}"}


def command(*words: object, stdin: str = "", **variables: str) -> str:
    done = subprocess.run([str(word) for word in words], input=stdin, env=os.environ | variables,
                          capture_output=True, text=True, timeout=LONG_TIMEOUT, check=False)
    if done.returncode:
        raise ChildProcessError(f"{words[1:3]}: {done.stdout[-500:]} {done.stderr[-500:]}")
    return done.stdout


def quorate(*words: object, host: str = PROXY, **options: str) -> str:
    """An operator's command, as root."""
    return command(NEW, *words, "--endpoints", f"{host}:{PORTS['etcd']}", **options)


def enable_authentication(host: str = PROXY) -> None:
    def anonymous(*words: str) -> str:
        return quorate(*words, host=host, stdin=PASSWORD, QUORATE_USER="")

    anonymous("role", "add", USER)
    for grant in GRANTS:
        anonymous("role", "grant", USER, grant, "readwrite")
    for user in ("root", USER):
        anonymous("user", "add", user)
    anonymous("user", "grant-role", USER, USER)
    lines = anonymous("access-key", "add", USER).replace("=", " ").splitlines()
    remember(f"access key at {host}", [line.split()[-1] for line in lines[:2]])
    anonymous("auth", "enable")


def sql_address(database: str = "postgres", user: str = USER, host: str = PROXY) -> str:
    return (f"host={host} dbname={database} user={user} password={PASSWORD} sslmode=verify-full "
            f"sslrootcert='{AUTHORITY}' connect_timeout={TIMEOUT_SECONDS}")


def sql(database: str = "postgres", user: str = USER, host: str = PROXY) -> psycopg.Connection:
    return psycopg.connect(sql_address(database, user, host), autocommit=True)


def ask(statement: str, database: str = "postgres", user: str = USER) -> list[tuple[Any, ...]]:
    with sql(database, user) as connection:
        cursor = connection.execute(statement.encode())
        return cursor.fetchall() if cursor.description else []


def redis_options() -> dict[str, Any]:
    return {"username": USER, "password": PASSWORD, "ssl": True, "ssl_ca_certs": str(AUTHORITY),
            "socket_timeout": TIMEOUT_SECONDS, "retry": Retry(NoBackoff(), 0)}


def keys(database: int = 0, host: str = PROXY, **options: Any) -> redis.Redis:
    return redis.Redis(host, PORTS["redis"], database, **redis_options() | options)


def etcd(host: str = PROXY) -> Etcd3Client:
    client = Etcd3Client(host, PORTS["etcd"], "https", str(AUTHORITY), timeout=TIMEOUT_SECONDS,
                         api_path="/v3/")
    client.session.trust_env = False
    login = {"name": USER, "password": PASSWORD}
    token = client.post(client.get_url("auth/authenticate"), json=login)["token"]
    client.session.headers["Authorization"] = token
    return client


def s3(host: str = PROXY, timeout: int = TIMEOUT_SECONDS) -> Any:
    key, secret = remembered(f"access key at {host}")
    return boto3.session.Session(key, secret, region_name="us-east-1").client(
        "s3", endpoint_url=f"https://{host}:{PORTS['s3']}", verify=str(AUTHORITY),
        config=Config(retries={"total_max_attempts": 1}, read_timeout=timeout))


def temporal_options() -> dict[str, Any]:
    return {"api_key": f"{USER}:{PASSWORD}",
            "tls": TLSConfig(server_root_ca_cert=AUTHORITY.read_bytes())}


def kafka_options(host: str = PROXY) -> dict[str, Any]:
    return {"bootstrap.servers": f"{host}:{PORTS['kafka']}", "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(AUTHORITY), "sasl.mechanism": "SCRAM-SHA-256",
            "sasl.username": USER, "sasl.password": PASSWORD, "log_level": 0,
            "enable.metrics.push": False}


def create_topic(name: str, host: str = PROXY) -> None:
    if name not in quorate("topics", "list", host=host).split():
        quorate("topics", "create", name, "--partitions", 3, "--kafka", f"{host}:{PORTS['kafka']}",
                host=host)


def topic_values(topic: str) -> Iterator[bytes]:
    options = {"group.id": "audit", "enable.auto.commit": False, "enable.partition.eof": True}
    with closing(Consumer(kafka_options() | options)) as consumer:
        unread = set(consumer.list_topics(topic, TIMEOUT).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, part, OFFSET_BEGINNING) for part in unread])
        while unread:
            message = consumer.poll(TIMEOUT)
            assert message is not None, f"the partitions {unread} of {topic} cannot be read"
            if message.error() is None:
                yield message.value()
            elif message.error().code() == KafkaError._PARTITION_EOF:
                unread.discard(message.partition())
